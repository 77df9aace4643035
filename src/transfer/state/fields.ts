/** Validates the JSON values of a manifest. `at` is the path of the value, for the error message. */

/** Strings of the protocol have a 16-bit length. */
const TEXT_BYTES_MAX = 32_767

export class InvalidField extends Error {
  constructor(path: string, expected: string) {
    super(`expected ${expected} in ${path}`)
  }
}

export function configs(value: unknown, at: string): Readonly<Record<string, string>> {
  const entries = Object.entries(object(value, at))
  return Object.fromEntries(entries.map(([key, text]) => [string(key, at), string(text, at)]))
}

export function object(value: unknown, at: string): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new InvalidField(at, 'an object')
  return value as Record<string, unknown>
}

export function list<T>(value: unknown, at: string, parse: (item: unknown, at: string) => T): T[] {
  if (!Array.isArray(value)) throw new InvalidField(at, 'an array')
  return value.map((item, index) => parse(item, `${at}[${index}]`))
}

export function string(value: unknown, at: string): string {
  if (typeof value === 'string' && Buffer.byteLength(value) <= TEXT_BYTES_MAX) return value
  throw new InvalidField(at, `a string of at most ${TEXT_BYTES_MAX} bytes`)
}

export function count(value: unknown, at: string, min = 0, max = Number.MAX_SAFE_INTEGER): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value
  throw new InvalidField(at, `a whole number from ${min} to ${max}`)
}

export function choice<const T extends string>(value: unknown, at: string, choices: readonly T[]): T {
  const found = choices.find((one) => one === value)
  if (found === undefined) throw new InvalidField(at, `one of ${choices.join(', ')}`)
  return found
}

export function base64(value: unknown, at: string, bytesMin: number, bytesMax: number): string {
  const bytes = Buffer.from(string(value, at), 'base64')
  if (bytes.toString('base64') === value && bytes.length >= bytesMin && bytes.length <= bytesMax) return value
  throw new InvalidField(at, `${bytesMin} to ${bytesMax} bytes in base64`)
}
