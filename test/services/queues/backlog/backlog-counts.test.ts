/** The budget of a leader's counts, and when it reads a log. */
import { expect, it } from 'vitest'
import { BatchBuilder } from '../../../../src/records/batch-builder.ts'
import { BacklogCounts } from '../../../../src/services/queues/backlog/backlog-counts.ts'

const NOW_MS = 1.8e12
const [BATCH_LENGTH, LENGTH] = [1000, 50_000]
const ALL = [{ startOffset: 0, endOffset: LENGTH }]

function start(bytesMax) {
  const builder = new BatchBuilder()
  for (let index = 0; index < BATCH_LENGTH; index++) {
    const headers = [{ key: 'millrace-not-before', value: new TextEncoder().encode(`${NOW_MS + 1 + index}`) }]
    builder.append({ timestamp: 0, key: null, value: null, headers })
  }
  const batch = builder.seal()
  const clock = {
    wallTimeMs: () => NOW_MS,
    monotonicMs: () => 0,
    after: (delayMs, run) => (delayMs === 0 && queueMicrotask(run), () => undefined),
  }
  const counts = new BacklogCounts({ clock, logger: null, onDefect: expect.unreachable }, bytesMax)
  const partition = {
    ...{
      topicId: 't',
      index: 0,
      stopped: null,
      isLeader: true,
      leaderEpoch: 0,
      startOffset: 0,
      readCount: 0,
    },
    readToHighWatermark(offset) {
      partition.readCount++
      const [copy, startOffset] = [batch.slice(), offset - (offset % BATCH_LENGTH)]
      new DataView(copy.buffer).setBigInt64(0, BigInt(startOffset))
      return { chunks: [copy], startOffset, endOffset: startOffset + BATCH_LENGTH }
    },
  }
  const count = async (groupId) => {
    for (let turn = 0; turn < 10_000; turn++) {
      const found = counts.count(groupId, partition, 'delayed', ALL)
      expect(counts.memoryBytes).toBeLessThanOrEqual(bytesMax)
      if (found !== null) return found
      await Promise.resolve()
    }
    return null
  }
  return { counts, partition, count }
}

it('keeps fewer times to stay within its budget, and reads the log once for each leader epoch', async () => {
  const { counts, partition, count } = start(50_000)
  expect([await count('a'), await count('a'), partition.readCount]).toEqual([LENGTH, LENGTH, 50])
  partition.leaderEpoch++
  expect([await count('a'), partition.readCount], 'Q14').toEqual([LENGTH, 100])
  counts.close()
  expect(counts.memoryBytes).toBe(0)
})

it('drops the tally that was used longest ago when fewer times do not suffice', async () => {
  const { partition, count } = start(30_000)
  for (const groupId of ['a', 'b', 'a', 'c', 'a']) expect(await count(groupId)).toBe(LENGTH)
  expect(partition.readCount).toBe(150)
  expect([await count('b'), partition.readCount]).toEqual([LENGTH, 200])
})
