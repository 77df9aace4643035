/**
 * Bounds the decompressed size of zstd frames by walking their frame and block headers, without decompressing them.
 *
 *   frame := 28 b5 2f fd | descriptor: 8 | [window: 8] | [dictionary id] | [content size] | block … | [XXH64: 32]
 *   descriptor := dictionary id size code: 2 bits | content check | 0 | unused | single segment | content size code: 2 bits
 *   block := last: 1 bit | type: 2 bits | size: 21 bits | bytes                                   little-endian
 *   skippable frame := 5x 2a 4d 18 | size: 32 | bytes
 *
 * Block types: 0 stored, 1 one byte repeated `size` times, 2 compressed, which expands to at most 128 KiB. Frames
 * may leave out their content size (streaming writers do); the sum over the blocks bounds them all the same. The frames can
 * therefore be decompressed in one call into a buffer of known size, without trusting a declared size.
 *
 * @see RFC 8878, sections 3.1.1 and 3.1.2.
 */
import { joinBytes } from '../../bytes/join-bytes.ts'
import { malformed } from './bounded-output.ts'

const FRAME_MAGIC = 0xfd2f_b528
/** The magic number of a skippable frame. Its lowest four bits may have any value. */
const SKIPPABLE_MAGIC = 0x184d_2a50

/** The most that one compressed block can decompress to, whatever the window size. */
const BLOCK_CONTENT_BYTES_MAX = 131_072
const BLOCK_HEADER_BYTES = 3
const BLOCK_RESERVED_TYPE = 3
const BLOCK_REPEAT_TYPE = 1
const BLOCK_COMPRESSED_TYPE = 2

/** The descriptor of a 128 MiB window, the largest that decoders accept by default. */
const WINDOW_DESCRIPTOR_MAX = 17 << 3
export const WINDOW_BYTES_MAX = windowOf(WINDOW_DESCRIPTOR_MAX)

const DICTIONARY_ID_BYTES = [0, 1, 2, 4] as const
const CONTENT_SIZE_BYTES = [0, 2, 4, 8] as const

export interface ZstdSize {
  /** Bytes that the frames can hold at most. */
  readonly sizeMax: number
  /** The total content size that the frames declare, or null if any frame declares none. */
  readonly sizeClaimed: number | null
  /** Some frames declare their size, and others do not. */
  readonly isPartlyClaimed: boolean
  /** The smallest window of a frame. Infinity if each frame is a single segment, whose window is its content. */
  readonly windowBytes: number
  /** The largest window that a frame declares, or 0. */
  readonly largestWindowBytes: number
  /** The stored size of the largest block. A valid block fits into the window of its frame. */
  readonly largestBlockBytes: number
  /** Whether a single-segment frame has a block that is larger than the frame's content. Only old decoders accept that. */
  readonly hasOversizedBlock: boolean
}

interface FrameVisitor {
  /** Called with the position of each window descriptor. */
  onWindow?(position: number): void
  /** Called with the range of each frame that declares its size. */
  onSized?(start: number, end: number): void
}

