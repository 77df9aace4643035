/**
 * The produce requests of one partition that wait for an offset to be durable locally (acks=1) or on every in-sync
 * replica (acks=all).
 *
 * Data plane: one object per request, and no timer per request. The log assigns ascending offsets, so the queue is
 * served from its head.
 *
 * Invariants:
 * - Each waiter is settled exactly once: with null when its offset is reached, or with the reason why it will not be.
 * - At most one timer is armed, for the earliest deadline.
 */
import { Deque } from '../base/deque.ts'
import type { Cancel, Clock } from '../env/index.ts'

/** Why a batch was not acknowledged, as a protocol error name. */
export type AckFailure =
  | 'REQUEST_TIMED_OUT'
  | 'KAFKA_STORAGE_ERROR'
  | 'NOT_LEADER_OR_FOLLOWER'
  | 'UNKNOWN_TOPIC_OR_PARTITION'
  | 'NOT_ENOUGH_REPLICAS_AFTER_APPEND'

export interface AckWaiter {
  /** The last offset of the batch plus 1. */
  readonly endOffset: number
  /** Monotonic time. */
  readonly deadlineMs: number
  settle(failure: AckFailure | null): void
  /**
   * The waiter's sort key. Invariant: at least `endOffset`, and ascending along the queue. It exceeds `endOffset` only
   * for a duplicate batch, which waits for its original's offset after later appends. Such a waiter settles with those
   * ahead of it: slightly late, but never early.
   */
  queueEndOffset: number
}

export function ackWaiter(endOffset: number, deadlineMs: number, settle: AckWaiter['settle']): AckWaiter {
  return { endOffset, deadlineMs, settle, queueEndOffset: endOffset }
}

export class WaitingAcks {
  readonly #clock: Clock
  #waiters = new Deque<AckWaiter>()
  #timer: Cancel | null = null
  #timerDeadlineMs = Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get count(): number {
    return this.#waiters.count
  }

  add(waiter: AckWaiter): void {
    const last = this.#waiters.peekLast()
    if (last !== undefined && last.queueEndOffset > waiter.endOffset)
      waiter.queueEndOffset = last.queueEndOffset
    this.#waiters.push(waiter)
    if (waiter.deadlineMs < this.#timerDeadlineMs) this.#arm(waiter.deadlineMs)
  }

  /** Settles every waiter whose offset is at or below `endOffset`. */
  reached(endOffset: number): void {
    for (;;) {
      const waiter = this.#waiters.peek()
      if (waiter === undefined || waiter.queueEndOffset > endOffset) return
      this.#waiters.shift()
      waiter.settle(null)
    }
  }

  /** Fails every waiter for an offset above `startOffset`, because those records were removed from the log. */
  failFrom(startOffset: number, failure: AckFailure): void {
    this.#take((waiter) => waiter.endOffset > startOffset, failure)
  }

  /** Fails all waiters and cancels the timer. */
  failAll(failure: AckFailure): void {
    this.#timer?.()
    this.#timer = null
    this.#timerDeadlineMs = Infinity
    this.#take(() => true, failure)
  }

  #arm(deadlineMs: number): void {
    this.#timer?.()
    this.#timerDeadlineMs = deadlineMs
    const delayMs = Math.max(0, deadlineMs - this.#clock.monotonicMs())
    this.#timer = this.#clock.after(delayMs, () => this.#expire())
  }

  #expire(): void {
    this.#timer = null
    this.#timerDeadlineMs = Infinity
    const nowMs = this.#clock.monotonicMs()
    this.#take((waiter) => waiter.deadlineMs <= nowMs, 'REQUEST_TIMED_OUT')
  }

  /** Fails the matching waiters in order, and arms the timer for the rest. */
  #take(matches: (waiter: AckWaiter) => boolean, failure: AckFailure): void {
    const kept = new Deque<AckWaiter>()
    const taken: AckWaiter[] = []
    let nextDeadlineMs = Infinity
    for (let waiter = this.#waiters.shift(); waiter !== undefined; waiter = this.#waiters.shift()) {
      if (matches(waiter)) taken.push(waiter)
      else {
        kept.push(waiter)
        nextDeadlineMs = Math.min(nextDeadlineMs, waiter.deadlineMs)
      }
    }
    this.#waiters = kept
    if (nextDeadlineMs < this.#timerDeadlineMs) this.#arm(nextDeadlineMs)
    // Settle the waiters last, because a callback may add a new waiter.
    for (const waiter of taken) waiter.settle(failure)
  }
}
