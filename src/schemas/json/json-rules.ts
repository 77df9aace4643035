/** JSON Schema for the registry. */
import { stringifyJson } from '../core/exact-json.ts'
import type { FormatRules } from '../core/format.ts'
import { compareJsonSchemas } from './json-compatibility.ts'
import { checkPatterns, parseJsonSchema } from './json-schema.ts'
import type { JsonSchema } from './json-schema.ts'

function print({ document }: JsonSchema, normalizes: boolean): string {
  return stringifyJson(document, { sortsKeys: normalizes })
}

export const jsonRules: FormatRules<JsonSchema> = {
  parse: parseJsonSchema,
  check: checkPatterns,
  print,
  identify: print,
  compare: compareJsonSchemas,
}
