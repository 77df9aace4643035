/**
 * Admits large messages into memory while they arrive at a listener. Without it, each connection could hold one message of the
 * largest size (faults.md X1). A message reserves the next size of its buffer before more of it is read:
 *
 *   the reservation fits   the connection is read
 *   it does not            the connection waits, in order of arrival, and TCP holds back the sender
 *   some message waits     messages that had `PATIENCE_MS` to arrive are dropped with their connections, the oldest first
 *
 * A reservation fits if all of them stay within `bytesMax` and, with the requests being processed, within `RequestMemory`.
 *
 * Invariants:
 * - The oldest message does not count, and waits only while `RequestMemory` is over its limit. So one message always
 *   completes, whatever its size.
 * - Time spent waiting is not held against a message.
 * - Beyond its reservation, a connection holds only what one read made it allocate.
 *
 * Data plane: one lookup per read.
 */
import type { Clock } from '../clock.ts'
import { SHORT_MESSAGE_BYTES } from '../network.ts'
import type { RequestMemory } from '../network.ts'

const UNLIMITED: RequestMemory = { limitBytes: Infinity, usedBytes: 0, onRelease: () => undefined }

/** Twice the default request size of producers. */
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
  constructor(clock: Pick<Clock, 'monotonicMs'>, bytesMax: number, requests = UNLIMITED) {
    this.#usual = new UnfinishedMessages(clock, bytesMax, requests)
    this.#huge = new UnfinishedMessages(clock, bytesMax, requests)
  }

  /** Those that such a message counts among; null: it is short. */
  find(announcedBytes: number): UnfinishedMessages | null {
    if (announcedBytes <= SHORT_MESSAGE_BYTES) return null
    return announcedBytes <= USUAL_BYTES_MAX ? this.#usual : this.#huge
  }

  /** Called by the sweep. */
  checkDeadlines(nowMs: number): void {
    this.#usual.checkDeadlines(nowMs)
    this.#huge.checkDeadlines(nowMs)
  }
}

interface Message {
  reservedBytes: number
  neededBytes: number
  /** When it began, plus the time it has waited; monotonic. */
  sinceMs: number
}

export class UnfinishedMessages {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #bytesMax: number
  readonly #requests: RequestMemory
  /** Oldest first. */
  readonly #messages = new Map<Receiver, Message>()
  /** Since when, in monotonic ms. */
  readonly #waiting = new Map<Receiver, number>()
  #reservedBytes = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>, bytesMax: number, requests = UNLIMITED) {
    this.#clock = clock
    this.#bytesMax = bytesMax
    this.#requests = requests
    requests.onRelease(() => this.#admitWaiting())
  }

  /** Memory that a message may take before its bytes have arrived. Half of the capacity is kept for those that have. */
  get spareBytes(): number {
    return this.#capacityBytes / 2 - this.#reservedBytes
  }

  /** Messages wait mainly for the broker to finish requests, not for slow senders, so no sender should time out. */
  get isBackpressured(): boolean {
    return this.#requests.usedBytes > this.#requests.limitBytes / 2
  }

  /**
   * Reserves memory for a receiver's message, or makes the receiver wait for it.
   *
   * @param bytes - What the message needs in total to continue.
   * @param isGrowing - False: it has allocated that already and needs no more.
   */
  hold(receiver: Receiver, bytes: number, isGrowing: boolean): void {
    let message = this.#messages.get(receiver)
    if (message === undefined) {
      message = { reservedBytes: 0, neededBytes: 0, sinceMs: this.#clock.monotonicMs() }
      this.#messages.set(receiver, message)
    }
    if (bytes <= message.reservedBytes) return
    message.neededBytes = bytes
    if (!isGrowing || (this.#waiting.size === 0 && this.#fits(message))) {
      this.#reserve(receiver, message)
      return
    }
    if (this.#waiting.has(receiver)) return
    this.#waiting.set(receiver, this.#clock.monotonicMs())
    receiver.setWaiting(true)
    this.#admitWaiting()
  }

  /** The message is complete, or never will be. */
  release(receiver: Receiver): void {
    const message = this.#messages.get(receiver)
    if (message === undefined) return
    this.#wake(receiver, message)
    this.#messages.delete(receiver)
    this.#reservedBytes -= message.reservedBytes
    this.#admitWaiting()
  }

  checkDeadlines(nowMs: number): void {
    for (const [receiver, message] of this.#messages) {
      if (this.#waiting.size === 0) return
      if (this.#waiting.has(receiver)) continue
      if (this.isBackpressured) message.sinceMs = nowMs
      if (nowMs - message.sinceMs < PATIENCE_MS) continue
      receiver.close(
        `held ${message.reservedBytes} bytes of a message for ${PATIENCE_MS} ms, while others waited for memory`,
      )
      this.release(receiver)
    }
  }

  #admitWaiting(): void {
    for (const [receiver, message] of this.#messages) {
      if (this.#waiting.size === 0) return
      if (!this.#waiting.has(receiver)) continue
      if (!this.#fits(message)) return
      this.#reserve(receiver, message)
    }
  }

  #fits(message: Message): boolean {
    const oldest = this.#messages.values().next().value!
    if (message === oldest) return this.#capacityBytes >= 0
    const otherBytes = this.#reservedBytes - oldest.reservedBytes - message.reservedBytes
    return otherBytes + message.neededBytes <= this.#capacityBytes
  }

  #reserve(receiver: Receiver, message: Message): void {
    this.#reservedBytes += message.neededBytes - message.reservedBytes
    message.reservedBytes = message.neededBytes
    this.#wake(receiver, message)
  }

  #wake(receiver: Receiver, message: Message): void {
    const waitsSinceMs = this.#waiting.get(receiver)
    if (waitsSinceMs === undefined) return
    this.#waiting.delete(receiver)
    message.sinceMs += this.#clock.monotonicMs() - waitsSinceMs
    receiver.setWaiting(false)
  }

  get #capacityBytes(): number {
    return Math.min(this.#bytesMax, this.#requests.limitBytes - this.#requests.usedBytes)
  }
}
