/** Logs that are compacted and lose old records as well: `cleanup.policy=compact,delete` (docs/faults.md ST-17). */
import { expect, it } from 'vitest'
import { readBatchHeader } from '../../../src/records/batch-header.ts'
import { keyedBatch } from './compaction-model.ts'
import { logConfig, openHome, simulate, TOPIC_ID, whenDurable } from '../support.ts'

const DAY_MS = 86_400_000
const DAYS = 40

it('lets a key go that nobody has written for retention.ms, though its segment takes in others', async () => {
  const { simulation, env } = simulate('compact,delete')
  const config = logConfig({
    isCompacted: true,
    minCleanableDirtyRatio: 0,
    retentionMs: 7 * DAY_MS,
    segmentMs: DAY_MS,
    segmentBytes: 4096,
  })
  const manager = await simulation.runUntil(openHome(env, '/data/log', config))
  const log = await simulation.runUntil(manager.create('orders', 0, TOPIC_ID, config))
  for (let day = 0; day < DAYS; day++) {
    for (const key of [`of day ${day}`, 'busy', 'busy', 'busy']) {
      const value = 'v'.repeat(key === 'busy' ? 1000 : 10)
      const batch = keyedBatch([{ key, value, timestamp: day * DAY_MS }])
      log.appendAsLeader(batch, readBatchHeader(batch), 0)
    }
    await simulation.runUntil(whenDurable(log, log.logEndOffset))
    await simulation.run(simulation.nowMs + 50)
    await simulation.runUntil(manager.compact())
    await simulation.runUntil(log.applyRetention(day * DAY_MS, log.logEndOffset))
  }
  const oldestDay = log.logStartOffset / 4
  expect(oldestDay).toBeLessThanOrEqual(DAYS - 7)
  expect(oldestDay).toBeGreaterThanOrEqual(DAYS - 10)
})
