/** The registry's rules for JSON Schema. */
import { stringifyJson } from '../core/exact-json.ts'
import type { FormatRules } from '../core/format.ts'
import { compareJsonSchemas } from './json-compatibility.ts'
import { checkPatterns, parseJsonSchema, type JsonSchema } from './json-schema.ts'

function print({ document }: JsonSchema, normalizes: boolean, roundsNumbers = false): string {
  return stringifyJson(document, { sortsKeys: normalizes, roundsNumbers })
}

export const jsonRules: FormatRules<JsonSchema> = {
  parse: parseJsonSchema,
  check(schema, previous) {
    if (schema.dynamicFault !== null) throw schema.dynamicFault
    checkPatterns(schema, previous)
  },
  print,
  identify: print,
  identifyFormerly: (schema) => (normalizes) => print(schema, normalizes, true),
  compare: compareJsonSchemas,
}
