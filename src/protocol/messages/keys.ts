/**
 * The key store's APIs for keys (1010 to 1013 and 1017, Millrace's own). FindCoordinator names the broker that serves them.
 *
 * A write that fails with REQUEST_TIMED_OUT may have been applied; after any other error it was not. MESSAGE_TOO_LARGE means an
 * oversized key, value or request, RESOURCE_NOT_FOUND an expired lease, POLICY_VIOLATION a full store, and PRODUCER_FENCED a
 * token that holds no lock.
 */
import { array, bool, bytes, int16, int32, int64, message, string, struct, uuid } from '../schema/fields.ts'

const VERSIONS = { versions: '0', flexible: '0+' } as const

/**
 * The versions of ChangeKeys. Version 1 adds fields that an older broker must not ignore, so they cannot be tagged fields.
 * Clients use version 1 only when they set those fields.
 */
const CHANGE_VERSIONS = { versions: '0-1', flexible: '0+' } as const

const OUTCOME = {
  throttleTimeMs: int32({ fallback: 0 }),
  errorCode: int16({ fallback: 0 }),
  errorMessage: string({ nullable: '0+', fallback: null }),
} as const

const ENTRY = {
  key: string(),
  value: bytes(),
  revision: int64(), // the revision of the last put
  createRevision: int64(),
  leaseId: int64(), // 0: none
  isClaim: bool(), // whether the key is a claim on a lock
  ttlMs: int64({ tag: 0 }), // the TTL of the last put; 0 for none
} as const

export const GetKeyRequest = message('GetKeyRequest', VERSIONS, { key: string() })

export const GetKeyResponse = message('GetKeyResponse', VERSIONS, {
  ...OUTCOME,
  entry: struct(ENTRY, { nullable: '0+' }),
})

export const ListKeysRequest = message('ListKeysRequest', VERSIONS, {
  prefix: string(),
  afterKey: string({ fallback: '' }),
  limit: int32(), // a limit of 0 asks only for the store's current revision
  isLeasedOnly: bool({ fallback: false }),
})

export const ListKeysResponse = message('ListKeysResponse', VERSIONS, {
  ...OUTCOME,
  revision: int64(),
  entries: array(struct(ENTRY)),
  hasMore: bool(),
})

export const ChangeKeysRequest = message('ChangeKeysRequest', CHANGE_VERSIONS, {
  conditions: array(
    struct({
      key: string(),
      revision: int64({ fallback: -1 }), // -1: any; 0: the key is missing
      value: bytes({ nullable: '0+', fallback: null }), // null: any
    }),
    { fallback: [] },
  ),
  changes: array(
    struct({
      key: string(),
      value: bytes({ nullable: '0+' }), // null deletes
      leaseId: int64({ fallback: 0 }), // -1: the lease that this request grants
      isClaim: bool({ fallback: false }),
      ttlMs: int64({ versions: '1+', fallback: 0 }), // 0: none
    }),
    { fallback: [] },
  ),
  grantedTtlMs: int32({ fallback: 0 }), // above 0: also grants a lease, whose ID is the new revision
  token: int64({ versions: '1+', fallback: -1 }), // a fencing token that must still hold its lock; -1 for none
})

export const ChangeKeysResponse = message('ChangeKeysResponse', CHANGE_VERSIONS, {
  ...OUTCOME,
  revision: int64(),
  deletedCount: int32(),
  isHolder: bool(), // whether the request's claim (its key in a lock's queue) is first in line, and so holds the lock
  conflictIndex: int32(), // the first false condition; -1 if the changes were applied
  conflict: struct(ENTRY, { nullable: '0+' }), // the current entry of the failed condition's key
})

/**
 * A long poll that waits for changes to all keys that a client watches, and for the locks that it is queued for. It ends an
 * earlier poll with the same ID.
 */
export const WatchKeysRequest = message('WatchKeysRequest', VERSIONS, {
  pollId: uuid(),
  sequence: int64(),
  maxWaitMs: int32(),
  watches: array(struct({ prefix: string(), afterRevision: int64() })),
  claims: array(string()),
  // Lets the coordinator remember the client's watches and lock claims between polls (a session). `watches` and `claims` are then
  // added to those of earlier polls, and all are served. A response without `hasSession` means that the coordinator kept no
  // session.
  session: struct(
    {
      baseSequence: int64({ fallback: -1 }), // the sequence number of the earlier poll whose watches and lock claims this poll continues; 0 starts a new set; -1 keeps none
      afterRevision: int64({ fallback: -1 }), // the revision after which the watches kept from earlier polls continue; -1 if there is none yet
      removed: array(string(), { fallback: [] }), // the watched prefixes and lock claims that the client has dropped since the poll numbered `baseSequence`
    },
    { tag: 0 },
  ),
})

export const WatchKeysResponse = message('WatchKeysResponse', VERSIONS, {
  ...OUTCOME,
  revision: int64(), // `events` has every change for the watches up to this revision
  events: array(struct({ key: string(), revision: int64(), entry: struct(ENTRY, { nullable: '0+' }) })),
  oldestRevision: int64(), // a watch that starts below this revision, or above the newest, gets no events
  newestRevision: int64(),
  deniedWatches: array(int32(), { fallback: [] }), // indexes into the request's lists, as are the next two fields
  heldClaims: array(int32()),
  lostClaims: array(int32()),
  hasSession: bool({ tag: 0 }),
  settledClaims: array(struct({ key: string(), isHeld: bool() }), { tag: 1 }), // the lock claims, kept from earlier polls, that now hold their lock or have been lost
})

export const RaiseRevisionRequest = message('RaiseRevisionRequest', VERSIONS, { revision: int64() })

export const RaiseRevisionResponse = message('RaiseRevisionResponse', VERSIONS, {
  ...OUTCOME,
  revision: int64(),
})
