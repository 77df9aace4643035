/**
 * The acquisition lock that a worker holds on one record, from the fetch that acquired it to the response that confirms its
 * acknowledgement. Data plane.
 *
 *   held ──finish──► finished ──response──► settled
 *     └────────── ──── lock lost ──────────────┘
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
  /** Above `firstOffset` only for a range without readable records. */
  readonly lastOffset: number
  /** Null for such a range. */
  readonly record: QueueRecord | null
  /** The acknowledgement to send; null while the record waits or its handler runs. */
  verdict: Verdict | null = null
  /** Why it is released or rejected; empty if that is not the record's fault. */
  reason = ''
  /** It is released because this worker cannot start it, which does not count as a delivery. */
  isUnstarted = false
  isSettled = false
  /** The broker rejected a request that held this lease among others, so the next request carries it alone. */
  mustSendAlone = false
  /** On the monotonic clock. The lease table sets both. */
  renewAtMs = Infinity
  expiresAtMs = Infinity
  /** Set by the worker: has the acknowledgement sent. */
  onFinished: (() => void) | null = null
  /** Set when the handler starts. */
  onSettled: ((outcome: QueueOutcome) => void) | null = null
  /** Created on first use: most handlers never read their signal, and a controller costs more than the rest of a lease. */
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

  /** Has no effect unless the lease is held. */
  finish(verdict: Verdict, reason = ''): void {
    if (!this.isHeld) return
    this.verdict = verdict
    this.reason = reason
    this.onFinished?.()
  }

  /** Has no effect unless the lease is held. With a reason, the delivery counts if the queue has a dead-letter topic. */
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
