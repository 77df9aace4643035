/** `millrace backup`: saves topics, configs and group positions of a running cluster to a directory. */
import { Command, InvalidArgumentError } from 'commander'
import type { Client } from '../../src/index.ts'
import { parseDuration } from '../arguments.ts'
import { addConnectOptions, withClient } from '../connect.ts'
import type { ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError, describeError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import type { PartitionRange } from '../offsets.ts'
import { counted } from '../terminal/format.ts'
import { addOutputOption, outputFormat, printRows } from '../terminal/output.ts'
import type { OutputFormat } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { BackupWriter } from './backup-writer.ts'
import { checkSameTopics, snapshotCluster } from './cluster-snapshot.ts'
import type { ClusterSnapshot } from './cluster-snapshot.ts'
import { FORMAT, FORMAT_VERSION, recordFileName } from './manifest.ts'
import type { Manifest, SavedPartition, SavedTopic } from './manifest.ts'
import { PartitionReader } from './partition-reader.ts'
import { encodeRecords } from './record-codec.ts'
import { describeSections, saveSections, skipOption } from './section-steps.ts'
import type { SavedSection, SectionOptions } from './section-steps.ts'
import { TOPIC_COLUMNS, total, totalsText } from './summary.ts'
import { inParallel, interruptible, TransferProgress } from './transfer.ts'

/** Longer than a broker restart usually takes. */
const TIMEOUT_MS = 120_000
const TIMEOUT_MS_MAX = 86_400_000

interface BackupOptions extends ConnectOptions, SectionOptions {
  readonly topic?: readonly string[]
  readonly groups: boolean
  readonly timeout?: number
  readonly output?: OutputFormat
}

export function backupCommand(context: Context): Command {
  const command = new Command('backup')
    .description(
      'Save the committed records, configs and group positions of a running cluster. ' +
        'Records written after the start are not included.',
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

async function backUp(
  context: Context,
  client: Client,
  directory: string,
  options: BackupOptions,
  signal: AbortSignal,
): Promise<Pick<Manifest, 'topics' | 'groups'> & { readonly sections: readonly SavedSection[] }> {
  const selection = { ...options, timeoutMs: options.timeout ?? TIMEOUT_MS, signal }
  const writer = await BackupWriter.create(directory).catch((error: unknown) => {
    throw withDirectory(error, directory)
  })
  try {
    const snapshot = await snapshotCluster(context, client, selection)
    const sections = await saveSections(context.err, client, options, {
      timeoutMs: selection.timeoutMs,
      signal,
    })
    const reader = new PartitionReader(client, selection.timeoutMs)
    const topics = await saveTopics(context, snapshot, reader, writer, signal)
    await checkSameTopics(client, snapshot, selection)
    const manifest: Manifest = {
      format: FORMAT,
      version: FORMAT_VERSION,
      ...snapshot,
      topics,
      sections: Object.fromEntries(sections.map(({ section, saved }) => [section.name, saved])),
    }
    await writer.finish(manifest)
    return { ...manifest, sections }
  } catch (error) {
    // The first failure is the one to report. A restore rejects whatever is left.
    await writer.discard().catch(() => undefined)
    if (!signal.aborted) throw withDirectory(error, directory)
    throw new CommandError(
      EXIT.interrupted,
      'Cannot finish the backup: it was interrupted, and its files were removed',
    )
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
  reader: PartitionReader,
  writer: BackupWriter,
  signal: AbortSignal,
): Promise<SavedTopic[]> {
  const files = topics.flatMap(({ ranges }, index) =>
    ranges.map((range) => ({ range, name: recordFileName(index, range.partition) })),
  )
  const offsetCount = files.reduce((sum, { range }) => sum + range.endOffset - range.startOffset, 0)
  const progress = new TransferProgress(context.err, 'Saving', offsetCount)

  async function save(name: string, range: PartitionRange, aborted: AbortSignal): Promise<SavedPartition> {
    const { startOffset, endOffset } = range
    const counts = { recordCount: 0, missedCount: 0 }
    async function* encode(): AsyncGenerator<Buffer> {
      for await (const chunk of reader.read(range, aborted)) {
        const encoded = encodeRecords(chunk.records)
        counts.recordCount += chunk.records.length
        counts.missedCount += chunk.missedCount
        progress.advance(chunk.offsetCount, chunk.records.length, encoded.length)
        yield encoded
      }
    }
    const file =
      startOffset === endOffset ? { fileBytes: 0, sha256: null } : await writer.writeRecords(name, encode())
    return { startOffset, endOffset, ...counts, ...file }
  }

  const saved = await inParallel(files, signal, ({ name, range }, aborted) => save(name, range, aborted))
  return topics.map(({ name, replicationFactor, configs, ranges }) => ({
    name,
    replicationFactor,
    configs,
    partitions: saved.splice(0, ranges.length),
  }))
}
