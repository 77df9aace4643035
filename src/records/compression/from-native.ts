/** Makes a codec of a native one: same results, our errors. */
import { malformed, tooLarge } from './bounded-output.ts'
import type { Codec } from './codec.ts'
import type { NativeCodec } from './native-codecs.ts'
import { measureZstd } from './zstd-frames.ts'

/** Assumed for a frame that does not declare its size. */
const RATIO_TYPICAL = 8

export function codecFromNative(name: 'gzip' | 'zstd', id: number, native: NativeCodec): Codec {
  return {
    name,
    id,
    compress: (bytes, level) => native.compress(bytes, level),
    decompress(bytes, sizeMax) {
      const sizeHint = name === 'zstd' ? expectedZstdSize(bytes, sizeMax) : undefined
      try {
        return native.decompress(bytes, sizeMax, sizeHint)
      } catch (error) {
        // By name: under Jest, errors of the runtime belong to another realm.
        if ((error as Error).name === 'RangeError') throw tooLarge(name, sizeMax, { cause: error })
        throw malformed(name, error instanceof Error ? error.message : 'it is corrupt', { cause: error })
      }
    },
  }
}

/** Also rejects incomplete frames and trailing bytes, which some versions of Node ignore. */
function expectedZstdSize(bytes: Uint8Array, sizeMax: number): number {
  const measured = measureZstd(bytes)
  if (measured.sizeClaimed !== null && measured.sizeClaimed > sizeMax) throw tooLarge('zstd', sizeMax)
  return Math.min(sizeMax, measured.sizeMax, measured.sizeClaimed ?? RATIO_TYPICAL * bytes.length)
}
