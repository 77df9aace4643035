/**
 * JSON Schema for clients. A value is JSON text; it is validated when it is written, and against a reader's schema when it is read.
 *
 * Invariant: the stricter validation applies only to writing. A reader also accepts a record if it is valid with its numbers as
 * doubles and without `$dynamicRef`, which is how 0.2.0 and many other producers validate.
 *
 * Invariant: a compiled check only accepts. The interpreter judges every value that the check rejects or cannot take, and words the error.
 */
import { decodeUtf8Anew } from '../../bytes/utf8.ts'
import { parseJson, stringifyJson } from '../core/exact-json.ts'
import { shortenDouble } from '../core/exact-number.ts'
import type { FormatCodecs } from '../core/format.ts'
import { VALUE_DEPTH_MAX } from '../core/limits.ts'
import { SchemaFault } from '../core/schema-fault.ts'
import type { SchemaSource } from '../core/schema-types.ts'
import type { Check } from './compile-check.ts'
import { exactValidator, sharpnessTest } from './exact-validation.ts'
import { findViolation, mapNumbers, parseJsonSchema, toDoubles, type JsonSchema } from './json-schema.ts'
import { toJsonValue } from './json-value.ts'
import { parsePlainJson, stringifyPlainJson } from './plain-json.ts'

type Compile = (schema: JsonSchema) => Check | null

const AS_WRITTEN = { numbers: 'written' } as const
/**
 * The values that an encoder or decoder interprets before it compiles its schema. Compiling takes about as long as these do, and
 * an application may create a serde for each request.
 */
const INTERPRETED_VALUES = 100

/** The codecs that generate no code. */
export const jsonCodecs = jsonCodecsWith(() => null)

export function jsonCodecsWith(compile: Compile, interpretedValues = INTERPRETED_VALUES): FormatCodecs {
  /** Returns a function that is called once for each value, and returns the compiled check if there is one. */
  const compileLater = (schema: JsonSchema): (() => Check | null) => {
    let left = interpretedValues
    let check: Check | null | undefined
    return () => {
      if (check === undefined && left-- === 0) check = compile(schema)
      return check ?? null
    }
  }
  return {
    encoder(source) {
      const schema = parseStored(source)
      const [findCheck, isSharp, toText] = [compileLater(schema), sharpnessTest(schema), exactWriter(schema)]
      return (writer, value) => {
        const data = toJsonValue(schema, value)
        const check = findCheck()
        const text = check === null ? null : stringifyPlainJson(data, isSharp)
        writer.utf8(text !== null && check?.(data) === true ? text : toText(data))
      }
    },
    decoder(_writer, reader, { isJson }) {
      const lenient = reader && parseJsonSchema(reader, { ignoresDynamicReferences: true })
      const findCheck = lenient && compileLater(lenient)
      const validate = reader && lenient && readerCheck(reader, lenient)
      return (bytes, start) => {
        const text = decodeUtf8Anew(bytes, start, bytes.length)
        const plain = isJson ? undefined : parsePlainJson(text)
        if (plain !== undefined && findCheck?.()?.(plain) === true) return plain
        const value = plain ?? parseJson(text, VALUE_DEPTH_MAX, isJson ? AS_WRITTEN : {})
        validate?.(value, text)
        return value
      }
    },
  }
}

/** Returns a function that prints data, and validates the text by all its digits. */
function exactWriter(schema: JsonSchema): (data: unknown) => string {
  const validate = exactValidator(schema)
  return (data) => {
    const text = stringifyJson(data)
    const written = parseJson(text, VALUE_DEPTH_MAX, AS_WRITTEN)
    const violation = validate(written)
    if (violation === null) return text
    const shortened = mapNumbers(written, shortenDouble)
    if (validate(shortened) !== null) throw violation
    return stringifyJson(shortened)
  }
}

function readerCheck(source: SchemaSource, lenient: JsonSchema): (value: unknown, text: string) => void {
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
