/**
 * The plain HTTP routes on the broker's port: `/healthz` (the process works), `/readyz` (it serves every
 * partition it should), `/syncz` (it is also in every ISR, and the quorum lists it with its current data directory), and
 * `/metrics`. Services have route tables of their own. Probes need no credentials; metrics and the reasons for not being ready name
 * topics and groups, and need DESCRIBE on the cluster.
 */
import type { HttpRequest, HttpResponse } from '../../env/index.ts'
import { RouteTable, type Route } from '../route-table.ts'

export type HttpAccess = 'allowed' | 'denied' | 'unauthenticated' | 'starting'

export interface HealthSources {
  /** Why the broker is not ready, one sentence each; empty when it is. */
  readonly unreadiness: () => readonly string[]
  /** Describes the broker's replicas that are outside the ISR. Null if there are none. */
  readonly replicasBehind: () => string | null
  /** Explains why the node's quorum vote has not yet been moved to its new data directory. Null if no such move is pending. */
  readonly awaitedVote?: () => string | null
  readonly metrics: () => string | Promise<string>
  /**
   * Charges a large response to the client's budget until it has been sent. Returns false if the client must first read its
   * earlier responses.
   */
  readonly holdResponse?: (bytes: number) => boolean
  /** Whether the client may describe the cluster. */
  readonly access: () => HttpAccess
}

const PLAIN_TEXT = { 'content-type': 'text/plain; charset=utf-8' }

const REJECTIONS: Readonly<Record<Exclude<HttpAccess, 'allowed'>, HttpResponse>> = {
  unauthenticated: {
    status: 401,
    headers: { ...PLAIN_TEXT, 'www-authenticate': 'Basic realm="millrace", charset="UTF-8"' },
    body: 'Cannot serve metrics: valid credentials are required\n',
  },
  denied: {
    status: 403,
    headers: PLAIN_TEXT,
    body: 'Cannot serve metrics: DESCRIBE on the cluster is required\n',
  },
  starting: {
    status: 503,
    headers: PLAIN_TEXT,
    body: 'Cannot serve metrics: the broker has not loaded its ACLs yet\n',
  },
}

type Handle = (sources: HealthSources) => HttpResponse | Promise<HttpResponse>

const ROUTES = new RouteTable<Route<'anyone' | 'describes-cluster', Handle>>([
  {
    method: 'GET',
    path: '/healthz',
    authorize: 'anyone',
    handle: () => ({ status: 200, headers: PLAIN_TEXT, body: 'ok\n' }),
  },
  {
    method: 'GET',
    path: '/readyz',
    authorize: 'anyone',
    handle: (sources) => probeResponse('ready', sources.unreadiness(), sources),
  },
  {
    method: 'GET',
    path: '/syncz',
    authorize: 'anyone',
    handle(sources) {
      const behind = [sources.replicasBehind(), sources.awaitedVote?.() ?? null]
      return probeResponse(
        'in sync',
        [...sources.unreadiness(), ...behind.filter((reason) => reason !== null)],
        sources,
      )
    },
  },
  {
    method: 'GET',
    path: '/metrics',
    authorize: 'describes-cluster',
    handle(sources) {
      const text = sources.metrics()
      return typeof text === 'string'
        ? metricsResponse(text, sources)
        : text.then((body) => metricsResponse(body, sources))
    },
  },
])

export function answerHttp(
  request: HttpRequest,
  sources: HealthSources,
): HttpResponse | Promise<HttpResponse> {
  if (request.method !== 'GET' && request.method !== 'HEAD')
    return {
      status: 405,
      headers: { ...PLAIN_TEXT, allow: 'GET, HEAD' },
      body: 'Only GET and HEAD are supported\n',
    }
  const match = ROUTES.match(request.method, request.path)
  if (match.kind === 'missing')
    return {
      status: 404,
      headers: PLAIN_TEXT,
      body: 'This is a Millrace broker: see /healthz, /readyz and /metrics, or connect a Kafka client over TCP or WebSocket\n',
    }
  const access = match.route.authorize === 'anyone' ? 'allowed' : sources.access()
  return access === 'allowed' ? match.route.handle(sources) : REJECTIONS[access]
}

function probeResponse(state: string, reasons: readonly string[], sources: HealthSources): HttpResponse {
  if (reasons.length === 0) return { status: 200, headers: PLAIN_TEXT, body: `${state}\n` }
  const text = sources.access() === 'allowed' ? reasons.join('\n') : `not ${state}`
  return { status: 503, headers: PLAIN_TEXT, body: `${text}\n` }
}

function metricsResponse(body: string, { holdResponse }: HealthSources): HttpResponse {
  if (holdResponse?.(body.length) === false)
    return {
      status: 429,
      headers: { ...PLAIN_TEXT, 'retry-after': '1' },
      body: "Cannot serve metrics: the user's unread responses exceed its share of memory.in.flight.max.bytes. Read them, and retry\n",
    }
  return { status: 200, headers: { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' }, body }
}
