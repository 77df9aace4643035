/** Sends idempotent requests to partition leaders, and retries each partition across leader changes. */
import { abortable, settledBy } from '../abortable-waits.ts'
import { ClientError, locationOf, throwIfAborted } from '../client-error.ts'
import { isRetriable, RETRY, retry } from '../retry.ts'
import type { BrokerLink } from './broker-link.ts'
import type { Cluster } from './cluster.ts'
import type { TopicPartition } from './topic-info.ts'

export interface LeaderCall<Item, Result> {
  /** Returns the start of an item's error message, such as `Cannot delete records of events-0`. */
  readonly attempted: (item: Item) => string
  /** A failure at or after this time is not retried. On the monotonic clock. */
  readonly deadlineMs: number
  /** How long after the deadline a pending response is still awaited, in ms. Default: until its request times out. */
  readonly graceMs?: number
  readonly signal?: AbortSignal | undefined
  /**
   * Sends one request to a leader, and returns the results in the order of `items`. A partition occurs at most once in
   * `items`. A thrown `ClientError` becomes the result of all items, except `CLIENT_ABORTED` and `CLIENT_CLOSED`,
   * which `callLeaders` throws.
   */
  readonly send: (link: BrokerLink, items: readonly Item[]) => Promise<readonly (Result | ClientError)[]>
  /**
   * Whether to retry an item whose partition is missing from the metadata. If false, the item fails with
   * UNKNOWN_TOPIC_OR_PARTITION. A partition can be missing just because it is newer than the cached metadata.
   */
  readonly awaitsPartitions?: boolean
  readonly onRetry?: (attempt: number, error: ClientError) => void
}

interface Request<Item> {
  readonly link: BrokerLink
  readonly items: Map<string, Item>
}

/**
 * Sends each item to its partition's leader. After retriable errors, it updates the metadata and retries the failed
 * items. The topics must already be in the metadata cache.
 *
 * @returns The result or the last error of each item, in the order of `items`.
 * @throws {ClientError} `CLIENT_ABORTED`, `CLIENT_CLOSED`.
 */
export async function callLeaders<Item extends TopicPartition, Result>(
  cluster: Cluster,
  items: readonly Item[],
  call: LeaderCall<Item, Result>,
): Promise<(Result | ClientError)[]> {
  if (items.length === 0) return []
  const { clock } = cluster.ports
  const { deadlineMs, graceMs, signal } = call
  const results = new Map<Item, Result | ClientError>()
  let open = items
  let suspect: BrokerLink | undefined
  const attempted = call.attempted(items[0]!)
  // Ignore a failed metadata update: the next attempt then fails and reports the problem.
  const beforeRetry = (): Promise<void> =>
    abortable(cluster.metadata.update('wrong leader', suspect), attempted, signal).catch(() => undefined)
  return retry(cluster, { attempted, signal, beforeRetry, mayRetry: () => false }, async (attempt) => {
    const requests = groupByLeader(cluster, open, (item) => results.set(item, noLeader(cluster, item, call)))
    const sending = Promise.all(requests.map((request) => send(request, call, results)))
    await (graceMs === undefined ? sending : settledBy(clock, deadlineMs + graceMs, sending))
    for (const item of open) if (!results.has(item)) results.set(item, tooLate(item, call.attempted(item)))
    open = open.filter((item) => isRetriable(results.get(item)))
    const [failed] = open
    if (failed === undefined || clock.monotonicMs() >= deadlineMs)
      return items.map((item) => results.get(item)!)
    throwIfAborted(signal, attempted)
    if (cluster.isClosed) throw new ClientError('CLIENT_CLOSED', `${attempted}: the client is closed`)
    call.onRetry?.(attempt, results.get(failed) as ClientError)
    // Make the next metadata update try other brokers before the leader at which the request failed. That broker may
    // have lost its session with the controller, and would then still name itself as the leader.
    suspect = requests.find((request) => request.items.get(nameOf(failed)) === failed)?.link
    return RETRY
  })
}

export function orThrow<T>(result: T | ClientError): T {
  if (result instanceof ClientError) throw result
  return result
}

/** Groups the items into one request per leader. Further items for the same partition go into additional requests. */
function groupByLeader<Item extends TopicPartition>(
  cluster: Cluster,
  items: readonly Item[],
  onLeaderless: (item: Item) => void,
): Request<Item>[] {
  const requests: Request<Item>[] = []
  for (const item of items) {
    const link = cluster.findLeaderLink(item.topic, item.partition, 'requests')
    const name = nameOf(item)
    const request = requests.find((one) => one.link === link && !one.items.has(name))
    if (link === null) onLeaderless(item)
    else if (request === undefined) requests.push({ link, items: new Map([[name, item]]) })
    else request.items.set(name, item)
  }
  return requests
}

async function send<Item, Result>(
  request: Request<Item>,
  call: LeaderCall<Item, Result>,
  results: Map<Item, Result | ClientError>,
): Promise<void> {
  const items = [...request.items.values()]
  try {
    const responses = await call.send(request.link, items)
    for (const [index, item] of items.entries()) results.set(item, responses[index]!)
  } catch (error) {
    if (!(error instanceof ClientError) || error.code === 'CLIENT_ABORTED' || error.code === 'CLIENT_CLOSED')
      throw error
    for (const item of items) results.set(item, error)
  }
}

function noLeader<Item extends TopicPartition>(
  cluster: Cluster,
  item: Item,
  call: LeaderCall<Item, unknown>,
): ClientError {
  const exists = call.awaitsPartitions === true || item.partition < cluster.countPartitions(item.topic)
  const code = exists ? 'LEADER_NOT_AVAILABLE' : 'UNKNOWN_TOPIC_OR_PARTITION'
  const message = `${call.attempted(item)}: ${exists ? 'it has no leader' : 'there is no such partition'}`
  return (
    cluster.findDenial(item.topic) ??
    new ClientError(code, message, { retriable: exists, ...locationOf(item) })
  )
}

function tooLate(item: TopicPartition, attempted: string): ClientError {
  const message = `${attempted}: its leader did not respond in time`
  return new ClientError('CLIENT_TIMED_OUT', message, { retriable: true, ...locationOf(item) })
}

export function nameOf({ topic, partition }: TopicPartition): string {
  return `${topic}-${partition}`
}
