/** Restores from the cluster's bucket, with advice for an operator. */
import { restoreWithSchemas } from '../../client/admin/admin-bucket-schemas.ts'
import type { BucketRestoreOptions, BucketRestoreResult } from '../../client/admin/admin-bucket.ts'
import type { Client } from '../../client/client.ts'
import { requestsOf } from '../cluster-queries.ts'
import { explainRefusal } from '../state/needed-schemas.ts'

export interface BucketOptions extends BucketRestoreOptions {
  readonly skipsSchemas?: boolean | undefined
}

export async function restoreBucket(
  client: Client,
  { skipsSchemas, ...options }: BucketOptions,
): Promise<BucketRestoreResult> {
  const { signal } = options
  const schemas = skipsSchemas !== true
  const result = await restoreWithSchemas(requestsOf(client), { schemas, ...options }, explainRefusal)
  const notes: string[] = []
  if (options.validateOnly === true && result.positions.length > 0) {
    const groupIds = new Set(result.positions.map(({ groupId }) => groupId))
    for (const { groupId, state } of await client.admin().listGroups({ signal }))
      if (groupIds.has(groupId) && state !== 'Empty' && state !== 'Dead')
        notes.push(`Cannot restore the positions of group ${JSON.stringify(groupId)} while it has members`)
  }
  return { ...result, notes: [...result.notes, ...notes] }
}
