/**
 * One partition as one share group consumes it, on the partition's leader and in one leader epoch. It drives the delivery
 * window: reads the log for it, stores its changes, runs its timers and wakes waiting fetches.
 *
 * Invariant: a client learns of a lock, a renewal or an acknowledgement only after `commit` has succeeded. So a leader that has
 * been replaced can neither deliver nor confirm anything, and its successor knows every lock.
 */
import { REACHED_LIMITS } from '../../../protocol/messages/share-state.ts'
import { retriesOf } from '../../../protocol/messages/queue-delivery.ts'
import { Alarm } from '../../../base/alarm.ts'
import { within } from '../../../base/wait.ts'
import type { AcknowledgementBatch, ShareFailure } from '../delivery/acknowledgements.ts'
import type { SpanPorts } from '../delivery/delay-spans.ts'
import { findUnreceived } from '../delivery/unreceived.ts'
import type { Delivery } from '../../../protocol/messages/share-acknowledge.ts'
import { DeliveryWindow } from '../delivery/delivery-window.ts'
import {
  findSpan,
  RANGE_BYTES,
  RecordState,
  spanOf,
  SUSPECT,
  type RecordRange,
} from '../../../queue-model/record-ranges.ts'
import { priorityOfTopic } from '../../../queue-model/queue-topics.ts'
import { SIDES } from '../../../queue-model/side-debts.ts'
import type { LogSlice } from '../../../log/partition-log.ts'
import type { ShareConfig } from '../../../metadata/config-share.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { Requester } from '../../../broker/authorization/authorizer.ts'
import { storageErrorOf } from '../../../broker/storage-error.ts'
import { baseOffsetAt } from '../../../records/batch-header.ts'
import { RecordError } from '../../../records/record-error.ts'
import {
  Acquisition,
  batchesOf,
  hasRecordsToDeliver,
  learnKeys,
  loadCodecs,
  type AcquireRequest,
} from './acquisition.ts'
import { DeadLetters, type DeadLetterPorts } from './dead-letters.ts'
import { DelayReader, type ReadBatches } from './delay-reader.ts'
import { StateWriter, type StateChanges } from './state-writer.ts'
import {
  NOTHING_BLOCKED,
  type DelaySpan,
  type JobCounts,
  type StoredCancellations,
} from '../../../queue-model/stored-types.ts'
import { Attempts } from './attempts.ts'
import { BatchCache, type BatchBudget } from './batch-cache.ts'
import { Cancellations } from './cancellations.ts'
import { DeliveryGate } from './delivery-gate.ts'
import { FailureStacks } from './failure-stacks.ts'
import { IndexedBatch } from './indexed-batch.ts'
import { JobChanges } from './job-changes.ts'
import { findJobs, type FoundJob, type JobQueries } from './job-lookup.ts'
import { JobNames, type NameBudget } from './job-names.ts'
import type { JobWatches } from './job-watches.ts'
import { nameText } from '../../../records/job-names.ts'
import { writeOutcomes, type EndedJob } from './outcome-writer.ts'
import { readAhead } from './read-ahead.ts'
import { OffsetRuns } from '../../../queue-model/offset-runs.ts'
import { listJobs, type JobPage, type JobQuery } from './job-list.ts'
import type { ForeignRedrives } from './foreign-redrives.ts'

/**
 * How often an idle share partition checks that the coordinator still regards it as the owner of the stored state, and how long
 * it stays in memory unused. In ms.
 */
const CHECK_INTERVAL_MS = 30_000
/** Locks and delays that end this close together share one pass over the window, in ms. */
const TIMER_STEP_MS = 10
/** The most log reads for one fetch. Several are needed, because delayed and redelivered records may lie far apart. */
const READS_MAX = 64
/** The most log reads for a fetch that has found no record so far. */
const EMPTY_READS_MAX = 8
const RETURNERS_MAX = 16
const READ_BYTES_MIN = 4096
/** The size of the first read, before the size of the records is known. */
const FIRST_READ_BYTES = 1_048_576
/** The factor by which a read exceeds its estimated size, in case the next records are larger than the previous ones. */
const READ_MARGIN = 1.25
/** The size of a read for keys, due times or a listing. Decoding of its batches stops once they take `SCAN_MEMORY_BYTES`. */
const SCAN_BYTES = 65_536
const SCAN_MEMORY_BYTES = 1_048_576
/** How long an admin request waits for job names to load, in ms. It waits half as long for the outcomes of cancelled jobs. */
const ADMIN_WAIT_MS = 2000
/** How long after a write of the state the partition counts as its owner, for a lookup that concludes nothing from it, in ms. */
const CONFIRMED_MS = 2000

export interface SharePartitionOptions {
  readonly groupId: string
  readonly partition: Partition
  readonly leaderEpoch: number
  readonly ownerId: string
  readonly config: () => ShareConfig
  readonly nextOffset: number
  readonly ranges: readonly RecordRange[]
  readonly spans: readonly DelaySpan[]
  /** The offsets of cancelled records, run-length encoded. */
  readonly marks: Uint8Array
  /** The packed retries. */
  readonly retries: Uint8Array
  readonly deadLetteredCount: number
  /** The consumer whose request opens the share partition; null for an admin request. */
  readonly consumer: Requester | null
  readonly deadLetterError: string | null
  readonly counts: JobCounts
  readonly cancellations: StoredCancellations
  readonly watches: JobWatches
  readonly budgets: {
    readonly batches: BatchBudget
    readonly times: SpanPorts['budget']
    readonly names: NameBudget
    readonly retries: { freeCount: number }
    readonly stacks: { freeBytes: number }
  }
  /** A topic's `max.message.bytes`, or the brokers' default. */
  readonly batchBytesMax: (topic: string) => number
  /** Whether the names of jobs apply to this queue and topic. */
  readonly honorsNames: () => boolean
  readonly redrives: ForeignRedrives
  readonly onClosed: () => void
}

