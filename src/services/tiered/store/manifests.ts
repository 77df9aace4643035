/**
 * The manifest of a partition's copy lists its segment objects in offset order. The newest are in the manifest itself, and older
 * ones in pages, so that an upload rewrites little and a reader loads little. Both are immutable, and are cached within a budget.
 */
import type { ObjectStore } from '../../../env/object-store.ts'
import { OWN_TAG_FIRST } from '../../../protocol/schema/check.ts'
import {
  array,
  bool,
  int32,
  int64,
  message,
  string,
  struct,
  type Infer,
  type Message,
  type Shape,
} from '../../../protocol/schema/fields.ts'
import { logKey, type ObjectNames } from './layout.ts'
import { decodeObject, encodeObject, FORMAT } from './object-format.ts'
import type { Expiry } from '../../../base/expiry.ts'

export const PAGE_SEGMENTS = 256
const CACHE_BYTES = 2 ** 23
/** Decoded objects take about this many times their encoded size. */
const EXPANSION = 3
const ENTRY_BYTES = 400

const partShape = {
  name: string(),
  baseOffset: int64(),
  endOffset: int64(),
  sizeBytes: int64(), // the size of the record batches
  indexBytes: int32(), // the size of a segment's index, which follows the batches
  maxTimestampMs: int64(),
  retentionTimestampMs: int64(), // the largest timestamp, or the upload time if the timestamp is missing or in the future
}

/** A segment object, or a page with the totals of its segments. */
export type Part = Readonly<Infer<{ readonly shape: typeof partShape }>>

const PageObject = message('RemotePage', FORMAT, { segments: array(struct(partShape)) })
const ManifestObject = message('RemoteManifest', FORMAT, {
  timestampMs: int64(),
  isPartial: bool(), // true while a compacted log's copy, written in several steps, is still incomplete
  pages: array(struct(partShape)),
  segments: array(struct(partShape)),
  startedMs: int64({ tag: OWN_TAG_FIRST }), // when the copy of a compacted log last started over, or 0
})

export interface Manifest {
  readonly timestampMs: number
  readonly isPartial: boolean
  readonly pages: readonly Part[]
  readonly segments: readonly Part[]
  readonly startedMs: number
}

export const EMPTY_MANIFEST: Manifest = {
  timestampMs: 0,
  isPartial: false,
  pages: [],
  segments: [],
  startedMs: 0,
}

/** Reads, writes and caches manifests. All methods reject with `ObjectStoreError`. */
export class Manifests {
  readonly store: ObjectStore
  /** The cached objects by key, least recently used first. */
  readonly #cache = new Map<string, { readonly value: Promise<unknown>; bytes: number }>()
  #cachedBytes = 0

  constructor(store: ObjectStore) {
    this.store = store
  }

  async read(directory: string, name: string): Promise<Manifest> {
    return name === '' ? EMPTY_MANIFEST : this.cached(logKey(directory, name), ManifestObject)
  }

  /** Reads a manifest and its pages from the store, whatever the cache holds. */
  async readAfresh(directory: string, name: string): Promise<Part[]> {
    this.forget(logKey(directory, name))
    const manifest = await this.read(directory, name)
    for (const page of manifest.pages) this.forget(logKey(directory, page.name))
    const segments: Part[] = []
    for await (const segment of this.segments(directory, manifest, () => true)) segments.push(segment)
    return segments
  }

