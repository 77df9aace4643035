/** The runs that streams have just read from the logs. A stream that follows closely takes them, and so joins the one ahead. Data plane. */
import { Deque } from '../../base/deque.ts'
import type { Position } from './event-id.ts'
import { containsPosition } from './record-chunks.ts'
import type { LogGeneration, RecordChunk } from './record-chunks.ts'

const BYTES_MAX = 32 * 1024 * 1024
/** A search is linear. */
const CHUNKS_MAX = 1024
/** Longer than the spread of reconnections. It also limits how long a record is served after compaction has removed it. */
const AGE_MS_MAX = 5000
/** The objects of a record, beyond what its size counts. */
const EVENT_BYTES = 300

interface Entry {
  readonly generation: LogGeneration
  readonly bytes: number
  /** Monotonic. */
  readonly atMs: number
}

export class ChunkCache {
  readonly #chunks = new Map<LogGeneration, RecordChunk[]>()
  readonly #entries = new Deque<Entry>()
  /** Records are views of their fetch or their decompressed batch, which counts once and whole. */
  readonly #counted = new WeakSet<ArrayBufferLike>()
  #bytes = 0

  add(generation: LogGeneration, chunk: RecordChunk, nowMs: number): void {
    let bytes = chunk.size + chunk.events.length * EVENT_BYTES
    for (const { buffer } of chunk.events) {
      if (buffer === undefined || this.#counted.has(buffer)) continue
      this.#counted.add(buffer)
      bytes += buffer.byteLength
    }
    const chunks = this.#chunks.get(generation) ?? []
    this.#chunks.set(generation, chunks)
    chunks.push(chunk)
    this.#entries.push({ generation, bytes, atMs: nowMs })
    this.#bytes += bytes
    this.trim(nowMs)
  }

  /** @param isVerified - As for `isContinuedBy`. */
  find(generation: LogGeneration, position: Position, isVerified: boolean): RecordChunk | null {
    return (
      this.#chunks.get(generation)?.findLast((chunk) => containsPosition(chunk, position, isVerified)) ?? null
    )
  }

  trim(nowMs: number): void {
    const entries = this.#entries
    while (entries.count > 0) {
      if (
        this.#bytes <= BYTES_MAX &&
        entries.count <= CHUNKS_MAX &&
        nowMs - entries.peek()!.atMs < AGE_MS_MAX
      )
        return
      const { generation, bytes } = entries.shift()!
      const chunks = this.#chunks.get(generation)!
      chunks.shift()
      if (chunks.length === 0) this.#chunks.delete(generation)
      this.#bytes -= bytes
    }
  }
}
