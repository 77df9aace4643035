/** Converts keys, values and header values between bytes and what the console shows, reads and saves. */
import { latin1Of } from '../../base/arrays.ts'
import { toBase64 } from '../../base/base64.ts'
import type { ConsumerRecord } from '../../browser.ts'
import { visible } from '../ui/format.ts'

export type Encoding = 'json' | 'text' | 'hex'

export const ENCODINGS = [
  { value: 'json', label: 'JSON' },
  { value: 'text', label: 'Text' },
  { value: 'hex', label: 'Hex' },
]

/** The number of bytes decoded for a preview, which is more than a table cell can show. */
export const PREVIEW_BYTES = 240
const HEX_LINE_BYTES = 16

const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const lenient = new TextDecoder('utf-8', { ignoreBOM: true })

export function toText(bytes: Uint8Array): string {
  return lenient.decode(bytes)
}

export function detectEncoding(bytes: Uint8Array): Encoding {
  const text = toText(bytes)
  if (looksBinary(text)) return 'hex'
  return isJson(text) ? 'json' : 'text'
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** The start of a payload on one line. */
export function previewOf(bytes: Uint8Array): string {
  const start = bytes.subarray(0, PREVIEW_BYTES)
  const isTruncated = start.length < bytes.length
  // Drop the last character of a truncated preview, because its bytes may have been split.
  const text = isTruncated ? toText(start).slice(0, -1) : toText(start)
  return (looksBinary(text) ? toHex(start) : visible(text)) + (isTruncated ? '…' : '')
}

export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = []
  for (let position = 0; position < bytes.length; position += HEX_LINE_BYTES) {
    const line = bytes.subarray(position, position + HEX_LINE_BYTES)
    const ascii = latin1Of(line).replace(/[^ -~]/g, '.')
    lines.push(
      `${position.toString(16).padStart(6, '0')}  ${toHex(line).padEnd(3 * HEX_LINE_BYTES)} ${ascii}`,
    )
  }
  return lines.join('\n')
}

/** Converts typed text to bytes. JSON is validated, and then sent exactly as typed. */
export function encodePayload(
  name: string,
  text: string,
  encoding: Encoding,
  attempt = 'send the record',
): Uint8Array {
  if (encoding === 'json' && !isJson(text))
    throw new Error(`Cannot ${attempt}: its ${name} is not valid JSON`)
  if (encoding !== 'hex') return new TextEncoder().encode(text)
  const digits = text.replace(/\s/g, '')
  if (digits.length % 2 === 1 || /[^\da-f]/i.test(digits))
    throw new Error(`Cannot ${attempt}: its ${name} must be pairs of hexadecimal digits`)
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16))
}

/**
 * Converts bytes to text that `encodePayload` turns back into the same bytes. Bytes with a carriage return use hex, because a
 * text field would change it.
 */
export function toEditable(bytes: Uint8Array): { readonly text: string; readonly encoding: Encoding } {
  const encoding = bytes.includes(0x0d) ? 'hex' : detectEncoding(bytes)
  return { text: encoding === 'hex' ? toHex(bytes) : toText(bytes), encoding }
}

/** One line of the format that `millrace produce --input ndjson` reads. */
export function toJsonLine({
  topic,
  partition,
  offset,
  timestamp,
  key,
  value,
  headers,
}: ConsumerRecord): string {
  const line = {
    topic,
    partition,
    offset,
    timestampMs: timestamp,
    ...jsonFields('key', key),
    ...jsonFields('value', value),
    headers: headers.map((header) => ({ key: header.key, ...jsonFields('value', header.value) })),
  }
  return `${JSON.stringify(line)}\n`
}

function jsonFields(name: string, bytes: Uint8Array | null): Record<string, string | null> {
  if (bytes === null) return { [name]: null }
  try {
    return { [name]: strict.decode(bytes) }
  } catch {
    return { [name]: toBase64(bytes), [`${name}Encoding`]: 'base64' }
  }
}

function looksBinary(text: string): boolean {
  return text.includes('\ufffd') || text.includes('\0')
}

export function toHex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ')
}
