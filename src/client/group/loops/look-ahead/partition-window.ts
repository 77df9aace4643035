/**
 * A window: the unfinished records that `run` with `orderByKey`, or `runBatches`, has taken from one partition. Records
 * may finish in any order. A record that is unfinished while a later one has finished is a "gap".
 *
 * Invariants:
 * - The partition's processed offset is that of the oldest unfinished record that the application has not committed.
 * - After a seek, an offset reset or the loss of the partition, no record starts, and none changes the processed offset.
 * - A record that has finished under an earlier window or owner is not delivered again (finished-records.ts).
 * - A closed window holds its partition until its running records have ended, so that no later window overlaps them.
 */
import type { AssignedPartition, DecodedRecords, TakenRecords } from '../../../consumer/assigned-partition.ts'
import type { ConsumerRecord } from '../../../consumer/consumer-options.ts'
import type { WorkerSource } from '../../../consumer/consumer.ts'
import { epochsFrom, type EpochStart } from '../../../../records/leader-epochs.ts'
import { hasFinished, type FinishedRecords } from '../../../finished-records.ts'
import type { UnfinishedRecord } from '../../../monitor-types.ts'
import { forgetFinished, noteFinished, noteTaken } from '../../commits/processed-offset.ts'
import type { Progress, RecordFailure, TopicPartitionState, WindowProgress } from '../../commits/progress.ts'
import type { RetryPolicy } from '../../failures/retry-policy.ts'

/**
 * A partition that has reached its limit on unfinished records takes new ones only when it has room for this many. The consumer
 * is thus not woken for each record.
 */
const ROOM_RECORDS_MIN = 100
/** The limit on the unfinished records of all of a member's partitions, as a multiple of the limit for one partition. */
const MEMBER_RECORDS_FACTOR = 10
/** The limit on the bytes of unfinished records in all of a member's partitions, as a multiple of the limit for one partition. */
const MEMBER_BYTES_FACTOR = 2

/** After this many attempts, an offset reset no longer waits for a record that has no limit on its attempts. */
const STUCK_ATTEMPTS = 3

/** An unfinished record. */
export interface Entry<K, V> {
  readonly window: PartitionWindow<K, V>
  readonly part: Part<K, V>
  /** The record's index among all records taken from its partition. Offsets cannot serve as a count, because compaction removes some. */
  readonly sequence: number
  /** Copies of the record's fields, which a handler may overwrite. */
  readonly offset: number
  readonly timestamp: number
  /** The offset of the following record, as far as it is known. */
  readonly nextOffset: number
  record: ConsumerRecord<K, V>
  deliveryCount: number
  failure: RecordFailure | null
  isRunning: boolean
  /** Whether the handler of the record's batch has committed it. */
  isCommitted: boolean
  /** When a failed record may be delivered again, on the monotonic clock. */
  dueMs: number
  /** The previous and the next unfinished record of the partition. */
  older: Entry<K, V> | null
  newer: Entry<K, V> | null
}

/** Records that were decoded together. They stay in memory until the last one has finished. */
interface Part<K, V> {
  readonly decoded: DecodedRecords<K, V>
  readonly inflated: Block
  unfinishedCount: number
}

/** Memory that several groups of decoded records (`Part`) may share: fetched bytes, or decompressed batches. */
interface Block {
  readonly size: number
}

/** The dependencies and limits that the windows (one per partition) of one run share. */
export interface WindowPorts<K, V> {
  readonly source: WorkerSource<K, V>
  readonly progress: Progress
  readonly retries: RetryPolicy<K, V> | null
  /**
   * The limits for one partition: the number of records from its oldest unfinished one on, and the bytes that its unfinished
   * records keep in memory.
   */
  readonly recordsMax: number
  readonly bytesMax: number
  readonly ordersByKey: boolean
  /** The number and size of the unfinished records of all partitions, and the partitions that wait until these totals fall. */
  readonly total: { count: number; bytes: number; readonly held: Set<PartitionWindow<K, V>> }
  rewind(owned: TopicPartitionState, offset: number): boolean
  /** Called when records may have become startable, or can no longer start. */
  onChanged(): void
  onEnded(window: PartitionWindow<K, V>): void
}

