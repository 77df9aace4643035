/** Restores from the cluster's bucket. The controller restores topics and metadata; single topics get their schemas from here. */
import { restoreFromBucket } from '../../client/admin/admin-bucket.ts'
import type { BucketRestoreOptions, BucketRestoreResult } from '../../client/admin/admin-bucket.ts'
import type { Client } from '../../client/client.ts'
import { SCHEMAS_TOPIC } from '../../metadata/topic-name.ts'
import { requestsOf } from '../cluster-queries.ts'
import { list } from '../state/fields.ts'
import { describeNeeded, planNeededSchemas } from '../state/needed-schemas.ts'
import { parseVersion } from '../state/schema-section.ts'
import type { Version } from '../state/schema-versions.ts'
import { schemaKind } from '../state/schemas.ts'

export interface BucketOptions extends BucketRestoreOptions {
  readonly skipsSchemas?: boolean | undefined
}

export async function restoreBucket(
  client: Client,
  { skipsSchemas, ...options }: BucketOptions,
): Promise<BucketRestoreResult> {
  const { signal } = options
  const notes = options.topics === undefined || skipsSchemas === true ? [] : await addSchemas(client, options)
  const result = await client.admin().restoreFromBucket(options)
  if (options.validateOnly === true && result.positions.length > 0) {
    const groupIds = new Set(result.positions.map(({ groupId }) => groupId))
    for (const { groupId, state } of await client.admin().listGroups({ signal }))
      if (groupIds.has(groupId) && state !== 'Empty' && state !== 'Dead')
        notes.push(`Cannot restore the positions of group ${JSON.stringify(groupId)} while it has members`)
  }
  return { ...result, notes: [...result.notes, ...notes] }
}

/** Before the topics, so that an interrupted restore can be repeated. @returns Notes. */
async function addSchemas(client: Client, options: BucketRestoreOptions): Promise<string[]> {
  const { signal } = options
  const trial = { ...options, validateOnly: true }
  let saved: Version[] = []
  await restoreFromBucket(requestsOf(client), trial, (json) => {
    // Brokers before 0.4.0 send none.
    if (json.length > 0) saved = list(JSON.parse(new TextDecoder().decode(json)), 'schemas', parseVersion)
  })
  if (saved.length === 0) return []
  const topics = await client.admin().listTopics({ signal, includeInternal: true })
  // The last step of a restore in steps brings the whole registry, and would find its topic taken.
  if (options.groups === false && !topics.some(({ name }) => name === SCHEMAS_TOPIC))
    return [
      'The records need schemas, which come with the restore of the whole cluster. Register none until then',
    ]
  const needed = await planNeededSchemas(client, saved, { signal })
  if (needed.length === 0) return []
  if (options.validateOnly !== true) {
    // Unlike the first trial, this one fails if the bucket's owner is running.
    await client.admin().restoreFromBucket(trial)
    await schemaKind.write(client, needed, { signal })
  }
  return [describeNeeded(needed)]
}
