/** HTTP clients of simulated brokers. A page reads only when it is told to, and loses what it has not read when it disconnects. */
import type { HttpRequest, HttpResponse, HttpSource } from '../../../src/env/network.ts'
import type { SimProcess } from '../../../src/env/sim/sim-node.ts'
import { EventLog } from '../../support/event-log.ts'
import { PORT, type Host, type SimCluster } from './sim-cluster.ts'

const WINDOW_BYTES = 2000

function send(
  cluster: SimCluster,
  host: Host,
  request: HttpRequest,
  take: (response: HttpResponse) => void,
): SimProcess | null {
  const found = cluster.simulation.network.findHttp(`${host.name}:${PORT}`)
  found?.process.schedule(
    0.2,
    'http request',
    () => void Promise.resolve(found.http!({ ...request, remote: 'page:1' })).then(take),
  )
  return found?.process ?? null
}

/** Its status stays 0 until there is a response. */
export function post(
  cluster: SimCluster,
  host: Host,
  topic: string,
  key: string,
  value: string,
  headers: [string, string][] = [],
) {
  const result = { topic, key, value, status: 0, body: '' }
  let onSent = (): void => undefined
  const request = {
    ...{ method: 'POST', path: `/topics/${topic}`, query: `key=${key}` },
    headers: new Map([
      ...headers,
      ['content-type', 'application/json'],
      ['content-length', String(value.length)],
    ]),
    readBody: async () => new TextEncoder().encode(value),
    whenSent: new Promise<void>((resolve) => (onSent = resolve)),
  }
  send(cluster, host, request, ({ status, body }) => {
    result.body = String(body)
    result.status = status
    onSent()
  })
  return result
}

interface Socket {
  process: SimProcess | null
  source: HttpSource | null
  unread: string
  isEnded: boolean
  onClose: () => void
}

export class SimPage extends EventLog {
  readonly query: string
  /** False is like TLS. */
  sharesBytes = true
  readonly #cluster: SimCluster
  #socket: Socket | null = null

  constructor(cluster: SimCluster, query: string) {
    super()
    this.#cluster = cluster
    this.query = query
  }

  get isConnected(): boolean {
    return this.#socket?.process?.isAlive === true && !this.#socket.isEnded
  }

  get unreadBytes(): number {
    return this.#socket?.unread.length ?? 0
  }

  connect(host: Host): this {
    this.disconnect()
    const socket: Socket = {
      process: null,
      source: null,
      unread: '',
      isEnded: false,
      onClose: () => undefined,
    }
    const request = {
      ...{ method: 'GET', path: '/events', query: this.query },
      headers: new Map([['last-event-id', this.id]]),
      whenSent: new Promise<void>((resolve) => (socket.onClose = resolve)),
    }
    const end = (): void => close(socket)
    const write = (bytes: Uint8Array): boolean =>
      (socket.unread += new TextDecoder().decode(bytes)).length < WINDOW_BYTES
    this.#socket = socket
    socket.process = send(this.#cluster, host, request, ({ status, body, stream }) => {
      if (status !== 200) throw new Error(`HG1: EventSource would stop: ${String(body)}`)
      socket.unread = String(body)
      if (stream === undefined) end()
      else if (!socket.isEnded)
        socket.source = stream({ sharesBytes: this.sharesBytes, write, end, abort: end })
    })
    return this
  }

  read(bytes = Infinity): this {
    const socket = this.#socket
    if (socket === null || socket.unread === '') return this
    this.push(socket.unread.slice(0, bytes))
    socket.unread = socket.unread.slice(bytes)
    if (socket.unread === '') socket.process?.schedule(0.2, 'http drain', () => socket.source?.onDrain())
    return this
  }

  disconnect(): void {
    if (this.#socket !== null) close(this.#socket)
    this.#socket = null
    this.dropIncomplete()
  }
}

function close(socket: Socket): void {
  if (socket.isEnded) return
  socket.isEnded = true
  socket.process?.schedule(0.2, 'http close', () => {
    socket.source?.onClose()
    socket.onClose()
  })
}
