/** `millrace backup`: saves one consistent cut of a running cluster to a directory. */
import { Command, InvalidArgumentError } from 'commander'
import { BackupClient } from '../../src/index.ts'
import type { Client, CutRange } from '../../src/index.ts'
import { parseDuration } from '../arguments.ts'
import { addConnectOptions, withClient } from '../connect.ts'
import type { ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { codeOf, CommandError, describeError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { counted } from '../terminal/format.ts'
import { addOutputOption, outputFormat, printRows } from '../terminal/output.ts'
import type { OutputFormat } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { BackupWriter } from '../../src/transfer/backup/backup-writer.ts'
import { checkSameTopics, choosePoint, findNewlyCompacted, snapshotCluster } from '../../src/transfer/backup/cluster-snapshot.ts'
import type { ClusterSnapshot } from '../../src/transfer/backup/cluster-snapshot.ts'
import { CutLease, CutLost } from '../../src/transfer/backup/cut-lease.ts'
import { BASE_FORMAT_VERSION, FORMAT, recordFileName } from '../../src/transfer/backup/manifest.ts'
import type { Manifest, SavedPartition, SavedTopic } from '../../src/transfer/backup/manifest.ts'
import { describeSections, saveSections, skipOption } from '../../src/transfer/backup/section-steps.ts'
import type { SavedSection, SectionOptions } from '../../src/transfer/backup/section-steps.ts'
import { TOPIC_COLUMNS, total, totalsText } from './summary.ts'
import { inParallel, interruptible, TransferProgress } from './transfer.ts'

/** Longer than a broker restart usually takes. */
const TIMEOUT_MS = 120_000
const TIMEOUT_MS_MAX = 86_400_000
/** A backup starts over when it loses its cut. */
const ATTEMPTS_MAX = 3

interface BackupOptions extends ConnectOptions, SectionOptions {
  readonly topic?: readonly string[]
  readonly groups: boolean
  readonly timeout?: number
  readonly output?: OutputFormat
}

export function backupCommand(context: Context): Command {
  const command = new Command('backup')
    .description(
      'Save one consistent state of a running cluster: committed records, configs, group positions, users, ACLs and quotas',
    )
    .argument('<directory>', 'a new or empty directory')
    .option('-t, --topic <name...>', 'only these topics (default: all)')
    .option('--no-groups', 'do not save group positions')
    .addOption(skipOption())
    .option('--timeout <duration>', 'how long a partition may be unavailable (default: 2m)', parseTimeout)
  addOutputOption(command)
  return addConnectOptions(command).action((directory: string, options: BackupOptions) =>
    withClient(context, options, async (client) => {
      const { topics, groups, sections } = await interruptible(context, (signal) =>
        backUp(context, client, directory, options, signal),
      )
      const { out, err } = context
      await printRows(out, outputFormat(options.output, out), TOPIC_COLUMNS, topics)
      for (const topic of topics) {
        const missedCount = total([topic], 'missedCount')
        if (missedCount > 0)
          await err.note(
            `${counted(missedCount, 'offset')} of ${topic.name} were deleted before the backup reached them`,
          )
      }
      if (sections.length > 0) await err.line(`Also saved ${describeSections(sections)}`)
      await err.line(`Saved ${totalsText(topics, groups.length)} to ${printable(directory)}`)
    }),
  )
}

function parseTimeout(text: string): number {
  const ms = parseDuration(text)
  if (ms < 1 || ms > TIMEOUT_MS_MAX) throw new InvalidArgumentError('Expected a duration from 1ms to 1d.')
  return Math.ceil(ms)
}

interface Outcome extends Pick<Manifest, 'topics' | 'groups'> {
  readonly sections: readonly SavedSection[]
}

async function backUp(
  context: Context,
  client: Client,
  directory: string,
  options: BackupOptions,
  signal: AbortSignal,
): Promise<Outcome> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await backUpOnce(context, client, directory, options, signal)
    } catch (error) {
      if (!(error instanceof CutLost)) throw error
      if (attempt === ATTEMPTS_MAX)
        throw new CommandError(
          EXIT.failed,
          `Cannot keep the backup consistent: ${error.message}`,
          'Run the backup again',
        )
      await context.err.note(`Starting over: ${error.message}`)
    }
  }
}

