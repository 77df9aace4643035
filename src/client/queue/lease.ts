/**
 * A lease: the acquisition lock that a worker holds on one record. It lasts from the fetch that acquired the record
 * until the response that confirms its acknowledgement. Data plane.
 *
 *   held ──finish──► finished ──response──► settled
 *     └────────────── lock lost ──────────────┘
 *
 * Invariant: a lease is finished at most once and settled exactly once.
 */
import type { ACKNOWLEDGE_TYPES } from '../../protocol/messages/share-acknowledge.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import type { QueueOutcome, QueueRecord } from './queue-options.ts'

export interface SharePartition extends TopicPartition {
  readonly topicId: string
}

export type Verdict = Exclude<keyof typeof ACKNOWLEDGE_TYPES, 'renew'>

export function partitionKey({ topicId, partition }: Omit<SharePartition, 'topic'>): string {
  return `${topicId} ${partition}`
}

export class Lease {
  readonly partition: SharePartition
  readonly firstOffset: number
  /** The last offset of the lease. It exceeds `firstOffset` only for a range of offsets without readable records. */
  readonly lastOffset: number
  /** The record; null for a range of offsets without readable records. */
  readonly record: QueueRecord | null
  /** The acknowledgement type to send; null while the record is waiting or its handler is running. */
  verdict: Verdict | null = null
  /** Why the record is released or rejected; empty if the record itself is not the cause. */
  reason = ''
  /**
   * Whether the record is released because this worker cannot start its handler. Such a release does not count as a
   * delivery.
   */
  isUnstarted = false
  isSettled = false
  /**
   * Whether the lease must be sent without the other leases of its partition. It is set when the broker rejects a
   * request with several leases, to find out which lock has expired.
   */
  mustSendAlone = false
  /** When the lock must be renewed and when it expires, on the monotonic clock. The `LeaseTable` sets both. */
  renewAtMs = Infinity
  expiresAtMs = Infinity
  /** Called when the lease gets its verdict. The worker sets it to wake the session that sends the acknowledgement. */
  onFinished: (() => void) | null = null
  /** Reports the outcome to the application's `onSettled`. It is set when the handler starts. */
  onSettled: ((outcome: QueueOutcome) => void) | null = null
  /**
   * The controller of the handler's signal. It is created on first use, because most handlers never read their signal,
   * and a controller costs more than the rest of a lease.
   */
  #controller: AbortController | null = null

  constructor(
    partition: SharePartition,
    firstOffset: number,
    lastOffset: number,
    record: QueueRecord | null,
  ) {
    this.partition = partition
    this.firstOffset = firstOffset
    this.lastOffset = lastOffset
    this.record = record
  }

  get isHeld(): boolean {
    return this.verdict === null && !this.isSettled
  }

  get signal(): AbortSignal {
    return (this.#controller ??= new AbortController()).signal
  }

  /** Sets the verdict, which is then sent as an acknowledgement. It has no effect unless the lease is held. */
  finish(verdict: Verdict, reason = ''): void {
    if (!this.isHeld) return
    this.verdict = verdict
    this.reason = reason
    this.onFinished?.()
  }

  /**
   * Releases a record whose handler has not started. That does not count as a delivery, unless a reason is given and
   * the queue has a dead-letter topic. It has no effect unless the lease is held.
   */
  releaseUnstarted(reason = ''): void {
    if (this.isHeld) this.isUnstarted = true
    this.finish('release', reason)
  }

  /** Aborts the handler's signal. */
  abort(reason: Error): void {
    this.#controller ??= new AbortController()
    this.#controller.abort(reason)
  }
}
