/**
 * Looks up offsets by timestamp, or the earliest and latest offsets, at the partition leaders (ListOffsets). Retries when a
 * leader has moved.
 */
import type { ResponseOf } from '../protocol/apis.ts'
import { errorByCode } from '../protocol/errors.ts'
import type { BrokerLink } from './cluster/broker-link.ts'
import { brokerError, ClientError, errorAt } from './client-error.ts'
import type { Cluster } from './cluster/cluster.ts'
import { callLeaders } from './cluster/leader-calls.ts'

/** The special timestamps that request the latest and the earliest offset. */
export const LATEST = -1
export const EARLIEST = -2
/** The record with the largest timestamp (KIP-734). */
export const MAX_TIMESTAMP = -3

export interface OffsetQuery {
  readonly topic: string
  readonly partition: number
  /** In ms since the Unix epoch, or one of the constants above. */
  readonly timestamp: number
}

export interface OffsetAnswer {
  readonly query: OffsetQuery
  /** -1: there is no record with that time or a later one. */
  readonly offset: number
  readonly timestamp: number
  readonly leaderEpoch: number
  /** Null if the lookup succeeded. The offset, timestamp and epoch are valid only then. */
  readonly error: ClientError | null
}

export interface LookupOptions {
  readonly isReadCommitted: boolean
  /** On the monotonic clock. */
  readonly deadlineMs: number
  readonly signal?: AbortSignal | undefined
  /**
   * The topic's partition count as the caller knows it. If it is given, a leader responds only once no further record can be
   * appended whose partition was chosen with a smaller count.
   */
  readonly partitionCount?: number
}

const CONSUMER_REPLICA_ID = -1

/**
 * Looks up offsets, and returns a result or an error for each query, in order. The topics must be in the metadata
 * cache.
 *
 * @throws {ClientError} `CLIENT_ABORTED`, `CLIENT_CLOSED`.
 */
export async function lookUpOffsets(
  cluster: Cluster,
  queries: readonly OffsetQuery[],
  options: LookupOptions,
): Promise<readonly OffsetAnswer[]> {
  const results = await callLeaders(cluster, queries, {
    attempted: attempt,
    deadlineMs: options.deadlineMs,
    graceMs: 0,
    signal: options.signal,
    send: (link, some) => ask(link, some, options),
    onRetry(attempt, error) {
      cluster.monitor.retrying('listOffsets', attempt, error)
      cluster.outageLog.warn('Cannot look up offsets; retrying', {
        event: 'client.list_offsets_retry',
        attempt,
        error,
      })
    },
  })
  return results.map((result, index) =>
    result instanceof ClientError ? failure(queries[index]!, result) : result,
  )
}

async function ask(
  link: BrokerLink,
  queries: readonly OffsetQuery[],
  { isReadCommitted, signal, partitionCount = 0 }: LookupOptions,
): Promise<(OffsetAnswer | ClientError)[]> {
  const topics = new Map<string, { partitionIndex: number; timestamp: number; partitionCount: number }[]>()
  for (const { topic, partition, timestamp } of queries) {
    const partitions = topics.get(topic) ?? []
    partitions.push({ partitionIndex: partition, timestamp, partitionCount })
    topics.set(topic, partitions)
  }
  const response = await link.request(
    'ListOffsets',
    {
      replicaId: CONSUMER_REPLICA_ID,
      isolationLevel: isReadCommitted ? 1 : 0,
      topics: [...topics].map(([name, partitions]) => ({ name, partitions })),
    },
    { signal },
  )
  return queries.map((query) => read(query, response)).map((result) => result.error ?? result)
}

function read(query: OffsetQuery, answer: ResponseOf<'ListOffsets'>): OffsetAnswer {
  const found = answer.topics
    .find(({ name }) => name === query.topic)
    ?.partitions.find(({ partitionIndex }) => partitionIndex === query.partition)
  if (found === undefined) {
    const message = `${attempt(query)}: it is missing from the response`
    return failure(query, new ClientError('CLIENT_PROTOCOL_VIOLATED', message))
  }
  const { errorCode, offset, timestamp, leaderEpoch } = found
  if (errorByCode(errorCode).name !== 'NONE') return failure(query, brokerError(attempt(query), errorCode))
  return { query, offset, timestamp, leaderEpoch, error: null }
}

function failure(query: OffsetQuery, error: ClientError): OffsetAnswer {
  return { query, offset: -1, timestamp: -1, leaderEpoch: -1, error: errorAt(error, query) }
}

function attempt({ topic, partition }: OffsetQuery): string {
  return `Cannot look up an offset of ${topic}-${partition}`
}
