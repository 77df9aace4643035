/** Restored records name their schemas by ID, so they need them also in a cluster that has a registry of its own. */
import type { AdminOptions, ValidatingOptions } from '../../client/admin/admin-types.ts'
import type { Client } from '../../client/client.ts'
import { contextOf } from '../../schemas/core/subject-contexts.ts'
import { withReferences } from '../../schemas/core/used-schemas.ts'
import { counted } from '../reporter.ts'
import { TransferError } from '../transfer-error.ts'
import { isRefusal } from './follow.ts'
import type { Version } from './schema-versions.ts'
import { schemaKind } from './schemas.ts'

/**
 * Writes nothing. A version joins an existing subject as soft-deleted: records can be read, and the subject's latest version stays.
 *
 * @returns The versions to write. @throws {TransferError} If the cluster has another schema in the place of one.
 */
export async function planNeededSchemas(
  client: Client,
  needed: readonly Version[],
  options: AdminOptions,
): Promise<Version[]> {
  if (needed.length === 0) return []
  const existing = await schemaKind.list(client, options)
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
  const missing = withReferences(needed, (version) => !readable.has(contentOf(version))).map((version) =>
    subjects.has(version.subject) ? { ...version, isDeleted: true } : version,
  )
  const trial: ValidatingOptions = { ...options, validateOnly: true }
  try {
    if (missing.length > 0) await schemaKind.write(client, missing, trial)
    return missing
  } catch (error) {
    if (!isRefusal(error)) throw error
    throw new TransferError(
      'as its cause',
      `Cannot restore records without their schemas. ${error.message}`,
      'Nothing was written. Use a cluster without these schema IDs, or pass --skip schemas if no reader will use its registry',
      { cause: error },
    )
  }
}

export function describeNeeded(versions: readonly Version[]): string {
  return `The records need ${counted(versions.length, 'schema version')}, which the restore adds to the cluster's registry`
}
