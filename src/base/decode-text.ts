/** Decodes small text files as editors and shells save them. */

/**
 * UTF-16 with or without a byte order mark, UTF-8, or else ISO 8859-1, the encoding in which Kafka reads its files.
 *
 * @throws {TypeError} If the content starts like UTF-16 and is not valid UTF-16.
 */
export function decodeText(content: Uint8Array): string {
  const [first, second] = content
  if ((first === 0xff && second === 0xfe) || second === 0)
    return new TextDecoder('utf-16le', { fatal: true }).decode(content)
  if ((first === 0xfe && second === 0xff) || first === 0)
    return new TextDecoder('utf-16be', { fatal: true }).decode(content)
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(content)
  } catch {
    // Decode ISO 8859-1 by hand, because TextDecoder's `latin1` is really windows-1252. Each byte is its own code point.
    const units = new Uint8Array(2 * content.length)
    for (let index = 0; index < content.length; index++) units[2 * index] = content[index]!
    return new TextDecoder('utf-16le').decode(units)
  }
}