export class PartitionWindow<K, V> implements TakenRecords, WindowProgress {
  readonly owned: TopicPartitionState
  readonly partition: AssignedPartition
  heldBytes = 0
  /** Whether a seek, an offset reset or the loss of the partition has made the records obsolete. */
  isStale = false
  /** The offset of the record whose failure has ended the run, or null. */
  #failedOffset: number | null = null
  readonly #ports: WindowPorts<K, V>
  /** For each block of memory, how many groups of decoded records (`Part`) with unfinished records still use it. */
  readonly #blocks = new Map<Block, number>()
  #oldest: Entry<K, V> | null = null
  #newest: Entry<K, V> | null = null
  #takenCount = 0
  #runningCount = 0
  /** The offset after the newest finished record. */
  #finishedEndOffset = 0
  #epochs: EpochStart[] = []
  /** The partition's position when its revocation began, or null. */
  #lastPosition: number | null = null
  #isClosed = false
  /** Set while delivery from the partition is suspended because of its unfinished records. `isOver` tells when delivery may resume. */
  #hold: { readonly partition: AssignedPartition; readonly isOver: () => boolean } | null = null

  #isEnded = false

  constructor(ports: WindowPorts<K, V>, owned: TopicPartitionState, partition: AssignedPartition) {
    this.#ports = ports
    this.owned = owned
    this.partition = partition
    partition.taken = owned.window = this
  }

  get isOpen(): boolean {
    return !this.#isClosed
  }

