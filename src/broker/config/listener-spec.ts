/**
 * The text form of a listener, in the `listeners` and `advertised.listeners` settings:
 *
 *   spec      := [ name '=' ] protocol '://' host ':' port
 *              | name '://' [ host ] ':' port      Kafka's form, with the protocol 'any'; see kafka-topology.ts
 *   protocol  := 'any'      Kafka over TCP, WebSocket and HTTP on one port; the first byte decides
 *              | 'kafka'    Kafka over TCP only
 *              | 'http'     WebSocket and HTTP only
 *   host      := name or address; an IPv6 address is written in brackets
 *
 * The name ties an advertised address to its listener; without one the protocol is the name.
 */

import type { PortProtocol } from '../../env/index.ts'

/** The security protocols, indexed by Kafka's protocol ID. */
export const SECURITY_PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] as const
export type SecurityProtocol = (typeof SECURITY_PROTOCOLS)[number]

export interface ListenerSecurity {
  readonly name: string
  /** Absent: `PLAINTEXT`. */
  readonly securityProtocol?: SecurityProtocol
}

export function usesTls(listener: ListenerSecurity | undefined): boolean {
  return listener?.securityProtocol === 'SSL' || listener?.securityProtocol === 'SASL_SSL'
}

export function usesSasl({ securityProtocol }: ListenerSecurity): boolean {
  return securityProtocol === 'SASL_PLAINTEXT' || securityProtocol === 'SASL_SSL'
}

export interface ListenerSpec extends ListenerSecurity {
  readonly protocol: ListenerProtocol
  readonly host: string
  /** 0 takes any free port. */
  readonly port: number
  /** Written as `NAME://HOST:PORT`. */
  readonly isKafkaStyle?: boolean
  /** Listed in `controller.listener.names`: it accepts nodes, and admin clients only if that is enabled. */
  readonly isController?: boolean
}

export type ListenerProtocol = 'any' | 'kafka' | 'http'

/** The wire protocols that a port accepts, for each listener protocol. */
export const portProtocols: Readonly<Record<ListenerProtocol, readonly PortProtocol[]>> = {
  any: ['kafka', 'websocket', 'http'],
  kafka: ['kafka'],
  http: ['websocket', 'http'],
}

const SPEC =
  /^(?:([A-Za-z0-9._-]{1,64})=)?(any|kafka|http):\/\/(\[[0-9a-fA-F:.]+\]|[^[\]:/=]{1,253}):(\d{1,5})$/
const KAFKA_SPEC = /^([\w-]{1,64}):\/\/(\[[0-9a-fA-F:.]+\]|[^[\]:/=\s]{0,253}):(\d{1,5})$/
/** In lower case these are mistaken URL schemes, not listener names. */
const URL_SCHEME = /^(any|kafka|https?|wss?|tcp|tls)$/
const PORT_MAX = 65_535

/** @returns The listener, or undefined if `text` is not a valid listener. */
export function parseListenerSpec(text: string): ListenerSpec | undefined {
  const [, name, protocol, host, digits] = SPEC.exec(text.trim()) ?? []
  const port = Number(digits)
  if (protocol === undefined || host === undefined) return parseKafkaListener(text.trim())
  if (port > PORT_MAX) return undefined
  return { name: name ?? protocol, protocol: protocol as ListenerProtocol, host: unbracketed(host), port }
}

function parseKafkaListener(text: string): ListenerSpec | undefined {
  const [, name, host = '', digits] = KAFKA_SPEC.exec(text) ?? []
  const port = Number(digits)
  if (name === undefined || URL_SCHEME.test(name) || port > PORT_MAX) return undefined
  return { name: name.toUpperCase(), protocol: 'any', host: unbracketed(host), port, isKafkaStyle: true }
}

/** Whether a connection to `host` stays on loopback. That includes the wildcard addresses. */
export function isLoopbackHost(host: string): boolean {
  const url = `ws://${host.includes(':') ? `[${host}]` : host}`
  const canonical = URL.canParse(url) ? new URL(url).hostname : host
  return /^(localhost|127(\.\d+){3}|0\.0\.0\.0|\[::1?\])$|\.in-process$/.test(canonical)
}

/** @returns The listeners of a comma-separated list, or undefined if an entry is invalid or two entries have the same name. */
export function parseListenerSpecs(text: string): readonly ListenerSpec[] | undefined {
  const parts = text.split(',').filter((part) => part.trim() !== '')
  const specs = parts.map(parseListenerSpec)
  const valid = specs.filter((spec) => spec !== undefined)
  const hasDistinctNames = new Set(valid.map((spec) => spec.name)).size === valid.length
  return valid.length === parts.length && hasDistinctNames ? valid : undefined
}

export function formatListenerSpec({ name, protocol, host, port }: ListenerSpec): string {
  const address = host.includes(':') ? `[${host}]` : host
  return `${name === protocol ? '' : `${name}=`}${protocol}://${address}:${port}`
}

function unbracketed(host: string): string {
  return host.startsWith('[') ? host.slice(1, -1) : host
}

/** A listener with the address that it is actually bound to, and the address that it advertises. */
export interface BoundListener extends ListenerSecurity {
  /** The host that the listener is bound to. */
  readonly host: string
  readonly port: number
  /** The host name that is advertised to clients. */
  readonly advertisedHost: string
  readonly advertisedPort: number
  /** Set if another program holds the same port on `::1`, so `localhost` may reach that program instead. @internal */
  readonly isIpv6LoopbackTaken?: true
}

/**
 * Whether the host is a wildcard address. Such a listener accepts connections on every address of its
 * machine, so the host does not identify the machine.
 */
export function isEveryAddress(host: string): boolean {
  return host === '0.0.0.0' || host === '::'
}
