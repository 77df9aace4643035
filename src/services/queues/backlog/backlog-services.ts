/** What the handlers that read a backlog need of the broker that leads its partition. */
import type { BrokerServices } from '../../../broker/services.ts'
import type { ShareConfig } from '../../../metadata/config-share.ts'
import type { BacklogCounts } from './backlog-counts.ts'

export type BacklogServices = BrokerServices & {
  readonly shares: { configOf(groupId: string): ShareConfig }
  readonly backlogs: BacklogCounts
}
