/**
 * What a log has written and not synced, and when that must be synced although nobody waits for it (durability `os`).
 *
 * After a rest a log may owe as much as the system takes without making who writes wait, together with all logs of the process: a
 * burst then goes at the speed of memory: three replicas on one disk take 1.2 times as much (384 MB each, in turns). Whoever else needs
 * the disk waits for that debt once, up to 1.5 s there. What lasts is synced in small steps, since to let the debt grow again and again
 * takes a sixth less and makes the others wait so each time (4 GB written flat out, in turns).
 *
 * The checkpoints that come every few seconds sync, too. They leave a log alone while its burst is young.
 *
 * Data plane: a few numbers a write.
 */
import type { Cancel, Clock } from '../../env/index.ts'
import type { LogConfig } from '../log-config.ts'

/** Fewer bytes are not worth a sync that nobody waits for. */
const STEP_BYTES = 8 * 2 ** 20

/** Ms without a sync after which a log has rested. Longer than a slow disk takes for one step. */
const IDLE_MS = 10_000

/** Ms for which a burst is left alone. */
const BURST_MS = 10_000

/** The longest timer that is set; syncing earlier than `flush.ms` is harmless. */
const FLUSH_DELAY_MS_MAX = 2 ** 31 - 1

/** A topic's `flush.messages` and `flush.ms`. They matter with `os` durability only: `disk` syncs every write. */
export class FlushLimits {
  readonly #clock: Clock
  readonly #sync: () => void
  #messages = Infinity
  #delayMs = Infinity
  #cancel: Cancel | null = null

  constructor(clock: Clock, sync: () => void) {
    this.#clock = clock
    this.#sync = sync
  }

  configure({ durability, flushMessages, flushMs }: LogConfig): void {
    const applies = durability === 'os'
    const delayMs = applies ? flushMs : Infinity
    if (delayMs !== this.#delayMs) this.cancelTimer()
    this.#delayMs = delayMs
    this.#messages = applies ? flushMessages : Infinity
  }

  isReached(unsyncedMessages: number): boolean {
    return unsyncedMessages >= (this.#delayMs === 0 ? 1 : this.#messages)
  }

  /** Call when there are unsynced writes. A running timer keeps its deadline. */
  startTimer(): void {
    if (this.#cancel !== null || this.#delayMs === Infinity) return
    this.#cancel = this.#clock.after(Math.min(this.#delayMs, FLUSH_DELAY_MS_MAX), () => {
      this.#cancel = null
      this.#sync()
    })
  }

  cancelTimer(): void {
    this.#cancel?.()
    this.#cancel = null
  }
}

/** What the logs of one file system owe together. */
export class UnsyncedBudget {
  readonly bytesMax: number
  bytes = 0

  /** @param bytesMax - `FileSystem.unsyncedBytesMax`. */
  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }
}

export class UnsyncedBytes {
  readonly #clock: Clock
  readonly #budget: UnsyncedBudget
  #bytes = 0
  #idleFromMs = -Infinity
  /** When the first of what is owed was written. */
  #sinceMs = 0

  constructor(clock: Clock, budget: UnsyncedBudget) {
    this.#clock = clock
    this.#budget = budget
  }

  /** Written and not synced. */
  get bytes(): number {
    return this.#bytes
  }

  /** Whether a sync is to begin that nobody waits for. */
  get isDue(): boolean {
    return this.#bytes >= STEP_BYTES && !this.#mayDefer(this.#clock.monotonicMs())
  }

  /** Whether the log has written after a rest, a short time ago, and nobody needs that synced yet. */
  get isInBurst(): boolean {
    const nowMs = this.#clock.monotonicMs()
    return this.#bytes > 0 && nowMs < this.#sinceMs + BURST_MS && this.#mayDefer(nowMs)
  }

  /** So many bytes were written. */
  add(bytes: number): void {
    if (this.#bytes === 0) this.#sinceMs = this.#clock.monotonicMs()
    this.#bytes += bytes
    this.#budget.bytes += bytes
  }

  /** Of what is owed, so many bytes were synced. */
  remove(bytes: number): void {
    this.#bytes -= bytes
    this.#budget.bytes -= bytes
    this.#idleFromMs = this.#clock.monotonicMs() + IDLE_MS
  }

  #mayDefer(nowMs: number): boolean {
    return this.#budget.bytes < this.#budget.bytesMax && nowMs >= this.#idleFromMs
  }
}