/** @throws {RecordError} `RECORDS_COMPRESSED_MALFORMED` when the bytes are not whole frames, or need a dictionary. */
export function measureZstd(bytes: Uint8Array, visitor?: FrameVisitor): ZstdSize {
  if (bytes.length === 0) throw malformed('zstd', 'it is empty')
  let sizeMax = 0
  let sizeClaimed: number | null = 0
  let hasClaim = false
  let windowBytes = Infinity
  let largestWindowBytes = 0
  let largestBlockBytes = 0
  let hasOversizedBlock = false
  for (let position = 0; position < bytes.length;) {
    const magic = littleEndian(bytes, position, 4)
    if (magic >>> 4 === SKIPPABLE_MAGIC >>> 4) {
      position += 8 + littleEndian(bytes, position + 4, 4)
      if (position > bytes.length) throw malformed('zstd', 'a skippable frame is truncated')
      continue
    }
    if (magic !== FRAME_MAGIC) throw malformed('zstd', `its magic is 0x${magic.toString(16)}`)
    const start = position
    const descriptor = littleEndian(bytes, position + 4, 1)
    const isSingleSegment = (descriptor & 0x20) !== 0
    const hasCheck = (descriptor & 0x04) !== 0
    if (!isSingleSegment) {
      const declaredBytes = windowOf(littleEndian(bytes, position + 5, 1))
      windowBytes = Math.min(windowBytes, declaredBytes)
      largestWindowBytes = Math.max(largestWindowBytes, declaredBytes)
      visitor?.onWindow?.(position + 5)
    }
    position += isSingleSegment ? 5 : 6
    const dictionaryIdBytes = DICTIONARY_ID_BYTES[(descriptor & 3) as 0 | 1 | 2 | 3]
    if (littleEndian(bytes, position, dictionaryIdBytes) !== 0) {
      throw malformed('zstd', 'it needs a dictionary, which Kafka does not support')
    }
    position += dictionaryIdBytes
    const sizeCode = (descriptor >> 6) as 0 | 1 | 2 | 3
    const sizeBytes = sizeCode === 0 && isSingleSegment ? 1 : CONTENT_SIZE_BYTES[sizeCode]
    const contentSize = littleEndian(bytes, position, sizeBytes) + (sizeBytes === 2 ? 256 : 0)
    sizeClaimed = sizeBytes === 0 || sizeClaimed === null ? null : sizeClaimed + contentSize
    position += sizeBytes
    for (let isLast = false; !isLast;) {
      const header = littleEndian(bytes, position, BLOCK_HEADER_BYTES)
      isLast = (header & 1) !== 0
      const type = (header >> 1) & 3
      const size = header >>> 3
      if (type === BLOCK_RESERVED_TYPE || size > BLOCK_CONTENT_BYTES_MAX) {
        throw malformed('zstd', `a block is of type ${type} and size ${size}`)
      }
      sizeMax += type === BLOCK_COMPRESSED_TYPE ? BLOCK_CONTENT_BYTES_MAX : size
      largestBlockBytes = Math.max(largestBlockBytes, size)
      hasOversizedBlock ||= isSingleSegment && size > contentSize
      position += BLOCK_HEADER_BYTES + (type === BLOCK_REPEAT_TYPE ? 1 : size)
    }
    position += hasCheck ? 4 : 0
    if (position > bytes.length) throw malformed('zstd', 'it is truncated')
    if (sizeBytes === 0) continue
    hasClaim = true
    visitor?.onSized?.(start, position)
  }
  return {
    sizeMax: Math.min(sizeMax, sizeClaimed ?? sizeMax),
    sizeClaimed,
    isPartlyClaimed: hasClaim && sizeClaimed === null,
    windowBytes,
    largestWindowBytes,
    largestBlockBytes,
    hasOversizedBlock,
  }
}

/** Concatenates the frames that declare their content size, omitting the others. */
export function sizedFramesOf(bytes: Uint8Array): Uint8Array {
  const frames: Uint8Array[] = []
  measureZstd(bytes, { onSized: (start, end) => frames.push(bytes.subarray(start, end)) })
  return joinBytes(frames)
}

/** Replaces, in place, each window that is below `windowBytes` or above `WINDOW_BYTES_MAX`. A single segment declares no window. */
export function fitWindows(frames: Uint8Array, windowBytes: number): void {
  let fitting = 0
  while (fitting < WINDOW_DESCRIPTOR_MAX && windowOf(fitting) < windowBytes) fitting++
  const onWindow = (position: number): void => {
    if (frames[position]! < fitting || frames[position]! > WINDOW_DESCRIPTOR_MAX) frames[position] = fitting
  }
  measureZstd(frames, { onWindow })
}

/** Decodes a zstd window descriptor to a size in bytes. The descriptor has a 5-bit exponent, then 3 bits that count eighths to add. */
function windowOf(descriptor: number): number {
  return 2 ** (7 + (descriptor >> 3)) * (8 + (descriptor & 7))
}

/** Reads an unsigned integer of 0 to 8 bytes. Values above 2^53 are rounded, which does not affect the comparisons here. */
function littleEndian(bytes: Uint8Array, position: number, count: number): number {
  if (position + count > bytes.length) throw malformed('zstd', 'it is truncated')
  let value = 0
  for (let index = count - 1; index >= 0; index--) value = value * 256 + bytes[position + index]!
  return value
}
