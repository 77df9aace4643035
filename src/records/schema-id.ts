/**
 * The schema ID at the start of a key or value, in Confluent's wire format. Data plane.
 *
 *   0: int8 | id: int32, big-endian | payload
 */

export const SCHEMA_PREFIX_BYTES = 5

export interface AllowedIds {
  readonly subject: string
  readonly ids: ReadonlySet<number>
}

export interface SchemaIdRules {
  readonly key: AllowedIds | null
  readonly value: AllowedIds | null
}

/** The ID of the `length` bytes at `start`, or 0 if they have none. */
export function schemaIdAt(bytes: Uint8Array, start: number, length: number): number {
  if (length < SCHEMA_PREFIX_BYTES || bytes[start] !== 0) return 0
  return Math.max(
    0,
    (bytes[start + 1]! << 24) | (bytes[start + 2]! << 16) | (bytes[start + 3]! << 8) | bytes[start + 4]!,
  )
}

export function schemaPrefix(id: number): Uint8Array {
  return Uint8Array.of(0, id >>> 24, id >>> 16, id >>> 8, id)
}

/** Checks the records of one batch. */
export class SchemaIdCheck {
  hasUnknownId = false
  readonly #bytes: Uint8Array
  readonly #rules: SchemaIdRules
  /** The last valid key and value IDs. Adjacent records usually share an ID, which is then looked up only once. */
  #validKeyId = -1
  #validValueId = -1

  constructor(bytes: Uint8Array, rules: SchemaIdRules) {
    this.#bytes = bytes
    this.#rules = rules
  }

  /** Describes a record's schema ID violation, or returns null. A null key or value (length -1) is always accepted. */
  findFault(keyEnd: number, keyLength: number, valueEnd: number, valueLength: number): string | null {
    const { key, value } = this.#rules
    if (key !== null && keyLength >= 0) {
      const id = schemaIdAt(this.#bytes, keyEnd - keyLength, keyLength)
      if (id !== this.#validKeyId && !key.ids.has(id)) return this.#fault('key', id, key)
      this.#validKeyId = id
    }
    if (value !== null && valueLength >= 0) {
      const id = schemaIdAt(this.#bytes, valueEnd - valueLength, valueLength)
      if (id !== this.#validValueId && !value.ids.has(id)) return this.#fault('value', id, value)
      this.#validValueId = id
    }
    return null
  }

  #fault(part: 'key' | 'value', id: number, { subject }: AllowedIds): string {
    if (id === 0)
      return `has a ${part} without a schema ID, which confluent.${part}.schema.validation requires`
    this.hasUnknownId = true
    return `has a ${part} with schema ID ${id}, which is not registered under subject ${subject}`
  }
}
