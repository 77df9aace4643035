/** `millrace restore`: verifies a backup, checks it against the target cluster, and only then writes to it. */
import { Command, Option } from 'commander'
import { parseReplicationFactor, parseSetting, parseTime } from '../arguments.ts'
import { confirmBrokerRetention } from '../confirm-retention.ts'
import { addConnectOptions, withClient, type ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { nearestName } from '../nearest.ts'
import { yesOption, type ConfirmationOptions } from '../terminal/confirm.ts'
import { isoTime } from '../terminal/format.ts'
import { addOutputOption, outputFormat, printRows, type OutputFormat } from '../terminal/output.ts'
import { BackupReader } from '../../src/transfer/backup/backup-reader.ts'
import { restoreFromBucket, type BucketRestoreOptions } from './bucket-restore.ts'
import type { Manifest } from '../../src/transfer/backup/manifest.ts'
import { describeLeftOut } from '../../src/transfer/state/topic-scope.ts'
import { describeSections } from '../../src/transfer/backup/section-steps.ts'
import { TOPIC_COLUMNS, totalsText } from './summary.ts'
import { interruptible, reporterOf, rethrow } from './transfer.ts'
import {
  restore,
  selectSaved,
  verify,
  type RestoreOptions,
  type RestoreOutcome,
} from '../../src/transfer/backup/restore.ts'
import { includeOption, skipOption } from './section-flags.ts'
import { diskDirectory } from './disk-directory.ts'

const BUCKET_ONLY = ['force', 'point', 'at', 'rehearse', 'allowPartial'] as const
const BACKUP_ONLY = [
  'clusterConfigs',
  'security',
  'exclude',
  'include',
  'config',
  'applyRetention',
  'compression',
  'resume',
  'verifyOnly',
  'keepOffsets',
  'renumber',
]

interface RestoreFlags
  extends
    Pick<BucketRestoreOptions, 'fromBucket' | (typeof BUCKET_ONLY)[number]>,
    ConfirmationOptions,
    ConnectOptions,
    RestoreOptions {
  readonly topic?: readonly string[]
  readonly exclude?: readonly string[]
  readonly renumber?: boolean
  readonly verifyOnly?: boolean
  readonly output?: OutputFormat
}

export function restoreCommand(context: Context): Command {
  const command = new Command('restore')
    .description(
      'Create topics from a backup and set group positions. The backup is verified before anything is written. ' +
        'Records keep their offsets.',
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
      'with --from-bucket: replace the internal topics that are in the way; if there are none, take the bucket from a running cluster',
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
    .option(
      '-t, --topic <name...>',
      'only these topics, the other topics of their queues, and their groups, schemas, schedules and ACLs (default: all)',
    )
    .option('--exclude <name...>', 'not these topics')
    .option('--prefix <text>', 'put this before each topic name')
    .option(
      '-r, --replication-factor <count>',
      'replicas per partition (default: as saved, or the cluster’s default if that is more)',
      parseReplicationFactor,
    )
    .option('--renumber', 'start each partition at offset 0 without gaps, and translate group positions')
    .addOption(new Option('--keep-offsets', 'keep the original offsets (the default)').conflicts('renumber'))
    .option('--no-groups', 'do not set group positions')
    .option('--cluster-configs', 'also apply the saved cluster-wide configs')
    .option('--security', 'also add the saved users, ACLs and quotas that the cluster lacks')
    .option('--copy-super-users', "also restore passwords for this cluster's super users and bootstrap users")
    .addOption(skipOption())
    .addOption(
      includeOption('restore these sections whole, despite --topic, and even if the cluster has its own'),
    )
    .option(
      '--config <key=value>',
      'set this topic config in place of the saved one; empty for the default',
      parseSetting,
    )
    .option('--apply-retention', 'apply retention limits even if they delete restored records')
    .addOption(
      new Option('--compression <codec>', 'with --renumber: codec of the restored batches')
        .choices(['none', 'gzip', 'snappy', 'lz4', 'zstd'])
        .default('none'),
    )
    .option('--resume', 'continue an interrupted restore')
    .option('--dry-run', 'verify the backup and check the cluster, without writing')
    .option('--verify-only', 'verify the backup without connecting to a cluster')
    .addOption(yesOption())
  addOutputOption(command)
  return addConnectOptions(command).action(async (directory: string | undefined, flags: RestoreFlags) => {
    const options = { ...flags, keepOffsets: flags.renumber !== true }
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
    const reader = await BackupReader.open(diskDirectory(directory)).catch(rethrow)
    checkNames(reader.manifest, [...(options.topic ?? []), ...(options.exclude ?? [])])
    const selected = await selectSaved(reader.manifest, options.topic, options.exclude)
    const { omissions = [], leftOut = [] } = reader.manifest
    for (const omission of omissions) await context.err.note(`This backup was saved as partial: ${omission}`)
    if (leftOut.length > 0) await context.err.note(`This backup leaves out ${describeLeftOut(leftOut)}`)
    const verb =
      options.verifyOnly === true
        ? 'Verified'
        : options.dryRun === true
          ? 'Dry run: would restore'
          : 'Restored'
    const { topics, groupCount, sections } =
      options.verifyOnly === true
        ? await cancellable(context, (signal) =>
            verify(reporterOf(context), reader, selected, options, signal),
          )
        : await withClient(context, options, (client) =>
            cancellable(context, (signal) => {
              const confirmConfigs: RestoreOptions['confirmConfigs'] = async (set) => {
                const { brokers } = await client.admin().describeCluster({ signal })
                const target = { describedId: brokers[0]!.id, scope: 'cluster-default' } as const
                await confirmBrokerRetention(context, client, target, set, options)
              }
              return restore(
                reporterOf(context),
                client,
                reader,
                selected,
                { ...options, confirmConfigs },
                signal,
              )
            }),
          )
    const { out, err } = context
    await printRows(out, outputFormat(options.output, out), TOPIC_COLUMNS, topics)
    if (sections.length > 0) await err.line(`${verb} ${describeSections(sections)}`)
    await err.line(
      `${verb} ${totalsText(topics, groupCount)} from the backup of ${isoTime(reader.manifest.createdAtMs)}`,
    )
  })
}

function cancellable(
  context: Context,
  work: (signal: AbortSignal) => Promise<RestoreOutcome>,
): Promise<RestoreOutcome> {
  return interruptible(context, (signal) =>
    work(signal).catch((error: unknown) => {
      throw signal.aborted
        ? new CommandError(EXIT.interrupted, 'Cannot finish the restore: it was interrupted')
        : error
    }),
  )
}

function checkNames({ topics }: Manifest, names: readonly string[]): void {
  const saved = topics.map(({ name }) => name)
  const missing = names.find((name) => !saved.includes(name))
  if (missing === undefined) return
  const nearest = nearestName(missing, saved)
  throw new CommandError(
    EXIT.notFound,
    `Cannot restore ${JSON.stringify(missing)}: the backup has no such topic`,
    nearest === null ? 'List its topics with --verify-only' : `Did you mean ${nearest}?`,
  )
}
