/**
 * Parses the bootstrap list, and builds the addresses of the brokers that a Metadata response lists.
 *
 *   bootstrap := address [',' address] …
 *   address   := host [':' port] | 'tcp://' host ':' port | ('ws' | 'wss') '://' host [':' port] [path] | 'in-process://' name
 *
 * A broker advertises only a host and a port. The transport and the WebSocket path are taken from the bootstrap
 * address.
 */
import { ClientError } from '../client-error.ts'

/** Kafka's default port, used for a TCP address without a port. */
const DEFAULT_PORT = 9092

export interface Address {
  /** The URL to pass to `Network.connect`. */
  readonly url: string
  /** The address as error messages show it: as the application wrote it, or as the broker advertised it. */
  readonly label: string
}

const FORM = /^(?:(tcp|wss?|in-process):\/\/)?(\[[^\]]+\]|[^/:[\]\s]+)(?::(\d{1,5}))?(\/\S*)?$/

/**
 * Parses a bootstrap list.
 *
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT`.
 */
export function parseBootstrap(bootstrap: string | readonly string[]): readonly Address[] {
  const texts: unknown = typeof bootstrap === 'string' ? bootstrap.split(',') : bootstrap
  if (!isTexts(texts))
    throw bad(`bootstrap is ${JSON.stringify(texts)}, expected text such as 'localhost:9092'`)
  const addresses = texts.map((text) => parseAddress(text.trim()))
  if (addresses.length === 0) throw bad('the list is empty, expected at least one host:port')
  return addresses
}

/** Builds the address of a broker from its advertised host and port, with the transport and path of `bootstrap`. */
export function brokerAddress(bootstrap: Address, host: string, port: number): Address {
  const [, scheme = 'tcp', , , path = ''] = FORM.exec(bootstrap.url)!
  if (scheme === 'in-process') return { url: `in-process://${host}`, label: `in-process://${host}` }
  const authority = `${host.includes(':') && !host.startsWith('[') ? `[${host}]` : host}:${port}`
  return { url: `${scheme}://${authority}${path}`, label: authority }
}

function parseAddress(text: string): Address {
  const match = FORM.exec(text)
  if (match === null)
    throw bad(`'${text}' is not an address, expected host:port, ws://host:port or in-process://name`)
  const [, scheme = 'tcp', host, port, path = ''] = match
  if (port !== undefined && (Number(port) < 1 || Number(port) > 65_535)) {
    throw bad(`'${text}' has port ${port}, expected 1 to 65535`)
  }
  switch (scheme) {
    case 'in-process':
      return { url: `in-process://${host}`, label: text }
    case 'tcp':
      if (path !== '') throw bad(`'${text}' has a path, expected host:port`)
      return { url: `tcp://${host}:${port ?? DEFAULT_PORT}`, label: `${host}:${port ?? DEFAULT_PORT}` }
    default:
      return { url: `${scheme}://${host}${port === undefined ? '' : `:${port}`}${path}`, label: text }
  }
}

function isTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((text) => typeof text === 'string')
}

function bad(what: string): ClientError {
  return new ClientError('CLIENT_BAD_ARGUMENT', `Cannot read the bootstrap list: ${what}`)
}
