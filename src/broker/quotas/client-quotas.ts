/**
 * Enforces client quotas. A request is charged on the broker that handles it, whichever way it arrived (docs/development/faults.md X31).
 * A client over its quota gets its response at once, with `throttle_time_ms`, and its connection is muted for that long
 * (KIP-219), or until the quota is raised or removed.
 */
import { isBytes } from '../../bytes/is-bytes.ts'
import type { Clock } from '../../env/index.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { apis, type ClientApiName, type ResponseInputOf } from '../../protocol/apis.ts'
import { errorResponse } from '../../protocol/error-response.ts'
import type { Shape } from '../../protocol/schema/fields.ts'
import { hasVersion } from '../../protocol/schema/versions.ts'
import { findQuota, MUTATION_RATE, type QuotaKey } from '../../security/quota.ts'
import { RateAccounts, type Rate } from '../../security/rate-accounts.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { ServerChannel } from '../../rpc/server-channel.ts'
import type { Principal } from '../../security/principal.ts'

/**
 * The quota that an API is charged to. Every value except `none` also charges the request time. `looked-up-bytes` is the fetch quota,
 * for a response that has parts of records in its byte fields.
 */
export type ApiQuota =
  'none' | 'request-time' | 'produced-bytes' | 'fetched-bytes' | 'looked-up-bytes' | 'mutations'

type Response = ResponseInputOf<ClientApiName> | null

/** One percent of the event loop, in ms per second. */
const MS_PER_PERCENT = 10
/** A flat charge for the work outside the handler: reading, decoding, encoding and sending. */
const REQUEST_OVERHEAD_MS = 0.05
/**
 * The longest name of a quota account. A client ID can have 32,767 bytes, so a user's IDs that would exceed this length share one
 * account.
 */
const ACCOUNT_LENGTH_MAX = 512
/** The value of `answerBytesMax` that allows no records, not even one batch. */
const NO_RECORDS = -1
const OVER_FETCH_QUOTA = {
  error: 'THROTTLING_QUOTA_EXCEEDED',
  message: 'the client is over its fetch quota',
} as const
const RATE_KINDS = ['produce', 'fetch', 'time', 'mutations'] as const

/** The part of a request's context that quotas use. */
interface MeteredRequest {
  readonly principal: Principal
  readonly clientId: string | null
  readonly apiVersion: number
  readonly requestBytes: number
  readonly answerBytesMax: number
  readonly connection: Pick<ServerChannel, 'mute'>
  readonly channel: object
}

/** The rates of a client, and the inputs from which they were derived. */
interface ClientRates {
  readonly quotas: ClusterImage['quotas']
  readonly user: string
  readonly clientId: string | null
  readonly produce: Rate | null
  readonly fetch: Rate | null
  readonly time: Rate | null
  readonly mutations: Rate | null
}

/** The part of a fetch quota that job lookups may take, so that they leave some to a consumer of the same client. */
const LOOKUP_SHARE = 0.8

export class ClientQuotas {
  readonly #clock: Clock
  readonly #image: () => ClusterImage
  readonly #windowMs: number
  readonly #accounts: RateAccounts
  readonly #mutationAccounts: RateAccounts
  /** The mutation quota's delay for the request in progress on each channel. There is only one, because such requests are not pipelined. */
  readonly #mutationDelaysMs = new WeakMap<object, number>()
  readonly #ratesByChannel = new WeakMap<object, ClientRates>()

