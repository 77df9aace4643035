/**
 * Checks that other Kafka clients can decode a compressed block. Our decoders accept more than theirs, and a broker must not
 * store a block that their consumers could not read past.
 */
import { malformed } from './bounded-output.ts'
import type { CodecName } from './codec.ts'
import { isSingleIndependentFrame } from './lz4.ts'
import { measureZstd, WINDOW_BYTES_MAX } from './zstd-frames.ts'

/**
 * Throws if other Kafka clients could not decode the block. @param block - Must have decompressed without error. @throws
 * {RecordError} `RECORDS_COMPRESSED_MALFORMED`.
 */
export function assertInteroperable(codec: CodecName, block: Uint8Array): void {
  if (codec === 'lz4' && !isSingleIndependentFrame(block)) {
    throw malformed('lz4', 'Kafka requires one frame of independent blocks')
  }
}

/**
 * The window that zstd frames must declare when they are stored, or undefined if their own windows will do.
 *
 * Our decoders read a match from anywhere in the content. A streaming decoder, such as the Java client's, keeps only the window,
 * and accepts none above 128 MiB. Finding out whether a frame keeps to its window would take a second decode, so a window that is
 * smaller than the content is always enlarged.
 *
 * @param frames - Have decompressed to `contentBytes` without error.
 * @throws {RecordError} `RECORDS_COMPRESSED_MALFORMED`.
 */
export function findInteroperableWindow(frames: Uint8Array, contentBytes: number): number | undefined {
  const { windowBytes, largestWindowBytes, largestBlockBytes, hasOversizedBlock } = measureZstd(frames)
  if (hasOversizedBlock) throw malformed('zstd', 'a block is larger than the content of its frame')
  const neededBytes = Math.max(contentBytes, largestBlockBytes)
  return windowBytes < neededBytes || largestWindowBytes > WINDOW_BYTES_MAX ? neededBytes : undefined
}
