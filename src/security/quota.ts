/** Client quotas: the entities that they apply to, and their order of precedence (KIP-55, KIP-546). */

export const USER_ENTITY = 'user'
export const CLIENT_ENTITY = 'client-id'
export const IP_ENTITY = 'ip'

/** The only quota of an IP address (KIP-612). */
export const CONNECTION_RATE = 'connection_creation_rate'
/** Partitions created or deleted per second (KIP-599). */
export const MUTATION_RATE = 'controller_mutation_rate'

export const QUOTA_KEYS = ['producer_byte_rate', 'consumer_byte_rate', 'request_percentage'] as const
export type QuotaKey = (typeof QUOTA_KEYS)[number]

/** A user, a client id, both, or an IP address. A null name stands for the default. */
export type QuotaEntityParts = readonly { readonly entityType: string; readonly entityName: string | null }[]

export interface EntityQuotas {
  /** Sorted by entity type. */
  readonly entity: QuotaEntityParts
  readonly values: ReadonlyMap<string, number>
}

export function sortEntity(entity: QuotaEntityParts): QuotaEntityParts {
  return [...entity].sort((a, b) => (a.entityType < b.entityType ? -1 : 1))
}

/** Returns a string key that is the same for equal entities, in any order of their parts. */
export function entityKey(entity: QuotaEntityParts): string {
  return JSON.stringify(sortEntity(entity).map(({ entityType, entityName }) => [entityType, entityName]))
}

/** Client IDs whose first this many characters are equal share one quota account. That limits the length of account names. */
const ACCOUNT_ID_LENGTH_MAX = 255

export interface AppliedQuota {
  readonly limit: number
  /** The name of the account. Clients with the same account share the limit. */
  readonly account: string
}

/** The most specific quota that applies to a client, or null if it is unlimited. */
export function findQuota(
  quotas: { get(key: string): EntityQuotas | undefined },
  key: QuotaKey | typeof MUTATION_RATE,
  user: string,
  clientId: string,
): AppliedQuota | null {
  // Try the entities in order of precedence: a specific name, then the default (null), then an entity without that part (undefined).
  for (const userName of [user, null, undefined]) {
    for (const clientName of [clientId, null, undefined]) {
      const limit = quotas.get(entityKey(entityOf(userName, clientName)))?.values.get(key)
      if (limit === undefined) continue
      const sharedBy = [
        userName === undefined ? null : user,
        clientName === undefined ? null : clientId.slice(0, ACCOUNT_ID_LENGTH_MAX),
      ]
      return { limit, account: JSON.stringify([key, ...sharedBy]) }
    }
  }
  return null
}

export function entityOf(
  user: string | null | undefined,
  clientId: string | null | undefined,
): QuotaEntityParts {
  return [
    ...(user === undefined ? [] : [{ entityType: USER_ENTITY, entityName: user }]),
    ...(clientId === undefined ? [] : [{ entityType: CLIENT_ENTITY, entityName: clientId }]),
  ]
}
