/**
 * Gzip for runtimes without a native codec (browsers), using `pako`, a port of zlib. It verifies the checksum, reads concatenated
 * members and emits chunks, so that the size limit is checked every 64 KiB.
 *
 * @see RFC 1952.
 */
import { deflate, Inflate } from 'pako'
import { joinBytes } from '../../bytes/join-bytes.ts'
import { RecordError } from '../record-error.ts'
import { malformed, tooLarge } from './bounded-output.ts'
import type { Codec } from './codec.ts'

/** zlib's number for "gzip wrapper only": 16 more than the 15 bits of the window. */
const GZIP_WINDOW_BITS = 31

/** Kafka's clients default to zlib's own default, which is 6. */
const LEVEL = 6

export const gzip: Codec = {
  name: 'gzip',
  id: 1,

  compress: (bytes, level = LEVEL) => deflate(bytes, { windowBits: GZIP_WINDOW_BITS, level }),

  decompress(bytes, sizeMax) {
    const chunks: Uint8Array[] = []
    let size = 0
    const inflate = new Inflate({ windowBits: GZIP_WINDOW_BITS })
    inflate.onData = (chunk) => {
      size += chunk.length
      if (size > sizeMax) throw tooLarge('gzip', sizeMax)
      chunks.push(chunk)
    }
    try {
      inflate.push(bytes, true)
    } catch (error) {
      if (error instanceof RecordError) throw error
      throw malformed('gzip', error instanceof Error ? error.message : 'it is corrupt', { cause: error })
    }
    if (inflate.err !== 0)
      throw malformed('gzip', inflate.msg === '' ? `zlib error ${inflate.err}` : inflate.msg)
    if (!inflate.ended) throw malformed('gzip', 'it is truncated')
    return joinBytes(chunks)
  },
}
