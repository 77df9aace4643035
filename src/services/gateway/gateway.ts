/**
 * The gateway of a running broker. It authenticates each HTTP request, and passes it to `HttpProducer` or
 * `EventStreams`.
 *
 * A visitor is a client that may be an end user. These clients are visitors:
 * - every client of an event stream;
 * - a client that POSTs from a browser;
 * - a client that POSTs with a scoped token (a token that limits its holder's permissions).
 *
 * Visitors count against the listener's connection limits. Some connections are reserved for other clients, so visitors
 * cannot lock those clients out.
 */
import { labelsOf, type MetricFamily } from '../../base/metric-family.ts'
import { within } from '../../base/wait.ts'
import { EARLIEST, LATEST } from '../../broker/calls/leader-offsets.ts'
import type { HttpGate } from '../../broker/network/http-gate.ts'
import type { HttpRequest, HttpResponse, Random } from '../../env/index.ts'
import { findTopicNameProblem } from '../../metadata/topic-name.ts'
import { STREAM_KEYS_MAX } from '../../security/token-format.ts'
import { CLIENT_ID, type BrokerAccess } from './broker-access.ts'
import { parseEventId } from './event-id.ts'
import type { Subscriber } from './event-stream.ts'
import { EventStreams, type Selection } from './event-streams.ts'
import { badRequest, GatewayError, unavailable } from './gateway-error.ts'
import { isFromBrowser } from './handshake.ts'
import { HttpProducer } from './http-producer.ts'
import { checkListed } from './listed-topics.ts'
import type { Reply } from './produce-outcome.ts'
import { parseQuery, parseTime } from './request-input.ts'

const TOPICS_MAX = 64
/** How long a stopping broker waits for the writes in progress. */
const DRAIN_MS = 3000

export class Gateway {
  readonly streams: EventStreams
  readonly #broker: BrokerAccess
  readonly #producer: HttpProducer
  /** One promise for each POST in progress. It resolves when the response has been sent. */
  readonly #writes = new Set<Promise<void>>()
  readonly #countByStatus = new Map([[200, 0]])
  #isStopping = false

  constructor(broker: BrokerAccess, random: Random, onDefect: (error: Error) => void) {
    this.#broker = broker
    this.#producer = new HttpProducer(broker, random)
    this.streams = new EventStreams(broker, onDefect)
  }

