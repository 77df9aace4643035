/**
 * A read-only view of a broker's internals for observers in the same process: the simulation's checks, a
 * console or a test. Observers must not change anything here, because it all belongs to the broker.
 */
import type { Controller } from '../controller/controller.ts'
import type { LogManager } from '../log/manager/log-manager.ts'
import type { ClusterImage } from '../metadata/cluster-image.ts'
import type { Partition } from '../replication/partition.ts'
import type { RaftQuorum } from '../raft/raft-quorum.ts'
import type { PartitionRegistry } from './partitions/partition-registry.ts'

/** Callbacks that the broker calls synchronously, also during its start. They must not change anything. */
export interface BrokerObserver {
  /** Called after each committed metadata batch, and after each snapshot. */
  readonly onImage: (image: ClusterImage) => void
  readonly onHighWatermark: (partition: Partition) => void
}

export interface BrokerView {
  readonly partitions: Pick<PartitionRegistry, 'partitions' | 'forEach' | 'lookupReplica'>
  /** The node's controller. Its image is the newest committed one on this node; `Broker.image` catches up once the broker has applied it. */
  readonly controller: Pick<Controller, 'image' | 'isActive'>
  readonly quorum: Pick<RaftQuorum, 'role' | 'leaderEpoch' | 'highWatermark' | 'logEndOffset' | 'describe'>
  readonly logs: Pick<LogManager, 'logs' | 'quarantined' | 'failure'>
}
