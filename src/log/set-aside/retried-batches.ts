/**
 * Finds the set-aside files that are redundant because their producers resent all the batches, which the log now holds under a
 * later leader epoch.
 * Control plane.
 *
 * A retry can land at another offset, so batches are compared by producer, sequence and content. Every batch of a file needs its
 * own committed match. A batch that cannot be compared within the size limits counts as missing, so its file is reported and kept.
 *
 * Retention and compaction later remove the matches. The result is therefore stored beside the file, in `<its name>.retried`:
 *
 *   <leader epoch> <end offset>\n      of the last match, in decimal
 *
 * That file is written atomically. If it does not parse, or the log has been truncated below that offset, the search is repeated.
 */
import { SerialQueue } from '../../base/serial-queue.ts'
import { crc32c } from '../../bytes/crc32c.ts'
import { FileError, type FileSystem, type Logger } from '../../env/index.ts'
import { BATCH_HEADER_BYTES, isTransactional, readBatchHeader } from '../../records/batch-header.ts'
import { readMarkerAt } from '../../records/control-batch.ts'
import { RecordError } from '../../records/record-error.ts'
import { readCache, writeAtomically } from '../fs/atomic-file.ts'
import { LogError } from '../log-error.ts'
import type { LogSlice } from '../log-slice.ts'
import { scanBatches } from '../segment/batch-scan.ts'
import type { SetAsideFile } from './set-aside-store.ts'

const SUFFIX = '.retried'
const STORED_MATCH = /^(\d+) (\d+)\n$/
/**
 * The largest set-aside file that is compared. Producers retry only what they have in flight, so a larger file must hold other
 * records too.
 */
const FILE_BYTES_MAX = 64 * 2 ** 20
/** The most batches that are searched for at once, over all files. Each takes about 100 bytes of memory. */
const BATCHES_MAX = 100_000
/**
 * The most bytes of the log that are searched for resent copies of one set-aside file's batches. Producers retry soon after a
 * leader change, so the copies lie early in the search.
 */
const SEARCH_BYTES_MAX = 256 * 2 ** 20
/** The most bytes that one `find` call reads, because DescribeLogDirs waits for it. The next call continues the search. */
const CALL_BYTES_MAX = 64 * 2 ** 20
const READ_BYTES = 2 ** 20

export interface SearchedLog {
  readonly directory: string
  readonly logStartOffset: number
  epochEntries(): readonly { readonly epoch: number; readonly startOffset: number }[]
  read(start: number, end: number, bytesMax: number, atLeastOneBatch: boolean): LogSlice | Promise<LogSlice>
}

/** A log position, identified by its leader epoch and end offset. */
export interface EpochOffset {
  readonly leaderEpoch: number
  readonly endOffset: number
}

export interface Candidate {
  readonly file: SetAsideFile
  readonly log: SearchedLog
  readonly highWatermark: number
  /** Whether the log still contains the given position, and so has not been truncated below it. */
  readonly hasReached: (place: EpochOffset) => boolean
}

interface Ports {
  readonly files: FileSystem
  readonly logger: Logger
  /** Runs a write unless the data directory is closed or has failed. */
  readonly write: (task: () => Promise<void>) => Promise<void>
}

interface Search {
  /**
   * For each distinct batch of the set-aside file (keyed by `identityOf`), the number of copies not yet found in the log. Null if
   * the search was abandoned.
   */
  missing: Map<string, number> | null
  lastMatch: EpochOffset | null
  nextOffset: number
  readBytes: number
  isStored: boolean
}

export class RetriedBatches {
  readonly #ports: Ports
  /** The state of each search, by the path of its set-aside file. */
  readonly #searches = new Map<string, Search>()
  /** Serializes the `find` calls. It needs no limit, because its callers (requests and one periodic task) are already bounded. */
  readonly #queue = new SerialQueue(Infinity, true)
  #bytesLeft = 0

  constructor(ports: Ports) {
    this.#ports = ports
  }

