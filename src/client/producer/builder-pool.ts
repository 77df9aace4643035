/**
 * A pool of batch builders whose memory is reused. On some machines, touching new memory pages is the largest cost of
 * sending. Hot path.
 *
 * Invariant: memory returns to the pool only when nothing can read it any more. The caller of `give` must ensure that.
 */
import { BatchBuilder } from '../../records/batch-builder.ts'

/** The maximum memory that the pool keeps, in bytes. It is enough for the full batches in flight to a few brokers. */
const SPARE_BYTES_MAX = 16 * 1024 * 1024
/** The maximum number of builders that the pool keeps. It is enough for many small batches in flight, each in its own request. */
const SPARE_COUNT_MAX = 1024

export class BuilderPool {
  readonly #spare: BatchBuilder[] = []
  #spareBytes = 0
  readonly #initialBytes: number

  /** @param initialBytes - The capacity that a new builder allocates for its first record. */
  constructor(initialBytes: number) {
    this.#initialBytes = initialBytes
  }

  take(): BatchBuilder {
    const builder = this.#spare.pop()
    if (builder === undefined) return new BatchBuilder(this.#initialBytes)
    this.#spareBytes -= builder.capacity
    return builder
  }

  /**
   * Returns a builder to the pool.
   * @param batch - The batch that the builder sealed, if its memory can be reused. With null, only the builder's own memory is kept.
   */
  give(builder: BatchBuilder, batch: Uint8Array | null): void {
    if (batch !== null) builder.recycle(batch)
    const bytes = builder.capacity
    if (this.#spare.length >= SPARE_COUNT_MAX || this.#spareBytes + bytes > SPARE_BYTES_MAX) return
    this.#spareBytes += bytes
    this.#spare.push(builder)
  }
}
