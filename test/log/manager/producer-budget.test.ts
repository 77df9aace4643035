/** How many idempotent producers the logs of a broker remember, and what happens at the limits. */
import { expect, it } from 'vitest'
import type { PartitionLog } from '../../../src/log/partition-log.ts'
import { RETRY_WINDOW_MS } from '../../../src/log/state/producer-budget.ts'
import { LogFixture } from '../fixture.ts'
import { append, whenDurable } from '../support.ts'

const producerLimits = { baseCount: 10, logCountMax: 30, sharedCountMax: 25 }

/** @returns How many of the producers were accepted. */
function appendFrom(log: PartitionLog, firstId: number, count: number): number {
  const results = Array.from({ length: count }, (_, index) => append(log, { producerId: firstId + index }))
  return results.filter(({ kind }) => kind === 'appended').length
}

it('TX-5: recognizes a retry after 12,000 other producers, also after a power cut', async () => {
  const fixture = await new LogFixture({ indexIntervalBytes: 4096 }).open()
  expect(appendFrom(fixture.log, 0, 12_001)).toBe(12_001)
  expect(append(fixture.log, { producerId: 0 })).toMatchObject({ kind: 'duplicate', baseOffset: 0 })
  await fixture.run(whenDurable(fixture.log, 12_001))
  await fixture.restart('power cut')
  expect(append(fixture.log, { producerId: 0 })).toMatchObject({ kind: 'duplicate', baseOffset: 0 })
})

it('S1 TX-5: rejects new producers at the limit of a log until others have been idle for the retry window', async () => {
  const fixture = await new LogFixture({}, { producerLimits }).open()
  const { log, manager } = fixture
  manager.maintenance.start()
  expect(appendFrom(log, 0, 50)).toBe(30)
  await fixture.pass(RETRY_WINDOW_MS - 10_000)
  expect(append(log, { producerId: 99 })).toMatchObject({ error: 'KAFKA_STORAGE_ERROR' })
  expect(append(log, { producerId: 0 })).toMatchObject({ kind: 'duplicate', baseOffset: 0 })
  expect([append(log, { producerId: 1, baseSequence: 1 }).kind, append(log).kind]).toEqual([
    'appended',
    'appended',
  ])
  await fixture.pass(20_000)
  expect(log.producerCount).toBe(1)
  expect(append(log, { producerId: 99 }).kind).toBe('appended')
})

it('S1: shares a budget between logs, beyond what each may always have', async () => {
  const fixture = await new LogFixture({}, { producerLimits }).open()
  const logs = [fixture.log, await fixture.create('b', 0), await fixture.create('c', 0)]
  fixture.manager.maintenance.start()
  expect(logs.map((log) => appendFrom(log, 0, 25))).toEqual([25, 20, 10])
  await fixture.pass(RETRY_WINDOW_MS + 10_000)
  expect(logs.map((log) => log.producerCount)).toEqual([0, 0, 10])
})

it('keeps idle producers while no limit is near', async () => {
  const fixture = await new LogFixture({}, { producerLimits }).open()
  fixture.manager.maintenance.start()
  appendFrom(fixture.log, 0, 20)
  await fixture.pass(2 * RETRY_WINDOW_MS)
  expect(fixture.log.producerCount).toBe(20)
})
