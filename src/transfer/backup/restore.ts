/** Verifies a backup, checks it against the target cluster, and only then writes to it. */
import type { Client } from '../../client/client.ts'
import { counted } from '../reporter.ts'
import type { Reporter } from '../reporter.ts'
import type { BackupReader } from './backup-reader.ts'
import { readClusterConfigs } from './cluster-snapshot.ts'
import { checkKeptOffsets } from './kept-offsets.ts'
import type { Manifest, SavedTopic } from './manifest.ts'
import { planRestore } from './restore-plan.ts'
import type { PlanOptions } from './restore-plan.ts'
import { noteRetention, runRestore } from './restore-steps.ts'
import type { StepOptions } from './restore-steps.ts'
import { planSections, readSections, restoreSections } from './section-steps.ts'
import type { SavedSection, SectionOptions } from './section-steps.ts'
import { verifyBackup } from './verification.ts'

export interface RestoreOptions extends PlanOptions, SectionOptions, StepOptions {
  readonly clusterConfigs?: boolean
  readonly dryRun?: boolean
}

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
  // A wrong address or password should not show only after a long verification.
  await client.connect({ signal })
  if (options.keepOffsets === true) await checkKeptOffsets(client, reader.manifest, selected, options, signal)
  const saved = await readSections(reporter, reader, options)
  const verified = await verifyBackup(reporter, reader, selected, options.keepOffsets ?? false, signal)
  const plan = await planRestore(reporter, client, reader, verified, options, signal)
  const sections = await planSections(reporter, client, saved, options, { signal })
  const { dryRun = false } = options
  await restoreClusterConfigs(reporter, client, reader.manifest, options, signal)
  try {
    if (dryRun) await noteRetention(reporter, client, plan, options, signal)
    else {
      await restoreSections(client, sections, false, { signal }, options)
      await runRestore(reporter, client, reader, plan, options, signal)
      await restoreSections(client, sections, true, { signal }, options)
    }
  } catch (error) {
    if (!dryRun)
      await reporter.note('The restore is incomplete. Continue it by repeating the command with --resume')
    throw error
  }
  return {
    topics: plan.topics.map(({ name, saved }) => ({ ...saved, name })),
    groupCount: plan.groups.length,
    sections,
  }
}

/** They affect every topic of the target cluster, so they are applied only on request. */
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
    const change = { type: 'broker', name: '', set: Object.fromEntries(changes) } as const
    await client.admin().alterConfigs([change], { validateOnly: options.dryRun ?? false, signal })
  } else {
    const keys = changes.map(([key]) => key).join(', ')
    await reporter.note(
      `Skipping ${counted(changes.length, 'cluster-wide config')} (${keys}); --cluster-configs applies them`,
    )
  }
}
