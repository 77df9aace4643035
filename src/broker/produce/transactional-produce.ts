/** The checks that the transactional batches of one Produce request must pass, beyond those of the log. */
import type { ErrorName } from '../../protocol/errors.ts'
import {
  BATCH_HEADER_BYTES,
  isTransactional,
  readBatchHeader,
  type BatchHeader,
} from '../../records/batch-header.ts'
import { checkHeader } from '../../records/produced-header.ts'
import type { Partition } from '../../replication/partition.ts'
import { UNVERIFIED, type PartitionVerifier, type TransactionsPort } from './partition-verifier.ts'

const ABORTABLE_ERROR_VERSION = 11
const ADDS_PARTITIONS_VERSION = 12
/** The most producers for which one partition remembers a deferred (not yet verified) batch. */
const DEFERRED_MAX = 1000

/**
 * By partition and producer id, the earliest batch that was rejected only because it could not be verified. A log accepts
 * any sequence from an unknown producer, so without this record the producer's next batch could be appended before the retry of
 * the rejected one.
 */
const deferredBatches = new WeakMap<Partition, Map<number, BatchHeader>>()

export interface BatchError {
  readonly error: ErrorName
  readonly message: string
}

export class TransactionalProduce {
  readonly #transactions: TransactionsPort
  readonly #transactionalId: string
  readonly #apiVersion: number
  /** The header of the request's first transactional batch. All other batches must have the same producer ID and epoch. */
  #first: BatchHeader | null = null
  #verifier: PartitionVerifier | null = null

  constructor(transactions: TransactionsPort, transactionalId: string, apiVersion: number) {
    this.#transactions = transactions
    this.#transactionalId = transactionalId
    this.#apiVersion = apiVersion
  }

  /** Verifies all partitions with one request to the coordinator. @returns Null if no partition needs verification. */
  verify(batches: Iterable<readonly [Partition, Uint8Array]>): Promise<void> | null {
    const partitions: Partition[] = []
    for (const [partition, batch] of batches) {
      if (batch.length < BATCH_HEADER_BYTES) continue
      const header = readBatchHeader(batch, 0)
      if (!isTransactional(header.attributes) || checkHeader(header, true) !== null) continue
      this.#first ??= header
      partitions.push(partition)
    }
    if (this.#first === null) return null
    this.#verifier = this.#transactions.verifier({
      transactionalId: this.#transactionalId,
      producerId: this.#first.producerId,
      producerEpoch: this.#first.producerEpoch,
      addsPartitions: this.#apiVersion >= ADDS_PARTITIONS_VERSION,
      knowsAbortableError: this.#apiVersion === ABORTABLE_ERROR_VERSION,
    })
    return this.#verifier.verify(partitions)
  }

  /** Checks a transactional batch. Call it in the same event-loop turn as the append. @returns Null if the batch may be appended. */
  admit(partition: Partition, header: BatchHeader): BatchError | null {
    if (!isTransactional(header.attributes)) return null
    const { producerId, producerEpoch } = this.#first ?? header
    if (header.producerId !== producerId || header.producerEpoch !== producerEpoch)
      return batchError(
        'INVALID_PRODUCER_ID_MAPPING',
        'the request has batches of several producers or epochs',
      )
    const error = this.#verifier === null ? UNVERIFIED : this.#verifier.findError(partition)
    if (error === UNVERIFIED) {
      defer(partition, header)
      // Use NOT_ENOUGH_REPLICAS as Kafka does, because every client retries it.
      return batchError(
        'NOT_ENOUGH_REPLICAS',
        'the transaction coordinator has not confirmed the partition yet',
      )
    }
    if (error !== null)
      return batchError(error, 'the partition is not in an open transaction of this producer id and epoch')
    if (partition.log.producers().find(producerId) === undefined && this.#skipsBatch(partition, header))
      return batchError(
        'OUT_OF_ORDER_SEQUENCE_NUMBER',
        `a batch before sequence ${header.baseSequence} is missing`,
      )
    deferredBatches.get(partition)?.delete(producerId)
    return null
  }

  #skipsBatch(partition: Partition, header: BatchHeader): boolean {
    // With KIP-890, every transaction starts at sequence 0.
    return this.#apiVersion >= ADDS_PARTITIONS_VERSION
      ? header.baseSequence !== 0
      : followsDeferred(partition, header)
  }
}

function followsDeferred(partition: Partition, header: BatchHeader): boolean {
  const deferred = deferredBatches.get(partition)?.get(header.producerId)
  return deferred?.producerEpoch === header.producerEpoch && deferred.baseSequence < header.baseSequence
}

function defer(partition: Partition, header: BatchHeader): void {
  if (followsDeferred(partition, header)) return
  const byProducer = deferredBatches.get(partition) ?? new Map<number, BatchHeader>()
  deferredBatches.set(partition, byProducer.set(header.producerId, header))
  const [oldest] = byProducer.keys()
  if (byProducer.size > DEFERRED_MAX) byProducer.delete(oldest!)
}

function batchError(error: ErrorName, cause: string): BatchError {
  return { error, message: `Cannot append the transactional batch: ${cause}` }
}
