/**
 * Defers a partition after one of its records has failed, and the error has ended the application's loop over the
 * consumer. In the next loop, the other partitions go first. Otherwise a record that always fails would end each new
 * loop at once, and the other partitions would hardly advance.
 *
 * Invariant: a partition is deferred only while another partition has work, and for at most `DEFERRAL_MS_MAX`.
 */

/** The length of the first deferral, in ms. It doubles with each further failure of the same record. */
const FIRST_DEFERRAL_MS = 1_000
const DEFERRAL_MS_MAX = 10_000

export class Deferral {
  isActive = false
  #offset: number | null = null
  #durationMs = 0
  /**
   * When the deferral ends, on the monotonic clock; null until the countdown starts. The countdown starts when the
   * application's next loop first checks the partition. Time between two loops does not count, because the other
   * partitions cannot advance during that time.
   */
  #endMs: number | null = null

  /** Starts a deferral, because the record at `offset` has ended a loop. */
  begin(offset: number): void {
    const isRepeated = offset === this.#offset
    this.#durationMs = isRepeated ? Math.min(DEFERRAL_MS_MAX, 2 * this.#durationMs) : FIRST_DEFERRAL_MS
    this.#offset = offset
    this.#endMs = null
    this.isActive = true
  }

  /** Returns when the deferral ends at the latest, on the monotonic clock. The first call starts the countdown. */
  endMs(nowMs: number): number {
    return (this.#endMs ??= nowMs + this.#durationMs)
  }
}
