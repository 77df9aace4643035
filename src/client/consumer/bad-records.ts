/**
 * Applies a consumer's `onDeserializeError` policy to the records that fail to deserialize.
 *
 * Invariant: with a dead-letter topic, a record is skipped only after its copy in that topic is acknowledged.
 */
import { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { AssignedPartition } from './assigned-partition.ts'
import type { DeserializePolicy } from './consumer-options.ts'
import type { DeadLetterWriter } from './dead-letter-writer.ts'
import type { BadRecord } from './fetched-chunk.ts'

/** The copy of a partition's latest bad record. It outlasts the record, which may be dropped and fetched again. */
interface Copy {
  readonly generation: number
  readonly offset: number
  state: 'pending' | 'written' | ClientError
}

export class BadRecords {
  readonly #cluster: Cluster
  readonly #writer: DeadLetterWriter
  readonly #onSettled: () => void
  readonly #copies = new WeakMap<AssignedPartition, Copy>()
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
  takeFailure(partition: AssignedPartition, bad: BadRecord): ClientError | null {
    const copy = this.#stateOf(partition, bad)
    if (!(copy instanceof ClientError)) return null
    this.#copies.delete(partition)
    return copy
  }

  /**
   * Returns whether a record that failed to deserialize may be skipped under `policy`. With a dead-letter topic, the
   * first call starts copying the record to that topic. The result is then false until the broker has acknowledged the
   * copy.
   *
   * @throws {ClientError} `CLIENT_BAD_FORMAT` if the policy is 'throw', or the record is from the dead-letter topic.
   */
  maySkip(partition: AssignedPartition, bad: BadRecord, policy: DeserializePolicy): boolean {
    const copy = this.#stateOf(partition, bad)
    if (copy !== null) return copy === 'written'
    this.#cluster.monitor.emit('deserializeError', bad)
    if (policy === 'skip') {
      this.#cluster.monitor.counters.consumer.skippedRecords++
      this.#warnOnce(bad)
      return true
    }
    // Also throw if the record comes from the dead-letter topic itself. Its copy would be read and copied again
    // endlessly.
    if (policy === 'throw' || policy.deadLetterTopic === bad.record.topic) throw bad.error
    void this.#copy(partition, bad, policy.deadLetterTopic)
    return false
  }

  #stateOf(partition: AssignedPartition, { record }: BadRecord): Copy['state'] | null {
    const copy = this.#copies.get(partition)
    return copy?.generation === partition.generation && copy.offset === record.offset ? copy.state : null
  }

  async #copy(partition: AssignedPartition, bad: BadRecord, deadLetterTopic: string): Promise<void> {
    const copy: Copy = { generation: partition.generation, offset: bad.record.offset, state: 'pending' }
    this.#copies.set(partition, copy)
    const failure = await this.#writer.copy(
      bad.record,
      { reason: bad.error.message, stack: '' },
      deadLetterTopic,
    )
    copy.state = failure ?? 'written'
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