export class SharePartition {
  readonly names: JobNames
  readonly #ports: DeadLetterPorts
  readonly #options: SharePartitionOptions
  readonly #window: DeliveryWindow
  readonly #writer: StateWriter
  readonly #deadLetters: DeadLetters
  readonly #stacks: FailureStacks
  readonly #cancellations: Cancellations
  readonly #delayReader: DelayReader
  readonly #gate: DeliveryGate
  readonly #alarm: Alarm
  readonly #cache: BatchCache
  readonly #attempts: Attempts
  /** The isolation level under which the cached batches were read. The cache is cleared when the level changes. */
  #isolationLevel = ''
  /** Waiting fetches, with their member IDs. */
  readonly #watchers = new Map<() => void, string>()
  /**
   * The members that returned records without starting them, oldest first. They are woken last, so that they do not acquire the
   * same records every time.
   */
  #returners: string[] = []
  readonly #logChanged = (): void => {
    if (!this.#isLed()) this.close()
    else if (this.names.enforce()) this.#changed()
    else this.#wake()
    this.#reportLimit()
  }
  /**
   * The promise of the last queued acquisition (a fetch's attempt to lock records). Acquisitions run one at a time, because
   * concurrent ones would all read the same batches.
   */
  #lastAcquisition: Promise<unknown> = Promise.resolve()
  /** The acquisitions whose locks are neither delivered nor cancelled yet. */
  readonly #unsent = new Set<Acquisition>()
  #bytesPerRecord: number | null = null
  /** Whether the last acquisition reached its limit of reads before it found a record. */
  #hasStoppedEarly = false
  #wakeCount = 0
  #keyConcurrency: number
  #wasUsed = true
  /** The packed retries that are charged to the broker's budget. */
  #chargedCount = 0
  #reportedLimit: number = REACHED_LIMITS.none
  /** When the next periodic ownership check is due, on the monotonic clock. */
  #nextCheckMs: number
  #sentMs = -Infinity
  #isClosed = false

