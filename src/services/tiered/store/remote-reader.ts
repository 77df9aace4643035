/** Reads a tiered log by offset, through the block cache and with read-ahead. Data plane. */
import { sleep } from '../../../base/wait.ts'
import type { Clock } from '../../../env/index.ts'
import { ObjectStoreError } from '../../../env/object-store.ts'
import { emptySlice, type LogSlice } from '../../../log/log-slice.ts'
import { fillerBatch } from '../../../records/batch-filter.ts'
import { baseOffsetAt, batchSizeAt, lastOffsetAt } from '../../../records/batch-header.ts'
import { BlockCache, type CachedBlock } from './block-cache.ts'
import type { Manifests } from './manifests.ts'
import { Pacer } from './pacer.ts'
import { BLOCK_BYTES, locateBlocks, type Block, type BlockLocation } from './segment-object.ts'

const READ_AHEAD_BYTES = 3 * BLOCK_BYTES
const READ_AHEAD_BLOCKS_MAX = 16
/** How long a failure is cached, in ms, so that polling fetches do not repeat the request. */
const FAILURE_MS = 500
const ROOM_RETRY_MS = 20
const ROOM_WAIT_MS = 30_000
/** The most block loads in progress plus cached failures. A limit is needed because clients choose the offsets. */
const LOADS_MAX = 1024
const FILLER_OFFSETS_MAX = 2 ** 31 - 1

export interface RemoteSource {
  /** Identifies the partition. The directory alone does not, because a restore can continue a directory under another topic. */
  readonly logId: string
  readonly directory: string
  readonly manifest: string
  readonly endOffset: number
}

export interface ReaderOptions {
  readonly cacheBytes: number
  readonly bytesPerSecond: () => number
  /** Called when a download that a consumer waits for has ended. */
  readonly onLoaded: (source: RemoteSource, offset: number, error: ObjectStoreError | null) => void
}

type Load = Promise<LoadedBlock> | ObjectStoreError

interface LoadedBlock {
  readonly entry: CachedBlock
  readonly block: Block
}

export class RemoteReader {
  readonly cache: BlockCache
  downloadedBytes = 0
  readonly #clock: Clock
  readonly #manifests: Manifests
  readonly #options: ReaderOptions
  readonly #pacer: Pacer
  readonly #loads = new Map<string, Load>()

  constructor(clock: Clock, manifests: Manifests, options: ReaderOptions) {
    this.#clock = clock
    this.#manifests = manifests
    this.#options = options
    this.#pacer = new Pacer(clock, options.bytesPerSecond)
    this.cache = new BlockCache(clock, options.cacheBytes)
  }

  /** Reads record batches from a tiered log's copy, starting at `offset`. See `RemotePort`. @throws {ObjectStoreError} */
  read(
    source: RemoteSource,
    offset: number,
    bytesMax: number,
    atLeastOneBatch: boolean,
  ): LogSlice | Promise<LogSlice> {
    const serve = ({ entry, block }: LoadedBlock): LogSlice => {
      const slice = sliceOf(block, offset, bytesMax, atLeastOneBatch)
      this.cache.markUsed(entry, slice.endOffset >= entry.location.endOffset)
      if (!entry.hasReadAhead) void this.#readAhead(source, entry)
      return slice
    }
    const entry = this.cache.find(source.logId, offset)
    return entry?.block ? serve({ entry, block: entry.block }) : this.#load(source, offset).then(serve)
  }

  /** Starts to load the next block that has a record. @returns Null if it is cached. @throws {ObjectStoreError} */
  load(source: RemoteSource, startOffset: number): Promise<void> | null {
    for (let offset = startOffset; offset < source.endOffset;) {
      const entry = this.cache.find(source.logId, offset)
      if (!entry?.block) return this.#load(source, offset).then(() => undefined)
      if (entry.block.recordEndOffset > offset) break
      offset = entry.location.endOffset
    }
    return null
  }

