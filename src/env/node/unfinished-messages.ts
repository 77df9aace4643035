/**
 * Admits large messages into memory while they arrive at a listener. Without it, each connection could hold one message of the
 * largest size (faults.md X1). A message reserves the next size of its buffer before more of it is read:
 *
 *   the reservation fits   the connection is read
 *   it does not            the connection waits, in order of arrival, and TCP holds back the sender
 *   some message waits     messages still incomplete after `PATIENCE_MS` are dropped with their connections, oldest first
 *
 * A reservation fits if all of them stay within `bytesMax` and, with the requests being processed, within `RequestMemory`.
 *
 * Invariants:
 * - The oldest message does not count, and waits only while `RequestMemory` is over its limit. So one message always
 *   completes, whatever its size.
 * - Time spent waiting for memory does not count towards a message's time limit.
 * - Beyond its reservation, a connection holds only what one read made it allocate.
 *
 * Data plane: one lookup per read.
 */
import type { Clock } from '../clock.ts'
import { SHORT_MESSAGE_BYTES, type RequestMemory } from '../network.ts'

const UNLIMITED: RequestMemory = { limitBytes: Infinity, usedBytes: 0, onRelease: () => undefined }

/**
 * The largest message that counts against the memory limit for ordinary messages; larger ones have a separate limit. It is twice
 * the default request size of producers.
 */
const USUAL_BYTES_MAX = 2 * 1024 * 1024
/** How long an incomplete message may hold memory that other messages wait for. A 1 MB batch takes this long at 1.6 Mbit/s. */
export const PATIENCE_MS = 5_000

/** A connection that is receiving a large message. */
export interface Receiver {
  /** Pauses reading while the message waits for memory, or resumes it. */
  setWaiting(isWaiting: boolean): void
  close(reason: string): void
}

/** Keeps separate memory limits for messages of usual size and for huge ones, so that the former never wait for the latter. */
export class UnfinishedByLength {
  readonly #usual: UnfinishedMessages
  readonly #huge: UnfinishedMessages

  /** @param bytesMax - The memory limit for each of the two kinds. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, bytesMax: number, requests = UNLIMITED) {
    this.#usual = new UnfinishedMessages(clock, bytesMax, requests)
    this.#huge = new UnfinishedMessages(clock, bytesMax, requests)
  }

  /** The tracker for a message of this size, or null for a short message, which is not tracked. */
  find(announcedBytes: number): UnfinishedMessages | null {
    if (announcedBytes <= SHORT_MESSAGE_BYTES) return null
    return announcedBytes <= USUAL_BYTES_MAX ? this.#usual : this.#huge
  }

  /** Enforces the time limit on incomplete messages. Called periodically by `Deadlines`. */
  checkDeadlines(nowMs: number): void {
    this.#usual.checkDeadlines(nowMs)
    this.#huge.checkDeadlines(nowMs)
  }
}

interface Message {
  reservedBytes: number
  neededBytes: number
  /** The monotonic time at which the message began, moved forward by the time that it has waited for memory. */
  sinceMs: number
}

export class UnfinishedMessages {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #bytesMax: number
  readonly #requests: RequestMemory
  /** The incomplete message of each connection, oldest first. */
  readonly #messages = new Map<Receiver, Message>()
  /** The connections that wait for memory, each with the monotonic time at which it began to wait. */
  readonly #waiting = new Map<Receiver, number>()
  #reservedBytes = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>, bytesMax: number, requests = UNLIMITED) {
    this.#clock = clock
    this.#bytesMax = bytesMax
    this.#requests = requests
    requests.onRelease(() => this.#admitWaiting())
  }

  /**
   * The memory that a message may allocate in advance, before its bytes have arrived. Only half of the capacity may be used that
   * way; the other half is kept for bytes that have arrived.
   */
  get spareBytes(): number {
    return this.#capacityBytes / 2 - this.#reservedBytes
  }

  /** Whether messages wait mainly for the broker to finish requests rather than for slow senders. No sender should time out then. */
  get isBackpressured(): boolean {
    return this.#requests.usedBytes > this.#requests.limitBytes / 2
  }

  /**
   * Reserves memory for a receiver's message, or makes the receiver wait for it.
   *
   * @param bytes - What the message needs in total to continue.
   * @param isGrowing - False if the message has already allocated `bytes`, and needs no more.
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

  /** Frees a connection's reservation, because its message is complete or abandoned. */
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
