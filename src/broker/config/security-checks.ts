/** Rejects combinations of settings that would protect less than they appear to. */
import { ConfigError } from '../../metadata/config-table.ts'
import type { BrokerConfig } from './broker-config.ts'
import type { ConfigReport } from './given-setting.ts'
import { baseKey, overrideKey } from './listener-settings.ts'
import { usesSasl, usesTls, type ListenerSpec } from './listener-spec.ts'
import { tlsSettingsOf } from './tls-settings.ts'

const MECHANISMS = ['plain', 'scram-sha-256', 'scram-sha-512', 'oauthbearer']

/** Whether the node encrypts, authenticates or authorizes. */
export function isSecured({ listeners, given }: Pick<BrokerConfig, 'listeners' | 'given'>): boolean {
  return (
    listeners.some((spec) => usesTls(spec) || usesSasl(spec)) ||
    (given.get('authorizer.class.name') ?? '') !== ''
  )
}

/** Whether a local process could bypass authentication and ACLs by connecting as a node without a secret. */
export function lacksClusterSecret(config: BrokerConfig): boolean {
  return isSecured(config) && acceptsAnyNode(config)
}

/** Whether another node can connect without a secret. */
export function acceptsAnyNode(config: BrokerConfig): boolean {
  return [config.clusterSecret, ...config.acceptedSecrets].includes(null)
}

/** Whether every client of the listener needs a password, a token or a certificate. */
export function hasLogins(config: BrokerConfig, spec: ListenerSpec): boolean {
  return usesSasl(spec) || (usesTls(spec) && tlsSettingsOf(config, spec).clientAuth === 'required')
}

export function checkSecurity(config: BrokerConfig, report: ConfigReport): void {
  const { listeners, given, listenerOverrides, peerListener } = config
  for (const spec of listeners.filter(usesTls)) {
    const problem = findTlsProblem(config, spec)
    if (problem !== null)
      report.add(
        new ConfigError('CONFIG_INVALID', 'listeners', `Cannot use TLS on listener ${spec.name}: ${problem}`),
      )
  }
  for (const spec of config.servesControllerClients ? listeners : []) {
    if (spec.isController === true && !hasLogins(config, spec))
      report.warnings.push(
        `Controller listener ${spec.name} serves admin clients without a login, as User:ANONYMOUS. Require SASL or a client certificate there, or restrict that user with ACLs`,
      )
  }
  const inUse = peerListener === undefined ? listeners : [...listeners, peerListener]
  for (const key of listenerOverrides.keys()) {
    const problem = findOverrideProblem(key, inUse)
    if (problem !== null) report.advise(`Ignoring ${key}: ${problem}`)
  }
  const keys = [...given.keys(), ...listenerOverrides.keys()].map(baseKey)
  if (keys.some((key) => key.startsWith('ssl.')) && !inUse.some(usesTls))
    report.warnings.push(
      'Ignoring the ssl.* settings: no listener uses SSL or SASL_SSL, so connections are not encrypted',
    )
  if (keys.some((key) => key.startsWith('sasl.')) && !inUse.some(usesSasl))
    report.warnings.push('Ignoring the sasl.* settings: no listener uses SASL_PLAINTEXT or SASL_SSL')
  const hasSockets = config.quorumVoters.some(({ host }) => !host.endsWith('.in-process'))
  if (config.quorumVoters.length > 1 && hasSockets && listeners.some(usesTls) && !usesTls(peerListener))
    report.warnings.push(
      'Traffic between nodes is not encrypted: controller.quorum.voters refers to a listener without TLS',
    )
}

/** Why no listener reads a `listener.name.…` key, or null if one does. */
function findOverrideProblem(key: string, listeners: readonly Pick<ListenerSpec, 'name'>[]): string | null {
  const base = baseKey(key)
  const suffixes = [base, ...(base.startsWith('ssl.') ? [] : MECHANISMS.map((name) => `${name}.${base}`))]
  const readKeys = listeners.flatMap(({ name }) => suffixes.map((suffix) => overrideKey(name, suffix)))
  if (readKeys.includes(key)) return null
  const dotted = (text: string): string => text.replace(/[_-]/g, '.')
  const meant = readKeys.find((each) => dotted(each) === dotted(key))
  if (meant !== undefined)
    return `write ${meant}. In the name of a variable, two underscores stand for an underscore, and three for a dash`
  return listeners.some(({ name }) => key.startsWith(overrideKey(name, '')))
    ? 'there is no listener or SASL mechanism with that name'
    : 'there is no listener with that name'
}

export function findTlsProblem(config: BrokerConfig, spec: ListenerSpec): string | null {
  const { keystore, truststore, clientAuth, conflict } = tlsSettingsOf(config, spec)
  if (conflict !== null) return conflict
  if (keystore === null) return 'it has no certificate. Set ssl.keystore.location'
  if (clientAuth === 'none') return null
  if (truststore === null) return 'ssl.client.auth needs the CAs of the clients. Set ssl.truststore.location'
  // Reject client certificates if any origin is allowed: a browser presents its certificate on behalf of any page, like a cookie
  // (docs/development/faults.md X16).
  const acceptsAnyPage =
    config.origins.includes('*') && spec.protocol !== 'kafka' && spec.isController !== true
  return acceptsAnyPage && !usesSasl(spec)
    ? "with websocket.origins=*, any web page could use a visitor's client certificate. List the allowed origins"
    : null
}
