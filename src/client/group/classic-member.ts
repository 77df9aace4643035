/**
 * One incarnation of a member under the classic group protocol: JoinGroup, SyncGroup, then heartbeats until the next rebalance.
 * `Membership` calls `step` in a loop, retries its failures, and replaces the member when the group has removed it.
 *
 * A member that offers only `cooperative-sticky` keeps its partitions through a rebalance (KIP-429). Any other revokes them first,
 * as the Java client does: the group may select an assignor that ignores their owners.
 *
 * Invariants:
 * - A cooperative join claims every partition that the host owns or may still take.
 * - An eager join is sent only when the host owns nothing and may take nothing.
 */
import type { ApiName, RequestInputOf, ResponseOf } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import { groupBy } from '../../base/group-by.ts'
import { brokerError, ClientError } from '../client-error.ts'
import type { ReadyLink, RequestOptions } from '../cluster/broker-link.ts'
import type { Purpose } from '../cluster/link-pool.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import {
  readClassicAssignment,
  readClassicSubscription,
  writeClassicAssignment,
  writeClassicSubscription,
} from './classic-assignment.ts'
import { assignPartitions, COOPERATIVE, keyOf, offeredAssignors } from './classic-assignors.ts'
import { ClassicTopics } from './classic-topics.ts'
import type { GroupCoordinator } from '../cluster/group-coordinator.ts'
import type { GroupConfig, SubscriptionFields } from './group-options.ts'
import type { MembershipHost, TopicIdPartitions } from './membership.ts'

interface ClassicHost extends Pick<MembershipHost, 'onTarget'> {
  /** Each entry has its topic's name. */
  owned(): readonly TopicIdPartitions[]
}

const PROTOCOL_TYPE = 'consumer'
/** Heartbeats also announce rebalances, so this is how long one waits for a member, in ms. */
const HEARTBEAT_INTERVAL_MS = 1_000
/** For a heartbeat, and for a join beyond the rebalance timeout, in ms. */
const RESPONSE_TIMEOUT_MS = 5_000
/** A join waits for the slowest member, whose rebalance timeout may be the default of Java clients, in ms. */
const REBALANCE_WAIT_MS_MIN = 300_000
/** The first version of LeaveGroup that takes several members, and only that form. */
const MEMBERS_SINCE_VERSION = 3

const REBALANCE_IN_PROGRESS = errorCode('REBALANCE_IN_PROGRESS')
const MEMBER_ID_REQUIRED = errorCode('MEMBER_ID_REQUIRED')

export class ClassicMember {
  /** Empty until the coordinator has given one. */
  memberId: string
  /** Of the last join; 0 before the first. */
  generation = 0
  readonly #coordinator: GroupCoordinator
  readonly #config: GroupConfig
  readonly #host: ClassicHost
  readonly #topics: ClassicTopics
  /** A join blocks its connection until the rebalance ends. */
  readonly #purpose: Purpose
  readonly #closing = new AbortController()
  #mustJoin = true
  /** The assignment, and the form in which the host last got it. */
  #granted: readonly TopicPartition[] = []
  #reportedTarget: string | null = null
  /** Partitions that the last assignment took away. Others get them only after this member has joined again. */
  #revoking: ReadonlySet<string> = new Set()
  /** The topics of all members, if this one is the leader. */
  #groupTopics: readonly string[] = []
  /** `#describeTopics` at the last join. */
  #joinedWith = ''
  #liveUntilMs = -Infinity

  constructor(coordinator: GroupCoordinator, config: GroupConfig, memberId: string, host: ClassicHost) {
    this.#coordinator = coordinator
    this.#config = config
    this.memberId = memberId
    this.#host = host
    this.#topics = new ClassicTopics(coordinator.cluster)
    this.#purpose = `fetches ${coordinator.cluster.ports.random.uuid()}`
  }

  /** As `Membership.isCertain`. */
  get hasLiveSession(): boolean {
    return this.#nowMs() < this.#liveUntilMs
  }