  /** The segments in order. @param isWanted - Also applied to pages, which are skipped unread if it is false. */
  async *segments(
    directory: string,
    manifest: Manifest,
    isWanted: (part: Part) => boolean,
  ): AsyncGenerator<Part> {
    for (const page of manifest.pages)
      if (isWanted(page)) yield* (await this.#page(directory, page)).filter(isWanted)
    yield* manifest.segments.filter(isWanted)
  }

  /** The segment that holds `offset`, or else the next one. */
  async find(directory: string, manifest: Manifest, offset: number): Promise<Part | null> {
    for await (const segment of this.segments(directory, manifest, ({ endOffset }) => endOffset > offset))
      return segment
    return null
  }

  /** The offset below which retention deletes the oldest segments, or 0. */
  async findExpiredEnd(
    directory: string,
    manifest: Manifest,
    { nowMs, retentionMs }: Expiry,
    excessBytes: number,
  ): Promise<number> {
    let endOffset = 0
    let excess = excessBytes
    const expires = (part: Part): boolean => {
      // Also use the largest timestamp once it is in the past: it may have seemed to be in the future only by the uploader's clock.
      const timestampMs = Math.max(
        part.retentionTimestampMs,
        part.maxTimestampMs <= nowMs ? part.maxTimestampMs : -1,
      )
      if (timestampMs >= nowMs - retentionMs && excess < part.sizeBytes) return false
      excess -= part.sizeBytes
      endOffset = part.endOffset
      return true
    }
    for (const page of manifest.pages) {
      if (page.maxTimestampMs <= nowMs && expires(page)) continue
      if (!(await this.#page(directory, page)).every(expires)) return endOffset
    }
    manifest.segments.every(expires)
    return endOffset
  }

  /** Stores `manifest` without the segments below `startOffset`, and moves full pages out of it. */
  async write(
    names: ObjectNames,
    manifest: Manifest,
    startOffset: number,
  ): Promise<{ readonly name: string; readonly manifest: Manifest }> {
    const isKept = ({ endOffset }: Part): boolean => endOffset > startOffset
    const pages = manifest.pages.filter(isKept)
    const segments = manifest.segments.filter(isKept)
    if (pages[0] !== undefined && pages[0].baseOffset < startOffset) {
      const first = await this.#page(names.directory, pages[0])
      if (!first.every(isKept)) pages[0] = await this.#writePage(names, first.filter(isKept))
    }
    while (segments.length >= PAGE_SEGMENTS)
      pages.push(await this.#writePage(names, segments.splice(0, PAGE_SEGMENTS)))
    const name = names.index('manifest')
    const written = { ...manifest, pages, segments }
    const bytes = encodeObject(ManifestObject, written)
    const key = logKey(names.directory, name)
    await this.store.put(key, [bytes])
    this.#cache.set(key, { value: Promise.resolve(written), bytes: 0 })
    this.#charge(key, bytes.length)
    return { name, manifest: written }
  }

  /** Reads an object, or a range of it, through the cache. Concurrent readers share the request. */
  cached<S extends Shape>(
    key: string,
    schema: Message<S>,
    range?: { readonly position: number; readonly length: number },
  ): Promise<Infer<Message<S>>> {
    const entry = this.#cache.get(key) ?? {
      bytes: 0,
      value: this.store.get(key, range).then((bytes) => {
        const value = decodeObject(schema, bytes, `${this.store.url}/${key}`)
        this.#charge(key, bytes.length)
        return value
      }),
    }
    if (!this.#cache.delete(key)) entry.value.catch(() => this.forget(key))
    this.#cache.set(key, entry)
    return entry.value as Promise<Infer<Message<S>>>
  }

  forget(key: string): void {
    this.#cachedBytes -= this.#cache.get(key)?.bytes ?? 0
    this.#cache.delete(key)
  }

  #charge(key: string, encodedBytes: number): void {
    const entry = this.#cache.get(key)
    if (entry === undefined || entry.bytes > 0) return
    entry.bytes = ENTRY_BYTES + EXPANSION * encodedBytes
    this.#cachedBytes += entry.bytes
    for (const oldest of this.#cache.keys()) {
      if (this.#cachedBytes <= CACHE_BYTES) break
      this.forget(oldest)
    }
  }

  async #page(directory: string, page: Part): Promise<readonly Part[]> {
    return (await this.cached(logKey(directory, page.name), PageObject)).segments
  }

  async #writePage(names: ObjectNames, segments: readonly Part[]): Promise<Part> {
    const name = names.index('page')
    await this.store.put(logKey(names.directory, name), [encodeObject(PageObject, { segments })])
    return { ...totalOf(segments), name }
  }
}

/** The totals of consecutive parts. */
export function totalOf(parts: readonly Part[]): Part {
  const largest = (field: 'maxTimestampMs' | 'retentionTimestampMs'): number =>
    parts.reduce((max, part) => Math.max(max, part[field]), -1)
  return {
    name: '',
    baseOffset: parts[0]?.baseOffset ?? 0,
    endOffset: parts.at(-1)?.endOffset ?? 0,
    sizeBytes: parts.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    indexBytes: 0,
    maxTimestampMs: largest('maxTimestampMs'),
    retentionTimestampMs: largest('retentionTimestampMs'),
  }
}

export function partsOf({ pages, segments }: Manifest): Part[] {
  return [...pages, ...segments]
}
