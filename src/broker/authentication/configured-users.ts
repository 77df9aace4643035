/**
 * The super users and bootstrap users that the broker's settings name. Credentials copied from another cluster must not overwrite
 * their passwords.
 */
import type { BrokerConfig } from '../config/broker-config.ts'
import { listenerSettings } from '../config/listener-settings.ts'
import { saslSettingsShape } from '../config/sasl-settings.ts'

export function configuredUsers(config: BrokerConfig): string[] {
  const logins = config.listeners.flatMap(({ name }) => [
    ...listenerSettings(config, name, saslSettingsShape).saslBootstrapUsers.keys(),
  ])
  return [...new Set([...superUserNames(config), ...logins])]
}

/** The super users of whom one must remain. There are none without ACLs, or with Kafka's defaults. */
export function guardedSuperUsers(config: BrokerConfig): string[] {
  return config.authorizerClassName === '' || config.hasKafkaDefaults === true ? [] : superUserNames(config)
}

function superUserNames({ superUsers }: BrokerConfig): string[] {
  return superUsers.flatMap((principal) => /^User:(.*)$/s.exec(principal)?.[1] ?? [])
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
