/**
 * Decides when a log syncs although no append waits for it (durability `os`).
 *
 * After an idle period, the logs of a process may together leave as many bytes unsynced as the operating system accepts
 * without blocking writers. A burst then runs at memory speed, and other users of the disk wait once for its sync.
 * Sustained writes are synced in small steps instead: repeatedly accumulating a large backlog lowers throughput and stalls
 * the other users each time.
 *
 * Periodic checkpoints also sync, so they skip a log during the first `BURST_MS` of a burst.
 *
 * Data plane: a few additions per write.
 */
import type { Cancel, Clock } from '../../env/index.ts'
import type { LogConfig } from '../log-config.ts'

/** The minimum size of a background sync. */
const STEP_BYTES = 8 * 2 ** 20

/** A log counts as idle after this long without a sync. This is longer than a slow disk needs to sync `STEP_BYTES`. */
const IDLE_MS = 10_000

/** How long periodic checkpoints skip a log after it starts a burst of writes following an idle period. */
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

/** The unsynced bytes of all logs on one file system. */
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
  /** When the oldest unsynced byte was written. */
  #sinceMs = 0

  constructor(clock: Clock, budget: UnsyncedBudget) {
    this.#clock = clock
    this.#budget = budget
  }

  /** Written and not synced. */
  get bytes(): number {
    return this.#bytes
  }

  /** Whether a background sync should start. */
  get isDue(): boolean {
    return this.#bytes >= STEP_BYTES && !this.#mayDefer(this.#clock.monotonicMs())
  }

  /** Whether the log recently began to write after an idle period, and its sync may still be deferred. */
  get isInBurst(): boolean {
    const nowMs = this.#clock.monotonicMs()
    return this.#bytes > 0 && nowMs < this.#sinceMs + BURST_MS && this.#mayDefer(nowMs)
  }

  /** Call after a write. */
  add(bytes: number): void {
    if (this.#bytes === 0) this.#sinceMs = this.#clock.monotonicMs()
    this.#bytes += bytes
    this.#budget.bytes += bytes
  }

  /** Call after a sync, with the bytes that it covered. */
  remove(bytes: number): void {
    this.#bytes -= bytes
    this.#budget.bytes -= bytes
    this.#idleFromMs = this.#clock.monotonicMs() + IDLE_MS
  }

  #mayDefer(nowMs: number): boolean {
    return this.#budget.bytes < this.#budget.bytesMax && nowMs >= this.#idleFromMs
  }
}
