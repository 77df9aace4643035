/** What each schema format provides. Every function throws `SchemaFault` for an invalid schema or value. */
import type { CompatibilityPolicy, SchemaSource } from './schema-types.ts'
import type { ValueWriter } from './value-writer.ts'
import type { ValueStyle } from './values.ts'

/** For the registry. `Parsed` is the format's own model. */
export interface FormatRules<Parsed> {
  parse(source: SchemaSource): Parsed
  /**
   * The checks for a new schema. Imported and stored ones are exempt, because other registries accept more.
   *
   * @param previous - The subject's latest version. What the schema keeps of it is exempt too.
   */
  check(schema: Parsed, previous: Parsed | null): void
  /** The text to store. */
  print(schema: Parsed, normalizes: boolean): string
  /** Equal for schemas that share an ID. Its hash is stored, so a change here gives known schemas new IDs. */
  identify(schema: Parsed, normalizes: boolean): string
  /** `identify` as it is below feature level 4, for the schemas that were stored then. Null if it is the same. */
  identifyFormerly(schema: Parsed, source: SchemaSource): ((normalizes: boolean) => string) | null
  traits(schema: Parsed): SchemaTraits
  /** Why `reader` cannot read all data of `writer`; empty if it can. */
  compare(reader: Parsed, writer: Parsed, policy: CompatibilityPolicy): Finding[]
}

export interface SchemaTraits {
  /** What it uses that brokers of feature level 3 cannot parse. */
  readonly novelty: string | null
  /** See `SchemaSource.messageIndexes`. False if the schema shows which one its sender uses. */
  readonly hasTwoNumberings?: boolean
}

export interface Finding {
  readonly place: string
  /** Stable, such as `READER_FIELD_MISSING_DEFAULT_VALUE`. */
  readonly rule: string
  readonly detail: string
}

export interface CodecOptions extends ValueStyle {
  /** Protobuf: the message to write. Default: the first of the file. */
  readonly message?: string | undefined
}

export type Encode = (writer: ValueWriter, value: unknown) => void
/** @param start - The position behind the schema ID. */
export type Decode = (bytes: Uint8Array, start: number) => unknown

/** For clients. Codecs are closures, not generated code, so they also run where a page's policy forbids `eval`. */
export interface FormatCodecs {
  encoder(source: SchemaSource, options: CodecOptions): Encode
  /** @param reader - The shape that the application expects. Null: the writer's. */
  decoder(writer: SchemaSource, reader: SchemaSource | null, options: CodecOptions): Decode
}
