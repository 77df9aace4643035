/** What each schema format provides. Every function throws `SchemaFault` for an invalid schema or value. */
import type { CompatibilityPolicy, SchemaSource } from './schema-types.ts'
import type { ValueWriter } from './value-writer.ts'
import type { ValueStyle } from './values.ts'

/** The rules that the registry applies to one format. `Parsed` is the format's parsed schema. */
export interface FormatRules<Parsed> {
  parse(source: SchemaSource): Parsed
  /**
   * The checks for a new schema. Imported and stored schemas are exempt, because other registries accept more.
   *
   * @param previous - The subject's latest version. Parts that are unchanged from it are also exempt.
   */
  check(schema: Parsed, previous: Parsed | null): void
  /** The text to store. */
  print(schema: Parsed, normalizes: boolean): string
  /** Returns a text that is equal for schemas that share an ID. Its hash is stored, so changing this function gives known schemas new IDs. */
  identify(schema: Parsed, normalizes: boolean): string
  /**
   * Returns the `identify` function that applied below `millrace.version` 4, to find schemas that were stored then. Null if it
   * gives the same results as the current one.
   */
  identifyFormerly(schema: Parsed, source: SchemaSource): ((normalizes: boolean) => string) | null
  traits?(schema: Parsed): SchemaTraits
  /** Why `reader` cannot read all data of `writer`; empty if it can. */
  compare(reader: Parsed, writer: Parsed, policy: CompatibilityPolicy): Finding[]
}

export interface SchemaTraits {
  /**
   * True if the schema's Protobuf messages can be numbered in two ways (see `SchemaSource.messageIndexes`). False if the schema
   * shows which way its sender uses.
   */
  readonly hasTwoNumberings?: boolean
}

export interface Finding {
  readonly place: string
  /** A stable identifier of the violated rule, such as `READER_FIELD_MISSING_DEFAULT_VALUE`. */
  readonly rule: string
  readonly detail: string
}

export interface CodecOptions extends ValueStyle {
  /** Protobuf: the message to write. Default: the first of the file. */
  readonly message?: string | undefined
}

export type Encode = (writer: ValueWriter, value: unknown) => void
/** @param start - The position after the schema ID. */
export type Decode = (bytes: Uint8Array, start: number) => unknown

/**
 * The encoder and decoder of one format, for clients. They are closures, not generated code, so they also run where a web page's
 * security policy forbids `eval`. Only JSON Schema has a second edition, with a compiled check.
 */
export interface FormatCodecs {
  encoder(source: SchemaSource, options: CodecOptions): Encode
  /** @param reader - The shape that the application expects. Null: the writer's. */
  decoder(writer: SchemaSource, reader: SchemaSource | null, options: CodecOptions): Decode
}
