import { expect, it } from 'vitest'
import { Deduplication } from '../../../src/services/deduplication/deduplication.ts'
import { sizeOfId } from '../../../src/services/deduplication/id-table.ts'

it('refuses the topic that fills the memory for IDs, not its neighbour, until they expire', async () => {
  let [nowMs, offset] = [10_000, 0]
  const timers = []
  const deduplication = new Deduplication({
    clock: { wallTimeMs: () => nowMs, after: (_, task) => (timers.push(task), () => undefined) },
    partitions: { topicConfig: () => ({ deduplicationWindowMs: 1000, cleanupPolicy: ['delete'] }) },
    bytesMax: 8 * sizeOfId(),
  })
  const [busy, quiet] = ['busy', 'quiet'].map((topic) => ({
    ...{ topic, startOffset: 0, leaderState: { dataBatchCount: 0 }, findTimestamp: async () => null },
    log: { logEndOffset: 0, producers: () => ({ check: () => ({ kind: 'new' }) }) },
  }))
  async function append(partition, text) {
    await deduplication.prepare(partition)
    const ids = { indexes: [0], texts: [text], lacksKey: false }
    const failure = deduplication.findFailure(partition, { header: { attributes: 0 }, ids, acks: -1 })
    if (failure !== null) return `${failure.error} ${failure.message}`
    partition.leaderState.dataBatchCount++
    deduplication.appended(partition, ids, offset++, nowMs)
    return 'appended'
  }

  for (const text of 'abcd') expect(await append(busy, text)).toBe('appended')
  expect(await append(busy, 'e')).toMatch(/^NOT_ENOUGH_REPLICAS .*memory for IDs is full/)
  expect(await append(busy, 'a')).toContain('duplicate ID')
  expect(await append(quiet, 'a')).toBe('appended')
  nowMs += 1000
  for (const task of timers.splice(0)) task()
  expect(deduplication.bytes).toBe(0)
  expect(await append(busy, 'e')).toBe('appended')
})
