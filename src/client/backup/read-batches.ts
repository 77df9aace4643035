/**
 * Reads the committed batches of one partition at a cut. Below the stable offset, the fetch response lists the aborted
 * transactions. Above it, the cut lists the transactions to drop. Offsets that retention deletes before they are read are counted
 * as missed. Data plane.
 */
import { errorByCode } from '../../protocol/errors.ts'
import {
  attributesAt,
  baseOffsetAt,
  isControl,
  leaderEpochAt,
  recordCountAt,
} from '../../records/batch-header.ts'
import type { CodecSet } from '../../records/compression/codec-set.ts'
import { droppedBatchTest } from '../../records/dropped-transactions.ts'
import { RecordError } from '../../records/record-error.ts'
import { readRecords } from '../../records/record-reader.ts'
import { detachBatch } from '../../records/restored-batches.ts'
import type { AdminRequests } from '../admin/admin-requests.ts'
import { listOffsets } from '../admin/admin-records.ts'
import type { AdminOptions } from '../admin/admin-types.ts'
import { brokerError, ClientError } from '../client-error.ts'
import { LAST_VERSION_WITH_NAMES } from '../consumer/fetch-request.ts'
import { callLeader } from '../admin/leader-call.ts'
import type { CutRange } from './take-cut.ts'
import { abortedBatchTest, loadCodecOf, takeBatches, type Fetched } from './take-batches.ts'

const FETCH_BYTES = 4 * 2 ** 20
const FETCH_WAIT_MS = 500

/** A part of a partition, in order. */
export interface BatchChunk {
  /** The batches as stored, with their producer, transaction and leader epoch fields cleared. Each has at least one record. */
  readonly batches: readonly Uint8Array[]
  readonly recordCount: number
  /** The number of offsets that the chunk covers, including gaps. */
  readonly offsetCount: number
  /** The number of those offsets that were deleted before they could be read. */
  readonly missedCount: number
}

/** @param options - The timeout is how long the partition may make no progress. */
export async function* readBatches(
  requests: AdminRequests,
  codecs: CodecSet,
  range: CutRange,
  options: AdminOptions,
): AsyncGenerator<BatchChunk> {
  const { topic, partition, stableOffset, endOffset } = range
  const attempted = `Cannot read ${topic}-${partition}`
  const truncated = (offset: number): ClientError =>
    new ClientError(
      'CLIENT_LOG_TRUNCATED',
      `${attempted} from offset ${offset}: the log was truncated or recreated`,
    )
  const isDropped = droppedBatchTest(range.dropped)
  for (let position = range.startOffset; position < endOffset;) {
    const firstOffset = position
    const isStable = position < stableOffset
    const fetched = await fetchFrom(requests, range, position, attempted, options)
    if (fetched === null) {
      const [earliest] = await listOffsets(requests, [{ topic, partition, at: 'earliest' }], options)
      position = Math.min(earliest!.offset ?? 0, endOffset)
      if (position <= firstOffset) throw truncated(firstOffset)
      yield {
        batches: [],
        recordCount: 0,
        offsetCount: position - firstOffset,
        missedCount: position - firstOffset,
      }
      continue
    }
    const isLeftOut = isStable ? abortedBatchTest(fetched) : isDropped
    const limit = isStable ? stableOffset : endOffset
    const isKept = (batch: Uint8Array): boolean => {
      // A later leader epoch below the cut means that an unclean election has truncated the log.
      if (leaderEpochAt(batch, 0) > range.leaderEpoch) throw truncated(baseOffsetAt(batch, 0))
      return !isLeftOut(batch) && !isControl(attributesAt(batch, 0))
    }
    const batches: Uint8Array[] = []
    try {
      const taken = await takeBatches(fetched.records!, position, limit, isKept, codecs)
      for (const batch of taken.batches) batches.push(await detached(batch, codecs))
      position = taken.endOffset
      if (position === firstOffset)
        throw new RecordError('RECORDS_BATCH_MALFORMED', 'the response has no new batch')
    } catch (error) {
      if (!(error instanceof RecordError)) throw error
      const location = { topic, partition, offset: position, cause: error }
      throw new ClientError(
        'CLIENT_CORRUPT_BATCH',
        `${attempted} at offset ${position}: ${error.message}`,
        location,
      )
    }
    const recordCount = batches.reduce((sum, batch) => sum + recordCountAt(batch, 0), 0)
    yield { batches, recordCount, offsetCount: position - firstOffset, missedCount: 0 }
  }
}

/** @returns A response with records; null if the offset is out of range. */
function fetchFrom(
  requests: AdminRequests,
  { topic, partition, stableOffset, leaderEpoch }: CutRange,
  fetchOffset: number,
  attempted: string,
  options: AdminOptions,
): Promise<Fetched | null> {
  return callLeader(requests, { topic, partition }, attempted, options, async (link, timeoutMs) => {
    // Send at least the cut's leader epoch, so that an earlier leader rejects the fetch.
    const currentLeaderEpoch = Math.max(
      leaderEpoch,
      requests.cluster.findPartition(topic, partition)?.leaderEpoch ?? -1,
    )
    const partitions = [{ partition, currentLeaderEpoch, fetchOffset, partitionMaxBytes: FETCH_BYTES }]
    const isolationLevel = fetchOffset < stableOffset ? 1 : 0
    const request = {
      maxWaitMs: FETCH_WAIT_MS,
      minBytes: 1,
      maxBytes: FETCH_BYTES,
      isolationLevel,
      topics: [{ topic, partitions }],
    }
    const response = await link.request('Fetch', request, {
      signal: options.signal,
      timeoutMs,
      versionMax: LAST_VERSION_WITH_NAMES,
    })
    const fetched = response.responses[0]?.partitions[0]
    const code = response.errorCode === 0 ? (fetched?.errorCode ?? 0) : response.errorCode
    if (errorByCode(code).name === 'OFFSET_OUT_OF_RANGE') return null
    if (code !== 0) throw brokerError(attempted, code, null, { topic, partition })
    if (fetched !== undefined && (fetched.records?.length ?? 0) > 0) return fetched
    throw new ClientError('CLIENT_TIMED_OUT', `${attempted}: no progress at offset ${fetchOffset}`, {
      retriable: true,
    })
  })
}

/**
 * Clears a batch's producer and epoch fields, after decoding every record, because an unreadable batch would make the whole
 * backup unusable.
 */
async function detached(batch: Uint8Array, codecs: CodecSet): Promise<Uint8Array> {
  await loadCodecOf(batch, codecs)
  const cursor = readRecords(batch, codecs, { checksCrc: false })
  while (cursor.next());
  detachBatch(batch)
  return batch
}
