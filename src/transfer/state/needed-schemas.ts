/**
 * Finds the schemas that restored records need. Records refer to schemas by ID, so those schemas must be restored even into a cluster
 * that already uses its registry.
 */
import type { AdminOptions, ValidatingOptions } from '../../client/admin/admin-types.ts'
import type { Client } from '../../client/client.ts'
import { missingVersions } from '../../client/schemas/missing-versions.ts'
import { TransferError } from '../transfer-error.ts'
import { isRefusal } from './follow.ts'
import type { Version } from './schema-versions.ts'
import { schemaKind } from './schemas.ts'

/**
 * Checks that the needed schemas can be imported. Writes nothing.
 *
 * @returns The versions to write. @throws {TransferError} If the cluster has a different schema under a needed ID or version.
 */
export async function planNeededSchemas(
  client: Client,
  needed: readonly Version[],
  options: AdminOptions,
): Promise<Version[]> {
  if (needed.length === 0) return []
  const missing = missingVersions(needed, await schemaKind.list(client, options))
  const trial: ValidatingOptions = { ...options, validateOnly: true }
  try {
    if (missing.length > 0) await schemaKind.write(client, missing, trial)
    return missing
  } catch (error) {
    throw explainRefusal(error)
  }
}

/** Adds advice to an error with which the registry rejected the trial import. */
export function explainRefusal(error: unknown): unknown {
  if (!isRefusal(error)) return error
  return new TransferError(
    'as its cause',
    `Cannot restore records without their schemas. ${error.message}`,
    'Nothing was written. Use a cluster without these schema IDs, or pass --skip schemas if no reader will use its registry',
    { cause: error },
  )
}