  /** Searches each log for resent copies of its set-aside batches. @returns The paths of the set-aside files whose batches were all found. */
  async find(candidates: readonly Candidate[]): Promise<ReadonlySet<string>> {
    const found = new Set<string>()
    if (candidates.length === 0 && this.#searches.size === 0) return found
    await this.#queue.run(async () => {
      const paths = new Set(candidates.map(({ file }) => file.path))
      for (const path of this.#searches.keys())
        if (!paths.has(path)) await this.#attempt(path, () => this.#forget(path))
      this.#bytesLeft = CALL_BYTES_MAX
      for (const candidate of candidates) {
        const { path } = candidate.file
        await this.#attempt(path, async () => {
          const search = await this.#advance(candidate)
          if (search?.missing?.size !== 0) return
          found.add(path)
          if (!search.isStored) await this.#store(candidate, search)
        })
      }
    })
    return found
  }

  /** Runs `work` and only logs I/O and format errors. The file then still counts as not restored, and the next call tries again. */
  async #attempt(path: string, work: () => Promise<void>): Promise<void> {
    await work().catch((error: unknown) => {
      if (!(error instanceof FileError || error instanceof LogError || error instanceof RecordError))
        throw error
      this.#ports.logger.debug('Cannot compare a set-aside file with its log', {
        event: 'log.set_aside_comparison_failed',
        path,
        error,
      })
    })
  }

  async #forget(path: string): Promise<void> {
    const { files, write } = this.#ports
    const isStored = this.#searches.get(path)!.isStored
    this.#searches.delete(path)
    if (isStored && (await files.stat(path)) === null) await write(() => files.remove(path + SUFFIX))
  }

  async #store({ file, log }: Candidate, search: Search): Promise<void> {
    const { files, write } = this.#ports
    const { leaderEpoch, endOffset } = search.lastMatch!
    const name = file.path.slice(log.directory.length + 1) + SUFFIX
    const bytes = new TextEncoder().encode(`${leaderEpoch} ${endOffset}\n`)
    await write(() => writeAtomically(files, log.directory, name, bytes))
    search.isStored = true
  }

  async #advance(candidate: Candidate): Promise<Search | null> {
    const { file, log, highWatermark, hasReached } = candidate
    const isValid = ({ lastMatch }: Search): boolean => lastMatch === null || hasReached(lastMatch)
    const known = this.#searches.get(file.path)
    const search = known !== undefined && isValid(known) ? known : await this.#begin(candidate)
    if (search === null) return null
    this.#searches.set(file.path, search)
    while (search.missing !== null && search.missing.size > 0 && this.#bytesLeft > 0) {
      const offset = Math.max(search.nextOffset, log.logStartOffset)
      if (offset >= highWatermark) break
      const slice = await log.read(offset, highWatermark, READ_BYTES, true)
      if (slice.bytes === 0) break
      for (const chunk of slice.chunks) match(search, search.missing, chunk)
      search.nextOffset = slice.endOffset
      search.readBytes += slice.bytes
      this.#bytesLeft -= slice.bytes
      if (search.missing.size > 0 && search.readBytes >= SEARCH_BYTES_MAX) search.missing = null
    }
    // The log may have been truncated during a read.
    return isValid(search) ? search : null
  }

  /** Starts a search, or loads its stored result. @returns Null if the search has to wait for a later call. */
  async #begin({ file, log, hasReached }: Candidate): Promise<Search | null> {
    const fresh = { lastMatch: null, nextOffset: 0, readBytes: 0, isStored: false }
    const bytes = await readCache(this.#ports.files, file.path + SUFFIX)
    const stored = STORED_MATCH.exec(new TextDecoder().decode(bytes ?? undefined))
    const lastMatch =
      stored === null ? null : { leaderEpoch: Number(stored[1]), endOffset: Number(stored[2]) }
    if (lastMatch !== null && hasReached(lastMatch))
      return { ...fresh, missing: new Map(), lastMatch, isStored: true }
    const later = log.epochEntries().find(({ epoch }) => epoch > file.leaderEpoch)
    // Postpone the search if the log has no later leader epoch yet, so that no batch can have been resent, or if this call's read
    // budget is used up.
    if (later === undefined || this.#bytesLeft <= 0) return null
    const nextOffset = Math.min(file.startOffset, later.startOffset)
    return { ...fresh, missing: await this.#readBatches(file), nextOffset }
  }

  /** Counts the file's batches by identity. @returns Null if the file is too large, or if some of its records may be missing or damaged. */
  async #readBatches(file: SetAsideFile): Promise<Map<string, number> | null> {
    if (file.bytes > FILE_BYTES_MAX) return null
    this.#bytesLeft -= file.bytes
    const usedCount = [...this.#searches.values()].reduce((sum, { missing }) => sum + (missing?.size ?? 0), 0)
    const batches = new Map<string, number>()
    let endOffset = 0
    const handle = await this.#ports.files.open(file.path, 'read')
    const range = { startPosition: 0, endPosition: file.bytes, verifies: true }
    const { position, fault } = await scanBatches(handle, range, (bytes, at) => {
      if (usedCount + batches.size >= BATCHES_MAX) return false
      const { baseOffset, lastOffsetDelta, recordCount } = readBatchHeader(bytes, at)
      endOffset = baseOffset + lastOffsetDelta + 1
      if (recordCount === 0) return true
      const identity = identityOf(bytes, at)
      batches.set(identity, (batches.get(identity) ?? 0) + 1)
      return true
    }).finally(() => handle.close())
    const isWhole = fault === null && position === file.bytes && endOffset >= file.endOffset
    return isWhole && batches.size > 0 ? batches : null
  }
}

function match(search: Search, missing: Map<string, number>, chunk: Uint8Array): void {
  for (let position = 0; position < chunk.length;) {
    const { baseOffset, lastOffsetDelta, leaderEpoch, batchSize } = readBatchHeader(chunk, position)
    const identity = identityOf(chunk, position)
    const count = missing.get(identity)
    position += batchSize
    if (count === undefined) continue
    if (count > 1) missing.set(identity, count - 1)
    else missing.delete(identity)
    search.lastMatch = { leaderEpoch, endOffset: baseOffset + lastOffsetDelta + 1 }
  }
}

/**
 * A key that is equal for a batch and its retry. It omits what the leader assigns: the offset, the epoch and the append time. A
 * marker is identified only by producer and outcome, because a coordinator builds a new marker when it retries.
 */
function identityOf(bytes: Uint8Array, position: number): string {
  const header = readBatchHeader(bytes, position)
  const producer = [header.producerId, header.producerEpoch]
  const marker = readMarkerAt(bytes, position)
  if (marker !== null) return [...producer, marker.verdict].join()
  const { baseSequence, baseTimestamp, recordCount, batchSize, attributes } = header
  const checksum = crc32c(bytes, position + BATCH_HEADER_BYTES, position + batchSize)
  return [
    ...producer,
    baseSequence,
    isTransactional(attributes),
    baseTimestamp,
    recordCount,
    batchSize,
    checksum,
  ].join()
}
