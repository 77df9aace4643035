/**
 * A broker as one producer uses it: what was sent to it and is not answered, and whether it keeps its producer waiting.
 * Hot path per request.
 *
 * Invariant: every request that was handed to the connection is in `unanswered` until its outcome was told.
 */
import type { ResponseHandler } from '../../rpc/client-channel.ts'
import type { BrokerLink, ReadyLink } from '../cluster/broker-link.ts'
import { HEDGE_PATIENCE_MS } from '../client-options.ts'
import { deliveryTimedOut } from './delivery-errors.ts'
import type { ProduceAnswer, ProduceRequest } from './produce-request.ts'

export class ProduceTarget {
  readonly link: BrokerLink
  /** Oldest first. */
  readonly unanswered: UnansweredRequest[] = []
  /** None of the batches in flight without an outcome was begun before, on the monotonic clock. */
  oldestAtMs = Infinity
  /** When the attempt to connect began that is under way, on the monotonic clock; Infinity: there is none. */
  connectingSinceMs = Infinity
  /** It has let something wait for `HEDGE_PATIENCE_MS`, and has said nothing since. */
  isLate = false
  unwatch: () => void = () => undefined

  constructor(link: BrokerLink) {
    this.link = link
  }

  /** When it is late unless it says something before, on the monotonic clock; Infinity: it owes nothing. */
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
   * Tells those who wait for a batch in flight when its delivery time is over. The batch stays where it is: what its request
   * comes to decides about the numbers behind it.
   *
   * @returns When to look again at the latest, on the monotonic clock.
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
  /** On the monotonic clock. */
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
