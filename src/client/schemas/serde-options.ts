/** The names of the options of serdes and deserializers. */
import type { SchemaSerdeOptions } from './schema-types.ts'

const COMMON_OPTIONS = { timeoutMs: true, signal: true, int64: true } as const

export const DESERIALIZER_OPTIONS = { ...COMMON_OPTIONS, reader: true, subject: true } as const

export const SERDE_OPTIONS: Readonly<Record<keyof SchemaSerdeOptions, true>> = {
  ...COMMON_OPTIONS,
  subject: true,
  type: true,
  schema: true,
  references: true,
  normalize: true,
  metadata: true,
  ruleSet: true,
  register: true,
  version: true,
  message: true,
}
