/** Converts UTF-16 input, which a byte order mark or `--encoding` announces, to UTF-8. Any other input passes through unchanged. */
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js'
import { inputError } from './input-error.ts'

export const ENCODINGS = ['utf-16le', 'utf-16be'] as const
export type Encoding = (typeof ENCODINGS)[number]

export const KEEP_BYTES = 'use --input raw to keep the bytes'
const UTF16_MARK_BYTES = 2

export async function* toUtf8(
  chunks: AsyncIterable<Buffer>,
  given: Encoding | undefined,
  note: (text: string) => void,
): AsyncGenerator<Buffer> {
  let convert: Converter | null | undefined
  for await (const chunk of withWholeMark(chunks)) {
    if (convert === undefined) {
      const encoding = given ?? getBOMEncoding(chunk) ?? 'utf-8'
      convert = encoding === 'utf-8' ? null : converter(encoding)
      if (convert !== null && given === undefined) note(`converting UTF-16 to UTF-8; ${KEEP_BYTES}`)
    }
    yield convert === null ? chunk : convert(chunk)
  }
  if (convert) yield convert()
}

/** Merges leading chunks until the first can hold a mark. A complete line is never delayed, because a user may be typing. */
async function* withWholeMark(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let head: Buffer | null = Buffer.alloc(0)
  for await (const chunk of chunks) {
    if (head === null) {
      yield chunk
      continue
    }
    head = Buffer.concat([head, chunk])
    if (head.length < UTF16_MARK_BYTES && !head.includes('\n')) continue
    yield head
    head = null
  }
  if (head !== null) yield head
}

/** Converts a chunk to UTF-8. Call it without a chunk at the end of the input. */
type Converter = (chunk?: Buffer) => Buffer

function converter(encoding: Encoding): Converter {
  const decoder = new TextDecoder(encoding, { fatal: true })
  const invalid = (): Error =>
    inputError(
      `this or a later line is not valid ${encoding.toUpperCase()} text`,
      `Save it as UTF-8, or ${KEEP_BYTES}`,
    )
  return (chunk) => {
    let text: string
    try {
      text = decoder.decode(chunk, { stream: chunk !== undefined })
    } catch {
      throw invalid()
    }
    // The mark of UTF-32 starts like that of UTF-16, and its text then decodes with NULs.
    if (text.includes('\0')) throw invalid()
    return Buffer.from(text)
  }
}
