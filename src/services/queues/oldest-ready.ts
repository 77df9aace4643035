/**
 * Finds how long the oldest ready record of a share partition has waited. The coordinator knows that for retries and delays. For
 * other records it has the partition's leader read the log, so no worker is needed, and no delivery state changes. Control plane.
 */
import { groupBy } from '../../base/group-by.ts'
import type { PeerCall } from '../../broker/calls/peer-call.ts'
import { storageErrorOf } from '../../broker/storage-error.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { CodecSet } from '../../records/compression/codec-set.ts'
import { RecordError } from '../../records/record-error.ts'
import { findSpan, indexAfter } from '../../queue-model/record-ranges.ts'
import { NO_OFFSET, type StoredState } from '../groups/state/share/stored-state.ts'
import { batchesOf, hasRecordsToDeliver, loadCodecs } from './partition/acquisition.ts'
import { IndexedBatch } from './partition/indexed-batch.ts'
import { visibleEndOffset } from './partition/share-partition.ts'
import type { QueueServices } from './parts.ts'

type Query = RequestOf<'FindReady'>['partitions'][number]
type Found = ResponseOf<'FindReady'>['partitions'][number]

/** The first read is small, because the first record usually decides. A longer search continues in the next call. */
const READ_BYTES = { first: 4096, next: 262_144, partition: 4 * 2 ** 20 }
/** How long a leader starts further reads for one call, in ms. */
const SEARCH_MS = 500
/** The most offset ranges in one call. Each partition gets at least one. */
const SPANS_MAX = 10_000

export const FIND_READY: PeerCall<'FindReady', QueueServices> = {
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

/** @returns The ages in ms, which are 0 if no record is ready. A state whose age is unknown is left out. */
export async function findReadyAges(
  { clock, image, shares }: Pick<QueueServices, 'clock' | 'image' | 'shares'>,
  states: readonly StoredState[],
): Promise<Map<StoredState, number>> {
  const spanCount = Math.ceil(SPANS_MAX / states.length)
  const searches = states.flatMap((state) => {
    const { head, logStartOffset, key } = state
    const topic = image().topicsById.get(key.topicId)
    if (topic === undefined || head.nextOffset === NO_OFFSET) return []
    const activity = shares.activityOf(state)
    if (activity.scan?.head !== head || activity.scan.logStartOffset !== logStartOffset)
      activity.scan = { head, logStartOffset, nextOffset: 0, readyMs: Infinity, isFinal: false }
    const { scan } = activity
    const { readyMs, spans } = activity.findReady(state)
    const first = indexAfter(spans, scan.nextOffset)
    const query = {
      groupId: key.groupId,
      topicName: topic.name,
      partition: key.partition,
      fromOffset: scan.nextOffset,
      unreadOffset: head.nextOffset,
      readyMs: scan.readyMs,
      spans: spans.slice(first, first + spanCount),
    }
    const leaderId = topic.partitions[key.partition]?.leader ?? null
    return { state, scan, readyMs, query, leaderId, isComplete: scan.isFinal }
  })
  const open = searches.filter(({ isComplete }) => !isComplete)
  await Promise.all(
    Array.from(
      groupBy(open, ({ leaderId }) => leaderId),
      async ([leaderId, some]) => {
        const results = await shares.links.findReady(leaderId, { partitions: some.map(({ query }) => query) })
        for (const [index, { isAtEnd, ...progress }] of results.entries()) {
          const one = some[index]!
          if (progress.nextOffset >= one.scan.nextOffset) Object.assign(one.scan, progress)
          one.isComplete = isAtEnd || progress.isFinal
        }
      },
    ),
  )
  const ages = new Map<StoredState, number>()
  for (const { state, scan, readyMs, isComplete } of searches) {
    const ageMs = Math.max(0, Math.floor(clock.wallTimeMs() - Math.min(readyMs, scan.readyMs)))
    if (isComplete || ageMs > 0) ages.set(state, ageMs)
  }
  return ages
}

/** Reads records in the order of their offsets, until one was added after the earliest time found. */
async function search(
  { clock, logger, partitions, shares }: QueueServices,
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
