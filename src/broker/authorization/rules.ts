/**
 * The authorization rule of every client API. An API without one does not compile.
 *
 * @see docs/authorization.md
 */
import type { ClientApiName } from '../../protocol/apis.ts'
import { clusterRules } from './cluster-rules.ts'
import { configRules } from './config-rules.ts'
import { groupRules } from './group-rules.ts'
import { recordRules } from './record-rules.ts'
import { unrestricted } from './rule.ts'
import type { Rules } from './rule.ts'
import { shareRules } from './share-rules.ts'
import { topicRules } from './topic-rules.ts'
import { transactionRules } from './transaction-rules.ts'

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
