/**
 * Makes an active controller resign when brokers cannot connect to it. Control plane.
 *
 * The quorum uses a connection whichever node opened it, so it can keep a leader whose port drops all packets. Heartbeats need a
 * connection to that port, and such a controller would fence every other broker, or never admit one.
 */
import type { Controller } from '../../controller/controller.ts'
import type { Clock, Logger } from '../../env/index.ts'
import { liveBrokers } from '../../metadata/cluster-image.ts'
import type { RaftQuorum } from '../../raft/raft-quorum.ts'

/** Session timeouts between two resignations that prevent fencing. If brokers can reach no voter, one must still fence them in the end. */
const SESSIONS_BETWEEN = 10

/** Session timeouts that brokers get to join. A request to the previous controller can take one. */
const SESSIONS_TO_JOIN = 2

/**
 * It resigns instead of fencing when most of the other live brokers send no heartbeats, although one of them fetches. It also resigns
 * when most of the other running brokers keep fetching, but stay fenced or unregistered without contacting it.
 */
export function resignWhenUnreachable(
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  quorum: RaftQuorum,
  controller: Controller,
  sessionMs: number,
): void {
  let resignedMs = -Infinity
  let lockout: { readonly epoch: number; readonly sinceMs: number } | null = null

  const otherLiveIds = (): number[] =>
    liveBrokers(controller.image).flatMap(({ id }) => (id === quorum.nodeId ? [] : [id]))

  /** Empty for a sole voter, which has no successor. */
  const fetchingIds = (): Set<number> => {
    const { voters, replicas } = quorum.describe()
    const recent = replicas.filter(({ lastFetchMs }) => clock.monotonicMs() - lastFetchMs < sessionMs / 2)
    return new Set(voters.length < 2 ? [] : recent.map(({ id }) => id))
  }

  const resign = (brokerIds: readonly number[]): true => {
    logger.warn(
      'Cannot receive heartbeats from most brokers, although metadata is being fetched; resigning as the controller. Check the advertised listeners of this node and the firewall',
      { event: 'controller.unreachable', brokerIds: brokerIds.join() },
    )
    quorum.resign()
    return true
  }

  controller.resignsInsteadOfFencing = (isResponsive) => {
    if (clock.monotonicMs() - resignedMs < SESSIONS_BETWEEN * sessionMs) return false
    const fetching = fetchingIds()
    const liveIds = otherLiveIds()
    const brokerIds = liveIds.filter((id) => !isResponsive(id))
    if (2 * brokerIds.length <= liveIds.length || !brokerIds.some((id) => fetching.has(id))) return false
    resignedMs = clock.monotonicMs()
    return resign(brokerIds)
  }

  controller.resignsToAdmitBrokers = (isInContact) => {
    const { epoch, image } = controller
    const liveIds = otherLiveIds()
    const joiningIds = [...fetchingIds()].filter(
      (id) => id !== quorum.nodeId && !liveIds.includes(id) && !image.dedicatedControllers.includes(id),
    )
    const brokerIds = joiningIds.filter((id) => !isInContact(id))
    if (2 * brokerIds.length <= liveIds.length + joiningIds.length) {
      lockout = null
      return false
    }
    if (lockout?.epoch !== epoch) lockout = { epoch, sinceMs: clock.monotonicMs() }
    return clock.monotonicMs() - lockout.sinceMs >= SESSIONS_TO_JOIN * sessionMs && resign(brokerIds)
  }
}
