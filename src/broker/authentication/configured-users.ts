/**
 * The super users and bootstrap users that the broker's settings name. Credentials copied from another cluster must not overwrite
 * their passwords.
 */
import type { BrokerConfig } from '../config/broker-config.ts'
import { listenerSettings } from '../config/listener-settings.ts'
import { saslSettingsShape } from '../config/sasl-settings.ts'

export function configuredUsers(config: BrokerConfig): string[] {
  const superUsers = config.superUsers.flatMap((principal) => /^User:(.*)$/s.exec(principal)?.[1] ?? [])
  const logins = config.listeners.flatMap(({ name }) => [
    ...listenerSettings(config, name, saslSettingsShape).saslBootstrapUsers.keys(),
  ])
  return [...new Set([...superUsers, ...logins])]
}
