/** The checks of a ChangeKeys request that need no state. */
import { utf8Size } from '../../../bytes/utf8.ts'
import type { RequestOf } from '../../../protocol/apis.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import {
  ANY_REVISION,
  CHANGE_BYTES_MAX,
  GRANTED_LEASE,
  KEY_BYTES_MAX,
  KEY_TTL_MS_MAX,
  KEY_TTL_MS_MIN,
  LEASE_TTL_MS_MAX,
  LEASE_TTL_MS_MIN,
  NO_LEASE,
  OPERATIONS_MAX,
  VALUE_BYTES_MAX,
} from '../../../protocol/key-limits.ts'
import { CoordinatorFailure } from '../../../coordinator/shard-context.ts'

/** @throws {CoordinatorFailure} */
export function checkChange({ conditions, changes, grantedTtlMs }: RequestOf<'ChangeKeys'>): void {
  if (Math.max(conditions.length, changes.length) > OPERATIONS_MAX)
    throw refusal('MESSAGE_TOO_LARGE', `the request has more than ${OPERATIONS_MAX} conditions or changes`)
  if (grantedTtlMs !== 0 && (grantedTtlMs < LEASE_TTL_MS_MIN || grantedTtlMs > LEASE_TTL_MS_MAX)) {
    const cause = `the lease lasts ${grantedTtlMs} ms, expected ${LEASE_TTL_MS_MIN} to ${LEASE_TTL_MS_MAX}`
    throw refusal('INVALID_REQUEST', cause)
  }
  let bytes = 0
  for (const { key, value } of [...conditions, ...changes]) {
    const keyBytes = utf8Size(key)
    const valueBytes = value?.length ?? 0
    if (keyBytes === 0) throw refusal('INVALID_REQUEST', 'a key is empty')
    if (keyBytes > KEY_BYTES_MAX)
      throw refusal('MESSAGE_TOO_LARGE', `a key has ${keyBytes} bytes, and the limit is ${KEY_BYTES_MAX}`)
    if (valueBytes > VALUE_BYTES_MAX)
      throw refusal(
        'MESSAGE_TOO_LARGE',
        `a value has ${valueBytes} bytes, and the limit is ${VALUE_BYTES_MAX}`,
      )
    bytes += keyBytes + valueBytes
  }
  if (bytes > CHANGE_BYTES_MAX)
    throw refusal('MESSAGE_TOO_LARGE', `the request has ${bytes} bytes, and the limit is ${CHANGE_BYTES_MAX}`)
  if (conditions.some(({ revision }) => revision < ANY_REVISION))
    throw refusal('INVALID_REQUEST', 'a condition has a negative revision')
  if (changes.length > 1 && new Set(changes.map(({ key }) => key)).size < changes.length)
    throw refusal('INVALID_REQUEST', 'the request changes one key twice')
  for (const { key, value, leaseId, isClaim, ttlMs } of changes) {
    if (ttlMs !== 0 && (ttlMs < KEY_TTL_MS_MIN || ttlMs > KEY_TTL_MS_MAX))
      throw refusal(
        'INVALID_REQUEST',
        `a key lasts ${ttlMs} ms, expected ${KEY_TTL_MS_MIN} to ${KEY_TTL_MS_MAX}`,
      )
    if (ttlMs !== 0 && (value === null || leaseId !== NO_LEASE))
      throw refusal('INVALID_REQUEST', 'only a put without a lease can have a TTL')
    if (leaseId === GRANTED_LEASE && grantedTtlMs === 0)
      throw refusal('INVALID_REQUEST', 'a key names the granted lease, but the request grants none')
    // A claim (a key that holds or queues for a lock) must be the request's only change, because two claims in one request would
    // get the same fencing token.
    if (isClaim && (changes.length > 1 || value === null || leaseId === NO_LEASE || key.lastIndexOf('/') < 1))
      throw refusal('INVALID_REQUEST', 'a claim must be the only change: a put of name/id with a lease')
  }
}

export function refusal(error: ErrorName, cause: string): CoordinatorFailure {
  return new CoordinatorFailure(error, `Cannot change the keys: ${cause}`)
}
