/**
 * Optional native implementations that are faster than JavaScript: CRC-32C from `@node-rs/crc32` (11 to 16 GB/s, against 1.9) and
 * the compressors of `node:zlib`. The public entry points pass them to the folders that use them; nothing else in `src/` may load
 * them.
 */
import * as zlib from 'node:zlib'
import { requireOptional } from './require-optional.ts'
import { REUSED_BYTES_MAX, ReusedDecoder, type Engine } from './reused-decoder.ts'

/** CRC-32C of `bytes`, continuing from `seed` (the CRC of what comes before). */
export type Crc32c = (bytes: Uint8Array, seed?: number) => number

/** The native CRC-32C, or null where it is not installed or has no binary for this platform. */
export function loadNativeCrc32c(): Crc32c | null {
  try {
    const native = requireOptional('@node-rs/crc32') as { crc32c: Crc32c }
    // Verify the package with RFC 3720's check value, because a wrong checksum would make every valid batch look corrupt.
    const isRight = native.crc32c(new TextEncoder().encode('123456789')) === 0xe3069283
    return isRight ? native.crc32c : null
  } catch {
    // The package is optional, so fall back to `crc-32`.
    return null
  }
}

/**
 * A native compressor and its size-limited decompressor. Both are synchronous, because threadpool completion order would be
 * nondeterministic.
 */
export interface NativeCodec {
  compress(bytes: Uint8Array, level?: number): Uint8Array
  /** @throws {RangeError} When the output would pass `sizeMax` bytes. @throws {Error} When the input is damaged. */
  decompress(bytes: Uint8Array, sizeMax: number, sizeHint?: number): Uint8Array
  /**
   * A faster `decompress` for small blocks. @returns Bytes that are valid until the next call, or null if the caller must fall
   * back to `decompress`. @internal
   */
  tryBorrow?(bytes: Uint8Array, sizeMax: number, sizeHint?: number): Uint8Array | null
}

const gzipDecoder = new ReusedDecoder(() => zlib.createGunzip(), true)
/** The size of the field at the end of a gzip member that holds its content size. */
const GZIP_SIZE_BYTES = 4

export const nativeGzip: NativeCodec = {
  compress: (bytes, level = zlib.constants.Z_DEFAULT_COMPRESSION) => zlib.gzipSync(bytes, { level }),
  decompress: (bytes, sizeMax) => bounded(sizeMax, (options) => zlib.gunzipSync(bytes, options)),
  tryBorrow: (bytes, sizeMax) => (isSmallGzip(bytes) ? gzipDecoder.tryDecode(bytes, sizeMax) : null),
}

/**
 * Whether the size field suggests that the content fits the reused buffer. This is only a hint, which avoids decoding the start
 * of a large block twice.
 */
function isSmallGzip({ buffer, byteOffset, length }: Uint8Array): boolean {
  if (length < GZIP_SIZE_BYTES) return false
  return new DataView(buffer).getUint32(byteOffset + length - GZIP_SIZE_BYTES, true) <= REUSED_BYTES_MAX
}

const ZSTD_DEFAULT_LEVEL = 3
/**
 * One decoder call costs about as much as decoding this many bytes. The number of calls is limited to the output limit divided by
 * this value.
 */
const ZSTD_CALL_BYTES = 16 * 1024
const ZSTD_CALLS_MIN = 64
const RETAINED_RATIO_MAX = 4

/** Node's zstd codec, or null on a runtime that imitates Node without it. */
export function loadNativeZstd(): NativeCodec | null {
  const { zstdCompressSync, zstdDecompressSync, createZstdDecompress } =
    zlib as unknown as Partial<ZstdFunctions>
  if (!zstdCompressSync || !zstdDecompressSync || !createZstdDecompress) return null
  const decoder = new ReusedDecoder(createZstdDecompress, false)
  return {
    compress: (bytes, level = ZSTD_DEFAULT_LEVEL) =>
      zstdCompressSync(bytes, { params: { [zlib.constants.ZSTD_c_compressionLevel]: level } }),
    decompress: (bytes, sizeMax, sizeHint = zlib.constants.Z_DEFAULT_CHUNK) =>
      decompressFrames(zstdDecompressSync, bytes, sizeMax, sizeHint),
    tryBorrow: (bytes, sizeMax, sizeHint = 0) =>
      sizeHint <= Math.min(sizeMax, REUSED_BYTES_MAX) ? decoder.tryDecode(bytes, sizeMax) : null,
  }
}

/** Decompresses one frame per call, because some versions of Node stop after the first frame without an error. */
function decompressFrames(
  decompress: ZstdFunctions['zstdDecompressSync'],
  bytes: Uint8Array,
  sizeMax: number,
  sizeHint: number,
): Uint8Array {
  const parts: Uint8Array[] = []
  const callsMax = Math.max(ZSTD_CALLS_MIN, sizeMax / ZSTD_CALL_BYTES)
  let position = 0
  let size = 0
  do {
    if (parts.length >= callsMax) throw new RangeError(`It has more than ${parts.length} frames`)
    // Decode into one chunk that is slightly larger than the expected size. By default, Node decodes 16 KiB at a time and then
    // joins the chunks.
    const chunkSize = position === 0 ? sizeHint + zlib.constants.Z_MIN_CHUNK : ZSTD_CALL_BYTES
    const part = bounded(sizeMax - size, (options) => {
      const { buffer, engine } = decompress(bytes.subarray(position), { ...options, chunkSize, info: true })
      position += engine.bytesWritten
      return buffer
    })
    parts.push(part)
    size += part.length
  } while (position < bytes.length)
  // Copy a result that is much smaller than its chunk, because each record would keep the whole chunk alive.
  return parts.length === 1 && sizeHint <= RETAINED_RATIO_MAX * size ? parts[0]! : Buffer.concat(parts, size)
}

/** Runs a decompression with an output limit. Node does not accept a limit of 0, so the size is checked again afterwards. */
function bounded(
  sizeMax: number,
  inflate: (options: { readonly maxOutputLength: number }) => Uint8Array,
): Uint8Array {
  const output = inflate({ maxOutputLength: Math.max(1, sizeMax) })
  if (output.length > sizeMax) throw new RangeError(`More than ${sizeMax} bytes came out`)
  return output
}

interface ZstdFunctions {
  createZstdDecompress: () => Engine
  zstdCompressSync(bytes: Uint8Array, options: { params: Record<number, number> }): Uint8Array
  zstdDecompressSync(
    bytes: Uint8Array,
    options: { maxOutputLength: number; chunkSize: number; info: true },
  ): { buffer: Uint8Array; engine: { bytesWritten: number } }
}
