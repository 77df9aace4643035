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

/** A user's passwords in the settings. Null on a dedicated controller that has none, because the brokers may have some. */
export function configuredPasswords(config: BrokerConfig, user: string): string[] | null {
  const passwords = config.listeners
    .flatMap(({ name }) => [
      listenerSettings(config, name, saslSettingsShape).saslBootstrapUsers.get(user) ?? [],
      listenerSettings(config, name, saslSettingsShape, 'plain').saslPlainUsers.get(user) ?? [],
    ])
    .flat()
  return passwords.length === 0 && config.isDedicatedController === true ? null : [...new Set(passwords)]
}
