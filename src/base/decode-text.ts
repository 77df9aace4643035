/**
 * Decodes text files, and holds the one rule for which text may be used. No encoding is guessed: a byte order mark selects UTF-16,
 * and all other input is UTF-8. Decoding never fails, so that a stray byte in a comment is harmless. Instead, each reader passes
 * the parts that it uses to `findTextFault`.
 */
import { getBOMEncoding, legacyHookDecode } from '@exodus/bytes/encoding-lite.js'

/** Why text cannot be used. It quotes none of the text, which may be a secret. */
export interface TextFault {
  /** Counted from 1. */
  readonly line: number
  readonly cause: string
  readonly remedy: string
}

const FORBIDDEN = {
  /** A value whose bytes are known to be valid, so that a U+FFFD in it was written on purpose. */
  decodedValue: /\0/,
  value: /[\0\ufffd]/,
  /** A key or a name. With an invisible character, it would differ from the one that its author sees. */
  name: /(?![ \t\r\n])[\ufffd\p{Cc}\p{Z}\p{Default_Ignorable_Code_Point}]/u,
}
const STRING_OR_COMMENT = /(["'])(?:(?!\1)[^\\\r\n]|\\.)*\1?|(\/\/[^\r\n]*|\/\*[^]*?(?:\*\/|$))/g

/** Removes a byte order mark. An undecodable byte becomes U+FFFD, and UTF-16 without a mark becomes text with NULs. */
export function decodeText(bytes: Uint8Array): string {
  return legacyHookDecode(bytes)
}

/** Finds the first forbidden character from `start` up to `end`. */
export function findTextFault(
  text: string,
  kind: keyof typeof FORBIDDEN,
  start = 0,
  end = text.length,
): TextFault | null {
  const match = FORBIDDEN[kind].exec(text.slice(start, end))
  if (match === null) return null
  const line = text.slice(0, start + match.index).split(/\r\n?|\n/).length
  const remedy = 'Save it as UTF-8'
  if (match[0] === '\ufffd') return { line, cause: 'it has a character that cannot be decoded', remedy }
  if (match[0] === '\0')
    return { line, cause: 'it has a NUL character, as in UTF-16 without a byte order mark', remedy }
  const escape = match[0].replace(/[^]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
  const code = match[0].codePointAt(0)!.toString(16).toUpperCase().padStart(4, '0')
  return {
    line,
    cause: `a key or name has the invisible character U+${code}`,
    remedy: `Delete it, or replace it with a plain space. If it is meant, write it as ${escape} (in YAML, within double quotes)`,
  }
}

/**
 * Checks a file with C's comments, such as a schema. A correctly encoded U+FFFD is accepted, because a stored schema may have one
 * and must still be found by its text.
 */
export function findCodeFault(bytes: Uint8Array): TextFault | null {
  const text = decodeText(bytes)
  const kind = isDecodable(bytes) ? 'decodedValue' : 'value'
  return findTextFault(text, kind) && findTextFault(withoutComments(text), kind)
}

/** Whether every byte is valid. For input in which U+FFFD must remain usable. */
export function isDecodable(bytes: Uint8Array): boolean {
  try {
    new TextDecoder(getBOMEncoding(bytes) ?? 'utf-8', { fatal: true }).decode(bytes)
    return true
  } catch {
    return false
  }
}

/** Empties the comments of a language with C's syntax, such as Protobuf or JAAS. Every line keeps its number. */
export function withoutComments(text: string): string {
  return text.replace(
    STRING_OR_COMMENT,
    (match, _quote, comment?: string) => comment?.replace(/[^\r\n]+/g, ' ') ?? match,
  )
}

/** The message for a fault in `source`, for errors that have no separate field for the remedy. */
export function describeTextFault(source: string, { line, cause, remedy }: TextFault): string {
  return `Cannot read ${source}, line ${line}: ${cause}. ${remedy}`
}
