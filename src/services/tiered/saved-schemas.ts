/**
 * Reads the schemas of some topics from the copy of the registry's topic. A restore reads no tiered history, so these are the subjects that
 * are named after the topics, and those that their first records use.
 */
import { mapConcurrently } from '../../base/map-concurrently.ts'
import { findTopicOfSubject } from '../../base/subject-names.ts'
import { isInternal, SCHEMAS_TOPIC } from '../../metadata/topic-name.ts'
import { Rejection } from '../../controller/operation.ts'
import { contextOf } from '../../schemas/core/subject-contexts.ts'
import { schemaIdIn, versionIdOf, withReferences } from '../../schemas/core/used-schemas.ts'
import {
  SCHEMA_CODEC,
  schemaKey,
  type SchemaKey,
  type SchemaRecord,
  type StoredSchema,
} from '../registry/state/schema-record.ts'
import type { RestoreSource, SavedCopy } from './restore-source.ts'
import { readSavedRecords } from './saved-records.ts'
import type { Manifests } from './store/manifests.ts'
import { unlessLost } from './store/object-format.ts'
import type { CopyRange } from './store/remote-lookup.ts'

/** How many partitions and batches of each topic are sampled for schema IDs. */
const SAMPLE = { partitionCount: 8, batchCount: 16 }

/** @returns JSON: versions as a registry exports them. @throws {Rejection | ObjectStoreError} */
export async function readSavedSchemas(
  manifests: Manifests,
  { all, topics }: RestoreSource,
): Promise<Uint8Array> {
  const registry = all.find(({ saved }) => saved.name === SCHEMAS_TOPIC && isInternal(saved))?.copies[0]
  const versions = registry === undefined ? [] : await unlessLost(readVersions(manifests, registry.log))
  if (versions === null)
    throw new Rejection(
      'INVALID_CONFIG',
      'Cannot restore schemas: an object of the registry is lost. Choose another point, or add --skip schemas',
    )
  const ids = new Set<number>()
  const sampled = topics.flatMap(({ copies }) =>
    copies.filter(({ log }) => log.sizeBytes > 0).slice(0, SAMPLE.partitionCount),
  )
  const sample = async ({ log }: SavedCopy): Promise<void> => {
    let count = 0
    for await (const records of readSavedRecords(manifests, log)) {
      for (const { key, value } of records)
        for (const id of [schemaIdIn(key), schemaIdIn(value)]) if (known.has(id)) ids.add(id)
      if (++count === SAMPLE.batchCount) return
    }
  }
  const known = new Set(versions.map(({ id }) => id))
  // Ignore lost objects here; the restore itself reports them.
  if (known.size > 0)
    await mapConcurrently(sampled, SAMPLE.partitionCount, (copy) => unlessLost(sample(copy)))
  const names = new Set(topics.map(({ saved }) => saved.name))
  const subjects = new Set(
    versions
      .filter(({ id, subject }) => ids.has(id) || names.has(findTopicOfSubject(subject) ?? ''))
      .map(({ subject }) => subject),
  )
  return new TextEncoder().encode(
    JSON.stringify(withReferences(versions, ({ subject }) => subjects.has(subject))),
  )
}

interface ExportedVersion extends Pick<StoredSchema, 'references'> {
  readonly subject: string
  readonly version: number
  readonly id: number
}

async function readVersions(manifests: Manifests, log: CopyRange): Promise<ExportedVersion[]> {
  const schemas = new Map<SchemaKey, StoredSchema | null>()
  const versions = new Map<string, SchemaRecord & { kind: 'version' }>()
  for await (const records of readSavedRecords(manifests, log))
    for (const { key, value } of records) {
      const record = key && SCHEMA_CODEC.decode(key, value)
      if (record?.kind === 'schema') schemas.set(record.id, record.value)
      if (record?.kind === 'version') versions.set(versionIdOf(record), record)
    }
  const parse = (text: string | undefined): unknown => (text === undefined ? undefined : JSON.parse(text))
  return [...versions.values()].flatMap(({ subject, version, value }) => {
    const stored = value && (schemas.get(schemaKey(contextOf(subject), value.id)) ?? null)
    if (value === null || stored === null) return []
    const { type, text: schema, references, messageIndexes, metadata, ruleSet } = stored
    return {
      subject,
      version,
      id: value.id,
      isDeleted: value.isDeleted,
      type,
      schema,
      references,
      messageIndexes,
      metadata: parse(metadata),
      ruleSet: parse(ruleSet),
    }
  })
}
