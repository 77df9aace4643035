/** The queue service's components that its request handlers may use, and the accounting of their memory. */
import { slotsPerUser } from '../../broker/authorization/restricted-user.ts'
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import type { ChargedStateKind } from '../../broker/limits/state-accounts.ts'
import type { GroupServices } from '../groups/parts.ts'
import type { QueueChanges } from './setup/queue-changes.ts'
import type { OutcomeIndex } from './leader/outcome-index.ts'
import type { ShareCoordination } from './leader/share-coordination.ts'
import type { QueueCoordinator } from './coordinator/queue-coordinator.ts'
import type { BacklogCounts } from './backlog/backlog-counts.ts'

/** The estimated memory of a loaded share partition, excluding its record ranges. */
const SHARE_PARTITION_BYTES = 4096

export interface QueueParts {
  readonly shares: ShareCoordination
  readonly queueCoordinator: QueueCoordinator
  readonly backlogs: BacklogCounts
  readonly outcomes: OutcomeIndex
  readonly queueChanges: QueueChanges
  /** Share sessions are keyed by `shareSessionKey`, and share partitions by group ID. */
  readonly queueKinds: Readonly<Record<'shareSession' | 'sharePartitions', ChargedStateKind<string>>>
}

export type QueueServices = GroupServices & QueueParts

export function queueStateKinds(config: BrokerConfig, shares: ShareCoordination): QueueParts['queueKinds'] {
  return {
    shareSession: {
      sizeOf: (key) => shares.sessions.sizeOf(key),
      keys: () => [],
      countLimit: {
        count: slotsPerUser(config.shareSessionsMax),
        setting: '90 % of group.share.max.share.sessions',
      },
    },
    sharePartitions: {
      sizeOf: (groupId) => shares.loadedCount(groupId) * SHARE_PARTITION_BYTES + shares.stateBytes(groupId),
      keys: () => [],
    },
  }
}
