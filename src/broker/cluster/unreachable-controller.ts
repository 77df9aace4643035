/**
 * Makes an active controller resign when brokers cannot connect to it. Control plane.
 *
 * The quorum uses a connection whichever node opened it, so it can keep a leader whose port drops all packets. Heartbeats need a
 * connection to that port, and such a controller would fence every other broker.
 */
import type { Controller } from '../../controller/controller.ts'
import type { Clock, Logger } from '../../env/index.ts'
import { liveBrokers } from '../../metadata/cluster-image.ts'
import type { RaftQuorum } from '../../raft/raft-quorum.ts'

/** Session timeouts between two resignations. If brokers can reach no voter, one must still fence them in the end. */
const SESSIONS_BETWEEN = 10

/** It resigns instead of fencing when most of the other live brokers send no heartbeats, although one of them fetches. */
export function resignWhenUnreachable(
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  quorum: RaftQuorum,
  controller: Controller,
  sessionMs: number,
): void {
  let resignedMs = -Infinity
  controller.resignsInsteadOfFencing = (isResponsive) => {
    const nowMs = clock.monotonicMs()
    const { voters, replicas } = quorum.describe()
    if (voters.length < 2 || nowMs - resignedMs < SESSIONS_BETWEEN * sessionMs) return false
    const isFetching = (brokerId: number): boolean =>
      replicas.some(({ id, lastFetchMs }) => id === brokerId && nowMs - lastFetchMs < sessionMs / 2)
    const otherIds = liveBrokers(controller.image).flatMap(({ id }) => (id === quorum.nodeId ? [] : [id]))
    const brokerIds = otherIds.filter((id) => !isResponsive(id))
    if (2 * brokerIds.length <= otherIds.length || !brokerIds.some(isFetching)) return false
    logger.warn(
      'Cannot receive heartbeats from most brokers, although metadata is being fetched; resigning as the controller. Check the advertised listeners of this node and the firewall',
      { event: 'controller.unreachable', brokerIds: brokerIds.join() },
    )
    resignedMs = nowMs
    quorum.resign()
    return true
  }
}
