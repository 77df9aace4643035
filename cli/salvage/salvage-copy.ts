/** Copies salvaged batches to a new topic with one partition, with the request that `restore` uses. */
import { BackupClient, salvageBatches, type Client } from '../../src/index.ts'
import { isMillrace } from '../../src/transfer/cluster-queries.ts'
import { TransferProgress } from '../backup/transfer.ts'
import type { Context } from '../context.ts'
import { codeOf, CommandError, describeError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import type { SalvageSource, SalvageSummary } from './salvage-source.ts'

interface CopyOptions {
  readonly topic: string
  readonly dryRun: boolean
  readonly signal: AbortSignal
}

/** The request timeout, which is longer than a broker restart usually takes. */
const TIMEOUT_MS = 120_000
/** The target size of a request, which the last batch may exceed. It also keeps a request below the broker's limit on batches. */
const REQUEST_BYTES = 2 ** 19
const MESSAGE_BYTES_MIN = 2 ** 20

/** @throws {CommandError | ClientError} */
export async function copyToTopic(
  context: Context,
  client: Client,
  source: SalvageSource,
  summary: SalvageSummary,
  options: CopyOptions,
): Promise<void> {
  const { topic, dryRun, signal } = options
  const admin = client.admin()
  const failure = (cause: string, advice = 'Nothing was written'): CommandError =>
    new CommandError(EXIT.failed, `Cannot copy the records to ${topic}: ${cause}`, advice)
  if (summary.lastOffset === null) throw failure('there are no committed records to copy')
  if (summary.lastOffset >= BackupClient.offsetMax)
    throw failure(`they have offsets above ${BackupClient.offsetMax}`, 'Use --to-offset')
  if (!(await isMillrace(client, `Cannot copy the records to ${topic}`, { signal })))
    throw failure('that needs Millrace')
  // Override the cluster's defaults, so that the topic neither rejects nor deletes a record.
  const configs = {
    'cleanup.policy': 'delete',
    'retention.ms': '-1',
    'retention.bytes': '-1',
    'max.message.bytes': String(Math.max(summary.batchBytesMax, MESSAGE_BYTES_MIN)),
  }
  await admin
    .createTopics([{ name: topic, partitions: 1, configs }], { validateOnly: dryRun, signal })
    .catch((error: unknown) => {
      if (codeOf(error) !== 'TOPIC_ALREADY_EXISTS') throw error
      throw failure('the topic exists', 'Choose a new name')
    })
  if (dryRun) return
  await writeBatches(context, client, source, summary, options).catch((error: unknown) => {
    signal.throwIfAborted()
    throw failure(describeError(error).message, `Delete ${topic}, and run the command again`)
  })
}

async function writeBatches(
  context: Context,
  client: Client,
  source: SalvageSource,
  { recordCount, firstOffset }: SalvageSummary,
  { topic, signal }: CopyOptions,
): Promise<void> {
  const backups = new BackupClient(client)
  const progress = new TransferProgress(context.err, 'Copying', recordCount)
  let request = { startOffset: 0, endOffset: 0, batches: [] as Uint8Array[] }
  let bytes = 0
  const write = async (logStartOffset: number): Promise<void> => {
    const range = { topic, partition: 0, ...request, logStartOffset }
    await backups.restoreBatches(range, { signal, timeoutMs: TIMEOUT_MS })
    request = { startOffset: request.endOffset, endOffset: request.endOffset, batches: [] }
    bytes = 0
  }
  for await (const item of salvageBatches(source.paths, source)) {
    if (item.kind !== 'batch') continue
    const { baseOffset, lastOffsetDelta, recordCount: count } = item.header
    request.batches.push(item.bytes)
    request.endOffset = baseOffset + lastOffsetDelta + 1
    bytes += item.bytes.length
    progress.advance(count, count, item.bytes.length)
    if (bytes >= REQUEST_BYTES) await write(0)
  }
  await write(firstOffset!)
}
