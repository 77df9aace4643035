/** A clean shutdown syncs exactly the indexes that a power cut could change, because the next startup trusts them (D5). */
import { expect, it } from 'vitest'
import { HOME, LogFixture } from '../fixture.ts'
import { makeBatch } from '../support.ts'

const INDEXES = ['.index', '.timeindex'].map((suffix) => `${HOME}/orders-0/${'0'.repeat(20)}${suffix}`)

async function withBatches(count: number): Promise<LogFixture> {
  const fixture = await new LogFixture().open()
  await fixture.append(
    ...Array.from({ length: count }, (_, index) => makeBatch({ timestampMs: 1_000 + index })),
  )
  return fixture
}

/** @returns The operations of a clean shutdown on the log's files. */
async function close(fixture: LogFixture): Promise<string[]> {
  const operations: string[] = []
  fixture.node.disk.onOperation = (_, kind, path) => {
    if (path.startsWith(`${HOME}/orders-0`)) operations.push(`${kind} ${path}`)
  }
  await fixture.run(fixture.manager.close())
  return operations
}

const indexSyncs = (operations: string[]) => INDEXES.filter((path) => operations.includes(`sync ${path}`))

it.each([0, 1, 5])('changes no file of an idle log with %i batches', async (count) => {
  const fixture = await withBatches(count)
  await fixture.restart()
  await fixture.run(fixture.manager.close())
  await fixture.open()
  expect(await close(fixture)).toEqual([])
})

it('does not sync indexes without entries', async () => {
  expect(indexSyncs(await close(await withBatches(1)))).toEqual([])
})

it('D5: syncs entries that a checkpoint wrote, also after a clean startup', async () => {
  const fixture = await withBatches(5)
  for (const timestampMs of [2_000, 3_000]) {
    await fixture.append(makeBatch({ timestampMs }))
    await fixture.run(fixture.manager.maintenance.checkpoint())
    expect(indexSyncs(await close(fixture))).toEqual(INDEXES)
    await fixture.open()
  }
})

it('D5: syncs entries that a killed process left in the page cache', async () => {
  const fixture = await withBatches(5)
  await fixture.run(fixture.manager.maintenance.checkpoint())
  fixture.node.crash()
  fixture.node.restart()
  await fixture.open()
  expect(indexSyncs(await close(fixture))).toEqual(INDEXES)
})
