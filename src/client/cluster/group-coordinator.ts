/**
 * The way to the broker that coordinates a group or a transactional ID: found when it is needed, forgotten when it turns out to be another one, which
 * every answer and every broken connection may show.
 *
 * Nothing is sent twice here: whether a request may be repeated depends on what it does.
 */
import type { ApiName, RequestInputOf, ResponseOf } from '../../protocol/apis.ts'
import { errorByCode, errorCode } from '../../protocol/errors.ts'
import { askAnyBroker } from './any-broker.ts'
import { abortable } from '../backoff.ts'
import { RETRY, retry } from '../retry.ts'
import { CUT_OFF_CHECK_MS } from './metadata-updater.ts'
import type { ReadyLink, RequestOptions } from './broker-link.ts'
import { brokerError, ClientError } from '../client-error.ts'
import type { Cluster } from './cluster.ts'
import type { Purpose } from './link-pool.ts'
import { KEY_STORE_KEY_TYPE } from '../../protocol/key-limits.ts'

/** Key types of FindCoordinator. */
const KEY_TYPES = { group: 0, 'transactional ID': 1, 'key store': KEY_STORE_KEY_TYPE } as const
export type CoordinatorKind = keyof typeof KEY_TYPES
/** The first version of FindCoordinator that takes several keys, and only that form. */
const KEYS_SINCE_VERSION = 4

/** The group is, or may be, coordinated by another broker than the one that was asked. */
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

  /** The broker that coordinates the group, by the last answer; null while it is not known. */
  get nodeId(): number | null {
    return this.#nodeId
  }

  /**
   * Sends a request to the coordinator, which is looked for first if need be.
   *
   * @param bodyFor - The request, given the connection it goes to.
   * @param purpose - Selects the connection. A request that the coordinator holds for long needs one of its own.
   * @throws {ClientError} As `BrokerLink.request`, and the protocol's errors of the search; the coordinator is forgotten then.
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
      const ready = await link.unthrottled(`Cannot send ${api}`, options.signal)
      const response = await ready.request(api, bodyFor(ready), options)
      // A coordinator that is cut off still confirms heartbeats, while another broker has taken over the group.
      metadata.keepFresh(ports.clock.monotonicMs(), CUT_OFF_CHECK_MS)
      return response
    } catch (error) {
      this.#forget(nodeId)
      throw error
    }
  }

  /** Whether an error is the coordinator's own state and passes; looks for another one next time if it may be elsewhere. */
  handleTransientError(code: number): boolean {
    if (COORDINATOR_MOVED.has(code)) this.#nodeId = null
    return COORDINATOR_MOVED.has(code) || code === LOADING
  }

  /**
   * Runs `attempt` until it returns something else than null, or the time is over.
   *
   * @param attempt - Null, or a retriable error thrown: again after a pause.
   * @throws {ClientError} `CLIENT_TIMED_OUT`, `CLIENT_ABORTED`, and what `attempt` throws that will not pass.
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

  /** All who look for it wait for the same answer; that one of them gives up is nothing to the others. */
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
        // Throws a clearer error than that of a broker that does not know the key type.
        if (this.#kind === 'key store') ready.version('ChangeKeys')
        return ready.version('FindCoordinator') >= KEYS_SINCE_VERSION
          ? { keyType, coordinatorKeys: [groupId] }
          : { keyType, key: groupId }
      },
      {},
    )
    const found = response.coordinators[0] ?? response
    if (found.errorCode !== 0) throw brokerError(attempted, found.errorCode, found.errorMessage)
    // Its address comes with metadata, which knows the way for this kind of connection.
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

/** Whether the same request, sent again as it is, may be answered otherwise. */
export function isRetriable(code: number): boolean {
  return errorByCode(code).retriable
}
