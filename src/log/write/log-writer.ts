/**
 * Writes and syncs the batches of one log: one write for all batches of an event loop turn, and one sync for all writes
 * that precede it (group commit).
 *
 *   enqueue ─► queue ─► append (one at a time) ─► written end ─► sync (one at a time) ─► synced end
 *
 * Invariants:
 * - Offsets are written in order, and `syncedEndOffset <= writtenEndOffset`.
 * - A sync advances `syncedEndOffset` only to the written end at its start. `truncate` lowers the target of a sync in
 *   flight, so a late completion never covers bytes written after a truncation (docs/development/faults.md D8, RP-18).
 * - A sync covers, in order, the segments rolled since the last sync, the active segment, and the directory if a file was
 *   created in it (D1, ST-6).
 * - With `disk` durability the journal may commit a write in place of a sync. Such writes are synced before the next
 *   segment is written, so a segment that retention or compaction may take never needs a replay.
 * - When a sync is due, writes pause while more than `UNSYNCED_BYTES_MAX` are unsynced. `flush-policy.ts` decides on
 *   background syncs.
 * - A failed sync or write stops the writer permanently (D4). Lack of disk space or file descriptors only stops it until
 *   `resume`; `LogTruncation` removes the partial write.
 *
 * Data plane. The writers of all logs run back to back at the end of the turn, followed by one journal commit. A write that
 * completes synchronously allocates no promise.
 */
import { Deque } from '../../base/deque.ts'
import { Turns } from '../../base/turns.ts'
import { sleep } from '../../base/wait.ts'
import type { Clock, File, FileError, FileSystem, Logger } from '../../env/index.ts'
import { isResourceExhausted } from '../fs/atomic-file.ts'
import type { Journal } from '../journal/journal.ts'
import { JournalMember } from '../journal/journal-member.ts'
import { LogError } from '../log-error.ts'
import { gather, type GatheredWrite } from './gather-write.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogSpace } from '../space/log-space.ts'
import { FlushLimits, UnsyncedBytes, type UnsyncedBudget } from './flush-policy.ts'
import type { TailBuffer } from './tail-buffer.ts'
import type { CachedBatch } from './tail-cache.ts'
import type { LogConfig } from '../log-config.ts'

/** The size limit of one write, which may block the event loop for up to a few ms per MiB. */
const WRITE_BYTES_MAX = 2 ** 20

/**
 * The most bytes of one log whose write is postponed until the journal's commit ends. With one more batch,
 * the write usually still fits the journal.
 */
const HELD_BYTES_MAX = 64 * 2 ** 10

/**
 * A write above this size is a bulk write. While small writes compete for the event loop, the bulk writes of
 * different logs are spread over its turns.
 */
const BULK_WRITE_BYTES = 128 * 2 ** 10

/**
 * Writes pause above this many unsynced bytes if a sync is due. It is enough to keep a disk of 2 GB/s busy at
 * 10 ms per sync.
 */
const UNSYNCED_BYTES_MAX = 64 * 2 ** 20

/** The pause between attempts to get a file descriptor. */
const NO_DESCRIPTOR_PAUSE_MS = 250

export interface LogWriterHost {
  /** Called when the records below `endOffset` are in the page cache. */
  written(endOffset: number): void
  /** Called when more records have become durable. */
  synced(): void
  /**
   * A write lacked disk space or a file descriptor. The writer has stopped; records from the written end on must be rolled
   * back.
   */
  noSpace(error: FileError): void
  /** Called when a write or sync has failed. The log must go offline. */
  failed(error: unknown): void
}

export interface LogWriterOptions {
  readonly directory: string
  readonly topicId: string
  /** The buffer into which batches with `isCopied` are copied. */
  readonly tailBuffer: TailBuffer
  readonly config: LogConfig
  readonly endOffset: number
  readonly space?: LogSpace | undefined
}

type State = 'open' | 'stopped' | 'failed'

