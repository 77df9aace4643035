/**
 * The interface of a compression codec: synchronous functions that compress and decompress whole blocks, with a limit on the
 * decompressed size. A batch is at most a few megabytes, so whole blocks are simpler than streams and cost no more.
 */

/** Codecs by their id in the batch's attributes; id 0 is no codec. */
export const CODEC_NAMES = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const

export type CodecName = Exclude<(typeof CODEC_NAMES)[number], 'none'>

export interface Codec {
  readonly name: CodecName
  /** Bits 0 to 2 of the batch's attributes. */
  readonly id: number

  /**
   * Compresses a block into new memory.
   *
   * @param level - As Kafka's `compression.<codec>.level`, with the same default. Snappy has no levels.
   */
  compress(bytes: Uint8Array, level?: number): Uint8Array

  /**
   * Decompresses a block.
   *
   * @param sizeMax - The limit on the decompressed size. Memory use is at most this, plus
   *   the codec's window, whatever the input claims.
   * @throws {RecordError} `RECORDS_TOO_LARGE` past `sizeMax`; `RECORDS_COMPRESSED_MALFORMED` for input that
   *   is truncated, damaged or not of this codec.
   */
  decompress(bytes: Uint8Array, sizeMax: number): Uint8Array

  /** As `decompress`, but the result is valid only until the next call of any codec. @internal */
  decompressBorrowed?(bytes: Uint8Array, sizeMax: number): Uint8Array
}
