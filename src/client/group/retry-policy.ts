/**
 * Decides what follows when a handler of `run` fails: a retry, a dead letter, or the end of the run. Control plane.
 *
 * Invariant: a failed record may be passed only after its dead letter is acknowledged.
 */
import { settledBy } from '../backoff.ts'
import { toError } from '../client-error.ts'
import type { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { ConsumerRecord } from '../consumer/consumer-options.ts'
import { errorOf, reasonOf } from '../consumer/failure-reason.ts'
import { RejectError } from '../consumer/reject-error.ts'
import type { TopicPartitionState, RecordFailure } from './progress.ts'
import type { RetryConfig } from './run-options.ts'

export type NextStep =
  | { readonly kind: 'pass' }
  | { readonly kind: 'wait'; readonly delayMs: number }
  | { readonly kind: 'copy' }
  | { readonly kind: 'reject' }

/** With a dead-letter topic, as for `createQueue`: nine retries, after 1, 2, 4 ... 256 s, outlast an outage of eight minutes. */
const DELIVERY_LIMIT = 10
/**
 * How long a worker waits for a dead letter, in ms. A slower one continues in the background and is checked at this interval, so that
 * it holds up no other partition, rebalance or shutdown. It is also the least delay before a failed copy is repeated.
 */
const COPY_WAIT_MS = 1_000
/** Beyond this, every delay has reached its bound. */
const DOUBLINGS_MAX = 32

export class RetryPolicy<K, V> {
  readonly #ports: Cluster['ports']
  readonly #group: string
  readonly #config: RetryConfig<K, V>

  constructor(ports: Cluster['ports'], group: string, config: RetryConfig<K, V>) {
    this.#ports = ports
    this.#group = group
    this.#config = config
  }

  /** Whether the record has used up its attempts and is to be copied instead of handled. */
  needsCopy(owned: TopicPartitionState, record: ConsumerRecord<K, V>): boolean {
    return failureOf(owned, record)?.isFinal === true && this.#topicFor(record) !== null
  }

  /** Reports a failure that uses no attempt, because the record was no longer wanted. */
  reportOnly(owned: TopicPartitionState, record: ConsumerRecord<K, V>, thrown: unknown): void {
    this.#report(errorOf(thrown), record, (failureOf(owned, record)?.count ?? 0) + 1)
  }

  /** Counts and reports a failed attempt. */
  failed(owned: TopicPartitionState, record: ConsumerRecord<K, V>, thrown: unknown): NextStep {
    const { offset, timestamp } = record
    const count = (failureOf(owned, record)?.count ?? 0) + 1
    const hasTopic = this.#topicFor(record) !== null
    const limit = this.#config.deliveryLimit ?? (hasTopic ? DELIVERY_LIMIT : Infinity)
    const isFinal = count >= limit || (thrown instanceof RejectError && (hasTopic || limit !== Infinity))
    const reason = reasonOf(thrown)
    owned.failure = { offset, timestamp, count, reason, isFinal, copy: null, copyFailureCount: 0 }
    this.#report(errorOf(thrown), record, count)
    if (!isFinal) return { kind: 'wait', delayMs: this.#delayMs(count) }
    if (hasTopic) return { kind: 'copy' }
    owned.failure = null // The next run has all attempts again.
    return { kind: 'reject' }
  }

  /** Starts or checks the dead letter of a record for which `needsCopy` holds. */
  async copy(
    failure: RecordFailure,
    record: ConsumerRecord<K, V>,
    write: (reason: string, topic: string) => Promise<ClientError | null>,
  ): Promise<NextStep> {
    if (failure.copy === null) {
      failure.copy = 'pending'
      const writing = write(failure.reason, this.#topicFor(record)!).then((error) => {
        failure.copy = error ?? 'written'
      })
      const { clock } = this.#ports
      await settledBy(clock, clock.monotonicMs() + COPY_WAIT_MS, writing)
    }
    // The copy may have settled meanwhile.
    const copy = failure.copy as NonNullable<RecordFailure['copy']>
    if (copy === 'written') return { kind: 'pass' }
    if (copy === 'pending') return { kind: 'wait', delayMs: COPY_WAIT_MS }
    failure.copy = null
    this.#report(copy, record, failure.count)
    return { kind: 'wait', delayMs: Math.max(COPY_WAIT_MS, this.#delayMs(++failure.copyFailureCount)) }
  }

  /** A copy to the record's own topic would be read and copied again without end. */
  #topicFor({ topic }: ConsumerRecord<K, V>): string | null {
    const { deadLetterTopic } = this.#config
    return deadLetterTopic === topic ? null : deadLetterTopic
  }

  /** Without jitter, as for a queue. */
  #delayMs(failureCount: number): number {
    const { initialMs, maxMs } = this.#config.backoff
    return Math.min(maxMs, initialMs * 2 ** Math.min(DOUBLINGS_MAX, failureCount - 1))
  }

  #report(error: Error, record: ConsumerRecord<K, V>, deliveryCount: number): void {
    const { onError } = this.#config
    const { logger } = this.#ports
    const group = this.#group
    if (onError === undefined) {
      const { topic, partition, offset } = record
      const fields = { group, topic, partition, offset, deliveryCount, error }
      logger.warn('Cannot process a record of a group', { event: 'client.handler_failed', ...fields })
      return
    }
    // In a microtask, so that it cannot interrupt a state transition.
    Promise.resolve({ ...record, deliveryCount })
      .then((failed) => onError(error, failed))
      .catch((thrown: unknown) =>
        logger.warn('Cannot complete onError of a group', {
          event: 'client.listener_failed',
          group,
          error: toError(thrown),
        }),
      )
  }
}

/** The timestamp tells the record from one that took its offset when the log was truncated. */
function failureOf(
  { failure }: TopicPartitionState,
  record: ConsumerRecord<unknown, unknown>,
): RecordFailure | null {
  return failure?.offset === record.offset && failure.timestamp === record.timestamp ? failure : null
}
