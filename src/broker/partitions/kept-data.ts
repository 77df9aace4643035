/**
 * Limits the disk space of the data that a broker keeps for an operator to inspect: files moved out of a log (set aside), and
 * logs that belong to no partition here (stray logs). Control plane.
 *
 * Invariant: nothing is removed that may be the only copy of a record, unless a committed record has deleted its topic. Such data
 * can exceed the bound, and `millrace cluster health` names it.
 */
import { PARTITION_EPOCH_STEP } from '../../controller/recovered-image.ts'
import type { Logger } from '../../env/index.ts'
import type { LogManager, SetAsideRecords } from '../../log/manager/log-manager.ts'
import type { KeptLog } from '../../log/manager/kept-logs.ts'
import type { PartitionLog } from '../../log/partition-log.ts'
import type { ClusterImage, PartitionImage } from '../../metadata/cluster-image.ts'
import { finalizedVersion, FormerLevel } from '../../metadata/features.ts'
import type { EpochEnd } from '../../replication/follower-state.ts'

/** The space limit is the smaller of `BYTES_MAX` and `VOLUME_SHARE_MAX` of the volume. It is 0 while disk space is low. */
const BYTES_MAX = 2 ** 30
const VOLUME_SHARE_MAX = 0.1
/** The maximum number of set-aside files and stray logs that are kept for inspection. DescribeLogDirs lists up to this many of each kind. */
export const KEPT_COUNT_MAX = 4096
/**
 * Data that was kept for inspection may be deleted once this many in-sync replicas hold its records. One is not enough, because
 * that replica's disk may be damaged.
 */
const COPIES_MIN = 2

export interface KeptDataSource {
  readonly logger: Logger
  readonly logs: LogManager
  readonly image: () => ClusterImage
  readonly deletedTopicIds: () => ReadonlySet<string>
  /** See calls/leader-epoch-end.ts. */
  readonly findEpochEnd: (topic: string, partition: number, leaderEpoch: number) => Promise<EpochEnd | null>
}

/** Removes the stray logs of deleted topics. Then removes redundant data, oldest first, until the remaining data is within the limit. */
export async function boundKeptData(source: KeptDataSource): Promise<void> {
  const { logger, logs, deletedTopicIds } = source
  const kept = [...(await logs.listSetAside()), ...(await logs.keptLogs.list())]
  if (kept.length === 0) return
  const { state, totalBytes } = await logs.space()
  const bytesMax = state === 'ok' ? Math.min(BYTES_MAX, totalBytes * VOLUME_SHARE_MAX) : 0
  const isDeleted = (each: SetAsideRecords | KeptLog): boolean =>
    'kind' in each && deletedTopicIds().has(each.topicId ?? '')
  kept.sort((a, b) => Number(isDeleted(b)) - Number(isDeleted(a)) || a.timeMs - b.timeMs)
  let bytes = kept.reduce((sum, each) => sum + each.bytes, 0)
  let count = kept.length
  for (const each of kept) {
    if (!isDeleted(each)) {
      if (bytes <= bytesMax && count <= KEPT_COUNT_MAX) return
      if (!(await ('kind' in each ? isRedundantLog(source, each) : isRedundantFile(source, each)))) continue
    }
    logger.warn('Removing set-aside data that replicas hold too, or whose topic is deleted', {
      event: 'log.set_aside_removed',
      ...each,
    })
    await logs.removeKept(each.path)
    bytes -= each.bytes
    count--
  }
}

/**
 * Whether the partition may have lost committed records that are in a log whose last leader epoch is `leaderEpoch`. Losses in
 * earlier epochs do not count, because the log was truncated to match the leader after each of them.
 *
 * @param featureLevel - The `millrace.version` level when the log was last a replica. Level 3 records a loss in the same way as
 * an election by log comparison, and lower levels record neither.
 */
export function mayHaveLostSince(state: PartitionImage, leaderEpoch: number, featureLevel: number): boolean {
  if (featureLevel < FormerLevel.LOG_COMPARISON) return true
  const isSameQuorum =
    leaderEpoch <= state.leaderEpoch && state.leaderEpoch - leaderEpoch < PARTITION_EPOCH_STEP / 2
  const lossEpoch = featureLevel < FormerLevel.ACCEPTED_LOSS ? state.recoveryEpoch : state.lossEpoch
  return !isSameQuorum || (lossEpoch ?? -1) > leaderEpoch
}

/** Like `mayHaveLostSince`, for a log that is currently a replica. */
export function mayHaveLost(image: ClusterImage, log: PartitionLog, leaderEpoch: number): boolean {
  const state = image.topicsById.get(log.topicId)?.partitions[log.partition]
  return state === undefined || mayHaveLostSince(state, leaderEpoch, finalizedVersion(image))
}

async function isRedundantFile(source: KeptDataSource, file: SetAsideRecords): Promise<boolean> {
  const { topic, partition, cause, startOffset, endOffset, isRestored } = file
  if (isRestored || (cause === 'torn' && startOffset === endOffset)) return true
  // Before deleting set-aside records, check only that other replicas have them. This replica need not have them yet: a log that
  // is being refetched may need the disk space of its old copy before it can catch up.
  const log = topic === null || partition === null ? undefined : source.logs.get(topic, partition)
  if (log === undefined || startOffset === endOffset) return false
  const { topicId } = log
  const featureLevel = finalizedVersion(source.image())
  return isOnReplicas(source, { ...file, topic: log.topic, partition: log.partition, topicId, featureLevel })
}

async function isRedundantLog(source: KeptDataSource, log: KeptLog): Promise<boolean> {
  return !log.hasSetAsideFiles && (await isOnReplicas(source, log))
}

/**
 * Whether enough in-sync replicas hold all records of this log. The leader must confirm that it has the log's last batch, because
 * the metadata does not record every loss, for example when the only candidate was damaged.
 */
async function isOnReplicas(
  { image, findEpochEnd }: KeptDataSource,
  log: Pick<KeptLog, 'topic' | 'topicId' | 'partition' | 'leaderEpoch' | 'endOffset' | 'featureLevel'>,
): Promise<boolean> {
  const state = image().topicsById.get(log.topicId ?? '')?.partitions[log.partition]
  if (state === undefined || state.leader === null || state.isr.length < COPIES_MIN) return false
  if (mayHaveLostSince(state, log.leaderEpoch ?? -1, log.featureLevel)) return false
  const end = await findEpochEnd(log.topic, log.partition, log.leaderEpoch ?? -1)
  return end?.epoch === log.leaderEpoch && end.endOffset >= log.endOffset
}
