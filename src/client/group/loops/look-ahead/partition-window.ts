/**
 * A window: the unfinished records that `run` with `orderByKey`, or `runBatches`, has taken from one partition. Records
 * may finish in any order. A record that is unfinished while a later one has finished is a "gap".
 *
 * Invariants:
 * - The partition's processed offset is that of the oldest unfinished record, unless the application has committed more. It does not
 *   pass a record in doubt.
 * - After a seek, an offset reset or the loss of the partition, no record starts, and none changes the processed offset.
 * - In a handover, only gaps start, and only until its deadline. handover.ts says when there is one.
 * - A closed window holds its partition until its running records have ended, so that no later window overlaps them.
 */
import { Alarm } from '../../../../base/alarm.ts'
import type { Clock } from '../../../../env/index.ts'
import type { AssignedPartition, DecodedRecords, TakenRecords } from '../../../consumer/assigned-partition.ts'
import type { ConsumerRecord } from '../../../consumer/consumer-options.ts'
import type { WorkerSource } from '../../../consumer/consumer.ts'
import type { UnfinishedRecord } from '../../../monitor-types.ts'
import { noteFinished, noteTaken } from '../../commits/processed-offset.ts'
import type { Progress, RecordFailure, TopicPartitionState } from '../../commits/progress.ts'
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
  record: ConsumerRecord<K, V>
  deliveryCount: number
  failure: RecordFailure | null
  isRunning: boolean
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
  readonly clock: Clock
  readonly source: WorkerSource<K, V>
  readonly progress: Progress
  readonly retries: RetryPolicy<K, V> | null
  /**
   * The limits for one partition: the number of records from its oldest unfinished one on, and the bytes that its unfinished
   * records keep in memory.
   */
  readonly recordsMax: number
  readonly bytesMax: number
  /**
   * How long after a partition's revocation begins its unfinished records may still start, in ms. It applies to records below a
   * finished one.
   */
  readonly fillMs: number
  /** The number and size of the unfinished records of all partitions, and the partitions that wait until these totals fall. */
  readonly total: { count: number; bytes: number; readonly held: Set<PartitionWindow<K, V>> }
  rewind(owned: TopicPartitionState, offset: number): boolean
  /** Called when records may have become startable, or can no longer start. */
  onChanged(): void
  /** @param repeatCount - The last result of `countRepeats`. */
  onEnded(window: PartitionWindow<K, V>, repeatCount: number): void
}

export class PartitionWindow<K, V> implements TakenRecords {
  readonly owned: TopicPartitionState
  readonly partition: AssignedPartition
  heldBytes = 0
  /** Whether a seek, an offset reset or the loss of the partition has made the records obsolete. */
  isStale = false
  /** The offset of the record whose failure has ended the run, or null. */
  failedOffset: number | null = null
  readonly #ports: WindowPorts<K, V>
  /** For each block of memory, how many groups of decoded records (`Part`) with unfinished records still use it. */
  readonly #blocks = new Map<Block, number>()
  #oldest: Entry<K, V> | null = null
  #newest: Entry<K, V> | null = null
  #takenCount = 0
  #runningCount = 0
  #highestFinishedOffset = -1
  /** Only records below this offset may start. It is Infinity until a handover begins or the window is closed. */
  #startEndOffset = Infinity
  /**
   * Set when a revocation or a stop begins: the partition's last position and its `lost` signal, and the alarm for the time until
   * which gaps may start.
   */
  #handover: { readonly position: number; readonly lost: AbortSignal; readonly alarm: Alarm } | null = null
  #fillEndMs = Infinity
  /** Set while delivery from the partition is suspended because of its unfinished records. `isOver` tells when delivery may resume. */
  #hold: { readonly partition: AssignedPartition; readonly isOver: () => boolean } | null = null
  /** The oldest record that the handler may have skipped because of the application's stop flag, or null. */
  #doubted: Pick<Entry<K, V>, 'offset' | 'sequence'> | null = null
  /** Whether a call that began during the grace has waited. */
  #worksInGrace = false
  #isEnded = false

  constructor(ports: WindowPorts<K, V>, owned: TopicPartitionState, partition: AssignedPartition) {
    this.#ports = ports
    this.owned = owned
    this.partition = partition
    partition.taken = this
  }

