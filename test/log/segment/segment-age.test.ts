/** When the active segment rolls. */
import { describe, expect, it } from 'vitest'
import { keyedBatch } from '../cleanup/compaction-model.ts'
import { COMPACTED, LogFixture } from '../fixture.ts'
import { append, makeBatch } from '../support.ts'

describe.each(['clean stop', 'power cut'] as const)('with a %s every 4 s', (how) => {
  it.each([
    ['current', (nowMs) => nowMs],
    ['no', () => -1],
    ['old', () => 1000],
    ['future', (nowMs) => nowMs + 1e9],
  ])('segment.ms rolls a segment with %s timestamps', async (_kind, timeOf) => {
    const f = await new LogFixture({ segmentMs: 10_000 }).open()
    const counts = []
    for (let round = 0; round < 7; round++) {
      await f.append(makeBatch({ timestampMs: timeOf(f.nowMs) }))
      counts.push(f.log.segmentCount)
      await f.pass(4000)
      await f.restart(how)
    }
    expect(counts.slice(0, 4)).toEqual([1, 1, 1, 2])
    expect(counts.at(-1)).toBe(3)
  })

  it('max.compaction.lag.ms compacts an idle log', async () => {
    const f = await new LogFixture({ ...COMPACTED, segmentBytes: 1e6, maxCompactionLagMs: 10_000 }).open()
    await f.append(keyedBatch(['secret', null].map((value) => ({ key: 'k', value, timestamp: f.nowMs }))))
    const passes = []
    for (let round = 0; round < 3; round++) {
      await f.pass(4000)
      await f.restart(how)
      passes.push(await f.compact())
    }
    expect(passes).toEqual([0, 0, 1])
  })
})

it('record timestamps give the age when a copy has reset the file times', async () => {
  const f = await new LogFixture({ segmentMs: 10_000 }).open()
  await f.append(makeBatch({ timestampMs: f.nowMs - 20_000 }), makeBatch({ timestampMs: f.nowMs }))
  await f.restart()
  await f.append(makeBatch({ timestampMs: f.nowMs }))
  expect(f.log.segmentCount).toBe(2)
})

it('segment.jitter.ms spreads the rolls of partitions', async () => {
  const f = await new LogFixture({ segmentMs: 100_000, segmentJitterMs: 50_000 }).open()
  for (let partition = 1; partition < 20; partition++) await f.create('orders', partition)
  const rolledAfter = async (ms) => {
    await f.pass(ms)
    for (const log of f.manager.logs()) append(log)
    return f.manager.logs().filter((log) => log.segmentCount > 1).length
  }
  await rolledAfter(0)
  expect(await rolledAfter(49_000)).toBe(0)
  expect(Math.abs((await rolledAfter(26_000)) - 10)).toBeLessThan(7)
  expect(await rolledAfter(26_000)).toBe(20)
})

it('segment.index.bytes bounds indexes, also through compaction', async () => {
  const f = await new LogFixture({ ...COMPACTED, segmentBytes: 1e6, indexBytesMax: 48 }).open()
  await f.append(...Array.from({ length: 40 }, (_, key) => keyedBatch([{ key: `${key}`, value: 'v' }])))
  expect(await f.compact()).toBe(1)
  const names = await f.run(f.node.env.files.list(f.log.directory))
  const sizes = names
    .filter((name) => name.endsWith('index'))
    .map((name) => f.node.disk.contents(`${f.log.directory}/${name}`).length)
  expect(Math.max(...sizes)).toBe(48)
})
