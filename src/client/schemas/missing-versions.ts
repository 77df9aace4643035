/** Which versions a registry lacks for restored records. Pure. */
import { contextOf } from '../../schemas/core/subject-contexts.ts'
import { withReferences } from '../../schemas/core/used-schemas.ts'
import type { SchemaExport } from './schema-types.ts'

type Version = SchemaExport['versions'][number]

/**
 * Returns the versions to import. A version for an existing subject is marked soft-deleted, so that its records can be read while the
 * subject's latest version stays the same.
 */
export function missingVersions(needed: readonly Version[], existing: readonly Version[]): Version[] {
  const contentOf = ({ subject, id, type, schema, references }: Version): string =>
    JSON.stringify([
      contextOf(subject),
      id,
      type,
      schema,
      references.map((one) => [one.name, one.subject, one.version]),
    ])
  const readable = new Set(existing.map(contentOf))
  const subjects = new Set(existing.map(({ subject }) => subject))
  return withReferences(needed, (version) => !readable.has(contentOf(version))).map((version) =>
    subjects.has(version.subject) ? { ...version, isDeleted: true } : version,
  )
}

export function describeNeeded({ length }: readonly Version[]): string {
  return `The records need ${length} schema version${length === 1 ? '' : 's'}, which the restore adds to the cluster's registry`
}