  get isOpen(): boolean {
    return this.#startEndOffset === Infinity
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

  /** Whether the window is in a handover that waits for a gap to start. */
  get isWaiting(): boolean {
    return !this.isOpen && !this.#isEnded && this.#runningCount === 0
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
    return this.#handover === null
      ? this.partition.isPaused
      : this.owned.isPaused || this.#handover.lost.aborted
  }

  /**
   * Whether the record may no longer start, for example after a revocation or a seek. It then stays unfinished, and is delivered
   * again later.
   */
  isGivenUp({ offset }: Entry<K, V>): boolean {
    return offset >= this.#startEndOffset || this.owned.isUnassigned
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
      record,
      deliveryCount: 0,
      failure: null,
      isRunning: false,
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
    this.partition.position = records[++decoded.index]?.offset ?? nextOffset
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
    if (!this.isOpen) this.#endIfIdle()
  }

  /** Ends an attempt that has processed the record, or stored its dead letter. Hot path. */
  finish(entry: Entry<K, V>): void {
    const { older, newer, part } = entry
    if (older === null) this.#oldest = newer
    else older.newer = newer
    if (newer === null) this.#newest = older
    else newer.older = older
    entry.older = entry.newer = null
    if (entry.offset > this.#highestFinishedOffset) this.#highestFinishedOffset = entry.offset
    if (older === null) this.#advance()
    this.#ports.total.count--
    if (--part.unfinishedCount === 0) this.#count(part, -1)
    if (this.#hold !== null) this.#checkHold()
    this.release(entry)
  }

  /**
   * Call it before a record finishes whose call began during the grace. If the call did not wait for I/O or a timer, its handler may have
   * returned because of the application's stop flag. The record then counts only once another such call of this partition has waited.
   * Other partitions are no evidence, because the application may route them to other handlers.
   */
  noteGraceCall({ offset, sequence }: Entry<K, V>, hasWaited: boolean): void {
    if (this.#worksInGrace) return
    this.#worksInGrace = hasWaited
    if (hasWaited) {
      this.#doubted = null
      this.#advance()
    } else if (offset < (this.#doubted?.offset ?? Infinity)) this.#doubted = { offset, sequence }
  }

  /** Stops the delivery of `partition` until `isOver` holds, or the window has ended. */
  hold(partition: AssignedPartition, isOver = (): boolean => false): void {
    this.#hold = { partition, isOver }
    partition.isHeldByWorker = true
    this.#ports.total.held.add(this)
  }

  /**
   * Begins a handover, or shortens it. Records above the newest one that has finished or is running are left to the next owner.
   *
   * @param endMs - Until when gaps may start, on the monotonic clock.
   */
  fillGaps(endMs: number): void {
    let running = this.#newest
    while (running !== null && !running.isRunning) running = running.older
    const gapsEndOffset = Math.max(this.#highestFinishedOffset, running?.offset ?? -1)
    this.#startEndOffset = Math.min(this.#startEndOffset, gapsEndOffset)
    const alarm = new Alarm(this.#ports.clock, () => this.close())
    this.#handover ??= { position: this.partition.position, lost: this.owned.lost.signal, alarm }
    this.#fillEndMs = Math.min(this.#fillEndMs, endMs)
    this.#handover.alarm.set(endMs)
    this.hold(this.#hold?.partition ?? this.partition)
    this.#endIfIdle()
    this.#ports.onChanged()
  }

  /** Lets no further record start. When the running records have ended, the partition seeks back to the oldest unfinished record. */
  close(): void {
    if (this.#isEnded) return
    this.#startEndOffset = -1
    if (this.#runningCount > 0) this.hold(this.#hold?.partition ?? this.partition)
    this.#endIfIdle()
    this.#ports.onChanged()
  }

  holdUntilEmpty(): void {
    this.hold(this.partition, () => this.isEmpty)
    this.#ports.onChanged()
  }

  onPauseChanged(): void {
    if (!this.isOpen) this.#endIfIdle()
    this.#ports.onChanged()
  }

  onJump(): void {
    if (this.owned.isRevoking) {
      this.owned.isDraining = true
      this.fillGaps(this.#ports.clock.monotonicMs() + this.#ports.fillMs)
    } else {
      this.isStale = true
      this.close()
    }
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

  /** Counts the finished records above the oldest unfinished one, which a restart at the processed offset would repeat. */
  countRepeats(): number {
    let count = this.isStale
      ? 0
      : Math.max(this.#span, this.#takenCount - (this.#doubted?.sequence ?? Infinity))
    for (let entry = this.#oldest; entry !== null && count > 0; entry = entry.newer) count--
    return count
  }

  #advance(): void {
    const nextOffset = this.#oldest?.offset ?? this.#handover?.position ?? this.partition.position
    if (!this.isStale) noteFinished(this.owned, Math.min(nextOffset, this.#doubted?.offset ?? Infinity))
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
    const oldest = this.#oldest
    // Once no handler is running, only records below the highest finished offset may still start. A failed record above that
    // offset is left to the partition's next owner.
    if (this.#runningCount === 0)
      this.#startEndOffset = Math.min(this.#startEndOffset, this.#highestFinishedOffset)
    // Start no further record if the oldest unfinished one cannot finish before the handover ends. The partition's next owner
    // will repeat all later records anyway.
    if (oldest === null || this.isGivenUp(oldest) || this.isPaused || oldest.dueMs > this.#fillEndMs)
      this.#startEndOffset = -1
    if (this.#startEndOffset >= 0) return
    this.#handover?.alarm.clear()
    if (this.#runningCount > 0 || this.#isEnded) return
    const ports = this.#ports
    const repeatCount = this.countRepeats()
    this.#isEnded = true
    this.partition.taken = null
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
    const resumeOffset = Math.min(oldest?.offset ?? Infinity, this.#doubted?.offset ?? Infinity)
    const isRewound = resumeOffset < Infinity && !this.isStale && ports.rewind(this.owned, resumeOffset)
    if (isRewound && this.failedOffset !== null) this.partition.deferral.begin(this.failedOffset)
    ports.progress.endDraining(this.owned)
    ports.onEnded(this, repeatCount)
    ports.onChanged()
  }
}
