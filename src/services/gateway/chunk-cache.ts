/**
 * A short-lived cache (about 5 s) of the records that lagging event streams have read from the logs. An event stream is
 * one client's HTTP response of server-sent events. Records are cached in chunks of about 32 KiB. Hot path.
 *
 * The cache lets streams converge. If stream B is slightly behind stream A, B finds A's chunks here and reaches A's
 * position. From then on, the two streams share their reads.
 */
import { Deque } from '../../base/deque.ts'
import type { Position } from './event-id.ts'
import { containsPosition, type LogGeneration, type RecordChunk } from './record-chunks.ts'

const BYTES_MAX = 32 * 1024 * 1024
/** The most chunks in the cache. The number is limited because a lookup is a linear search. */
const CHUNKS_MAX = 1024
/**
 * How long a chunk stays in the cache. Clients that are disconnected together reconnect within about 2 s
 * (`RETRY_SPREAD_MS`), so the last of them still finds the chunks that the first one read. The age also
 * limits how long a record is still served after compaction has removed it.
 */
const AGE_MS_MAX = 5000
/** The estimated memory of one record's objects, in addition to `RecordEvent.size`. */
const EVENT_BYTES = 300

interface Entry {
  readonly generation: LogGeneration
  readonly bytes: number
  /** When the chunk was added, on the monotonic clock. */
  readonly atMs: number
}

export class ChunkCache {
  readonly #chunks = new Map<LogGeneration, RecordChunk[]>()
  readonly #entries = new Deque<Entry>()
  /**
   * The buffers whose size has already been added to `#bytes`. A cached record is a view into a larger buffer (a fetch
   * response or a decompressed batch), and keeps all of that buffer in memory. So the whole buffer is counted, but only
   * for the first record that uses it.
   */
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

  /**
   * Finds a cached chunk that contains the position, or returns null.
   *
   * @param isVerified - True if a fetch from the position has just shown that the log was not truncated
   *   there. If false, the position's leader epoch must match the chunk's.
   */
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
