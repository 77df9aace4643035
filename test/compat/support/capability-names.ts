/** The tests behind each table of results. */
import { CODECS } from './driver.ts'

export const CAPABILITIES = [
  'connect',
  'admin',
  ...CODECS.map((codec) => `produce: ${codec}` as const),
  'idempotence',
  'assignment',
  'group and rebalance',
  'commit and resume',
  'seek by time',
  'failover',
] as const

const TRANSACTIONS = ['commit and abort', 'fencing', 'offsets', 'coordinator failover'] as const

const SHARE_GROUPS = [
  'acknowledgements',
  'lock renewal',
  'delays and dead letters',
  'leader failover',
] as const

const SECURITY = [
  'TLS',
  'mTLS',
  'PLAIN',
  'SCRAM-SHA-256',
  'SCRAM-SHA-512',
  'OAUTHBEARER',
  're-authentication',
  'wrong password',
] as const

/** By the name in the page's comment before the table. */
export const TABLES = {
  results: CAPABILITIES,
  transactions: TRANSACTIONS,
  'share groups': SHARE_GROUPS,
  security: SECURITY,
}

export type Capability = (typeof TABLES)[keyof typeof TABLES][number]
