/** The checks of `ClientLimits` that `serve-request.ts` applies to a request: its memory, and the state that it leaves behind. */
import type { ClientApiName, RequestOf } from '../../protocol/apis.ts'
import type { RequestFailure } from '../../protocol/error-response.ts'
import { countItems } from '../../protocol/schema/request-cost.ts'
import type { WaitingAccount } from '../../rpc/server-channel.ts'
import type { ClientLimits } from '../limits/client-limits.ts'
import type { RetainedItem } from './api-limits.ts'
import { busy, requestTooLarge } from './rejections.ts'
import type { Served } from './rule.ts'
import type { ClientCall } from './serve-request.ts'

/** The memory of one array item of a request: the decoded item, its result, and the temporary objects in between. */
const ITEM_BYTES = 512
/** The memory of a request without its array items. */
const REQUEST_BYTES = 1024
/** The memory for each byte of a request's frame: the byte itself, its text as UTF-16, and a copy. */
const BYTES_PER_FRAME_BYTE = 4
/** A request of at most this size is served even beyond its user's share of the memory budget, so that heartbeats and commits continue. */
const LIGHT_REQUEST_BYTES = 16 * 1024
/** How long a connection is muted if its user is close to a limit, or if the client would retry a rejected request at once. */
const BACKOFF_MS = 20
/** A fetch above `LIGHT_REQUEST_BYTES` may wait for records only while its user is below this fraction of its share of the memory budget. */
const WAITING_FRACTION = 0.9
/**
 * A fetch that does not wait for records holds memory only while it reads, so it may exceed its user's share of the memory budget
 * by up to this factor.
 */
const POLL_FACTOR = 1.25
/** If a fetch may not wait, its connection is muted instead, for at most the default `fetch.max.wait.ms` of Kafka's clients. */
const POLL_PAUSE_MS_MAX = 500

/** Estimates the memory that a request takes while it is in progress, in bytes. */
export function estimateMemory({ services, api, body, context }: ClientCall): number {
  const { requestShape, workBytes, itemBytes = ITEM_BYTES } = api
  const frameBytes = api.isFrameExemptFromShare ? 0 : context.requestBytes * BYTES_PER_FRAME_BYTE
  return (
    REQUEST_BYTES +
    frameBytes +
    countItems(requestShape, body) * itemBytes +
    (workBytes?.(body, services) ?? 0)
  )
}

/**
 * Checks a request of `bytes` against its user's share of memory. Close to the limit, it mutes the connection, and changes a fetch so
 * that the fetch does not wait for records.
 *
 * @returns Why the request must be rejected, or null.
 */
export function admitToMemory(
  { services: { clock, limits }, api, body, context }: ClientCall,
  user: string,
  bytes: number,
): RequestFailure | null {
  const usedBytes = limits.requests.usedBy(user) + bytes
  const shareBytes = limits.requests.shareOf(user)
  const isHeavy = bytes > LIGHT_REQUEST_BYTES
  const isShortPoll =
    api.response === 'records' &&
    isHeavy &&
    bytes <= limits.requests.largestShare &&
    usedBytes > shareBytes * WAITING_FRACTION &&
    usedBytes <= shareBytes * POLL_FACTOR
  if (isShortPoll) {
    const poll = body as RequestOf<'Fetch' | 'ShareFetch'>
    context.connection.mute(clock, Math.min(Math.max(BACKOFF_MS, poll.maxWaitMs), POLL_PAUSE_MS_MAX))
    poll.maxWaitMs = 0
  } else if (usedBytes > shareBytes && isHeavy) {
    const limit = `the user's requests would take ${usedBytes} bytes, and its share of memory.in.flight.max.bytes is ${shareBytes}`
    context.connection.mute(clock, BACKOFF_MS)
    return bytes > limits.requests.largestShare ? requestTooLarge(api.name, limit) : busy(api, limit)
  }
  // Mute the connection if the user has used over half of its memory share. This delays only later requests: a pipelined request
  // cannot itself be delayed, because such requests must start in order.
  if (api.pipelining !== 'none' && usedBytes > shareBytes / 2) context.connection.mute(clock, BACKOFF_MS)
  return null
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

/**
 * Checks whether creating or growing `items` would exceed a memory limit on retained state. If so, logs the limit and mutes the
 * connection.
 * @returns The exceeded limit, or null.
 */
export function findStateLimit(
  { services: { clock, limits }, api, context }: ClientCall,
  items: readonly RetainedItem[],
): string | null {
  const user = limits.userOf(context)
  for (const { kind, key, addsPart } of items) {
    const limit = limits.state.findLimit(user, kind, key, addsPart)
    if (limit === null) continue
    limits.report(api.name, context, limit)
    context.connection.mute(clock, BACKOFF_MS)
    return limit
  }
  return null
}

/** Charges the user for the state of `items`, both now and when the handler ends. */
export function chargeState(
  { services: { limits }, context }: ClientCall,
  items: readonly RetainedItem[],
  served: Served<ClientApiName>,
): void {
  const user = limits.userOf(context)
  const charge = (): void => {
    for (const { kind, key } of items) limits.state.charge(user, kind, key)
  }
  // Charge now and again at the end, because most handlers change the state at once and then wait, perhaps for minutes.
  charge()
  if (served instanceof Promise) served.then(charge, charge)
}
