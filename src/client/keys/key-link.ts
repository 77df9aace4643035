/**
 * Sends requests to the coordinator of the key store, and retries them as far as that is safe.
 *
 * Invariants:
 * - A write that may have been applied is not sent again, and is reported as `OUTCOME_UNKNOWN`.
 * - A write is not sent before the watches that were created before it know their first revision.
 */
import { backoffMs } from '../../base/backoff.ts'
import { within } from '../../base/wait.ts'
import type { RequestInputOf, ResponseOf } from '../../protocol/apis.ts'
import { errorByCode, type ErrorName } from '../../protocol/errors.ts'
import type { KeyApi } from '../../protocol/key-limits.ts'
import { ChannelError } from '../../rpc/client-channel.ts'
import { abortable, pause } from '../abortable-waits.ts'
import { brokerError, ClientError, throwIfAborted } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { Purpose } from '../cluster/link-pool.ts'
import { GroupCoordinator } from '../cluster/group-coordinator.ts'
import { CoordinationError, type CoordinationErrorCode } from './coordination-error.ts'
import type { KeyCallOptions } from './key-types.ts'

export interface KeyCall extends KeyCallOptions {
  /** Starts an error message, such as `Cannot put "a"`. */
  readonly attempted: string
  /** `once` is a write that must not be applied twice, and `repeatable` a write that is safe to retry. Absent for a read. */
  readonly write?: 'once' | 'repeatable'
  /** If true, the signal ends only the retries. A request in flight is still awaited, so that its result can be undone. */
  readonly finishesAttempt?: boolean
  /** The request is sent only after this promise resolves. The promise must never reject. */
  readonly after?: Promise<unknown> | undefined
  /** The version of the API that the request needs. Default 0. */
  readonly version?: number
  /** Called when an attempt has failed and the write may have been applied. */
  readonly onDoubt?: () => void
  /**
   * The cluster that granted the request's leases, as its `Cluster.generation` (the count of cluster switches). In a different
   * cluster, the same IDs may belong to other leases. @internal
   */
  readonly generation?: number
  /** Called just before each attempt is sent. Its error fails the attempt. @internal */
  readonly check?: (() => void) | undefined
  readonly purpose?: Purpose
  /** How long the request itself lets the broker wait. */
  readonly expectedMs?: number
  /** The time without a response after which the connection is replaced. Default: the client's `requestTimeoutMs`. */
  readonly silenceMsMax?: number
}

/** Key requests use their own connection, so that they never wait behind a produce request. */
const REQUESTS: Purpose = 'fetches keys'
/** The maximum retry delay. It is short, because a lease may be about to expire. */
const RETRY_MS_MAX = 250

const CODES: Partial<Record<ErrorName, CoordinationErrorCode>> = {
  MESSAGE_TOO_LARGE: 'TOO_LARGE',
  POLICY_VIOLATION: 'STORE_FULL',
  RESOURCE_NOT_FOUND: 'LEASE_EXPIRED',
  PRODUCER_FENCED: 'LOCK_LOST',
}

/** The errors with which the client rejects a request that it has built, instead of sending it. */
const UNSENT: ReadonlySet<string> = new Set(['CLIENT_BAD_ARGUMENT', 'CLIENT_CLUSTER_TOO_OLD'])

export class KeyLink {
  readonly cluster: Cluster
  readonly #coordinator: GroupCoordinator
  /** Settles when every new watch knows its first revision. Undefined if no watch is starting. Writes wait for it. */
  #starting: Promise<unknown> | undefined

  constructor(cluster: Cluster) {
    this.cluster = cluster
    this.#coordinator = new GroupCoordinator(cluster, '', 'key store')
  }

