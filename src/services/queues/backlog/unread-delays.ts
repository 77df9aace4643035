/** Handles FindDelayed, with which a coordinator asks about records that only the log knows. Control plane. */
import type { PeerCall } from '../../../broker/calls/peer-call.ts'
import { storageErrorOf } from '../../../broker/storage-error.ts'
import { OffsetRuns } from '../../../queue-model/offset-runs.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/apis.ts'
import { CodecSet } from '../../../records/compression/codec-set.ts'
import { RecordError } from '../../../records/record-error.ts'
import { spanOf } from '../../../queue-model/record-ranges.ts'
import { batchesOf, hasRecordsToDeliver, loadCodecs } from '../partition/acquisition.ts'
import { IndexedBatch } from '../partition/indexed-batch.ts'
import type { BacklogServices } from './backlog-services.ts'
import { NO_COUNT } from '../../../protocol/messages/share-state.ts'

type Query = RequestOf<'FindDelayed'>['queries'][number]
type Result = ResponseOf<'FindDelayed'>['results'][number]

/** What a coordinator of 0.8.0 may have read of a backlog, in decompressed bytes. */
const READ_BYTES_MAX = 2 ** 20

/** Queries are answered without I/O, so they do not hold back the writes of delivery state on this connection. */
export const FIND_DELAYED: PeerCall<'FindDelayed', BacklogServices> = {
  api: 'FindDelayed',
  connection: 'share-state',
  timeoutMs: 2000,
  timesOutLocally: true,
  handle: async (services, request) => ({
    results: request.queries.map((query) => count(services, query)),
    offsets: (await findDelayed(services, request)).pack(),
  }),
}

function count({ backlogs, image, partitions, shares }: BacklogServices, query: Query): Result {
  const { groupId, countsDeadLetters } = query
  const partition = partitions.lookup(image().topicsById.get(query.topicId)?.name ?? '', query.partition)
  if (typeof partition === 'string' || partition.isEndUncertain || query.endOffset > partition.highWatermark)
    return { count: NO_COUNT.unknown, endOffset: query.endOffset, isReading: false }
  const { startOffset } = partition
  const endOffset = query.endOffset < 0 ? partition.visibleEndOffset : query.endOffset
  const offsets = OffsetRuns.unpack(query.offsets)
  // Beyond the last stable offset, it is not known yet which records are aborted.
  const stableOffset =
    !countsDeadLetters && shares.configOf(groupId).isolationLevel === 'read_committed'
      ? Math.max(startOffset, Math.min(endOffset, partition.lastStableOffset))
      : startOffset
  const stable = offsets.within({ startOffset, endOffset: stableOffset })
  const rest = offsets.within({ startOffset: stableOffset, endOffset })
  const stableCount = backlogs.count(groupId, partition, 'delayed committed', stable)
  const restCount = backlogs.count(groupId, partition, countsDeadLetters ? 'dead letters' : 'delayed', rest)
  const isReading = stableCount === null || restCount === null
  return { count: isReading ? NO_COUNT.unknown : stableCount + restCount, endOffset, isReading }
}

/** Reads the start of a backlog for a coordinator of 0.8.0. Later coordinators name no topic here. */
async function findDelayed(
  { clock, logger, partitions, shares }: BacklogServices,
  { groupId, topicName, partition: index, fromOffset, bytesMax }: RequestOf<'FindDelayed'>,
): Promise<OffsetRuns> {
  const delayed = new OffsetRuns()
  const partition = partitions.lookup(topicName, index)
  if (typeof partition === 'string') return delayed
  const startOffset = Math.max(fromOffset, partition.startOffset)
  // Read nothing from the bucket, because writes of the delivery state wait behind this call.
  if (startOffset < partition.log.logStartOffset) return delayed
  const codecs = new CodecSet({ canWrite: false })
  let leftBytes = Math.min(bytesMax, READ_BYTES_MAX)
  try {
    const slice = await (shares.configOf(groupId).isolationLevel === 'read_committed'
      ? partition.readStable(startOffset, leftBytes, true)
      : partition.readToHighWatermark(startOffset, leftBytes, true))
    await loadCodecs(codecs, slice)
    const nowMs = clock.wallTimeMs()
    for (const stored of batchesOf(slice)) {
      if (leftBytes <= 0) break
      if (!hasRecordsToDeliver(stored, slice)) continue
      const batch = IndexedBatch.of(stored, codecs)
      for (let at = batch.indexOf(startOffset); at < batch.count; at++) {
        if (batch.dueAt(at) > nowMs) delayed.set(spanOf(batch.offsetAt(at)), true)
        leftBytes -= batch.sizeAt(at)
      }
    }
  } catch (error) {
    // Ignore a corrupt batch, which a fetch will report. Its records count as waiting.
    if (!(error instanceof RecordError)) storageErrorOf(logger, error)
  }
  return delayed
}
