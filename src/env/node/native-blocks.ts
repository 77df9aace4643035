/**
 * LZ4, Snappy and XXH32 from optional native packages. Each loader returns null if its package is not installed, has no binary for
 * this platform, or gives a wrong result.
 *
 * @see docs/development/decisions/0002-compression-libraries.md
 */
import { requireOptional } from './require-optional.ts'

/** See the interface of this name in `records/compression/native-codecs.ts`. */
interface NativeBlocks {
  compress(bytes: Uint8Array): Uint8Array
  tryDecompress(block: Uint8Array, sizeMax: number): Uint8Array | null
  readonly xxHash32?: ((bytes: Uint8Array) => number) | undefined
}

interface CodecPackage {
  compressSync(bytes: Uint8Array, options?: object): Uint8Array
  uncompressSync(bytes: Uint8Array, options?: object): Uint8Array
}

const SAMPLE = Buffer.from('123456789'.repeat(9))
/** XXH32 of `123456789`. */
const XXH32_CHECK = 0x937bad67
/**
 * The size of the prefix in which `lz4-napi` stores a block's uncompressed size. When decompressing, it allocates that much and
 * accepts a smaller result.
 */
const SIZE_BYTES = 4
/** Makes the package copy its output. An uncopied result keeps a larger allocation alive, which the garbage collector does not count. */
const COPIED = { copyOutputData: true }

export function loadNativeLz4(): NativeBlocks | null {
  const lz4 = load('lz4-napi', isCorrectCodec)
  if (lz4 === null) return null
  const hashes = load(
    '@node-rs/xxhash',
    ({ xxh32 }: { xxh32: (bytes: Uint8Array) => number }) => xxh32(SAMPLE.subarray(0, 9)) === XXH32_CHECK,
  )
  // A reused input buffer, at most as long as the format's largest block, 4 MiB.
  let input = Buffer.alloc(0)
  return {
    compress: (bytes) => lz4.compressSync(bytes).subarray(SIZE_BYTES),
    tryDecompress(block, sizeMax) {
      const size = SIZE_BYTES + block.length
      if (input.length < size) input = Buffer.allocUnsafeSlow(size)
      input.writeUInt32LE(sizeMax)
      input.set(block, SIZE_BYTES)
      return orNull(() => plain(lz4.uncompressSync(input.subarray(0, size))))
    },
    xxHash32: hashes?.xxh32,
  }
}

export function loadNativeSnappy(): NativeBlocks | null {
  const snappy = load('snappy', isCorrectCodec)
  if (snappy === null) return null
  return {
    compress: (bytes) => plain(snappy.compressSync(bytes, COPIED)),
    tryDecompress: (block) => orNull(() => plain(snappy.uncompressSync(block, COPIED))),
  }
}

function load<T>(name: string, isCorrect: (exports: T) => boolean): T | null {
  return orNull(() => {
    const exports = requireOptional(name) as T
    return isCorrect(exports) ? exports : null
  })
}

function isCorrectCodec(codec: CodecPackage): boolean {
  return SAMPLE.equals(codec.uncompressSync(codec.compressSync(plain(SAMPLE))))
}

function orNull<T>(work: () => T): T | null {
  try {
    return work()
  } catch {
    // If the native code fails, the JavaScript decoder takes over, and it reports damaged input.
    return null
  }
}

/** Views the bytes as a plain `Uint8Array`, because `slice` of a `Buffer` would not copy. */
function plain({ buffer, byteOffset, length }: Uint8Array): Uint8Array {
  return new Uint8Array(buffer, byteOffset, length)
}
