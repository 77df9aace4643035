/** Reads the IDs that a partition had before its leader began to keep a table of them, from the disk or the bucket. Control plane. */
import { attributesAt, isTransactional } from '../../records/batch-header.ts'
import type { CodecSet } from '../../records/compression/codec-set.ts'
import { splitBatches } from '../../records/fetched-batches.ts'
import { DEDUPLICATION_ID_HEADER, ID_BYTES_MAX, idText } from '../../records/record-ids.ts'
import type { Original } from '../../records/record-ids.ts'
import { readRecords } from '../../records/record-reader.ts'
import type { Partition } from '../../replication/partition.ts'
import { readTiered } from '../../replication/remote-part.ts'
import type { RemotePort } from '../../replication/remote-part.ts'
import { LogError } from '../../log/log-error.ts'

const READ_BYTES = 256 * 1024

export interface StoredId extends Original {
  readonly text: string
}

/**
 * Yields the IDs of each read, up to the log end offset at the first step. Uncommitted records count: this leader will commit them.
 *
 * @throws {LogError | FileError | ObjectStoreError | RecordError}
 */
export async function* readStoredIds(
  { codecs, remote }: { readonly codecs: CodecSet; readonly remote: RemotePort },
  partition: Partition,
  sinceMs: number,
): AsyncGenerator<StoredId[]> {
  const { log } = partition
  const endOffset = log.logEndOffset
  let offset = (await partition.findTimestamp(Math.max(0, sinceMs), endOffset))?.offset ?? endOffset
  while ((offset = Math.max(offset, partition.startOffset)) < endOffset) {
    const slice = await readTiered(
      partition,
      remote,
      (from) => log.read(from, endOffset, READ_BYTES, true),
      offset,
      READ_BYTES,
      true,
    )
    if (slice.endOffset <= offset)
      throw new LogError('LOG_BUSY', `Cannot read offset ${offset}: it is not available`)
    const ids: StoredId[] = []
    for (const batch of slice.chunks.flatMap((chunk) => [...splitBatches(chunk)])) {
      const attributes = attributesAt(batch, 0)
      // Its headers are from before the topic had a window, and it may be aborted.
      if (isTransactional(attributes)) continue
      const missing = codecs.findMissing(attributes)
      if (missing !== null) await codecs.load(missing)
      for (const record = readRecords(batch, codecs); record.next();) {
        const id = record.headers.find(({ key }) => key === DEDUPLICATION_ID_HEADER)?.value ?? null
        if (id !== null && id.length <= ID_BYTES_MAX && record.timestamp > sinceMs)
          ids.push({ text: idText(id), offset: record.offset, timestamp: record.timestamp })
      }
    }
    offset = slice.endOffset
    yield ids
  }
}
