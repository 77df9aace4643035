/**
 * Reads a backlog on its leader, to find the record that is ready first. No worker is needed, and no delivery state changes. Control
 * plane.
 */
import type { PeerCall } from '../../../broker/calls/peer-call.ts'
import { storageErrorOf } from '../../../broker/storage-error.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/apis.ts'
import { CodecSet } from '../../../records/compression/codec-set.ts'
import { RecordError } from '../../../records/record-error.ts'
import { findSpan, indexAfter } from '../../../queue-model/record-ranges.ts'
import { batchesOf, hasRecordsToDeliver, loadCodecs } from '../partition/acquisition.ts'
import { IndexedBatch } from '../partition/indexed-batch.ts'
import { visibleEndOffset } from '../partition/share-partition.ts'
import type { BacklogServices } from './backlog-services.ts'

type Query = RequestOf<'FindReady'>['partitions'][number]
type Found = ResponseOf<'FindReady'>['partitions'][number]

/** The first read is small, because the first record usually decides. A longer search continues in the next call. */
const READ_BYTES = { first: 4096, next: 262_144, partition: 4 * 2 ** 20 }
/** How long a leader starts further reads for one call, in ms. */
const SEARCH_MS = 500

export const FIND_READY: PeerCall<'FindReady', BacklogServices> = {
  api: 'FindReady',
  connection: 'offsets',
  timeoutMs: 2000,
  timesOutLocally: true,
  async handle(services, request) {
    const endMs = services.clock.monotonicMs() + SEARCH_MS
    const partitions: Found[] = []
    for (const query of request.partitions) partitions.push(await search(services, query, endMs))
    return { partitions }
  },
}

/** Reads records in the order of their offsets, until one was added after the earliest time found. */
async function search(
  { clock, logger, partitions, shares }: BacklogServices,
  { groupId, topicName, partition: index, fromOffset, unreadOffset, readyMs, spans }: Query,
  endMs: number,
): Promise<Found> {
  const found = { nextOffset: fromOffset, readyMs, isFinal: false, isAtEnd: false }
  const partition = partitions.lookup(topicName, index)
  if (typeof partition === 'string' || partition.isEndUncertain) return found
  const config = shares.configOf(groupId)
  const codecs = new CodecSet({ canWrite: false })
  try {
    for (let readBytes = 0; ;) {
      const from = Math.max(found.nextOffset, partition.startOffset)
      const span = spans[indexAfter(spans, from)]
      if (span === undefined) return found
      const offset = Math.max(from, span.startOffset)
      found.isAtEnd = offset >= visibleEndOffset(partition, config)
      if (found.isAtEnd || readBytes >= READ_BYTES.partition || clock.monotonicMs() >= endMs) return found
      const bytesMax = readBytes === 0 ? READ_BYTES.first : READ_BYTES.next
      const slice = await (config.isolationLevel === 'read_committed'
        ? partition.readStable(offset, bytesMax, true)
        : partition.readToHighWatermark(offset, bytesMax, true))
      if (slice.endOffset <= offset) return found
      await loadCodecs(codecs, slice)
      readBytes += slice.bytes
      const nowMs = clock.wallTimeMs()
      for (const stored of batchesOf(slice)) {
        if (readBytes >= READ_BYTES.partition && found.nextOffset > offset) return found
        if (!hasRecordsToDeliver(stored, slice)) continue
        const batch = IndexedBatch.of(stored, codecs)
        for (let at = batch.indexOf(offset); at < batch.count; at++) {
          const addedMs = findSpan(spans, batch.offsetAt(at)) === null ? -1 : batch.recordAt(at).timestamp
          if (addedMs < 0) continue
          const recordMs = Math.max(addedMs, config.honorsNotBefore ? batch.dueAt(at) : 0)
          // An available record is ready, even if its header names a later time: an operator has moved it.
          found.readyMs = Math.min(
            found.readyMs,
            recordMs,
            batch.offsetAt(at) < unreadOffset ? nowMs : Infinity,
          )
          if (addedMs >= found.readyMs) return { ...found, isFinal: true }
        }
        // Count what decompression has added.
        readBytes += Math.max(0, batch.memoryBytes - stored.length)
        found.nextOffset = Math.min(batch.endOffset, spans.at(-1)!.endOffset)
      }
      found.nextOffset = Math.min(slice.endOffset, spans.at(-1)!.endOffset)
    }
  } catch (error) {
    // Ignore a corrupt batch, which a fetch will report. The age stays unknown.
    if (!(error instanceof RecordError)) storageErrorOf(logger, error)
    return found
  }
}
