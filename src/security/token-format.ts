/** The format of scoped tokens: a JWT signed with a shared secret, whose `millrace` claim holds a `PrincipalScope`. */
import type { OperationName } from './acl.ts'

export const TOKEN_ALGORITHM = 'HS256'
export const TOKEN_AUDIENCE = 'millrace'
export const SCOPE_CLAIM = 'millrace'

/** The shortest signing secret. RFC 7518 requires a key at least as long as the hash. */
export const TOKEN_SECRET_LENGTH_MIN = 32

/** The longest lifetime of a token. It is limited because a single token cannot be revoked. */
export const TOKEN_LIFETIME_MS_MAX = 24 * 3_600_000

/** The mechanism code that makes a deletion in AlterUserScramCredentials revoke the user's tokens. Kafka has no such code. */
export const TOKENS_MECHANISM = 120

/** The most record keys in a token's scope, and in one event stream. */
export const STREAM_KEYS_MAX = 100

/**
 * An entry of a token's keys that limits the key `TOPIC/NAME` of a queue's outcomes to one job:
 * `TOPIC@PARTITION:OFFSET:TIMESTAMP/NAME`. It does not count towards `STREAM_KEYS_MAX`.
 */
export const JOB_SCOPE_KEY = /^([\w.-]+)@(\d+):(-?\d+):(-?\d+)(\/.+)$/s

/** An operation that a scoped token can allow. */
export type TokenOperation =
  'READ' | 'WRITE' | 'CREATE' | 'DELETE' | 'ALTER' | 'DESCRIBE' | 'DESCRIBE_CONFIGS' | 'ALTER_CONFIGS'

const OPERATIONS: readonly (TokenOperation & OperationName)[] = [
  'READ',
  'WRITE',
  'CREATE',
  'DELETE',
  'ALTER',
  'DESCRIBE',
  'DESCRIBE_CONFIGS',
  'ALTER_CONFIGS',
]

/** Why a value is not a valid scope, or null if it is one. */
export function findScopeProblem(scope: unknown): string | null {
  if (typeof scope !== 'object' || scope === null) return 'the scope is missing'
  const {
    topics,
    groups = [],
    transactionalIds = [],
    operations,
    keys,
    ...unknown
  } = scope as Record<string, unknown>
  // Reject unknown fields, because one could be a restriction that this version would not enforce.
  if (Object.keys(unknown).length > 0) return 'the scope has an unknown field'
  for (const [field, names] of Object.entries({ topics, groups, transactionalIds }))
    if (!isNames(names)) return `${field} must be an array of names`
  if (
    !isNames(operations) ||
    operations.length === 0 ||
    !operations.every((name) => OPERATIONS.some((known) => known === name))
  )
    return `operations must list one or more of ${OPERATIONS.join(', ')}`
  if (keys === undefined) return null
  if (
    !isNames(keys) ||
    keys.length === 0 ||
    keys.filter((key) => !JOB_SCOPE_KEY.test(key)).length > STREAM_KEYS_MAX
  )
    return `keys must be an array of 1 to ${STREAM_KEYS_MAX} non-empty strings`
  return operations.every((name) => name === 'READ') ? null : 'a token with keys can only allow READ'
}

function isNames(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((name) => typeof name === 'string' && name !== '')
}
