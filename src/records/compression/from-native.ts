/** Makes a codec of a native one: same results, our errors. */
import { isSameBytes } from '../../bytes/is-same-bytes.ts'
import { malformed, tooLarge } from './bounded-output.ts'
import type { Codec } from './codec.ts'
import type { NativeCodec } from './native-codecs.ts'
import { measureZstd, sizedFramesOf, withWindowsOf, type ZstdSize } from './zstd-frames.ts'

/** Assumed for a frame that does not declare its size. */
const RATIO_TYPICAL = 8

export function codecFromNative(name: 'gzip' | 'zstd', id: number, native: NativeCodec): Codec {
  const decompress = (bytes: Uint8Array, sizeMax: number, mayBorrow: boolean): Uint8Array => {
    // This also rejects incomplete frames and trailing bytes, which some versions of Node ignore.
    const measured = name === 'zstd' ? measureZstd(bytes) : undefined
    const sizeHint = measured && expectedZstdSize(measured, bytes.length, sizeMax)
    // Only a total can be compared with the content, so check the frames that declare a size by themselves.
    if (measured?.isPartlyClaimed === true) decompress(sizedFramesOf(bytes), sizeMax, true)
    // A reused engine keeps the largest window that it has seen, so it would accept a match from beyond this frame's own.
    const reusedSizeMax = Math.min(sizeMax, measured?.windowBytes ?? Infinity)
    const borrowed = native.tryBorrow?.(bytes, reusedSizeMax, sizeHint) ?? null
    if (borrowed !== null && hasClaimedSize(borrowed, measured))
      return mayBorrow ? borrowed : borrowed.slice()
    try {
      const content = native.decompress(bytes, sizeMax, sizeHint)
      if (!hasClaimedSize(content, measured)) throw new Error('a frame holds less than it declares')
      if (content.length <= (measured?.windowBytes ?? Infinity)) return content
      // The decoder may have reused its window, and a match from just beyond it copies whatever that memory holds now. A valid frame
      // has the same content with a larger window.
      const whole = native.decompress(withWindowsOf(bytes, content.length), sizeMax, content.length)
      if (!isSameBytes(whole, content)) throw new Error('a match lies outside the window of its frame')
      return content
    } catch (error) {
      // By name: under Jest, errors of the runtime belong to another realm.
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

/** Node's decoder does not check the size after an empty last block. Other clients do, and could not read past such a batch. */
function hasClaimedSize({ length }: Uint8Array, measured: ZstdSize | undefined): boolean {
  return length === (measured?.sizeClaimed ?? length)
}

function expectedZstdSize(measured: ZstdSize, blockBytes: number, sizeMax: number): number {
  if (measured.sizeClaimed !== null && measured.sizeClaimed > sizeMax) throw tooLarge('zstd', sizeMax)
  return Math.min(sizeMax, measured.sizeMax, measured.sizeClaimed ?? RATIO_TYPICAL * blockBytes)
}
