/** Verifies a backup, checks it against the target cluster, and only then writes to it. */
import type { PermissionQuery } from '../../client/admin/admin-permissions.ts'
import type { Client } from '../../client/client.ts'
import type { SchemaExport } from '../../client/schemas/schema-types.ts'
import { withReferences } from '../../schemas/core/used-schemas.ts'
import { isMillrace } from '../cluster-queries.ts'
import { counted, type Reporter } from '../reporter.ts'
import { describeNeeded } from '../../client/schemas/missing-versions.ts'
import { planNeededSchemas } from '../state/needed-schemas.ts'
import { schemaKind } from '../state/schemas.ts'
import { emptyIfAbsent } from '../state/state-kind.ts'
import { TransferError } from '../transfer-error.ts'
import type { BackupReader } from './backup-reader.ts'
import { readClusterConfigs } from './cluster-snapshot.ts'
import { checkKeptOffsets } from './kept-offsets.ts'
import { total, type Manifest, type SavedTopic } from './manifest.ts'
import { planRestore, type PlanOptions, type RestorePlan } from './restore-plan.ts'
import { continueEpochs, runRestore, type StepOptions } from './restore-steps.ts'
import {
  planSections,
  readSections,
  restoreSections,
  type SavedSection,
  type SectionOptions,
} from './section-steps.ts'
import { verifyBackup } from './verification.ts'

const PERMISSIONS_PER_REQUEST = 500

export type RestoreOptions = PlanOptions & SectionOptions & StepOptions

export interface RestoreOutcome {
  readonly topics: readonly SavedTopic[]
  readonly groupCount: number
  readonly sections: readonly SavedSection[]
}

export async function verify(
  reporter: Reporter,
  reader: BackupReader,
  topics: readonly SavedTopic[],
  options: SectionOptions,
  signal: AbortSignal,
): Promise<RestoreOutcome> {
  const sections = await readSections(reporter, reader, options)
  const { groups } = await verifyBackup(reporter, reader, topics, false, signal)
  return { topics, groupCount: groups.length, sections }
}

export async function restore(
  reporter: Reporter,
  client: Client,
  reader: BackupReader,
  selected: readonly SavedTopic[],
  options: RestoreOptions,
  signal: AbortSignal,
): Promise<RestoreOutcome> {
  // Connect first, so that a wrong address or password is reported before the long verification.
  await client.connect({ signal })
  await isMillrace(client, 'Cannot restore the backup', { signal })
  if (options.keepOffsets === true) await checkKeptOffsets(client, reader.manifest, selected, options, signal)
  const saved = await readSections(reporter, reader, options)
  const schemas = saved.find(({ section }) => section.name === schemaKind.name)
  const versions = (schemas?.saved as SchemaExport | undefined)?.versions ?? []
  const verified = await verifyBackup(
    reporter,
    reader,
    selected,
    options.keepOffsets ?? false,
    signal,
    new Set(versions.map(({ id }) => id)),
  )
  const plan = await planRestore(reporter, client, reader, verified, options, signal)
  const sections = await planSections(reporter, client, saved, reader.manifest.clusterId, options, { signal })
  const used = sections.some(({ section }) => section === schemas?.section)
    ? []
    : withReferences(versions, ({ id }) => verified.usedSchemaIds.has(id))
  const needed = await planNeededSchemas(client, used, { signal })
  if (needed.length > 0) await reporter.note(describeNeeded(needed))
  const { dryRun = false } = options
  if (dryRun) {
    await checkPermissions(client, plan, sections, signal)
    await continueEpochs(reporter, client, plan.topics, options, signal)
  }
  await restoreClusterConfigs(reporter, client, reader.manifest, options, signal)
  try {
    if (!dryRun) {
      if (needed.length > 0) await schemaKind.write(client, needed, { signal })
      await restoreSections(client, sections, false, { signal }, options)
      await runRestore(reporter, client, reader, plan, options, signal)
      await restoreSections(client, sections, true, { signal }, options)
    }
  } catch (error) {
    await reporter.note('The restore is incomplete. Continue it by repeating the command with --resume')
    throw error
  }
  for (const note of plan.notes) await reporter.note(note)
  return {
    topics: plan.topics.map(({ name, saved }) => ({ ...saved, name })),
    groupCount: plan.groups.length,
    sections,
  }
}

/** Checks the permissions that the restore's writes need and that no validation request has covered. */
async function checkPermissions(
  client: Client,
  { topics, groups }: RestorePlan,
  sections: readonly SavedSection[],
  signal: AbortSignal,
): Promise<void> {
  const on = (
    resourceType: PermissionQuery['resourceType'],
    resourceName: string,
    operation: PermissionQuery['operation'],
  ): PermissionQuery => ({ resourceType, resourceName, operation })
  const positioned = groups.filter(({ offsets }) => offsets.length > 0)
  const waiting = [
    ...topics.map(({ name }) => on('TOPIC', name, 'ALTER_CONFIGS')),
    ...topics
      .filter(({ saved }) => total([saved], 'recordCount') > 0)
      .map(({ name }) => on('TOPIC', name, 'WRITE')),
    ...positioned.map(({ groupId }) => on('GROUP', groupId, 'READ')),
    ...Array.from(new Set(positioned.flatMap(({ offsets }) => offsets.map(({ topic }) => topic))), (name) =>
      on('TOPIC', name, 'READ'),
    ),
    ...sections.flatMap(({ section, saved }) => section.permissionsFor?.(saved) ?? []),
  ]
  while (waiting.length > 0) {
    const queries = waiting.splice(0, PERMISSIONS_PER_REQUEST)
    const allowed: readonly boolean[] = await client
      .admin()
      .checkPermissions(queries, { signal })
      .catch(emptyIfAbsent)
    const denied = queries[allowed.indexOf(false)]
    if (denied === undefined) continue
    const resource =
      denied.resourceType === 'CLUSTER'
        ? 'the cluster'
        : `${denied.resourceType.toLowerCase()} ${JSON.stringify(denied.resourceName)}`
    throw new TransferError(
      'notAuthorised',
      `Cannot restore: this user lacks ${denied.operation} on ${resource}`,
      'Ask the cluster administrator for permission',
    )
  }
}

/** Restores the cluster-wide configs, but only with `--cluster-configs`, because they affect every topic of the target cluster. */
async function restoreClusterConfigs(
  reporter: Reporter,
  client: Client,
  { clusterConfigs }: Manifest,
  options: RestoreOptions,
  signal: AbortSignal,
): Promise<void> {
  const current = await readClusterConfigs(client, { signal })
  const changes = Object.entries(clusterConfigs).filter(([key, value]) => current?.[key] !== value)
  if (changes.length === 0) return
  if (options.clusterConfigs === true) {
    for (const [key, value] of changes) {
      const from = current === null ? '' : ` from ${current[key] ?? 'its default'}`
      await reporter.note(`The restore changes the cluster-wide ${key}${from} to ${value}`)
    }
    const change = { type: 'broker', name: '', set: Object.fromEntries(changes) } as const
    await client.admin().alterConfigs([change], { validateOnly: options.dryRun ?? false, signal })
  } else {
    const keys = changes.map(([key]) => key).join(', ')
    await reporter.note(
      `Skipping ${counted(changes.length, 'cluster-wide config')} (${keys}); --cluster-configs applies them`,
    )
  }
}
