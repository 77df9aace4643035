/**
 * One member of a group, as its coordinator knows it (KIP-848): joins, sends heartbeats, says what it owns, is told what it
 * shall own, and leaves. What owning means is its host's business. Where the broker lacks that protocol, a `ClassicMember`
 * takes the place of the heartbeats, and the generation that of the epoch.
 *
 *   subscribe ─► joining (epoch 0) ─► member (epoch 1, 2, …) ─► left
 *                   ▲                     │ fenced, or suspended until resumed: nothing is owned any more
 *                   └─────────────────────┘
 *
 * Invariants:
 * - One heartbeat at a time. After one without an answer, and after any failure, the next one tells everything again.
 * - Whoever may be known to the coordinator says good-bye, be it that the answer to its joining never came.
 * - Whoever has said good-bye by itself comes back under another id: that word may be repeated, and come after the next joining. It
 *   would take from this member what it has got since, and give it to another one (G1).
 * - `epoch` is what the coordinator said last; 0 while it may not know the member. Nothing can be committed then.
 */
import { backoffMs } from '../../base/backoff.ts'
import type { Cancel } from '../../env/index.ts'
import type { RequestInputOf, ResponseOf } from '../../protocol/apis.ts'
import { errorByCode } from '../../protocol/errors.ts'
import { brokerError, ClientError, toError } from '../client-error.ts'
import type { ReadyLink } from '../cluster/broker-link.ts'
import { isClassicOnly } from './classic-assignors.ts'
import { ClassicMember } from './classic-member.ts'
import type { GroupCoordinator } from '../cluster/group-coordinator.ts'
import type { GroupConfig, SubscriptionFields } from './group-options.ts'

export interface TopicIdPartitions {
  readonly topicId: string
  /** Absent in assignments of the consumer protocol. */
  readonly topic?: string
  readonly partitions: readonly number[]
}

export interface MembershipHost {
  /**
   * What the member shall own. The host gives back what it must, takes what it may, and says by `own` how far it is.
   * @param isInterim - Another target follows once this one is reached.
   */
  onTarget(target: readonly TopicIdPartitions[], isInterim: boolean): void
  /** The coordinator has given the member up; it joins anew, owning nothing. */
  onFenced(reason: ClientError): void
  /** No heartbeat has succeeded for `sessionTimeoutMs`. `onConfirmed` or `onFenced` follows when the coordinator responds. */
  onSessionTimeout(): void
  /** A heartbeat has succeeded after others failed. */
  onConfirmed(): void
  /** No broker was ever reached. Nothing is sent until `resume`. */
  onUnreachable(error: ClientError): void
  /** It cannot be a member. Nothing is sent any more. */
  onFailed(error: ClientError): void
}

type Heartbeat = RequestInputOf<'ConsumerGroupHeartbeat'>

/** Failures in a row that are no news yet: a coordinator that moves, or is made for the first group, is there within a second. */
const QUIET_FAILURES = 3
/** A heartbeat without an answer for so long, in ms, is tried elsewhere: several fit into any session time-out. */
const HEARTBEAT_TIMEOUT_MS = 5_000
/** For leaving, in ms: the others find out by the session time-out otherwise. */
const LEAVE_TIMEOUT_MS = 3_000
/** How long the name of a static member may be taken by its former self, which has crashed: longer than usual session time-outs. */
const UNRELEASED_WAIT_MS = 120_000

/** The only version of ConsumerGroupHeartbeat in Kafka 3.x. It lacks patterns and client-generated member IDs. */
const PREVIEW_VERSION = 0

const JOINING = 0
const LEAVING = -1
/** A static member that comes back. */
const LEAVING_STATIC = -2

const FENCED: ReadonlySet<string> = new Set([
  'FENCED_MEMBER_EPOCH',
  'UNKNOWN_MEMBER_ID',
  'GROUP_ID_NOT_FOUND',
])

