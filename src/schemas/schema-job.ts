/** The work that the registry does off the event loop. Jobs and results are plain data, so that they can cross threads. */
import type { SchemaTraits } from './core/format.ts'
import type { CompatibilityPolicy, SchemaSource } from './core/schema-types.ts'

export interface ParseJob {
  readonly kind: 'parse'
  readonly source: SchemaSource
  /** The schema's references as text, which is hashed as part of its identity. */
  readonly references: string
  readonly normalizes: boolean
  /** Whether the checks for a new schema apply. See `FormatRules.check`. */
  readonly isNew: boolean
  readonly previous?: SchemaSource | undefined
}

/** Identifies a schema that cannot be parsed, by its text. */
export interface DigestJob extends Pick<ParseJob, 'source' | 'references'> {
  readonly kind: 'digest'
}

export interface CompareJob {
  readonly kind: 'compare'
  readonly source: SchemaSource
  readonly others: readonly { readonly version: number; readonly source: SchemaSource }[]
  readonly isBackward: boolean
  readonly isForward: boolean
  readonly policy: CompatibilityPolicy
}

/** Converts Protobuf text to a FileDescriptorProto in base64. */
export interface SerializeJob {
  readonly kind: 'serialize'
  readonly source: SchemaSource
}

export type SchemaJob = ParseJob | DigestJob | CompareJob | SerializeJob

export interface SchemaHashes {
  /** The hash that identifies the schema. It is equal for schemas that share an ID. */
  readonly hash: string
  /** The hash of the normalized schema. It is equal for schemas with the same normal form. */
  readonly normalHash: string
}

export interface ParsedSchema extends SchemaHashes {
  readonly text: string
}

export interface JobResults {
  /** `objection` is the reason why `FormatRules.check` rejects the schema, or null. */
  readonly parse: ParsedSchema &
    SchemaTraits & {
      readonly objection: string | null
      /** The hashes under the rules from before `millrace.version` 4. See `FormatRules.identifyFormerly`. */
      readonly former: SchemaHashes
    }
  readonly digest: ParsedSchema
  /** One sentence for each incompatibility. */
  readonly compare: readonly string[]
  readonly serialize: string
}

/** `fault` is the place and cause that make the schema invalid. */
export type JobOutcome<Result = JobResults[SchemaJob['kind']]> =
  { readonly result: Result } | { readonly fault: string }
