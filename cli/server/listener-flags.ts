/** Derives listener settings for `--host`, `--port` and the brokers of `--brokers`. */
import type { BrokerConfig } from '../../src/index.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { freePorts } from '../launch/free-ports.ts'

type Listener = BrokerConfig['listeners'][number]
export type ListenerSettings = Pick<BrokerConfig, 'listeners' | 'advertisedListeners'>

export interface NodeAddresses extends ListenerSettings {
  /** `HOST:PORT` at which the other brokers connect. */
  readonly peerAddress: string
}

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
      // In Kafka's form a name such as SSL also selects the security protocol.
      const scheme = isKafkaStyle === true || name === protocol ? name : `${name}=${protocol}`
      return `${scheme}://${formatAddress(host, port)}`
    })
    .join(',')
}

/**
 * The addresses of each broker of a local cluster. Bound and advertised ports count up from the configured ones.
 *
 * @throws {CommandError} If port ranges overlap or end above 65535.
 */
export async function planAddresses(settings: ListenerSettings, brokers: number): Promise<NodeAddresses[]> {
  const acceptsPeers = ({ protocol }: Listener): boolean => protocol !== 'kafka'
  const templates = settings.listeners.some(acceptsPeers)
    ? settings.listeners
    : [...settings.listeners, PEER_LISTENER]
  checkPortRanges(templates, brokers)
  const free = await Promise.all(templates.map(({ host, port }) => freePorts(port === 0 ? brokers : 0, host)))
  return Array.from({ length: brokers }, (_, index) => {
    const listeners = templates.map((each, position) => ({
      ...each,
      port: free[position]![index] ?? each.port + index,
    }))
    const { host, port } = listeners.find(acceptsPeers)!
    return {
      listeners,
      advertisedListeners: settings.advertisedListeners.map((each) => ({
        ...each,
        port: each.port === 0 ? 0 : each.port + index,
      })),
      peerAddress: formatAddress(WILDCARD_LOOPBACKS.get(host) ?? host, port),
    }
  })
}

function checkPortRanges(listeners: readonly Listener[], brokers: number): void {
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