  constructor(clock: Clock, config: BrokerConfig, image: () => ClusterImage) {
    this.#clock = clock
    this.#image = image
    this.#mutationAccounts = new RateAccounts(
      clock,
      config.mutationWindowCount * config.mutationWindowSeconds,
    )
    this.#windowMs = config.quotaWindowSeconds * 1000
    this.#accounts = new RateAccounts(
      clock,
      Math.max(1, config.quotaWindowCount - 1) * config.quotaWindowSeconds,
    )
  }

  /** Calls `handle` synchronously, and charges the client for the request. */
  meter<Context extends MeteredRequest>(
    { name: api, quota }: { readonly name: ClientApiName; readonly quota?: ApiQuota },
    context: Context,
    handle: (context: Context) => Response | Promise<Response>,
  ): Response | Promise<Response> {
    const rates = this.#ratesOf(context)
    const produce = quota === 'produced-bytes' ? rates.produce : null
    const fetch = quota === 'fetched-bytes' ? rates.fetch : null
    const lookup = quota === 'looked-up-bytes' ? rates.fetch : null
    const time = quota === 'none' ? null : rates.time
    const mutates = quota === 'mutations' && rates.mutations !== null
    if (produce === null && fetch === null && lookup === null && time === null && !mutates)
      return handle(context)

    if (mutates) this.#mutationDelaysMs.delete(context.channel)
    const startMs = this.#clock.monotonicMs()
    const served = handle(fetch === null ? context : this.#limitFetch(context, fetch))
    const chargedMs = this.#clock.monotonicMs()
    const requestDelayMs = Math.max(
      this.#charge(produce, context.requestBytes),
      Math.min(this.#charge(time, chargedMs - startMs + REQUEST_OVERHEAD_MS), this.#windowMs),
    )
    // Mute the connection before the response is ready, because pipelined requests do not wait for that response.
    if (requestDelayMs > 0) {
      const excessBytes = (this.#charge(produce, 0) * (produce?.perSecond ?? 0)) / 1000
      context.connection.mute(this.#clock, requestDelayMs, this.#reliefFrom(rates), excessBytes)
    }

    const finish = (handled: Response): Response => {
      const isRejected = lookup !== null && !this.#admitLookup(lookup, byteFieldsSize(handled))
      const response = isRejected ? errorResponse(api, context.apiVersion, null, OVER_FETCH_QUOTA) : handled
      const fetchDelayMs =
        fetch === null
          ? 0
          : this.#charge(fetch, fetchedBytes(response as ResponseInputOf<'Fetch' | 'ShareFetch'>))
      const delayMs = mutates ? (this.#mutationDelaysMs.get(context.channel) ?? 0) : fetchDelayMs
      if (delayMs > 0) context.connection.mute(this.#clock, delayMs, this.#reliefFrom(rates))
      const elapsedMs = Math.floor(this.#clock.monotonicMs() - chargedMs)
      const throttleTimeMs = Math.max(delayMs, requestDelayMs - elapsedMs)
      const isReported = response !== null && throttleTimeMs > 0 && hasThrottleField(api, context.apiVersion)
      return isReported ? { ...response, throttleTimeMs } : response
    }
    return served instanceof Promise ? served.then(finish) : finish(served)
  }

  /**
   * Charges the records of a lookup to the fetch quota, unless lookups alone have exceeded their share. A consumer keeps the quota used up,
   * and must not starve them. A lookup is rejected instead of muted, because it shares its connection with the client's writes.
   */
  #admitLookup(rate: Rate, bytes: number): boolean {
    if (bytes === 0) return true
    const own = {
      perSecond: LOOKUP_SHARE * rate.perSecond,
      account: `lookups ${rate.account}`,
      overflowAccount: `lookups ${rate.overflowAccount}`,
    }
    if (this.#charge(own, 0) > 0) return false
    this.#charge(own, bytes)
    this.#charge(rate, bytes)
    return true
  }

  /** Returns a function that reports whether one of the client's current quotas has since been raised or removed. @internal */
  watchRelief({ principal, clientId }: Pick<MeteredRequest, 'principal' | 'clientId'>): () => boolean {
    return this.#reliefFrom(this.#ratesOf({ channel: principal, principal, clientId }))
  }

  /** A client that is relieved too early gains one request, whose charge throttles it again. */
  #reliefFrom(before: ClientRates): () => boolean {
    const client = { channel: before, principal: { name: before.user }, clientId: before.clientId }
    return () => {
      const now = this.#ratesOf(client)
      // A broker that forwards may already have applied the removal of the quota that the other broker has enforced.
      if (RATE_KINDS.every((kind) => now[kind] === null)) return true
      return RATE_KINDS.some((kind) => {
        const [old, rate] = [before[kind], now[kind]]
        return old !== null && (rate?.account !== old.account || rate.perSecond > old.perSecond)
      })
    }
  }

  /** Charges time that was spent outside `meter`. @returns How long the client is over its quota, in ms. */
  chargeTime({ principal, clientId }: Pick<MeteredRequest, 'principal' | 'clientId'>, ms: number): number {
    if (this.#image().quotas.size === 0) return 0
    const { time } = this.#ratesOf({ channel: principal, principal, clientId })
    return this.#charge(time, ms === 0 ? 0 : ms + REQUEST_OVERHEAD_MS)
  }

  /** As `chargeTime`, for records that were read without a Fetch. @internal */
  chargeFetched(
    { principal, clientId }: Pick<MeteredRequest, 'principal' | 'clientId'>,
    bytes: number,
  ): number {
    if (this.#image().quotas.size === 0) return 0
    return this.#charge(this.#ratesOf({ channel: principal, principal, clientId }).fetch, bytes)
  }

  /**
   * Charges for partitions that are about to be created or deleted (KIP-599). A negative count is a refund.
   *
   * @param isStrict - If true, a client over its quota is rejected. If false, it is only delayed.
   * @internal
   */
  admitMutations(context: MeteredRequest, count: number, isStrict: boolean): boolean {
    const rate = count === 0 || this.#image().quotas.size === 0 ? null : this.#ratesOf(context).mutations
    if (rate === null) return true
    const isRefused = isStrict && count > 0 && this.#mutationAccounts.charge(rate, 0) > 0
    const delayMs = this.#mutationAccounts.charge(rate, isRefused ? 0 : count)
    if (isRefused || !isStrict || this.#mutationDelaysMs.has(context.channel))
      this.#mutationDelaysMs.set(context.channel, delayMs)
    return !isRefused
  }

  #charge(rate: Rate | null, amount: number): number {
    return rate === null ? 0 : this.#accounts.charge(rate, amount)
  }

  /**
   * Limits the size of a fetch response. A client over its quota gets no records, even on a new connection. Any other client gets
   * at most the bytes that its quota allows in one burst.
   */
  #limitFetch<Context extends MeteredRequest>(context: Context, rate: Rate): Context {
    const bytesMax = this.#charge(rate, 0) > 0 ? NO_RECORDS : this.#accounts.burstOf(rate)
    return { ...context, answerBytesMax: Math.min(context.answerBytesMax, bytesMax) }
  }

  #ratesOf({
    channel,
    principal: { name: user },
    clientId,
  }: Pick<MeteredRequest, 'channel' | 'principal' | 'clientId'>): ClientRates {
    const { quotas } = this.#image()
    const cached = this.#ratesByChannel.get(channel)
    if (cached?.quotas === quotas && cached.user === user && cached.clientId === clientId) return cached
    const rateOf = (key: QuotaKey | typeof MUTATION_RATE, scale = 1): Rate | null => {
      const quota = findQuota(quotas, key, user, clientId ?? '')
      if (quota === null) return null
      const overflowAccount = `${key} ${quota.limit} ${user}`
      return {
        account: quota.account.length > ACCOUNT_LENGTH_MAX ? overflowAccount : quota.account,
        overflowAccount,
        perSecond: quota.limit * scale,
      }
    }
    const rates = {
      quotas,
      user,
      clientId,
      produce: rateOf('producer_byte_rate'),
      fetch: rateOf('consumer_byte_rate'),
      mutations: rateOf(MUTATION_RATE),
      time: rateOf('request_percentage', MS_PER_PERCENT),
    }
    this.#ratesByChannel.set(channel, rates)
    return rates
  }
}

function fetchedBytes({ responses }: ResponseInputOf<'Fetch' | 'ShareFetch'>): number {
  let bytes = 0
  for (const { partitions } of responses) {
    for (const { records } of partitions) {
      for (const chunk of isBytes(records) ? [records] : (records ?? [])) bytes += chunk.length
    }
  }
  return bytes
}

/** The total size of the byte fields in a response, at any depth. */
function byteFieldsSize(value: unknown): number {
  if (isBytes(value)) return value.length
  if (typeof value !== 'object' || value === null) return 0
  return Object.values(value).reduce((size: number, field) => size + byteFieldsSize(field), 0)
}

function hasThrottleField(api: ClientApiName, version: number): boolean {
  const shape: Shape = apis[api].response.shape
  const field = shape['throttleTimeMs']
  return field !== undefined && hasVersion(field.versions, version)
}
