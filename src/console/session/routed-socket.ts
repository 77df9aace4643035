/**
 * Chooses the address that each of the client's WebSockets connects to. Every broker forwards a WebSocket client's requests to the
 * responsible broker, so the page's own address reaches the whole cluster.
 *
 * A page that was not loaded from an advertised address uses only its own address. Behind a port forward, an advertised `localhost:9092`
 * may be a different cluster, which must not get the credentials. Any other page prefers the advertised addresses, which saves a hop
 * and keeps working if the broker that served the page fails.
 */
import type { WebSocketConstructor, WebSocketLike } from '../../browser.ts'

/** The timeout for the first address. If a firewall drops packets, the second address must still fit in the client's connect timeout. */
const FIRST_ATTEMPT_MS = 3000

export function routedSocket(ownUrl: string, isAdvertised: boolean): WebSocketConstructor {
  /** The advertised broker addresses for which the last successful connection was made to the page's own address instead. */
  const forwarded = new Set<string>()

  return class RoutedSocket implements WebSocketLike {
    binaryType = 'arraybuffer'
    onopen: WebSocketLike['onopen'] = null
    onmessage: WebSocketLike['onmessage'] = null
    onerror: WebSocketLike['onerror'] = null
    onclose: WebSocketLike['onclose'] = null
    readonly #url: string
    readonly #protocols: string[]
    #untried: string[]
    #socket: WebSocket

    constructor(url: string, protocols: string[]) {
      this.#url = url
      this.#protocols = protocols
      this.#untried =
        !isAdvertised || url === ownUrl ? [ownUrl] : forwarded.has(url) ? [ownUrl, url] : [url, ownUrl]
      this.#socket = this.#openNext()
    }

    get bufferedAmount(): number {
      return this.#socket.bufferedAmount
    }

    send(bytes: Uint8Array): void {
      this.#socket.send(bytes as Uint8Array<ArrayBuffer>)
    }

    close(code?: number, reason?: string): void {
      this.#untried = []
      this.#socket.close(code, reason)
    }

    #openNext(): WebSocket {
      const target = this.#untried.shift()!
      const socket = new WebSocket(target, this.#protocols)
      const timer = this.#untried.length > 0 ? setTimeout(() => socket.close(), FIRST_ATTEMPT_MS) : undefined
      socket.binaryType = 'arraybuffer'
      socket.onopen = (event) => {
        clearTimeout(timer)
        this.#untried = []
        if (target === this.#url) forwarded.delete(this.#url)
        else forwarded.add(this.#url)
        this.onopen?.(event)
      }
      socket.onmessage = (event) => this.onmessage?.(event)
      socket.onclose = (event) => {
        clearTimeout(timer)
        if (this.#untried.length > 0) this.#socket = this.#openNext()
        else this.onclose?.(event)
      }
      return socket
    }
  }
}
