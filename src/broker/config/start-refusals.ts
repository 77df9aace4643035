/**
 * Refuses a start that would leave the cluster open only because a setting is missing. The same state starts once it is written
 * out, and each message gives the line for that. The previous release accepts those lines, so they can precede a rolling upgrade.
 */
import { editDistance } from '../../base/edit-distance.ts'
import { ConfigError } from '../../metadata/config-table.ts'
import { STANDARD_AUTHORIZER } from './authorization-settings.ts'
import type { BrokerConfig } from './broker-config.ts'
import type { ConfigReport, GivenSettings } from './given-setting.ts'
import { baseKey, overrideKey } from './listener-settings.ts'
import { formatListenerSpec, isLoopbackHost, usesSasl, usesTls, type ListenerSpec } from './listener-spec.ts'
import { saslSettingsShape } from './sasl-settings.ts'
import { hasLogins } from './security-checks.ts'
import { MAP_KEY } from './security-protocols.ts'

/** The file of `millrace start --secure`, relative to the data directory. */
export const SECURE_START_FILE = 'security/secrets.json'

const AUTHORIZER_KEY = 'authorizer.class.name'
const AUTHORIZER_CHOICE = `To enforce ACLs, set super.users and ${AUTHORIZER_KEY}=${STANDARD_AUTHORIZER}. To give every client all rights, add "${AUTHORIZER_KEY}=" with no value`
const PLACEHOLDER = /replace-this-(password|by-a-long-random-secret)/
/** Every spelling of 0.0.0.0 and ::, which `isLoopbackHost` includes. */
const WILDCARD = /^[0x.:]+$/i
const KEYSTORE_KEYS: readonly string[] = ['ssl.keystore.location', 'ssl.keystore.key']
const PROTOCOL_VARIABLE = /^KAFKA_(CFG_)?(LISTENERS|ADVERTISED_LISTENERS|LISTENER_SECURITY_PROTOCOL_MAP)$/
const AUTHORIZER_VARIABLE = /^KAFKA_(CFG_)?AUTHORIZER_CLASS_NAME$/
const CLIENT_AUTH_KEY = 'ssl.client.auth'
const CLIENT_AUTH_VARIABLE = /^KAFKA_.*SSL_CLIENT_AUTH$/

/** @param wasSecured - The data directory has `SECURE_START_FILE`. @throws {ConfigError} `CONFIG_INVALID`, with a line for each refusal. */
export function checkStartRefusals(config: BrokerConfig, wasSecured: boolean): void {
  const refusals = findStartRefusals(config, wasSecured)
  if (refusals.length > 0) throw new ConfigError('CONFIG_INVALID', '', refusals.join('\n'))
}

export function findStartRefusals(config: BrokerConfig, wasSecured: boolean): string[] {
  const found = [
    findOpenListeners(config, wasSecured),
    findMissingAuthorizer(config),
    findUnusedUsers(config),
    findUnusedKeystore(config),
  ]
  return [
    ...(config.sourceRefusals ?? []),
    ...found.filter((refusal) => refusal !== null),
    ...findPlaceholders(config),
  ]
}

/** @throws {ConfigError} `CONFIG_INVALID` if the node would ignore the cluster's ACLs without being told to. */
export function checkStoredAcls(config: BrokerConfig, hasAcls: boolean): void {
  if (hasAcls && lacksAuthorizerChoice(config))
    throw new ConfigError(
      'CONFIG_INVALID',
      AUTHORIZER_KEY,
      `Cannot start: the cluster has ACLs, which this node would ignore because ${AUTHORIZER_KEY} is not set. ${AUTHORIZER_CHOICE}`,
    )
}

/** Refuses variables that would secure Kafka's image, unless the node's own settings decide the same question. */
export function refuseIgnoredSecurity(
  config: BrokerConfig,
  environment: ReadonlyMap<string, string>,
  report: ConfigReport,
): void {
  const open = implicitlyOpen(config)
  for (const [name, value] of config.hasKafkaDefaults === true ? [] : environment) {
    const refuse = (line: string): void =>
      report.refuse(
        `Cannot start: ${name} asks for security, but KAFKA_* variables apply only with --kafka-env. Pass that flag, or remove the variable, or add ${line}`,
      )
    if (PROTOCOL_VARIABLE.test(name) && /SSL|SASL/i.test(value) && open.length > 0)
      refuse(mapLine(config, open))
    if (AUTHORIZER_VARIABLE.test(name) && value.trim() !== '' && lacksAuthorizerChoice(config))
      refuse(`"${AUTHORIZER_KEY}=" with no value`)
    const refusal =
      CLIENT_AUTH_VARIABLE.test(name) && isRequired(value) ? findAnonymousTls(config, name) : null
    if (refusal !== null) report.refuse(`${refusal}. KAFKA_* variables apply only with --kafka-env`)
  }
}

/** Refuses a misspelt `ssl.client.auth`. Other unknown `ssl.*` settings only get a warning, because Kafka has many more. */
export function refuseIgnoredClientAuth(
  config: BrokerConfig,
  given: GivenSettings,
  report: ConfigReport,
): void {
  const { listeners, peerListener } = config
  const read = [...listeners, ...(peerListener === undefined ? [] : [peerListener])]
    .map(({ name }) => overrideKey(name, CLIENT_AUTH_KEY))
    .concat(CLIENT_AUTH_KEY)
  for (const [key, { value }] of given) {
    const isIgnored =
      isRequired(value) &&
      !read.includes(key.toLowerCase()) &&
      editDistance(baseKey(key), CLIENT_AUTH_KEY) <= 2
    const refusal = isIgnored ? findAnonymousTls(config, key) : null
    if (refusal !== null) report.refuse(refusal)
  }
}

