/**
 * Implements `CoordinatorLog` on top of the leader replica of an internal topic's partition.
 *
 * Invariant: it is valid for one leader epoch of one `Partition`. In another epoch, or after the partition
 * was reopened, it reports that it is no longer led.
 */
import type {
  CoordinatorAppend,
  CoordinatorLog,
  CoordinatorSlice,
  TransactionMarker,
} from '../../coordinator/coordinator-log.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import { readBatchHeader } from '../../records/batch-header.ts'
import type { Partition } from '../../replication/partition.ts'
import type { AppendResult } from '../../log/append-result.ts'

const ACKS_ALL = -1

export class ReplicaLog implements CoordinatorLog {
  readonly partition: Partition
  readonly index: number
  readonly leaderEpoch: number
  readonly #batchBytesMax: () => number
  #watcher: (() => void) | null = null
  readonly #changed = (): void => this.#watcher?.()

  /** @param batchBytesMax - Returns the topic's current `max.message.bytes`. */
  constructor(partition: Partition, batchBytesMax: () => number) {
    this.partition = partition
    this.index = partition.index
    this.leaderEpoch = partition.leaderEpoch
    this.#batchBytesMax = batchBytesMax
  }

  get isLed(): boolean {
    const { stopped, isLeader, leaderEpoch } = this.partition
    return stopped === null && isLeader && leaderEpoch === this.leaderEpoch
  }

  get logStartOffset(): number {
    return this.partition.log.logStartOffset
  }

  get logEndOffset(): number {
    return this.partition.log.logEndOffset
  }

  get highWatermark(): number {
    return this.partition.highWatermark
  }

  get batchBytesMax(): number {
    return this.#batchBytesMax()
  }

  get confirmedCheck(): number {
    return this.isLed ? this.partition.confirmedCheck : 0
  }

  get canConfirm(): boolean {
    return this.partition.canConfirm
  }

  get stalledEndOffset(): number | null {
    return this.partition.stalledEndOffset
  }

  checkLeadership(): number {
    return this.partition.checkLeadership()
  }

  findAppendFault(): ErrorName | null {
    const { partition } = this
    if (partition.stopped !== null) return partition.stopped
    if (!this.isLed || partition.isEpochSpent) return 'NOT_LEADER_OR_FOLLOWER'
    return partition.isUnderMinIsr ? 'NOT_ENOUGH_REPLICAS' : null
  }

  append(batch: Uint8Array): CoordinatorAppend {
    return this.#append(() => this.partition.appendAsLeader(batch, readBatchHeader(batch, 0)))
  }

  appendMarker(marker: TransactionMarker): CoordinatorAppend {
    return this.#append(() => this.partition.appendMarker(marker))
  }

  #append(append: () => AppendResult): CoordinatorAppend {
    if (!this.isLed) {
      const message = `Cannot append to the coordinator log: leader epoch ${this.leaderEpoch} has ended`
      return { kind: 'rejected', error: 'NOT_LEADER_OR_FOLLOWER', message }
    }
    const result = append()
    if (result.kind === 'rejected') return result
    const { baseOffset, lastOffset } = result
    const endOffset = lastOffset + 1
    // Call `#changed` however the append ends. A rollback on a full disk is reported in no other way.
    this.partition.whenAcked(endOffset, ACKS_ALL, Infinity, this.#changed)
    return { kind: 'appended', baseOffset, endOffset }
  }

  read(startOffset: number, bytesMax: number): CoordinatorSlice | Promise<CoordinatorSlice> {
    return this.partition.readForReplica(startOffset, bytesMax, true)
  }

  watch(watcher: () => void): void {
    this.#watcher = watcher
    this.partition.watch(this.#changed)
  }

  unwatch(): void {
    this.#watcher = null
    this.partition.unwatch(this.#changed)
  }
}
