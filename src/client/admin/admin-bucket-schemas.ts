/**
 * Restores single topics from the bucket together with their schemas. The schemas are imported first, so that an interrupted
 * restore can be repeated.
 */
import { describeNeeded, missingVersions } from '../schemas/missing-versions.ts'
import { SchemaRegistry } from '../schemas/schema-registry.ts'
import type { SchemaExport } from '../schemas/schema-types.ts'
import { restoreFromBucket, type BucketRestoreOptions, type BucketRestoreResult } from './admin-bucket.ts'
import type { AdminRequests } from './admin-requests.ts'

/** @param explain - Converts the registry's error into the error to throw. */
export async function restoreWithSchemas(
  requests: AdminRequests,
  options: BucketRestoreOptions,
  explain = (error: unknown): unknown => error,
): Promise<BucketRestoreResult> {
  const isSkipped = options.topics === undefined || options.schemas === false
  const notes = isSkipped ? [] : await addSchemas(requests, options, explain)
  const result = await restoreFromBucket(requests, options)
  return { ...result, notes: [...result.notes, ...notes] }
}

/** Imports the schemas that the topics need. @returns Notes for the result. */
async function addSchemas(
  requests: AdminRequests,
  options: BucketRestoreOptions,
  explain: (error: unknown) => unknown,
): Promise<string[]> {
  const { signal } = options
  const trial = { ...options, validateOnly: true }
  let saved: SchemaExport['versions'] = []
  await restoreFromBucket(requests, trial, (json) => {
    // The JSON is not validated here, because the import validates it.
    if (json.length > 0) saved = JSON.parse(new TextDecoder().decode(json)) as typeof saved
  })
  if (saved.length === 0) return []
  const registry = new SchemaRegistry(requests.cluster, undefined)
  const existing = await registry.export({ signal })
  // Do not create the registry if the operator may be restoring the cluster with several calls. The last call restores the whole
  // registry, and would fail if its topic already existed.
  if (options.groups === false && existing.highestId === 0)
    return [
      'The records need schemas, which come with the restore of the whole cluster. Register none until then',
    ]
  const versions = missingVersions(saved, existing.versions)
  if (versions.length === 0) return []
  const contents = { highestId: 0, settings: {}, subjects: [], versions }
  await registry.import(contents, { signal, validateOnly: true }).catch((error: unknown) => {
    throw explain(error)
  })
  if (options.validateOnly !== true) {
    // Run a second dry run before importing. Unlike the first, it fails if the cluster that owns the bucket is still running.
    await restoreFromBucket(requests, trial)
    await registry.import(contents, { signal })
  }
  return [describeNeeded(versions)]
}
