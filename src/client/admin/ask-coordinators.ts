/**
 * Sends a list request to every broker, because any broker can be a coordinator. Control plane.
 *
 * Each response of Millrace names the partitions of the coordinators' internal topic that it covers. This reveals a partition that is
 * moving between two brokers. It can also show that an unresponsive broker has nothing to list, which matters because such a broker
 * stays in the metadata as long as it sends heartbeats.
 */
import { errorCode } from '../../protocol/errors.ts'
import type { ListingCoverage } from '../../protocol/messages/list-groups.ts'
import { brokerError, ClientError, type ItemFailure } from '../client-error.ts'
import { HEDGE_PATIENCE_MS } from '../client-options.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { hedged } from '../cluster/hedge.ts'

export interface Listings<T> {
  readonly values: T[]
  /** The brokers that failed. Each item is named `broker ID`. */
  readonly failures: ItemFailure[]
}

export const NO_LEADER = -1

export async function askCoordinators<T extends ListingCoverage>(
  cluster: Cluster,
  attempted: string,
  ask: (brokerId: number) => Promise<T>,
): Promise<Listings<T>> {
  const ids = [...cluster.nodes.keys()]
  const responses = new Map<number, T>()
  const errors = new Map<number, unknown>()
  const pending = new Map<number, Promise<unknown>>()
  const send = async (id: number): Promise<unknown> => responses.set(id, await ask(id))
  for (const id of ids) {
    const settled = send(id).catch((error: unknown) => errors.set(id, error))
    pending.set(
      id,
      settled.then(() => pending.delete(id)),
    )
  }
  const waits = [() => Promise.all(pending.values()), () => Promise.resolve([])]
  await hedged(cluster.ports.clock, waits, HEDGE_PATIENCE_MS)
  while (pending.size > 0 && !suffice(responses, ids.length)) await Promise.race(pending.values())

  const values = ids.flatMap((id) => responses.get(id) ?? [])
  const failures = ids.flatMap((id) => {
    if (!errors.has(id)) return []
    const error = errors.get(id)
    if (!(error instanceof ClientError)) throw error
    return error.retriable && suffice(responses, ids.length) ? [] : { item: `broker ${id}`, error }
  })
  const lateId = failures.length === 0 ? findLateCoordinator(values) : undefined
  if (lateId === undefined) return { values, failures }
  const error = brokerError(attempted, errorCode('COORDINATOR_LOAD_IN_PROGRESS'))
  return { values, failures: [{ item: `broker ${lateId}`, error }] }
}

/**
 * Whether the responses so far are complete: they cover every partition, and name no coordinator that has not responded. At least half of
 * the brokers must have responded, because a minority may be partitioned off and have stale metadata.
 */
function suffice(responses: ReadonlyMap<number, ListingCoverage>, brokerCount: number): boolean {
  const views = [...responses.values()]
  return (
    2 * views.length >= brokerCount &&
    views.every(({ coordinatorIds }) => coordinatorIds?.every((id) => responses.has(id)) === true) &&
    findLateCoordinator(views) === undefined
  )
}

/**
 * Returns the leader of a partition that no response covers. Leaderless partitions cannot be listed, and are ignored here (see
 * listing-gap.ts).
 */
function findLateCoordinator(views: readonly ListingCoverage[]): number | undefined {
  if (views.some(({ coordinatorIds }) => coordinatorIds === null)) return undefined
  const listed = new Set(views.flatMap(({ listedPartitions }) => listedPartitions))
  const isOffline = (partition: number): boolean =>
    views.some(({ coordinatorIds }) => coordinatorIds![partition] === NO_LEADER)
  return views.flatMap(({ coordinatorIds }) =>
    coordinatorIds!.filter((_, partition) => !listed.has(partition) && !isOffline(partition)),
  )[0]
}
