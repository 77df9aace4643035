/** Detects UTF-16 input and converts it to UTF-8. Any other input passes through unchanged. */
import { inputError } from './input-error.ts'

export const ENCODINGS = ['utf-16le', 'utf-16be'] as const
export type Encoding = (typeof ENCODINGS)[number]

/** Three UTF-16 characters: enough to recognize text without a byte order mark. */
const HEAD_BYTES = 6
const KEEP_BYTES = 'use --input raw to keep the bytes'

/** @param acceptsBinary - If true, input that only resembles UTF-16 is kept unchanged with a note. If false, it is an error. */
export async function* toUtf8(
  chunks: AsyncIterable<Buffer>,
  given: Encoding | undefined,
  note: (text: string) => void,
  acceptsBinary = false,
): AsyncGenerator<Buffer> {
  let convert: Converter | null | undefined
  for await (const chunk of withWholeHead(chunks)) {
    if (convert === undefined) {
      const encoding = given ?? detect(chunk, acceptsBinary ? note : null)
      if (encoding !== given) note(`converting UTF-16 to UTF-8; ${KEEP_BYTES}`)
      convert = encoding === undefined ? null : converter(encoding)
    }
    yield convert === null ? chunk : convert(chunk)
  }
  if (convert) yield convert()
}

/** Merges leading chunks until the first has `HEAD_BYTES`. A complete line is never delayed, because a user may be typing. */
async function* withWholeHead(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let head: Buffer | null = Buffer.alloc(0)
  for await (const chunk of chunks) {
    if (head === null) {
      yield chunk
      continue
    }
    head = Buffer.concat([head, chunk])
    if (head.length < HEAD_BYTES && !head.includes('\n')) continue
    yield head
    head = null
  }
  if (head !== null) yield head
}

function detect(chunk: Buffer, note: ((text: string) => void) | null): Encoding | undefined {
  const head = chunk.toString('latin1', 0, HEAD_BYTES)
  if (head.startsWith('\xff\xfe\0\0') || head.startsWith('\0\0\xfe\xff'))
    throw inputError('the input is UTF-32', `Save it as UTF-8, or ${KEEP_BYTES}`)
  if (head.startsWith('\xff\xfe')) return 'utf-16le'
  if (head.startsWith('\xfe\xff')) return 'utf-16be'
  if (!/^(?:[\t\n\r -~]\0){3}|^(?:\0[\t\n\r -~]){3}/.test(head)) return undefined
  const finding = 'the input looks like UTF-16 without a byte order mark'
  const flag = `--encoding ${chunk[0] === 0 ? 'utf-16be' : 'utf-16le'}`
  if (note === null) throw inputError(finding, `Use ${flag}, or ${KEEP_BYTES}`)
  note(`${finding}; keeping its bytes; use ${flag} to convert it`)
  return undefined
}

/** Converts a chunk to UTF-8. Call it without a chunk at the end of the input. */
type Converter = (chunk?: Buffer) => Buffer

function converter(encoding: Encoding): Converter {
  const decoder = new TextDecoder(encoding, { fatal: true })
  return (chunk) => {
    try {
      return Buffer.from(decoder.decode(chunk, { stream: chunk !== undefined }))
    } catch {
      throw inputError(
        `this or a later line is not valid ${encoding.toUpperCase()}`,
        `Correct the input, or ${KEEP_BYTES}`,
      )
    }
  }
}
