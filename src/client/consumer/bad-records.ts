/**
 * Applies a consumer's `onDeserializeError` policy to the records that fail to deserialize.
 *
 * Invariant: with a dead-letter topic, a record is skipped only after its copy in that topic is acknowledged.
 */
import { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { DeserializePolicy } from './consumer-options.ts'
import type { DeadLetterWriter } from './dead-letter-writer.ts'
import type { BadRecord } from './fetched-chunk.ts'

export class BadRecords {
  readonly #cluster: Cluster
  readonly #writer: DeadLetterWriter
  readonly #onSettled: () => void
  readonly #copies = new WeakMap<BadRecord, 'pending' | 'written' | ClientError>()
  readonly #warnedTopics = new Set<string>()

  /**
   * @param onSettled - Called when a dead-letter copy was written or has failed. The consumer then calls `maySkip`
   *   again.
   */
  constructor(cluster: Cluster, writer: DeadLetterWriter, onSettled: () => void) {
    this.#cluster = cluster
    this.#writer = writer
    this.#onSettled = onSettled
  }

  /**
   * Returns and clears the error of the record's failed dead-letter copy, if any. The next `maySkip` then retries the
   * copy.
   */
  takeFailure(bad: BadRecord): ClientError | null {
    const copy = this.#copies.get(bad)
    if (!(copy instanceof ClientError)) return null
    this.#copies.delete(bad)
    return copy
  }

  /**
   * Returns whether a record that failed to deserialize may be skipped under `policy`. With a dead-letter topic, the
   * first call starts copying the record to that topic. The result is then false until the broker has acknowledged the
   * copy.
   *
   * @throws {ClientError} `CLIENT_BAD_FORMAT` if the policy is 'throw', or the record is from the dead-letter topic.
   */
  maySkip(bad: BadRecord, policy: DeserializePolicy): boolean {
    const copy = this.#copies.get(bad)
    if (copy !== undefined) return copy === 'written'
    this.#cluster.monitor.emit('deserializeError', bad)
    if (policy === 'skip') {
      this.#cluster.monitor.counters.consumer.skippedRecords++
      this.#warnOnce(bad)
      return true
    }
    // Also throw if the record comes from the dead-letter topic itself. Its copy would be read and copied again
    // endlessly.
    if (policy === 'throw' || policy.deadLetterTopic === bad.record.topic) throw bad.error
    void this.#copy(bad, policy.deadLetterTopic)
    return false
  }

  async #copy(bad: BadRecord, deadLetterTopic: string): Promise<void> {
    this.#copies.set(bad, 'pending')
    const failure = await this.#writer.copy(
      bad.record,
      { reason: bad.error.message, stack: '' },
      deadLetterTopic,
    )
    this.#copies.set(bad, failure ?? 'written')
    if (failure === null) this.#warnOnce(bad)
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