  /**
   * Joins or sends a heartbeat.
   *
   * @returns The pause until the next step, in ms.
   * @throws {ClientError} The coordinator's error, or that of a request.
   */
  async step(subscription: SubscriptionFields): Promise<number> {
    const assignors = offeredAssignors(this.#config.assignor)
    const isEager = assignors.some((name) => name !== COOPERATIVE)
    await this.#watchTopics(subscription)
    if (this.#revoking.size > 0 && !this.#owned().some((one) => this.#revoking.has(keyOf(one))))
      this.#mustJoin = true
    if (this.#mustJoin && isEager && this.#granted.length > 0) {
      this.#granted = []
      this.#reportedTarget = null
      this.#host.onTarget([], true)
    }
    const wasDue = this.#mustJoin
    if (this.#mustJoin && (!isEager || this.#owned().length === 0)) {
      if (!(await this.#join(subscription, assignors))) return 0
    } else if (!(await this.#heartbeat()) && !wasDue) return 0
    // Only a heartbeat tells of a rebalance, which waits for the member no longer than `handlerTimeoutMs`.
    const { sessionTimeoutMs, handlerTimeoutMs } = this.#config
    return Math.min(HEARTBEAT_INTERVAL_MS, sessionTimeoutMs / 3, handlerTimeoutMs / 3)
  }

  /** Ends the step in progress and closes the member's connection. `leave` still works. */
  close(): void {
    this.#closing.abort()
    this.#coordinator.cluster.closeLinks(this.#purpose)
  }

  leave(options: RequestOptions): Promise<ResponseOf<'LeaveGroup'>> {
    const { group: groupId, instanceId: groupInstanceId } = this.#config
    const { memberId } = this
    const bodyFor = (ready: ReadyLink): RequestInputOf<'LeaveGroup'> =>
      ready.version('LeaveGroup') >= MEMBERS_SINCE_VERSION
        ? { groupId, members: [{ memberId, groupInstanceId }] }
        : { groupId, memberId }
    return this.#coordinator.request('LeaveGroup', bodyFor, options)
  }

  async #watchTopics(subscription: SubscriptionFields): Promise<void> {
    if (this.#isResolved() && !this.#topics.isDue(subscription)) return
    try {
      await this.#lookUp(subscription)
    } catch (error) {
      // A member must keep sending heartbeats. The next step repeats the lookup.
      if (this.generation > 0 && error instanceof ClientError && error.retriable) return
      throw error
    }
    if (this.#describeTopics() !== this.#joinedWith) this.#mustJoin = true
    else if (!this.#mustJoin) this.#reportTarget(false)
  }

  /** Whether the last lookup found every assigned topic. */
  #isResolved(): boolean {
    return this.#granted.every(({ topic }) => this.#topics.find(topic) !== undefined)
  }

  async #lookUp(subscription: SubscriptionFields): Promise<void> {
    const others = [...this.#groupTopics, ...this.#granted.map(({ topic }) => topic)]
    await this.#topics.lookUp(subscription, others, this.#closing.signal)
    this.#checkOpen()
  }

  /** A change of this text needs a rebalance. */
  #describeTopics(): string {
    return JSON.stringify([[...this.#topics.subscribed], [...this.#topics.countsOf(this.#groupTopics)]])
  }

  /** Returns false if the group is rebalancing. */
  async #heartbeat(): Promise<boolean> {
    const sentMs = this.#nowMs()
    const response = await this.#request('Heartbeat', this.#identity(), RESPONSE_TIMEOUT_MS)
    const isStable = this.#isStable(response.errorCode)
    this.#confirmedAt(sentMs)
    return isStable
  }

  /** Returns false if the member must join again at once. */
  async #join(subscription: SubscriptionFields, assignors: readonly string[]): Promise<boolean> {
    const { sessionTimeoutMs, handlerTimeoutMs, rack, group, instanceId } = this.#config
    const owned = [...new Map([...this.#granted, ...this.#owned()].map((one) => [keyOf(one), one])).values()]
    const topics = this.#topics.subscribed
    const claim = { topics, owned, generation: this.generation === 0 ? -1 : this.generation }
    const waitMs = Math.max(handlerTimeoutMs, REBALANCE_WAIT_MS_MIN) + RESPONSE_TIMEOUT_MS
    const protocols = assignors.map((name) => ({
      name,
      metadata: writeClassicSubscription(claim, rack, name === COOPERATIVE),
    }))
    const joined = await this.#request(
      'JoinGroup',
      {
        groupId: group,
        memberId: this.memberId,
        groupInstanceId: instanceId,
        sessionTimeoutMs,
        rebalanceTimeoutMs: handlerTimeoutMs,
        protocolType: PROTOCOL_TYPE,
        protocols,
      },
      waitMs,
    )
    if (joined.errorCode === MEMBER_ID_REQUIRED) {
      this.memberId = joined.memberId
      return false
    }
    if (!this.#isStable(joined.errorCode)) return false
    this.memberId = joined.memberId
    this.generation = joined.generationId
    const { protocolName } = joined
    if (protocolName === null || !assignors.includes(protocolName))
      throw this.#violation(`the coordinator selected the assignor '${protocolName}', which was not offered`)
    this.#groupTopics = []
    const assignments = joined.leader === this.memberId ? await this.#lead(joined, subscription) : []
    const sentMs = this.#nowMs()
    const body = { ...this.#identity(), protocolType: PROTOCOL_TYPE, protocolName, assignments }
    const synced = await this.#request('SyncGroup', body, waitMs)
    if (!this.#isStable(synced.errorCode)) return false
    const granted = readClassicAssignment(synced.assignment)
    if (granted === null) throw this.#violation("the leader's assignment is not in the consumer format")
    const kept = new Set(granted.map(keyOf))
    this.#granted = granted
    this.#revoking = new Set(owned.map(keyOf).filter((key) => !kept.has(key)))
    this.#joinedWith = this.#describeTopics()
    // The leader's lookup may have found new topics for its own pattern.
    this.#mustJoin = [...topics].join() !== [...this.#topics.subscribed].join()
    this.#confirmedAt(sentMs)
    this.#reportedTarget = null
    const isResolved = this.#isResolved()
    this.#reportTarget(!isResolved)
    return isResolved
  }

  async #lead(
    joined: ResponseOf<'JoinGroup'>,
    subscription: SubscriptionFields,
  ): Promise<RequestInputOf<'SyncGroup'>['assignments']> {
    const members = joined.members.map(({ memberId, groupInstanceId: instanceId, metadata }) => ({
      memberId,
      instanceId,
      ...(readClassicSubscription(metadata) ?? { topics: new Set<string>(), owned: [], generation: -1 }),
    }))
    this.#groupTopics = [...new Set(members.flatMap(({ topics }) => [...topics]))]
    await this.#lookUp(subscription)
    if (joined.skipAssignment) return []
    const assigned = assignPartitions(joined.protocolName!, members, this.#topics.countsOf(this.#groupTopics))
    return Array.from(assigned, ([memberId, partitions]) => ({
      memberId,
      assignment: writeClassicAssignment(partitions),
    }))
  }

  /** Gives the host the assignment with the current topic IDs, if either has changed. */
  #reportTarget(isInterim: boolean): void {
    const target = [...groupBy(this.#granted, ({ topic }) => topic)].flatMap(([topic, items]) => {
      const topicId = this.#topics.find(topic)?.topicId
      return topicId === undefined ? [] : { topicId, topic, partitions: items.map((one) => one.partition) }
    })
    const text = JSON.stringify([target, isInterim])
    if (text === this.#reportedTarget) return
    this.#reportedTarget = text
    this.#host.onTarget(target, isInterim)
  }

  /** Returns false if the group is rebalancing. @throws {ClientError} Any other error of the coordinator. */
  #isStable(code: number): boolean {
    if (code === 0) return true
    if (code === REBALANCE_IN_PROGRESS) {
      this.#mustJoin = true
      return false
    }
    this.#coordinator.handleTransientError(code)
    throw brokerError(`Cannot join or stay in group '${this.#config.group}'`, code)
  }

  async #request<A extends ApiName>(
    api: A,
    body: RequestInputOf<A>,
    timeoutMs: number,
  ): Promise<ResponseOf<A>> {
    this.#checkOpen()
    this.#liveUntilMs = -Infinity
    const options = { timeoutMs, signal: this.#closing.signal }
    const response = await this.#coordinator.request(api, () => body, options, this.#purpose)
    this.#checkOpen()
    return response
  }

  #confirmedAt(sentMs: number): void {
    this.#liveUntilMs = sentMs + Math.min(this.#config.sessionTimeoutMs, RESPONSE_TIMEOUT_MS)
  }

  #identity(): RequestInputOf<'Heartbeat'> {
    const { group: groupId, instanceId: groupInstanceId } = this.#config
    return { groupId, generationId: this.generation, memberId: this.memberId, groupInstanceId }
  }

  #owned(): TopicPartition[] {
    return this.#host
      .owned()
      .flatMap(({ topic, partitions }) => partitions.map((partition) => ({ topic: topic!, partition })))
  }

  #nowMs(): number {
    return this.#coordinator.cluster.ports.clock.monotonicMs()
  }

  #violation(cause: string): ClientError {
    return new ClientError('CLIENT_PROTOCOL_VIOLATED', `Cannot join group '${this.#config.group}': ${cause}`)
  }

  /** A response may arrive in the turn in which the member is closed. */
  #checkOpen(): void {
    if (this.#closing.signal.aborted)
      throw new ClientError('CLIENT_CLOSED', 'Cannot use the member: it is closed')
  }
}
