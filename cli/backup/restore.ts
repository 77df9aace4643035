/** `millrace restore`: verifies a backup, checks it against the target cluster, and only then writes to it. */
import { Command, Option } from 'commander'
import type { Client } from '../../src/index.ts'
import { parseReplicationFactor, parseSetting, parseTime } from '../arguments.ts'
import { addConnectOptions, withClient } from '../connect.ts'
import type { ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { nearestName } from '../nearest.ts'
import { counted, isoTime } from '../terminal/format.ts'
import { addOutputOption, outputFormat, printRows } from '../terminal/output.ts'
import type { OutputFormat } from '../terminal/output.ts'
import { BackupReader } from '../../src/transfer/backup/backup-reader.ts'
import { restoreFromBucket } from './bucket-restore.ts'
import type { BucketRestoreOptions } from './bucket-restore.ts'
import { readClusterConfigs } from '../../src/transfer/backup/cluster-snapshot.ts'
import { checkKeptOffsets } from '../../src/transfer/backup/kept-offsets.ts'
import type { Manifest, SavedTopic } from '../../src/transfer/backup/manifest.ts'
import { planRestore } from '../../src/transfer/backup/restore-plan.ts'
import type { PlanOptions } from '../../src/transfer/backup/restore-plan.ts'
import { noteRetention, runRestore } from '../../src/transfer/backup/restore-steps.ts'
import type { StepOptions } from '../../src/transfer/backup/restore-steps.ts'
import {
  describeSections,
  includeOption,
  planSections,
  readSections,
  restoreSections,
  skipOption,
} from '../../src/transfer/backup/section-steps.ts'
import type { SavedSection, SectionOptions } from '../../src/transfer/backup/section-steps.ts'
import { TOPIC_COLUMNS, totalsText } from './summary.ts'
import { interruptible } from './transfer.ts'
import { verifyBackup } from '../../src/transfer/backup/verification.ts'

const BUCKET_ONLY = ['force', 'point', 'at', 'rehearse', 'allowPartial'] as const
const BACKUP_ONLY = [
  'clusterConfigs',
  'security',
  'skip',
  'include',
  'config',
  'applyRetention',
  'compression',
  'resume',
  'verifyOnly',
  'keepOffsets',
]

interface RestoreOptions
  extends
    Pick<BucketRestoreOptions, 'fromBucket' | (typeof BUCKET_ONLY)[number]>,
    ConnectOptions,
    PlanOptions,
    SectionOptions,
    StepOptions {
  readonly topic?: readonly string[]
  readonly clusterConfigs?: boolean
  readonly dryRun?: boolean
  readonly verifyOnly?: boolean
  readonly output?: OutputFormat
}

interface Outcome {
  readonly verb: string
  readonly topics: readonly SavedTopic[]
  readonly groupCount: number
  readonly sections: readonly SavedSection[]
}

export function restoreCommand(context: Context): Command {
  const command = new Command('restore')
    .description(
      'Create topics from a backup and set group positions. The backup is verified before anything is written. ' +
        'Without --keep-offsets, offsets start at 0 and have no gaps, and group positions are translated to match.',
    )
    .argument('[directory]', 'a directory written by `millrace backup`')
    .addOption(
      new Option(
        '--from-bucket [url]',
        'restore from the bucket of the brokers instead, with unchanged offsets',
      ).conflicts(BACKUP_ONLY),
    )
    .option(
      '--force',
      'with --from-bucket: take the bucket from a running cluster, and replace internal topics',
    )
    .addOption(new Option('--point <id>', 'with --from-bucket: use this restore point').conflicts('at'))
    .option(
      '--at <time>',
      'with --from-bucket: use the newest point up to this time, such as 1h (ago)',
      (text) => parseTime(text, Date.now()),
    )
    .addOption(
      new Option(
        '--rehearse',
        'with --from-bucket: read a pinned point, and leave the bucket to its cluster',
      ).conflicts('force'),
    )
    .option('--allow-partial', 'with --from-bucket: take the newest records, even of partial transactions')
    .option('-t, --topic <name...>', 'only these topics (default: all)')
    .option('--prefix <text>', 'put this before each topic name')
    .option(
      '-r, --replication-factor <count>',
      'replicas per partition (default: as saved)',
      parseReplicationFactor,
    )
    .option('--keep-offsets', 'keep the original offsets and compression')
    .option('--no-groups', 'do not set group positions')
    .option('--cluster-configs', 'also apply the saved cluster-wide configs')
    .option('--security', 'also add the saved users, ACLs and quotas that the cluster lacks')
    .addOption(skipOption())
    .addOption(includeOption())
    .option(
      '--config <key=value>',
      'set this topic config in place of the saved one; empty for the default',
      parseSetting,
    )
    .option('--apply-retention', 'apply retention limits even if they delete restored records')
    .addOption(
      new Option('--compression <codec>', 'codec of the restored batches')
        .choices(['none', 'gzip', 'snappy', 'lz4', 'zstd'])
        .default('none'),
    )
    .option('--resume', 'continue an interrupted restore')
    .option('--dry-run', 'verify the backup and check the cluster, without writing')
    .option('--verify-only', 'verify the backup without connecting to a cluster')
  addOutputOption(command)
  return addConnectOptions(command).action(async (directory: string | undefined, options: RestoreOptions) => {
    const isFromBucket = options.fromBucket !== undefined
    if (
      isFromBucket === (directory !== undefined) ||
      (BUCKET_ONLY.some((key) => options[key] !== undefined) && !isFromBucket)
    )
      throw new CommandError(
        EXIT.usage,
        'Cannot restore: expected either a backup directory or --from-bucket, to which --force, --point, --at, --rehearse and --allow-partial belong',
      )
    if (directory === undefined) return restoreFromBucket(context, options)
    const reader = await BackupReader.open(directory)
    const selected = selectTopics(reader.manifest, options.topic)
    const { verb, topics, groupCount, sections } =
      options.verifyOnly === true
        ? await cancellable(context, (signal) => verify(context, reader, selected, options, signal))
        : await withClient(context, options, (client) =>
            cancellable(context, (signal) => restore(context, client, reader, selected, options, signal)),
          )
    const { out, err } = context
    await printRows(out, outputFormat(options.output, out), TOPIC_COLUMNS, topics)
    if (sections.length > 0) await err.line(`${verb} ${describeSections(sections)}`)
    await err.line(
      `${verb} ${totalsText(topics, groupCount)} from the backup of ${isoTime(reader.manifest.createdAtMs)}`,
    )
  })
}

function cancellable(context: Context, work: (signal: AbortSignal) => Promise<Outcome>): Promise<Outcome> {
  return interruptible(context, (signal) =>
    work(signal).catch((error: unknown) => {
      throw signal.aborted
        ? new CommandError(EXIT.interrupted, 'Cannot finish the restore: it was interrupted')
        : error
    }),
  )
}

function selectTopics({ topics }: Manifest, names: readonly string[] | undefined): readonly SavedTopic[] {
  if (names === undefined) return topics
  const saved = topics.map(({ name }) => name)
  const missing = names.find((name) => !saved.includes(name))
  if (missing === undefined) return topics.filter(({ name }) => names.includes(name))
  const nearest = nearestName(missing, saved)
  throw new CommandError(
    EXIT.notFound,
    `Cannot restore ${JSON.stringify(missing)}: the backup has no such topic`,
    nearest === null ? 'List its topics with --verify-only' : `Did you mean ${nearest}?`,
  )
}

async function verify(
  context: Context,
  reader: BackupReader,
  topics: readonly SavedTopic[],
  options: SectionOptions,
  signal: AbortSignal,
): Promise<Outcome> {
  const sections = await readSections(context.err, reader, options)
  const { groups } = await verifyBackup(context, reader, topics, false, signal)
  return { verb: 'Verified', topics, groupCount: groups.length, sections }
}

async function restore(
  context: Context,
  client: Client,
  reader: BackupReader,
  selected: readonly SavedTopic[],
  options: RestoreOptions,
  signal: AbortSignal,
): Promise<Outcome> {
  // A wrong address or password should not show only after a long verification.
  await client.connect({ signal })
  if (options.keepOffsets === true) await checkKeptOffsets(client, reader.manifest, selected, options, signal)
  const saved = await readSections(context.err, reader, options)
  const verified = await verifyBackup(context, reader, selected, options.keepOffsets ?? false, signal)
  const plan = await planRestore(context.err, client, reader, verified, options, signal)
  const sections = await planSections(context.err, client, saved, options, { signal })
  const { dryRun = false } = options
  await restoreClusterConfigs(context, client, reader.manifest, options, signal)
  try {
    if (dryRun) await noteRetention(context, client, plan, options, signal)
    else {
      await restoreSections(client, sections, false, { signal })
      await runRestore(context, client, reader, plan, options, signal)
      await restoreSections(client, sections, true, { signal })
    }
  } catch (error) {
    if (!dryRun)
      await context.err.note('The restore is incomplete. Continue it by repeating the command with --resume')
    throw error
  }
  return {
    verb: dryRun ? 'Dry run: would restore' : 'Restored',
    topics: plan.topics.map(({ name, saved }) => ({ ...saved, name })),
    groupCount: plan.groups.length,
    sections,
  }
}

/** They affect every topic of the target cluster, so they are applied only on request. */
async function restoreClusterConfigs(
  { err }: Context,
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
    await err.note(
      `Skipping ${counted(changes.length, 'cluster-wide config')} (${keys}); --cluster-configs applies them`,
    )
  }
}
