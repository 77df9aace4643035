/** JSON Schema for clients. A value is JSON text; it is validated when it is written, and against a reader's schema when it is read. */
import { decodeUtf8Anew } from '../../bytes/utf8.ts'
import { parseJson, stringifyJson } from '../core/exact-json.ts'
import type { FormatCodecs } from '../core/format.ts'
import { VALUE_DEPTH_MAX } from '../core/limits.ts'
import type { SchemaSource } from '../core/schema-types.ts'
import { exactValidator } from './exact-validation.ts'
import { parseJsonSchema } from './json-schema.ts'

const utf8 = new TextEncoder()
const AS_WRITTEN = { numbers: 'written' } as const

export const jsonCodecs: FormatCodecs = {
  encoder(source) {
    const validated = validatorOf(source)
    return (writer, value) => writer.raw(utf8.encode(validated(stringifyJson(value, { refusesLoss: true }))))
  },
  decoder(_writer, reader, { isJson }) {
    const validated = reader === null ? (text: string) => text : validatorOf(reader)
    return (bytes, start) =>
      parseJson(
        validated(decodeUtf8Anew(bytes, start, bytes.length)),
        VALUE_DEPTH_MAX,
        isJson ? AS_WRITTEN : {},
      )
  },
}

function validatorOf(source: SchemaSource): (text: string) => string {
  const schema = parseJsonSchema(source)
  if (schema.dynamicFault !== null) throw schema.dynamicFault
  const findViolation = exactValidator(schema)
  return (text) => {
    const violation = findViolation(parseJson(text, VALUE_DEPTH_MAX, AS_WRITTEN))
    if (violation !== null) throw violation
    return text
  }
}
