/**
 * The records of the registry's compacted topic. Keys and values are JSON in UTF-8, and a null value removes the entry.
 *
 *   key                               value
 *   ["schema", id]                    StoredSchema; in a context, the ID is a string such as ".eu:5"
 *   ["version", subject, version]     StoredVersion
 *   ["config", subject or null]       StoredConfig; a null subject stands for the whole registry
 *   ["mode", subject or null]         StoredMode
 *   ["highest-id"]                    { id, recoveryCount }; never removed, so an ID outlives its schema
 *
 * A later release may add fields to a value. A new kind of key needs a feature level.
 */
import { DecodeError } from '../../../bytes/decode-error.ts'
import { isList, isObject } from '../../../schemas/core/exact-json.ts'
import type {
  CompatibilityLevel,
  CompatibilityPolicy,
  RegistryMode,
  SchemaReference,
  SchemaType,
} from '../../../schemas/core/schema-types.ts'
import type { ParsedSchema } from '../../../schemas/schema-job.ts'
import type { RecordCodec } from '../../../coordinator/record-codec.ts'

export interface Owned {
  /** The user whose share of the registry's memory this entry counts against. Absent if no per-user limits apply to the writer. */
  readonly owner?: string | undefined
}

export interface StoredSchema extends ParsedSchema, Owned {
  readonly type: SchemaType
  /** The referenced schemas. A subject without an explicit context is in this schema's context. */
  readonly references: readonly SchemaReference[]
  /**
   * Set if the schema was identified by its exact text, so the older hashes of `identifyFormerly` do not find it. This field and
   * the following ones need feature level 4.
   */
  readonly isExact?: true | undefined
  /** Why the schema's text could not be parsed when it was imported. */
  readonly unchecked?: string | undefined
  /**
   * Set if Protobuf messages are numbered by their order in the schema's text, and that differs from their order in its
   * descriptor. See `SchemaSource`.
   */
  readonly messageIndexes?: 'text' | undefined
  /**
   * Set if the schema was imported with `messageIndexes: 'text'`, although numbering its Protobuf messages by text or by
   * descriptor gives the same result. The preference may matter for later versions.
   */
  readonly prefersText?: true | undefined
  /** Canonical JSON, as is `ruleSet`. Schemas that differ only in these two fields have the same hashes, but different IDs. */
  readonly metadata?: string | undefined
  readonly ruleSet?: string | undefined
}

/** An ID of the default context, or `context:ID`. */
export type SchemaKey = number | string

export function schemaKey(context: string, id: number): SchemaKey {
  return context === '' ? id : `${context}:${id}`
}

export function splitKey(key: SchemaKey): { readonly context: string; readonly id: number } {
  if (typeof key === 'number') return { context: '', id: key }
  const [context = '', id] = key.split(':')
  return { context, id: Number(id) }
}

export interface StoredVersion extends Owned {
  readonly id: number
  /** Soft-deleted. */
  readonly isDeleted: boolean
}

export interface RegistryConfig {
  readonly compatibilityLevel?: CompatibilityLevel | undefined
  readonly compatibilityPolicy?: CompatibilityPolicy | undefined
  readonly normalize?: boolean | undefined
}

export type StoredConfig = RegistryConfig & Owned

export interface StoredMode extends Owned {
  readonly mode: RegistryMode
}

export type SchemaRecord =
  | { readonly kind: 'schema'; readonly id: SchemaKey; readonly value: StoredSchema | null }
  | {
      readonly kind: 'version'
      readonly subject: string
      readonly version: number
      readonly value: StoredVersion | null
    }
  | { readonly kind: 'config'; readonly subject: string | null; readonly value: StoredConfig | null }
  | { readonly kind: 'mode'; readonly subject: string | null; readonly value: StoredMode | null }
  | { readonly kind: 'highest-id'; readonly value: { readonly id: number; readonly recoveryCount?: number } }

/** The parts of each kind's key, and the fields that its value must have. */
const LAYOUTS = new Map<unknown, { readonly key: readonly string[]; readonly fields: readonly string[] }>([
  ['schema', { key: ['id'], fields: ['type', 'text', 'references', 'hash', 'normalHash'] }],
  ['version', { key: ['subject', 'version'], fields: ['id', 'isDeleted'] }],
  ['config', { key: ['subject'], fields: [] }],
  ['mode', { key: ['subject'], fields: ['mode'] }],
  ['highest-id', { key: [], fields: ['id'] }],
])

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true })

export const SCHEMA_CODEC: RecordCodec<SchemaRecord> = {
  encode(record) {
    const parts: Readonly<Record<string, unknown>> = record
    const key = [record.kind, ...LAYOUTS.get(record.kind)!.key.map((name) => parts[name])]
    return {
      key: encoder.encode(JSON.stringify(key)),
      value: record.value && encoder.encode(JSON.stringify(record.value)),
    }
  },

  decode(keyBytes, valueBytes) {
    const key = parse(keyBytes)
    if (!isList(key)) throw new DecodeError('Cannot decode a schema record: its key is not an array', 0)
    const layout = LAYOUTS.get(key[0])
    if (layout === undefined) return null
    const value = valueBytes && parse(valueBytes)
    const isWhole =
      value === null ? layout.key.length > 0 : isObject(value) && layout.fields.every((name) => name in value)
    if (!isWhole || key.length !== 1 + layout.key.length)
      throw new DecodeError('Cannot decode a schema record: a field is missing', 0)
    return {
      kind: key[0],
      ...Object.fromEntries(layout.key.map((name, index) => [name, key[1 + index]])),
      value,
    } as SchemaRecord
  },

  tooLargeError: () => 'MESSAGE_TOO_LARGE',
}

function parse(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(decoder.decode(bytes))
  } catch {
    throw new DecodeError('Cannot decode a schema record: it is not JSON', 0)
  }
}
