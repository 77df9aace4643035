/** The two steps that apply `ClientLimits` to a request: before anything else uses it, and after its authorization. */
import { sleep } from '../../base/wait.ts'
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { countItems } from '../../protocol/schema/request-cost.ts'
import type { WaitingAccount } from '../../rpc/server-channel.ts'
import type { Served } from './rule.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import type { ClientLimits } from '../limits/client-limits.ts'
import { busy, reject, requestTooLarge } from './rejections.ts'
import { UNSENT_RETRY_MS } from '../limits/unsent-responses.ts'
import type { ServedApi } from './api-table.ts'

/** An array item: as decoded, as its result, and what lies between. */
const ITEM_BYTES = 512
/** A request without its items. */
const REQUEST_BYTES = 1024
/** The frame, its text as UTF-16, and a copy of that. */
const BYTES_PER_FRAME_BYTE = 4
/** A lighter request is served even beyond the share, one at a time, so that heartbeats and commits continue. */
const LIGHT_REQUEST_BYTES = 16 * 1024
/** The pause of a connection whose user is close to a limit, or that would retry a rejected request at once. */
const BACKOFF_MS = 20
/** Long polls wait only within this part of a share, which leaves the rest to the user's other requests. */
const WAITING_FRACTION = 0.9
/** A poll that does not wait holds its memory only while it reads, and may exceed the share up to this factor. */
const POLL_FACTOR = 1.25
/** A poll that may not wait pauses its connection instead, for at most the default `fetch.max.wait.ms` of Kafka's clients. */
const POLL_PAUSE_MS_MAX = 500

/** Null if the connection is closed instead. */
type Rejection = ResponseInputOf<ClientApiName> | null

/** Charges a restricted user's request while it is in progress, and delays it while the user has unread responses. */
export function admitRequest<Result>(
  services: BrokerServices,
  api: ServedApi,
  request: RequestOf<ClientApiName>,
  context: RequestContext,
  serve: () => Result | Promise<Result>,
): Result | Rejection | Promise<Result | Rejection> {
  const { clock, limits } = services
  const user = limits.userOf(context)
  if (user === null) return serve()
  const bytes = weigh(services, api, request, context)
  const usedBytes = limits.requests.usedBy(user) + bytes
  const shareBytes = limits.requests.shareOf(user)
  const isHeavy = bytes > LIGHT_REQUEST_BYTES
  const isShortPoll =
    (api.name === 'Fetch' || api.name === 'ShareFetch') &&
    isHeavy &&
    bytes <= limits.requests.largestShare &&
    usedBytes > shareBytes * WAITING_FRACTION &&
    usedBytes <= shareBytes * POLL_FACTOR
  if (isShortPoll) {
    const poll = request as { maxWaitMs: number }
    context.connection.mute(clock, Math.min(Math.max(BACKOFF_MS, poll.maxWaitMs), POLL_PAUSE_MS_MAX))
    poll.maxWaitMs = 0
  } else if (usedBytes > shareBytes && isHeavy) {
    const limit = `the user's requests would take ${usedBytes} bytes, and its share of memory.in.flight.max.bytes is ${shareBytes}`
    context.connection.mute(clock, BACKOFF_MS)
    const failure = bytes > limits.requests.largestShare ? requestTooLarge(api.name, limit) : busy(api, limit)
    return reject(services, api.name, request, context, failure)
  }
  // Pipelined requests must start in order, so only the ones after this one can be delayed.
  const isPipelined = api.pipelining !== 'none'
  if (isPipelined && usedBytes > shareBytes / 2) context.connection.mute(clock, BACKOFF_MS)
  const result = isPipelined ? serve() : whenDue(services, api, request, user, context, serve)
  if (result instanceof Promise) {
    const release = (): void => limits.requests.add(user, -bytes)
    limits.requests.add(user, bytes)
    result.then(release, release)
  }
  return result
}

/** Charges a user for the requests that wait behind others of their connection. */
export function waitingAccount({ requests }: ClientLimits, user: string): WaitingAccount {
  return {
    user,
    take(bytes) {
      if (bytes > LIGHT_REQUEST_BYTES && requests.usedBy(user) + bytes > requests.shareOf(user))
        return "Cannot queue the request: the user's requests exceed its share of memory.in.flight.max.bytes"
      requests.add(user, bytes)
      return null
    },
    release: (bytes) => requests.add(user, -bytes),
  }
}

/** Calls the handler unless the client may keep no more state, and charges it for the state that the request leaves. */
export function admitState(
  services: BrokerServices,
  api: ServedApi,
  request: RequestOf<ClientApiName>,
  context: RequestContext,
): Served<ClientApiName> {
  const { retains, handle } = api
  if (retains === undefined) return handle(services, request, context)
  const { clock, limits } = services
  const user = limits.userOf(context)
  const items = retains.items(request, services)
  for (const { kind, key, addsPart } of items) {
    const limit = limits.state.findLimit(user, kind, key, addsPart)
    if (limit === null) continue
    limits.report(api.name, context, limit)
    context.connection.mute(clock, BACKOFF_MS)
    return retains.reject(request, limit, context.apiVersion)
  }
  const charge = (): void => {
    for (const { kind, key } of items) limits.state.charge(user, kind, key)
  }
  const served = handle(services, request, context)
  // Most handlers change the state at once and then wait, perhaps for minutes.
  charge()
  if (served instanceof Promise) served.then(charge, charge)
  return served
}

function weigh(
  services: BrokerServices,
  api: ServedApi,
  request: RequestOf<ClientApiName>,
  { requestBytes }: RequestContext,
): number {
  // Records count against queued.max.request.bytes.
  const frameBytes = api.name === 'Produce' ? 0 : requestBytes * BYTES_PER_FRAME_BYTE
  const { requestShape, workBytes, itemBytes = ITEM_BYTES } = api
  return (
    REQUEST_BYTES +
    frameBytes +
    countItems(requestShape, request) * itemBytes +
    (workBytes?.(request, services) ?? 0)
  )
}

function whenDue<Result>(
  services: BrokerServices,
  api: ServedApi,
  request: RequestOf<ClientApiName>,
  user: string,
  context: RequestContext,
  serve: () => Result | Promise<Result>,
): Result | Promise<Result | Rejection> {
  const { clock, config, limits } = services
  const mustWait = (): boolean => api.response !== 'fixed' && limits.unsent.isFull(user)
  if (!mustWait()) return serve()
  const deadlineMs = clock.monotonicMs() + config.sendStallMs
  const wait = async (): Promise<Result | Rejection> => {
    for (;;) {
      await sleep(clock, UNSENT_RETRY_MS)
      if (context.connection.isEnding && !context.isForwarded) return null
      if (!mustWait()) return serve()
      if (clock.monotonicMs() < deadlineMs) continue
      const limit = "the user's unread responses exceed its share of memory.in.flight.max.bytes"
      return reject(services, api.name, request, context, busy(api, limit))
    }
  }
  return wait()
}
