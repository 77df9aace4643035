/**
 * Writes what a log appended: gathers a turn's batches into one write, and syncs once for all that waits.
 *
 *   enqueue ─► queue ─► append (one at a time) ─► written end ─► sync (one at a time) ─► synced end
 *                          while one runs, more queue up          while one runs, more is written
 *
 * Invariants:
 * - Offsets are written in order, and `syncedEndOffset <= writtenEndOffset`. `syncedEndOffset` moves to what was
 *   written before the sync began, never to what was written or cut meanwhile: `truncate` lowers the target of a sync
 *   under way, so a late completion says nothing about bytes that came after a truncation (docs/development/faults.md D8, RP-18).
 * - A sync covers, in this order, segments that were closed since the last, the active one, and the directory if a
 *   file was created in it: all of an offset's bytes, and the names that lead to them (D1, ST-6).
 * - With `disk` durability the journal may commit a write in place of a sync. Such writes are synced before the next segment is
 *   written, so a segment that retention or compaction may take never needs a replay.
 * - Where a sync is due, at most `UNSYNCED_BYTES_MAX` wait for it. When one is due that nobody asks for: `flush-policy.ts`.
 * - The first failed sync or failed write that is no lack of room ends the writer for good (D4). Lack of room stops
 *   it until `resume`, with whatever it left in the file still there for `PartitionLog` to cut.
 *
 * Data plane.
 */
import { Deque } from '../../base/deque.ts'
import type { Clock, FileSystem, Logger } from '../../env/index.ts'
import type { FileError } from '../../env/index.ts'
import { isResourceExhausted } from '../fs/atomic-file.ts'
import type { Journal } from '../journal/journal.ts'
import { JournalMember } from '../journal/journal-member.ts'
import { LogError } from '../log-error.ts'
import { gather } from './gather-write.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogSpace } from '../space/log-space.ts'
import { FlushLimits, UnsyncedBytes, type UnsyncedBudget } from './flush-policy.ts'
import type { TailBuffer } from './tail-buffer.ts'
import type { CachedBatch } from './tail-cache.ts'
import type { LogConfig } from '../log-config.ts'

/** One write takes at most this: it may hold up the event loop, 0.3 to 3 ms per MiB on pages that are new. */
const WRITE_BYTES_MAX = 2 ** 20

/** Written bytes that may wait for a sync that is due: keeps a disk of 2 GB/s busy at 10 ms per sync. */
const UNSYNCED_BYTES_MAX = 64 * 2 ** 20

/** Ms between two looks for a file handle. */
const NO_DESCRIPTOR_PAUSE_MS = 250

export interface LogWriterHost {
  /** All below `endOffset` is with the operating system. */
  written(endOffset: number): void
  /** More records survive a power cut. */
  synced(): void
  /** There was no room to write or create. The writer has stopped; nothing at or above the written end counts. */
  noSpace(error: FileError): void
  /** The log is lost to this process. */
  failed(error: unknown): void
}

export interface LogWriterOptions {
  readonly directory: string
  readonly topicId: string
  /** Where batches go that must not keep their buffers alive. */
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
  /** Sync every write, not only on request. */
  #syncsWrites = false
  readonly #flushLimits: FlushLimits
  #state: State = 'open'
  readonly #queue = new Deque<CachedBatch>()
  /** Resolves when the write loop ends; null while none runs. */
  #writing: Promise<void> | null = null
  #isScheduled = false
  #syncing: Promise<void> | null = null
  #wantsSync = false
  /** Must settle before the next write: the epoch checkpoint that names the epoch of the batches. */
  #barrier: Promise<void> | null = null
  #writtenEndOffset: number
  #syncedEndOffset: number
  #syncTargetOffset = 0
  /** Segments with written bytes that are not synced, oldest first. */
  #unsyncedSegments: Segment[] = []
  /** The segment written to last, and those that were before it and are still open. */
  #active: Segment | null = null
  #closing: Segment[] = []
  #isDirectoryDirty = false
  /** Who waits for a write or a sync to get somewhere. On a busy log neither loop ends, so nobody waits for that. */
  #waiters: (() => void)[] = []
  /** Running totals in bytes, so that differences say what waits. */
  #enqueuedTotal = 0
  #writtenTotal = 0
  readonly #unsyncedBytes: UnsyncedBytes
  /** Syncs that have begun, and the number of the last one that has synced its segments. */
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

