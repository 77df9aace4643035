/**
 * This broker's part in a consistent cut (see cuts.ts), which any broker may drive. On the driver's request, this broker delays
 * new commits in the transaction shards that it leads, and records the cut's position (a mark) in the partitions that it leads.
 */
import { CoordinatorFailure } from '../../coordinator/shard-context.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { TRANSACTION_STATE_TOPIC } from '../../metadata/topic-name.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { MarkStep } from '../../protocol/messages/cut.ts'
import type { Partition } from '../../replication/partition.ts'
import { mayBeReplaced, type LeadershipEvidence } from '../../broker/partitions/may-be-replaced.ts'
import type { PartitionRegistry } from '../../broker/partitions/partition-registry.ts'
import type { TransactionCoordination } from '../transactions/transaction-coordination.ts'
import { Mark } from './mark.ts'
import { PinnedMarks, type PinnedMark } from './pinned-marks.ts'

export interface ParticipantParts extends LeadershipEvidence {
  readonly image: () => ClusterImage
  readonly partitions: Pick<PartitionRegistry, 'lookup' | 'findTopicName'>
  readonly transactions: Pick<TransactionCoordination, 'shardAt'>
}

type MarkResponse = ResponseOf<'MarkPartitions'>

export class CutParticipant {
  readonly #parts: ParticipantParts
  readonly #onMarked: (partition: Partition, mark: Mark) => void
  readonly #pinned = new PinnedMarks()

  constructor(parts: ParticipantParts, onMarked: (partition: Partition, mark: Mark) => void) {
    this.#parts = parts
    this.#onMarked = onMarked
  }

  async holdCommits(request: RequestOf<'HoldCommits'>): Promise<ResponseOf<'HoldCommits'>> {
    const { cutId, uploads, isRelease, tenant } = request
    const topics = request.topics === null ? null : new Set(request.topics)
    const outcomes = request.shards.map(async (index) => {
      const unavailable = (error: string): string =>
        `${TRANSACTION_STATE_TOPIC}-${index} is unavailable (${error})`
      const shard = this.#parts.transactions.shardAt(index)
      if (typeof shard === 'string') return unavailable(shard)
      try {
        return await (isRelease
          ? shard.releaseCommits(cutId)
          : shard.holdCommits(cutId, topics, uploads, tenant))
      } catch (error) {
        if (error instanceof CoordinatorFailure) return unavailable(error.error)
        throw error
      }
    })
    // Report the first shard's failure without waiting for the other shards, so that the broker driving the cut can release their
    // held commits early.
    const failure = await new Promise<string | null>((resolve, reject) => {
      const reported = outcomes.map(async (outcome) => {
        const cause = await outcome
        if (cause !== null) resolve(cause)
      })
      Promise.all(reported).then(() => resolve(null), reject)
    })
    return { failure, metadataOffset: this.#parts.image().endOffset }
  }

  markPartitions(request: RequestOf<'MarkPartitions'>): MarkResponse {
    const { cutId, owner, step } = request
    const transactionShardCount = shardCountOf(this.#parts.image())
    if (step === MarkStep.MARK) return { transactionShardCount, ...this.#mark(request) }
    if (step === MarkStep.UNPIN) this.#pinned.release(cutId, owner)
    const marks = this.#pinned
      .renew(cutId, owner)
      .map((pinned) => ({ ...describe(pinned, true), dropped: [] }))
    return { transactionShardCount, marks, failures: [] }
  }

  #mark(request: RequestOf<'MarkPartitions'>): Pick<MarkResponse, 'marks' | 'failures'> {
    const { cutId, owner, uploads } = request
    const marks: MarkResponse['marks'][number][] = []
    const failures: MarkResponse['failures'][number][] = []
    const pinned: PinnedMark[] = []
    for (const { topicId, partition } of request.partitions) {
      const found = this.#findMarkable(topicId, partition)
      if (typeof found === 'string') {
        failures.push({ topicId, partition, cause: found })
        continue
      }
      const marked = { topicId, partition, mark: new Mark(cutId, found) }
      const isPinned = !uploads && found.log.config.isCompacted
      marks.push(describe(marked, isPinned))
      if (uploads) this.#onMarked(found, marked.mark)
      else if (isPinned) pinned.push(marked)
      else marked.mark.release()
    }
    if (this.#pinned.add(cutId, owner, pinned)) return { marks, failures }
    const cause = 'too many backups are in progress on its leader'
    return { marks: [], failures: pinned.map(({ topicId, partition }) => ({ topicId, partition, cause })) }
  }

  /**
   * Looks up a partition in which a consistent cut's position is to be recorded.
   * @returns The partition, or the reason why its high watermark may lack committed records.
   */
  #findMarkable(topicId: string, index: number): Partition | string {
    const { partitions } = this.#parts
    const topic = partitions.findTopicName(topicId)
    const found = topic === undefined ? 'UNKNOWN_TOPIC_ID' : partitions.lookup(topic, index)
    if (typeof found === 'string') return `its leader responds with ${found}`
    if (found.isEndUncertain) return 'its new leader has not committed its log yet'
    return mayBeReplaced(this.#parts, found) ? 'its leader is cut off from the cluster' : found
  }
}

export function shardCountOf(image: ClusterImage): number {
  return image.topicsByName.get(TRANSACTION_STATE_TOPIC)?.partitions.length ?? 0
}

function describe(
  { topicId, partition, mark }: PinnedMark,
  isPinned: boolean,
): MarkResponse['marks'][number] {
  const { leaderEpoch, startOffset, stableOffset, endOffset, dropped } = mark
  return {
    topicId,
    partition,
    leaderEpoch,
    startOffset,
    stableOffset,
    endOffset,
    isPinned,
    dropped: [...dropped],
  }
}
