/** The runs that streams have just read from the logs. A stream that follows closely takes them, and so joins the one ahead. Data plane. */
import { Deque } from '../../base/deque.ts'
import type { Position } from './event-id.ts'
import { isContinuedBy } from './runs.ts'
import type { History, Run } from './runs.ts'

const BYTES_MAX = 32 * 1024 * 1024
/** A search is linear. */
const RUNS_MAX = 1024
/** Longer than the spread of reconnections. It also limits how long a record is served after compaction has removed it. */
const AGE_MS_MAX = 5000
/** The objects of a record, beyond what its size counts. */
const EVENT_BYTES = 300

interface Entry {
  readonly history: History
  readonly bytes: number
  /** Monotonic. */
  readonly atMs: number
}

export class RunCache {
  readonly #runs = new Map<History, Run[]>()
  readonly #entries = new Deque<Entry>()
  /** Records are views of their fetch or their decompressed batch, which counts once and whole. */
  readonly #counted = new WeakSet<ArrayBufferLike>()
  #bytes = 0

  add(history: History, run: Run, nowMs: number): void {
    let bytes = run.size + run.events.length * EVENT_BYTES
    for (const { buffer } of run.events) {
      if (buffer === undefined || this.#counted.has(buffer)) continue
      this.#counted.add(buffer)
      bytes += buffer.byteLength
    }
    const runs = this.#runs.get(history) ?? []
    this.#runs.set(history, runs)
    runs.push(run)
    this.#entries.push({ history, bytes, atMs: nowMs })
    this.#bytes += bytes
    this.trim(nowMs)
  }

  /** @param isVerified - As for `isContinuedBy`. */
  find(history: History, position: Position, isVerified: boolean): Run | null {
    return this.#runs.get(history)?.findLast((run) => isContinuedBy(run, position, isVerified)) ?? null
  }

  trim(nowMs: number): void {
    const entries = this.#entries
    while (entries.count > 0) {
      if (this.#bytes <= BYTES_MAX && entries.count <= RUNS_MAX && nowMs - entries.peek()!.atMs < AGE_MS_MAX)
        return
      const { history, bytes } = entries.shift()!
      const runs = this.#runs.get(history)!
      runs.shift()
      if (runs.length === 0) this.#runs.delete(history)
      this.#bytes -= bytes
    }
  }
}
