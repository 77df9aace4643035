/** The bounds and conventions of the key store, which brokers enforce and clients check first (docs/reference/limits.md). */

/** The key type of FindCoordinator for the key store. Kafka's types count from 0. */
export const KEY_STORE_KEY_TYPE = 100

/** In UTF-8. */
export const KEY_BYTES_MAX = 1024
export const VALUE_BYTES_MAX = 256 * 1024
/** Conditions, and changes, of one request. */
export const OPERATIONS_MAX = 128
/** Keys and values of one request together. A page of a list or a watch ends at this size, too. */
export const CHANGE_BYTES_MAX = 1024 * 1024

/** A shorter lease would not outlast a routine pause. */
export const LEASE_TTL_MS_MIN = 1000
export const LEASE_TTL_MS_MAX = 86_400_000
/** A lease ends in one batch with all its keys. */
export const LEASE_KEYS_MAX = 1000

/** The TTL of a key, which unlike that of a lease is not renewed: a second to a year. */
export const KEY_TTL_MS_MIN = 1000
export const KEY_TTL_MS_MAX = 366 * 86_400_000

/** Watches, awaited claims, or renewed leases of one request. */
export const REQUEST_ITEMS_MAX = 10_000

/** Leaves enough safe integers above it for later revisions. */
export const RAISED_REVISION_MAX = 2 ** 52

export const NO_LEASE = 0
/** In a change: the lease that the same request grants. */
export const GRANTED_LEASE = -1
/** In a condition: any revision. The revision of a missing key is 0. */
export const ANY_REVISION = -1

/** In a change request: it does not depend on a lock. */
export const NO_TOKEN = -1
/** As the base of a poll: the client wants no session. */
export const NO_SESSION = -1

/** ACLs and token scopes name a key as a topic with this prefix, which no real topic can have. */
export const KEY_RESOURCE_PREFIX = '@keys/'

/** A claim on the lock `name` is a key `name/id`. */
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
