/**
 * Makes an active controller resign when brokers cannot connect to it. Control plane.
 *
 * The quorum uses a connection whichever node opened it, so it can keep a leader whose port drops all packets. Heartbeats need a
 * connection to that port, and such a controller would fence every other broker, or never admit one.
 */
import type { Controller } from '../../controller/controller.ts'
import type { Cancel, Clock, Logger } from '../../env/index.ts'
import { liveBrokers } from '../../metadata/cluster-image.ts'
import type { RaftQuorum } from '../../raft/raft-quorum.ts'
import type { Peers } from '../../rpc/peers.ts'

/**
 * A controller that brokers cannot reach resigns instead of fencing them, but at most once in this many session timeouts. If the
 * brokers can reach no voter at all, some controller must still fence them eventually.
 */
const SESSIONS_BETWEEN = 10

/**
 * How long nodes get to connect to a new controller, in session timeouts. A pending request to the previous controller can take
 * one of them.
 */
const SESSIONS_TO_CONNECT = 2

interface Options {
  readonly quorum: RaftQuorum
  readonly peers: Pick<Peers, 'connect' | 'describe'>
  readonly controller: Controller
  readonly sessionMs: number
}

/**
 * Makes the controller resign if its own port seems unreachable. There are two signs: most other live brokers send no heartbeats
 * although one of them still fetches metadata, or most fetching nodes use only connections that the controller opened itself.
 */
export function resignWhenUnreachable(
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  { quorum, peers, controller, sessionMs }: Options,
): void {
  let resignedMs = -Infinity
  let lockout: { readonly epoch: number; readonly sinceMs: number } | null = null

  /** The nodes that fetched metadata recently. Empty for a sole voter, which has no successor and so must not resign. */
  const fetchingIds = (): number[] => {
    const { voters, replicas } = quorum.describe()
    const recent = replicas.filter(
      ({ lastFetchMs, refusesLeader }) =>
        refusesLeader !== true && clock.monotonicMs() - lastFetchMs < sessionMs / 2,
    )
    return voters.length < 2 ? [] : recent.map(({ id }) => id)
  }

  const resign = (ids: readonly number[]): true => {
    logger.warn(
      'Cannot receive requests from most nodes, although metadata is being fetched; resigning as the controller. Check the advertised listeners of this node and the firewall',
      { event: 'controller.unreachable', brokerIds: ids.join() },
    )
    quorum.resign()
    return true
  }

  controller.resignsInsteadOfFencing = (isResponsive) => {
    if (clock.monotonicMs() - resignedMs < SESSIONS_BETWEEN * sessionMs) return false
    const liveIds = liveBrokers(controller.image).flatMap(({ id }) => (id === quorum.nodeId ? [] : [id]))
    const brokerIds = liveIds.filter((id) => !isResponsive(id))
    if (2 * brokerIds.length <= liveIds.length || !fetchingIds().some((id) => brokerIds.includes(id)))
      return false
    resignedMs = clock.monotonicMs()
    return resign(brokerIds)
  }

  controller.resignsIfUnreachable = () => {
    const { epoch } = controller
    const ids = fetchingIds()
    const isOnlyDialled = new Map<number, boolean>()
    for (const { nodeId, isDialled } of peers.describe())
      isOnlyDialled.set(nodeId, isDialled && isOnlyDialled.get(nodeId) !== false)
    const lockedOutIds = ids.filter((id) => isOnlyDialled.get(id) === true)
    if (2 * lockedOutIds.length <= ids.length) {
      lockout = null
      return false
    }
    if (lockout?.epoch !== epoch) lockout = { epoch, sinceMs: clock.monotonicMs() }
    return clock.monotonicMs() - lockout.sinceMs >= SESSIONS_TO_CONNECT * sessionMs && resign(lockedOutIds)
  }
}

/**
 * Keeps a dedicated controller connected to the active one. It sends no heartbeats, so this connection is its only proof that the
 * active controller is reachable.
 */
export function keepConnectedToLeader(clock: Clock, { quorum, peers, sessionMs }: Options): Cancel {
  let cancel: Cancel
  const connect = (): void => {
    const { leaderId, nodeId } = quorum
    if (leaderId !== null && leaderId !== nodeId) peers.connect(leaderId, 'control')
    cancel = clock.after(sessionMs / 2, connect)
  }
  connect()
  return () => cancel()
}
