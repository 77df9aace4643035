/**
 * Bumps the leader epoch of partitions at their leader's request. A leader requests this when a full disk made it roll
 * back appends that a follower may have fetched (docs/development/faults.md, "A full disk", ST-8). It must not write
 * different batches at those offsets in the same epoch, whereas a new epoch's start offset shows followers where to
 * truncate. If another replica is in sync, it becomes the leader: it has every acknowledged record, and probably disk
 * space.
 */
import type { MetadataRecordInput } from '../metadata/records.ts'
import type { ErrorName } from '../protocol/errors.ts'
import type { Operation } from './operation.ts'
import { electionRules, isHealthy } from './elections.ts'
import { changeOf } from './partition-change.ts'
import { withoutUnreachable } from './reachable-replicas.ts'

export interface RenewLeaderEpochs {
  readonly brokerId: number
  readonly brokerEpoch: number
  /** The partitions, each with the leader epoch to replace. A partition whose leader or epoch has changed is skipped. */
  readonly partitions: readonly {
    readonly topicId: string
    readonly partitionId: number
    readonly leaderEpoch: number
  }[]
}

export interface LeaderEpochsRenewed {
  readonly error: ErrorName
  readonly errorMessage: string | null
}

export const renewLeaderEpochs: Operation<RenewLeaderEpochs, LeaderEpochsRenewed> = {
  decide(request, context) {
    const { image } = context
    const { brokerId, brokerEpoch } = request
    const epoch = image.brokers.get(brokerId)?.epoch
    if (epoch !== brokerEpoch) {
      const message = `Stale broker epoch: broker ${brokerId} has epoch ${epoch ?? 'none'}, the request has ${brokerEpoch}`
      return { records: [], response: { error: 'STALE_BROKER_EPOCH', errorMessage: message } }
    }
    const rulesOf = electionRules(context, (id) => id !== brokerId && isHealthy(context, id))
    const records = request.partitions.flatMap(
      ({ topicId, partitionId, leaderEpoch }): MetadataRecordInput[] => {
        const topic = image.topicsById.get(topicId)
        const partition = topic?.partitions[partitionId]
        if (topic === undefined || partition?.leader !== brokerId) return []
        if (partition.leaderEpoch !== leaderEpoch) return []
        // A record that names the leader starts a new leader epoch, even if the leader is unchanged.
        const change = changeOf(partition, {}, withoutUnreachable(partition, rulesOf(topic), context))
        return [{ kind: 'partitionChange', topicId, partitionId, leader: brokerId, ...change }]
      },
    )
    return { records, response: { error: 'NONE', errorMessage: null } }
  },

  reject: (_request, error, errorMessage) => ({ error, errorMessage }),
}
