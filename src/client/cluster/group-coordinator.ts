/**
 * Finds the coordinator of a group, a transactional ID or Millrace's key store, and sends requests to that broker. The
 * coordinator is looked up on first use and cached. A failed request, NOT_COORDINATOR or COORDINATOR_NOT_AVAILABLE
 * clears the cache.
 *
 * `request` never retries by itself, because only the caller knows whether its request is safe to repeat.
 */
import type { ApiName, RequestInputOf, ResponseOf } from '../../protocol/apis.ts'
import { errorByCode, errorCode } from '../../protocol/errors.ts'
import { askAnyBroker } from './any-broker.ts'
import { abortable } from '../abortable-waits.ts'
import { RETRY, retry } from '../retry.ts'
import { CUT_OFF_CHECK_MS } from './metadata-updater.ts'
import type { ReadyLink, RequestOptions } from './broker-link.ts'
import { brokerError, ClientError } from '../client-error.ts'
import type { Cluster } from './cluster.ts'
import type { Purpose } from './link-pool.ts'
import { KEY_STORE_KEY_TYPE } from '../../protocol/key-limits.ts'

/** The `keyType` of a FindCoordinator request, by kind of coordinator. */
const KEY_TYPES = { group: 0, 'transactional ID': 1, 'key store': KEY_STORE_KEY_TYPE } as const
export type CoordinatorKind = keyof typeof KEY_TYPES
/** The first version of FindCoordinator that takes a list of keys instead of a single key. */
const KEYS_SINCE_VERSION = 4

/** The error codes which mean that another broker is, or may be, the coordinator. */
const COORDINATOR_MOVED: ReadonlySet<number> = new Set(
  (['NOT_COORDINATOR', 'COORDINATOR_NOT_AVAILABLE'] as const).map(errorCode),
)
const LOADING = errorCode('COORDINATOR_LOAD_IN_PROGRESS')

export class GroupCoordinator {
  readonly groupId: string
  readonly #cluster: Cluster
  readonly #kind: CoordinatorKind
  #nodeId: number | null = null
  #finding: Promise<number> | null = null

  constructor(cluster: Cluster, groupId: string, kind: CoordinatorKind = 'group') {
    this.#kind = kind
    this.#cluster = cluster
    this.groupId = groupId
  }

  get cluster(): Cluster {
    return this.#cluster
  }

  /** The broker ID of the cached coordinator; null while the coordinator is unknown. */
  get nodeId(): number | null {
    return this.#nodeId
  }

  /**
   * Sends a request to the coordinator, and looks the coordinator up first if it is unknown.
   *
   * @param bodyFor - Builds the request for the connection that will carry it.
   * @param purpose - Selects one of the connections to the coordinator (see `Purpose`). A request whose response can
   *   take long, such as JoinGroup, needs a separate connection, or it would delay the requests behind it.
   * @throws {ClientError} As `BrokerLink.request`, or the error of FindCoordinator. The next call then repeats the
   *   lookup.
   */
  async request<A extends ApiName>(
    api: A,
    bodyFor: (ready: ReadyLink) => RequestInputOf<A>,
    options: RequestOptions,
    purpose: Purpose = 'requests',
  ): Promise<ResponseOf<A>> {
    const nodeId = this.#nodeId ?? (await this.#find(api, options.signal))
    const { metadata, ports } = this.#cluster
    const link = this.#cluster.findLink(nodeId, purpose)
    try {
      if (link === null) {
        const message = `Cannot send ${api}: the metadata does not list broker ${nodeId}, which coordinates ${this.#subject}`
        throw new ClientError('CLIENT_CANNOT_CONNECT', message, { retriable: true })
      }
      // Keep a transaction's requests on the connection that carries its records. A quota may delay them there, which is
      // acceptable because, unlike heartbeats, they keep no session alive.
      const chosen = this.#kind === 'transactional ID' ? link : this.#cluster.bypassRecords(link)
      const ready = await chosen.unthrottled(`Cannot send ${api}`, options.signal)
      const response = await ready.request(api, bodyFor(ready), options)
      // Update the metadata if it is older than `CUT_OFF_CHECK_MS`, because a successful response does not prove that
      // this broker is still the coordinator. A broker that has lost its session with the controller keeps accepting
      // heartbeats, even after another broker has taken over the group.
      metadata.keepFresh(ports.clock.monotonicMs(), CUT_OFF_CHECK_MS)
      return response
    } catch (error) {
      this.#forget(nodeId)
      throw error
    }
  }

