/** Stored batches whose header understates the largest record timestamp. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { sealCrc } from '../../../src/records/batch-builder.ts'
import { setMaxTimestampAt } from '../../records/support/header-writes.ts'
import { RecordSpans } from '../../../src/records/record-span.ts'
import { keyedBatch, loadCodecs } from '../cleanup/compaction-model.ts'
import { COMPACTED, LogFixture } from '../fixture.ts'

const DAY = 86_400_000
const { all: CODECS } = await loadCodecs()

function stored(timestamps, claimed, codec = null, value = 'v') {
  const batch = keyedBatch(
    timestamps.map((timestamp) => ({ key: 'k', value, timestamp })),
    { codec },
  )
  setMaxTimestampAt(batch, 0, claimed)
  sealCrc(batch)
  return batch
}

describe.each(CODECS.map((codec) => [codec?.name ?? 'none', codec]))('with codec %s', (_name, codec) => {
  it('D10: retention goes by the newest record, not by the header', async () => {
    const f = await new LogFixture().open()
    const old = f.nowMs - 10 * DAY
    await f.append(stored([old, f.nowMs, old], old, codec))
    await f.restart()
    expect(await f.run(f.log.applyRetention(f.nowMs, 3))).toBe(0)
    expect(await f.run(f.log.applyRetention(f.nowMs + 8 * DAY, 3))).toBe(1)
  })

  it('lookups match a scan of the records across truncation and DeleteRecords', async () => {
    const f = await new LogFixture({ segmentBytes: 500 }).open()
    const random = f.simulation.stream(`timestamps ${_name}`)
    const all = []
    for (let round = 0; round < 8; round++) {
      for (let count = 0; count < 3; count++) {
        const times = [0, 1, 2].map(() => all.length + random.below(60))
        await f.append(stored(times, random.pick([-1, times[2], Math.max(...times)]), codec))
        all.push(...times)
      }
      await f.run(f.log.deleteRecordsBefore(round * 2))
      const end = all.length - 3 * random.below(2)
      const visible = all
        .map((timestamp, offset) => ({ offset, timestamp, leaderEpoch: 0 }))
        .slice(round * 2, end)
      const first = (time) => visible.find(({ timestamp }) => timestamp >= time) ?? null
      for (let time = 0; time < 120; time += 9)
        expect(await f.run(f.log.offsetForTimestamp(time, end))).toEqual(first(time))
      expect(await f.run(f.log.offsetOfMaxTimestamp(end))).toEqual(
        first(Math.max(...visible.map(({ timestamp }) => timestamp))),
      )
      all.length -= 3
      await f.run(f.log.truncateTo(all.length))
    }
  })
})

it('finds records in a segment that takes several steps to audit', async () => {
  const f = await new LogFixture().open()
  await f.append(...[10, 20, 30, 40, 50].map((time) => stored([time], -1, null, 'v'.repeat(600_000))))
  const found = await f.run(Promise.all([45, 5, 25].map((time) => f.log.offsetForTimestamp(time, 5))))
  expect(found.map((record) => record?.offset)).toEqual([4, 0, 2])
})

it('min.compaction.lag.ms goes by the newest record', async () => {
  const f = await new LogFixture({ ...COMPACTED, minCompactionLagMs: DAY }).open()
  await f.append(stored([f.nowMs, 1], 1), stored([1], 1))
  expect(await f.compact()).toBe(0)
})

it('remembers across restarts which offsets need no audit', async () => {
  let isValidated = false
  const f = await new LogFixture(
    { segmentBytes: 1, retentionMs: -1 },
    { receivesValidatedBatches: () => isValidated },
  ).open()
  f.manager.maintenance.start()
  await f.append(stored([10], 10), stored([20], -1), stored([30], 30))
  await f.pass(70_000)
  expect(f.log.timestamps.trustedFromOffset).toBe(Infinity)
  isValidated = true
  await f.pass(70_000)
  await f.append(stored([40], 40))
  await f.restart('power cut')
  expect(f.log.timestamps.trustedFromOffset).toBe(2)
  expect(await f.run(f.log.offsetForTimestamp(15, 4))).toMatchObject({ offset: 1 })
  const decoded = vi.spyOn(RecordSpans.prototype, 'next')
  onTestFinished(() => decoded.mockRestore())
  expect(await f.run(f.log.offsetForTimestamp(50, 4))).toBeNull()
  expect(decoded).not.toHaveBeenCalled()

  // A replica of the same name may be refilled with unvalidated batches.
  await f.run(f.manager.remove('orders', 0))
  await f.create('orders', 0)
  await f.restart('power cut')
  expect(f.log.timestamps.trustedFromOffset).toBe(Infinity)
})