export class LogWriter {
  readonly #clock: Clock
  readonly #files: FileSystem
  readonly #logger: Logger
  readonly #host: LogWriterHost
  readonly #directory: string
  readonly #tailBuffer: TailBuffer
  /** Whether every write is synced. If false, a sync happens only when one is requested. */
  #syncsWrites = false
  readonly #flushLimits: FlushLimits
  #state: State = 'open'
  readonly #queue = new Deque<CachedBatch>()
  /** The asynchronous step that the write loop is waiting for, or null. The loop has already resumed by the time this promise resolves. */
  #writing: Promise<void> | null = null
  /** Whether the write loop is on the call stack. It keeps callbacks of the host from re-entering the loop. */
  #isInLoop = false
  #isScheduled = false
  /** Whether writing the queue is postponed until the journal's current commit ends. */
  #isPostponed = false
  #syncing: Promise<void> | null = null
  #wantsSync = false
  /** The save of the leader epoch checkpoint that covers the queued batches. The next write waits for it. */
  #barrier: Promise<void> | null = null
  #writtenEndOffset: number
  #syncedEndOffset: number
  #syncTargetOffset = 0
  /** Segments with written bytes that are not synced, oldest first. */
  #unsyncedSegments: Segment[] = []
  /** The segment of the last write, and earlier segments whose files are still open. */
  #active: Segment | null = null
  #closing: Segment[] = []
  #isDirectoryDirty = false
  /** Whether no sync has begun since the segment's first write. That write must not go to the journal. */
  #isSegmentNew = false
  /**
   * The callers to wake after each write and sync. They cannot wait for the write loop or the sync loop to
   * end, because on a busy log neither does.
   */
  #waiters: (() => void)[] = []
  /** The total bytes enqueued and the total bytes written so far. Their difference is the number of unwritten bytes. */
  #enqueuedTotal = 0
  #writtenTotal = 0
  readonly #unsyncedBytes: UnsyncedBytes
  /** The number of syncs started, and the number of the last one that has synced its segments. */
  #syncCount = 0
  #finishedSyncCount = 0
  readonly #journal: Journal | null
  readonly #member: JournalMember
  readonly #space: LogSpace | undefined