  constructor(ports: DeadLetterPorts, options: SharePartitionOptions) {
    const { clock, random, onDefect } = ports
    const { groupId, partition, config } = options
    this.#attempts = new Attempts(clock)
    const window = new DeliveryWindow(
      {
        clock,
        random,
        config,
        freeRetryCount: () => options.budgets.retries.freeCount,
        timesBudget: options.budgets.times,
        onLockEnded: (span, end, dueMs) => this.#attempts.end(span, end, dueMs),
        onStopped: ({ startOffset, endOffset }) => {
          for (let offset = startOffset; offset < endOffset; offset++) this.#cancellations.add(offset)
        },
      },
      options.nextOffset,
      options.ranges,
      options.spans,
      options.counts,
      OffsetRuns.unpack(options.marks),
      retriesOf(options),
    )
    this.#ports = ports
    this.#options = options
    this.#window = window
    this.#keyConcurrency = config().keyConcurrency
    this.#cache = new BatchCache(options.budgets.batches, ports.codecs, (offset, dueMs) =>
      window.isUnfinished(offset, dueMs),
    )
    this.#writer = new StateWriter(
      {
        clock,
        random,
        onDefect,
        send: (changes, sequence) => this.#send(changes, sequence),
        onFenced: (error) => this.#fenced(error),
      },
      window,
    )
    const onChange = (): void => {
      void this.commit()
      this.#wake()
    }
    const owner = { groupId, partition, window, config, commit: () => this.commit(), onChange }
    this.names = new JobNames(ports, {
      groupId: options.groupId,
      queues: options.redrives.holders,
      partition,
      window,
      budget: options.budgets.names,
      replacements: () => this.#cancellations,
      isEnabled: options.honorsNames,
      onChange: () => this.#changed(),
    })
    const findFirstOffset = (name: Uint8Array, offset: number): number =>
      this.names.findFirstOffset(nameText(name), offset) ?? this.#cancellations.firstOffsetOf(offset)
    const outcomes = { ...owner, read: this.#readUnstable, findFirstOffset }
    this.#stacks = new FailureStacks(window, options.budgets.stacks)
    const failures = {
      ...owner,
      stacks: this.#stacks,
      batchBytesMax: options.batchBytesMax,
      writeOutcomes: (jobs: Iterable<EndedJob>) => writeOutcomes(ports, outcomes, jobs),
    }
    this.#cancellations = new Cancellations(
      ports,
      {
        ...outcomes,
        consumers: () => this.#deadLetters.consumers,
        isUnfinished: (offset) => window.isUnfinished(offset, Infinity),
        onReported: (spans) => options.watches.finish(this, spans, () => false),
      },
      options.cancellations,
    )
    this.#deadLetters = new DeadLetters(ports, failures, options.deadLetteredCount, options.deadLetterError)
    this.use(options.consumer)
    this.#delayReader = new DelayReader(ports, {
      ...owner,
      read: this.#readBatches,
      onChange: () => this.#changed(),
    })
    const sender = {
      groupId,
      topicId: partition.topicId,
      partition: partition.index,
      ownerId: options.ownerId,
    }
    this.#gate = new DeliveryGate({
      clock,
      random,
      config,
      ask: (request) => {
        const { priorities } = config()
        const urgency = priorities.indexOf(priorityOfTopic(groupId, priorities, partition.topic))
        return ports.links.takePermits({ ...sender, ...request, readySides: this.readySides, urgency })
      },
      wake: () => this.#wake(),
    })
    this.#alarm = new Alarm(clock, () => this.#tick())
    this.#nextCheckMs = clock.monotonicMs() + CHECK_INTERVAL_MS
    // After an unclean election, or a restart with a topic in memory, the log may be shorter than what was delivered.
    window.truncate(partition.log.logEndOffset)
    partition.watch(this.#logChanged)
    this.#followUp()
  }

  /** False once the share partition is closed, or this broker has lost leadership in that epoch. */
  get isOpen(): boolean {
    return !this.#isClosed && this.#isLed()
  }

  /** Changes whenever a fetch that found nothing should try again. */
  get wakeCount(): number {
    return this.#wakeCount
  }

  get topic(): string {
    return this.#options.partition.topic
  }

  get index(): number {
    return this.#options.partition.index
  }

  /**
   * Whether the partition is still reading its log to find out if a record is ready: for names, for due times, or past delayed
   * and skipped records.
   */
  get isSearching(): boolean {
    if (this.#options.config().isPaused) return false
    const nowMs = this.#ports.clock.wallTimeMs()
    return (
      this.names.blocksDelivery ||
      (this.#hasStoppedEarly && this.#hasUnlockedRecords()) ||
      (this.#window.spans.findUnread(-1, nowMs)?.dueMs ?? Infinity) <= nowMs
    )
  }

  get mayHaveRecords(): boolean {
    return this.#gate.isOpen() && this.#hasUnlockedRecords()
  }

  /** The bits of `SIDES` that may be ready. */
  get readySides(): number {
    return ((this.#window.deliverable?.dueCount ?? 0) > 0 ? SIDES.due : 0) | (this.hasNew ? SIDES.new : 0)
  }

  /** Whether a new record may be ready. */
  get hasNew(): boolean {
    return this.#window.countNew(this.#visibleEndOffset()) > 0
  }

  /** Whether records are ready, and only the rate limit holds them back. */
  get awaitsPermits(): boolean {
    return !this.#gate.isOpen() && !this.#options.config().isPaused && this.#hasUnlockedRecords()
  }

  get hasManyMarks(): boolean {
    return this.#window.ranges.hasManyMarks
  }

  /** Whether a suspect (a record that may have crashed a worker) is ready for a member that holds no other record. */
  get hasSuspect(): boolean {
    const offset = this.#gate.isOpen() && !this.names.blocksDelivery ? this.#window.findSuspect(0) : null
    return offset !== null && offset < this.#visibleEndOffset() && this.#window.freeLockCount > 0
  }

  /** The estimated memory of the delivery state. */
  get stateBytes(): number {
    return (
      this.#window.ranges.memoryBytes +
      this.#window.spans.all.length * RANGE_BYTES +
      ((this.#window.order ?? this.#window.limit)?.memoryBytes ?? 0)
    )
  }

  /** The number of records, in any state, that are suspected of crashing workers. */
  get suspectCount(): number {
    return this.#window.ranges.suspectCount
  }

  /** The member's locked records that users have cancelled. */
  stoppedOf(
    memberId: string,
  ): { topicId: string; partition: number; firstOffset: number; lastOffset: number }[] {
    const { topicId, index: partition } = this.#options.partition
    return (this.#window.ranges.stoppedCount === 0 ? [] : this.locksOf(memberId))
      .filter(({ isStopped }) => isStopped)
      .map(({ startOffset, endOffset }) => ({
        topicId,
        partition,
        firstOffset: startOffset,
        lastOffset: endOffset - 1,
      }))
  }

  locksOf(memberId: string): RecordRange[] {
    return this.#window.ranges.all.filter((range) => range.memberId === memberId)
  }

  /**
   * Whether another record is blocked behind a record of the same key that this member holds, so that the member's
   * acknowledgement may release it.
   */
  awaits(memberId: string): boolean {
    const { order } = this.#window
    if (order === null || !this.#gate.isOpen()) return false
    for (const { startOffset, endOffset } of this.locksOf(memberId))
      for (let offset = startOffset; offset < endOffset; offset++) if (order.hasSuccessor(offset)) return true
    return false
  }

  /** Called for each request that uses the partition. */
  use(consumer: Requester | null): void {
    this.#wasUsed = true
    const { keyConcurrency } = this.#options.config()
    if (keyConcurrency !== this.#keyConcurrency) {
      // Another limit makes the parked records due.
      this.#keyConcurrency = keyConcurrency
      this.#followUp()
    }
    if (consumer === null) return
    this.#deadLetters.noteConsumer(consumer)
    this.#deadLetters.start()
    this.#cancellations.start()
  }

  /**
   * Returns about how many bytes can be delivered, or `bytes` if there is more than that.
   *
   * @throws {LogError | FileError}
   */
  async readableBytes(bytes: number): Promise<number> {
    const offset = Math.max(this.#window.findReadOffset(0) ?? Infinity, this.#options.partition.startOffset)
    if (offset >= this.#visibleEndOffset()) return 0
    const slice = await this.#read(offset, bytes, true)
    return slice.endOffset < this.#visibleEndOffset() ? bytes : slice.bytes
  }

  /**
   * Locks records for a member. The caller must pass a result with records to `deliver` or `cancel`.
   *
   * @throws {LogError | FileError | RecordError} if the log cannot be read; nothing is locked then.
   */
  acquire(request: AcquireRequest): Promise<Acquisition> {
    const run = (): Promise<Acquisition> => this.#acquireWithinLimit(request)
    const acquisition = this.#lastAcquisition.then(run)
    // Ignore the outcome here; the caller gets any error. Dropping the result also keeps an idle partition from retaining records.
    const forget = (): void => undefined
    this.#lastAcquisition = acquisition.then(forget, forget)
    return acquisition
  }

  /** Restarts the locks of a committed acquisition. @returns The ranges that may be sent. */
  deliver(acquisition: Acquisition): RecordRange[] {
    this.#unsent.delete(acquisition)
    return this.#window.confirm(acquisition.ranges)
  }

  cancel(acquisition: Acquisition): void {
    this.#unsent.delete(acquisition)
    this.#window.cancel(acquisition.ranges)
    this.#changed()
  }

  /**
   * Ends the locks that a member never got, without counting their deliveries. A fetch of its earlier session cancels its own, and
   * would otherwise cancel the next delivery of those records.
   */
  takeBackUnreceived(memberId: string, received: readonly Delivery[]): void {
    const unsent = [...this.#unsent].flatMap(({ ranges }) =>
      ranges.map((range) => ({ ...range, firstOffset: range.startOffset, lastOffset: range.endOffset - 1 })),
    )
    const unreceived = findUnreceived(this.locksOf(memberId), [...received, ...unsent])
    this.#window.cancel(unreceived)
    if (unreceived.length > 0) this.#changed()
  }

  /** Applies a member's acknowledgements at once. The caller must `commit` before it reports success. */
  acknowledge(memberId: string, batches: readonly AcknowledgementBatch[]): ShareFailure | null {
    if (this.#window.expire()) this.#changed()
    if (batches.some(({ isUnstarted }) => isUnstarted === true))
      this.#returners = [...this.#returners.filter((id) => id !== memberId), memberId].slice(-RETURNERS_MAX)
    const hadRecords = this.mayHaveRecords
    const failure = this.#window.acknowledge(memberId, batches)
    if (failure === null && !this.#isClosed) this.#stacks.add(batches)
    if (this.mayHaveRecords !== hadRecords) this.#wake()
    this.#followUp()
    return failure
  }

  /**
   * Releases all locks of a member whose session has ended.
   * @param reconnectMs - How long the member has to renew the locks from a new session before they are released.
   */
  releaseAll(memberId: string, reconnectMs: number, mayHaveMissed: boolean): void {
    if (reconnectMs > 0) this.#window.disconnect(memberId, reconnectMs, mayHaveMissed)
    else this.#window.releaseAll(memberId)
    if (this.#window.hasChanges) this.#changed()
    else this.#followUp()
    this.#skipMarkers().catch(this.#ports.onDefect)
  }

  reconnect(memberId: string): void {
    this.#window.reconnect(memberId)
  }

  /** @returns Null if the log cannot be read at the moment. @throws {LogError | FileError | RecordError} */
  listJobs(query: JobQuery): Promise<JobPage | null> {
    const source = { window: this.#window, read: this.#readBatches, endOffset: this.#visibleEndOffset() }
    return listJobs(
      { ...source, redrives: this.#options.redrives, stacks: this.#stacks },
      {
        ...query,
        fromOffset: Math.max(query.fromOffset, this.#options.partition.startOffset),
      },
    )
  }

  /** @returns Null if the log or the names cannot be read at the moment. @throws {LogError | FileError | RecordError} */
  async findJobs(queries: JobQueries, needsNames = false): Promise<FoundJob[] | null> {
    if (needsNames || queries.some(({ name }) => name.length > 0)) {
      if (!(await this.#applyNames()) || this.names.load() !== null || !this.isOpen) return null
    }
    this.forgetDeleted()
    const { logEndOffset } = this.#options.partition.log
    const findUnreported = (offset: number): number =>
      Math.min(this.#cancellations.findUnreported(offset), this.#deadLetters.findUnreported(offset))
    return findJobs(
      { window: this.#window, names: this.names, read: this.#readBatches, logEndOffset, findUnreported },
      queries,
    )
  }

  /**
   * Waits until the records of the jobs that `findJobs` has just reported are committed. A failover could otherwise give their
   * offsets to other jobs. @returns False if that fails or takes long.
   */
  confirmJobs(jobs: readonly FoundJob[]): Promise<boolean> {
    const { partition } = this.#options
    const endOffset = jobs.reduce((end, { offset }) => Math.max(end, offset + 1), 0)
    const deadlineMs = this.#ports.clock.monotonicMs() + ADMIN_WAIT_MS / 2
    return new Promise((resolve) =>
      partition.whenAcked(endOffset, -1, deadlineMs, (failure) => resolve(failure === null)),
    )
  }

  /** Whether the end of a job that `findJobs` has just reported will still reach a watch. */
  canWatch(offset: number): boolean {
    return (
      this.isOpen && (this.#window.isUnfinished(offset, Infinity) || this.#cancellations.isUnreported(offset))
    )
  }

  /** Checks in the background that this leader still owns the stored state, unless a recent write has shown that. */
  confirmOwnership(): void {
    if (this.#ports.clock.monotonicMs() - this.#sentMs > CONFIRMED_MS) void this.commit()
  }

  /** Writes the outcomes of the jobs that are cancelled by now. @returns False if that fails or takes long. */
  async reportCancellations(): Promise<boolean> {
    if (!this.#cancellations.isReporting) return true
    return (await within(this.#ports.clock, ADMIN_WAIT_MS / 2, this.#cancellations.report())) ?? false
  }

  /**
   * Cancels jobs or changes their due time, and commits the changes.
   *
   * @param dueMs - Wall clock; null cancels.
   * @param requester - The outcomes of cancelled jobs are written with this requester's permissions.
   * @param requestId - Identifies a request to cancel jobs across its retries.
   * @returns One outcome for each offset.
   * @throws {LogError | FileError | RecordError}
   */
  async changeJobs(
    offsets: readonly number[],
    dueMs: number | null,
    requester: Requester,
    requestId = 0,
    stopsRunning = false,
  ): Promise<ShareFailure[]> {
    const { partition, config } = this.#options
    let hasCancelled = false as boolean
    const changes = new JobChanges({
      clock: this.#ports.clock,
      partition,
      window: this.#window,
      config,
      read: this.#readBatches,
      redrives: this.#options.redrives,
      readUnstable: this.#readUnstable,
      stableEndOffset: () => this.#visibleEndOffset(),
      applyNames: () => this.#applyNames(),
      onCancelled: (offset, hasEnded) => {
        hasCancelled ||= hasEnded
        this.#cancellations.noteServed(requestId, outcomes.length, offsets.length)
        if (hasEnded) this.#cancellations.add(offset, [requester])
      },
    })
    const outcomes: ShareFailure[] = []
    this.forgetDeleted()
    try {
      for (const offset of offsets)
        outcomes.push(
          await (dueMs === null ? changes.cancel(offset, stopsRunning) : changes.move(offset, dueMs)),
        )
      for (const [index, isServed] of this.#cancellations.findServed(requestId, offsets.length).entries())
        if (isServed) outcomes[index] = { error: 'NONE', message: null }
    } finally {
      this.#changed()
    }
    for (const [index, offset] of offsets.entries())
      if (dueMs !== null && outcomes[index]!.error === 'NONE') this.#attempts.move(offset, dueMs)
    // Commit even if nothing changed: a job is not certain to be finished until its acknowledgement is stored.
    const unsure = { error: await this.commit(), message: 'the change may or may not be stored' }
    // Ignore a failure, because the jobs are cancelled either way, and the write is retried.
    if (hasCancelled && unsure.error === 'NONE') await this.reportCancellations()
    return outcomes.map((outcome, index) => {
      const { error, message } = unsure.error === 'NONE' ? outcome : unsure
      const attempted = `Cannot ${dueMs === null ? 'cancel' : 'move'} the job at offset ${offsets[index]!}`
      return { error, message: message && `${attempted}: ${message}` }
    })
  }

  /** Stores all changes so far. @returns NONE, or an error if the outcome is unknown. */
  commit(): Promise<ErrorName> {
    return this.#writer.commit()
  }

  watch(watcher: () => void, memberId: string): void {
    this.#watchers.set(watcher, memberId)
    this.#gate.watch()
  }

  unwatch(watcher: () => void): void {
    this.#watchers.delete(watcher)
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#options.partition.unwatch(this.#logChanged)
    this.#alarm.clear()
    this.#gate.close()
    this.#writer.close()
    this.#deadLetters.close()
    this.#stacks.clear()
    this.#cancellations.close()
    this.#options.watches.abandon(this)
    this.#delayReader.close()
    this.#cache.close()
    this.names.close()
    this.#window.spans.close()
    this.#charge(0)
    this.#options.onClosed()
    this.#wake()
  }

  /** Finishes the records that the log has deleted. */
  forgetDeleted(): void {
    const { partition, config } = this.#options
    const { isolationLevel } = config()
    this.#window.skipBelow(partition.startOffset)
    this.#cache.dropBelow(isolationLevel === this.#isolationLevel ? this.#window.startOffset : Infinity)
    this.#isolationLevel = isolationLevel
  }

  #hasUnlockedRecords(): boolean {
    const offset = this.names.blocksDelivery ? null : this.#window.findReadOffset(0)
    return offset !== null && offset < this.#visibleEndOffset()
  }

  /** Cancels the jobs that a newer job of the same name has replaced. @returns False if the job names are still being read from the log. */
  async #applyNames(): Promise<boolean> {
    const reading = this.names.load()
    if (reading !== null) await within(this.#ports.clock, ADMIN_WAIT_MS, reading)
    return this.names.load() === null
  }

  async #acquireWithinLimit(request: AcquireRequest): Promise<Acquisition> {
    this.#hasStoppedEarly = false
    if (this.#gate.isOpen() && this.#options.config().rateLimit === 0) return this.#acquire(request)
    // Request rate limit permits only for records that are ready for delivery. A permit wasted on a transaction marker or a
    // delayed record would reduce the rate left for other partitions.
    const recordsMax = await this.#gate.take(this.#gate.isOpen() ? await this.#countReady(request) : 0)
    const acquisition = await this.#acquire({ ...request, recordsMax, isLimitExact: true })
    this.#gate.spend(acquisition.recordCount)
    return acquisition
  }

  /**
   * Reads records from the log into the delivery window, without locking them, until there are enough for the request.
   *
   * @returns How many records the request could acquire.
   */
  async #countReady({ recordsMax, takesSuspects }: AcquireRequest): Promise<number> {
    const window = this.#window
    const nowMs = this.#ports.clock.wallTimeMs()
    const wantedCount = Math.min(recordsMax, window.freeLockCount)
    const readyCount = (): number =>
      window.deliverable?.count(takesSuspects ? SUSPECT : RecordState.AVAILABLE) ?? 0
    if (window.expire()) this.#wake()
    this.forgetDeleted()
    if (window.unkeyedOffset !== null) await this.#readKeys()
    const source = {
      window,
      config: this.#options.config,
      read: this.#readBatches,
      redrives: this.#options.redrives,
    }
    const isEnough = (): boolean => takesSuspects || readyCount() >= wantedCount
    if (await readAhead(source, nowMs, isEnough)) this.#stopEarly()
    return Math.min(wantedCount, readyCount())
  }

  async #acquire(request: AcquireRequest): Promise<Acquisition> {
    const acquisition = new Acquisition(
      this.#window,
      request,
      this.#options.config(),
      this.#cache,
      (hasNames) => this.names.allowsLocks(hasNames),
      this.#attempts,
      this.#options.redrives,
    )
    // Read the clock before `expire`, so that a new record cannot be due while an older one with the same due time still waits.
    const nowMs = this.#ports.clock.wallTimeMs()
    this.#window.fetchRecordsMax = request.recordsMax
    if (this.#window.expire()) this.#wake()
    this.#unsent.add(acquisition)
    try {
      if (this.#window.unkeyedOffset !== null) await this.#readKeys()
      const newCount = this.#window.countNew(this.#visibleEndOffset())
      const readCount = await this.#pass(acquisition, request, newCount, nowMs)
      // The side that had the turn had no record after all, so try the other.
      if (acquisition.recordCount === 0 && newCount > 0 && acquisition.choice.newCount < Infinity)
        await this.#pass(acquisition, request, 0, nowMs)
      if (acquisition.recordCount === 0 && this.#window.awaitsWrite) {
        this.#hasStoppedEarly = true
        await this.commit()
      }
      // Every record read was skipped or delayed, but the log has more, so make waiting fetches try again.
      if (acquisition.recordCount > 0) this.#hasStoppedEarly = false
      else if (readCount === EMPTY_READS_MAX || this.#hasStoppedEarly) this.#stopEarly()
    } catch (error) {
      // If earlier reads acquired records, deliver them and leave the error to the next fetch.
      if (acquisition.recordCount === 0) throw error
    } finally {
      if (acquisition.recordCount === 0) this.#unsent.delete(acquisition)
      if (acquisition.recordCount === 0 && this.#window.hasChanges) void this.commit()
      this.#followUp()
    }
    return acquisition
  }

  /** Locks the records of one fair choice, in offset order. @returns The number of reads. */
  async #pass(
    acquisition: Acquisition,
    request: AcquireRequest,
    newCount: number,
    nowMs: number,
  ): Promise<number> {
    const window = this.#window
    const { nextOffset } = window
    if (!request.takesSuspects) acquisition.begin(window.choose(request.recordsMax, newCount))
    let readCount = 0
    const readsMax = (): number => (acquisition.recordCount === 0 ? EMPTY_READS_MAX : READS_MAX)
    while (readCount < readsMax() && (await this.#readInto(acquisition, request, readCount, nowMs)))
      readCount++
    // If the log held only records that must wait, the new side has had its turn.
    const wasSearched = acquisition.choice.takenNewCount === 0 && window.nextOffset > nextOffset
    if (!request.takesSuspects) window.settle(acquisition.choice, newCount > 0 && !wasSearched && this.hasNew)
    return readCount
  }

  /** @returns False if there is nothing more to read. */
  async #readInto(
    acquisition: Acquisition,
    request: AcquireRequest,
    readCount: number,
    nowMs: number,
  ): Promise<boolean> {
    if (!this.isOpen) return false
    this.forgetDeleted()
    let offset = acquisition.readOffset
    while (offset !== null && acquisition.takeCached(offset, nowMs)) offset = acquisition.readOffset
    if (offset === null || offset >= this.#visibleEndOffset()) return false
    if (offset >= this.#window.nextOffset && this.#window.awaitsWrite) return false
    const recordCount = Math.min(request.recordsMax - acquisition.recordCount, this.#window.freeLockCount)
    const expectedBytes =
      this.#bytesPerRecord === null
        ? FIRST_READ_BYTES
        : Math.ceil(recordCount * this.#bytesPerRecord * READ_MARGIN)
    // Double the read size with each read, for as long as the reads find only delayed or skipped records.
    const wantedBytes = Math.max(
      READ_BYTES_MIN << (acquisition.recordCount === 0 ? readCount : 0),
      expectedBytes,
    )
    const leftBytes = Math.max(0, request.bytesMax - acquisition.bytes)
    const isFirst = request.atLeastOneBatch && acquisition.bytes === 0
    const slice = await this.#read(
      offset,
      Math.min(wantedBytes, leftBytes),
      isFirst || wantedBytes < leftBytes,
    )
    await loadCodecs(this.#ports.codecs, slice)
    if (slice.bytes === 0 || (slice.bytes > leftBytes && !isFirst) || !this.#isLed() || this.#isClosed)
      return false
    this.#bytesPerRecord = slice.bytes / (slice.endOffset - slice.startOffset)
    acquisition.take(slice, offset, nowMs)
    return true
  }

  /**
   * Skips the transaction markers at the next offset. Otherwise the marker after a worker's last job would count as a job, block
   * retention, and be reported as lost.
   */
  async #skipMarkers(): Promise<void> {
    const startOffset = this.#window.nextOffset
    if (
      !this.isOpen ||
      startOffset < this.#options.partition.startOffset ||
      startOffset >= this.#visibleEndOffset()
    )
      return
    try {
      const slice = await this.#read(startOffset, READ_BYTES_MIN, false)
      const next = [...batchesOf(slice)].find((batch) => hasRecordsToDeliver(batch, slice))
      const endOffset = next === undefined ? slice.endOffset : baseOffsetAt(next, 0)
      if (slice.bytes === 0 || endOffset <= startOffset || this.#isClosed || !this.#isLed()) return
      this.#window.skip({ startOffset, endOffset })
      this.#changed()
    } catch (error) {
      // Ignore a corrupt batch here. The next fetch reads the same offset, and reports the error.
      if (!(error instanceof RecordError)) storageErrorOf(this.#ports.logger, error)
    }
  }

  /** Reads the keys that key ordering or the limit for each key still needs. A record that was deleted from the log is treated as having no key. */
  async #readKeys(): Promise<void> {
    this.forgetDeleted()
    let slice: Awaited<ReturnType<ReadBatches>> = null
    let [readOffset, readCount] = [0, 0]
    const window = this.#window
    while (readCount <= READS_MAX && !window.awaitsWrite) {
      const { order, unkeyedOffset: offset } = window
      if (offset === null) return
      const isRead = slice !== null && readOffset <= offset && offset < slice.endOffset
      const batch = isRead ? findSpan(slice!.batches, offset) : this.#cache.find(offset)
      if (batch?.has(offset) === true) {
        if (order !== null) order.learn(offset, batch.recordAt(batch.indexOf(offset)).key)
        // A batch from the cache may lack some of its records.
        else learnKeys(window, batch.isWhole ? batch : spanOf(offset), batch)
      } else if (isRead || offset < this.#options.partition.startOffset) {
        if (order !== null) order.learn(offset, null)
        else window.learnKeys(spanOf(offset), () => null, 0)
      } else {
        readCount++
        slice = await this.#readBatches((readOffset = offset), READ_BYTES_MIN)
        if (slice === null) return
      }
    }
    this.#stopEarly()
  }

  /** Makes waiting fetches continue a search that has reached its limit of reads. */
  #stopEarly(): void {
    this.#hasStoppedEarly = true
    this.#wake()
  }

  readonly #readBatches = async (offset: number, bytesMax = SCAN_BYTES): ReturnType<ReadBatches> => {
    if (!this.isOpen || offset >= this.#visibleEndOffset()) return null
    const cached = this.#cache.find(offset)
    if (cached?.isWhole === true) return { batches: [cached], endOffset: cached.endOffset }
    const slice = await this.#read(offset, bytesMax, true)
    await loadCodecs(this.#ports.codecs, slice)
    if (slice.endOffset <= offset || !this.#isLed()) return null
    const batches: IndexedBatch[] = []
    let memoryBytes = 0
    for (const stored of batchesOf(slice)) {
      if (!hasRecordsToDeliver(stored, slice)) continue
      const batch = this.#cache.index(stored)
      batches.push(batch)
      memoryBytes += batch.memoryBytes
      if (memoryBytes >= SCAN_MEMORY_BYTES) return { batches, endOffset: batch.endOffset }
    }
    return { batches, endOffset: slice.endOffset }
  }

  /** Reads up to the high watermark. It bypasses the cache that serves deliveries, because these records may still be aborted. */
  readonly #readUnstable: ReadBatches = async (offset) => {
    if (!this.isOpen) return null
    const slice = await this.#options.partition.readToHighWatermark(offset, 0, true)
    await loadCodecs(this.#ports.codecs, slice)
    if (slice.endOffset <= offset || !this.#isLed()) return null
    const stored = [...batchesOf(slice)].filter((batch) => hasRecordsToDeliver(batch, slice))
    return {
      batches: stored.map((batch) => IndexedBatch.of(batch, this.#ports.codecs)),
      endOffset: slice.endOffset,
    }
  }

  #read(offset: number, bytesMax: number, atLeastOneBatch: boolean): LogSlice | Promise<LogSlice> {
    const { partition, config } = this.#options
    return config().isolationLevel === 'read_committed'
      ? partition.readStable(offset, bytesMax, atLeastOneBatch)
      : partition.readToHighWatermark(offset, bytesMax, atLeastOneBatch)
  }

  #visibleEndOffset(): number {
    return visibleEndOffset(this.#options.partition, this.#options.config())
  }

  #isLed(): boolean {
    const { partition, leaderEpoch } = this.#options
    return partition.stopped === null && partition.isLeader && partition.leaderEpoch === leaderEpoch
  }

  async #send(changes: StateChanges, sequence: number): Promise<ErrorName> {
    const { groupId, partition, ownerId } = this.#options
    this.#sentMs = this.#ports.clock.monotonicMs()
    const cancellations = this.#cancellations.toStored()
    const error = await this.#ports.links.writeState({
      groupId,
      topicId: partition.topicId,
      partition: partition.index,
      ownerId,
      sequence,
      nextOffset: this.#window.nextOffset,
      deadLetteredCount: this.#deadLetters.copiedCount,
      deadLetterError: this.#deadLetters.error,
      counts: this.#window.counts,
      keyOrder: this.#window.order?.report ?? {
        ...NOTHING_BLOCKED,
        blockedCount: this.#window.limit?.parkedCount ?? 0,
      },
      reachedLimit: (this.#reportedLimit = this.#findLimit()),
      attempts: this.#attempts.take(),
      cancellations,
      ...changes,
    })
    if (error !== 'NONE') return error
    this.#cancellations.confirm(cancellations)
    if (this.#attempts.confirm()) void this.commit()
    const ended = changes.ranges.filter(
      ({ state }) => state === RecordState.FINISHED || state === RecordState.CANCELLED,
    )
    this.#options.watches.finish(this, ended, (offset) => this.#cancellations.isUnreported(offset))
    return error
  }

  #fenced(error: ErrorName): void {
    if (this.#isClosed) return
    const { groupId, partition } = this.#options
    this.#ports.logger.info('Unloaded a share partition: its coordinator rejected a write', {
      event: 'share.fenced',
      groupId,
      topic: partition.topic,
      partition: partition.index,
      error,
    })
    this.close()
  }

  #tick(): void {
    this.forgetDeleted()
    if (this.#window.expire() || this.#window.hasChanges) this.#changed()
    const nowMs = this.#ports.clock.monotonicMs()
    if (nowMs >= this.#nextCheckMs) {
      this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS
      const { ranges } = this.#window
      this.names.sweep()
      // Loaded job names also keep the partition open, because reading them again may take long.
      const hasWork =
        ranges.count(RecordState.ACQUIRED) + ranges.deadLetterCount + this.names.count > 0 ||
        this.#cancellations.isReporting ||
        this.#writer.isBusy
      if (this.#wasUsed || this.#watchers.size > 0 || hasWork) void this.commit()
      else this.close()
      this.#wasUsed = false
    }
    this.#followUp()
  }

  /** Commits a change that no request waits for, wakes waiting fetches, and starts any background work. */
  #changed(): void {
    void this.commit()
    this.#wake()
    this.#followUp()
  }

  /** Starts the background work that the window needs now. */
  #followUp(): void {
    if (this.#isClosed) return
    // End the locks and delays that are due now, instead of at the next timer. That can make more delayed records available, and
    // this change is then stored in the same write as the locks that were just taken.
    const hasExpired = this.#window.expire()
    if (this.names.enforce() || hasExpired) {
      void this.commit()
      this.#wake()
    }
    const dueMs = this.#ports.clock.monotonicMs() + Math.max(TIMER_STEP_MS, this.#window.dueInMs)
    this.#alarm.set(Math.min(this.#nextCheckMs, Math.ceil(dueMs / TIMER_STEP_MS) * TIMER_STEP_MS))
    this.#deadLetters.start()
    this.#cancellations.start()
    this.#delayReader.start()
    this.#charge(this.#window.ranges.retries.count)
    this.#reportLimit()
  }

  #charge(retryCount: number): void {
    this.#options.budgets.retries.freeCount -= retryCount - this.#chargedCount
    this.#chargedCount = retryCount
  }

  #findLimit(): number {
    const limit = this.#window.reachedLimit
    return limit !== 'none' &&
      this.#window.holdsBack(this.#visibleEndOffset()) &&
      !this.#options.config().isPaused
      ? REACHED_LIMITS[limit]
      : REACHED_LIMITS.none
  }

  /** Reports to the coordinator that a limit has begun or ceased to hold records back. */
  #reportLimit(): void {
    if (!this.#isClosed && this.#findLimit() !== this.#reportedLimit) void this.commit()
  }

  #wake(): void {
    this.#wakeCount++
    const watchers = [...this.#watchers].sort(
      ([, a], [, b]) => this.#returners.indexOf(a) - this.#returners.indexOf(b),
    )
    for (const [watcher] of watchers) watcher()
  }
}

/** The offset after the last record that the group may receive. */
export function visibleEndOffset(partition: Partition, { isolationLevel }: ShareConfig): number {
  return isolationLevel === 'read_committed' ? partition.lastStableOffset : partition.visibleEndOffset
}
