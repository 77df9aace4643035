/**
 * Validates the records of a produced batch, compressed or not, and converts them to the topic's codec. Synchronous and pure;
 * jobs and results are plain data, so that the broker can run large jobs on another thread.
 */
import { readConditions, type AppendConditions, type Placement } from './append-conditions.ts'
import { BATCH_HEADER_BYTES, codecId, type BatchHeader } from './batch-header.ts'
import { CodecSet } from './compression/codec-set.ts'
import type { CodecName } from './compression/codec.ts'
import { assertInteroperable, findInteroperableWindow } from './compression/interoperability.ts'
import { reject, type BatchRejection } from './produce-rejection.ts'
import { RecordError } from './record-error.ts'
import { INFLATED_BYTES_MAX } from './record-reader.ts'
import { walkRecords, type RecordRules } from './record-walk.ts'

export interface RecordsJob {
  /** The batch, which has passed `checkFraming` and `checkHeader`. It is not modified. */
  readonly batch: Uint8Array
  readonly header: BatchHeader
  readonly rules: RecordRules
  /** How to recompress the records, or null if the batch keeps its codec. */
  readonly recompression: Recompression | null
  /** The condition headers to read, as `CHECKS_*` bits. Default: none. */
  readonly checks?: number
  /**
   * The batch's partition and the topic's partition count, for checking that the keys hash to that partition. Absent if that is
   * not checked. @internal
   */
  readonly placement?: Placement | undefined
}

export interface Recompression {
  readonly codecId: number
  /** Undefined for a codec without levels. */
  readonly level: number | undefined
  /** `max.message.bytes`, which also applies to the result. */
  readonly batchBytesMax: number
}

export interface ValidRecords {
  readonly kind: 'valid'
  /** The largest record timestamp, at least -1. */
  readonly maxTimestamp: number
  readonly uncompressedBytes: number
  readonly recompressed: { readonly codecId: number; readonly block: Uint8Array } | null
  /** The window size that the batch's zstd frames must declare instead of their own. Unset if no correction is needed. @internal */
  readonly zstdWindowBytes?: number | undefined
  /** Set if the job has `checks` or a `placement`. */
  readonly conditions?: AppendConditions | undefined
}

export type RecordsResult = ValidRecords | BatchRejection

export class RecordsValidator {
  readonly #decoders = new CodecSet({ canWrite: false })
  readonly #encoders = new CodecSet()

  /** Whether the job's codecs are loaded. */
  isReady(job: RecordsJob): boolean {
    return this.#missingDecoder(job) === null && this.#missingEncoder(job) === null
  }

  /** Loads the job's codecs. @throws {RecordError} `RECORDS_CODEC_UNAVAILABLE`. */
  async load(job: RecordsJob): Promise<void> {
    const decoder = this.#missingDecoder(job)
    if (decoder !== null) await this.#decoders.load(decoder)
    const encoder = this.#missingEncoder(job)
    if (encoder !== null) await this.#encoders.load(encoder)
  }

  /** Runs a job whose codecs are loaded. The size limit is that of compaction and of consumers, so both can read the batch. */
  run(job: RecordsJob): RecordsResult {
    return (
      this.runWithin(job, INFLATED_BYTES_MAX) ??
      reject(
        'MESSAGE_TOO_LARGE',
        `it decompresses to more than ${INFLATED_BYTES_MAX} bytes. Send smaller batches`,
      )
    )
  }

  /** As `run`. @returns Null if the records decompress to more than `bytesMax`. */
  runWithin(
    { batch, header, rules, recompression, checks = 0, placement }: RecordsJob,
    bytesMax: number,
  ): RecordsResult | null {
    const decoder = this.#decoders.getFor(header.attributes)
    let bytes = batch
    let start = BATCH_HEADER_BYTES
    let zstdWindowBytes: number | undefined
    if (decoder !== null) {
      try {
        const block = batch.subarray(BATCH_HEADER_BYTES)
        // Decompress into the codec's shared buffer if possible. That is safe here, because the result keeps no view of these bytes.
        bytes = decoder.decompressBorrowed?.(block, bytesMax) ?? decoder.decompress(block, bytesMax)
        start = 0
        assertInteroperable(decoder.name, block)
        if (decoder.name === 'zstd') zstdWindowBytes = findInteroperableWindow(block, bytes.length)
      } catch (error) {
        if (!(error instanceof RecordError)) throw error
        // Return INVALID_RECORD rather than CORRUPT_MESSAGE, which clients retry: the valid CRC shows that the producer meant to
        // send these bytes.
        return error.code === 'RECORDS_TOO_LARGE' ? null : reject('INVALID_RECORD', error.message)
      }
    }
    const maxTimestamp = walkRecords(bytes, start, header, rules)
    if (typeof maxTimestamp !== 'number') return maxTimestamp
    const conditions =
      checks === 0 && placement === undefined
        ? undefined
        : readConditions(bytes, start, header.recordCount, checks, placement)
    if (conditions !== undefined && 'error' in conditions) return conditions
    const uncompressedBytes = bytes.length - start
    if (recompression === null)
      return {
        kind: 'valid',
        maxTimestamp,
        uncompressedBytes,
        recompressed: null,
        zstdWindowBytes,
        conditions,
      }

    if (uncompressedBytes > bytesMax) return null
    const records = bytes.subarray(start)
    const block =
      this.#encoders.getFor(recompression.codecId)?.compress(records, recompression.level) ?? records
    const size = BATCH_HEADER_BYTES + block.length
    if (size > recompression.batchBytesMax) {
      return reject(
        'MESSAGE_TOO_LARGE',
        `it has ${size} bytes with the topic's compression.type, and max.message.bytes is ${recompression.batchBytesMax}`,
      )
    }
    // Copy the block: it can be a view of a far larger buffer, all of which would be cloned between threads.
    const recompressed = { codecId: recompression.codecId, block: new Uint8Array(block) }
    return { kind: 'valid', maxTimestamp, uncompressedBytes, recompressed, conditions }
  }

  #missingDecoder({ header }: RecordsJob): CodecName | null {
    return this.#decoders.findMissing(codecId(header.attributes))
  }

  #missingEncoder({ recompression }: RecordsJob): CodecName | null {
    return recompression === null ? null : this.#encoders.findMissing(recompression.codecId)
  }
}
