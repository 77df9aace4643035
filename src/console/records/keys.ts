/** Record keys as text, as big-endian integers like those of Kafka's serializers, or as hexadecimal bytes. */

export const KEY_FORMATS = [
  { value: 'auto', label: 'Keys: automatic' },
  { value: 'text', label: 'Keys: text' },
  { value: 'integer', label: 'Keys: integer' },
  { value: 'hex', label: 'Keys: hex' },
] as const

export type KeyFormat = (typeof KEY_FORMATS)[number]['value']

/** Reads a key as an integer. Null unless the key has 4 or 8 bytes. With `auto`, also null if the key is printable text. */
export function integerOf(key: Uint8Array | null, format: KeyFormat): bigint | null {
  if (key === null || (key.length !== 4 && key.length !== 8) || format === 'text' || format === 'hex')
    return null
  if (format === 'auto' && !/[\p{Cc}\ufffd]/u.test(new TextDecoder().decode(key))) return null
  const view = new DataView(key.buffer, key.byteOffset, key.length)
  return key.length === 4 ? BigInt(view.getInt32(0)) : view.getBigInt64(0)
}

/** Returns every byte sequence that the typed key could mean. */
export function encodingsOf(text: string, format: KeyFormat): Uint8Array[] {
  if (format === 'hex') {
    const digits = text.replace(/\s/g, '')
    if (digits.length % 2 === 1 || /[^\da-f]/i.test(digits))
      throw new Error(`Cannot use "${text}" as the key: expected pairs of hexadecimal digits`)
    return [Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16))]
  }
  const integers = format === 'text' ? [] : integerEncodings(text)
  if (format !== 'integer') return [new TextEncoder().encode(text), ...integers]
  if (integers.length === 0)
    throw new Error(`Cannot use "${text}" as the key: expected a whole number of at most 64 bits`)
  return integers
}

function integerEncodings(text: string): Uint8Array[] {
  if (!/^(0|-?[1-9]\d*)$/.test(text)) return []
  const value = BigInt(text)
  const bytes = new Uint8Array(8)
  new DataView(bytes.buffer).setBigInt64(0, value)
  return [4, 8]
    .filter((size) => BigInt.asIntN(8 * size, value) === value)
    .map((size) => bytes.slice(8 - size))
}
