/** Retention and segment deletion. */
import { describe, expect, it } from 'vitest'
import { type Env } from '../../../src/env/index.ts'
import { MemoryFileSystem } from '../../../src/env/memory/memory-file-system.ts'
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { LogManager } from '../../../src/log/manager/log-manager.ts'
import { readBatchHeader } from '../../../src/records/batch-header.ts'
import {
  DIRECTORY,
  TOPIC_ID,
  append,
  logConfig,
  openHome,
  openLog,
  simulate,
  whenDurable,
} from '../support.ts'
import { keyedBatch } from './compaction-model.ts'

/** Deletion of segments that is cut short, or is to make room (docs/development/faults.md D2, ST-8). */
describe('Segment deletion', () => {
  /** Three batches a segment. */
  const CONFIG = logConfig({ segmentBytes: 300, retentionMs: 1_000 })

  it('D2: a power cut leaves no hole where several were removed, also in a log whose start is written nowhere', async () => {
    for (let seed = 0; seed < 20; seed++) {
      const { simulation, env } = simulate(`holes ${seed}`)
      const node = simulation.node('a')
      const log = await simulation.runUntil(openLog(env, CONFIG))
      for (let index = 0; index < 20; index++) append(log)
      await simulation.runUntil(whenDurable(log, 20))
      await simulation.runUntil(log.checkpoint())
      let isOff = false
      node.disk.onOperation = (_number, kind, path) => {
        if (kind !== 'sync-directory' || path !== DIRECTORY) return
        isOff = true
        node.powerCut({ names: 'subset' })
      }
      void log.deleteRecordsBefore(20)
      await simulation.runUntil(() => isOff)
      node.disk.onOperation = () => undefined
      const again = await simulation.runUntil(openLog(node.restart(), CONFIG, { recoveryPoint: 20 }))
      expect(again.logEndOffset).toBe(20)
    }
  })

  it('ST-8: retention makes room on a disk that has none left', async () => {
    const { simulation, env } = simulate('no room for a log start')
    const { disk } = simulation.node('a')
    const memoryFiles = new MemoryFileSystem({ clock: env.clock })
    const manager = await simulation.runUntil(
      LogManager.open(env, { directory: '/data/log', nodeId: 1, memoryFiles }),
    )
    const log = await simulation.runUntil(manager.create('orders', 0, TOPIC_ID, CONFIG))
    for (let sequence = 0; sequence < 20; sequence++)
      append(log, { producerId: 1, baseSequence: sequence, timestampMs: 1 })
    await simulation.runUntil(whenDurable(log, 20))
    disk.freeBytes = 0
    await simulation.runUntil(manager.maintenance.applyRetention())
    expect(disk.freeBytes).toBeGreaterThan(0)
    // What had to be kept for its producers, since there was no room to remember them elsewhere.
    await simulation.runUntil(manager.maintenance.applyRetention())
    expect(log.segmentCount).toBe(1)
    expect(append(log, { producerId: 1, baseSequence: 20 })).toMatchObject({
      kind: 'appended',
      baseOffset: 20,
    })
  })

  it.each(['has rotted', 'cannot be read'])(
    'ST-2 ST-10: retention goes on past a segment that %s, and so does the log',
    async (what) => {
      const { simulation, env } = simulate(what)
      const { disk } = simulation.node('a')
      const first = await simulation.runUntil(openLog(env, CONFIG))
      for (let index = 0; index < 20; index++) append(first, { timestampMs: 1 })
      await simulation.runUntil(whenDurable(first, 20))
      await simulation.runUntil(first.close())
      const log = await simulation.runUntil(
        openLog(env, CONFIG, { recoveryPoint: 20, wasClosedCleanly: true }),
      )
      const path = `${DIRECTORY}/00000000000000000000.log`
      // In the length of the last of three batches.
      if (what === 'has rotted') disk.flipBit(path, (disk.contents(path)!.length / 3) * 2 + 8, 6)
      else disk.fail({ kind: 'read', path: (candidate) => candidate === path, isSticky: true })
      await simulation.runUntil(log.applyRetention(env.clock.wallTimeMs() + 10_000, 20))
      expect(log.logStartOffset).toBe(20)
      expect(append(log)).toMatchObject({ kind: 'appended' })
    },
  )

  it.each(['this life', 'the next start'])(
    'TX-5 P2: producers whose segments %s has deleted are remembered after a cut, too',
    async (who) => {
      const { simulation, env } = simulate(`cut after a deletion by ${who}`)
      const node = simulation.node('a')
      const first = await simulation.runUntil(openLog(env, CONFIG))
      for (let sequence = 0; sequence < 4; sequence++)
        append(first, { producerId: 1, baseSequence: sequence })
      for (let index = 4; index < 20; index++) append(first)
      await simulation.runUntil(whenDurable(first, 20))
      node.crash()
      // No snapshot above the recovery point is believed, so no segment has one any more.
      let log = await simulation.runUntil(openLog(node.restart(), CONFIG))
      if (who === 'this life') await simulation.runUntil(log.deleteRecordsBefore(10))
      else {
        await simulation.runUntil(log.checkpoint())
        node.crash()
        const options = { recoveryPoint: 20, logStartOffset: 10 }
        log = await simulation.runUntil(openLog(node.restart(), CONFIG, options))
      }
      expect(log.segmentCount).toBeLessThan(5)
      await simulation.runUntil(log.truncateTo(19))
      expect(append(log, { producerId: 1, baseSequence: 3 })).toMatchObject({
        kind: 'duplicate',
        baseOffset: 3,
      })
    },
  )

  it('ST-10: a start goes on past a deleted segment that cannot be read', async () => {
    const { simulation, env } = simulate('a start past a bad segment')
    const node = simulation.node('a')
    const first = await simulation.runUntil(openLog(env, CONFIG))
    for (let sequence = 0; sequence < 20; sequence++) append(first, { producerId: 1, baseSequence: sequence })
    await simulation.runUntil(whenDurable(first, 20))
    node.crash()
    const second = await simulation.runUntil(openLog(node.restart(), CONFIG))
    await simulation.runUntil(second.checkpoint())
    node.crash()
    const path = `${DIRECTORY}/${'0'.repeat(20)}.log`
    node.disk.fail({ kind: 'read', path: (candidate) => candidate === path, isSticky: true })
    const options = { recoveryPoint: 20, logStartOffset: 10 }
    const log = await simulation.runUntil(openLog(node.restart(), CONFIG, options))
    expect(append(log, { producerId: 1, baseSequence: 19 })).toMatchObject({
      kind: 'duplicate',
      baseOffset: 19,
    })
  })
})

