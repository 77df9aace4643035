/**
 * A producer's state for one broker: its requests in flight, and whether it is slow to respond. Hot path per request.
 *
 * Invariant: every request that was passed to the connection is in `unanswered` until its outcome has been reported.
 */
import type { ResponseHandler } from '../../rpc/client-channel.ts'
import type { BrokerLink, ReadyLink } from '../cluster/broker-link.ts'
import { HEDGE_PATIENCE_MS } from '../client-options.ts'
import { deliveryTimedOut } from './delivery-errors.ts'
import type { ProduceAnswer, ProduceRequest } from './produce-request.ts'

export class ProduceTarget {
  readonly link: BrokerLink
  /** The requests to this broker that have no response yet, oldest first. */
  readonly unanswered: UnansweredRequest[] = []
  /** A lower bound of the creation times of the in-flight batches without an outcome, on the monotonic clock. */
  oldestAtMs = Infinity
  /** When the current connection attempt began, on the monotonic clock; Infinity if there is none. */
  connectingSinceMs = Infinity
  /**
   * Whether a request or connection attempt has waited for `HEDGE_PATIENCE_MS`, and the broker has not responded since.
   */
  isLate = false
  unwatch: () => void = () => undefined

  constructor(link: BrokerLink) {
    this.link = link
  }

  /** When the broker will count as slow (`isLate`) unless it responds first, on the monotonic clock. Infinity if nothing is pending. */
  get lateAtMs(): number {
    const sinceMs = this.unanswered[0]?.sentAtMs ?? this.connectingSinceMs
    return sinceMs + HEDGE_PATIENCE_MS
  }

  sent(request: UnansweredRequest): void {
    this.unanswered.push(request)
    this.oldestAtMs = Math.min(this.oldestAtMs, request.request.oldestAtMs)
  }

  settled(request: UnansweredRequest): void {
    if (this.unanswered[0] === request) this.unanswered.shift()
    else this.unanswered.splice(this.unanswered.indexOf(request), 1)
  }

  /**
   * Fails the sends of in-flight batches whose delivery timeout has passed. Such a batch stays in flight, because its
   * response decides whether the sequence numbers after it are valid.
   *
   * @returns The latest time for the next check, on the monotonic clock.
   */
  expire(nowMs: number, deliveryTimeoutMs: number): number {
    if (nowMs < this.oldestAtMs + deliveryTimeoutMs) return this.oldestAtMs + deliveryTimeoutMs
    this.oldestAtMs = Infinity
    for (const { request } of this.unanswered) {
      request.forEach(({ batch }) => {
        if (batch.hasOutcome) return
        if (nowMs < batch.createdAtMs + deliveryTimeoutMs) {
          this.oldestAtMs = Math.min(this.oldestAtMs, batch.createdAtMs)
          return
        }
        batch.mayBeInLog = true
        batch.fail(deliveryTimedOut(batch, deliveryTimeoutMs))
      })
    }
    return this.oldestAtMs + deliveryTimeoutMs
  }
}

type Finished = (self: UnansweredRequest, answer: ProduceAnswer | null, error: Error | null) => void

export class UnansweredRequest implements ResponseHandler<'Produce'> {
  readonly target: ProduceTarget
  readonly ready: ReadyLink
  readonly request: ProduceRequest
  /** When the request was sent, on the monotonic clock. */
  readonly sentAtMs: number
  readonly #finished: Finished

  constructor(
    target: ProduceTarget,
    ready: ReadyLink,
    request: ProduceRequest,
    sentAtMs: number,
    finished: Finished,
  ) {
    this.target = target
    this.ready = ready
    this.request = request
    this.sentAtMs = sentAtMs
    this.#finished = finished
  }

  onResponse(answer: ProduceAnswer): void {
    this.#finished(this, answer, null)
  }

  onError(error: Error): void {
    this.#finished(this, null, error)
  }
}
