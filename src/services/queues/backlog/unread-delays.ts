/**
 * Counts the delayed records that no fetch has reached, as in a paused or busy queue. The stored state does not know them, so the
 * coordinator has the partition's leader read them from the log. The delivery state does not change. Control plane.
 */
import type { PeerCall } from '../../../broker/calls/peer-call.ts'
import { storageErrorOf } from '../../../broker/storage-error.ts'
import { OffsetRuns } from '../../../queue-model/offset-runs.ts'
import type { RequestOf } from '../../../protocol/apis.ts'
import { CodecSet } from '../../../records/compression/codec-set.ts'
import { RecordError } from '../../../records/record-error.ts'
import { spanOf } from '../../../queue-model/record-ranges.ts'
import { batchesOf, hasRecordsToDeliver, loadCodecs } from '../partition/acquisition.ts'
import { IndexedBatch } from '../partition/indexed-batch.ts'
import type { BacklogServices } from './backlog-services.ts'

/** What one description reads of a backlog, in decompressed bytes. A partition is read at least to the end of a batch. */
export const READ_BYTES_MAX = { partition: 2 ** 20, topic: 16 * 2 ** 20 }

export const FIND_DELAYED: PeerCall<'FindDelayed', BacklogServices> = {
  api: 'FindDelayed',
  connection: 'share-state',
  timeoutMs: 2000,
  timesOutLocally: true,
  handle: async (services, request) => ({ offsets: (await findDelayed(services, request)).pack() }),
}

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
  let leftBytes = Math.min(bytesMax, READ_BYTES_MAX.partition)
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
