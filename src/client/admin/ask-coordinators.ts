/**
 * Sends a listing to every broker, because any of them can be a coordinator. A broker that sends heartbeats stays in the metadata even
 * if its port is unreachable, so one that does not respond is left out if the others prove that it coordinates nothing. Control plane.
 */
import { errorCode } from '../../protocol/errors.ts'
import { ClientError } from '../client-error.ts'
import type { ItemFailure } from '../client-error.ts'
import { HEDGE_PATIENCE_MS } from '../client-options.ts'
import type { RequestOptions } from '../cluster/broker-link.ts'
import { hedged } from '../cluster/hedge.ts'
import type { AdminRequests } from './admin-requests.ts'

export interface Responses<T> {
  readonly values: T[]
  /** The items are `broker ID`. */
  readonly failures: ItemFailure[]
}

/** The leaders of these topics' partitions are the coordinators. */
const TOPICS = { group: '__consumer_offsets', transaction: '__transaction_state' }

/** @param ask - Only reads; it may be called twice for a broker. */
export async function askCoordinators<T>(
  requests: AdminRequests,
  kind: keyof typeof TOPICS,
  options: RequestOptions,
  ask: (brokerId: number) => Promise<T>,
): Promise<Responses<T>> {
  const { cluster } = requests
  const allIds = [...cluster.nodes.keys()]
  const respondedIds: number[] = []
  const fromAll = askEach(allIds, async (id) => {
    const value = await ask(id)
    respondedIds.push(id)
    return value
  })
  const fromResponsive = async (): Promise<Responses<T>> => {
    const ids = [...respondedIds]
    // A minority can be cut off, with old metadata.
    const suffice = 2 * ids.length >= allIds.length && (await leadAll(requests, ids, TOPICS[kind], options))
    // Their first responses may precede a takeover.
    return suffice ? askEach(ids, ask) : fromAll
  }
  const outcome = await hedged(cluster.ports.clock, [() => fromAll, fromResponsive], HEDGE_PATIENCE_MS)
  if (outcome.kind === 'failed') throw outcome.errors[0]!
  return outcome.value.failures.some(({ error }) => error.retriable) ? fromResponsive() : outcome.value
}

async function askEach<T>(
  ids: readonly number[],
  ask: (brokerId: number) => Promise<T>,
): Promise<Responses<T>> {
  const responses: Responses<T> = { values: [], failures: [] }
  for (const [index, result] of (await Promise.allSettled(ids.map(async (id) => ask(id)))).entries()) {
    if (result.status === 'fulfilled') responses.values.push(result.value)
    else if (result.reason instanceof ClientError)
      responses.failures.push({ item: `broker ${ids[index]!}`, error: result.reason })
    else throw result.reason
  }
  return responses
}

/** Whether one of the brokers names itself as the leader of each partition. Without DESCRIBE on the topic, that is unknown. */
async function leadAll(
  requests: AdminRequests,
  ids: readonly number[],
  name: string,
  options: RequestOptions,
): Promise<boolean> {
  const { values: views, failures } = await askEach(ids, async (id) => {
    const ready = await requests.link(id).unthrottled('Cannot find the coordinators', options.signal)
    const body = { topics: [{ name }], allowAutoTopicCreation: false }
    const [topic] = (await ready.request('Metadata', body, { ...options, isDenialFinal: () => true })).topics
    const partitions = topic?.partitions ?? []
    return {
      // Other products may hide the topic. Only Millrace serves ChangeKeys.
      isAbsent: topic?.errorCode === errorCode('UNKNOWN_TOPIC_OR_PARTITION') && ready.serves('ChangeKeys'),
      count: partitions.length,
      led: partitions.filter(({ leaderId }) => leaderId === id).map(({ partitionIndex }) => partitionIndex),
    }
  })
  if (failures.length > 0) return false
  const ledCount = new Set(views.flatMap(({ led }) => led)).size
  return views.every(({ isAbsent, count }) => (ledCount === 0 ? isAbsent : count === ledCount))
}
