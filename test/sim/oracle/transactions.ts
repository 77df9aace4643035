/**
 * Compares each replica's transaction state with the bytes on its disk, for the transactional workload's topic that is not
 * compacted. test/support/transaction-checker.ts checks T1 and T6 as clients see them.
 *
 *   T2   a transaction has the same outcome in every partition
 *   T3   the last stable offset is where the first undecided transaction begins, and a leader's never decreases
 *   T4   one marker ends the records of one transaction
 *   T6   the replica lists exactly the aborted transactions
 */
import { isControl, isTransactional, readBatchHeader } from '../../../src/records/batch-header.ts'
import { CodecSet } from '../../../src/records/compression/codec-set.ts'
import { CONTROL_TYPES, readControlRecord } from '../../../src/records/control-batch.ts'
import { splitBatches } from '../../../src/records/fetched-batches.ts'
import { decodeRecords } from '../../../src/records/record-reader.ts'
import type { Partition } from '../../../src/replication/partition.ts'
import { EVENTS_TOPIC, transactionOf } from '../../support/transaction-writer.ts'
import type { DiskLog } from './disk-log.ts'
import type { PartitionTruth } from './truth.ts'
import { fail } from './violation.ts'

const CODECS = new CodecSet()

export interface StoredTransaction {
  readonly producerId: number
  readonly firstOffset: number
  readonly batches: Uint8Array[]
  /** Infinity while it is open. */
  markerOffset: number
  isCommitted: boolean
}

/** The transactions of a log, by first offset. */
export function transactionsIn(batches: Iterable<Uint8Array>): StoredTransaction[] {
  const all: StoredTransaction[] = []
  const open = new Map<number, StoredTransaction>()
  for (const batch of batches) {
    const { attributes, producerId, baseOffset } = readBatchHeader(batch)
    if (!isTransactional(attributes)) continue
    const transaction = open.get(producerId)
    if (isControl(attributes)) {
      if (transaction === undefined) continue
      transaction.markerOffset = baseOffset
      transaction.isCommitted = readControlRecord(batch)?.type === CONTROL_TYPES.COMMIT
      open.delete(producerId)
    } else if (transaction === undefined) {
      all.push({
        producerId,
        firstOffset: baseOffset,
        batches: [batch],
        markerOffset: Infinity,
        isCommitted: false,
      })
      open.set(producerId, all.at(-1)!)
    } else transaction.batches.push(batch)
  }
  return all
}

export class TransactionRules {
  /** Whether each transaction of the workload committed. */
  readonly #outcomes = new Map<string, boolean>()
  readonly #stableOffsets = new WeakMap<object, number>()

  /** After every event. @throws Violation */
  look(host: string, partition: Partition): void {
    if (partition.topic !== EVENTS_TOPIC || partition.leaderState === null) return
    const { leaderState, lastStableOffset, topic, index } = partition
    const before = this.#stableOffsets.get(leaderState) ?? 0
    if (lastStableOffset < before)
      fail(
        'T3',
        `the last stable offset of ${topic}-${index} on ${host} fell from ${before} to ${lastStableOffset}`,
      )
    this.#stableOffsets.set(leaderState, lastStableOffset)
  }

  /** At every fault, and after recovery. @throws Violation */
  check(host: string, partition: Partition, disk: DiskLog, truth: PartitionTruth): void {
    if (truth.topic !== EVENTS_TOPIC || truth.isUnclean) return
    const { highWatermark, lastStableOffset, log } = partition
    const where = `${truth.name} on ${host}`
    const stored = transactionsIn(splitBatches(disk.bytes(0)))
    const stableAt = (committedEnd: number) =>
      Math.min(
        highWatermark,
        stored.find(({ markerOffset }) => markerOffset >= committedEnd)?.firstOffset ?? Infinity,
      )
    // After a restart, a replica may remember that a marker above its checkpointed high watermark was replicated.
    if (lastStableOffset < stableAt(highWatermark) || lastStableOffset > stableAt(truth.trueHighWatermark))
      fail(
        'T3',
        `the last stable offset of ${where} is ${lastStableOffset}, expected ${stableAt(highWatermark)}`,
      )
    const stable = stored.filter(({ firstOffset }) => firstOffset < lastStableOffset)
    const expected = listOf(stable.filter(({ isCommitted }) => !isCommitted))
    const listed = listOf(log.aborted.overlapping(0, lastStableOffset))
    if (listed !== expected)
      fail('T6', `${where} lists the aborted transactions [${listed}], expected [${expected}]`)
    for (const transaction of stable) this.#checkOutcome(where, transaction)
  }

  #checkOutcome(where: string, { batches, markerOffset, isCommitted }: StoredTransaction): void {
    const records = batches.flatMap((batch) => [...decodeRecords(batch, CODECS)])
    const ids = [...new Set(records.map(({ value }) => transactionOf(Buffer.from(value!).toString())))]
    const marker = `the marker at offset ${markerOffset} of ${where}`
    if (ids.length > 1) fail('T4', `${marker} ends the records of ${ids.join(' and ')}`)
    const id = ids[0]!
    if (this.#outcomes.get(id) === !isCommitted) fail('T2', `${marker} contradicts another marker of ${id}`)
    this.#outcomes.set(id, isCommitted)
  }
}

function listOf(
  transactions: readonly { readonly producerId: number; readonly firstOffset: number }[],
): string {
  return transactions.map(({ producerId, firstOffset }) => `${producerId}@${firstOffset}`).join(' ')
}