function findOpenListeners(config: BrokerConfig, wasSecured: boolean): string | null {
  const open = implicitlyOpen(config)
  if (wasSecured && open.length > 0)
    return `Cannot start without logins: ${config.dataDirectory} was used with --secure. Pass --secure again. To open its data to every client, add ${mapLine(config, open)} and "${AUTHORIZER_KEY}=" with no value`
  const exposed = open.filter(({ host }) => !isLoopbackHost(host) || WILDCARD.test(host))
  if (exposed.length === 0 || config.hasKafkaDefaults === true) return null
  const line = mapLine(config, exposed)
  return `Cannot listen on ${exposed.map(formatListenerSpec).join(', ')}: no security protocol is set, so anyone who reaches it could read, write and delete everything. Pass --secure, or set up TLS and logins. To run without them, add ${line}, or the variable MILLRACE_LISTENER_SECURITY_PROTOCOL_MAP${line.slice(MAP_KEY.length)}`
}

function findMissingAuthorizer(config: BrokerConfig): string | null {
  if (!lacksAuthorizerChoice(config)) return null
  const listeners = clientListeners(config)
  const listener = listeners.find((spec) => hasLogins(config, spec))
  if (listener === undefined && (config.superUsers.length === 0 || listeners.length === 0)) return null
  const cause = listener === undefined ? 'super.users is set' : `listener ${listener.name} has logins`
  return `Cannot start: ${cause}, but ${AUTHORIZER_KEY} is not set, so every user would be an administrator. ${AUTHORIZER_CHOICE}`
}

/** @param ignored - A setting or variable that was meant to require client certificates. */
function findAnonymousTls(config: BrokerConfig, ignored: string): string | null {
  if (config.hasKafkaDefaults === true || config.authorizerClassName !== '') return null
  const open = clientListeners(config).find(
    (spec) =>
      usesTls(spec) &&
      !hasLogins(config, spec) &&
      !config.listenerOverrides.has(overrideKey(spec.name, CLIENT_AUTH_KEY)),
  )
  return open === undefined
    ? null
    : `Cannot start: ${ignored} has no effect, so listener ${open.name} would admit clients without a certificate. Correct it, or set ${overrideKey(open.name, CLIENT_AUTH_KEY)} to required or none`
}

function isRequired(value: string): boolean {
  return value.trim().toLowerCase() === 'required'
}

function findUnusedUsers(config: BrokerConfig): string | null {
  const { saslBootstrapUsers, saslPlainUsers, saslTokenSecrets, oauthJwksUrl } = saslSettingsShape
  const key = findUnused(config, usesSasl, (name, value) =>
    name === saslPlainUsers.name
      ? (saslPlainUsers.parse(value)?.size ?? 0) > 0
      : [saslBootstrapUsers, saslTokenSecrets, oauthJwksUrl].some((setting) => setting.name === name),
  )
  return key === undefined
    ? null
    : `Cannot use ${key}: no listener uses SASL, so clients would need no password. Give a listener the protocol SASL_SSL or SASL_PLAINTEXT in ${MAP_KEY}, or remove the setting`
}

function findUnusedKeystore(config: BrokerConfig): string | null {
  const key = findUnused(config, usesTls, (name) => KEYSTORE_KEYS.includes(name))
  return key === undefined
    ? null
    : `Cannot use ${key}: no listener uses TLS, so connections would not be encrypted. Give a listener the protocol SASL_SSL or SSL in ${MAP_KEY}, or remove the setting`
}

/** The first setting that `isCredential`, if no listener `uses` any. A dedicated controller may share the brokers' file. */
function findUnused(
  config: BrokerConfig,
  uses: typeof usesSasl,
  isCredential: (name: string, value: string) => boolean,
): string | undefined {
  const { listeners, peerListener, given, listenerOverrides } = config
  if (config.hasKafkaDefaults === true || config.isDedicatedController === true) return undefined
  if (listeners.some(uses) || (peerListener !== undefined && uses(peerListener))) return undefined
  return [...given, ...listenerOverrides].find(
    ([key, value]) => value !== '' && isCredential(baseKey(key), value),
  )?.[0]
}

function findPlaceholders({ given, listenerOverrides }: BrokerConfig): string[] {
  return [...given, ...listenerOverrides]
    .filter(([, value]) => PLACEHOLDER.test(value))
    .map(
      ([key]) =>
        `Cannot use ${key}: it has the manual's placeholder, which everyone knows. Replace that with a random value${key.startsWith('cluster.secret') ? '. In a running cluster, rotate the secret before you upgrade' : ''}`,
    )
}

function lacksAuthorizerChoice({ given, hasKafkaDefaults }: BrokerConfig): boolean {
  return !given.has(AUTHORIZER_KEY) && hasKafkaDefaults !== true
}

function clientListeners({ listeners, servesControllerClients }: BrokerConfig): ListenerSpec[] {
  return listeners.filter(({ isController }) => isController !== true || servesControllerClients)
}

/** The listeners that are PLAINTEXT although neither their name nor the protocol map says so. */
function implicitlyOpen(config: BrokerConfig): ListenerSpec[] {
  return clientListeners(config).filter(
    ({ name, host }) =>
      !host.endsWith('.in-process') && config.listenersWithoutProtocol?.includes(name) === true,
  )
}

/** The whole protocol map, with entries for `listeners` added. */
function mapLine({ protocolMap }: BrokerConfig, listeners: readonly ListenerSpec[]): string {
  const entries = [protocolMap ?? '', ...listeners.map(({ name }) => `${name}:PLAINTEXT`)]
  return `${MAP_KEY}=${entries.filter((entry) => entry !== '').join()}`
}
