/**
 * A loopback proxy in front of an S3 server that injects faults. It keeps the Host header, so signatures stay valid.
 *
 * The seed fixes the sequence of faults; which request gets which depends on the order in which they arrive.
 */
import { once } from 'node:events'
import {
  Agent,
  createServer,
  request as httpRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type ServerResponse,
} from 'node:http'
import type { AddressInfo } from 'node:net'
import { Prng } from '../../src/env/sim/prng.ts'

/**
 * - `error`: 503 SlowDown, without effect.
 * - `stall`: no response, and no effect.
 * - `stallBody`, `cut`: takes effect; after half of the response's body nothing follows, or the connection closes. A response
 *   without a body is withheld entirely.
 * - `reset`: the connection closes, without effect.
 * - `corrupt`: the first byte of the request's body is inverted.
 */
export type S3Fault = 'error' | 'stall' | 'stallBody' | 'cut' | 'reset' | 'corrupt'

/** The probability of each fault for a request, 0 to 1. */
export type S3FaultRates = Partial<Record<S3Fault, number>>

export interface S3Reply {
  readonly status: number
  /** Makes the body an S3 error document. */
  readonly code?: string
  readonly body?: string
  readonly headers?: Readonly<Record<string, string>>
}

export interface ProxiedRequest {
  readonly method: string
  /** With the query. */
  readonly path: string
  readonly headers: IncomingHttpHeaders
}

const FAULTS: readonly S3Fault[] = ['error', 'stall', 'stallBody', 'cut', 'reset', 'corrupt']

export class S3FaultProxy {
  readonly counters = { connections: 0, requests: 0, faults: 0 }
  /** Sees every request outside an outage, and may decide its fate ahead of the rates. */
  intercept: ((request: ProxiedRequest) => S3Fault | S3Reply | undefined) | null = null
  readonly #target: URL
  readonly #random: Prng
  readonly #agent = new Agent({ keepAlive: true })
  readonly #server = createServer({ requestTimeout: 0 }, (request, response) =>
    this.#serve(request, response),
  )
  #rates: S3FaultRates = {}
  #script: (S3Fault | S3Reply)[] = []
  #isDown = false

  /** @param target - The endpoint of a server on 127.0.0.1. */
  static async start(target: string, seed: number | string = 1): Promise<S3FaultProxy> {
    const proxy = new S3FaultProxy(new URL(target), seed)
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening')
    return proxy
  }

  private constructor(target: URL, seed: number | string) {
    if (target.hostname !== '127.0.0.1') throw new Error(`Cannot proxy ${target.origin}: it is not 127.0.0.1`)
    this.#target = target
    this.#random = new Prng(seed, 's3 faults')
    this.#server.on('connection', () => this.counters.connections++)
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** Replaces all rates. */
  setFaults(rates: S3FaultRates): void {
    this.#rates = rates
  }

  /** Gives one fate to each of the next requests. */
  failNext(...fates: (S3Fault | S3Reply)[]): void {
    this.#script.push(...fates)
  }

  /** An outage closes all connections and resets every request. The port stays ours. */
  setOutage(isDown: boolean): void {
    this.#isDown = isDown
    if (isDown) this.#server.closeAllConnections()
  }

  /** Ends all faults. Stalled requests stay stalled. */
  heal(): void {
    this.#rates = {}
    this.#script = []
    this.#isDown = false
    this.intercept = null
  }

  async close(): Promise<void> {
    const closed = once(this.#server.close(), 'close')
    this.#server.closeAllConnections()
    this.#agent.destroy()
    await closed
  }

  #serve(request: IncomingMessage, response: ServerResponse): void {
    this.counters.requests++
    const fate = this.#decide({ method: request.method!, path: request.url!, headers: request.headers })
    if (fate !== undefined) this.counters.faults++
    if (fate === 'reset') request.socket.destroy()
    else if (fate === 'stall') request.resume()
    else if (fate === 'error') reply(request, response, { status: 503, code: 'SlowDown' })
    else if (typeof fate === 'object') reply(request, response, fate)
    else this.#forward(request, response, fate)
  }

  #decide(request: ProxiedRequest): S3Fault | S3Reply | undefined {
    if (this.#isDown) return 'reset'
    const chosen = this.intercept?.(request) ?? this.#script.shift()
    if (chosen !== undefined) return chosen
    let draw = this.#random.between(0, 1)
    return FAULTS.find((fault) => (draw -= this.#rates[fault] ?? 0) < 0)
  }

  #forward(request: IncomingMessage, response: ServerResponse, fault: S3Fault | undefined): void {
    const { method, url: path, headers } = request
    const { hostname, port } = this.#target
    const upstream = httpRequest({ hostname, port, method, path, headers, agent: this.#agent })
    let isAnswered = false
    upstream.on('error', () => isAnswered || response.destroy())
    response.on('close', () => (response.writableFinished && upstream.writableFinished) || upstream.destroy())
    upstream.on('response', (answer) => {
      isAnswered = true
      answer.on('error', () => response.destroy())
      response.writeHead(answer.statusCode!, answer.headers)
      if (fault !== 'cut' && fault !== 'stallBody') {
        answer.pipe(response)
        return
      }
      const pieces: Buffer[] = []
      answer.on('data', (piece: Buffer) => pieces.push(piece))
      answer.on('end', () => {
        const body = Buffer.concat(pieces)
        const end = (): unknown => fault === 'cut' && response.destroy()
        if (body.length === 0) end()
        else response.write(body.subarray(0, body.length >>> 1), end)
      })
    })
    if (fault === 'corrupt') request.once('data', (piece: Buffer) => (piece[0] = piece[0]! ^ 0xff))
    request.pipe(upstream)
  }
}

function reply(request: IncomingMessage, response: ServerResponse, answer: S3Reply): void {
  const { status, code, headers } = answer
  const body =
    code === undefined ? answer.body : `<Error><Code>${code}</Code><Message>Injected</Message></Error>`
  request.resume().on('end', () => response.writeHead(status, headers).end(body))
}
