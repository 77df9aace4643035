/**
 * The write-ahead journal of a data directory: one sync makes the small writes of all its logs durable (group commit).
 *
 *   log A ─ write to its segment ─┐
 *   log B ─ write to its segment ─┼─► queue ─► append, sync ─► committed: A and B acknowledge
 *   log C ─ large write ─► syncs its own segment
 *
 * Reads never use the journal. Only startup does, to extend segments that lost their unsynced end: `journal-replay.ts`.
 *
 * Invariants (docs/development/decisions/0010-write-ahead-journal.md):
 * - An entry is a copy of bytes that were written to a segment, so the journal can reject or drop any entry: the log then syncs
 *   the segment. A full journal or a full disk costs speed only.
 * - A log's entries are durably revoked before it is truncated or deleted.
 * - A failed write or sync, other than for lack of space, stops the journal and leaves its files for the next startup (D4).
 * - The files, with their padding, and the queue together stay within `bytesMax`, apart from revocations and frame headers.
 *
 * Data plane: one copy per write, and no object that outlives it.
 */
import type { Clock, FileSystem, Logger } from '../../env/index.ts'
import { isResourceExhausted } from '../fs/atomic-file.ts'
import { LogError } from '../log-error.ts'
import { JournalCommit, weightOf } from './journal-commit.ts'
import type { JournalFile } from './journal-file.ts'
import { JournalFiles } from './journal-files.ts'
import type { FrameBuilder, JournalEntry } from './journal-format.ts'
import type { JournalMember } from './journal-member.ts'
import { WriteActivity } from './write-activity.ts'

/**
 * The largest write that the journal accepts; a larger write syncs its segment instead. At 64 KiB, writing the bytes twice
 * already costs about as much as the sync that it saves.
 */
const WRITE_BYTES_MAX = 128 * 2 ** 10
/** The number of 1 MiB frame buffers kept for reuse. Allocating them for each commit would trigger full garbage collections. */
const SPARE_FRAMES_MAX = 8
/**
 * The minimum size at which a journal file is retired. Retiring costs one sync per log, so the threshold grows by
 * `FILE_BYTES_PER_LOG` with each log in the file.
 */
const FILE_BYTES_MIN = 64 * 2 ** 20
const FILE_BYTES_PER_LOG = 512 * 2 ** 10
/**
 * The most padding that one commit appends. It is enough for hundreds of small commits, and small enough not
 * to delay the commit that writes it.
 */
const PADDING_BYTES_MAX = 256 * 2 ** 10
const PADDING_SHARE_MAX = 1 / 8
/**
 * Padded bytes are written twice, so a commit adds padding only if this many commits of its size would fit in
 * the padding.
 */
const PADDED_COMMITS_MIN = 8
/** How long the journal takes no entries after the disk was full. */
const NO_SPACE_PAUSE_MS = 5000

export interface JournalOptions {
  /** The limit on the total size of the journal's files. 0 disables the journal. */
  readonly bytesMax: number
  /** The journal is used while at least this many logs are being written to. */
  readonly activeLogsMin: number
}

/** The callbacks through which the journal reaches its data directory. */
export interface JournalOwner {
  readonly directory: string
  /**
   * Marks the directory as using a journal, so that older releases refuse to open it. Called before a file is created. @throws
   * {FileError}
   */
  announce(): Promise<void>
  /** Called when the journal has failed. The data directory must go offline. */
  failed(error: unknown): void
}

export class Journal {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #options: JournalOptions
  readonly #owner: JournalOwner
  readonly #files: JournalFiles
  readonly #activity = new WriteActivity()
  readonly #spareFrames: FrameBuilder[] = []
  /** The next commit, which takes new entries. */
  #queue = new JournalCommit(this.#spareFrames)
  #committing: JournalCommit | null = null
  /** How many bytes the entries that are not yet in a file count towards the size limit. */
  #queuedWeight = 0
  /** Resolves when the running commit ends; null while none runs. */
  #running: Promise<void> | null = null
  #isScheduled = false
  /**
   * Callbacks of pending `drain` calls. They are called once a commit has ended and has closed the current journal file to
   * further writes.
   */
  #drains: ((removed: Promise<void>) => void)[] = []
  /** Callbacks of logs that wait for the current commit to end before they revoke entries or write. */
  #waiting: (() => void)[] = []
  #pausedUntilMs = -Infinity
  #isStopped = false

