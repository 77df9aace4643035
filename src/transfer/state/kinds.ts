/** The kinds of state, other than topics, that backups and mirrors copy. */
import {
  CONSUMER_OFFSETS_TOPIC,
  KEYS_TOPIC,
  SCHEMAS_TOPIC,
  TRANSACTION_STATE_TOPIC,
  type InternalTopicName,
} from '../../metadata/topic-name.ts'
import { aclKind } from './acls.ts'
import { groupConfigKind } from './group-configs.ts'
import { keyKind } from './keys.ts'
import { offsetKind, queueKind } from './positions.ts'
import { quotaKind } from './quotas.ts'
import { schemaKind } from './schemas.ts'
import type { BackupRules, FollowedKind, StateKind } from './state-kind.ts'
import { userKind } from './users.ts'

/**
 * The kinds of state stored in each internal topic. The type forces every internal topic to have an entry. A restore point contains
 * these topics directly.
 */
const OF_SERVICES: Readonly<Record<InternalTopicName, readonly StateKind[]>> = {
  [CONSUMER_OFFSETS_TOPIC]: [offsetKind, queueKind],
  // Nothing to copy, because a copy contains only completed transactions.
  [TRANSACTION_STATE_TOPIC]: [],
  [KEYS_TOPIC]: [keyKind],
  [SCHEMAS_TOPIC]: [schemaKind],
}

/** All kinds, in restore order. ACLs come after users and quotas, because they can remove the permission to add users and quotas. */
export const KINDS: readonly StateKind[] = [
  userKind,
  quotaKind,
  aclKind,
  groupConfigKind,
  ...Object.values(OF_SERVICES).flat(),
]

/**
 * The kinds that a mirror follows, in copy order. Schemas come first because records need them, and users come after their ACLs
 * and quotas.
 */
export const FOLLOWED_KINDS: readonly FollowedKind[] = [
  ...new Set<StateKind>([schemaKind, groupConfigKind, aclKind, quotaKind, ...KINDS]),
].filter((kind): kind is FollowedKind => typeof kind.mirror !== 'string')

export type Section = BackupRules & Pick<StateKind, 'name'>

export const SECTIONS: readonly Section[] = KINDS.flatMap(({ name, backup }) =>
  typeof backup === 'string' ? [] : { name, ...backup },
)
