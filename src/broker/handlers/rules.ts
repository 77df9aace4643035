/**
 * The authorization rule of every client API. An API without one does not compile.
 *
 * @see docs/operations/authorization.md
 */
import type { ClientApiName } from '../../protocol/apis.ts'
import { clusterRules } from './cluster/cluster-rules.ts'
import { configRules } from './cluster/config-rules.ts'
import { groupRules } from './groups/group-rules.ts'
import { recordRules } from './records/record-rules.ts'
import { unrestricted } from './rule.ts'
import type { Rules } from './rule.ts'
import { shareRules } from './share/share-rules.ts'
import { topicRules } from './topics/topic-rules.ts'
import { transactionRules } from './transactions/transaction-rules.ts'

export const rules: Rules<ClientApiName> = {
  ApiVersions: unrestricted,
  SaslHandshake: unrestricted,
  SaslAuthenticate: unrestricted,
  ...recordRules,
  ...topicRules,
  ...groupRules,
  ...shareRules,
  ...transactionRules,
  ...configRules,
  ...clusterRules,
}
