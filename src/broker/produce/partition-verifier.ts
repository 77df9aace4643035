/**
 * Lets a write open a transaction in a partition only if the coordinator will send a marker there (KIP-890). Otherwise a
 * late write would hold back the last stable offset forever (docs/development/faults.md T3, TX-7, TX-8).
 *
 * A transaction marker can overtake the coordinator's confirmation. So a confirmation counts only if, since it was requested, the
 * leader epoch has not changed and nothing has been appended for that producer.
 */
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { errorByCode, type ErrorName } from '../../protocol/errors.ts'
import type { Partition } from '../../replication/partition.ts'

export type PartitionsRequest = RequestOf<'AddPartitionsToTxn'>['transactions'][number]
export type PartitionsResult = ResponseOf<'AddPartitionsToTxn'>['resultsByTopicV3AndBelow']

/** Resolves with null if the coordinator does not respond. */
export type CallCoordinator = (request: PartitionsRequest) => Promise<PartitionsResult | null>

export interface TransactionalWriter {
  readonly producerId: number
  readonly producerEpoch: number
  readonly transactionalId: string
  /** The write adds its partition to the transaction, as in the protocol of KIP-890. */
  readonly addsPartitions: boolean
  readonly knowsAbortableError: boolean
}

export interface TransactionsPort {
  verifier(writer: TransactionalWriter): PartitionVerifier
}

/** The coordinator has not confirmed the partition, but may do so if the write is retried. */
export const UNVERIFIED: ErrorName = 'COORDINATOR_NOT_AVAILABLE'

interface Check {
  readonly leaderEpoch: number
  readonly lastOffset: number
  error: ErrorName | null
}

/** Verifies the partitions of one request. */
export class PartitionVerifier {
  readonly #callCoordinator: CallCoordinator
  readonly #writer: TransactionalWriter
  readonly #checks = new Map<Partition, Check>()

  constructor(callCoordinator: CallCoordinator, writer: TransactionalWriter) {
    this.#callCoordinator = callCoordinator
    this.#writer = writer
  }

  /** @returns Null if the transaction is already open in all of the partitions, which is the usual case. */
  verify(partitions: readonly Partition[]): Promise<void> | null {
    const unopened = partitions.filter((partition) => !this.#isOpen(partition))
    return unopened.length === 0 ? null : this.#confirm(unopened)
  }

  /** Why the write must be rejected, or null. Call it in the same event-loop turn as the append. */
  findError(partition: Partition): ErrorName | null {
    if (this.#isOpen(partition)) return null
    const check = this.#checks.get(partition)
    if (check === undefined || this.#isOutdated(partition)) return UNVERIFIED
    return check.error
  }

  async #confirm(partitions: readonly Partition[]): Promise<void> {
    await this.#request(partitions)
    // Ask the transaction coordinator again for partitions whose leader epoch or producer state changed during the first request.
    // Usually the change is only the previous transaction's marker.
    const outdated = partitions.filter((partition) => this.#isOutdated(partition))
    if (outdated.length > 0) await this.#request(outdated)
  }

  async #request(partitions: readonly Partition[]): Promise<void> {
    const { transactionalId, producerId, producerEpoch, addsPartitions } = this.#writer
    const byTopic = new Map<string, Map<number, Check>>()
    for (const partition of partitions) {
      const { topic, index, leaderEpoch } = partition
      const check: Check = { leaderEpoch, lastOffset: this.#lastOffset(partition), error: UNVERIFIED }
      this.#checks.set(partition, check)
      byTopic.set(topic, (byTopic.get(topic) ?? new Map<number, Check>()).set(index, check))
    }
    const topics = Array.from(byTopic, ([name, checks]) => ({ name, partitions: [...checks.keys()] }))
    const results = await this.#callCoordinator({
      transactionalId,
      producerId,
      producerEpoch,
      verifyOnly: !addsPartitions,
      topics,
    })
    for (const { name, resultsByPartition } of results ?? []) {
      for (const { partitionIndex, partitionErrorCode } of resultsByPartition) {
        const check = byTopic.get(name)?.get(partitionIndex)
        if (check !== undefined) check.error = this.#errorForWriter(errorByCode(partitionErrorCode).name)
      }
    }
  }

  #errorForWriter(error: ErrorName): ErrorName | null {
    switch (error) {
      case 'NONE':
        return null
      case 'PRODUCER_FENCED':
        return 'INVALID_PRODUCER_EPOCH'
      case 'TRANSACTION_ABORTABLE':
        return this.#writer.knowsAbortableError ? error : 'INVALID_TXN_STATE'
      case 'INVALID_PRODUCER_ID_MAPPING':
      case 'INVALID_REQUEST':
      case 'POLICY_VIOLATION':
        return error
      default:
        return UNVERIFIED
    }
  }

  #isOpen(partition: Partition): boolean {
    const entry = partition.log.producers().find(this.#writer.producerId)
    return entry?.epoch === this.#writer.producerEpoch && entry.transactionFirstOffset >= 0
  }

  #isOutdated(partition: Partition): boolean {
    const { error, leaderEpoch, lastOffset } = this.#checks.get(partition)!
    return (
      error === null && (leaderEpoch !== partition.leaderEpoch || lastOffset !== this.#lastOffset(partition))
    )
  }

  #lastOffset(partition: Partition): number {
    return partition.log.producers().find(this.#writer.producerId)?.lastOffset ?? -1
  }
}
