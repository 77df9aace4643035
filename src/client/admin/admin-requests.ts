/**
 * Routes and retries administrative requests. A request that changes something is retried only if it certainly had no
 * effect: the broker was unreachable, or responded that it is not the controller. A read-only request is also retried,
 * at another broker, when its connection breaks. Control plane.
 */
import type { ApiName, RequestInputOf, ResponseOf } from '../../protocol/apis.ts'
import { wasSentToWrongBroker } from './admin-answers.ts'
import type { AdminOptions } from './admin-types.ts'
import { askAnyBroker, firstOf } from '../cluster/any-broker.ts'
import { abortable } from '../abortable-waits.ts'
import { RETRY, retry, type RetryPolicy } from '../retry.ts'
import type { BrokerLink, ReadyLink } from '../cluster/broker-link.ts'
import { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { GroupCoordinator } from '../cluster/group-coordinator.ts'
import { awaitPartitions, tryRefresh } from '../cluster/stale-metadata.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'

/**
 * The margin that the request timeout adds to the operation's timeout at the broker, so that the response can still
 * arrive, in ms.
 */
export const ANSWER_GRACE_MS = 5_000

/** The errors that mean that the request was never sent. */
const UNSENT: ReadonlySet<string> = new Set(['CLIENT_CANNOT_CONNECT'])
/** The errors for which no response arrived. A read-only request may then be retried at another broker. */
const UNANSWERED: ReadonlySet<string> = new Set(['CLIENT_CANNOT_CONNECT', 'CLIENT_DISCONNECTED'])

/** How long reads share the lookup of a coordinator, in ms. It is short, because a call would wait for one that has died since. */
const LOOKUP_MS = 1000

export class AdminRequests {
  readonly cluster: Cluster
  readonly #readers = new Map<string, GroupCoordinator>()
  /** On the monotonic clock. */
  #readersUntilMs = -Infinity

  constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  /** The timeout of a call, in ms. */
  timeoutMs({ timeoutMs }: AdminOptions): number {
    return timeoutMs ?? this.cluster.config.requestTimeoutMs
  }

  /**
   * Sends a change to the controller, directly or through a broker that forwards it. It retries until the change
   * succeeds, is rejected or times out.
   *
   * @param bodyFor - Builds the request from the remaining time in ms and the connection.
   * @param expectedMs - How long the controller may take. The connection's liveness check allows for this time, because it would
   * queue behind the request.
   */
  async change<A extends ApiName>(
    api: A,
    attempted: string,
    options: AdminOptions,
    bodyFor: (timeoutMs: number, ready: ReadyLink) => RequestInputOf<A>,
    expectedMs = 0,
  ): Promise<ResponseOf<A>> {
    return this.#repeat(attempted, options, UNSENT, async (leftMs, hasFailed) => {
      const ready = await this.#responsiveLink(hasFailed, options.signal)
      return ready.request(api, bodyFor(leftMs, ready), {
        signal: options.signal,
        timeoutMs: leftMs + ANSWER_GRACE_MS,
        expectedMs,
      })
    })
  }

  /**
   * Sends a read-only request to any broker, which may forward it to the controller. It does not wait for a response
   * beyond the timeout.
   *
   * @param bodyFor - Builds the request from the remaining time in ms and the connection.
   */
  async ask<A extends ApiName>(
    api: A,
    attempted: string,
    options: AdminOptions,
    bodyFor: (timeoutMs: number, ready: ReadyLink) => RequestInputOf<A>,
  ): Promise<ResponseOf<A>> {
    return this.#repeat(attempted, options, UNANSWERED, (leftMs) =>
      askAnyBroker(this.cluster, api, (ready) => bodyFor(leftMs, ready), {
        signal: options.signal,
        timeoutMs: leftMs,
      }),
    )
  }

  /** A group's coordinator for a read that is retried. */
  readerOf(groupId: string): GroupCoordinator {
    const nowMs = this.cluster.ports.clock.monotonicMs()
    if (nowMs >= this.#readersUntilMs) {
      this.#readers.clear()
      this.#readersUntilMs = nowMs + LOOKUP_MS
    }
    const coordinator = this.#readers.get(groupId) ?? new GroupCoordinator(this.cluster, groupId)
    this.#readers.set(groupId, coordinator)
    return coordinator
  }

  /** Loads the metadata of these topics, so that their leaders can be found. */
  async discover(items: readonly TopicPartition[], options: AdminOptions): Promise<void> {
    const deadlineMs = this.cluster.ports.clock.monotonicMs() + this.timeoutMs(options)
    const names = items.map(({ topic }) => topic)
    await this.cluster.lookUpTopics(names, { deadlineMs, signal: options.signal })
    await awaitPartitions(this.cluster, items, { deadlineMs, signal: options.signal })
  }

  /** Connects, or refreshes cached metadata: for calls that go to particular brokers. */
  async refresh(options: AdminOptions): Promise<void> {
    const { cluster } = this
    if (cluster.nodes.size === 0) return cluster.connect(options.signal)
    const deadlineMs = cluster.ports.clock.monotonicMs() + this.timeoutMs(options)
    return tryRefresh(cluster, { deadlineMs, signal: options.signal })
  }

  /** Repeats a read from particular brokers after any retriable error, refreshing the metadata in between. */
  withFreshMetadata<T extends object>(
    attempted: string,
    options: AdminOptions,
    read: (timeoutMs: number) => Promise<T>,
  ): Promise<T> {
    let failure: ClientError | null = null
    return this.#repeat(attempted, options, null, async (leftMs) => {
      // If no time is left, throw the previous failure. Another attempt would time out at every broker, and hide which broker failed.
      if (failure !== null && leftMs <= 1) throw failure
      try {
        return await read(this.attemptMs(leftMs))
      } catch (error) {
        if (error instanceof ClientError) failure = error
        throw error
      }
    })
  }

  /** The timeout of one attempt at a read that is retried, so that a half-open connection cannot use up a long call. */
  attemptMs(leftMs: number): number {
    return Math.min(leftMs, this.cluster.config.requestTimeoutMs)
  }

  /** The link to one broker. @throws {ClientError} `CLIENT_BAD_ARGUMENT` if no live broker has that ID. */
  link(brokerId: number): BrokerLink {
    const link = this.cluster.findLink(brokerId, 'requests')
    if (link !== null) return link
    const known = [...this.cluster.nodes.keys()].join(', ')
    throw new ClientError(
      'CLIENT_BAD_ARGUMENT',
      `Cannot reach broker ${brokerId}: the cluster has brokers ${known}`,
    )
  }

  /**
   * Returns a connection to a responsive broker. It prefers the controller, unless that is unresponsive or `isAnyone`
   * is set after a failed attempt.
   */
  async #responsiveLink(isAnyone: boolean, signal: AbortSignal | undefined): Promise<ReadyLink> {
    const { cluster } = this
    const first = isAnyone ? [] : [await cluster.controllerLink(signal)]
    const links = new Set([...first, ...(await cluster.links(signal))])
    return firstOf(cluster, links, async (link) => {
      const ready = await link.unthrottled('Cannot reach a broker', signal)
      await ready.prove(signal)
      return ready
    })
  }

  async #repeat<T extends object>(
    attempted: string,
    options: AdminOptions,
    repeatedCodes: ReadonlySet<string> | null,
    send: (leftMs: number, hasFailed: boolean) => Promise<T>,
  ): Promise<T> {
    const { cluster } = this
    const { clock } = cluster.ports
    const { signal } = options
    // Connect first. If the client has never reached the cluster, this fails after `bootstrapTimeoutMs`, and the retries below do
    // not apply.
    await cluster.connect(signal)
    const deadlineMs = clock.monotonicMs() + this.timeoutMs(options)
    let hasFailed = false
    const policy: RetryPolicy = {
      attempted,
      signal,
      deadlineMs,
      operation: 'admin',
      mayRetry: ({ code, retriable }) => retriable && (repeatedCodes?.has(code) ?? true),
      onError: () => (hasFailed = true),
      beforeRetry: () => abortable(cluster.metadata.update('request failed'), attempted, signal),
    }
    return retry(cluster, policy, async () => {
      const response = await send(Math.max(1, Math.ceil(deadlineMs - clock.monotonicMs())), hasFailed)
      return wasSentToWrongBroker(response) && clock.monotonicMs() < deadlineMs ? RETRY : response
    })
  }
}
