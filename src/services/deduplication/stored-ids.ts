/** Reads the IDs of a partition's records from the disk or the bucket: for a new leader's table, and to confirm a duplicate. */
import { attributesAt, isTransactional } from '../../records/batch-header.ts'
import type { CodecSet } from '../../records/compression/codec-set.ts'
import { splitBatches } from '../../records/fetched-batches.ts'
import { DEDUPLICATION_ID_HEADER, ID_BYTES_MAX, idText, type Original } from '../../records/record-ids.ts'
import { readRecords } from '../../records/record-reader.ts'
import type { Partition } from '../../replication/partition.ts'
import { readTiered, type RemotePort } from '../../replication/remote-part.ts'
import { LogError } from '../../log/log-error.ts'

const READ_BYTES = 256 * 1024
/** The read size for looking up single records. A read always returns at least one batch. */
const LOOKUP_BYTES = 16 * 1024

export interface IdPorts {
  readonly codecs: CodecSet
  readonly remote: RemotePort
}

export interface StoredId extends Original {
  readonly text: string
}

/**
 * Yields the stored IDs, one list per read, up to the log end offset as of the start. Uncommitted records count: this leader will
 * commit them.
 *
 * @throws {LogError | FileError | ObjectStoreError | RecordError}
 */
export async function* readStoredIds(
  ports: IdPorts,
  partition: Partition,
  sinceMs: number,
): AsyncGenerator<StoredId[]> {
  const endOffset = partition.log.logEndOffset
  let offset = (await partition.findTimestamp(Math.max(0, sinceMs), endOffset))?.offset ?? endOffset
  while ((offset = Math.max(offset, partition.startOffset)) < endOffset) {
    const read = await readIds(
      ports,
      partition,
      offset,
      endOffset,
      READ_BYTES,
      (record) => record.timestamp > sinceMs,
    )
    offset = read.endOffset
    yield read.ids
  }
}

/**
 * Reads the log once, starting at `offset`, and returns the deduplication IDs of the records at the `wanted` offsets.
 * @throws The same errors as `readStoredIds`.
 */
export function lookUpIds(
  ports: IdPorts,
  partition: Partition,
  offset: number,
  wanted: Pick<ReadonlySet<number>, 'has'>,
): Promise<{ readonly ids: StoredId[]; readonly endOffset: number }> {
  const endOffset = partition.log.logEndOffset
  return readIds(ports, partition, offset, endOffset, LOOKUP_BYTES, (record) => wanted.has(record.offset))
}

async function readIds(
  { codecs, remote }: IdPorts,
  partition: Partition,
  offset: number,
  endOffset: number,
  bytesMax: number,
  isWanted: (record: Original) => boolean,
): Promise<{ readonly ids: StoredId[]; readonly endOffset: number }> {
  const slice = await readTiered(
    partition,
    remote,
    (from) => partition.log.read(from, endOffset, bytesMax, true),
    offset,
    bytesMax,
    true,
  )
  if (slice.endOffset <= offset)
    throw new LogError('LOG_BUSY', `Cannot read offset ${offset}: it is not available`)
  const ids: StoredId[] = []
  for (const batch of slice.chunks.flatMap((chunk) => [...splitBatches(chunk)])) {
    const attributes = attributesAt(batch, 0)
    // Skip transactional batches: any ID headers in them predate the topic's window, and the batch may be aborted.
    if (isTransactional(attributes)) continue
    const missing = codecs.findMissing(attributes)
    if (missing !== null) await codecs.load(missing)
    for (const record = readRecords(batch, codecs); record.next();) {
      if (!isWanted(record)) continue
      const id = record.headers.find(({ key }) => key === DEDUPLICATION_ID_HEADER)?.value ?? null
      if (id !== null && id.length <= ID_BYTES_MAX)
        ids.push({ text: idText(id), offset: record.offset, timestamp: record.timestamp })
    }
  }
  return { ids, endOffset: slice.endOffset }
}
