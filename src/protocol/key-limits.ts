/** The bounds and conventions of the key store, which brokers enforce and clients check first (docs/reference/limits.md). */

/** The key type of FindCoordinator for the key store. Kafka's types count from 0. */
export const KEY_STORE_KEY_TYPE = 100

/** The longest key, in UTF-8 bytes. */
export const KEY_BYTES_MAX = 1024
export const VALUE_BYTES_MAX = 256 * 1024
/** The most conditions, and the most changes, in one request. */
export const OPERATIONS_MAX = 128
/** The limit on the total size of the keys and values in one request. A page of a list or a watch also ends at this size. */
export const CHANGE_BYTES_MAX = 1024 * 1024

/** The shortest TTL of a lease. A shorter one would expire during a routine process pause. */
export const LEASE_TTL_MS_MIN = 1000
export const LEASE_TTL_MS_MAX = 86_400_000
/** The most keys attached to one lease, because a lease and all its keys are removed in one batch. */
export const LEASE_KEYS_MAX = 1000

/** The shortest TTL of a key; the longest is a year. Unlike a lease's TTL, it is not renewed. */
export const KEY_TTL_MS_MIN = 1000
export const KEY_TTL_MS_MAX = 366 * 86_400_000

/** The most watches, awaited lock claims or lease renewals in one request. */
export const REQUEST_ITEMS_MAX = 10_000

/** The highest value to which the revision can be raised. It leaves enough safe integers for later revisions. */
export const RAISED_REVISION_MAX = 2 ** 52

export const NO_LEASE = 0
/** The special lease ID with which a key change refers to the new lease that the same request grants. */
export const GRANTED_LEASE = -1
/** The special revision that makes a key condition match any revision. The revision of a missing key is 0. */
export const ANY_REVISION = -1

/** The fencing token of a change request that does not depend on a lock. */
export const NO_TOKEN = -1
/**
 * The `baseSequence` of a WatchKeys request that lists all its watches itself, instead of continuing the set (session) that the
 * broker keeps from earlier requests.
 */
export const NO_SESSION = -1

/** ACLs and token scopes name a key as a topic with this prefix, which no real topic can have. */
export const KEY_RESOURCE_PREFIX = '@keys/'

/** Returns the name of the lock that a claim key belongs to. A client queues for the lock `name` by writing the key `name/id`. */
export function lockNameOf(claimKey: string): string {
  return claimKey.slice(0, claimKey.lastIndexOf('/'))
}

/** The APIs that clients send to the key store. */
export type KeyApi =
  | 'GetKey'
  | 'ListKeys'
  | 'ChangeKeys'
  | 'WatchKeys'
  | 'RenewLeases'
  | 'RevokeLease'
  | 'ListLeases'
  | 'RaiseRevision'
