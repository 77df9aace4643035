/** JSON Schema for clients. A value is JSON text; it is validated when it is written, and against a reader's schema when it is read. */
import { decodeUtf8Anew } from '../../bytes/utf8.ts'
import { parseJson, stringifyJson } from '../core/exact-json.ts'
import type { FormatCodecs } from '../core/format.ts'
import { VALUE_DEPTH_MAX } from '../core/limits.ts'
import { findViolation, parseDoubles, parseJsonSchema } from './json-schema.ts'
import type { JsonSchema } from './json-schema.ts'

const utf8 = new TextEncoder()

export const jsonCodecs: FormatCodecs = {
  encoder(source) {
    const schema = parseJsonSchema(source)
    return (writer, value) => writer.raw(utf8.encode(validated(schema, stringifyJson(value))))
  },
  decoder(_writer, reader) {
    const schema = reader === null ? null : parseJsonSchema(reader)
    return (bytes, start) => {
      const text = decodeUtf8Anew(bytes, start, bytes.length)
      return parseJson(schema === null ? text : validated(schema, text), VALUE_DEPTH_MAX)
    }
  },
}

function validated(schema: JsonSchema, text: string): string {
  const violation = findViolation(schema, schema.root, parseDoubles(text))
  if (violation !== null) throw violation
  return text
}
