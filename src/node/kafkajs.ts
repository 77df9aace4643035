/**
 * Connects kafkajs over WebSocket, through a `socketFactory` for the brokers' WebSocket listeners. kafkajs is used unchanged and
 * is not a dependency, so the arguments that it passes to a socket factory are declared here, matching its own types.
 */
import { checkOptions } from '../client/check-options.ts'
import { RESPONSE_BYTES_MAX } from '../client/client-options.ts'
import { openWebSocketStream } from '../env/node/websocket-stream.ts'
import type { TlsOptions } from '../env/tls.ts'

/** The arguments of a kafkajs socket factory (`ISocketFactoryArgs`). */
export interface KafkajsSocketRequest {
  /** The broker's advertised host, or an entry of kafkajs's `brokers` for the first connection. */
  readonly host: string
  readonly port: number
  /** The `ssl` option of kafkajs. Must be unset. */
  readonly ssl: unknown
  readonly onConnect: () => void
}

export interface WebSocketSocketFactoryOptions {
  /**
   * One URL for the whole cluster, or a function that maps each broker to its URL. Default: `ws://host:port`. For
   * TLS, use a `wss://` URL and leave kafkajs's `ssl` unset.
   */
  readonly url?: string | ((broker: { readonly host: string; readonly port: number }) => string) | undefined
  /** Encrypts every connection, with these CAs and this client certificate. */
  readonly tls?: TlsOptions | undefined
}

/**
 * Creates a `socketFactory` for `new Kafka({ brokers, socketFactory: webSocketSocketFactory() })`.
 *
 * kafkajs treats brokers with the same address as one broker, so it always receives each broker's own address.
 * If the cluster is behind one URL, pass it as `url`; those addresses then need not be reachable.
 *
 * @throws {TypeError} If `url` is a string but not a `ws://` or `wss://` URL. The factory throws if kafkajs has
 * `ssl` set or the `url` function returns an invalid URL; kafkajs reports that as `Failed to connect: …`.
 */
export function webSocketSocketFactory(options: WebSocketSocketFactoryOptions = {}) {
  checkOptions('the options of webSocketSocketFactory', options, { url: true, tls: true })
  const { url = ownUrl, tls } = options
  if (typeof url === 'string') checkUrl(url)
  return ({ host, port, ssl, onConnect }: KafkajsSocketRequest) => {
    if (ssl !== null && ssl !== undefined && ssl !== false) {
      throw new TypeError(
        'Cannot open a WebSocket for kafkajs: its ssl option is for TCP; pass a wss:// URL to webSocketSocketFactory({ url })',
      )
    }
    const target = typeof url === 'string' ? url : checkUrl(url({ host, port }))
    return openWebSocketStream(tls === undefined ? target : target.replace(/^\s*ws:/i, 'wss:'), {
      messageBytesMax: RESPONSE_BYTES_MAX,
      onConnect,
      tls,
    })
  }
}

function ownUrl({ host, port }: { readonly host: string; readonly port: number }): string {
  return `ws://${host.includes(':') ? `[${host}]` : host}:${port}`
}

function checkUrl(url: string): string {
  let protocol = ''
  try {
    protocol = new URL(url).protocol
  } catch {
    // The text is not a URL. It gets the same error as a URL with the wrong protocol.
  }
  if (protocol === 'ws:' || protocol === 'wss:') return url
  throw new TypeError(
    `Cannot open a WebSocket for kafkajs: the URL is ${JSON.stringify(url)}, expected ws:// or wss://`,
  )
}
