/**
 * Waits until a group's assignment reflects a member's subscription. Under the consumer protocol (KIP-848), an
 * assignment may lack subscribed topics for two reasons: the coordinator evaluates a pattern in the background, and it
 * adds partitions only after the member has revoked others. No response says that an assignment is final. The member
 * therefore looks up the subscribed partitions itself, and compares them with the assignments.
 */
import { brokerError, ClientError } from '../../client-error.ts'
import { abortable, settledBy } from '../../abortable-waits.ts'
import type { GroupCoordinator } from '../../cluster/group-coordinator.ts'
import type { TopicPartition } from '../../cluster/topic-info.ts'
import { RETRY, retry } from '../../retry.ts'
import { keyOf } from '../membership/classic-assignors.ts'
import { ClassicTopics } from '../membership/classic-topics.ts'
import type { SubscriptionFields } from '../group-options.ts'
import type { Membership } from '../membership/membership.ts'
import type { Progress } from '../commits/progress.ts'
import type { Rebalance } from './rebalance.ts'

/**
 * The longest wait, in ms. It ends the wait if the coordinator and the member disagree about a pattern. Kafka may delay
 * the evaluation of a new pattern by 10 s.
 */
const WAIT_MS_MAX = 15_000

const ATTEMPTED = 'Cannot join the group'

interface ExpectedPorts {
  readonly coordinator: GroupCoordinator
  readonly membership: Membership
  readonly progress: Progress
  readonly rebalance: Rebalance
  /** Aborted when the consumer begins to close. */
  readonly signal: AbortSignal
}

export class ExpectedAssignment {
  readonly #ports: ExpectedPorts
  #subscription: SubscriptionFields | null = null
  #waiting: Promise<void> | null = null

  constructor(ports: ExpectedPorts) {
    this.#ports = ports
  }

  subscribe(subscription: SubscriptionFields): void {
    this.#subscription = subscription
    this.#waiting = null
  }

  /**
   * Resolves when this member owns each subscribed partition or another member has been given it, or after
   * `WAIT_MS_MAX`. The member must have joined. It waits once for each subscription.
   *
   * @throws {ClientError} `CLIENT_ABORTED`.
   */
  async whenAssigned(signal: AbortSignal | undefined): Promise<void> {
    const subscription = this.#subscription
    const { membership, progress } = this.#ports
    if (subscription === null || membership.isClassic) return
    const owned = new Set(progress.all().map(({ topic }) => topic))
    if (
      subscription.patterns.length === 0 &&
      subscription.subscribedTopicNames.every((one) => owned.has(one))
    )
      return
    await abortable((this.#waiting ??= this.#wait(subscription)), ATTEMPTED, signal)
  }

  async #wait(subscription: SubscriptionFields): Promise<void> {
    const { coordinator, membership, rebalance, signal } = this.#ports
    const { clock } = coordinator.cluster.ports
    const deadlineMs = clock.monotonicMs() + WAIT_MS_MAX
    const polling = retry(coordinator.cluster, { attempted: ATTEMPTED, signal, deadlineMs }, async () => {
      if (clock.monotonicMs() >= deadlineMs || (await this.#isAssigned(subscription))) return
      await membership.awaitHeartbeat()
      await rebalance.idle()
      return RETRY
    })
    // Ignore a failure. The member can read without these lookups, and its heartbeats report an outage or a denial.
    await settledBy(
      clock,
      deadlineMs,
      polling.catch(() => undefined),
    )
  }

  async #isAssigned(subscription: SubscriptionFields): Promise<boolean> {
    const matching = await this.#findMatching(subscription)
    const assigned = new Set(this.#ports.progress.all().map(keyOf))
    const isComplete = (): boolean => matching?.every((one) => assigned.has(keyOf(one))) ?? assigned.size > 0
    if (isComplete()) return true
    for (const one of await this.#partitionsOfOthers()) assigned.add(keyOf(one))
    return isComplete()
  }

  /** The subscribed partitions; null if the pattern has syntax that only the broker can evaluate. */
  async #findMatching(subscription: SubscriptionFields): Promise<TopicPartition[] | null> {
    const topics = new ClassicTopics(this.#ports.coordinator.cluster)
    try {
      await topics.lookUp(subscription, [], this.#ports.signal)
    } catch (error) {
      if (error instanceof ClientError && error.code === 'CLIENT_BAD_ARGUMENT') return null
      throw error
    }
    return [...topics.countsOf(topics.subscribed)].flatMap(([topic, length]) =>
      Array.from({ length }, (_, partition) => ({ topic, partition })),
    )
  }

  /** The partitions that the group's other members own, or are about to own. */
  async #partitionsOfOthers(): Promise<TopicPartition[]> {
    const { coordinator, membership, signal } = this.#ports
    const body = { groupIds: [coordinator.groupId], includeAuthorizedOperations: false }
    const { groups } = await coordinator.request('ConsumerGroupDescribe', () => body, { signal })
    return groups.flatMap(({ errorCode, errorMessage, members }) => {
      if (errorCode !== 0) throw brokerError(ATTEMPTED, errorCode, errorMessage)
      return members
        .filter(({ memberId }) => memberId !== membership.memberId)
        .flatMap((one) => [...one.assignment.topicPartitions, ...one.targetAssignment.topicPartitions])
        .flatMap(({ topicName: topic, partitions }) => partitions.map((partition) => ({ topic, partition })))
    })
  }
}
