/** Writes the saved batches at their original offsets, which a restore does unless it renumbers. */
import { BackupClient } from '../../client/backup/backup-client.ts'
import type { Client } from '../../client/client.ts'
import type { CodecName } from '../../records/compression/codec.ts'
import { isMillrace } from '../cluster-queries.ts'
import type { Progress } from '../reporter.ts'
import { codeOf, TransferError } from '../transfer-error.ts'
import type { BackupReader } from './backup-reader.ts'
import { endOffsetOf } from './batch-codec.ts'
import type { Manifest, SavedTopic } from './manifest.ts'
import { encodedSize } from './record-codec.ts'
import type { TopicPlan } from './restore-plan.ts'
import { isSendableTimestamp } from './verification.ts'

/** The request timeout, which is longer than a broker restart usually takes. */
const TIMEOUT_MS = 120_000
/** The maximum number of format 1 records per request. Each record may need a batch of its own. */
const RECORDS_MAX = 10_000

interface WriteOptions {
  readonly progress: Progress
  /** The codec for records of format 1, which are not saved as batches. */
  readonly compression: CodecName | 'none'
  readonly signal: AbortSignal
}

/** Checks that the backup can be restored at its original offsets. Writes nothing. @throws {TransferError} */
export async function checkKeptOffsets(
  client: Client,
  { version }: Manifest,
  topics: readonly SavedTopic[],
  { compression }: Pick<WriteOptions, 'compression'>,
  signal: AbortSignal,
): Promise<void> {
  if (version > 1 && compression !== 'none')
    throw new TransferError(
      'usage',
      'Cannot use --compression: batches that keep their offsets also keep their codec',
      'Add --renumber to write the records anew',
    )
  const failure = (cause: string): TransferError =>
    new TransferError(
      'failed',
      `Cannot keep the offsets: ${cause}`,
      'Nothing was written. With --renumber, each partition starts at offset 0, so offsets that applications have stored become wrong',
    )
  const large = topics.find(({ partitions }) =>
    partitions.some(({ endOffset }) => endOffset > BackupClient.offsetMax),
  )
  if (large !== undefined) throw failure(`${large.name} has offsets above ${BackupClient.offsetMax}`)
  if (!(await isMillrace(client, 'Cannot keep the offsets', { signal }))) throw failure('that needs Millrace')
}

export async function writeAtOffsets(
  backups: BackupClient,
  reader: BackupReader,
  { name: topic, saved, restoredEnds }: TopicPlan,
  partition: number,
  { progress, compression, signal }: WriteOptions,
): Promise<void> {
  const original = saved.partitions[partition]!
  let nextOffset = restoredEnds[partition]!
  async function write(batches: readonly Uint8Array[], endOffset: number, logStartOffset = 0): Promise<void> {
    const range = { topic, partition, startOffset: nextOffset, endOffset, logStartOffset, batches }
    await backups.restoreBatches(range, { signal, timeoutMs: TIMEOUT_MS }).catch((error: unknown) => {
      if (codeOf(error) !== 'OFFSET_OUT_OF_RANGE') throw error
      throw new TransferError(
        'failed',
        `Cannot restore ${topic}-${partition}: another producer is writing to it, or it lost records`,
        'Stop that producer, delete the topic, and repeat the restore with --resume',
        { cause: error },
      )
    })
    nextOffset = endOffset
  }

  for await (const chunk of reader.chunks(saved, partition)) {
    const records = chunk.records.filter(({ offset }) => offset >= nextOffset)
    const batches = chunk.batches?.filter((batch) => endOffsetOf(batch) > nextOffset) ?? []
    if (batches.length > 0) await write(batches, endOffsetOf(batches.at(-1)!))
    for (let index = 0; chunk.batches === null && index < records.length; index += RECORDS_MAX) {
      const some = records
        .slice(index, index + RECORDS_MAX)
        .map((record) => (isSendableTimestamp(record.timestamp) ? record : { ...record, timestamp: -1 }))
      await write(await backups.buildBatches(some, compression), some.at(-1)!.offset + 1)
    }
    progress.advance(
      chunk.records.length,
      records.length,
      records.reduce((sum, record) => sum + encodedSize(record), 0),
    )
  }
  if (original.endOffset > 0) await write([], original.endOffset, original.startOffset)
}
