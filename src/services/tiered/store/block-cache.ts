/**
 * The blocks that consumers are reading from the bucket, within a byte budget that includes downloads in progress.
 *
 * A fetch does not wait for a download: a later fetch finds the block here. So a block must survive until it is read, or many
 * readers would evict each other's blocks forever. It is therefore protected until it was read to its end or has been unused for a
 * while, and a download that does not fit is postponed. One block is always admitted.
 */
import type { Clock } from '../../../env/index.ts'
import type { Block, BlockLocation } from './segment-object.ts'

const PROTECTED_MS = 2000
/** The minimum size charged for an entry, which bounds the number of entries. */
const CHARGE_BYTES_MIN = 2 ** 14
/** Read-ahead pauses for this long after a read that a consumer waits for was postponed. */
const CONTENDED_MS = 100

export interface CachedBlock {
  readonly logId: string
  readonly location: BlockLocation
  /** The first offset that this entry serves. If it is below the block's base offset, the offsets in between have no records. */
  fromOffset: number
  /** The block, or null while it is being downloaded. */
  block: Block | null
  readonly loaded: Promise<Block>
  protectedUntilMs: number
  hasReadAhead: boolean
}

export class BlockCache {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #bytesMax: number
  /** All entries, least recently used first. */
  readonly #entries = new Set<CachedBlock>()
  readonly #byLog = new Map<string, Set<CachedBlock>>()
  #bytes = 0
  #contendedUntilMs = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>, bytesMax: number) {
    this.#clock = clock
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  find(logId: string, offset: number): CachedBlock | undefined {
    for (const entry of this.#byLog.get(logId) ?? [])
      if (entry.fromOffset <= offset && offset < entry.location.endOffset) return entry
    return undefined
  }

  /** Starts the download, unless the block is cached. @returns Null if there is no room now. */
  add(
    logId: string,
    offset: number,
    location: BlockLocation,
    download: () => Promise<Block>,
    isReadAhead: boolean,
  ): CachedBlock | null {
    const known = this.find(logId, location.baseOffset)
    if (known?.location.id === location.id) {
      known.fromOffset = Math.min(known.fromOffset, offset)
      return known
    }
    const nowMs = this.#clock.monotonicMs()
    if (isReadAhead && nowMs < this.#contendedUntilMs) return null
    if (!this.#makeRoom(chargeOf(location), nowMs)) {
      if (!isReadAhead) this.#contendedUntilMs = nowMs + CONTENDED_MS
      return null
    }
    const fromOffset = Math.min(offset, location.baseOffset)
    const unread = { block: null, protectedUntilMs: Infinity, hasReadAhead: false }
    const entry: CachedBlock = { ...unread, logId, location, fromOffset, loaded: download() }
    this.#entries.add(entry)
    this.#byLog.set(logId, (this.#byLog.get(logId) ?? new Set<CachedBlock>()).add(entry))
    this.#bytes += chargeOf(location)
    entry.loaded.then(
      (block) => {
        entry.block = block
        this.markUsed(entry, false)
      },
      () => this.#remove(entry),
    )
    return entry
  }

  markUsed(entry: CachedBlock, isFinished: boolean): void {
    entry.protectedUntilMs = isFinished ? 0 : this.#clock.monotonicMs() + PROTECTED_MS
    if (this.#entries.delete(entry)) this.#entries.add(entry)
  }

  #makeRoom(bytes: number, nowMs: number): boolean {
    for (const entry of this.#entries) {
      if (this.#bytes + bytes <= this.#bytesMax) break
      if (entry.protectedUntilMs <= nowMs) this.#remove(entry)
    }
    return this.#bytes + bytes <= this.#bytesMax || this.#entries.size === 0
  }

  #remove(entry: CachedBlock): void {
    if (!this.#entries.delete(entry)) return
    this.#bytes -= chargeOf(entry.location)
    const ofLog = this.#byLog.get(entry.logId)!
    ofLog.delete(entry)
    if (ofLog.size === 0) this.#byLog.delete(entry.logId)
  }
}

function chargeOf({ sizeBytes }: BlockLocation): number {
  return Math.max(CHARGE_BYTES_MIN, sizeBytes)
}