  constructor(
    ports: {
      readonly clock: Clock
      readonly files: FileSystem
      readonly logger: Logger
      readonly unsyncedBudget: UnsyncedBudget
      readonly journal?: Journal
    },
    host: LogWriterHost,
    options: LogWriterOptions,
  ) {
    this.#clock = ports.clock
    this.#files = ports.files
    this.#logger = ports.logger
    this.#host = host
    this.#unsyncedBytes = new UnsyncedBytes(ports.clock, ports.unsyncedBudget)
    this.#directory = options.directory
    this.#tailBuffer = options.tailBuffer
    this.#flushLimits = new FlushLimits(ports.clock, () => {
      if (this.isOpen() && this.#unsyncedSegments.length > 0) this.#requestSync()
    })
    this.#journal = ports.journal ?? null
    this.#space = options.space
    const name = options.directory.slice(options.directory.lastIndexOf('/') + 1)
    this.#member = new JournalMember(name, options.topicId, {
      committed: () => host.synced(),
      dropped: () => this.#requestSync(),
      syncTo: (endOffset) => this.#syncForJournal(endOffset),
    })
    this.#writtenEndOffset = options.endOffset
    this.#syncedEndOffset = options.endOffset
    this.configure(options.config)
  }

  get writtenEndOffset(): number {
    return this.#writtenEndOffset
  }

  get syncedEndOffset(): number {
    return this.#syncedEndOffset
  }

  /** Bytes enqueued and not yet written. */
  get unwrittenBytes(): number {
    return this.#enqueuedTotal - this.#writtenTotal
  }

  /** Bytes written and not yet synced, in the segment or in the journal. */
  get unsyncedBytes(): number {
    const isJournaled = this.#member.covers(this.#syncedEndOffset, this.#writtenEndOffset)
    return isJournaled ? this.#member.queuedBytes : this.#unsyncedBytes.bytes
  }

  /** Whether a sync now would slow down a burst: see `flush-policy.ts`. */
  get isInBurst(): boolean {
    return !this.#syncsWrites && this.#unsyncedBytes.isInBurst
  }

  get hasFailed(): boolean {
    return this.#state === 'failed'
  }

  /** Records below this offset are as durable as the configuration requires. */
  get durableEndOffset(): number {
    return this.#awaitsSync() ? this.#member.durableEndOffset(this.#syncedEndOffset) : this.#writtenEndOffset
  }

  configure(config: LogConfig): void {
    this.#syncsWrites = config.durability === 'disk'
    this.#flushLimits.configure(config)
    // Start no sync if the writer is stopped: the log is then being truncated, and the truncation syncs the remaining writes.
    if (!this.isOpen() || this.#unsyncedSegments.length === 0) return
    if (this.#awaitsSync()) this.#requestSync()
    else this.#flushLimits.startTimer()
  }

  /** Queues a batch. All batches of this event loop turn are written together at its end, or with the journal's next commit. */
  enqueue(batch: CachedBatch): void {
    this.#queue.push(batch)
    this.#enqueuedTotal += batch.size
    if (this.#writing !== null || this.#isScheduled || this.#hold()) return
    this.#isScheduled = true
    this.#clock.endOfTurn(this.#writeScheduled)
  }

  /**
   * Makes the next write wait for `ready`. A rejection counts as a failed write. If an earlier `ready` failed for lack of disk
   * space, this one supersedes it.
   */
  writeAfter(ready: Promise<void>): void {
    const before = this.#barrier
    const barrier =
      before === null
        ? ready
        : before.then(
            () => ready,
            (error: unknown) => (isResourceExhausted(error) ? ready : before),
          )
    barrier.catch(() => undefined) // Avoid an unhandled rejection. A failure is reported by the next write, which awaits this promise, or by the caller.
    ready.catch(() => undefined) // Avoid an unhandled rejection: `ready` is never awaited if `before` rejects.
    this.#barrier = barrier
  }

  /** Resolves when all that was enqueued before the call is written, or the writer has stopped. */
  async drain(): Promise<void> {
    const total = this.#enqueuedTotal
    while (this.#state === 'open' && this.#writtenTotal < total) await this.#nextWrite()
  }

  /** Resolves when all records below `endOffset` are synced, or the writer has stopped. Check `syncedEndOffset` to tell which. */
  async flushTo(endOffset: number): Promise<void> {
    while (this.#state === 'open' && this.#syncedEndOffset < endOffset) {
      if (this.#writtenEndOffset < endOffset) {
        await this.#nextWrite()
        continue
      }
      if (this.#syncing === null || this.#syncTargetOffset < endOffset) this.#requestSync()
      await this.#nextProgress()
    }
  }

  /**
   * Syncs and closes the segments before `segment`, all of which must be written. Later segments stay open: they may have
   * received appends meanwhile, and a write that races with the close of its file would not be synced.
   */
  async closeSegmentsBefore(segment: Segment): Promise<void> {
    // Close nothing if the writer is stopped: the log is about to be truncated, and writing may resume in an earlier segment.
    if (!this.isOpen()) return
    if (this.#active !== null && this.#active.baseOffset < segment.baseOffset) {
      this.#closing.push(this.#active)
      this.#active = null
    }
    while (this.isOpen() && this.#closing.length > 0) {
      this.#requestSync()
      await this.#nextProgress()
    }
  }

  /** Resolves when the writes that went to the journal are synced in their segment, or the writer has failed. */
  async syncJournaled(endOffset = Infinity): Promise<void> {
    if (!this.#hasJournaledWrites(endOffset)) return
    // The next sync covers everything that is written now.
    const syncCount = this.#syncCount + 1
    this.#requestSync()
    while (!this.hasFailed && this.#finishedSyncCount < syncCount) await this.#nextProgress()
  }

  /**
   * After `stop` and `settle`: makes the log independent of the journal, so that it can be truncated or deleted.
   *
   * @throws {LogError} `LOG_FAILED`, `LOG_DIRECTORY_FAILED`.
   */
  async leaveJournal(): Promise<void> {
    if (this.#journal === null || this.#member.endOffset === 0) return
    if (!this.#journal.isStopped) await this.#syncForJournal(Infinity)
    await this.#journal.revoke(this.#member)
    await this.settle()
  }

  /** Resolves when no write or sync is in flight. None starts unless a batch is enqueued. */
  async settle(): Promise<void> {
    while (this.#writing !== null || this.#syncing !== null) await Promise.all([this.#writing, this.#syncing])
  }

  /** Stops writing and discards the queue. A write in flight completes. */
  stop(): void {
    if (this.#state === 'open') this.#state = 'stopped'
    while (this.#queue.shift() !== undefined);
    this.#notifyWaiters()
  }

  /** Lowers the written and synced end offsets, and forgets the segments that were removed. */
  truncate(endOffset: number, keeps: (segment: Segment) => boolean): void {
    this.#writtenEndOffset = Math.min(this.#writtenEndOffset, endOffset)
    this.#syncedEndOffset = Math.min(this.#syncedEndOffset, endOffset)
    this.#syncTargetOffset = Math.min(this.#syncTargetOffset, endOffset)
    this.#unsyncedSegments = this.#unsyncedSegments.filter(keeps)
    this.#closing = this.#closing.filter(keeps)
    if (this.#active !== null && !keeps(this.#active)) this.#active = null
  }

  /** After `stop` and `settle`: syncs the remaining segments and the directory. @throws {FileError} */
  async syncRemaining(): Promise<void> {
    for (const segment of this.#unsyncedSegments) {
      await segment.appendFile?.sync()
      segment.needsSync = false
    }
    if (this.#isDirectoryDirty) await this.#files.syncDirectory(this.#directory)
  }

  /** Resumes after `stop`. @param endOffset - The log end offset; all records below it are written and synced. */
  resume(endOffset: number): void {
    if (this.#state === 'stopped') this.#state = 'open'
    this.#writtenEndOffset = endOffset
    this.#syncedEndOffset = endOffset
    this.#unsyncedSegments = []
    this.#isDirectoryDirty = false
    this.#enqueuedTotal = this.#writtenTotal
    this.#unsyncedBytes.remove(this.#unsyncedBytes.bytes)
    this.#barrier = null
  }

  /** Stops permanently. Resolves when no write or sync is in flight. */
  async close(): Promise<void> {
    this.stop()
    await this.settle()
    // Ignore a failure: it has taken the data directory offline, and the journal entries stay for the next startup.
    await this.leaveJournal().catch(() => undefined)
    this.#flushLimits.cancelTimer()
    this.#unsyncedBytes.remove(this.#unsyncedBytes.bytes)
  }

  /** A method rather than a getter, so that TypeScript does not keep a narrowed result across an `await`. */
  isOpen(): boolean {
    return this.#state === 'open'
  }

  /** Resolves after the next write or sync, and when the writer stops. */
  #nextProgress(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  /**
   * Starts writing without waiting for the end of the turn. The waiter is registered first, because the write
   * may complete within the call.
   */
  #nextWrite(): Promise<void> {
    const progress = this.#nextProgress()
    this.#write()
    return progress
  }

  #notifyWaiters(): void {
    if (this.#waiters.length === 0) return
    const waiters = this.#waiters
    this.#waiters = []
    for (const resolve of waiters) resolve()
  }

  /**
   * Postpones the write until the journal's commit ends, and returns whether it did. While the journal
   * commits an earlier write of this log, a new write cannot become durable before the next commit.
   * Postponing lets the batches that arrive meanwhile share one write.
   */
  #hold(): boolean {
    if (this.#member.queuedBytes === 0 || this.unwrittenBytes > HELD_BYTES_MAX) return false
    this.#isPostponed ||= this.#journal?.afterCommit(this.#writeHeld) === true
    return this.#isPostponed
  }

  readonly #writeHeld = (): void => {
    this.#isPostponed = false
    this.#write()
  }

  readonly #writeScheduled = (): void => {
    const turns = this.unwrittenBytes > BULK_WRITE_BYTES ? Turns.of(this.#clock) : null
    if (turns?.isContended === true) turns.run('bulk write', this.#writeInTurn)
    else this.#writeInTurn()
  }

  readonly #writeInTurn = (): void => {
    this.#isScheduled = false
    this.#write()
  }

  /** Writes the queue, synchronously until a step has to wait. */
  #write(): void {
    if (this.#writing !== null || this.#isInLoop) return
    this.#isInLoop = true
    try {
      while (this.#queue.count > 0 && this.#state === 'open') {
        const pending = this.#writeNext()
        if (pending === undefined) continue
        this.#writing = pending.then(this.#continueWriting, (error: unknown) => {
          this.#writeFailed(error)
          this.#continueWriting()
        })
        return
      }
    } catch (error) {
      this.#writeFailed(error)
    } finally {
      this.#isInLoop = false
    }
  }

  readonly #continueWriting = (): void => {
    this.#writing = null
    this.#write()
  }

  /** One write, or one wait that must precede it. @returns Undefined if the step is complete. */
  #writeNext(): Promise<void> | undefined {
    const barrier = this.#barrier
    if (barrier !== null) return this.#pass(barrier)
    if (this.#unsyncedBytes.bytes > UNSYNCED_BYTES_MAX && this.#isSyncDue()) {
      this.#requestSync()
      return this.#syncing!
    }
    const { segment } = this.#queue.peek()!
    if (segment !== this.#active && this.#hasJournaledWrites(Infinity)) return this.syncJournaled()
    const write = gather(this.#take(segment), this.#tailBuffer)
    this.#space?.claim(segment.path, write.bytes)
    if (segment.appendFile === null) return this.#openAndAppend(segment, write)
    return this.#append(segment, segment.appendFile, write)
  }

  async #pass(barrier: Promise<void>): Promise<void> {
    await barrier
    if (this.#barrier === barrier) this.#barrier = null
  }

  async #openAndAppend(segment: Segment, write: GatheredWrite): Promise<void> {
    const isNew = segment.writtenBytes === 0
    const file = await this.#files.open(segment.path, 'append')
    if (isNew) this.#isSegmentNew = true
    if (isNew && !segment.isNameSynced) this.#isDirectoryDirty = true
    segment.appendFile = file
    await this.#append(segment, file, write)
  }

  #append(segment: Segment, file: File, write: GatheredWrite): Promise<void> | undefined {
    // Set only after the file is open. If the open failed, nothing is torn, and the rollback must not need to
    // open the file.
    segment.mayBeTorn = true
    const appending = file.append(write.chunks)
    if (appending !== undefined) return appending.then(() => this.#complete(segment, write))
    // Complete the write in this turn, so that a follower's next fetch already acknowledges it.
    this.#complete(segment, write)
    return undefined
  }

  #complete(segment: Segment, write: GatheredWrite): void {
    const { bytes } = write
    segment.mayBeTorn = false
    segment.writtenBytes += bytes
    this.#writtenTotal += bytes
    this.#unsyncedBytes.add(bytes)
    this.#writtenEndOffset = write.endOffset
    if (!segment.needsSync) {
      segment.needsSync = true
      this.#unsyncedSegments.push(segment)
    }
    if (this.#active !== segment) {
      if (this.#active !== null) this.#closing.push(this.#active)
      this.#active = segment
    }
    this.#host.written(this.#writtenEndOffset)
    if (!this.#isSyncDue()) this.#flushLimits.startTimer()
    else if (!this.#addToJournal(write)) this.#requestSync()
    for (const batch of write.batches) batch.release()
    this.#notifyWaiters()
  }

  /** @returns False if the write needs a sync of the segment instead, for example because the segment is new. */
  #addToJournal({ baseOffset, endOffset, chunks, bytes }: GatheredWrite): boolean {
    if (this.#journal === null || !this.#syncsWrites) return false
    if (this.#isSegmentNew) return false
    if (this.#isDirectoryDirty || this.#closing.length > 0) return false
    return this.#journal.add(this.#member, baseOffset, endOffset, chunks, bytes)
  }

  /** Whether a write below `endOffset` went to the journal and is not synced in its segment. */
  #hasJournaledWrites(endOffset: number): boolean {
    return this.#syncedEndOffset < Math.min(endOffset, this.#member.endOffset)
  }

  async #syncForJournal(endOffset: number): Promise<void> {
    await this.syncJournaled(endOffset)
    if (this.hasFailed && this.#hasJournaledWrites(endOffset))
      throw new LogError('LOG_FAILED', `Cannot sync ${this.#directory}: an earlier write or sync has failed`)
  }

  #awaitsSync(): boolean {
    return this.#syncsWrites || this.#flushLimits.isReached(this.#writtenEndOffset - this.#syncedEndOffset)
  }

  #isSyncDue(): boolean {
    return this.#awaitsSync() || this.#closing.length > 0 || this.#unsyncedBytes.isDue
  }

  /** The batches at the head of the queue that go to `segment` in one write. */
  #take(segment: Segment): CachedBatch[] {
    const batches = [this.#queue.shift()!]
    let bytes = batches[0]!.size
    for (let batch = this.#queue.peek(); batch?.segment === segment; batch = this.#queue.peek()) {
      if (bytes + batch.size > WRITE_BYTES_MAX) break
      batches.push(batch)
      bytes += batch.size
      this.#queue.shift()
    }
    return batches
  }

  #requestSync(): void {
    this.#wantsSync = true
    // Start a sync unless one is running. `#sync` clears `#syncing` when it ends, which is always after this assignment, because
    // `#sync` first awaits unless the writer has failed.
    if (!this.hasFailed) this.#syncing ??= this.#sync()
  }

  async #sync(): Promise<void> {
    try {
      while (this.#wantsSync && this.#state !== 'failed') {
        this.#wantsSync = false
        await this.#syncOnce()
        this.#notifyWaiters()
      }
    } catch (error) {
      this.#fail(error)
    } finally {
      this.#syncing = null
    }
  }

  async #syncOnce(): Promise<void> {
    this.#syncTargetOffset = this.#writtenEndOffset
    const syncCount = ++this.#syncCount
    const syncingBytes = this.#unsyncedBytes.bytes
    const segments = this.#unsyncedSegments
    const closing = this.#closing.length === 0 ? null : [...this.#closing]
    const isDirectoryDirty = this.#isDirectoryDirty
    // Reset the pending state now, so that later writes are left to the next sync. It need not be restored on an error, because a
    // failed sync stops the writer permanently.
    this.#unsyncedSegments = []
    this.#isDirectoryDirty = false
    this.#isSegmentNew = false
    for (const segment of segments) segment.needsSync = false
    for (let index = 0; index < segments.length; index++) await segments[index]!.appendFile?.sync()
    if (closing !== null) await this.#closeSegments(closing)
    this.#finishedSyncCount = syncCount
    if (isDirectoryDirty && !(await this.#syncDirectory())) return
    this.#unsyncedBytes.remove(syncingBytes)
    if (this.#state === 'failed' || this.#syncTargetOffset <= this.#syncedEndOffset) return
    this.#syncedEndOffset = this.#syncTargetOffset
    this.#host.synced()
    const isJournaled = this.#member.covers(this.#syncedEndOffset, this.#writtenEndOffset)
    if (this.#syncsWrites && this.#unsyncedSegments.length > 0 && !isJournaled) this.#wantsSync = true
  }

  /**
   * Retries while no file descriptor is available, which is safe because no sync was attempted.
   *
   * @returns False if the writer has stopped meanwhile; `syncRemaining` then syncs the directory.
   */
  async #syncDirectory(): Promise<boolean> {
    for (;;) {
      try {
        await this.#files.syncDirectory(this.#directory)
        return true
      } catch (error) {
        if (!isResourceExhausted(error)) throw error
        await sleep(this.#clock, NO_DESCRIPTOR_PAUSE_MS)
        if (this.isOpen()) continue
        this.#isDirectoryDirty = true
        return false
      }
    }
  }

  async #closeSegments(segments: readonly Segment[]): Promise<void> {
    for (const segment of segments) await this.#closeSegment(segment)
    this.#closing = this.#closing.filter((segment) => !segments.includes(segment))
  }

  /**
   * Closes a rolled segment and syncs its indexes, so that startup need not rebuild them. On a full disk, the next checkpoint does that
   * before the recovery point passes the segment. `appendFile` stays set until the end, which prevents the segment's
   * deletion.
   */
  async #closeSegment(segment: Segment): Promise<void> {
    try {
      await segment.appendFile?.close()
      await this.#saveIndexes(segment)
    } finally {
      segment.appendFile = null
    }
  }

  async #saveIndexes(segment: Segment): Promise<void> {
    try {
      await segment.flushIndexes(true)
    } catch (error) {
      if (!isResourceExhausted(error)) throw error
      const fields = { path: segment.path, error }
      this.#logger.warn(
        'Cannot write the indexes of a closed segment; the recovery point advances when they can be written',
        { event: 'log.closed_index_write_failed', ...fields },
      )
    }
  }

  #writeFailed(error: unknown): void {
    if (this.#state === 'failed') return
    if (isResourceExhausted(error)) {
      this.stop()
      this.#journal?.releaseSpace()
      if (error.code === 'FILE_NO_SPACE')
        this.#space?.writeFailed(this.unwrittenBytes, (cause) => this.#fail(cause))
      this.#host.noSpace(error)
    } else {
      this.#fail(error)
    }
  }

  #fail(error: unknown): void {
    if (this.#state === 'failed') return
    this.stop()
    this.#state = 'failed'
    this.#host.failed(error)
  }
}
