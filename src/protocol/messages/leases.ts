/** The key store's APIs for leases and locks (1014 to 1016 and 1018, Millrace's own). keys.ts describes their errors. */
import { array, bool, int16, int32, int64, message, string, struct } from '../schema/fields.ts'

const VERSIONS = { versions: '0', flexible: '0+' } as const

const OUTCOME = {
  throttleTimeMs: int32({ fallback: 0 }),
  errorCode: int16({ fallback: 0 }),
  errorMessage: string({ nullable: '0+', fallback: null }),
} as const

export const RenewLeasesRequest = message('RenewLeasesRequest', VERSIONS, { leaseIds: array(int64()) })

export const RenewLeasesResponse = message('RenewLeasesResponse', VERSIONS, {
  ...OUTCOME,
  endedIds: array(int64()), // the leases that have expired, were revoked, or belong to another user
})

export const RevokeLeaseRequest = message('RevokeLeaseRequest', VERSIONS, { leaseId: int64() })

export const RevokeLeaseResponse = message('RevokeLeaseResponse', VERSIONS, {
  ...OUTCOME,
  wasLive: bool(),
})

export const ListLeasesRequest = message('ListLeasesRequest', VERSIONS, { afterId: int64() })

export const ListLeasesResponse = message('ListLeasesResponse', VERSIONS, {
  ...OUTCOME,
  leases: array(
    struct({
      id: int64(),
      ttlMs: int32(),
      remainingMs: int32(),
      keyCount: int32(),
      user: string(),
      clientId: string(),
      clientHost: string(),
    }),
  ),
  hasMore: bool(),
})

/** DescribeLock: the leader of a fenced partition asks for the state of a lock. */
export const DescribeLockRequest = message('DescribeLockRequest', VERSIONS, { name: string() })

export const DescribeLockResponse = message('DescribeLockResponse', VERSIONS, {
  errorCode: int16(),
  isHeld: bool(),
  token: int64(), // the holder's fencing token; without a holder, the lowest token that a later holder can get
  remainingMs: int32(), // the remaining time of the holder's lease
})
