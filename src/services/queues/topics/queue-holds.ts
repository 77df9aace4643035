/**
 * Tells retention where the unfinished jobs of the queues in a topic's `retention.share.groups` begin. It asks their coordinators, so it
 * needs no worker and no state on the leader. Control plane.
 */
import type { Hold, HoldSource } from '../../../broker/retention-port.ts'
import type { NodeParts } from '../../../broker/service.ts'
import type { Clock } from '../../../env/index.ts'
import type { GroupCoordination } from '../../groups/group-coordination.ts'
import type { TopicConfig } from '../../../metadata/topic-config.ts'
import type { Partition } from '../../../replication/partition.ts'
import { DESCRIBE_QUEUE } from '../coordinator/coordinator-calls.ts'

const TIMEOUT_MS = 2000
/** The pause after a failed request. Otherwise each partition would delay the retention of other topics by a timeout. */
const PAUSE_MS = 10_000

type Parts = Pick<NodeParts, 'calls' | 'partitions'> & { readonly groups: GroupCoordination }

export class QueueHolds implements HoldSource {
  readonly #clock: Clock
  readonly #parts: Parts
  /** When requests to each broker may resume, by broker ID, on the monotonic clock. */
  readonly #pausedUntilMs = new Map<number, number>()

  constructor(clock: Clock, parts: Parts) {
    this.#clock = clock
    this.#parts = parts
  }

  readonly appliesTo = (config: TopicConfig): boolean => config.retentionShareGroups.length > 0

  readonly find = async (partition: Partition): Promise<Hold[]> => {
    const { retentionShareGroups } = this.#parts.partitions.topicConfig(partition.topic)
    return Promise.all(
      retentionShareGroups.map(async (groupId) => holdOf(groupId, await this.#findStart(groupId, partition))),
    )
  }

  /**
   * Asks the queue's coordinator for the first unfinished offset in a partition.
   * @returns -1 if the queue has no position there, and null if its coordinator cannot tell.
   */
  async #findStart(groupId: string, { topic, topicId, index }: Partition): Promise<number | null> {
    const clock = this.#clock
    const { groups, calls } = this.#parts
    const brokerId = groups.findCoordinator(groupId)
    if (brokerId === null || clock.monotonicMs() < (this.#pausedUntilMs.get(brokerId) ?? -Infinity))
      return null
    // Set `includeDelivery`, so that the coordinator returns an error instead of a position that may lie in a truncated part of the log.
    const request = {
      groups: [
        {
          groupId,
          topics: [{ topicName: topic, partitions: [index] }],
          includeDelivery: true,
          acceptsPackedMarks: true,
          acceptsPackedRetries: true,
        },
      ],
    }
    const startMs = clock.monotonicMs()
    const outcome = await calls.toNode(brokerId, DESCRIBE_QUEUE, request, { timeoutMs: TIMEOUT_MS })
    if (typeof outcome === 'string' || clock.monotonicMs() - startMs >= TIMEOUT_MS)
      this.#pausedUntilMs.set(brokerId, clock.monotonicMs() + PAUSE_MS)
    if (typeof outcome === 'string') return null
    const described = outcome.groups[0]?.topics.find((each) => each.topicId === topicId)?.partitions[0]
    return described?.errorCode === 0 ? described.startOffset : null
  }
}

function holdOf(groupId: string, startOffset: number | null): Hold {
  const removal = `remove it from the topic's retention.share.groups`
  const [cause, advice] =
    startOffset === null
      ? [
          'has no available coordinator',
          `Start the brokers that are down. If the queue does not exist, ${removal}`,
        ]
      : startOffset < 0
        ? ['has no position', `Start a worker. If the queue was deleted, ${removal}`]
        : [
            'has unfinished jobs',
            `This is expected with long delays. Otherwise start workers, or see \`millrace queue jobs\` and cancel the oldest. retention.bytes limits the size, but deletes jobs`,
          ]
  const message = `Queue '${groupId}' ${cause}, and keeps records beyond retention.ms in`
  return { offset: Math.max(0, startOffset ?? 0), note: { message, advice } }
}
