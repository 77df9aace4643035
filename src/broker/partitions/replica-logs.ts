/**
 * Opens, removes and quarantines the logs of this broker's replicas for the partition registry. A failure is recorded
 * for its partition and logged, and does not affect other partitions.
 */
import type { Logger } from '../../env/index.ts'
import { logDirectoryName } from '../../log/fs/file-names.ts'
import type { LogConfig } from '../../log/log-config.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'
import type { PartitionLog } from '../../log/partition-log.ts'
import type { ClusterImage, TopicImage } from '../../metadata/cluster-image.ts'
import { isLedWithout } from './replica-status.ts'
import { createLog } from './stray-logs.ts'

export interface LogFaults {
  /** The failure of the last operation on each log of a topic, by partition. */
  readonly faults: Map<number, Error>
}

interface ReplicaLogsOptions {
  readonly nodeId: number
  readonly logs: LogManager
}

export class ReplicaLogs {
  readonly #logger: Logger
  readonly #options: ReplicaLogsOptions

  constructor(logger: Logger, options: ReplicaLogsOptions) {
    this.#logger = logger
    this.#options = options
  }

  /** Opens or creates the log of a replica. */
  async open(topic: TopicImage, index: number, config: LogConfig): Promise<PartitionLog> {
    const { logs } = this.#options
    const isGone = logs.quarantined.get(logDirectoryName(topic.name, index))?.code === 'LOG_GONE'
    // There is no other replica to copy from, so the log starts empty.
    if (isGone && topic.partitions[index]!.replicas.length === 1) await logs.setAside(topic.name, index)
    const log = await createLog(logs, topic, index, config)
    // A log that failed stays so until the next start recovers it (docs/development/faults.md D4).
    if (log.failure !== null) throw log.failure
    log.updateConfig(config)
    return log
  }

  /** Removes the log of a partition whose topic a committed record has deleted. */
  async removeDeleted(topic: TopicImage, index: number, served: LogFaults): Promise<void> {
    const { logs } = this.#options
    if (logs.get(topic.name, index)?.topicId === topic.id) {
      await this.contained(topic.name, index, served, () => logs.remove(topic.name, index))
    } else if (logs.quarantined.has(logDirectoryName(topic.name, index))) {
      // The owner of the data is uncertain, so it is kept under another name.
      await this.contained(topic.name, index, served, () => logs.setAside(topic.name, index))
    }
  }

  /** Removes the log of a replica that a committed record has reassigned. No failure makes that partition offline. */
  async removeMoved(topic: TopicImage, index: number, served: LogFaults): Promise<void> {
    const { logs } = this.#options
    served.faults.delete(index)
    if (logs.get(topic.name, index)?.topicId !== topic.id) return
    await logs.remove(topic.name, index).catch((error: unknown) => {
      this.#logger.error('Cannot remove the log of a reassigned replica; the next startup sets it aside', {
        event: 'partition.removal_failed',
        topic: topic.name,
        partition: index,
        error: error as Error,
      })
    })
  }

  /** After an unclean election, replaces a quarantined log with its valid prefix, or else with an empty log. The rest is set aside. */
  async salvage(topic: string, partition: number): Promise<void> {
    const { logs } = this.#options
    const isQuarantined = (): boolean => logs.quarantined.has(logDirectoryName(topic, partition))
    if (!isQuarantined()) return
    this.#logger.warn(
      'An unclean election chose a corrupt log; continuing with the records that can be read',
      {
        event: 'partition.salvaged',
        topic,
        partition,
      },
    )
    await logs.salvage(topic, partition)
    if (isQuarantined()) await logs.setAside(topic, partition)
  }

  /**
   * Sets a damaged log aside, so that a new one is fetched from the leader. Only once no image counts on this replica: whatever
   * is left in the old one is in the logs of others then, and its files are kept all the same.
   *
   * @returns Whether the name of the log is free.
   */
  async replaceDamaged(
    topic: TopicImage,
    index: number,
    served: LogFaults,
    image: ClusterImage,
  ): Promise<boolean> {
    const { logs, nodeId } = this.#options
    const partition = topic.partitions[index]
    if (partition === undefined || !logs.quarantined.has(logDirectoryName(topic.name, index))) return false
    if (!isLedWithout(image, partition, nodeId)) return false
    return this.setDamagedAside(topic, index, served, served.faults.get(index)!)
  }

  /** Retries a log that could not be read at startup. @returns Whether it is open now. */
  async retryUnreadable(topic: string, partition: number, served: LogFaults): Promise<boolean> {
    const { logs } = this.#options
    if (!logs.quarantined.has(logDirectoryName(topic, partition))) return false
    try {
      return await logs.retryOpen(topic, partition)
    } catch (error) {
      this.#recordFault(topic, partition, served, error as Error)
      return false
    }
  }

  async setDamagedAside(topic: TopicImage, index: number, served: LogFaults, error: Error): Promise<boolean> {
    this.#logger.warn('Quarantining a corrupt log; its records will be fetched from the leader', {
      event: 'partition.quarantined',
      topic: topic.name,
      partition: index,
      leader: topic.partitions[index]!.leader,
      error,
    })
    const isFree = await this.contained(topic.name, index, served, async () => {
      await this.#options.logs.setAside(topic.name, index)
      return true
    })
    return isFree === true
  }

  /** Runs `task` for one partition; a failure is that partition's alone. */
  async contained<T>(
    topic: string,
    partition: number,
    served: LogFaults,
    task: () => Promise<T>,
  ): Promise<T | undefined> {
    try {
      const result = await task()
      served.faults.delete(partition)
      return result
    } catch (error) {
      this.#recordFault(topic, partition, served, error as Error)
      return undefined
    }
  }

  #recordFault(topic: string, partition: number, served: LogFaults, error: Error): void {
    served.faults.set(partition, error)
    this.#logger.error('Cannot use the log of a partition; the partition is offline', {
      event: 'partition.offline',
      topic,
      partition,
      error,
    })
  }
}