  /**
   * Handles a POST: authenticates the client, and writes the body's records to the topic.
   *
   * @throws {GatewayError} If the request is rejected.
   */
  async produce(
    request: HttpRequest,
    gate: HttpGate,
    topic: string,
    partition: string | undefined,
  ): Promise<Reply & { readonly keepsAlive: boolean }> {
    const whenSent = request.whenSent!
    this.#writes.add(whenSent)
    void whenSent.then(() => this.#writes.delete(whenSent))
    checkTopic(topic)
    const caller = await this.#logIn(request, gate, request.headers.get('authorization'), false)
    checkListed(this.#broker.services.config, gate, 'post', topic)
    const isVisitor = caller.principal.scope !== undefined || isFromBrowser(request)
    if (isVisitor) admitVisitor(request, caller)
    const reply = await this.#producer.produce(request, caller, topic, partition)
    return { ...reply, keepsAlive: !isVisitor && !this.#isStopping }
  }

  /**
   * Handles a GET: authenticates the client, and prepares its event stream.
   *
   * @param topic - The topic in the URL's path, if the path has one.
   * @throws {GatewayError} If the request is rejected.
   */
  async follow(
    request: HttpRequest,
    gate: HttpGate,
    topic: string | undefined,
  ): Promise<NonNullable<HttpResponse['stream']>> {
    const query = parseQuery(request.query ?? '', ['from', 'token'], ['topic', 'key', 'lastEventId'])
    const selection = parseSelection(request, query, topic)
    const token = query.get('token')
    const authorization = token === null ? request.headers.get('authorization') : `Bearer ${token}`
    // Reject a token on a listener without SASL, because that listener cannot apply it. A token can limit a page to one
    // user's record keys. If the token were silently ignored, the page would get every user's records.
    if (!gate.usesSasl && isBearer(authorization))
      throw badRequest(
        'this listener has no SASL, so it cannot check or apply a token. Use a SASL listener, as with --secure, or send no token',
      )
    const subscriber = await this.#logIn(request, gate, authorization, true)
    for (const name of selection.topics) checkListed(this.#broker.services.config, gate, 'stream', name)
    const { scope } = subscriber.principal
    // A token in the URL must be read-only, because proxies write URLs to their logs.
    if (token !== null && scope?.operations.every((name) => name === 'READ' || name === 'DESCRIBE') !== true)
      throw new GatewayError(
        40302,
        'Cannot open the stream: a token in the URL must be scoped and read-only. Use the Authorization header',
      )
    const keys = selection.keys ?? scope?.keys ?? null
    if (keys?.some((key) => scope?.keys?.includes(key) === false) === true) {
      this.#broker.services.authorizer
        .accessOf(subscriber, 'GET /events')
        ?.auditDenial('READ', 'TOPIC', selection.topics[0]!)
      throw new GatewayError(40301, 'Cannot open the stream: the token does not list every requested key')
    }
    admitVisitor(request, subscriber)
    return this.streams.prepare(subscriber, { ...selection, keys })
  }

  countResponse(status: number): void {
    this.#countByStatus.set(status, (this.#countByStatus.get(status) ?? 0) + 1)
  }

  metrics(): MetricFamily[] {
    const samples = [...this.#countByStatus].map(([status, value]) => ({
      labels: labelsOf({ status }),
      value,
    }))
    const help = 'Requests to the HTTP gateway. A stream that is told to retry counts as 503.'
    return [
      { name: 'millrace_gateway_requests_total', type: 'counter', help, samples },
      ...this.streams.metrics(),
    ]
  }

  stop(): void {
    this.#isStopping = true
    this.streams.close()
  }

  async whenDrained(): Promise<void> {
    await within(this.#broker.services.clock, DRAIN_MS, Promise.all(this.#writes))
  }

  /**
   * Authenticates the client of a request.
   *
   * @param enforcesKeys - A token can limit its holder to records with certain keys. Pass true for an event
   *   stream, which applies that limit. Pass false for a POST, so that such a token is rejected.
   */
  async #logIn(
    request: HttpRequest,
    gate: HttpGate,
    authorization: string | undefined,
    enforcesKeys: boolean,
  ): Promise<Subscriber> {
    // A browser must use a bearer token. Browsers add a remembered password to requests automatically, so a
    // malicious page could act as the user. They never add a token automatically.
    if (gate.usesSasl && isFromBrowser(request) && !isBearer(authorization))
      throw new GatewayError(40101, 'Cannot log in: a web page needs a token')
    const login = await gate.logIn(authorization, enforcesKeys)
    if (login === 'unavailable') throw unavailable('the credentials cannot be checked at the moment')
    if (login === null)
      throw new GatewayError(
        40101,
        `Cannot log in: the credentials are missing, invalid or expired${enforcesKeys ? '' : ', or the token is limited to keys'}`,
      )
    if (this.#isStopping) throw unavailable('the broker is stopping')
    return {
      principal: login.principal,
      clientHost: `/${gate.address}`,
      clientId: CLIENT_ID,
      listenerName: gate.listenerName,
      login,
      gate,
    }
  }
}

function isBearer(authorization = ''): boolean {
  return /^bearer /i.test(authorization)
}

/**
 * Counts the connection against the listener's limits for visitors (see the file header and
 * docs/reference/limits.md). Throws if a limit is reached.
 */
function admitVisitor(request: HttpRequest, { gate, principal }: Subscriber): void {
  const limit = gate.admitVisitor(principal, request.whenSent!)
  if (limit !== null) throw unavailable(`${limit} is reached`)
}

function parseSelection(
  { headers }: HttpRequest,
  query: URLSearchParams,
  topic: string | undefined,
): Selection {
  const topics = [...new Set(query.getAll('topic').concat(topic ?? []))].sort()
  if (topics.length === 0 || topics.length > TOPICS_MAX)
    throw badRequest(`a stream needs 1 to ${TOPICS_MAX} topics, as in /events?topic=a&topic=b`)
  topics.forEach(checkTopic)
  const keys = query.getAll('key')
  if (keys.length > STREAM_KEYS_MAX) throw badRequest(`a stream can have at most ${STREAM_KEYS_MAX} keys`)
  const start = query.get('from') ?? 'now'
  const time =
    start === 'now' ? LATEST : start === 'beginning' ? EARLIEST : parseTime('from', start, 'beginning, now, ')
  // Find the newest event ID that the client has sent, and resume from it. The Last-Event-ID header comes first,
  // because EventSource updates that header on each reconnection but never changes the URL. Without the header, use the
  // last `lastEventId` parameter, because some polyfills append a new one on each reconnection.
  const id = headers.get('last-event-id') ?? query.getAll('lastEventId').at(-1) ?? ''
  return { topics, keys: keys.length === 0 ? null : keys, from: id === '' ? time : parseEventId(id, topics) }
}

function checkTopic(name: string): void {
  const problem = findTopicNameProblem(name)
  if (problem !== null) throw badRequest(`a topic name is invalid: ${problem}`)
}
