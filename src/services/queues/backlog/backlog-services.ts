/** What the handlers that read a backlog need of the broker that leads its partition. */
import type { BrokerServices } from '../../../broker/services.ts'
import type { ShareConfig } from '../../../metadata/config-share.ts'

export type BacklogServices = BrokerServices & {
  readonly shares: { configOf(groupId: string): ShareConfig }
}
