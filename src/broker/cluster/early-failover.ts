/** Passes evidence that another node has exited to the components that would otherwise wait for a timeout. Control plane. */
import type { Controller } from '../../controller/controller.ts'
import type { RaftQuorum } from '../../raft/raft-quorum.ts'
import type { ExitDetector } from '../../rpc/exit-detector.ts'
import type { Membership } from './membership.ts'

export function connectEarlyFailover(
  exits: ExitDetector,
  quorum: RaftQuorum,
  controller: Controller,
  membership: Membership,
): void {
  controller.hasExited = (brokerId) => exits.hasExited(brokerId)
  exits.onDisconnected = () => membership.revokeLease()
  exits.onExited = (nodeId) => {
    quorum.nodeExited(nodeId)
    void controller.fenceExitedBrokers()
  }
}
