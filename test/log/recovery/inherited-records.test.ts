/** Records that a new leader has from the one before it, and that its own disk then finds no room for (docs/faults.md ST-8, R4). */
import { expect, it } from 'vitest'
import { assignOffsets } from '../../../src/records/batch-header.ts'
import { append, makeBatch, openLog, simulate, whenDurable } from '../support.ts'

/** A batch as the leader of epoch 5 sends it to its followers. */
function fetchedBatch(baseOffset: number): Uint8Array {
  const batch = makeBatch()
  assignOffsets(batch, 0, baseOffset, 5)
  return batch
}

it('ST-8 R4: undoing what a leader inherited ends its epoch, for other replicas may have it from the leader before', async () => {
  const outcomes = new Set<string>()
  for (let freeBytes = 0; freeBytes < 200; freeBytes += 10) {
    const { simulation, env } = simulate(`inherited, ${freeBytes} bytes free`)
    const { disk } = simulation.node('a')
    const log = await simulation.runUntil(openLog(env))
    log.appendAsFollower(fetchedBatch(0))
    await simulation.runUntil(whenDurable(log, 1))
    const undone: number[] = []
    log.onRolledBack = (fromOffset) => undone.push(fromOffset)

    disk.freeBytes = freeBytes
    log.appendAsFollower(fetchedBatch(1))
    log.startEpoch(6, 2)
    await simulation.run(simulation.nowMs + 1_000)
    disk.freeBytes = 1e9
    await simulation.run(simulation.nowMs + 1_000)

    const outcome = append(log, {}, 6)
    outcomes.add(outcome.kind)
    if (undone.length === 0) expect(outcome).toMatchObject({ kind: 'appended', baseOffset: 2 })
    else {
      expect(outcome).toMatchObject({ kind: 'rejected', error: 'NOT_LEADER_OR_FOLLOWER' })
      expect([undone, log.logEndOffset, log.leaderEpochMin]).toEqual([[1], 1, 7])
    }
  }
  expect([...outcomes].sort()).toEqual(['appended', 'rejected'])
})
