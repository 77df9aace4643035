/**
 * Bounds the memory of the messages that have begun to arrive at a listener and are not whole. Their owner knows nothing of them yet,
 * and a hundred connections that send all but the last byte of the largest message would take all that there is (faults.md X1).
 *
 *   within the bound   all are read
 *   over it            those that would need more memory wait unread, but for the oldest, so that one always gets whole
 *   somebody waits     messages that had `PATIENCE_MS` to arrive are given up with their connections, the oldest first
 *
 * Invariants:
 * - The oldest neither counts nor waits: one message of the largest size holds up nobody, whatever the bound.
 * - Time in which a message waited here is not held against it.
 * - Nobody waits while the bound is kept. It is soft by one read of each connection.
 *
 * Data plane: a look-up for each read.
 */
import type { Clock } from '../clock.ts'

/** Messages up to this length neither count nor wait: heartbeats, fetches and commits go on. */
const SHORT_BYTES = 32 * 1024
/** Twice what producers put into a request unless told otherwise. */
const USUAL_BYTES_MAX = 2 * 1024 * 1024
/** For so long a message may hold memory that others wait for: a batch of 1 MB takes that at 1.6 Mbit/s. */
export const PATIENCE_MS = 5_000

/** A connection. */
export interface Receiver {
  /** It is not to be read; or may be again. */
  setWaiting(isWaiting: boolean): void
  close(reason: string): void
}

/** Messages of usual lengths have a bound of their own, so that they do not wait for huge ones. */
export class UnfinishedByLength {
  readonly #usual: UnfinishedMessages
  readonly #huge: UnfinishedMessages

  /** @param bytesMax - Of either kind. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, bytesMax: number) {
    this.#usual = new UnfinishedMessages(clock, bytesMax)
    this.#huge = new UnfinishedMessages(clock, bytesMax)
  }

  /** Those that such a message counts among; null: it is short. */
  find(announcedBytes: number): UnfinishedMessages | null {
    if (announcedBytes <= SHORT_BYTES) return null
    return announcedBytes <= USUAL_BYTES_MAX ? this.#usual : this.#huge
  }

  /** Called by the sweep. */
  checkDeadlines(nowMs: number): void {
    this.#usual.checkDeadlines(nowMs)
    this.#huge.checkDeadlines(nowMs)
  }
}

export class UnfinishedMessages {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #bytesMax: number
  /** Oldest first. */
  readonly #messages = new Map<Receiver, { bytes: number; sinceMs: number }>()
  /** Since when, in monotonic ms. */
  readonly #waiting = new Map<Receiver, number>()
  #bytes = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>, bytesMax: number) {
    this.#clock = clock
    this.#bytesMax = bytesMax
  }

  /** Memory that a message may take before its bytes have come. Half of the bound is kept for those that have. */
  get spareBytes(): number {
    return this.#bytesMax / 2 - this.#bytes
  }

  /**
   * Takes note of what the message under way holds now, and may have its receiver wait.
   *
   * @param isGrowing - It needs more than that to get whole.
   */
  hold(receiver: Receiver, bytes: number, isGrowing: boolean): void {
    let message = this.#messages.get(receiver)
    if (message === undefined) {
      message = { bytes: 0, sinceMs: this.#clock.monotonicMs() }
      this.#messages.set(receiver, message)
    }
    this.#bytes += bytes - message.bytes
    message.bytes = bytes
    if (!isGrowing || !this.#isOver || receiver === this.#oldest) return
    this.#waiting.set(receiver, this.#clock.monotonicMs())
    receiver.setWaiting(true)
  }

  /** The message is whole, or never will be. */
  release(receiver: Receiver): void {
    const message = this.#messages.get(receiver)
    if (message === undefined) return
    this.#wake(receiver)
    this.#messages.delete(receiver)
    this.#bytes -= message.bytes
    for (const next of this.#isOver ? [this.#oldest!] : this.#waiting.keys()) this.#wake(next)
  }

  checkDeadlines(nowMs: number): void {
    for (const [receiver, { bytes, sinceMs }] of this.#messages) {
      if (this.#waiting.size === 0) return
      if (this.#waiting.has(receiver) || nowMs - sinceMs < PATIENCE_MS) continue
      receiver.close(`held ${bytes} bytes of a message for ${PATIENCE_MS} ms, while others waited for memory`)
      this.release(receiver)
    }
  }

  #wake(receiver: Receiver): void {
    const waitsSinceMs = this.#waiting.get(receiver)
    if (waitsSinceMs === undefined) return
    this.#waiting.delete(receiver)
    this.#messages.get(receiver)!.sinceMs += this.#clock.monotonicMs() - waitsSinceMs
    receiver.setWaiting(false)
  }

  get #oldest(): Receiver | undefined {
    return this.#messages.keys().next().value
  }

  get #isOver(): boolean {
    if (this.#bytes <= this.#bytesMax) return false
    return this.#bytes - this.#messages.get(this.#oldest!)!.bytes > this.#bytesMax
  }
}