  constructor(
    ports: { readonly clock: Clock; readonly files: FileSystem; readonly logger: Logger },
    options: JournalOptions,
    owner: JournalOwner,
  ) {
    this.#clock = ports.clock
    this.#logger = ports.logger
    this.#options = options
    this.#owner = owner
    this.#files = new JournalFiles(ports, {
      directory: owner.directory,
      isStopped: () => this.#isStopped,
      failed: (error) => this.#fail(error),
    })
  }

  /** Whether the data directory has failed or was abandoned. */
  get isStopped(): boolean {
    return this.#isStopped
  }

  /**
   * Queues a copy of a write that the log has made to its segment. `member` is notified when the entry is committed or dropped.
   *
   * @param chunks - Borrowed until this returns.
   * @returns False if the log must sync its segment instead.
   */
  add(
    member: JournalMember,
    baseOffset: number,
    endOffset: number,
    chunks: readonly Uint8Array[],
    size: number,
  ): boolean {
    if (size > WRITE_BYTES_MAX || this.#isStopped) return false
    const nowMs = this.#clock.monotonicMs()
    if (this.#activity.record(member, nowMs) < this.#options.activeLogsMin) return false
    if (nowMs < this.#pausedUntilMs) return false
    const entry = { owner: member.owner, baseOffset, endOffset, chunks, size }
    if (this.#files.weight + this.#queuedWeight + weightOf(entry) > this.#options.bytesMax) return false
    member.queued(baseOffset, endOffset, size)
    this.#enqueue(member, entry)
    return true
  }

  /**
   * Calls `task` when the commit in flight has ended, whatever its outcome, and before the next begins.
   *
   * @returns False if no commit is in flight; `task` is then not called.
   * @internal
   */
  afterCommit(task: () => void): boolean {
    if (this.#committing === null) return false
    this.#waiting.push(task)
    return true
  }

  /**
   * Cancels the log's journal entries, and resolves once none of them can be replayed. The log must have stopped writing and
   * synced its segment.
   *
   * @throws {LogError} `LOG_DIRECTORY_FAILED`.
   */
  async revoke(member: JournalMember): Promise<void> {
    while (!this.#isStopped && (member.queuedBytes > 0 || this.#files.has(member))) {
      if (this.#clock.monotonicMs() < this.#pausedUntilMs) {
        // The disk was full, so cancel the log's entries by removing the journal files, instead of writing an entry that cancels them.
        await this.drain()
      } else {
        const commit = this.#queue
        this.#enqueue(member, { owner: member.owner, baseOffset: 0, endOffset: 0, chunks: [], size: 0 })
        while (this.#isPending(commit)) await new Promise<void>((resolve) => this.#waiting.push(resolve))
      }
    }
    this.#assertRunning()
    member.revoked()
  }

  /** Resolves when the logs have synced all earlier entries and their files are removed, or the journal has stopped. */
  drain(): Promise<void> {
    if (this.#running === null && this.#queue.isEmpty) return this.#files.retire()
    return new Promise((resolve) => {
      this.#drains.push(resolve)
      this.#start()
    })
  }

  /** Frees the journal's disk space and rejects entries for a while. Call it when a log finds the disk full. */
  releaseSpace(): void {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.#clock.monotonicMs() + NO_SPACE_PAUSE_MS)
    void this.drain()
  }

  /** Takes no more entries, and removes all files. @throws {LogError} `LOG_DIRECTORY_FAILED` if it has stopped. */
  async close(): Promise<void> {
    this.#pausedUntilMs = Infinity
    await this.drain()
    this.#assertRunning()
  }

  /** Stops the journal without writing or removing anything more. Resolves when its files are closed. */
  stop(): Promise<void> {
    this.#isStopped = true
    return this.drain()
  }

  #isPending(commit: JournalCommit): boolean {
    return commit === this.#queue || commit === this.#committing
  }

  #takeQueue(): JournalCommit {
    const commit = this.#queue
    this.#queue = new JournalCommit(this.#spareFrames)
    return commit
  }

  #enqueue(member: JournalMember, entry: JournalEntry): void {
    this.#queue.add(member, entry)
    this.#queuedWeight += weightOf(entry)
    if (this.#running !== null || this.#isScheduled) return
    this.#isScheduled = true
    this.#clock.endOfTurn(this.#startScheduled)
  }

  readonly #startScheduled = (): void => {
    this.#isScheduled = false
    this.#start()
  }

  #start(): void {
    if (this.#running !== null || (this.#queue.isEmpty && this.#drains.length === 0)) return
    this.#running = this.#commitQueue().finally(() => {
      this.#running = null
      this.#start()
    })
  }

  /**
   * Writes and syncs the queued entries as one commit. This is also where the current file is retired (closed to further writes),
   * because no other code uses that file.
   */
  async #commitQueue(): Promise<void> {
    const commit = this.#takeQueue()
    const drains = this.#drains
    this.#drains = []
    this.#committing = commit
    try {
      if (!commit.isEmpty && !this.#isStopped) await this.#commit(commit)
    } catch (error) {
      if (isResourceExhausted(error)) this.#drop(commit, error)
      else this.#fail(error)
    }
    this.#committing = null
    if (drains.length > 0 || this.#isFileFull()) {
      const removed = this.#files.retire()
      for (const resolve of drains) resolve(removed)
    }
    for (const resolve of this.#waiting.splice(0)) resolve()
  }

  async #commit(commit: JournalCommit): Promise<void> {
    const file = this.#files.current ?? (await this.#createFile())
    file.weight += commit.weight
    this.#queuedWeight -= commit.weight
    commit.forEach((member, endOffset, size) => {
      if (size > 0) file.members.set(member, endOffset)
    })
    // The whole file is synced at this point, because every earlier commit ended with a sync.
    const syncedBytes = file.size
    for (const builder of commit.frames) {
      if (this.isStopped) return
      const frame = builder.seal(file.sequence, syncedBytes)
      const appending = file.write(frame)
      if (appending !== undefined) await appending
      // The builder can be reused only now, because the file borrows the frame until the append has
      // completed.
      if (this.#spareFrames.length < SPARE_FRAMES_MAX) this.#spareFrames.push(builder)
    }
    const paddingBytes = this.#paddingAfter(commit, file)
    if (paddingBytes > 0) await file.pad(paddingBytes)
    await file.handle.sync()
    if (this.isStopped) return
    commit.forEach((member, endOffset, size) => {
      if (size > 0) member.committed(endOffset, size)
      else this.#files.revoked(member)
    })
  }

  /** How many zeros to append to the file, so that the next commits overwrite them: see `journal-file.ts`. */
  #paddingAfter(commit: JournalCommit, file: JournalFile): number {
    const { bytesMax } = this.#options
    const bytes = Math.min(PADDING_BYTES_MAX, Math.floor(bytesMax * PADDING_SHARE_MAX))
    const smallBytes = bytes / PADDED_COMMITS_MIN
    if (file.paddingBytes >= smallBytes || commit.weight > smallBytes) return 0
    if (this.#isStopped || !file.supportsPadding) return 0
    return this.#files.weight + this.#queuedWeight + bytes <= bytesMax ? bytes : 0
  }

  async #createFile(): Promise<JournalFile> {
    await this.#owner.announce()
    return this.#files.create()
  }

  /**
   * Whether the current file should be retired. While an older file waits for its logs to sync, the current
   * file grows up to the journal's size limit instead of queuing more syncs.
   */
  #isFileFull(): boolean {
    const file = this.#files.current
    if (file === null || this.#files.count > 1) return false
    const bytes = Math.max(FILE_BYTES_MIN, file.members.size * FILE_BYTES_PER_LOG)
    return file.weight >= Math.min(bytes, this.#options.bytesMax / 2)
  }

  /**
   * Drops a commit that found no disk space or file descriptor, and the queued entries too. The file is
   * retired at once, because it may end in a torn frame that would hide later frames.
   */
  #drop(failed: JournalCommit, error: Error): void {
    this.#logger.warn(
      'Cannot write to the journal: no disk space or file descriptor is available; logs sync separately',
      {
        event: 'log.journal_no_space',
        error,
      },
    )
    const dropped = [failed, this.#takeQueue()]
    this.#queuedWeight = 0
    this.releaseSpace()
    void this.#files.retire()
    if (this.#isStopped) return
    for (const commit of dropped)
      commit.forEach((member, _endOffset, size) => {
        if (size > 0) member.dropped(size)
      })
  }

  #fail(error: unknown): void {
    if (this.#isStopped) return
    this.#isStopped = true
    this.#owner.failed(error)
  }

  #assertRunning(): void {
    if (!this.#isStopped) return
    const message = `Cannot update the journal of ${this.#owner.directory}: the data directory is offline`
    throw new LogError('LOG_DIRECTORY_FAILED', message)
  }
}