  get hasGaps(): boolean {
    return !this.isStale && (this.#oldest?.offset ?? Infinity) < this.#finishedEndOffset
  }

  get isEmpty(): boolean {
    return this.#oldest === null
  }

  get isFinishing(): boolean {
    const oldest = this.#oldest
    if (oldest === null) return false
    const isStuck = this.#runningCount === 0 && oldest.deliveryCount >= STUCK_ATTEMPTS
    return !isStuck || this.#ports.retries?.isUnlimited(oldest.record) !== true
  }

  /** Whether no new record is taken from the partition until one of its unfinished records has finished. */
  get isHeld(): boolean {
    return this.#hold !== null
  }

  /**
   * Whether the partition is paused: by the application, or by the client itself while `onAssigned` runs or the member's session
   * may have expired.
   */
  get isPaused(): boolean {
    return this.partition.isPaused
  }

  /**
   * Returns whether the next record of `decoded` fits within the limits on unfinished records. If not, the partition's delivery
   * is suspended until there is room.
   */
  reserve(decoded: DecodedRecords<K, V>): boolean {
    const { recordsMax } = this.#ports
    if (this.#span >= recordsMax) this.hold(this.partition, () => this.#span <= recordsMax - ROOM_RECORDS_MIN)
    else if (this.#newest?.part.decoded !== decoded && !this.#mayGrow())
      this.hold(this.partition, this.#mayGrow)
    return this.#hold === null
  }

  /** Call it before taking records of `decoded`. */
  noteEpochs({ chunk }: DecodedRecords<K, V>): void {
    for (const start of chunk.epochs) {
      const last = this.#epochs.at(-1)
      if (last !== undefined && (start.offset <= last.offset || start.epoch === last.epoch)) continue
      this.#epochs = [...epochsFrom(this.#epochs, this.#oldest?.offset ?? this.partition.position), start]
    }
  }

  /** Passes the next records of `decoded`, as far as they have finished before this window began. */
  skipFinished(decoded: DecodedRecords<K, V>): void {
    const { owned } = this
    const { records, nextOffset } = decoded.batch
    while (decoded.index < records.length) {
      const { offset } = records[decoded.index]!
      const isFinished = hasFinished(owned.finished!, offset, decoded.chunk.epochs)
      if (isFinished === null && offset < owned.finished!.endOffset) forgetFinished(owned)
      else if (isFinished === null) owned.finished = null
      if (isFinished !== true) return
      this.#takenCount++
      this.#finishedEndOffset = offset + 1
      this.partition.position = records[++decoded.index]?.offset ?? nextOffset
      this.#advance()
    }
  }

  /** Takes the next record of `decoded`. Hot path. */
  take(decoded: DecodedRecords<K, V>): Entry<K, V> {
    const { records, nextOffset } = decoded.batch
    const record = records[decoded.index]!
    const { offset, timestamp } = record
    const older = this.#newest
    const part = older?.part.decoded === decoded ? older.part : this.#addPart(decoded)
    const entry: Entry<K, V> = {
      window: this,
      part,
      sequence: this.#takenCount++,
      offset,
      timestamp,
      nextOffset: records[++decoded.index]?.offset ?? nextOffset,
      record,
      deliveryCount: 0,
      failure: null,
      isRunning: false,
      isCommitted: false,
      dueMs: 0,
      older,
      newer: null,
    }
    if (older === null) this.#oldest = entry
    else older.newer = entry
    this.#newest = entry
    part.unfinishedCount++
    this.#ports.total.count++
    noteTaken(this.owned, offset)
    this.partition.position = entry.nextOffset
    return entry
  }

  begin(entry: Entry<K, V>): void {
    entry.isRunning = true
    this.#runningCount++
  }

  /** Ends an attempt that has left the record unfinished. */
  release(entry: Entry<K, V>): void {
    entry.isRunning = false
    this.#runningCount--
    if (this.#isClosed) this.#endIfIdle()
  }

  /** Ends an attempt that has processed the record, or stored its dead letter. Hot path. */
  finish(entry: Entry<K, V>): void {
    const { older, newer, part } = entry
    if (older === null) this.#oldest = newer
    else older.newer = newer
    if (newer === null) this.#newest = older
    else newer.older = older
    entry.older = entry.newer = null
    if (entry.offset >= this.#finishedEndOffset) this.#finishedEndOffset = entry.offset + 1
    if (older === null || older.isCommitted) this.#advance()
    this.#ports.total.count--
    if (--part.unfinishedCount === 0) this.#count(part, -1)
    if (this.#hold !== null) this.#checkHold()
    this.release(entry)
  }

  noteCommit(offset: number): number {
    let nextOffset = offset
    for (let entry = this.#oldest; entry !== null && entry.offset < offset; entry = entry.newer) {
      if (!entry.isRunning || this.isStale) continue
      if (entry.offset === offset - 1) nextOffset = entry.nextOffset
      // With `orderByKey`, the record may be that of another call than the caller's.
      if (this.#ports.ordersByKey) continue
      entry.isCommitted = true
      this.#finishedEndOffset = Math.max(this.#finishedEndOffset, entry.offset + 1)
    }
    this.#advance()
    return nextOffset
  }

  /** Notes a record whose failure ends the run. Behind unfinished records it is listed as unfinished, so that `passFailed` finds it. */
  noteFailed(entry: Entry<K, V>): void {
    this.#failedOffset = entry.offset
    if (entry !== this.#oldest) this.#finishedEndOffset = Math.max(this.#finishedEndOffset, entry.offset + 1)
  }

  findFinished(): FinishedRecords | null {
    if (this.isStale) return null
    const earlier = this.owned.finished
    const position = this.#position
    const ahead = earlier !== null && earlier.endOffset > position ? earlier : null
    const endOffset = ahead?.endOffset ?? this.#finishedEndOffset
    const unfinished = new Set<number>()
    for (let entry = this.#oldest; entry !== null && entry.offset < endOffset; entry = entry.newer)
      if (!entry.isCommitted) unfinished.add(entry.offset)
    for (const offset of ahead?.unfinished ?? []) if (offset >= position) unfinished.add(offset)
    return { endOffset, unfinished, epochs: ahead?.epochs ?? this.#epochs }
  }

  /** Stops the delivery of `partition` until `isOver` holds, or the window has ended. */
  hold(partition: AssignedPartition, isOver = (): boolean => false): void {
    this.#hold = { partition, isOver }
    partition.isHeldByWorker = true
    this.#ports.total.held.add(this)
  }

  /** Lets no further record start. When the running records have ended, the partition seeks back to the oldest unfinished record. */
  close(): void {
    if (this.#isEnded) return
    this.#isClosed = true
    if (this.#runningCount > 0) this.hold(this.#hold?.partition ?? this.partition)
    this.#endIfIdle()
    this.#ports.onChanged()
  }

  holdUntilEmpty(): void {
    this.hold(this.partition, () => this.isEmpty)
    this.#ports.onChanged()
  }

  onPauseChanged(): void {
    this.#ports.onChanged()
  }

  onJump(): void {
    if (this.owned.isRevoking) {
      this.owned.isDraining = true
      this.#lastPosition ??= this.partition.position
    } else this.isStale = true
    this.close()
  }

  findUndeliveredOffset(): number | null {
    let entry = this.isStale ? null : this.#oldest
    while (entry?.isRunning === true) entry = entry.newer
    return entry?.offset ?? null
  }

  findOldest(): UnfinishedRecord | null {
    if (this.#oldest === null || this.isStale) return null
    const { offset, timestamp, deliveryCount } = this.#oldest
    return { offset, timestamp, deliveryCount }
  }

  #advance(): void {
    let entry = this.#oldest
    while (entry?.isCommitted === true) entry = entry.newer
    if (!this.isStale) noteFinished(this.owned, entry?.offset ?? this.#position)
  }

  get #position(): number {
    return this.#lastPosition ?? this.partition.position
  }

  get #span(): number {
    return this.#takenCount - (this.#oldest?.sequence ?? this.#takenCount)
  }

  /**
   * Whether the partition may keep another group of decoded records in memory. A partition without unfinished records always may,
   * so that none starves.
   */
  readonly #mayGrow = (): boolean => {
    const { total, recordsMax, bytesMax } = this.#ports
    if (this.isEmpty) return true
    const hasRoom =
      total.count < MEMBER_RECORDS_FACTOR * recordsMax && total.bytes < MEMBER_BYTES_FACTOR * bytesMax
    return hasRoom && this.heldBytes < bytesMax
  }

  #addPart(decoded: DecodedRecords<K, V>): Part<K, V> {
    const part = { decoded, inflated: decoded.chunk.partInflated, unfinishedCount: 0 }
    this.#count(part, 1)
    return part
  }

  /**
   * Adds (`step` 1) or removes (-1) a group of decoded records in the memory accounting. Shared memory counts toward the limits
   * for as long as any group uses it.
   */
  #count({ decoded, inflated }: Part<K, V>, step: 1 | -1): void {
    let bytes = 0
    for (const block of [decoded.chunk, inflated]) {
      const before = this.#blocks.get(block) ?? 0
      if (before + step === 0) this.#blocks.delete(block)
      else this.#blocks.set(block, before + step)
      if (before === 0 || before + step === 0) bytes += step * block.size
    }
    this.#addBytes(bytes)
  }

  #addBytes(bytes: number): void {
    const { total } = this.#ports
    this.heldBytes += bytes
    total.bytes += bytes
    if (bytes <= 0) for (const window of total.held) window.#checkHold()
  }

  #checkHold(): void {
    if (this.#hold === null || !(this.#isEnded || this.#hold.isOver())) return
    this.#ports.source.resume(this.#hold.partition)
    this.#ports.total.held.delete(this)
    this.#hold = null
  }

  #endIfIdle(): void {
    if (this.#runningCount > 0 || this.#isEnded) return
    const oldest = this.#oldest
    const ports = this.#ports
    this.#isEnded = true
    this.owned.finished = this.findFinished()
    this.partition.taken = this.owned.window = null
    // Unlink the records, because a hung handler may still refer to one of them, and would keep all of them in memory.
    for (let entry = oldest; entry !== null; entry = this.#oldest) {
      this.#oldest = entry.newer
      entry.older = entry.newer = null
      ports.total.count--
    }
    this.#newest = null
    this.#blocks.clear()
    this.#addBytes(-this.heldBytes)
    this.#checkHold()
    const isRewound = oldest !== null && !this.isStale && ports.rewind(this.owned, oldest.offset)
    if (isRewound && this.#failedOffset !== null) this.partition.deferral.begin(this.#failedOffset)
    ports.progress.endDraining(this.owned)
    ports.onEnded(this)
    ports.onChanged()
  }
}
