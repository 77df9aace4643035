/**
 * Finds offsets by time, or the first and last ones, at the leaders of the partitions (ListOffsets), and tries again
 * where a leader has moved.
 */
import { backoffMs } from '../base/backoff.ts'
import type { ResponseOf } from '../protocol/apis.ts'
import { errorByCode } from '../protocol/errors.ts'
import { abortable, pause, settledBy } from './backoff.ts'
import type { BrokerLink } from './cluster/broker-link.ts'
import { brokerError, ClientError, throwIfAborted, toError, errorAt } from './client-error.ts'
import type { Cluster } from './cluster/cluster.ts'

/** In place of a timestamp. */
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
  /** Null when the rest counts. */
  readonly error: ClientError | null
}

export interface LookupOptions {
  readonly isReadCommitted: boolean
  /** On the monotonic clock. */
  readonly deadlineMs: number
  readonly signal?: AbortSignal | undefined
  /** The leaders respond once no key that was placed by a smaller partition count can follow the offset. */
  readonly partitionCount?: number
}

const CONSUMER_REPLICA_ID = -1
const ATTEMPTED = 'Cannot look up offsets'

/**
 * Answers in the order of the queries; a failure is an answer. The topics must be known to the cluster.
 *
 * @throws {ClientError} `CLIENT_ABORTED`, `CLIENT_CLOSED`.
 */
export async function lookUpOffsets(
  cluster: Cluster,
  queries: readonly OffsetQuery[],
  options: LookupOptions,
): Promise<readonly OffsetAnswer[]> {
  const { clock, random } = cluster.ports
  const answers = new Map<OffsetQuery, OffsetAnswer>()
  for (let attempt = 1; ; attempt++) {
    const open = queries.filter((query) => answers.get(query)?.error?.retriable ?? !answers.has(query))
    const requests = groupByLeader(cluster, open, answers)
    const asked = Promise.all(requests.map(({ link, queries: some }) => ask(link, some, answers, options)))
    await settledBy(clock, options.deadlineMs, asked)
    for (const query of open) if (!answers.has(query)) answers.set(query, tooLate(query))
    const isDone = queries.every((query) => answers.get(query)!.error?.retriable !== true)
    if (isDone || clock.monotonicMs() >= options.deadlineMs)
      return queries.map((query) => answers.get(query)!)
    throwIfAborted(options.signal, ATTEMPTED)
    if (cluster.isClosed) throw new ClientError('CLIENT_CLOSED', `${ATTEMPTED}: the client is closed`)
    const failed = queries.map((query) => answers.get(query)!).find(({ error }) => error?.retriable === true)!
    cluster.monitor.retrying('listOffsets', attempt, failed.error)
    cluster.ports.logger.warn(`${ATTEMPTED}; retrying`, {
      event: 'client.list_offsets_retry',
      attempt,
      error: failed.error,
    })
    await pause(clock, backoffMs(cluster.config.backoff, attempt, random), ATTEMPTED, options.signal)
    // A leader that is cut off takes itself for one, and says so in its metadata, too.
    const doubted = requests.find(({ queries: some }) => some.includes(failed.query))?.link
    await abortable(cluster.refresh(doubted), ATTEMPTED, options.signal).catch(() => undefined) // seen in the next attempt
  }
}

interface Request {
  readonly link: BrokerLink
  readonly queries: OffsetQuery[]
}

/** One request per leader; more where a partition is asked about more than once, which one request must not do. */
function groupByLeader(
  cluster: Cluster,
  queries: readonly OffsetQuery[],
  answers: Map<OffsetQuery, OffsetAnswer>,
): readonly Request[] {
  const requests: Request[] = []
  const partitionsAsked = new Map<Request, Set<string>>()
  for (const query of queries) {
    const exists = query.partition < cluster.countPartitions(query.topic)
    const link = exists ? cluster.findLeaderLink(query.topic, query.partition, 'requests') : null
    if (link === null) {
      const code = exists ? 'LEADER_NOT_AVAILABLE' : 'UNKNOWN_TOPIC_OR_PARTITION'
      const message = `${attempt(query)}: ${exists ? 'it has no leader' : 'there is no such partition'}`
      const error = cluster.findDenial(query.topic) ?? new ClientError(code, message, { retriable: exists })
      answers.set(query, failure(query, error))
      continue
    }
    const name = `${query.topic}-${query.partition}`
    let request = requests.find((one) => one.link === link && !partitionsAsked.get(one)!.has(name))
    if (request === undefined) {
      request = { link, queries: [] }
      requests.push(request)
      partitionsAsked.set(request, new Set())
    }
    request.queries.push(query)
    partitionsAsked.get(request)!.add(name)
  }
  return requests
}

async function ask(
  link: BrokerLink,
  queries: readonly OffsetQuery[],
  answers: Map<OffsetQuery, OffsetAnswer>,
  { isReadCommitted, signal, partitionCount = 0 }: LookupOptions,
): Promise<void> {
  const topics = new Map<string, { partitionIndex: number; timestamp: number; partitionCount: number }[]>()
  for (const { topic, partition, timestamp } of queries) {
    const partitions = topics.get(topic) ?? []
    partitions.push({ partitionIndex: partition, timestamp, partitionCount })
    topics.set(topic, partitions)
  }
  try {
    const answer = await link.request(
      'ListOffsets',
      {
        replicaId: CONSUMER_REPLICA_ID,
        isolationLevel: isReadCommitted ? 1 : 0,
        topics: [...topics].map(([name, partitions]) => ({ name, partitions })),
      },
      { signal },
    )
    for (const query of queries) answers.set(query, read(query, answer))
  } catch (thrown) {
    const error = toError(thrown)
    if (!(error instanceof ClientError) || error.code === 'CLIENT_ABORTED' || error.code === 'CLIENT_CLOSED')
      throw error
    for (const query of queries) answers.set(query, failure(query, error))
  }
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

function tooLate(query: OffsetQuery): OffsetAnswer {
  const message = `${attempt(query)}: its leader did not respond in time`
  return failure(query, new ClientError('CLIENT_TIMED_OUT', message, { retriable: true }))
}

function failure(query: OffsetQuery, error: ClientError): OffsetAnswer {
  return { query, offset: -1, timestamp: -1, leaderEpoch: -1, error: errorAt(error, query) }
}

function attempt({ topic, partition }: OffsetQuery): string {
  return `Cannot look up an offset of ${topic}-${partition}`
}
