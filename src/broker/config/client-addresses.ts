/**
 * Chooses the broker address to advertise to a client. It is the address of the listener that the client
 * used. Over WebSocket it can be the one address that all brokers share (`websocket.advertised.address`),
 * behind which any broker may handle a request (request-forwarding.ts).
 *
 * kafkajs always gets each broker's own address. It treats all brokers with the address of its first contact
 * as one broker. It sends that broker the records for one leader, never sends those for the other leaders,
 * and reports them as sent. No broker could compensate for that. Its socket factory identifies it by the
 * subprotocol that it requests, and connects to the one URL whatever address it is given (node/kafkajs.ts).
 *
 * Only this file makes the choice, so that Metadata, DescribeCluster and the leader hints in other responses
 * never disagree.
 */
import type { Subprotocol, Transport } from '../../env/index.ts'
import type { BrokerImage } from '../../metadata/cluster-image.ts'

export interface ClientAddress {
  readonly host: string
  readonly port: number
}

/** The properties of a request that determine the addresses in its response. */
export interface Asker {
  readonly listenerName: string
  readonly subprotocol: Subprotocol
  readonly transport: Transport
}

/** @returns Null if the broker has no listener with the name of the one that the client used, so it cannot be advertised to that client. */
export function findClientAddress(
  config: { readonly webSocketAddress: ClientAddress | null },
  { listenerName, subprotocol, transport }: Asker,
  broker: BrokerImage,
): ClientAddress | null {
  const listener = broker.listeners.find(({ name }) => name === listenerName)
  if (listener === undefined) return null
  const mayShare = transport === 'websocket' && subprotocol !== 'kafka-by-address'
  const shared = mayShare ? config.webSocketAddress : null
  return shared ?? { host: listener.host, port: listener.port }
}

/** Formats a client's address as Java prints it, with a leading slash. @param remote - `host:port`, or a name. */
export function clientHostOf(remote: string): string {
  return `/${remote.replace(/:\d+$/, '').replace(/^\[|\]$/g, '')}`
}

const ADDRESS = /^(\[[0-9a-fA-F:.]+\]|[^[\]:/=\s,]{1,253}):(\d{1,5})$/
const PORT_MAX = 65_535

/** @returns The address, null for an empty text, or undefined if `text` is not a valid address. */
export function parseClientAddress(text: string): ClientAddress | null | undefined {
  if (text === '') return null
  const [, host, digits] = ADDRESS.exec(text) ?? []
  const port = Number(digits)
  if (host === undefined || port < 1 || port > PORT_MAX) return undefined
  return { host: host.replace(/^\[|\]$/g, ''), port }
}
