/**
 * Runs file lookups (stat, list, open for reading, close) on the main thread while a broker starts or stops.
 *
 * A cached lookup takes microseconds, and a round trip through the thread pool several times that. A broker makes dozens
 * for each partition. While it serves clients, those that can wait for the disk use the pool. So do calls
 * that change a directory or sync, at any time: they can block for as long as the device does.
 */
import { DiskGauge } from './disk-gauge.ts'

/**
 * The longest time that lookups may block one event loop turn. Later lookups in that turn use the pool, so that timers and
 * signals are handled.
 */
const TURN_MS_MAX = 25
/**
 * A lookup's duration is multiplied by this factor before the `DiskGauge` records it. Lookups thus move to the thread pool at a
 * quarter of the usual threshold, because the pool's four threads can wait for the disk in parallel.
 */
const SLOWNESS = 4
/**
 * The duration of a file's first read is multiplied by this factor before its `DiskGauge` records it. A read thus counts as slow
 * from 50 µs, which only a read from the page cache can beat.
 */
const FIRST_READ_SLOWNESS = 40

export class InlineLookups {
  readonly #gauge = new DiskGauge()
  readonly #firstReads = new DiskGauge()
  /** The number of running `during` tasks. There can be several, because brokers may share a process. */
  #taskCount = 0
  /** When the first lookup of this event loop turn began. */
  #turnStartMs: number | null = null

  async during<T>(task: () => Promise<T>): Promise<T> {
    this.#taskCount++
    try {
      return await task()
    } finally {
      this.#taskCount--
    }
  }

  /** Runs a lookup, either inline or through the thread pool. The two functions must be equivalent. */
  run<T>(inline: () => T, pooled: () => Promise<T>): T | Promise<T> {
    return this.#taskCount === 0 ? pooled() : this.runCached(inline, pooled)
  }

  /**
   * Runs the first read of a file, on the main thread if such reads have been fast. They are timed separately from other reads: a
   * startup reads several small files for each partition, and if those are not cached, the thread pool can overlap waits that are
   * too short to make all reads count as slow.
   */
  firstRead<T>(bytes: number, inline: () => T, pooled: () => Promise<T>): T | Promise<T> {
    if (this.#taskCount === 0) return inline()
    if (!this.#firstReads.isFast) {
      this.#firstReads.recordAway(0, bytes)
      return pooled()
    }
    const startMs = performance.now()
    const result = inline()
    this.#firstReads.recordHere((performance.now() - startMs) * FIRST_READ_SLOWNESS, bytes)
    return result
  }

  /** As `run`, but inline even while the broker serves clients. For calls that need only an inode that was just used. */
  runCached<T>(inline: () => T, pooled: () => Promise<T>): T | Promise<T> {
    const startMs = performance.now()
    if (this.#turnStartMs === null) {
      this.#turnStartMs = startMs
      setImmediate(() => (this.#turnStartMs = null))
    }
    if (startMs - this.#turnStartMs > TURN_MS_MAX) return pooled()
    if (!this.#gauge.isFast)
      return pooled().finally(() => this.#gauge.recordAway(performance.now() - startMs, 0))
    try {
      return inline()
    } finally {
      this.#gauge.recordHere((performance.now() - startMs) * SLOWNESS, 0)
    }
  }
}