const CLASSIC_FENCED: ReadonlySet<string> = new Set(['UNKNOWN_MEMBER_ID', 'ILLEGAL_GENERATION'])

export class Membership {
  readonly #coordinator: GroupCoordinator
  readonly #config: GroupConfig
  readonly #host: MembershipHost
  readonly #closing = new AbortController()
  #memberId: string
  /** Null under the consumer protocol. Replaced whenever `life` changes. */
  #classic: ClassicMember | null = null
  #epoch = JOINING
  #incarnation = 0
  #subscription: SubscriptionFields | null = null
  #sentSubscription: SubscriptionFields | null = null
  #owned: readonly TopicIdPartitions[] = []
  #sentOwned: readonly TopicIdPartitions[] | null = null
  #mustSendAllFields = true
  /** A heartbeat was sent that may have made it a member. */
  #mayBeKnown = false
  #failureCount = 0
  /** When the next heartbeat has been answered or given up, if the process runs; on the monotonic clock. */
  #liveUntilMs = -Infinity
  /** The last successful heartbeat, on the monotonic clock. */
  #confirmedAtMs = -Infinity
  /** Set while the heartbeats of a member that owns partitions fail. */
  #cancelSessionTimer: Cancel | null = null
  #unreleasedSinceMs: number | null = null
  #running: Promise<void> | null = null
  /** Ends the pause between two heartbeats. */
  #wake: (() => void) | null = null
  #isUrgent = false
  #isSuspended = false
  /** Those who wait for an answer to a heartbeat that is sent from now on. */
  #waiters: (() => void)[] = []

  constructor(coordinator: GroupCoordinator, config: GroupConfig, host: MembershipHost) {
    this.#coordinator = coordinator
    this.#config = config
    this.#host = host
    this.#memberId = coordinator.cluster.ports.random.uuid()
    const { protocol, assignor } = config
    if (protocol === 'classic' || (protocol === 'auto' && isClassicOnly(assignor))) this.#startClassic('')
  }

  get memberId(): string {
    return this.#classic?.memberId ?? this.#memberId
  }

  get isClassic(): boolean {
    return this.#classic !== null
  }

  /** Of the member at its coordinator; 0 while it is none. */
  get epoch(): number {
    return this.#classic?.generation ?? this.#epoch
  }

  /** Changes when the group has given the member up: what it read before cannot be committed after. */
  get incarnation(): number {
    return this.#incarnation
  }

