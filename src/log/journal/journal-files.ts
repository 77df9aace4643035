/**
 * The files of the journal: the one that takes writes, and retired ones that wait for their logs to sync.
 *
 * Invariants:
 * - A file is removed only after every log in it has synced its segment past its entries.
 * - Files are removed oldest first, each durably before the next: a revocation (an entry that cancels a log's earlier entries)
 *   must outlive the entries that it cancels.
 * - Nothing is appended to a file after a failed append.
 *
 * Data plane.
 */
import { sleep } from '../../base/wait.ts'
import type { Clock, FileSystem } from '../../env/index.ts'
import { isResourceExhausted } from '../fs/atomic-file.ts'
import { JOURNAL_SUFFIX, offsetFileName } from '../fs/file-names.ts'
import { forEachInParallel } from '../fs/parallel.ts'
import { JournalFile } from './journal-file.ts'
import type { JournalMember } from './journal-member.ts'

/**
 * The maximum number of concurrent segment syncs. Node's thread pool has four threads, and a commit must not
 * wait for a free one.
 */
const SYNCS_MAX = 2
/** How often a step is attempted when disk space or file descriptors run out. With `RETRY_MS` between attempts, that is 30 seconds. */
const ATTEMPTS_MAX = 120
const RETRY_MS = 250

export interface JournalFilesHost {
  readonly directory: string
  /** Whether the data directory may no longer be written. */
  isStopped(): boolean
  failed(error: unknown): void
}

export class JournalFiles {
  readonly #clock: Clock
  readonly #files: FileSystem
  readonly #host: JournalFilesHost
  /** All journal files, oldest first, including the current one. */
  readonly #all: JournalFile[] = []
  #current: JournalFile | null = null
  #sequence = 0
  #removals = Promise.resolve()

  constructor(ports: { readonly clock: Clock; readonly files: FileSystem }, host: JournalFilesHost) {
    this.#clock = ports.clock
    this.#files = ports.files
    this.#host = host
  }

  get current(): JournalFile | null {
    return this.#current
  }

  get count(): number {
    return this.#all.length
  }

  get weight(): number {
    let weight = 0
    for (const file of this.#all) weight += file.weight + file.paddingBytes
    return weight
  }

  /** Whether any journal file may hold entries of this log that would be replayed after a crash. */
  has(member: JournalMember): boolean {
    return this.#all.some(({ members }) => members.has(member))
  }

  revoked(member: JournalMember): void {
    for (const { members } of this.#all) members.delete(member)
  }

  /** Creates the current file, with a durable name. @throws {FileError} */
  async create(): Promise<JournalFile> {
    // The sequence number comes from the clock, so that it is not reused after a restart.
    const sequence = Math.max(this.#sequence + 1, Math.floor(this.#clock.wallTimeMs()))
    this.#sequence = sequence
    const path = `${this.#host.directory}/${offsetFileName(sequence, JOURNAL_SUFFIX)}`
    const handle = await this.#files.open(path, 'create')
    const file = new JournalFile(sequence, path, handle)
    this.#all.push(file)
    this.#current = file
    await this.#files.syncDirectory(this.#host.directory)
    return file
  }

  /**
   * Stops using the current file, which must be idle, and schedules its removal.
   *
   * @returns Resolves when all retired files are removed, or the journal has stopped.
   */
  retire(): Promise<void> {
    const file = this.#current
    this.#current = null
    if (file !== null) {
      this.#removals = this.#removals
        .then(() => this.#remove(file))
        .catch((error: unknown) => this.#host.failed(error))
    }
    return this.#removals
  }

  async #remove(file: JournalFile): Promise<void> {
    await file.handle.close()
    const sync = async ([member, endOffset]: [JournalMember, number]): Promise<void> => {
      if (!this.#host.isStopped()) await member.host.syncTo(endOffset)
    }
    await forEachInParallel([...file.members], sync, SYNCS_MAX)
    for (let attempt = 1; !this.#host.isStopped(); attempt++) {
      try {
        await this.#files.remove(file.path)
        await this.#files.syncDirectory(this.#host.directory)
        this.#all.shift()
        return
      } catch (error) {
        if (!isResourceExhausted(error) || attempt === ATTEMPTS_MAX) throw error
        await sleep(this.#clock, RETRY_MS)
      }
    }
  }
}
