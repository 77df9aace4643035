/** The kinds of state that a copy has besides topics. */
import {
  CONSUMER_OFFSETS_TOPIC,
  KEYS_TOPIC,
  SCHEMAS_TOPIC,
  TRANSACTION_STATE_TOPIC,
} from '../../metadata/topic-name.ts'
import type { InternalTopicName } from '../../metadata/topic-name.ts'
import { aclKind } from './acls.ts'
import { groupConfigKind } from './group-configs.ts'
import { keyKind } from './keys.ts'
import { offsetKind, queueKind } from './positions.ts'
import { quotaKind } from './quotas.ts'
import { schemaKind } from './schemas.ts'
import type { BackupRules, FollowedKind, StateKind } from './state-kind.ts'
import { userKind } from './users.ts'

/** A service with a topic does not compile without an entry. A restore point has these topics themselves. */
const OF_SERVICES: Readonly<Record<InternalTopicName, readonly StateKind[]>> = {
  [CONSUMER_OFFSETS_TOPIC]: [offsetKind, queueKind],
  // A copy has whole transactions only.
  [TRANSACTION_STATE_TOPIC]: [],
  [KEYS_TOPIC]: [keyKind],
  [SCHEMAS_TOPIC]: [schemaKind],
}

/** In the order of a restore: ACLs after users and quotas, because they can end its right to add those. */
export const KINDS: readonly StateKind[] = [
  userKind,
  quotaKind,
  aclKind,
  groupConfigKind,
  ...Object.values(OF_SERVICES).flat(),
]

/** In the order of a mirror: records need schemas, and a login must not arrive before its limits. */
export const FOLLOWED_KINDS: readonly FollowedKind[] = [
  ...new Set<StateKind>([schemaKind, groupConfigKind, aclKind, quotaKind, ...KINDS]),
].filter((kind): kind is FollowedKind => typeof kind.mirror !== 'string')

export type Section = BackupRules & Pick<StateKind, 'name'>

export const SECTIONS: readonly Section[] = KINDS.flatMap(({ name, backup }) =>
  typeof backup === 'string' ? [] : { name, ...backup },
)
