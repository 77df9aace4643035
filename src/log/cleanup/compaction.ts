/**
 * The compaction interface of one log: plan a pass, run it, abort it.
 *
 * Invariants:
 * - At most one pass runs. It reads concurrently with other operations, and changes the log only in segment swaps. A
 *   swap runs on the log's maintenance queue, and first checks that the log was not truncated.
 * - The caller awaits `abort` before it closes or moves the log's directory. No file is accessed after that.
 *
 * Leaders and followers behave alike: each replica compacts its own committed segments.
 */
import { minOf } from '../../base/arrays.ts'
import { FileError } from '../../env/index.ts'
import { CleanerPin } from './cleaner-pin.ts'
import {
  CompactionAborted,
  CompactionPass,
  type CompactionResult,
  type CompactionContext,
} from './compaction-pass.ts'
import { type CompactionPlan, planCompaction } from './compaction-plan.ts'
import type { LogCore } from '../log-core.ts'
import { isDamage, type LogError } from '../log-error.ts'
import { rollSegment } from './segment-deletion.ts'
import { segmentMsMax } from '../segment/segment.ts'

export class LogCompaction {
  /**
   * @internal Returns the lowest durable end offset among the followers that are copying this log from its start, or Infinity if
   * there are none.
   */
  copiedEndOffset: (() => number) | null = null
  readonly #core: LogCore
  readonly #onDamage: (error: LogError) => void
  #running: Promise<unknown> | null = null
  #pins: CleanerPin[] = []
  readonly #aborting = new AbortController()

  /** @param onDamage - Called with each `LOG_CORRUPT` that ends a pass. */
  constructor(core: LogCore, onDamage: (error: LogError) => void) {
    this.#core = core
    this.#onDamage = onDamage
  }

  get #isAborted(): boolean {
    return this.#aborting.signal.aborted
  }

  /** The offset below which records are compacted, as stored in the cleaner checkpoint. */
  get cleanedEndOffset(): number {
    return this.#core.offsets.cleanedEnd
  }

  /**
   * Whether compaction may have removed records, also if the topic is no longer compacted. Truncating such a log can
   * remove a record that superseded an older one, which other replicas still have.
   */
  get mayHaveJudged(): boolean {
    return this.#core.config.isCompacted || this.#core.offsets.cleanedEnd > 0
  }

  /** Pins the cleaner at the last stable offset. A pass that is already planned does not go beyond that offset. */
  pin(stableOffset: number): CleanerPin {
    const pin = new CleanerPin(this.#core.ports.clock, stableOffset)
    this.#pins = [...this.#pins.filter(({ isValid }) => isValid), pin]
    return pin
  }

  /**
   * Plans a pass. First rolls the active segment if its records would exceed `max.compaction.lag.ms`.
   *
   * @param nowMs - From the `RetentionClock`.
   * @returns Null if nothing is cleanable or the log is not compacted.
   */
  async plan(nowMs: number, highWatermark: number): Promise<CompactionPlan | null> {
    const { config, segments, ports } = this.#core
    if (!config.isCompacted || this.#isAborted || this.#running !== null || !this.#core.isOpen()) return null
    const active = segments.active
    const isWaiting = active.sizeBytes > 0 && config.maxCompactionLagMs < Infinity
    if (isWaiting && ports.clock.monotonicMs() - active.openedMs > segmentMsMax(config)) {
      await this.#core.maintain('Cannot roll a segment of', () => rollSegment(this.#core, highWatermark))
    }
    const pinnedOffset = minOf(this.#pins.filter(({ isValid }) => isValid).map(({ offset }) => offset))
    const plan = await planCompaction(this.#core, nowMs, highWatermark, pinnedOffset)
    if (plan === null || this.copiedEndOffset === null) return plan
    // Also retain the tombstones of the not yet compacted range: a follower that starts copying during the pass may still read
    // the records that those tombstones delete.
    return { ...plan, tombstoneEndOffset: Math.min(this.copiedEndOffset(), plan.firstDirtyOffset) }
  }

  /** @returns Null if the log was truncated or closed, or `abort` was called. @throws As `CompactionPass.run`. */
  async run(
    plan: CompactionPlan,
    nowMs: number,
    context: CompactionContext,
  ): Promise<CompactionResult | null> {
    if (this.#running !== null || this.#isAborted) return null
    const pass = new CompactionPass(this.#core, plan, context, nowMs, () => this.#isAborted)
    const running = pass.run()
    this.#running = running.catch(() => undefined) // The caller gets the error below.
    try {
      return await running
    } catch (error) {
      if (error instanceof CompactionAborted) return null
      // A concurrent truncation or segment deletion explains the error, so it is not corruption.
      if (plan.cutCount !== this.#core.segments.truncationCount || !this.#core.isOpen()) return null
      if (error instanceof FileError && error.code === 'FILE_NOT_FOUND') return null
      if (isDamage(error)) this.#onDamage(error)
      throw error
    } finally {
      this.#running = null
    }
  }

  /**
   * Runs another task that rewrites segments, excluding compaction passes meanwhile. `abort` signals the task and waits for it.
   *
   * @returns Null, without running the task, if a pass is running or `abort` has been called.
   */
  async exclusively<T>(task: (signal: AbortSignal) => Promise<T>): Promise<T | null> {
    if (this.#running !== null || this.#isAborted) return null
    const running = task(this.#aborting.signal)
    this.#running = running.catch(() => undefined) // The caller gets the error below.
    try {
      return await running
    } finally {
      this.#running = null
    }
  }

  /** Aborts the running pass and prevents later ones. Resolves when no file is in use. */
  async abort(): Promise<void> {
    this.#aborting.abort()
    await this.#running
  }
}
