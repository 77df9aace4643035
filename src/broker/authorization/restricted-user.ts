/** Decides which users are subject to the per-user limits. */
import { principalText, type Principal } from '../../security/principal.ts'
import type { BrokerConfig } from '../config/broker-config.ts'

/** The name of a user whom ACLs or a token's scope restrict. Null for any other client, which can administer the cluster anyway. */
export function restrictedUser(
  config: Pick<BrokerConfig, 'authorizerClassName' | 'superUsers'>,
  principal: Principal,
): string | null {
  const isRestricted =
    principal.scope !== undefined ||
    (config.authorizerClassName !== '' && !config.superUsers.includes(principalText(principal)))
  return isRestricted ? principal.name : null
}

/** Returns how many of a fixed number of slots, such as connections, one user may take: 90%. */
export function slotsPerUser(slotCount: number): number {
  return Math.max(1, Math.floor(slotCount * 0.9))
}