  #load(source: RemoteSource, offset: number): Promise<LoadedBlock> {
    const id = `${source.logId}@${offset}`
    const known = this.#loads.get(id)
    if (known instanceof ObjectStoreError) throw known
    if (known !== undefined) return known
    if (this.#loads.size >= LOADS_MAX) throw busy()
    const loading = this.#download(source, offset)
    this.#loads.set(id, loading)
    loading.then(
      () => {
        this.#loads.delete(id)
        this.#options.onLoaded(source, offset, null)
      },
      (error: unknown) => {
        if (!(error instanceof ObjectStoreError)) return void this.#loads.delete(id)
        this.#loads.set(id, error)
        this.#clock.after(FAILURE_MS, () => this.#loads.delete(id))
        this.#options.onLoaded(source, offset, error)
      },
    )
    return loading
  }

  async #download(source: RemoteSource, offset: number): Promise<LoadedBlock> {
    const location = await this.#locate(source, offset)
    for (let waitedMs = 0; waitedMs < ROOM_WAIT_MS; waitedMs += ROOM_RETRY_MS) {
      const entry = this.cache.add(source.logId, offset, location, () => this.#readPaced(location), false)
      if (entry !== null) return { entry, block: await entry.loaded }
      await sleep(this.#clock, ROOM_RETRY_MS)
    }
    throw busy()
  }

  /** Downloads the next blocks in the background. Failures are ignored here, and surface when a consumer reaches the block. */
  async #readAhead(source: RemoteSource, current: CachedBlock): Promise<void> {
    current.hasReadAhead = true
    let offset = current.location.endOffset
    let bytes = 0
    for (let count = 0; count < READ_AHEAD_BLOCKS_MAX && bytes < READ_AHEAD_BYTES; count++) {
      if (offset >= source.endOffset) return
      const cached = this.cache.find(source.logId, offset)?.location
      const location = cached ?? (await this.#locate(source, offset).catch(() => null))
      if (location === null) return
      if (this.cache.add(source.logId, offset, location, () => this.#readPaced(location), true) === null)
        return
      bytes += location.sizeBytes
      offset = location.endOffset
    }
  }

  async #readPaced(location: BlockLocation): Promise<Block> {
    await this.#pacer.admit(location.sizeBytes)
    const block = await location.read()
    this.downloadedBytes += block.bytes.length
    return block
  }

  async #locate({ directory, manifest, endOffset }: RemoteSource, offset: number): Promise<BlockLocation> {
    const manifests = this.#manifests
    const segment = await manifests.find(directory, await manifests.read(directory, manifest), offset)
    if (segment === null) return gapAt(offset, Math.min(endOffset, offset + FILLER_OFFSETS_MAX))
    const blocks = await locateBlocks(manifests, directory, segment)
    return blocks.find((block) => block.endOffset > offset) ?? blocks.at(-1)!
  }
}

/**
 * Returns a block with a filler (an empty batch that covers offsets without records) for offsets that were never copied. Such
 * offsets occur at the end of a topic that was restored while its uploads were disabled.
 */
function gapAt(baseOffset: number, endOffset: number): BlockLocation {
  const block = { bytes: fillerBatch(baseOffset, endOffset, -1), recordEndOffset: 0, aborted: [] }
  const read = (): Promise<Block> => Promise.resolve(block)
  return { id: `gap-${baseOffset}`, baseOffset, endOffset, sizeBytes: 0, maxTimestampMs: -1, read }
}

function sliceOf(
  { bytes, aborted }: Block,
  offset: number,
  bytesMax: number,
  atLeastOneBatch: boolean,
): LogSlice {
  let start = 0
  while (start < bytes.length && lastOffsetAt(bytes, start) < offset) start += batchSizeAt(bytes, start)
  let end = start
  let endOffset = offset
  while (end < bytes.length) {
    const size = batchSizeAt(bytes, end)
    if (end - start + size > bytesMax && !(atLeastOneBatch && end === start)) break
    endOffset = lastOffsetAt(bytes, end) + 1
    end += size
  }
  if (end === start) return emptySlice(offset)
  return {
    chunks: [bytes.subarray(start, end)],
    bytes: end - start,
    startOffset: baseOffsetAt(bytes, start),
    endOffset,
    abortedTransactions: aborted.filter((each) => each.firstOffset < endOffset && each.lastOffset >= offset),
  }
}

function busy(): ObjectStoreError {
  return new ObjectStoreError(
    'STORE_UNAVAILABLE',
    'Cannot read from the bucket: too many reads are in progress. Raise remote.log.cache.bytes',
  )
}
