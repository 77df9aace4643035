/** Truncation and rollback beside reads and on a full disk. */
import { describe, expect, it } from 'vitest'
import { FileError, type Env, type FileErrorCode, type FileSystem } from '../../src/env/index.ts'
import { USUAL_LATENCY } from '../../src/env/sim/sim-disk.ts'
import { LogError } from '../../src/log/log-error.ts'
import { NO_SPACE_PAUSE_MS } from '../../src/log/log-truncation.ts'
import { type PartitionLog } from '../../src/log/partition-log.ts'
import { assignOffsets } from '../../src/records/batch-header.ts'
import {
  TOPIC_ID,
  append,
  faultsIn,
  logConfig,
  makeBatch,
  openHome,
  openLog,
  readAll,
  simulate,
  whenDurable,
} from './support.ts'

/**
 * A cut that finds no handle, or no room, at any of its steps is done again and leaves the same (docs/development/faults.md ST-8, ST-9, D2): what
 * was cut is not in the way of what is appended next, neither at once nor after a power cut.
 */
describe('Truncation retries', () => {
  const HOME = '/data/log'
  /** Four batches a segment. */
  const CONFIG = logConfig({ segmentBytes: 500 })
  /** More than any cut asks of the disk. */
  const STEPS_MAX = 30

  /** Once armed it fails the given calls that open something, each counted from 1 and from the failure before. */
  class Scarce {
    count = 0
    failing: number[] = []
    readonly #code: FileErrorCode
    readonly files: FileSystem

    constructor(files: FileSystem, code: FileErrorCode) {
      this.#code = code
      this.files = {
        unsyncedBytesMax: files.unsyncedBytesMax,
        open: (path, mode) => this.#spend(path) ?? files.open(path, mode),
        // It takes a handle, and no room: a sync that finds none has failed for good.
        syncDirectory: (path) =>
          (code === 'FILE_TOO_MANY_OPEN' ? this.#spend(path) : undefined) ?? files.syncDirectory(path),
        stat: (path) => files.stat(path),
        list: (path) => files.list(path),
        rename: (from, to) => files.rename(from, to),
        remove: (path) => files.remove(path),
        makeDirectory: (path) => files.makeDirectory(path),
        space: (path) => files.space(path),
        lock: (path) => files.lock(path),
      }
    }

    #spend(path: string): Promise<never> | undefined {
      if (++this.count !== this.failing[0]) return undefined
      this.count = 0
      this.failing.shift()
      return Promise.reject(new FileError(this.#code, `Opened ${path}: none is left`, path))
    }
  }

  interface Cut {
    readonly what: string
    /** Where the log begins before. */
    readonly from: number
    /** Where the log ends then. */
    readonly to: number
    readonly cut: (log: PartitionLog) => Promise<void>
  }

  const CUTS: readonly Cut[] = [
    { what: 'between two segments', from: 0, to: 4, cut: (log) => log.truncateTo(4) },
    { what: 'within a segment', from: 0, to: 5, cut: (log) => log.truncateTo(5) },
    {
      what: 'of everything, to begin above its end',
      from: 0,
      to: 100,
      cut: (log) => log.truncateFullyAndStartAt(100),
    },
    {
      what: 'of everything, to begin within it',
      from: 0,
      to: 4,
      cut: (log) => log.truncateFullyAndStartAt(4),
    },
    { what: 'below its start', from: 7, to: 5, cut: (log) => log.truncateTo(5) },
  ]

  /** @returns Which of the wanted failures did not come: the cut has fewer steps. */
  async function cutAndAppend(
    { from, to, cut, ...named }: Cut,
    code: FileErrorCode,
    failing: readonly number[],
  ): Promise<number[]> {
    const what = `cut ${named.what}, ${code} at steps ${failing.join(', ')}`
    const { simulation, env } = simulate(what)
    const node = simulation.node('a')
    const scarce = new Scarce(env.files, code)
    const manager = await simulation.runUntil(openHome({ ...env, files: scarce.files }, HOME, CONFIG))
    const log = await simulation.runUntil(manager.create('t', 0, TOPIC_ID, CONFIG))
    for (let index = 0; index < 12; index++) append(log, { valueBytes: 40 })
    await simulation.runUntil(whenDurable(log, 12))
    await simulation.runUntil(log.deleteRecordsBefore(from))
    await simulation.runUntil(manager.maintenance.checkpoint())

    scarce.count = 0
    scarce.failing = [...failing]
    await simulation.runUntil(cut(log))
    const left = scarce.failing
    scarce.failing = []
    expect(log.logEndOffset, what).toBe(to)

    // One, so that nothing else has to be made in the directory, and syncs it.
    append(log, { valueBytes: 30 }, 9)
    await simulation.runUntil(whenDurable(log, to + 1))
    const bytes = await simulation.runUntil(readAll(log))
    expect(bytes.length, what).toBeGreaterThan(0)
    node.powerCut({ data: 'lost', names: 'lost' })

    const later = node.restart()
    const again = await simulation.runUntil(openHome(later, HOME, CONFIG))
    expect([...again.quarantined.keys()], what).toEqual([])
    expect(await simulation.runUntil(readAll(again.get('t', 0)!)), what).toEqual(bytes)
    await simulation.runUntil(again.close())
    expect(await simulation.runUntil(faultsIn(later, HOME)), what).toEqual([])
    return left
  }

  describe.each(CUTS)('A cut $what', (cut) => {
    it.each(['FILE_TOO_MANY_OPEN', 'FILE_NO_SPACE'] as const)(
      'ST-8 ST-9 D2: that meets %s at any two steps is done again, and leaves nothing of what it cut',
      async (code) => {
        let first = 1
        for (; (await cutAndAppend(cut, code, [first])).length === 0; first++) {
          let second = 1
          while ((await cutAndAppend(cut, code, [first, second])).length === 0) second++
          expect(second).toBeLessThan(STEPS_MAX)
        }
        expect(first).toBeGreaterThan(3)
        expect(first).toBeLessThan(STEPS_MAX)
      },
    )
  })

  it.each(CUTS)('ST-8 D2: a stop is no clean one while a cut $what waits', async ({ what, from, cut }) => {
    let step = 1
    for (; ; step++) {
      const { simulation, env } = simulate(`stopped while a cut ${what} waits at step ${step}`)
      const node = simulation.node('a')
      const scarce = new Scarce(env.files, 'FILE_NO_SPACE')
      const manager = await simulation.runUntil(openHome({ ...env, files: scarce.files }, HOME, CONFIG))
      const log = await simulation.runUntil(manager.create('t', 0, TOPIC_ID, CONFIG))
      for (let index = 0; index < 12; index++) append(log, { valueBytes: 40 })
      await simulation.runUntil(whenDurable(log, 12))
      await simulation.runUntil(log.deleteRecordsBefore(from))
      await simulation.runUntil(manager.maintenance.checkpoint())

      scarce.count = 0
      scarce.failing = [step]
      let isDone = false
      const cutting = cut(log).then(
        () => (isDone = true),
        () => false,
      )
      await simulation.run(simulation.nowMs + NO_SPACE_PAUSE_MS / 2)
      if (scarce.failing.length > 0) break
      expect(isDone, `step ${step}`).toBe(false)
      await expect(simulation.runUntil(manager.close(1)), `step ${step}`).rejects.toMatchObject({
        code: 'LOG_NOT_CLOSED_CLEANLY',
      })
      await simulation.runUntil(cutting)

      node.powerCut({ data: 'lost', names: 'lost' })
      const again = await simulation.runUntil(openHome(node.restart(), HOME, CONFIG))
      expect(again.cleanBrokerEpoch, `step ${step}`).toBe(-1)
      await simulation.runUntil(again.close())
    }
    expect(step).toBeGreaterThan(3)
  })
})

/** Reads beside a log that begins anew (docs/development/faults.md RP-20). */
describe('Full truncation', () => {
  /** Four batches a segment, and all reads go to the files. */
  const CONFIG = logConfig({ segmentBytes: 400, tailCacheBytes: 0 })
  const PLACES = 20
  const STEP_MS = 0.1

  const pass = (env: Env, ms: number): Promise<void> => new Promise((resolve) => env.clock.after(ms, resolve))

  /** Reads again and again until told to end. @returns What it met that is no cut. */
  function readOn(env: Env, log: PartitionLog, offset: number): () => Promise<string[]> {
    const end = new AbortController()
    const faults = new Set<string>()
    const reading = (async () => {
      while (!end.signal.aborted) {
        try {
          await log.read(offset, Infinity, 150, true)
        } catch (error) {
          if (!(error instanceof LogError) || error.code !== 'LOG_OFFSET_OUT_OF_RANGE')
            faults.add(String(error))
        }
        await pass(env, 0.01)
      }
    })()
    return async () => {
      end.abort()
      await reading
      return [...faults]
    }
  }

  it('RP-20: are not taken for damage, and leave nothing to the reads that come after', async () => {
    for (let place = 0; place < PLACES; place++) {
      const { simulation, env } = simulate(`begun anew at place ${place}`)
      simulation.node('a').disk.latency = { ...USUAL_LATENCY, read: [0.005, 5] }
      await simulation.runUntil(
        (async () => {
          const log = await openLog(env, CONFIG)
          while (log.logEndOffset < 16) append(log, {}, 0)
          await whenDurable(log, 16)
          const ends = [2, 5, 8, 9, 12].map((offset) => readOn(env, log, offset))
          await pass(env, place * STEP_MS)
          await log.truncateFullyAndStartAt(8)
          while (log.logEndOffset < 20) append(log, {}, 1)
          await whenDurable(log, 20)
          await readAll(log)
          for (const end of ends) expect(await end(), `place ${place}`).toEqual([])
          expect(log.damage).toBeNull()
          await log.close()
        })(),
      )
    }
  })
})

/** Records that a new leader has from the one before it, and that its own disk then finds no room for (docs/development/faults.md ST-8, R4). */
describe('Rollback of inherited records', () => {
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
})
