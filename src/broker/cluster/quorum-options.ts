/** What one of several nodes brings into the metadata quorum: its disk, where it listens, its way to the others. */
import { ZERO_UUID } from '../../bytes/uuid.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'
import type { RaftQuorumOptions } from '../../raft/raft-options.ts'
import type { Peers } from '../../rpc/peers.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { BoundListener } from '../config/listener-spec.ts'
import { endpointsOf } from './registration.ts'

export function quorumOptions(
  config: BrokerConfig,
  { directoryId }: Pick<LogManager, 'directoryId'>,
  listeners: readonly BoundListener[],
  { raft: transport }: Pick<Peers, 'raft'>,
): Pick<RaftQuorumOptions, 'directoryId' | 'endpoints' | 'voters' | 'transport' | 'settings'> {
  return {
    ...{ directoryId, endpoints: endpointsOf(listeners), transport },
    voters: config.quorumVoters.map(({ nodeId }) => ({ id: nodeId, directoryId: ZERO_UUID })),
    settings: {
      electionTimeoutMs: config.quorumElectionTimeoutMs,
      fetchTimeoutMs: config.quorumFetchTimeoutMs,
    },
  }
}
