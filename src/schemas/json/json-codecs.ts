/**
 * JSON Schema for clients. A value is JSON text; it is validated when it is written, and against a reader's schema when it is read.
 *
 * Invariant: the stricter validation applies only to writing. A reader also accepts a record if it is valid with its numbers as
 * doubles and without `$dynamicRef`, which is how 0.2.0 and many other producers validate.
 */
import { decodeUtf8Anew } from '../../bytes/utf8.ts'
import { parseJson, stringifyJson } from '../core/exact-json.ts'
import { shortenDouble } from '../core/exact-number.ts'
import type { FormatCodecs } from '../core/format.ts'
import { VALUE_DEPTH_MAX } from '../core/limits.ts'
import { SchemaFault } from '../core/schema-fault.ts'
import type { SchemaSource } from '../core/schema-types.ts'
import { exactValidator } from './exact-validation.ts'
import { findViolation, mapNumbers, parseJsonSchema, toDoubles, type JsonSchema } from './json-schema.ts'
import { toJsonValue } from './json-value.ts'

const utf8 = new TextEncoder()
const AS_WRITTEN = { numbers: 'written' } as const

export const jsonCodecs: FormatCodecs = {
  encoder(source) {
    const schema = parseStored(source)
    const validate = exactValidator(schema)
    return (writer, value) => {
      let text = stringifyJson(toJsonValue(schema, value))
      const written = parseJson(text, VALUE_DEPTH_MAX, AS_WRITTEN)
      const violation = validate(written)
      if (violation !== null) {
        const shortened = mapNumbers(written, shortenDouble)
        if (validate(shortened) !== null) throw violation
        text = stringifyJson(shortened)
      }
      writer.raw(utf8.encode(text))
    }
  },
  decoder(_writer, reader, { isJson }) {
    const check = reader === null ? null : readerCheck(reader)
    return (bytes, start) => {
      const text = decodeUtf8Anew(bytes, start, bytes.length)
      const value = parseJson(text, VALUE_DEPTH_MAX, isJson ? AS_WRITTEN : {})
      check?.(value, text)
      return value
    }
  },
}

function readerCheck(source: SchemaSource): (value: unknown, text: string) => void {
  const lenient = parseJsonSchema(source, { ignoresDynamicReferences: true })
  const validate = exactValidator(parseStored(source))
  return (value, text) => {
    if (findViolation(lenient, lenient.root, toDoubles(value)) === null) return
    const violation = validate(parseJson(text, VALUE_DEPTH_MAX, AS_WRITTEN))
    if (violation !== null) throw violation
  }
}

/** Parses a stored schema, and ignores `$dynamicRef` if it cannot be applied. The registry rejects that case only in new schemas. */
function parseStored(source: SchemaSource): JsonSchema {
  try {
    return parseJsonSchema(source)
  } catch (error) {
    if (!(error instanceof SchemaFault)) throw error
    return parseJsonSchema(source, { ignoresDynamicReferences: true })
  }
}
