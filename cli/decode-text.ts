/** Decodes small text files as editors and shells save them. */
import { isUtf8 } from 'node:buffer'

/**
 * UTF-16 with or without a byte order mark, UTF-8, or else ISO 8859-1, the encoding in which Kafka reads its files.
 *
 * @throws {TypeError} If the content starts like UTF-16 and is not valid UTF-16.
 */
export function decodeText(content: Buffer): string {
  const [first, second] = content
  if ((first === 0xff && second === 0xfe) || second === 0)
    return new TextDecoder('utf-16le', { fatal: true }).decode(content)
  if ((first === 0xfe && second === 0xff) || first === 0)
    return new TextDecoder('utf-16be', { fatal: true }).decode(content)
  return content.toString(isUtf8(content) ? 'utf8' : 'latin1')
}
