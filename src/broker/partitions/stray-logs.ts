/**
 * Handles stray logs: logs in the data directory that belong to no partition of this broker. They are removed only if a committed
 * record has deleted their topic. Any other stray log is set aside and reported. It belongs to a replica that was moved while the
 * broker was down, or to a topic that the metadata does not know (docs/development/faults.md ST-5).
 */
import type { Logger } from '../../env/index.ts'
import { isResourceExhausted } from '../../log/fs/atomic-file.ts'
import { parseLogDirectoryName } from '../../log/fs/file-names.ts'
import type { LogConfig } from '../../log/log-config.ts'
import { LogError } from '../../log/log-error.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'
import type { PartitionLog } from '../../log/partition-log.ts'
import type { ClusterImage, TopicImage } from '../../metadata/cluster-image.ts'
import { finalizedVersion } from '../../metadata/features.ts'

/** The most logs that are removed concurrently, sharing their checkpoint writes. It is well below the limit of the log manager's queue. */
const REMOVALS_MAX = 1000

/** Removes the logs of topics that were deleted while the broker was down. Called once, before any replica is served. */
export async function removeDeletedLogs(
  logger: Logger,
  logs: LogManager,
  deletedTopicIds: ReadonlySet<string>,
): Promise<void> {
  const deleted = logs.owners().filter(({ topicId }) => deletedTopicIds.has(topicId))
  const remove = async ({ topic, partition, topicId }: (typeof deleted)[number]): Promise<void> => {
    const fields = { topic, partition, topicId }
    logger.info('Removing the log of a topic that was deleted while the broker was down', {
      event: 'partition.deleted_log_removed',
      ...fields,
    })
    // Ignore a full disk: the log's files are still removed, and only its checkpoint entries remain.
    await logs.remove(topic, partition, 0).catch((error: unknown) => {
      if (!isResourceExhausted(error)) throw error
    })
  }
  while (deleted.length > 0) await Promise.all(deleted.splice(0, REMOVALS_MAX).map(remove))
}

/**
 * Sets aside the logs that the image does not assign to this broker. Call it once, when the image is first
 * complete, and not during a change of the image. A change that assigns such a replica to this broker again
 * would use a log that is about to be moved away.
 */
export async function setStraysAside(
  logger: Logger,
  logs: LogManager,
  image: ClusterImage,
  nodeId: number,
): Promise<void> {
  for (const { topic: name, partition, topicId } of logs.logs()) {
    const topic = image.topicsByName.get(name)
    const isClaimed = topic?.id === topicId && topic.partitions[partition]?.replicas.includes(nodeId) === true
    if (isClaimed) continue
    logger.warn('Quarantining a log that belongs to no topic of the cluster', {
      event: 'partition.stray_quarantined',
      topic: name,
      partition,
      topicId,
    })
    await logs.setAside(name, partition, finalizedVersion(image))
  }
  for (const directory of [...logs.quarantined.keys()]) {
    const { topic, partition } = parseLogDirectoryName(directory) ?? {}
    if (topic === undefined || partition === undefined) continue
    if (image.topicsByName.get(topic)?.partitions[partition]?.replicas.includes(nodeId) === true) continue
    logger.warn('Quarantining a corrupt log that belongs to no topic of the cluster', {
      event: 'partition.corrupt_stray_quarantined',
      topic,
      partition,
    })
    await logs.setAside(topic, partition, finalizedVersion(image))
  }
}

/**
 * Returns a partition's log, and creates it if necessary. A log left by an earlier topic of the same name is set aside first.
 * Such a log remains if it was not open when its topic was deleted.
 *
 * @throws {LogError | FileError} As `LogManager.create`.
 */
export async function createLog(
  logs: LogManager,
  { name, id }: TopicImage,
  partition: number,
  config: LogConfig,
): Promise<PartitionLog> {
  try {
    return await logs.create(name, partition, id, config)
  } catch (error) {
    if (!(error instanceof LogError) || error.code !== 'LOG_WRONG_TOPIC') throw error
    await logs.setAside(name, partition)
    return logs.create(name, partition, id, config)
  }
}
