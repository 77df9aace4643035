/** Wraps a native codec as a `Codec`, translating its errors to `RecordError`. */
import { malformed, tooLarge } from './bounded-output.ts'
import type { Codec } from './codec.ts'
import type { NativeCodec } from './native-codecs.ts'
import { measureZstd, fitWindows, sizedFramesOf, type ZstdSize } from './zstd-frames.ts'

/** The compression ratio that is assumed for a frame that does not declare its size. */
const RATIO_TYPICAL = 8
/** The largest input copy that `withEnlargedWindows` keeps for reuse. It covers the default batch size limit. */
const REUSED_INPUT_BYTES_MAX = 2 ** 20

let reusedInput = new Uint8Array(0)

export function codecFromNative(name: 'gzip' | 'zstd', id: number, native: NativeCodec): Codec {
  const decompress = (bytes: Uint8Array, sizeMax: number, mayBorrow: boolean): Uint8Array => {
    // Walk the zstd frames to find their size. This also rejects incomplete frames and trailing bytes, which some versions of
    // Node ignore.
    const measured = name === 'zstd' ? measureZstd(bytes) : undefined
    const sizeHint = measured && expectedZstdSize(measured, bytes.length, sizeMax)
    // If only some frames declare a size, verify those frames separately, because only a total size can be compared with the output.
    if (measured?.isPartlyClaimed === true) decompress(sizedFramesOf(bytes), sizeMax, true)
    const input = measured === undefined ? bytes : withEnlargedWindows(bytes, measured, sizeMax)
    const borrowed = native.tryBorrow?.(input, sizeMax, sizeHint) ?? null
    if (borrowed !== null && hasClaimedSize(borrowed, measured))
      return mayBorrow ? borrowed : borrowed.slice()
    try {
      const content = native.decompress(input, sizeMax, sizeHint)
      if (!hasClaimedSize(content, measured)) throw new Error('a frame holds less than it declares')
      return content
    } catch (error) {
      // Compare the name rather than use `instanceof`: under Jest, the runtime's errors belong to another realm.
      if ((error as Error).name === 'RangeError') throw tooLarge(name, sizeMax, { cause: error })
      throw malformed(name, error instanceof Error ? error.message : 'it is corrupt', { cause: error })
    }
  }
  return {
    name,
    id,
    compress: (bytes, level) => native.compress(bytes, level),
    decompress: (bytes, sizeMax) => decompress(bytes, sizeMax, false),
    decompressBorrowed: (bytes, sizeMax) => decompress(bytes, sizeMax, true),
  }
}

/**
 * Returns the zstd frames with their windows enlarged to hold the whole content. With a smaller window the decoder reuses its
 * memory, and a match from just beyond the window would copy whatever that memory holds by then. A valid frame has the same
 * content with any larger window.
 *
 * @returns `frames`, or a copy that is valid until the next call.
 */
function withEnlargedWindows(frames: Uint8Array, measured: ZstdSize, sizeMax: number): Uint8Array {
  const contentBytesMax = Math.min(measured.sizeMax, sizeMax)
  if (measured.windowBytes >= contentBytesMax) return frames
  const { length } = frames
  const buffer = length <= reusedInput.length ? reusedInput : new Uint8Array(length)
  if (length <= REUSED_INPUT_BYTES_MAX) reusedInput = buffer
  const copy = buffer.subarray(0, length)
  copy.set(frames)
  fitWindows(copy, Math.max(contentBytesMax, measured.largestBlockBytes))
  return copy
}

/**
 * Whether the output has the size that the zstd frames declare. Node's decoder skips that check after an empty last block, but
 * other clients make it, and could not read past such a batch.
 */
function hasClaimedSize({ length }: Uint8Array, measured: ZstdSize | undefined): boolean {
  return length === (measured?.sizeClaimed ?? length)
}

function expectedZstdSize(measured: ZstdSize, blockBytes: number, sizeMax: number): number {
  if (measured.sizeClaimed !== null && measured.sizeClaimed > sizeMax) throw tooLarge('zstd', sizeMax)
  return Math.min(sizeMax, measured.sizeMax, measured.sizeClaimed ?? RATIO_TYPICAL * blockBytes)
}
