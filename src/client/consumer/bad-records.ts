/**
 * Applies a consumer's `onDeserializeError` policy.
 *
 * Invariant: with a dead-letter topic, a record may be skipped only after its copy is acknowledged.
 */
import { isOffsetCondition } from '../../records/append-conditions.ts'
import { ClientError, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { Producer } from '../producer/producer.ts'
import type { HeadersInput } from '../producer/producer-options.ts'
import type { DeserializePolicy } from './consumer-options.ts'
import type { BadRecord } from './fetched-chunk.ts'

/** An error message may quote the whole record; the copy has to fit into the dead-letter topic. */
const MESSAGE_LENGTH_MAX = 500

export class BadRecords {
  readonly #cluster: Cluster
  readonly #policy: DeserializePolicy
  readonly #onSettled: () => void
  readonly #copies = new WeakMap<BadRecord, 'pending' | 'written' | ClientError>()
  readonly #warnedTopics = new Set<string>()
  #producer: Producer | null = null

  /** @param onSettled - A copy was written or has failed: call `maySkip` again. */
  constructor(cluster: Cluster, policy: DeserializePolicy, onSettled: () => void) {
    this.#cluster = cluster
    this.#policy = policy
    this.#onSettled = onSettled
  }

  /**
   * Returns false while the partition must wait for the copy.
   *
   * @throws {ClientError} `CLIENT_BAD_FORMAT`, or the reason that the copy failed; the next call then tries again.
   */
  maySkip(bad: BadRecord): boolean {
    const copy = this.#copies.get(bad)
    if (copy instanceof ClientError) {
      this.#copies.delete(bad)
      throw copy
    }
    if (copy !== undefined) return copy === 'written'
    const policy = this.#policy
    this.#cluster.monitor.emit('deserializeError', bad)
    if (policy === 'skip') {
      this.#cluster.monitor.counters.consumer.skippedRecords++
      this.#warnOnce(bad)
      return true
    }
    // A copy to the record's own topic would be read and copied again without end.
    if (policy === 'throw' || policy.deadLetterTopic === bad.record.topic) throw bad.error
    void this.#copy(bad, policy.deadLetterTopic)
    return false
  }

  /** Abandons pending copies. Their records were not skipped, so the next consumer copies them. */
  close(): void {
    void this.#producer?.abort()
  }

  async #copy(bad: BadRecord, deadLetterTopic: string): Promise<void> {
    const { topic, partition, offset, key, value } = bad.record
    this.#copies.set(bad, 'pending')
    this.#producer ??= new Producer(this.#cluster, {}, () => undefined)
    try {
      // With the original timestamp, retention could delete the copy at once.
      await this.#producer.send({ topic: deadLetterTopic, key, value, headers: headersOf(bad) })
      this.#copies.set(bad, 'written')
      this.#cluster.monitor.counters.consumer.deadLetterRecords++
      this.#warnOnce(bad)
    } catch (cause) {
      const { code, retriable } = cause instanceof ClientError ? cause : bad.error
      const message = `Cannot copy the record at offset ${offset} of ${topic}-${partition} to dead-letter topic '${deadLetterTopic}': ${toError(cause).message}`
      this.#copies.set(bad, new ClientError(code, message, { cause, retriable, topic, partition, offset }))
    }
    this.#onSettled()
  }

  #warnOnce({ record, error }: BadRecord): void {
    if (this.#warnedTopics.has(record.topic)) return
    this.#warnedTopics.add(record.topic)
    this.#cluster.ports.logger.warn(
      'Cannot deserialize a record; continuing after it (logged once per topic)',
      { event: 'client.record_skipped', error },
    )
  }
}

function headersOf({ record, error }: BadRecord): HeadersInput {
  return [
    ...record.headers
      .filter(({ key }) => !isOffsetCondition(key))
      .map(({ key, value }) => [key, value] as const),
    ['millrace.error.topic', record.topic],
    ['millrace.error.partition', String(record.partition)],
    ['millrace.error.offset', String(record.offset)],
    ['millrace.error.timestamp', String(record.timestamp)],
    ['millrace.error.message', error.message.slice(0, MESSAGE_LENGTH_MAX)],
  ]
}
