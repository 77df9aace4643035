/** Measures a partition's lag in time: how long ago the copy last had everything that the source had. */

const SAMPLES_MAX = 64

export class LagClock {
  /** The source's end offsets that the copy has not reached, oldest first. */
  #samples: { readonly atMs: number; readonly endOffset: number }[] = []
  caughtUpMs: number | null
  readonly #startMs: number
  #timestampMs = -1

  /** All times are on the wall clock. */
  constructor(nowMs: number, caughtUpMs: number | null) {
    this.caughtUpMs = caughtUpMs
    this.#startMs = nowMs
  }

  /** Notes the timestamp of a copied record. Until the copy has caught up once, lag is estimated from it. */
  saw(timestampMs: number): void {
    this.#timestampMs = timestampMs
  }

  /** @param atMs - A time no later than when the source had that end offset. */
  sample(atMs: number, endOffset: number): void {
    if (this.#samples.at(-1)?.endOffset === endOffset) this.#samples.pop()
    // When the list is full, drop every second sample of the older half.
    if (this.#samples.length >= SAMPLES_MAX)
      this.#samples = this.#samples.filter((_, index) => index % 2 === 0 || index >= SAMPLES_MAX / 2)
    this.#samples.push({ atMs, endOffset })
  }

  reach(copiedEndOffset: number): void {
    while ((this.#samples[0]?.endOffset ?? Infinity) <= copiedEndOffset)
      this.caughtUpMs = this.#samples.shift()!.atMs
  }

  lagMs(nowMs: number): number {
    const sinceMs =
      this.caughtUpMs ?? (this.#timestampMs < 0 ? this.#startMs : Math.min(this.#startMs, this.#timestampMs))
    return Math.max(0, Math.round(nowMs - sinceMs))
  }
}
