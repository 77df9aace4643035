/** The basic types of the schema registry. Their names follow Confluent's. */

export const SCHEMA_TYPES = ['AVRO', 'PROTOBUF', 'JSON'] as const
/** A schema format. `JSON` is JSON Schema. */
export type SchemaType = (typeof SCHEMA_TYPES)[number]

export const COMPATIBILITY_LEVELS = [
  'BACKWARD',
  'BACKWARD_TRANSITIVE',
  'FORWARD',
  'FORWARD_TRANSITIVE',
  'FULL',
  'FULL_TRANSITIVE',
  'NONE',
] as const
/** With `BACKWARD`, a new version must read data of the latest one; `FORWARD` is the reverse, and `FULL` both. */
export type CompatibilityLevel = (typeof COMPATIBILITY_LEVELS)[number]

export const COMPATIBILITY_POLICIES = ['STRICT', 'LENIENT'] as const
/** For JSON Schema. `LENIENT` assumes that writers send only the properties that they declare. */
export type CompatibilityPolicy = (typeof COMPATIBILITY_POLICIES)[number]

export const REGISTRY_MODES = ['READWRITE', 'READONLY', 'READONLY_OVERRIDE', 'IMPORT'] as const
/** Which writes a registry or a subject accepts. */
export type RegistryMode = (typeof REGISTRY_MODES)[number]

/** A registered schema that another one uses. */
export interface SchemaReference {
  /** Avro: the full name of the type. Protobuf: the imported path. JSON Schema: the URL in `$ref`. */
  readonly name: string
  readonly subject: string
  readonly version: number
}

/** Everything that is needed to parse a schema. */
export interface SchemaSource {
  readonly type: SchemaType
  readonly text: string
  /** The direct and indirect references. Each is listed after the schemas that it references. */
  readonly imports: readonly { readonly name: string; readonly text: string }[]
  /**
   * Protobuf: how the message indexes in records are counted. With `text`, only the messages written in the schema text count.
   * By default, the implicit entry types of maps count too.
   */
  readonly messageIndexes?: 'text' | undefined
}

/** IDs and versions are positive int32 values. */
export const SCHEMA_ID_MAX = 2 ** 31 - 1