  /** Holds back later writes until `start` has settled. @internal */
  precedeWrites(start: Promise<unknown>): void {
    const starting: Promise<unknown> = Promise.allSettled([this.#starting, start]).then(() => {
      if (this.#starting === starting) this.#starting = undefined
    })
    this.#starting = starting
  }

  /** @throws {CoordinationError} @throws {ClientError} */
  async call<A extends KeyApi>(api: A, body: RequestInputOf<A>, call: KeyCall): Promise<ResponseOf<A>> {
    const { config, ports, monitor } = this.cluster
    const { attempted, write, signal, expectedMs = 0 } = call
    const timeoutMs = wholeNumber('timeoutMs', call.timeoutMs ?? config.requestTimeoutMs, 1)
    const deadlineMs = ports.clock.monotonicMs() + timeoutMs
    const earlier = [write && this.#starting, call.after].filter((one) => one !== undefined)
    const sent = earlier.length === 0 ? call : { ...call, after: Promise.all(earlier) }
    let isInDoubt = false
    for (let count = 1; ; count++) {
      const attempt = { wasSent: false }
      try {
        throwIfAborted(signal, attempted)
        const response = await this.#send(api, body, sent, deadlineMs, expectedMs, attempt)
        const { errorCode, errorMessage } = response as ResponseOf<KeyApi>
        if (errorCode === 0) return response
        const { name } = errorByCode(errorCode)
        // Of all error responses, only REQUEST_TIMED_OUT leaves a write's outcome unknown. It usually means that the coordinator
        // has changed.
        attempt.wasSent = name === 'REQUEST_TIMED_OUT'
        this.#coordinator.handleTransientError(errorCode)
        throw refusal(attempted, errorCode, errorMessage)
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
        const wasSent = error.cause instanceof ChannelError ? error.cause.wasSent : true
        isInDoubt ||= write !== undefined && attempt.wasSent && wasSent && !UNSENT.has(error.code)
        if (isInDoubt) call.onDoubt?.()
        if (isInDoubt && (write === 'once' || !error.retriable)) throw unknown(attempted, error)
        // A cluster that was never reached is reported at once, as by every other call.
        if (!error.retriable || (this.cluster.nodes.size === 0 && error.code === 'CLIENT_CANNOT_CONNECT'))
          throw error
        const leftMs = deadlineMs - ports.clock.monotonicMs()
        if (leftMs <= 0) {
          if (write !== undefined) throw unknown(attempted, error)
          const message = `${attempted} within ${timeoutMs} ms: ${error.message}`
          throw new ClientError('CLIENT_TIMED_OUT', message, { retriable: true, cause: error })
        }
        monitor.retrying('coordinator', count, error)
        const delayMs = Math.min(backoffMs(config.backoff, count, ports.random), RETRY_MS_MAX, leftMs)
        // Ignore an abort here. The next attempt reports it.
        await pause(ports.clock, delayMs, attempted, signal).catch(() => undefined)
      }
    }
  }

  /**
   * Sends one attempt. The deadline also covers finding the coordinator and connecting, and its expiry does not affect other
   * calls' requests.
   */
  #send<A extends KeyApi>(
    api: A,
    body: RequestInputOf<A>,
    {
      attempted,
      signal,
      purpose = REQUESTS,
      silenceMsMax,
      finishesAttempt = false,
      after,
      version = 0,
      generation,
      check,
    }: KeyCall,
    deadlineMs: number,
    expectedMs: number,
    attempt: { wasSent: boolean },
  ): Promise<ResponseOf<A>> {
    const { config, ports } = this.cluster
    let isOver = false
    const bodyFor = (): RequestInputOf<A> => {
      if (isOver || signal?.aborted === true) throw new ClientError('CLIENT_ABORTED', `${attempted}: aborted`)
      if (generation !== undefined && generation !== this.cluster.generation)
        throw new CoordinationError('LEASE_EXPIRED', `${attempted}: the client has moved to another cluster`)
      check?.()
      attempt.wasSent = true
      return body
    }
    const timeoutMs = expectedMs + (silenceMsMax ?? config.requestTimeoutMs)
    const options = { timeoutMs, expectedMs, versionMax: version }
    const request = (): Promise<ResponseOf<A>> => this.#coordinator.request(api, bodyFor, options, purpose)
    const requesting = after === undefined ? request() : after.then(request)
    const sending = within(ports.clock, deadlineMs - ports.clock.monotonicMs(), requesting).then(
      (response) => {
        if (response !== undefined) return response
        throw new ClientError('CLIENT_TIMED_OUT', 'the key store did not respond in time', {
          retriable: true,
        })
      },
    )
    return abortable(sending, attempted, finishesAttempt ? undefined : signal).finally(() => (isOver = true))
  }
}

function refusal(attempted: string, errorCode: number, errorMessage: string | null): Error {
  const cause = errorMessage?.replace(/^Cannot change the keys: /, '') ?? null
  const code = CODES[errorByCode(errorCode).name]
  if (code === undefined) return brokerError(attempted, errorCode, cause)
  return new CoordinationError(code, `${attempted}: ${cause ?? code}`)
}

function unknown(attempted: string, cause: ClientError): CoordinationError {
  const what = attempted.replace(/^Cannot /, '')
  const message = `Cannot confirm the request to ${what}: outcome unknown; read before writing again. ${cause.message}`
  return new CoordinationError('OUTCOME_UNKNOWN', message, { cause })
}

/** Whether a watch or an observer should retry after this error. It retries during an outage, but not if the cluster was never reached. */
export function isOutage(error: unknown): boolean {
  return isTransient(error) && !(error instanceof ClientError && error.code === 'CLIENT_CANNOT_CONNECT')
}

/** Whether a call failed for a temporary reason, so that a background task should try again. */
export function isTransient(error: unknown): boolean {
  return error instanceof ClientError
    ? error.retriable
    : error instanceof CoordinationError && error.code === 'OUTCOME_UNKNOWN'
}
