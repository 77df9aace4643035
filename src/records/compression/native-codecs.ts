/**
 * The registry of native codecs, which `node/native.ts` fills: gzip, zstd, and LZ4 and Snappy if their
 * packages are installed.
 *
 * They are registered at load time, before any codec is loaded. Native and portable codecs can read each other's output.
 */

export interface NativeCodec {
  compress(bytes: Uint8Array, level?: number): Uint8Array

  /**
   * Decompresses all members or frames of `bytes`, holding no more than `sizeMax` bytes of output at any time.
   *
   * @param sizeHint - The expected size of the result.
   * @throws {RangeError} When more than `sizeMax` bytes would come out.
   * @throws {Error} When the input is damaged. Both become the cause of a `RecordError`.
   */
  decompress(bytes: Uint8Array, sizeMax: number, sizeHint?: number): Uint8Array

  /**
   * A faster `decompress` for small blocks. @returns Bytes that are valid until the next call, or null if the caller must fall
   * back to `decompress`. @internal
   */
  tryBorrow?(bytes: Uint8Array, sizeMax: number, sizeHint?: number): Uint8Array | null
}

const codecs = new Map<'gzip' | 'zstd', NativeCodec>()

/** Registers the runtime's native codec, or removes it if `codec` is null. `loadCodec` prefers a registered codec from then on. */
export function setNativeCodec(name: 'gzip' | 'zstd', codec: NativeCodec | null): void {
  if (codec === null) codecs.delete(name)
  else codecs.set(name, codec)
}

/** The runtime's native codec, or null. */
export function findNativeCodec(name: 'gzip' | 'zstd'): NativeCodec | null {
  return codecs.get(name) ?? null
}

/** Native compression of single LZ4 or Snappy blocks. The portable codec still handles framing, limits and errors. */
export interface NativeBlocks {
  compress(bytes: Uint8Array): Uint8Array
  /**
   * @param sizeMax - Bytes that it may allocate. For Snappy, the size that the block declares.
   * @returns Null if the block is damaged or exceeds `sizeMax`. The caller then falls back to the portable decoder.
   */
  tryDecompress(block: Uint8Array, sizeMax: number): Uint8Array | null
  readonly xxHash32?: ((bytes: Uint8Array) => number) | undefined
}

/** The smallest input that is passed to native code. For less, the call costs more than it saves. */
export const NATIVE_BYTES_MIN = 512

/** The loaders of native LZ4 and Snappy. Each is called when its codec is first needed. */
export const nativeBlockLoaders = new Map<'lz4' | 'snappy', () => NativeBlocks | null>()
