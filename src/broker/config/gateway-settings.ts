/** The settings of the HTTP gateway. */
import {
  booleanConfig,
  ConfigError,
  defineConfig,
  intConfig,
  splitList,
  type ConfigDefinition,
} from '../../metadata/config-table.ts'
import type { BrokerConfig } from './broker-config.ts'
import type { ConfigReport } from './given-setting.ts'
import type { ListenerSpec } from './listener-spec.ts'
import { hasLogins } from './security-checks.ts'

export const GATEWAY_LISTS = {
  post: 'http.gateway.post.topics',
  stream: 'http.gateway.stream.topics',
} as const

function topicsConfig(name: string, action: string): ConfigDefinition<readonly string[]> {
  const documentation = `Topics that a client without a login may ${action}. A final * matches any ending, but no internal topic. If every listener needs a login, a list that is set limits all clients.`
  return defineConfig(
    { name, fallback: '', update: 'read-only', documentation },
    'list',
    'a comma-separated list of topic names, which may end with *',
    (text) => (splitList(text).every((item) => /^[\w.-]*\*?$/.test(item)) ? splitList(text) : undefined),
  )
}

export const gatewaySettingsShape = {
  isGatewayEnabled: booleanConfig({
    name: 'http.gateway.enable',
    fallback: 'false',
    update: 'read-only',
    documentation:
      'Accepts records by HTTP POST, and serves topics as server-sent events. Web pages must be in websocket.origins.',
  }),
  gatewayPostTopics: topicsConfig(GATEWAY_LISTS.post, 'post to'),
  gatewayStreamTopics: topicsConfig(GATEWAY_LISTS.stream, 'follow as an event stream'),
  gatewayScanBytesMax: intConfig({
    name: 'http.gateway.scan.max.bytes',
    min: 1,
    fallback: String(256 * 1024 * 1024),
    update: 'read-only',
    documentation:
      'Bytes of other keys that an event stream may scan to catch up. It then gets a reset event, and continues with the newest records.',
  }),
}

/** The name of a listener at which the gateway serves clients without a login, or null. */
export function findOpenGateway(config: BrokerConfig): string | null {
  return config.listeners.find((spec) => hasOpenGateway(config, spec))?.name ?? null
}

/**
 * Whether a proxy may publish nothing of the listener but the gateway and the probes. The lists of topics would mean nothing if its
 * visitors could also speak Kafka over WebSocket, or use the registry.
 */
export function publishesOnlyGateway(config: BrokerConfig, spec: ListenerSpec): boolean {
  const listsAll = config.gatewayPostTopics.includes('*') && config.gatewayStreamTopics.includes('*')
  return (
    hasOpenGateway(config, spec) &&
    !listsAll &&
    config.authorizerClassName === '' &&
    config.webSocketAddress === null
  )
}

function hasOpenGateway(config: BrokerConfig, spec: ListenerSpec): boolean {
  return (
    config.isGatewayEnabled &&
    spec.protocol !== 'kafka' &&
    spec.isController !== true &&
    !hasLogins(config, spec)
  )
}

/** Rejects a gateway without logins whose topics are not listed. A loopback address is no exception, because a proxy may publish it. */
export function checkGateway(config: BrokerConfig, report: ConfigReport): void {
  const listener = findOpenGateway(config)
  if (listener === null || Object.values(GATEWAY_LISTS).some((name) => config.given.has(name))) return
  report.add(
    new ConfigError(
      'CONFIG_INVALID',
      'http.gateway.enable',
      `Cannot start the HTTP gateway: listener ${listener} has no logins, and no topics are listed. Set the variable MILLRACE_HTTP_GATEWAY_POST_TOPICS=NAME,… to the topics that anyone may write, and MILLRACE_HTTP_GATEWAY_STREAM_TOPICS=NAME,… to those that anyone may read (${GATEWAY_LISTS.post} and ${GATEWAY_LISTS.stream}). The name * allows all`,
    ),
  )
}