/** Retention by age after a start with a wall clock that is wrong, or after a long rest (docs/development/faults.md S8, ST-15, F-CLK). */
describe('Retention after a restart', () => {
  const YEARS_MS = 10 * 365 * 86_400_000
  const HOUR_MS = 3_600_000
  const CONFIG = logConfig({ segmentBytes: 300, retentionMs: HOUR_MS })

  function open(env: Env): Promise<LogManager> {
    return LogManager.open(env, {
      directory: '/data/log',
      nodeId: 1,
      memoryFiles: new MemoryFileSystem({ clock: env.clock }),
      configFor: () => CONFIG,
      retentionCheckMs: 60_000,
    })
  }

  /** A life that ends, and the next one, which begins with a wall clock that is ahead by `aheadMs`. */
  async function restarted(end: 'clean' | 'crash', aheadMs: number) {
    const { simulation, env } = simulate(`start ${end}`)
    const node = simulation.node('a')
    const first = await simulation.runUntil(open(env))
    const log = await simulation.runUntil(first.create('orders', 0, TOPIC_ID, CONFIG))
    for (let index = 0; index < 20; index++) append(log, { timestampMs: env.clock.wallTimeMs() })
    await simulation.runUntil(whenDurable(log, 20))
    await simulation.runUntil(end === 'clean' ? first.close() : first.maintenance.checkpoint())
    node.crash()
    const next = node.restart()
    node.time.jumpWall(aheadMs)
    const manager = await simulation.runUntil(open(next))
    manager.maintenance.start()
    return { simulation, node, log: manager.get('orders', 0)! }
  }

  describe('A start with a wall clock far ahead', () => {
    it.each(['clean', 'crash'] as const)(
      'S8 ST-15: deletes nothing by age if the clock is put right within the hour, after a stop by %s',
      async (end) => {
        const { simulation, node, log } = await restarted(end, YEARS_MS)
        await simulation.run(simulation.nowMs + 0.8 * HOUR_MS)
        expect(log.logStartOffset).toBe(0)
        node.time.jumpWall(-YEARS_MS)
        await simulation.run(simulation.nowMs + 0.1 * HOUR_MS)
        expect(log.logStartOffset).toBe(0)
        await simulation.run(simulation.nowMs + 0.3 * HOUR_MS)
        expect(log.logStartOffset, 'and what is really old goes').toBe(20)
      },
    )

    it('ST-15: deletes what is old an hour later, if it really was away for so long', async () => {
      const { simulation, log } = await restarted('clean', 24 * HOUR_MS)
      await simulation.run(simulation.nowMs + 0.9 * HOUR_MS)
      expect(log.logStartOffset).toBe(0)
      await simulation.run(simulation.nowMs + 0.2 * HOUR_MS)
      expect(log.logStartOffset).toBe(20)
    })
  })
})

/** Retention deletes nothing that was appended while it looked for what has expired (docs/development/faults.md R12, ST-15). */
describe('Retention during appends', () => {
  const HOUR_MS = 3_600_000
  /** Places at which records come, and the ms between them. */
  const PLACES = 30
  const STEP_MS = 0.1

  it('R12: keeps a record that came into the last segment before the next one began', async () => {
    for (let place = 0; place < PLACES; place++) {
      const { simulation, env } = simulate(`appended at place ${place}`)
      simulation.node('a').disk.latency = { ...USUAL_LATENCY, names: [1, 2] }
      // Two batches a segment. Records without a timestamp go by the time at which the file was written.
      const log = await simulation.runUntil(openLog(env, { segmentBytes: 200, retentionMs: HOUR_MS }))
      append(log, { timestampMs: -1 })
      await simulation.run(simulation.nowMs + 50)
      const expired = log.applyRetention(env.clock.wallTimeMs() + 2 * HOUR_MS, 1)
      await simulation.run(simulation.nowMs + place * STEP_MS)
      for (let count = 0; count < 3; count++) append(log, { timestampMs: -1 })
      await simulation.runUntil(expired)
      expect(log.logStartOffset, `appended at place ${place}`).toBeLessThanOrEqual(1)
      await simulation.runUntil(log.close())
    }
  })
})

/** Logs that are compacted and lose old records as well: `cleanup.policy=compact,delete` (docs/development/faults.md ST-17). */
describe('Retention of compacted logs', () => {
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
      await simulation.runUntil(manager.maintenance.compact())
      await simulation.runUntil(log.applyRetention(day * DAY_MS, log.logEndOffset))
    }
    const oldestDay = log.logStartOffset / 4
    expect(oldestDay).toBeLessThanOrEqual(DAYS - 7)
    expect(oldestDay).toBeGreaterThanOrEqual(DAYS - 10)
  })
})
