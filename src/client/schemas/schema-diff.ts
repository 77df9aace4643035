/** Compares two schemas line by line. JSON is indented first, since registries store it on one line. */
import { diffArrays } from 'diff'
import { parseJson, stringifyJson } from '../../schemas/core/exact-json.ts'
import { SCHEMA_DEPTH_MAX } from '../../schemas/core/limits.ts'
import { SchemaFault } from '../../schemas/core/schema-fault.ts'
import type { RegisteredSchema, SchemaDiffLine } from './schema-types.ts'

/** The maximum number of changed lines, because the diff takes quadratic time. With more changes, the whole schema is shown as replaced. */
const CHANGES_MAX = 2000

export function diffSchemas(from: RegisteredSchema, to: RegisteredSchema): SchemaDiffLine[] {
  const [before, after] = [linesOf(from), linesOf(to)]
  // Ignore a trailing comma, which appears on the previous line whenever an item is appended to a list.
  const comparator = (a: string, b: string): boolean => a === b || a === `${b},` || b === `${a},`
  const parts = diffArrays(before, after, { comparator, maxEditLength: CHANGES_MAX }) ?? [
    { value: before, added: false, removed: true },
    { value: after, added: true, removed: false },
  ]
  return parts.flatMap(({ value, added, removed }) =>
    value.map((text): SchemaDiffLine => ({ change: added ? 'added' : removed ? 'removed' : 'none', text })),
  )
}

function linesOf({ type, schema, references }: RegisteredSchema): string[] {
  const comments = references.map(
    ({ name, subject, version }) => `// ${name}: version ${version} of ${subject}`,
  )
  return [...comments, ...(type === 'PROTOBUF' ? schema.trimEnd() : indent(schema)).split('\n')]
}

function indent(text: string): string {
  try {
    return stringifyJson(parseJson(text, SCHEMA_DEPTH_MAX, { numbers: 'written' }), { isIndented: true })
  } catch (error) {
    if (error instanceof SchemaFault) return text // Show the text unchanged. Another registry may accept schemas that are not strict JSON.
    throw error
  }
}
