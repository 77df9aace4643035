/**
 * Splits one input of `produce` into the byte strings that become records.
 *
 *   auto     lines; the first line decides whether CRs and byte order marks are part of the format or of the data
 *   text     lines that end in LF, CRLF or CR, without byte order marks; a line that is not text is an error
 *   ndjson   as text
 *   jsonl    as text
 *   raw      lines that end in LF, byte for byte
 *   whole    the entire input, byte for byte
 *
 * In `auto`, every conversion and every suspicious byte that is kept produces a note.
 */
import { isUtf8 } from 'node:buffer'
import { humanBytes } from '../terminal/format.ts'
import { KEEP_BYTES, toUtf8, type Encoding } from './input-encoding.ts'
import { inputError } from './input-error.ts'
import { LINE_BYTES_MAX, LineSplitter } from './lines.ts'

export const INPUT_FORMATS = ['auto', 'text', 'raw', 'ndjson', 'jsonl', 'whole'] as const

export interface InputOptions {
  readonly input: (typeof INPUT_FORMATS)[number]
  readonly encoding?: Encoding
}

const CR = 13
const BOM_BYTES = 3
const NAME_ENCODING = 'for UTF-16 without a BOM, use --encoding utf-16le or --encoding utf-16be'

/** Yields the complete lines of each chunk. `note` receives warnings for the user, and may get the same warning many times. */
export async function* readLines(
  chunks: AsyncIterable<Buffer>,
  { input, encoding }: InputOptions,
  note: (text: string) => void,
): AsyncGenerator<Uint8Array[]> {
  if (input === 'whole') yield [await readWhole(chunks)]
  else if (input === 'raw') yield* split(chunks)
  else if (input === 'auto') {
    const clean = autoCleaner(note)
    for await (const lines of split(toUtf8(chunks, encoding, note), note)) yield lines.map(clean)
  } else {
    for await (const lines of split(
      withLineFeeds(toUtf8(chunks, encoding, () => undefined)),
      () => undefined,
    )) {
      // The JSON formats check the encoding of each value themselves.
      const bad = lines.find((line) => line.includes(0) || (input === 'text' && !isUtf8(line)))
      const good = bad === undefined ? lines : lines.slice(0, lines.indexOf(bad))
      yield good.map((line) => (hasBom(line) ? line.subarray(BOM_BYTES) : line))
      if (bad !== undefined)
        throw inputError(
          bad.includes(0) ? 'it has a NUL character' : 'it is not valid UTF-8',
          `Save it as UTF-8, or ${KEEP_BYTES}; ${NAME_ENCODING}`,
        )
    }
  }
}

/** @param note - If given, the input is treated as text, and this function receives a warning about lines that end in a bare CR. */
async function* split(
  chunks: AsyncIterable<Buffer>,
  note?: (text: string) => void,
): AsyncGenerator<Uint8Array[]> {
  const splitter = new LineSplitter()
  for await (const chunk of chunks) {
    const lines = splitter.push(chunk)
    if (lines === 'too-long') throw tooLong()
    yield lines
  }
  const last = splitter.end()
  if (last === null) return
  if (note !== undefined && last.length === BOM_BYTES && hasBom(last)) return // The input is only a byte order mark: an empty text file.
  if (last.subarray(0, -1).includes(CR))
    note?.('a CR without LF does not end a line; use --input text to split there')
  yield [last]
}

function autoCleaner(note: (text: string) => void): (line: Uint8Array) => Uint8Array {
  let removesBom: boolean | undefined
  let removesCr: boolean | undefined
  const report = (removes: boolean, what: string): void =>
    note(
      removes
        ? `removing ${what}; ${KEEP_BYTES}`
        : `keeping ${what}, because the first line has none; use --input text to remove them`,
    )
  return (line) => {
    const startsWithBom = hasBom(line)
    const endsWithCr = line.at(-1) === CR
    if (removesBom === undefined && line.includes(0)) note(`keeping NUL bytes; ${NAME_ENCODING}`)
    removesBom ??= startsWithBom
    removesCr ??= endsWithCr
    if (!startsWithBom && !endsWithCr) return line
    if (startsWithBom) report(removesBom, 'byte order marks (BOM)')
    if (endsWithCr) report(removesCr, 'the CRs of CRLF line endings')
    return line.subarray(
      startsWithBom && removesBom ? BOM_BYTES : 0,
      endsWithCr && removesCr ? -1 : undefined,
    )
  }
}

/** Replaces CRLF and CR with LF. Latin-1 maps each byte to one character and back. */
async function* withLineFeeds(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let followsCr = false
  for await (const chunk of chunks) {
    if (chunk.length === 0) continue
    const text = chunk.toString('latin1')
    const rest = followsCr && text.startsWith('\n') ? text.slice(1) : text
    yield Buffer.from(rest.replace(/\r\n?/g, '\n'), 'latin1')
    followsCr = text.endsWith('\r')
  }
}

async function readWhole(chunks: AsyncIterable<Buffer>): Promise<Buffer> {
  const all: Buffer[] = []
  let bytes = 0
  for await (const chunk of chunks) {
    bytes += chunk.length
    if (bytes > LINE_BYTES_MAX) throw tooLong()
    all.push(chunk)
  }
  return Buffer.concat(all)
}

function hasBom(line: Uint8Array): boolean {
  return line[0] === 0xef && line[1] === 0xbb && line[2] === 0xbf
}

function tooLong(): Error {
  return inputError(`it exceeds the limit of ${humanBytes(LINE_BYTES_MAX)}`)
}
