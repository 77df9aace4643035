/** Normalizes the encoding and line ends with which editors save a schema. */

/** Removes a byte order mark and converts line ends to LF, so that neither changes a schema's ID. */
export function cleanText(text: string): string {
  return text.replace(/^\ufeff/, '').replace(/\r\n?/g, '\n')
}

/** Decodes UTF-8, or UTF-16 with or without a byte order mark. Null if the bytes are neither. */
export function decodeText(bytes: Uint8Array): string | null {
  const [first, second] = bytes
  const isLittleEndian = (first === 0xff && second === 0xfe) || second === 0
  const isBigEndian = (first === 0xfe && second === 0xff) || first === 0
  try {
    return new TextDecoder(isLittleEndian ? 'utf-16le' : isBigEndian ? 'utf-16be' : 'utf-8', {
      fatal: true,
    }).decode(bytes)
  } catch {
    return null
  }
}
