/**
 * Decides where and when the records of a produced batch are validated, so that compression cannot stall the event loop.
 *
 *   uncompressed        at once
 *   small, compressed   on the event loop, which is released after every `SLICE_BYTES` of work
 *   large, or slow      on the worker thread, one job at a time
 *
 * A connection has one job at a time (append-order.ts), so the queues serve connections in turn. Without a worker thread, as
 * in the simulator, the worker's jobs run from a timer of the injected clock, which is deterministic.
 */
import { SerialQueue } from '../../base/serial-queue.ts'
import { sleep } from '../../base/wait.ts'
import type { Env } from '../../env/index.ts'
import { BATCH_HEADER_BYTES, codecId } from '../../records/batch-header.ts'
import { CODEC_NAMES } from '../../records/compression/codec.ts'
import { LZ4_FAST_LEVEL } from '../../records/compression/lz4.ts'
import { RecordsValidator, type RecordsJob, type RecordsResult } from '../../records/produced-records.ts'
import { ByteBudget } from '../../rpc/byte-budget.ts'

/** The size of the largest compressed batch whose validation is attempted on the event loop. */
const INLINE_BYTES_MAX = 128 * 1024
/** The uncompressed bytes to validate before yielding the event loop. They take a few milliseconds. */
const SLICE_BYTES = 1024 * 1024
/** The fixed cost of starting a decoder, expressed in bytes. */
const SETUP_BYTES = 4096
/** The limit on the total bytes that recompression has added to unacknowledged batches. The request budget does not count these bytes. */
const GROWTH_BYTES_MAX = 16 * 1024 * 1024
const WORKER_RETRY_MS = 60_000

type Ports = Pick<Env, 'clock' | 'logger' | 'recordsWorker'>

export class ValidationScheduler {
  readonly #ports: Ports
  readonly #validator = new RecordsValidator()
  readonly #inlineQueue = new SerialQueue(Infinity)
  readonly #workerQueue = new SerialQueue(Infinity)
  readonly #recompressionQueue = new SerialQueue(Infinity)
  readonly #growth = new ByteBudget(GROWTH_BYTES_MAX)
  #sliceBytes = 0
  #workerRetryAtMs = -Infinity

  constructor(ports: Ports) {
    this.#ports = ports
  }

  /** Validates a batch. Once the batch is acknowledged or rejected, the caller must call `release(growthOf(job, result))`. */
  validate(job: RecordsJob): RecordsResult | Promise<RecordsResult> {
    if (job.recompression !== null) return this.#recompressionQueue.run(() => this.#recompress(job))
    return codecId(job.header.attributes) === 0 ? this.#validator.run(job) : this.#schedule(job)
  }

  release(growthBytes: number): void {
    this.#growth.release(growthBytes)
  }

  async #recompress(job: RecordsJob): Promise<RecordsResult> {
    if (this.#growth.isExhausted) await new Promise<void>((resolve) => this.#growth.whenAvailable(resolve))
    const result = await this.#schedule(job)
    this.#growth.take(growthOf(job, result))
    return result
  }

  #schedule(job: RecordsJob): RecordsResult | Promise<RecordsResult> {
    if (job.batch.length > INLINE_BYTES_MAX || hasSlowEncoder(job)) return this.#runOnWorker(job)
    if (this.#inlineQueue.depth === 0 && this.#sliceBytes < SLICE_BYTES && this.#validator.isReady(job)) {
      return this.#tryInline(job) ?? this.#runOnWorker(job)
    }
    const tried = this.#inlineQueue.run(async () => {
      await this.#validator.load(job)
      if (this.#sliceBytes >= SLICE_BYTES) await this.#yield()
      return this.#tryInline(job)
    })
    return tried.then((result) => result ?? this.#runOnWorker(job))
  }

  /** @returns Null if the batch turns out to be large. */
  #tryInline(job: RecordsJob): RecordsResult | null {
    const result = this.#validator.runWithin(job, SLICE_BYTES)
    const outputBytes = result?.kind === 'valid' ? result.uncompressedBytes / speedOf(job) : SLICE_BYTES
    // Reset the count of validated bytes at the next event-loop turn. Bytes counted in earlier turns would otherwise make
    // validation yield in the middle of a request, which splits its appends and costs an extra sync and replica fetch.
    if (this.#sliceBytes === 0) this.#ports.clock.nextTurn?.(this.#endSlice)
    this.#sliceBytes += SETUP_BYTES + job.batch.length + outputBytes
    return result
  }

  #runOnWorker(job: RecordsJob): Promise<RecordsResult> {
    const { clock, logger, recordsWorker } = this.#ports
    return this.#workerQueue.run(async () => {
      if (recordsWorker !== undefined && clock.monotonicMs() >= this.#workerRetryAtMs) {
        try {
          // Copy the batch first: sending a view to the worker would clone the whole request's buffer.
          return (await recordsWorker.run({ ...job, batch: new Uint8Array(job.batch) })) as RecordsResult
        } catch (error) {
          this.#workerRetryAtMs = clock.monotonicMs() + WORKER_RETRY_MS
          logger.warn('Cannot use the worker thread; large compressed batches will delay other requests', {
            event: 'broker.records_worker_failed',
            error: error as Error,
          })
        }
      }
      await this.#validator.load(job)
      await this.#yield()
      return this.#validator.run(job)
    })
  }

  /** Yields the event loop. It uses a timer, because `endOfTurn` can run again before any I/O is polled. */
  async #yield(): Promise<void> {
    await sleep(this.#ports.clock, 0)
    this.#endSlice()
  }

  readonly #endSlice = (): void => {
    this.#sliceBytes = 0
  }
}

/** Bytes by which recompression made the batch larger. */
export function growthOf(job: RecordsJob, result: RecordsResult): number {
  if (result.kind === 'invalid' || result.recompressed === null) return 0
  return Math.max(0, BATCH_HEADER_BYTES + result.recompressed.block.length - job.batch.length)
}

/**
 * How fast a batch is validated, as a multiple of the speed for gzip or recompression. A faster codec may validate more bytes
 * before it yields the event loop. Fewer yields are better, because each splits a request's appends and costs an extra sync.
 */
function speedOf({ header, recompression }: RecordsJob): number {
  const codec = CODEC_NAMES[codecId(header.attributes)]
  return recompression === null && codec !== 'gzip' ? 4 : 1
}

function hasSlowEncoder({ recompression }: RecordsJob): boolean {
  if (recompression === null) return false
  const codec = CODEC_NAMES[recompression.codecId]
  return codec === 'gzip' || codec === 'zstd' || (codec === 'lz4' && recompression.level !== LZ4_FAST_LEVEL)
}
