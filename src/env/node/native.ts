/**
 * What is faster in native code than in JavaScript and is there or not: CRC-32C by `@node-rs/crc32` (an optional
 * dependency, 11 to 16 GB/s against 1.9) and the compressors of `node:zlib`. The public surface hands these to the
 * folders that use them; nothing else in `src/` may load them.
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
    // A wrong checksum would call every good batch corrupt: the check value of RFC 3720's polynomial decides.
    const isRight = native.crc32c(new TextEncoder().encode('123456789')) === 0xe3069283
    return isRight ? native.crc32c : null
  } catch {
    // Optional by design: `crc-32` takes over.
    return null
  }
}

/** A compressor and its bounded inverse, both synchronous: threadpool order would be nondeterministic. */
export interface NativeCodec {
  compress(bytes: Uint8Array, level?: number): Uint8Array
  /** @throws {RangeError} When the output would pass `sizeMax` bytes. @throws {Error} When the input is damaged. */
  decompress(bytes: Uint8Array, sizeMax: number, sizeHint?: number): Uint8Array
  /** A faster `decompress` for small blocks. @returns Borrowed until the next call; null if `decompress` must decide. @internal */
  tryBorrow?(bytes: Uint8Array, sizeMax: number, sizeHint?: number): Uint8Array | null
}

const gzipDecoder = new ReusedDecoder(() => zlib.createGunzip(), true)
/** A gzip member ends with the size of its content. */
const GZIP_SIZE_BYTES = 4

export const nativeGzip: NativeCodec = {
  compress: (bytes, level = zlib.constants.Z_DEFAULT_COMPRESSION) => zlib.gzipSync(bytes, { level }),
  decompress: (bytes, sizeMax) => bounded(sizeMax, (options) => zlib.gunzipSync(bytes, options)),
  tryBorrow: (bytes, sizeMax) => (isSmallGzip(bytes) ? gzipDecoder.tryDecode(bytes, sizeMax) : null),
}

/** Only a hint, which saves decoding the start of a large block twice. */
function isSmallGzip({ buffer, byteOffset, length }: Uint8Array): boolean {
  if (length < GZIP_SIZE_BYTES) return false
  return new DataView(buffer).getUint32(byteOffset + length - GZIP_SIZE_BYTES, true) <= REUSED_BYTES_MAX
}

/** `ZSTD_c_compressionLevel`, which the types of Node 20 lack. */
const ZSTD_LEVEL_PARAMETER = 100
const ZSTD_DEFAULT_LEVEL = 3
/** A call costs about as much as decoding this much, so the limit of the output also limits the calls. */
const ZSTD_CALL_BYTES = 16 * 1024
const ZSTD_CALLS_MIN = 64
const RETAINED_RATIO_MAX = 4

/** From Node 22.15 on; null before. */
export function loadNativeZstd(): NativeCodec | null {
  const { zstdCompressSync, zstdDecompressSync, createZstdDecompress } = zlib as typeof zlib &
    Partial<ZstdFunctions>
  if (!zstdCompressSync || !zstdDecompressSync || !createZstdDecompress) return null
  const decoder = new ReusedDecoder(createZstdDecompress, false)
  return {
    compress: (bytes, level = ZSTD_DEFAULT_LEVEL) =>
      zstdCompressSync(bytes, { params: { [ZSTD_LEVEL_PARAMETER]: level } }),
    decompress: (bytes, sizeMax, sizeHint = zlib.constants.Z_DEFAULT_CHUNK) =>
      decompressFrames(zstdDecompressSync, bytes, sizeMax, sizeHint),
    tryBorrow: (bytes, sizeMax, sizeHint = 0) =>
      sizeHint <= Math.min(sizeMax, REUSED_BYTES_MAX) ? decoder.tryDecode(bytes, sizeMax) : null,
  }
}

/** Some versions of Node stop after one frame, and report no error. */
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
    // One chunk with room to spare. By default, Node decodes 16 KiB per call and then joins the chunks.
    const chunkSize = position === 0 ? sizeHint + zlib.constants.Z_MIN_CHUNK : ZSTD_CALL_BYTES
    const part = bounded(sizeMax - size, (options) => {
      const { buffer, engine } = decompress(bytes.subarray(position), { ...options, chunkSize, info: true })
      position += engine.bytesWritten
      return buffer
    })
    parts.push(part)
    size += part.length
  } while (position < bytes.length)
  // A record keeps its whole chunk alive.
  return parts.length === 1 && sizeHint <= RETAINED_RATIO_MAX * size ? parts[0]! : Buffer.concat(parts, size)
}

/** Node takes no bound of 0, which is what nothing at all fits into. */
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