  /**
   * Whether the last heartbeat was answered. One that was not may have told the coordinator, late, of partitions given back
   * that this member has meant to take since: it takes nothing until the next answer. Nor where the process stood still, and others
   * may have what was given to it before.
   */
  get hasLiveSession(): boolean {
    if (this.#classic !== null) return this.#classic.hasLiveSession
    return !this.#mustSendAllFields && this.#coordinator.cluster.ports.clock.monotonicMs() < this.#liveUntilMs
  }

  /** Joins with the first subscription, changes it with a later one. */
  subscribe(subscription: SubscriptionFields): void {
    this.#subscription = subscription
    if (this.#running === null) this.#running = this.#run()
    else this.#heartbeatSoon()
  }

  /** Tells what the member owns now. */
  setOwned(owned: readonly TopicIdPartitions[]): void {
    this.#owned = owned
    this.#heartbeatSoon()
  }

  /** Resolves when the coordinator has been heard again, or will not be. */
  async awaitHeartbeat(): Promise<void> {
    if (this.#closing.signal.aborted || this.#isSuspended) return
    await new Promise<void>((resolve) => {
      this.#waiters.push(resolve)
      this.#heartbeatSoon()
    })
  }

  /** Leaves the group until `resume`: the application is too slow, and others shall have its partitions. Never rejects. */
  async suspend(): Promise<void> {
    const leaving = this.#leave()
    this.#isSuspended = true
    this.#resetMembership()
    this.#settleWaiters()
    this.#memberId = this.#coordinator.cluster.ports.random.uuid()
    await leaving
  }

  /** Joins again. */
  resume(): void {
    this.#isSuspended = false
    this.#wake?.()
  }

  /** Leaves for good. What is owned must have been given back. Never rejects. */
  async close(): Promise<void> {
    if (this.#closing.signal.aborted) return
    this.#closing.abort()
    this.#classic?.close()
    this.#wake?.()
    await this.#running
    this.#stopSessionTimer()
    await this.#leave()
    this.#epoch = JOINING
  }

  #settleWaiters(): void {
    for (const resolve of this.#waiters.splice(0)) resolve()
  }

  #heartbeatSoon(): void {
    this.#isUrgent = true
    this.#wake?.()
  }

  async #run(): Promise<void> {
    while (!this.#closing.signal.aborted) {
      if (this.#isSuspended) {
        await this.#untilWoken()
        continue
      }
      this.#isUrgent = false
      const pauseMs = await (this.#classic === null
        ? this.#sendHeartbeat()
        : this.#stepClassic(this.#classic))
      this.#settleWaiters()
      if (pauseMs === null) break
      await this.#waitForNextHeartbeat(pauseMs)
    }
    this.#settleWaiters()
  }

  #untilWoken(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = () => {
        this.#wake = null
        resolve()
      }
    })
  }

  /** Ends early when there is something to tell. */
  #waitForNextHeartbeat(pauseMs: number): Promise<void> {
    const isOver = (): boolean => (this.#isUrgent && this.#failureCount === 0) || this.#closing.signal.aborted
    if (isOver()) return Promise.resolve()
    return new Promise((resolve) => {
      const done = (): void => {
        this.#wake = null
        cancel()
        resolve()
      }
      const cancel: Cancel = this.#coordinator.cluster.ports.clock.after(pauseMs, done)
      this.#wake = () => {
        if (isOver()) done()
      }
    })
  }

  /** Sends a heartbeat; ms until the next, or null when there will be none. */
  async #sendHeartbeat(): Promise<number | null> {
    const { signal } = this.#closing
    const [owned, subscription] = [this.#owned, this.#subscription]
    const incarnation = this.#incarnation
    const sentMs = this.#coordinator.cluster.ports.clock.monotonicMs()
    let response: ResponseOf<'ConsumerGroupHeartbeat'>
    try {
      const timeoutMs = HEARTBEAT_TIMEOUT_MS
      const body = this.#heartbeatRequest()
      this.#mayBeKnown = true
      const bodyFor = (ready: ReadyLink): Heartbeat => {
        if (ready.version('ConsumerGroupHeartbeat') > PREVIEW_VERSION) return body
        const message = `Cannot join group '${body.groupId}': the broker has only a preview of the consumer protocol`
        throw new ClientError('CLIENT_UNSUPPORTED_BY_BROKER', message)
      }
      response = await this.#coordinator.request('ConsumerGroupHeartbeat', bodyFor, { timeoutMs, signal })
    } catch (error) {
      if (signal.aborted) return null
      if (!(error instanceof ClientError)) throw error
      return error.code === 'CLIENT_UNSUPPORTED_BY_BROKER' ? this.#fallBack(error) : this.#retryOrFail(error)
    }
    // While the answer came, the member may have given up its membership by itself.
    if (incarnation !== this.#incarnation) return 0
    if (response.errorCode !== 0) return this.#handleErrorResponse(response)
    this.#sentOwned = owned
    this.#sentSubscription = subscription
    this.#mustSendAllFields = false
    this.#confirmed()
    this.#liveUntilMs = sentMs + response.heartbeatIntervalMs + HEARTBEAT_TIMEOUT_MS
    this.#unreleasedSinceMs = null
    this.#memberId = response.memberId ?? this.#memberId
    this.#epoch = response.memberEpoch
    if (response.assignment !== null) this.#host.onTarget(response.assignment.topicPartitions, false)
    return response.heartbeatIntervalMs
  }

  /** As `#beat`. */
  async #stepClassic(classic: ClassicMember): Promise<number | null> {
    try {
      const pauseMs = await classic.step(this.#subscription!)
      this.#confirmed()
      return pauseMs
    } catch (error) {
      if (this.#closing.signal.aborted) return null
      if (classic !== this.#classic) return 0
      if (!(error instanceof ClientError)) throw error
      if (!CLASSIC_FENCED.has(error.code)) return this.#retryOrFail(error)
      // After ILLEGAL_GENERATION the ID is still valid, and the next rebalance would wait for it.
      this.#resetMembership(error.code === 'ILLEGAL_GENERATION' ? classic.memberId : '')
      this.#host.onFenced(error)
      return this.#backOff(error, 'warn')
    }
  }

  #confirmed(): void {
    this.#failureCount = 0
    this.#confirmedAtMs = this.#coordinator.cluster.ports.clock.monotonicMs()
    if (this.#cancelSessionTimer === null) return
    this.#stopSessionTimer()
    this.#host.onConfirmed()
  }

  #startSessionTimer(): void {
    if (this.#owned.length === 0) return
    const { clock, logger } = this.#coordinator.cluster.ports
    const { group, sessionTimeoutMs } = this.#config
    const leftMs = Math.max(0, this.#confirmedAtMs + sessionTimeoutMs - clock.monotonicMs())
    this.#cancelSessionTimer ??= clock.after(leftMs, () => {
      logger.warn(
        'Cannot reach the group coordinator within sessionTimeoutMs; other members may have taken the partitions',
        { event: 'client.coordinator_lost', group, sessionTimeoutMs },
      )
      this.#host.onSessionTimeout()
    })
  }

  #stopSessionTimer(): void {
    this.#cancelSessionTimer?.()
    this.#cancelSessionTimer = null
  }

  #retryOrFail(error: ClientError): number | null {
    if (!error.retriable) return this.#failed(error)
    // A cluster that was reached before is waited for; one that never was is reported at once.
    if (this.#coordinator.cluster.nodes.size > 0) return this.#backOff(error)
    this.#isSuspended = true
    this.#resetMembership()
    this.#host.onUnreachable(error)
    return 0
  }

  /** The broker or the group does not accept the consumer protocol. */
  #fallBack(error: ClientError): number | null {
    if (this.#config.protocol !== 'auto') return this.#failed(error)
    this.#coordinator.cluster.ports.logger.info('Joining the group with the classic protocol', {
      event: 'client.classic_protocol',
      group: this.#config.group,
      error,
    })
    this.#resetMembership()
    this.#startClassic('')
    this.#host.onFenced(error)
    return 0
  }

  #startClassic(memberId: string): void {
    this.#classic = new ClassicMember(this.#coordinator, this.#config, memberId, {
      owned: () => this.#owned,
      onTarget: (target, isInterim) => this.#host.onTarget(target, isInterim),
    })
  }

  #heartbeatRequest(): Heartbeat {
    const { subscribedTopicNames, subscribedTopicRegex } = this.#subscription!
    const { group, instanceId, rack, handlerTimeoutMs, assignor } = this.#config
    const identity = { groupId: group, memberId: this.#memberId, memberEpoch: this.#epoch, instanceId }
    const sendsAllFields = this.#mustSendAllFields
    return {
      ...identity,
      ...(sendsAllFields
        ? { rackId: rack, rebalanceTimeoutMs: handlerTimeoutMs, serverAssignor: assignor }
        : {}),
      ...(sendsAllFields || this.#subscription !== this.#sentSubscription
        ? { subscribedTopicNames, subscribedTopicRegex }
        : {}),
      ...(sendsAllFields || this.#owned !== this.#sentOwned ? { topicPartitions: this.#owned } : {}),
    }
  }

  #handleErrorResponse(response: ResponseOf<'ConsumerGroupHeartbeat'>): number | null {
    const { name } = errorByCode(response.errorCode)
    const attempted = `Cannot join or stay in group '${this.#config.group}'`
    const error = brokerError(attempted, response.errorCode, response.errorMessage)
    if (this.#coordinator.handleTransientError(response.errorCode) || error.retriable)
      return this.#backOff(error)
    // In response to a join, GROUP_ID_NOT_FOUND means that the broker cannot convert a classic group.
    const isClassicGroup = name === 'GROUP_ID_NOT_FOUND' && this.#epoch === JOINING
    if (name === 'UNSUPPORTED_VERSION' || isClassicGroup) return this.#fallBack(error)
    if (FENCED.has(name)) {
      this.#resetMembership()
      this.#host.onFenced(error)
      return this.#backOff(error, 'warn')
    }
    if (name === 'UNRELEASED_INSTANCE_ID') {
      const nowMs = this.#coordinator.cluster.ports.clock.monotonicMs()
      this.#unreleasedSinceMs ??= nowMs
      if (nowMs - this.#unreleasedSinceMs < UNRELEASED_WAIT_MS) return this.#backOff(error)
    }
    return this.#failed(error)
  }

  #backOff(error: ClientError, level: 'info' | 'warn' = 'info'): number {
    const { ports, config, outageLog } = this.#coordinator.cluster
    this.#mustSendAllFields = true
    this.#failureCount++
    this.#startSessionTimer()
    this.#coordinator.cluster.monitor.retrying('heartbeat', this.#failureCount, error)
    const message = 'Cannot send a group heartbeat; retrying'
    const fields = { event: 'client.heartbeat_retry', group: this.#config.group, error }
    if (level === 'warn' || this.#failureCount > QUIET_FAILURES) outageLog.warn(message, fields)
    else ports.logger.info(message, fields)
    return backoffMs(config.backoff, this.#failureCount, ports.random)
  }

  #failed(error: ClientError): null {
    this.#resetMembership()
    this.#closing.abort()
    this.#host.onFailed(error)
    return null
  }

  /** What the coordinator knew of this member counts no more. */
  #resetMembership(classicMemberId = ''): void {
    if (this.#classic !== null) {
      this.#classic.close()
      this.#startClassic(classicMemberId)
    }
    this.#epoch = JOINING
    this.#incarnation++
    this.#stopSessionTimer()
    this.#owned = []
    this.#sentOwned = null
    this.#mustSendAllFields = true
    this.#mayBeKnown = false
  }

  /** Reads the member's identity before its first `await`. */
  async #leave(): Promise<void> {
    const { group, instanceId } = this.#config
    const classic = this.#classic
    const isClosing = this.#closing.signal.aborted
    const isStaticLeave = instanceId !== null && isClosing
    if (classic === null ? !this.#mayBeKnown : classic.memberId === '' || isStaticLeave) return
    const memberEpoch = isStaticLeave ? LEAVING_STATIC : LEAVING
    const body = { groupId: group, memberId: this.#memberId, memberEpoch, instanceId }
    const { closeTimer, ports } = this.#coordinator.cluster
    const { clock, logger } = ports
    const end = new AbortController()
    const abort = (): void => end.abort()
    const cancel = isClosing
      ? closeTimer.start(abort, LEAVE_TIMEOUT_MS)
      : clock.after(LEAVE_TIMEOUT_MS, abort)
    const limits = { deadlineMs: clock.monotonicMs() + LEAVE_TIMEOUT_MS, signal: end.signal }
    try {
      await this.#coordinator.withRetries('Cannot leave a group', limits, async (timeoutMs) => {
        const options = { timeoutMs, signal: end.signal }
        const response = await (classic?.leave(options) ??
          this.#coordinator.request('ConsumerGroupHeartbeat', () => body, options))
        return this.#coordinator.handleTransientError(response.errorCode) ? null : true
      })
    } catch (error) {
      logger.warn('Cannot leave the group; the coordinator removes the member when its session expires', {
        event: 'client.leave_failed',
        group,
        error: toError(error),
      })
    } finally {
      cancel()
    }
  }
}
