/**
 * The deadlines of keys with a TTL. They are in store time: the total time in ms for which coordinators have run, measured on
 * their monotonic clocks. Each revision records it, and the next coordinator continues from there.
 *
 * Invariant: store time runs no faster than real time, so a key lasts at least its TTL. Wall clocks would let a broker with a
 * wrong one delete keys early, and starting each TTL again, as for leases, would let regular restarts keep a key for ever.
 */
import type { Cancel, Clock } from '../../../env/index.ts'
import { DeadlineQueue } from '../../../coordinator/deadline-queue.ts'
import type { Entry } from './key-record.ts'

/**
 * How often an idle store writes its running time to the log while any key has a TTL, in ms. A failover extends a TTL by at most
 * this much, plus the duration of the outage.
 */
const CHECKPOINT_MS = 5000
/** The pause before the next attempt to write a deletion that the log refused. */
const RETRY_MS = 250

export interface ExpiryWrites {
  /** Both functions replay their records synchronously, unless the log rejects the write. */
  readonly expire: (key: string) => void
  readonly checkpoint: () => void
}

export class KeyExpiry {
  readonly #clock: Clock
  readonly #writes: ExpiryWrites
  readonly #deadlines: DeadlineQueue
  /** The difference between store time (the total time that coordinators have run) and this process's monotonic clock. */
  #offsetMs = 0
  #cancelCheckpoint: Cancel | null = null
  /** When a revision last recorded the store time, on the monotonic clock. */
  #recordedAtMs = 0

  constructor(clock: Clock, writes: ExpiryWrites) {
    this.#clock = clock
    this.#writes = writes
    this.#deadlines = new DeadlineQueue(clock, (key) => {
      this.#deadlines.set(key, RETRY_MS) // Replaying the deletion cancels this retry.
      writes.expire(key)
    })
  }

  get isInUse(): boolean {
    return this.#deadlines.size > 0
  }

  /** The current store time: the total time for which the key store's coordinators have run, in ms. */
  nowMs(): number {
    return Math.floor(this.#clock.monotonicMs() + this.#offsetMs)
  }

  /** @param timeMs - The store time of the last revision. */
  start(timeMs: number, entries: Iterable<Entry>): void {
    this.#offsetMs = timeMs - this.#clock.monotonicMs()
    for (const entry of entries) if (entry.ttlMs > 0) this.changed(entry.key, entry)
  }

  /** Notes that a revision was written, which records the store time. */
  recorded(): void {
    this.#recordedAtMs = this.#clock.monotonicMs()
  }

  changed(key: string, entry: Entry | null): void {
    if (entry === null || entry.ttlMs === 0) {
      this.#deadlines.drop(key)
      return
    }
    // Add 1 ms, because store time is rounded down.
    this.#deadlines.set(key, Math.max(0, entry.expiresAtMs + 1 - this.nowMs()))
    this.#cancelCheckpoint ??= this.#clock.after(CHECKPOINT_MS, this.#checkpoint)
  }

  close(): void {
    this.#deadlines.clear()
    this.#cancelCheckpoint?.()
  }

  readonly #checkpoint = (): void => {
    this.#cancelCheckpoint = null
    if (!this.isInUse) return
    const leftMs = this.#recordedAtMs + CHECKPOINT_MS - this.#clock.monotonicMs()
    this.#cancelCheckpoint = this.#clock.after(leftMs >= 1 ? leftMs : CHECKPOINT_MS, this.#checkpoint)
    if (leftMs < 1) this.#writes.checkpoint()
  }
}
