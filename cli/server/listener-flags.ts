/** Derives listener settings for `--host`, `--port` and the brokers of `--brokers` and `--processes`. */
import { pushAll } from '../../src/base/arrays.ts'
import type { BrokerConfig } from '../../src/index.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import type { Settings } from '../../src/env/node/launch/cluster-settings.ts'
import { freePorts } from '../../src/env/node/launch/free-ports.ts'

export type Listener = BrokerConfig['listeners'][number]
export type ListenerSettings = Pick<BrokerConfig, 'listeners' | 'advertisedListeners'>

const PORT_MAX = 65_535
/** Added when no configured listener accepts the WebSocket connections that nodes use. */
export const PEER_LISTENER: Listener = {
  name: 'millrace-peers',
  protocol: 'http',
  host: '127.0.0.1',
  port: 0,
}
const WILDCARD_LOOPBACKS: ReadonlyMap<string, string> = new Map([
  ['0.0.0.0', '127.0.0.1'],
  ['::', '::1'],
])

export function formatListeners(listeners: readonly Listener[]): string {
  return listeners
    .map(({ name, protocol, host, port, isKafkaStyle }) => {
      // In Kafka's `NAME://HOST:PORT` form, the listener name replaces the scheme, because a name such as SSL also selects the
      // security protocol.
      const scheme = isKafkaStyle === true || name === protocol ? name : `${name}=${protocol}`
      return `${scheme}://${formatAddress(host, port)}`
    })
    .join(',')
}

export function listenerSettings({ listeners, advertisedListeners }: ListenerSettings): Settings {
  return {
    listeners: formatListeners(listeners),
    'advertised.listeners': formatListeners(advertisedListeners),
  }
}

/**
 * Returns the setting that keeps a broker listening on `::1`. The broker does so by default only while `listeners` is not set, so
 * a command that sets `listeners` must add this setting.
 */
export function loopbackSettings({ addsIpv6Loopback }: BrokerConfig): Settings {
  return addsIpv6Loopback ? { 'listeners.ipv6.loopback.enable': 'true' } : {}
}

const acceptsPeers = ({ protocol }: Listener): boolean => protocol !== 'kafka'

export function withPeerListener(listeners: readonly Listener[]): readonly Listener[] {
  return listeners.some(acceptsPeers) ? listeners : [...listeners, PEER_LISTENER]
}

/** The `HOST:PORT` at which other brokers on this machine connect. */
export function peerAddressOf({ listeners }: ListenerSettings): string {
  const { host, port } = listeners.find(acceptsPeers)!
  return formatAddress(WILDCARD_LOOPBACKS.get(host) ?? host, port)
}

/**
 * Plans the listeners of each broker on one machine. The first broker has the configured ports. For each further broker, a
 * listener's bound and advertised ports both increase to the next unused ones, so a broker's ports do not depend on `count`.
 * Port 0 becomes a free port, which the broker keeps when it restarts.
 *
 * @throws {CommandError} If a port would be above 65535.
 */
export async function planAddresses(settings: ListenerSettings, count: number): Promise<ListenerSettings[]> {
  const nodes: ListenerSettings[] = [settings]
  const bound = [...settings.listeners]
  const advertised = [...settings.advertisedListeners]
  while (nodes.length < count) {
    const previous = nodes.at(-1)!
    const node = { listeners: [] as Listener[], advertisedListeners: [] as Listener[] }
    for (const listener of previous.listeners) {
      const alias = previous.advertisedListeners.filter(({ name }) => name === listener.name)
      const isTaken = (step: number): boolean =>
        isInUse(moved(listener, step), bound) || alias.some((each) => isInUse(moved(each, step), advertised))
      let step = 1
      while (isTaken(step)) step++
      const [next, nextAlias] = [moved(listener, step), alias.map((each) => moved(each, step))]
      if ([next, ...nextAlias].some(({ port }) => port > PORT_MAX))
        throw new CommandError(
          EXIT.usage,
          `Cannot start ${count} brokers: listener ${listener.name} needs ports above ${PORT_MAX}`,
          'Choose lower ports',
        )
      for (const list of [bound, node.listeners]) list.push(next)
      for (const list of [advertised, node.advertisedListeners]) pushAll(list, nextAlias)
    }
    nodes.push(node)
  }
  const free = await Promise.all(
    settings.listeners.map(({ host, port }) => freePorts(port === 0 ? count : 0, host)),
  )
  return nodes.map(({ listeners, advertisedListeners }, index) => ({
    listeners: listeners.map((each, position) => ({ ...each, port: free[position]![index] ?? each.port })),
    advertisedListeners,
  }))
}

function moved(listener: Listener, step: number): Listener {
  return listener.port === 0 ? listener : { ...listener, port: listener.port + step }
}

function isInUse({ host, port }: Listener, others: readonly Listener[]): boolean {
  const overlaps = (other: string): boolean =>
    other === host || [host, other].some((each) => WILDCARD_LOOPBACKS.has(each))
  return port !== 0 && others.some((other) => other.port === port && overlaps(other.host))
}

/** @throws {CommandError} If the consecutive ports of two listeners overlap, or end above 65535. */
export function checkPortRanges(listeners: readonly Listener[], brokers: number): void {
  for (const { name, host, port } of listeners) {
    if (port === 0) continue
    const last = port + brokers - 1
    const other = listeners.find((each) => each.host === host && each.port > port && each.port <= last)
    if (other === undefined && last <= PORT_MAX) continue
    const cause =
      other === undefined ? `the highest port is ${PORT_MAX}` : `listener ${other.name} uses ${other.port}`
    throw new CommandError(
      EXIT.usage,
      `Cannot start ${brokers} brokers: listener ${name} needs ports ${port} to ${last}, but ${cause}`,
      'Choose other ports, or port 0 for free ones',
    )
  }
}

function formatAddress(host: string, port: number): string {
  return `${host.includes(':') && !host.startsWith('[') ? `[${host}]` : host}:${port}`
}
