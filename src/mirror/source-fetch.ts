/** One Fetch of many partitions from a mirror's source. Data plane. */
import { ZERO_UUID } from '../bytes/uuid.ts'
import { abortedBatchTest, takeBatches, type Fetched } from '../client/backup/take-batches.ts'
import { brokerError, ClientError } from '../client/client-error.ts'
import type { BrokerLink } from '../client/cluster/broker-link.ts'
import { LAST_VERSION_WITH_NAMES } from '../client/consumer/fetch-request.ts'
import {
  attributesAt,
  isControl,
  leaderEpochAt,
  MAGIC,
  magicAt,
  batchSizeAt,
  recordCountAt,
} from '../records/batch-header.ts'
import type { CodecSet } from '../records/compression/codec-set.ts'
import { RecordError } from '../records/record-error.ts'
import type { MirroredTopic } from '../protocol/messages/mirrors.ts'
import type { TopicPartition } from '../client/cluster/topic-info.ts'
import { errorByCode } from '../protocol/errors.ts'
import { modeOf } from './link-mode.ts'
import { nameOf } from './side.ts'
import type { SourceSession } from './source-session.ts'

/** Every message format has its magic (version) byte within this many bytes from the start of a batch. */
const MAGIC_END = 17

interface FetchPosition extends TopicPartition {
  readonly link: MirroredTopic
  readonly leaderEpoch: number
  readonly fetchOffset: number
}

export interface FetchResult {
  readonly batches: readonly Uint8Array[]
  readonly bytes: number
  readonly endOffset: number
  /** The leader epoch of the last fetched batch, even if that batch was filtered out; -1 if the batch was empty. */
  readonly endEpoch: number
  /** Whether some offsets below `endOffset` have no record. */
  readonly hasGap: boolean
  readonly logStartOffset: number
  readonly highWatermark: number
  /** The last stable offset, unless open transactions are copied too. */
  readonly readableEndOffset: number
}

/**
 * @param cursors - Either all or none must be mirrored in plain mode. @returns The results in their order, or null if the
 * fetch was throttled or lost its session.
 */
export async function fetchBatches(
  link: BrokerLink,
  session: SourceSession,
  cursors: readonly FetchPosition[],
  limits: { readonly maxBytes: number; readonly maxWaitMs: number },
  codecs: CodecSet,
  signal: AbortSignal,
): Promise<(FetchResult | ClientError)[] | null> {
  const keepsTransactions = modeOf(cursors[0]!.link) !== 'plain'
  const positions = cursors.map(
    ({ topic, partition, leaderEpoch, fetchOffset, link: { sourceTopicId } }) => ({
      topic,
      partition,
      leaderEpoch,
      fetchOffset,
      topicId: sourceTopicId,
    }),
  )
  // Fetch by topic ID if the source has IDs, so that a topic recreated under the same name is rejected.
  const versionMax = positions.some(({ topicId }) => topicId === ZERO_UUID)
    ? LAST_VERSION_WITH_NAMES
    : Infinity
  const request = {
    ...limits,
    minBytes: 1,
    isolationLevel: keepsTransactions ? 0 : 1,
    ...session.request(positions),
  }
  const response = await link.request('Fetch', request, { signal, versionMax, expectedMs: limits.maxWaitMs })
  if (errorByCode(response.errorCode).name.includes('FETCH_SESSION')) return null
  if (response.errorCode !== 0) throw brokerError('Cannot fetch records', response.errorCode)
  const names = new Map(positions.map(({ topic, topicId }) => [topicId, topic]))
  const news = new Map<string, Fetched>()
  for (const { topic, topicId, partitions } of response.responses)
    for (const each of partitions)
      news.set(nameOf({ topic: topic || (names.get(topicId) ?? ''), partition: each.partitionIndex }), each)
  const all = session.complete(response.sessionId, news)
  // A source that throttles the mirror responds without partitions.
  if (news.size === 0 && (response.throttleTimeMs > 0 || all.includes(undefined))) return null
  const results: (FetchResult | ClientError)[] = []
  for (const [index, fetched] of all.entries()) {
    const position = positions[index]!
    if (fetched === undefined)
      results.push(
        new ClientError(
          'CLIENT_PROTOCOL_VIOLATED',
          `Cannot read ${nameOf(position)}: the response lacks it`,
          { retriable: true },
        ),
      )
    else if (fetched.errorCode !== 0)
      results.push(brokerError(`Cannot read ${nameOf(position)}`, fetched.errorCode))
    else if ((fetched.records?.length ?? 0) === 0)
      results.push(resultOf(fetched, [], position.fetchOffset, keepsTransactions))
    else results.push(await take(nameOf(position), fetched, position.fetchOffset, keepsTransactions, codecs))
  }
  return results
}

/** The magic byte of the first batch in message format 0 or 1 (from before Kafka 0.11), or null if there is none. */
function findOldFormat(records: Uint8Array): number | null {
  for (
    let at = 0;
    at + MAGIC_END <= records.length && batchSizeAt(records, at) >= MAGIC_END;
    at += batchSizeAt(records, at)
  ) {
    const magic = magicAt(records, at)
    if (magic !== MAGIC) return magic === 0 || magic === 1 ? magic : null
  }
  return null
}

async function take(
  name: string,
  fetched: Fetched,
  offset: number,
  keepsTransactions: boolean,
  codecs: CodecSet,
): Promise<FetchResult | ClientError> {
  const isAborted = abortedBatchTest(fetched)
  let recordCount = 0
  let endEpoch = -1
  const isKept = (batch: Uint8Array): boolean => {
    recordCount += recordCountAt(batch, 0)
    endEpoch = recordCountAt(batch, 0) > 0 ? leaderEpochAt(batch, 0) : -1
    return keepsTransactions || !(isAborted(batch) || isControl(attributesAt(batch, 0)))
  }
  try {
    const { batches, endOffset } = await takeBatches(fetched.records!, offset, Infinity, isKept, codecs)
    return {
      ...resultOf(fetched, batches, endOffset, keepsTransactions),
      endEpoch,
      hasGap: recordCount < endOffset - offset,
    }
  } catch (error) {
    if (!(error instanceof RecordError)) throw error
    const format = findOldFormat(fetched.records!)
    if (format !== null)
      return new ClientError(
        'UNSUPPORTED_FOR_MESSAGE_FORMAT',
        `Cannot copy ${name} from offset ${offset}: it has records in the old message format v${format}`,
      )
    return new ClientError(
      'CLIENT_CORRUPT_BATCH',
      `Cannot read ${name} from offset ${offset}: ${error.message}`,
    )
  }
}

function resultOf(
  fetched: Fetched,
  batches: Uint8Array[],
  endOffset: number,
  keepsTransactions: boolean,
): FetchResult {
  const { highWatermark, lastStableOffset, logStartOffset, records } = fetched
  const readableEndOffset = keepsTransactions || lastStableOffset < 0 ? highWatermark : lastStableOffset
  return {
    batches,
    bytes: records?.length ?? 0,
    endOffset,
    logStartOffset,
    highWatermark,
    readableEndOffset,
    endEpoch: -1,
    hasGap: false,
  }
}