async function backUpOnce(
  context: Context,
  client: Client,
  directory: string,
  options: BackupOptions,
  signal: AbortSignal,
): Promise<Outcome> {
  const call = { timeoutMs: options.timeout ?? TIMEOUT_MS, signal }
  const selection = { ...options, ...call }
  const writer = await BackupWriter.create(directory).catch((error: unknown) => {
    throw withDirectory(error, directory)
  })
  const backups = new BackupClient(client)
  let lease: CutLease | undefined
  try {
    const point = await choosePoint(context.err, client, selection)
    lease = new CutLease(backups, point.cut)
    const snapshot = await snapshotCluster(context.err, client, point, selection)
    const sections = await saveSections(context.err, client, options, call)
    const topics = await saveTopics(context, snapshot, { backups, writer, lease }, call)
    await checkSameTopics(client, snapshot, call)
    const compacted = snapshot.isExact ? await findNewlyCompacted(client, snapshot, call) : null
    if (compacted !== null) throw new CutLost(`${compacted} became a compacted topic`)
    const values = Object.fromEntries(sections.map(({ section, saved }) => [section.name, saved]))
    const version = Math.max(
      BASE_FORMAT_VERSION,
      ...sections.map(({ section, saved }) => section.formatOf?.(saved) ?? 0),
    )
    await writer.finish({ format: FORMAT, version, ...snapshot, topics, sections: values })
    return { topics, groups: snapshot.groups, sections }
  } catch (error) {
    // The first failure is the one to report. A restore rejects whatever is left.
    await writer.discard().catch(() => undefined)
    if (!signal.aborted) throw withDirectory(error, directory)
    throw new CommandError(
      EXIT.interrupted,
      'Cannot finish the backup: it was interrupted, and its files were removed',
    )
  } finally {
    await lease?.release()
  }
}

/** A system error, such as ENOSPC, does not say what was being written. */
function withDirectory(error: unknown, directory: string): unknown {
  if (!(error instanceof Error && 'syscall' in error)) return error
  const { exitCode } = describeError(error)
  return new CommandError(exitCode, `Cannot write a backup to ${directory}: ${error.message}`, null, {
    cause: error,
  })
}

async function saveTopics(
  context: Context,
  { topics }: ClusterSnapshot,
  {
    backups,
    writer,
    lease,
  }: { readonly backups: BackupClient; readonly writer: BackupWriter; readonly lease: CutLease },
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<SavedTopic[]> {
  const files = topics.flatMap(({ ranges }, index) =>
    ranges.map((range) => ({ range, name: recordFileName(index, range.partition) })),
  )
  const offsetCount = files.reduce((sum, { range }) => sum + range.endOffset - range.startOffset, 0)
  const progress = new TransferProgress(context.err, 'Saving', offsetCount)
  const saved = new Map<CutRange, SavedPartition>()

  async function save({ name, range }: (typeof files)[number], aborted: AbortSignal): Promise<void> {
    const { startOffset, endOffset } = range
    const counts = { recordCount: 0, missedCount: 0 }
    async function* encode(): AsyncGenerator<Buffer> {
      for await (const chunk of backups.readBatches(range, { timeoutMs, signal: aborted })) {
        const encoded = Buffer.concat(chunk.batches)
        counts.recordCount += chunk.recordCount
        counts.missedCount += chunk.missedCount
        progress.advance(chunk.offsetCount, chunk.recordCount, encoded.length)
        yield encoded
      }
    }
    const file =
      startOffset === endOffset ? { fileBytes: 0, sha256: null } : await writer.writeRecords(name, encode())
    saved.set(range, { startOffset, endOffset, ...counts, ...file })
  }

  const saveAll = (isPinned: boolean): Promise<unknown> =>
    inParallel(
      files.filter(({ range }) => range.isPinned === isPinned),
      signal,
      (file, aborted) =>
        save(file, aborted).catch((error: unknown) => {
          throw withAdvice(error, file.range)
        }),
    )
  // Compacted partitions first, so that their cleaners wait only briefly.
  await saveAll(true)
  await lease.confirm(signal)
  await lease.release()
  await saveAll(false)
  return topics.map(({ ranges, ...topic }) => ({
    ...topic,
    partitions: ranges.map((range) => saved.get(range)!),
  }))
}

function withAdvice(error: unknown, { topic, partition }: CutRange): unknown {
  const failure = (cause: string, advice: string): CommandError =>
    new CommandError(EXIT.failed, `Cannot back up ${topic}-${partition}: ${cause}`, advice, { cause: error })
  if (['CLIENT_LOG_TRUNCATED', 'UNKNOWN_TOPIC_OR_PARTITION'].includes(codeOf(error)))
    return failure('the log was truncated or deleted during the backup', 'Run the backup again')
  if (!(error instanceof Error && 'retriable' in error && error.retriable === true)) return error
  return failure(
    `no progress within the timeout (${error.message})`,
    'Check `millrace cluster health`, or raise --timeout',
  )
}
