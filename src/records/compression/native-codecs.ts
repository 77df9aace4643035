/**
 * Native compression, which `node/native.ts` installs: gzip, zstd from Node 22.15 on, and LZ4 and Snappy where their packages are.
 *
 * Installed at load, before any codec is. Both forms write what the other reads.
 */

export interface NativeCodec {
  compress(bytes: Uint8Array, level?: number): Uint8Array

  /**
   * Inflates all members or frames of `bytes`, holding no more than `sizeMax` bytes of output at any time.
   *
   * @param sizeHint - The expected size of the result.
   * @throws {RangeError} When more than `sizeMax` bytes would come out.
   * @throws {Error} When the input is damaged. Both become the cause of a `RecordError`.
   */
  decompress(bytes: Uint8Array, sizeMax: number, sizeHint?: number): Uint8Array

  /** A faster `decompress` for small blocks. @returns Borrowed until the next call; null if `decompress` must decide. @internal */
  tryBorrow?(bytes: Uint8Array, sizeMax: number, sizeHint?: number): Uint8Array | null
}

const codecs = new Map<'gzip' | 'zstd', NativeCodec>()

/** Installs (or with null removes) the runtime's form of a codec; `loadCodec` prefers it from then on. */
export function setNativeCodec(name: 'gzip' | 'zstd', codec: NativeCodec | null): void {
  if (codec === null) codecs.delete(name)
  else codecs.set(name, codec)
}

/** The runtime's form of a codec, or null. */
export function findNativeCodec(name: 'gzip' | 'zstd'): NativeCodec | null {
  return codecs.get(name) ?? null
}

/** Single blocks of LZ4 or Snappy. Framing, limits and errors stay with the portable codec. */
export interface NativeBlocks {
  compress(bytes: Uint8Array): Uint8Array
  /**
   * @param sizeMax - Bytes that it may allocate. For Snappy, the size that the block declares.
   * @returns Null if the block is damaged or holds more. The portable decoder then decides.
   */
  tryDecompress(block: Uint8Array, sizeMax: number): Uint8Array | null
  readonly xxHash32?: ((bytes: Uint8Array) => number) | undefined
}

/** For a shorter input, the call costs more than native code saves. */
export const NATIVE_BYTES_MIN = 512

/** Each is called when its codec is first needed. */
export const nativeBlockLoaders = new Map<'lz4' | 'snappy', () => NativeBlocks | null>()