  /**
   * Returns whether an error code is a transient coordinator error (moved, unavailable or loading), which the caller
   * should retry. If the coordinator may have moved, it also clears the cached coordinator.
   */
  handleTransientError(code: number): boolean {
    if (COORDINATOR_MOVED.has(code)) this.#nodeId = null
    return COORDINATOR_MOVED.has(code) || code === LOADING
  }

  /**
   * Retries `attempt` with a backoff until it returns a result or the deadline passes.
   *
   * @param attempt - Requests a retry by returning null or by throwing a retriable error.
   * @throws {ClientError} `CLIENT_TIMED_OUT`, `CLIENT_ABORTED`, or a non-retriable error of `attempt`.
   */
  async withRetries<T>(
    attempted: string,
    { deadlineMs, signal }: { deadlineMs: number; signal?: AbortSignal | undefined },
    attempt: (timeoutMs: number) => Promise<T | null>,
  ): Promise<T> {
    const { ports, config } = this.#cluster
    let last: ClientError | null = null
    const policy = {
      attempted,
      signal,
      pausesEndMs: deadlineMs,
      operation: 'coordinator',
      onError: (error: ClientError) => (last = error),
    } as const
    const result = await retry(this.#cluster, policy, async () => {
      const leftMs = deadlineMs - ports.clock.monotonicMs()
      return leftMs <= 0 ? null : ((await attempt(Math.min(leftMs, config.requestTimeoutMs))) ?? RETRY)
    })
    if (result !== null) return result
    throw timedOut(attempted, last)
  }

  get #subject(): string {
    return this.#kind === 'key store' ? 'the key store' : `${this.#kind} '${this.groupId}'`
  }

  #forget(nodeId: number): void {
    if (this.#nodeId === nodeId) this.#nodeId = null
  }

  /**
   * Looks up the coordinator. Concurrent callers share one lookup, and a caller's signal aborts only that caller's
   * wait.
   */
  #find(api: ApiName, signal: AbortSignal | undefined): Promise<number> {
    this.#finding ??= this.#requestCoordinator().finally(() => (this.#finding = null))
    return abortable(this.#finding, `Cannot send ${api}`, signal)
  }

  async #requestCoordinator(): Promise<number> {
    const { groupId } = this
    const attempted = `Cannot find the coordinator of ${this.#subject}`
    const keyType = KEY_TYPES[this.#kind]
    const response = await askAnyBroker(
      this.#cluster,
      'FindCoordinator',
      (ready) => {
        // Check first that the broker supports the key store: `version` throws if the broker lacks the ChangeKeys API.
        // That error is clearer than the broker's response to an unknown `keyType`.
        if (this.#kind === 'key store') ready.version('ChangeKeys')
        return ready.version('FindCoordinator') >= KEYS_SINCE_VERSION
          ? { keyType, coordinatorKeys: [groupId] }
          : { keyType, key: groupId }
      },
      {},
    )
    const found = response.coordinators[0] ?? response
    if (found.errorCode !== 0) throw brokerError(attempted, found.errorCode, found.errorMessage)
    // Update the metadata if it lacks the coordinator's address, because links are created only for brokers that the
    // metadata lists.
    const known = this.#cluster.nodes.get(found.nodeId)
    if (known?.host !== found.host || known.port !== found.port)
      await this.#cluster.metadata.update('broker lookup')
    this.#nodeId = found.nodeId
    return found.nodeId
  }
}

function timedOut(attempted: string, cause: ClientError | null): ClientError {
  const message = `${attempted}: ${cause?.message ?? 'the request timed out'}`
  return new ClientError('CLIENT_TIMED_OUT', message, { retriable: true, ...(cause !== null && { cause }) })
}

/** Whether an error code is retriable: the same request may succeed if it is sent again. */
export function isRetriable(code: number): boolean {
  return errorByCode(code).retriable
}