  /** Whether to sync what is written would make a burst wait for the disk. */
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
    // A stopped writer is being truncated, which syncs what remains.
    if (!this.isOpen() || this.#unsyncedSegments.length === 0) return
    if (this.#awaitsSync()) this.#requestSync()
    else this.#flushLimits.startTimer()
  }

  /** Takes a batch; it is written at the end of this turn, together with all that comes until then. */
  enqueue(batch: CachedBatch): void {
    this.#queue.push(batch)
    this.#enqueuedTotal += batch.size
    if (this.#writing !== null || this.#isScheduled) return
    this.#isScheduled = true
    this.#clock.endOfTurn(this.#writeScheduled)
  }

  /** Makes the next write wait for `ready`. A rejection counts as a failed write. */
  writeAfter(ready: Promise<void>): void {
    const before = this.#barrier
    const barrier = before === null ? ready : before.then(() => ready)
    barrier.catch(() => undefined) // seen by the write that waits for it, or by whoever made it
    ready.catch(() => undefined) // nobody looks at it when the one before failed
    this.#barrier = barrier
  }

  /** Resolves when all that was enqueued before the call is written, or the writer has stopped. */
  async drain(): Promise<void> {
    const total = this.#enqueuedTotal
    while (this.#state === 'open' && this.#writtenTotal < total) {
      if (this.#writing === null) this.#startWriting()
      await this.#nextProgress()
    }
  }

  /** Resolves when all below `endOffset` is synced, or the writer has stopped: compare `syncedEndOffset`. */
  async flushTo(endOffset: number): Promise<void> {
    while (this.#state === 'open' && this.#syncedEndOffset < endOffset) {
      if (this.#writtenEndOffset < endOffset) {
        if (this.#writing === null) this.#startWriting()
      } else if (this.#syncing === null || this.#syncTargetOffset < endOffset) this.#requestSync()
      await this.#nextProgress()
    }
  }

  /**
   * Lets go of the segments before `segment`, all of which are written. Not of those from it on: appends may have come there in the
   * meantime, and what is written beside the end of its handle would not be synced.
   */
  async closeSegmentsBefore(segment: Segment): Promise<void> {
    // One that has stopped is about to be cut, and may go on in the segment before.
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

  /** Resolves when no write and no sync is under way. Nothing new starts if nothing is enqueued. */
  async settle(): Promise<void> {
    while (this.#writing !== null || this.#syncing !== null) await Promise.all([this.#writing, this.#syncing])
  }

  /** Stops writing and forgets what is queued; a write under way goes on. */
  stop(): void {
    if (this.#state === 'open') this.#state = 'stopped'
    while (this.#queue.shift() !== undefined);
    this.#notifyWaiters()
  }

  /** The log ends at `endOffset` now: what was written or synced above it does not count any more. */
  truncate(endOffset: number, keeps: (segment: Segment) => boolean): void {
    this.#writtenEndOffset = Math.min(this.#writtenEndOffset, endOffset)
    this.#syncedEndOffset = Math.min(this.#syncedEndOffset, endOffset)
    this.#syncTargetOffset = Math.min(this.#syncTargetOffset, endOffset)
    this.#unsyncedSegments = this.#unsyncedSegments.filter(keeps)
    this.#closing = this.#closing.filter(keeps)
    if (this.#active !== null && !keeps(this.#active)) this.#active = null
  }

  /** After `stop` and `settle`: syncs what is written and kept, and the directory. @throws {FileError} */
  async syncRemaining(): Promise<void> {
    for (const segment of this.#unsyncedSegments) {
      await segment.appendFile?.sync()
      segment.needsSync = false
    }
    if (this.#isDirectoryDirty) await this.#files.syncDirectory(this.#directory)
  }

  /** Goes on after `stop`. @param endOffset - End of the log, all of it written and synced. */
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

  /** Stops for good. Resolves when no write and no sync is under way. */
  async close(): Promise<void> {
    this.stop()
    await this.settle()
    // A failure has taken the data directory offline, which leaves the entries for the next startup.
    await this.leaveJournal().catch(() => undefined)
    this.#flushLimits.cancelTimer()
    this.#unsyncedBytes.remove(this.#unsyncedBytes.bytes)
  }

  /** A method, so that the compiler does not take the state for unchanged by a wait. */
  isOpen(): boolean {
    return this.#state === 'open'
  }

  /** Resolves after the next write or sync, and when the writer stops. */
  #nextProgress(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  #notifyWaiters(): void {
    if (this.#waiters.length === 0) return
    const waiters = this.#waiters
    this.#waiters = []
    for (const resolve of waiters) resolve()
  }

  readonly #writeScheduled = (): void => {
    this.#isScheduled = false
    if (this.#writing === null && this.#state === 'open') this.#startWriting()
  }

  #startWriting(): void {
    this.#writing = this.#write().finally(() => {
      this.#writing = null
      // What came in between the loop's last look and here has no turn's end of its own.
      if (this.#queue.count > 0 && this.#state === 'open') this.#startWriting()
    })
  }

  async #write(): Promise<void> {
    try {
      while (this.#queue.count > 0 && this.#state === 'open') {
        if (this.#barrier !== null) {
          const barrier = this.#barrier
          await barrier
          if (this.#barrier === barrier) this.#barrier = null
          continue
        }
        if (this.#unsyncedBytes.bytes > UNSYNCED_BYTES_MAX && this.#isSyncDue()) {
          this.#requestSync()
          await this.#syncing
          continue
        }
        if (this.#queue.peek()!.segment !== this.#active && this.#hasJournaledWrites(Infinity)) {
          await this.syncJournaled()
          continue
        }
        await this.#writeOnce()
      }
    } catch (error) {
      this.#writeFailed(error)
    }
  }

  async #writeOnce(): Promise<void> {
    const segment = this.#queue.peek()!.segment
    const batches = this.#take(segment)
    const { chunks, bytes } = gather(batches, this.#tailBuffer)
    this.#space?.claim(segment.path, bytes)
    const file = segment.appendFile ?? (await this.#openSegment(segment))
    // Not before: of a file that could not be opened nothing is torn, and to undo that must not need to open it.
    segment.mayBeTorn = true
    const appending = file.append(chunks)
    // What is done is told in this turn: a follower then acknowledges with the fetch that this turn sends anyway.
    if (appending !== undefined) await appending
    segment.mayBeTorn = false
    segment.writtenBytes += bytes
    this.#writtenTotal += bytes
    this.#unsyncedBytes.add(bytes)
    this.#writtenEndOffset = batches.at(-1)!.endOffset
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
    else if (!this.#addToJournal(batches[0]!.baseOffset, chunks, bytes)) this.#requestSync()
    this.#notifyWaiters()
  }

  /** @returns False if the write needs a sync of the segment, as it does when that is new. */
  #addToJournal(baseOffset: number, chunks: readonly Uint8Array[], bytes: number): boolean {
    if (this.#journal === null || !this.#syncsWrites) return false
    if (this.#isDirectoryDirty || this.#closing.length > 0) return false
    return this.#journal.add(this.#member, baseOffset, this.#writtenEndOffset, chunks, bytes)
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
    const batches: CachedBatch[] = []
    let bytes = 0
    for (let batch = this.#queue.peek(); batch?.segment === segment; batch = this.#queue.peek()) {
      if (bytes > 0 && bytes + batch.size > WRITE_BYTES_MAX) break
      batches.push(batch)
      bytes += batch.size
      this.#queue.shift()
    }
    return batches
  }

  async #openSegment(segment: Segment): Promise<NonNullable<Segment['appendFile']>> {
    const isNew = segment.writtenBytes === 0
    const file = await this.#files.open(segment.path, 'append')
    if (isNew) this.#isDirectoryDirty = true
    segment.appendFile = file
    return file
  }

  #requestSync(): void {
    this.#wantsSync = true
    this.#syncing ??= this.#sync().finally(() => {
      this.#syncing = null
      if (this.#wantsSync && !this.hasFailed) this.#requestSync()
    })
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
    }
  }

  async #syncOnce(): Promise<void> {
    this.#syncTargetOffset = this.#writtenEndOffset
    const syncCount = ++this.#syncCount
    const syncingBytes = this.#unsyncedBytes.bytes
    const segments = this.#unsyncedSegments
    const closing = [...this.#closing]
    const isDirectoryDirty = this.#isDirectoryDirty
    // What is written from here on belongs to the next sync; a failure below makes the split of no account.
    this.#unsyncedSegments = []
    this.#isDirectoryDirty = false
    for (const segment of segments) segment.needsSync = false
    for (const segment of segments) await segment.appendFile?.sync()
    for (const segment of closing) await this.#closeSegment(segment)
    this.#closing = this.#closing.filter((segment) => !closing.includes(segment))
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
   * It takes a handle. If none is left nothing was tried, so this waits for one.
   *
   * @returns False if the writer has stopped meanwhile: who goes on with it calls `syncRemaining` first.
   */
  async #syncDirectory(): Promise<boolean> {
    for (;;) {
      try {
        await this.#files.syncDirectory(this.#directory)
        return true
      } catch (error) {
        if (!isResourceExhausted(error)) throw error
        await new Promise<void>((resolve) => this.#clock.after(NO_DESCRIPTOR_PAUSE_MS, resolve))
        if (this.isOpen()) continue
        this.#isDirectoryDirty = true
        return false
      }
    }
  }

  /**
   * A closed segment's indexes are made durable with it, so that no later start has to read it for them; if there is no room
   * now, by the checkpoint that would let the recovery point pass it. Until they are, it has its handle, and so is not deleted.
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
        'Cannot write the indexes of a closed segment; the recovery point advances when disk space is freed',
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
