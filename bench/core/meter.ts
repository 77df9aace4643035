/** Counts what one measurement moved: records, bytes of values, latencies, and bytes over time. Data plane. */
import { Histogram, type HistogramData } from './histogram.ts'

/** A finished measurement. It can cross processes. */
export interface Reading {
  readonly records: number
  readonly bytes: number
  readonly elapsedMs: number
  /** CPU time of this process, all threads. */
  readonly cpuMs: number
  /** Null if no latency was recorded. */
  readonly latency: HistogramData | null
  /** Bytes in consecutive intervals. The last interval ends at `elapsedMs` and may be shorter. */
  readonly timeline: { readonly intervalMs: number; readonly bytes: readonly number[] }
}

const FIRST_INTERVAL_MS = 250
/** Beyond this, neighbouring intervals are merged, so that a run of any length has a bounded timeline. */
const INTERVALS_MAX = 240

export class Meter {
  readonly latency = new Histogram()
  #records = 0
  #bytes = 0
  #startMs = performance.now()
  #cpuStart = process.cpuUsage()
  #intervalMs = FIRST_INTERVAL_MS
  #intervals: number[] = []

  get records(): number {
    return this.#records
  }

  get bytes(): number {
    return this.#bytes
  }

  get elapsedMs(): number {
    return Math.max(0, performance.now() - this.#startMs)
  }

  /** Excludes the preparation so far. Call it before the first `add`. @param startMs - On the clock of `performance.now()`. */
  start(startMs = performance.now()): void {
    this.#startMs = startMs
    this.#cpuStart = process.cpuUsage()
  }

  /** @param sinceMs - When the records were sent or due, if their latency counts. */
  add(records: number, bytes: number, sinceMs: number | null = null): void {
    const nowMs = performance.now()
    this.#records += records
    this.#bytes += bytes
    if (sinceMs !== null) this.latency.recordMs(Math.max(0, nowMs - sinceMs), records)
    const index = this.#intervalAt(nowMs - this.#startMs)
    this.#intervals[index]! += bytes
  }

  read(): Reading {
    const { elapsedMs } = this
    const { user, system } = process.cpuUsage(this.#cpuStart)
    this.#intervalAt(elapsedMs)
    return {
      records: this.#records,
      bytes: this.#bytes,
      elapsedMs,
      cpuMs: (user + system) / 1e3,
      latency: this.latency.count === 0 ? null : this.latency.toData(),
      timeline: { intervalMs: this.#intervalMs, bytes: [...this.#intervals] },
    }
  }

  /** Extends the timeline to `elapsedMs`. @returns The index of its interval. */
  #intervalAt(elapsedMs: number): number {
    while (elapsedMs >= INTERVALS_MAX * this.#intervalMs) {
      const fine = this.#intervals
      this.#intervals = Array.from(
        { length: Math.ceil(fine.length / 2) },
        (_, index) => fine[2 * index]! + (fine[2 * index + 1] ?? 0),
      )
      this.#intervalMs *= 2
    }
    const index = Math.max(0, Math.floor(elapsedMs / this.#intervalMs))
    while (this.#intervals.length <= index) this.#intervals.push(0)
    return index
  }
}
