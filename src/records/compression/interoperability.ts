/**
 * Our decoders accept more than those of other Kafka clients. A broker must not store such a block, because their consumers
 * could not read past it.
 */
import { malformed } from './bounded-output.ts'
import type { CodecName } from './codec.ts'
import { isSingleIndependentFrame } from './lz4.ts'

/** @param block - Has decompressed without error. @throws {RecordError} `RECORDS_COMPRESSED_MALFORMED`. */
export function assertInteroperable(codec: CodecName, block: Uint8Array): void {
  if (codec === 'lz4' && !isSingleIndependentFrame(block)) {
    throw malformed('lz4', 'Kafka requires one frame of independent blocks')
  }
}
