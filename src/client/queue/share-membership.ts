/**
 * A worker's membership in a share group (KIP-932): joins, sends heartbeats, reports assignments and leaves.
 *
 * A share group has no revocation: an assignment only specifies which partitions to fetch. Records that were acquired
 * before an assignment change, or before the member was fenced, can still be acknowledged.
 */
import { backoffMs } from '../../base/backoff.ts'
import { NO_QUEUE } from '../../protocol/messages/share-group-heartbeat.ts'
import { pause } from '../abortable-waits.ts'
import { subscriptionError, ClientError, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { GroupCoordinator } from '../cluster/group-coordinator.ts'
import type { TopicIdPartitions } from '../group/membership/membership.ts'
import type { WorkerSetup } from './queue-options.ts'

const JOINING = 0
const LEAVING = -1
/** The timeout of one heartbeat, in ms. It is short so that several attempts fit into a session timeout. */
const HEARTBEAT_TIMEOUT_MS = 5_000
/**
 * How long the member tries to leave the group, in ms. If that fails, the coordinator removes the member when its
 * session expires.
 */
const LEAVE_TIMEOUT_MS = 3_000
/**
 * The number of consecutive heartbeat failures that are not logged. A few are normal while a coordinator moves or
 * loads.
 */
const QUIET_FAILURES = 5

const FENCED: ReadonlySet<string> = new Set([
  'FENCED_MEMBER_EPOCH',
  'UNKNOWN_MEMBER_ID',
  'GROUP_ID_NOT_FOUND',
])

type OnAssignment = (assignment: readonly TopicIdPartitions[]) => void

export class ShareMembership {
  readonly memberId: string
  readonly #coordinator: GroupCoordinator
  #topics: readonly string[]
  /** The subscription that the coordinator has confirmed. */
  #sentTopics: readonly string[] | null = null
  /** Ends the pause between two heartbeats. */
  #wake: AbortController | null = null
  readonly #onAssignment: OnAssignment
  readonly #setUp: WorkerSetup['setUp']
  /** The number of topics that were missing at the last setup. The queue adopts each when it is first assigned. */
  #missingCount: number
  /** The `Cluster.generation` (count of cluster switches) and the topic IDs at the last assignment that had partitions. */
  #generation: number
  #topicIds: ReadonlySet<string> = new Set()
  /** Whether the member was fenced since the last assignment that had partitions. */
  #wasFenced = false
  #epoch = JOINING
  #mayBeKnown = false
  #hasPartitions = false
  /** Whether the subscription has grown, and no assignment has had all of its topics since. */
  #awaitsTopic = false
  /** The number of consecutive heartbeats after which the member had no partitions, or awaited a topic. */
  #emptyCount = 0
  #failureCount = 0

  constructor(
    cluster: Cluster,
    {
      group,
      topics,
      setUp,
      missingTopics,
    }: { readonly group: string; readonly topics: readonly string[] } & WorkerSetup,
    onAssignment: OnAssignment,
  ) {
    this.memberId = cluster.ports.random.uuid()
    this.#coordinator = new GroupCoordinator(cluster, group)
    this.#topics = topics
    this.#onAssignment = onAssignment
    this.#setUp = setUp
    this.#missingCount = missingTopics.length
    this.#generation = cluster.generation
  }

  /**
   * Sends heartbeats until the signal is aborted, and then leaves the group.
   *
   * @throws {ClientError} If an error that a retry cannot fix keeps the worker out of the group.
   */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#coordinator.cluster.ports
    try {
      for (;;) {
        const delayMs = await this.#heartbeat(signal).catch((error: unknown) => this.#retryDelayMs(error))
        const isOutdated = this.#sentTopics !== this.#topics && this.#failureCount === 0
        this.#wake = new AbortController()
        await pause(clock, isOutdated ? 0 : delayMs, 'Cannot send a heartbeat', signal, this.#wake.signal)
      }
    } catch (error) {
      if (!signal.aborted) throw error
    }
    if (this.#mayBeKnown) await this.#leave()
  }

  /** Changes the subscription to more topics, with a heartbeat that is sent at once. */
  subscribe(topics: readonly string[]): void {
    this.#topics = topics
    this.#awaitsTopic = true
    this.#emptyCount = 0
    this.#wake?.abort()
  }

  /**
   * Sends one heartbeat and applies the response.
   *
   * @returns The delay until the next heartbeat, in ms.
   */
  async #heartbeat(signal: AbortSignal): Promise<number> {
    const { groupId, cluster } = this.#coordinator
    const topics = this.#topics
    const response = await this.#coordinator.request(
      'ShareGroupHeartbeat',
      () => {
        this.#mayBeKnown = true
        // Send the subscription when joining and after a failure. The coordinator then repeats the assignment, which
        // may have been in a lost response.
        const isFull = this.#epoch === JOINING || this.#failureCount > 0 || topics !== this.#sentTopics
        const subscribedTopicNames = isFull ? topics : null
        const needsQueue = this.#epoch === JOINING
        return {
          groupId,
          memberId: this.memberId,
          memberEpoch: this.#epoch,
          subscribedTopicNames,
          needsQueue,
        }
      },
      { timeoutMs: HEARTBEAT_TIMEOUT_MS, signal },
    )
    // The queue was deleted. A join that created the group would leave it with Kafka's defaults.
    if (this.#epoch === JOINING && response.errorMessage?.endsWith(NO_QUEUE) === true) {
      this.#missingCount = (await this.#setUp(signal)).length
      return backoffMs(cluster.config.backoff, ++this.#failureCount, cluster.ports.random)
    }
    if (response.errorCode !== 0) {
      this.#coordinator.handleTransientError(response.errorCode)
      throw subscriptionError(`Cannot join or stay in share group '${groupId}'`, response, this.#topics)
    }
    this.#failureCount = 0
    this.#epoch = response.memberEpoch
    this.#sentTopics = topics
    if (response.assignment !== null) {
      this.#hasPartitions = response.assignment.topicPartitions.length > 0
      if (response.assignment.topicPartitions.length >= this.#topics.length) this.#awaitsTopic = false
      if (this.#hasPartitions) await this.#checkForReset(response.assignment.topicPartitions, signal)
      this.#onAssignment(response.assignment.topicPartitions)
    }
    const isAssigned = this.#hasPartitions && !this.#awaitsTopic
    this.#emptyCount = isAssigned ? 0 : this.#emptyCount + 1
    if (isAssigned) return response.heartbeatIntervalMs
    // Send the next heartbeat early while the assignment is empty. A new group has no assignment until its partitions
    // are initialized, which takes far less than the heartbeat interval.
    const backoff = { initialMs: 5, maxMs: Math.max(50, response.heartbeatIntervalMs) }
    return backoffMs(backoff, this.#emptyCount, cluster.ports.random)
  }

  /**
   * Repeats the setup if an awaited topic has appeared, or the cluster may have lost the group, as after being wiped and restarted. Such a cluster can keep its
   * cluster ID. The only signs are then that the member is fenced, and that the assigned topics have new IDs.
   */
  async #checkForReset(assignment: readonly TopicIdPartitions[], signal: AbortSignal): Promise<void> {
    const { generation } = this.#coordinator.cluster
    const hasNewTopic = assignment.some(({ topicId }) => !this.#topicIds.has(topicId))
    if (generation !== this.#generation || ((this.#wasFenced || this.#missingCount > 0) && hasNewTopic))
      this.#missingCount = (await this.#setUp(signal)).length
    this.#generation = generation
    this.#topicIds = new Set(assignment.map(({ topicId }) => topicId))
    this.#wasFenced = false
  }

  /**
   * Handles a failed heartbeat, and returns the backoff before the retry, in ms.
   *
   * @throws The error, if a retry cannot fix it.
   */
  #retryDelayMs(error: unknown): number {
    const { cluster, groupId } = this.#coordinator
    if (!(error instanceof ClientError)) throw error
    // If the coordinator no longer accepts this member, rejoin. If the member was already joining, rejoining cannot
    // help: GROUP_ID_NOT_FOUND then means that the group is not a share group. Give up after any other non-retriable
    // error too, or if the client knows no broker because it has never reached one.
    if (FENCED.has(error.code) && this.#epoch !== JOINING) {
      this.#epoch = JOINING
      this.#wasFenced = true
    } else if (!error.retriable || cluster.nodes.size === 0) throw error
    const attempt = ++this.#failureCount
    cluster.monitor.retrying('heartbeat', attempt, error)
    if (attempt > QUIET_FAILURES)
      cluster.outageLog.warn('Cannot send a heartbeat to the share group; retrying', {
        event: 'client.share_heartbeat_retry',
        group: groupId,
        error,
      })
    return backoffMs(cluster.config.backoff, attempt, cluster.ports.random)
  }

  async #leave(): Promise<void> {
    const coordinator = this.#coordinator
    const { clock, logger } = coordinator.cluster.ports
    const body = { groupId: coordinator.groupId, memberId: this.memberId, memberEpoch: LEAVING }
    const timeout = new AbortController()
    const { signal } = timeout
    const cancel = coordinator.cluster.closeTimer.start(() => timeout.abort(), LEAVE_TIMEOUT_MS)
    const deadlineMs = clock.monotonicMs() + LEAVE_TIMEOUT_MS
    try {
      await coordinator.withRetries(
        'Cannot leave a share group',
        { deadlineMs, signal },
        async (timeoutMs) => {
          const response = await coordinator.request('ShareGroupHeartbeat', () => body, { timeoutMs, signal })
          return coordinator.handleTransientError(response.errorCode) ? null : true
        },
      )
    } catch (error) {
      logger.warn('Cannot leave the group; the coordinator removes the member when its session expires', {
        event: 'client.leave_failed',
        group: coordinator.groupId,
        error: toError(error),
      })
    } finally {
      cancel()
    }
  }
}
