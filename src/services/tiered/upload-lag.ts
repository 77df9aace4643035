/** How long the oldest committed record that is not in the bucket has waited, as seen by this leader. */
import type { Clock } from '../../env/index.ts'

const SAMPLES_MAX = 32

export class UploadLag {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** Samples in ascending order. The records that a sample adds, up to `endOffset`, were committed at about `atMs` or later. */
  #samples: { endOffset: number; readonly atMs: number }[] = []

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  get ageMs(): number {
    const [oldest] = this.#samples
    return oldest === undefined ? 0 : this.#clock.monotonicMs() - oldest.atMs
  }

  update(copiedEndOffset: number, highWatermark: number): void {
    if ((this.#samples[0]?.endOffset ?? Infinity) <= copiedEndOffset)
      this.#samples = this.#samples.filter(({ endOffset }) => endOffset > copiedEndOffset)
    const last = this.#samples.at(-1)
    if (highWatermark <= (last?.endOffset ?? copiedEndOffset)) return
    if (last !== undefined && this.#samples.length === SAMPLES_MAX) last.endOffset = highWatermark
    else this.#samples.push({ endOffset: highWatermark, atMs: this.#clock.monotonicMs() })
  }
}
