/**
 * Generates IDs for the randomness port: 128 bits in Kafka's text form, 22 characters of unpadded base64url.
 * The bits are uniform; unlike RFC 9562 no version bits are set, which Kafka does not look at either.
 */
import { toBase64 } from '../base/base64.ts'

/** Kafka keeps these for "no id" and for the metadata topic. */
const RESERVED: ReadonlySet<string> = new Set(['AAAAAAAAAAAAAAAAAAAAAA', 'AAAAAAAAAAAAAAAAAAAAAQ'])

/**
 * @param fill - Fills the 16 bytes it is given with random ones; called again when the id may not be used.
 * @returns Never a reserved id and never one with a leading `-`.
 */
export function drawUuid(fill: (bytes: Uint8Array) => void): string {
  const bytes = new Uint8Array(16)
  for (;;) {
    fill(bytes)
    const text = toBase64(bytes).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
    if (!text.startsWith('-') && !RESERVED.has(text)) return text
  }
}
