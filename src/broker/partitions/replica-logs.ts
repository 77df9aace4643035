/**
 * Opens, removes and quarantines the logs of this broker's replicas for the partition registry. A failure is recorded
 * for its partition and logged, and does not affect other partitions.
 */
import { FileError, type Logger } from '../../env/index.ts'
import { logDirectoryName } from '../../log/fs/file-names.ts'
import type { LogConfig } from '../../log/log-config.ts'
import { LogError, MissingStartError } from '../../log/log-error.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'
import type { PartitionLog } from '../../log/partition-log.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../../metadata/cluster-image.ts'
import { finalizedVersion } from '../../metadata/features.ts'
import { mayHaveLostSince } from './kept-data.ts'
import { isCandidate, isLedWithout } from './replica-status.ts'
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
  readonly #image: () => ClusterImage

  /** @param image - Returns the newest metadata image. */
  constructor(logger: Logger, options: ReplicaLogsOptions, image: () => ClusterImage) {
    this.#image = image
    this.#logger = logger
    this.#options = options
  }

  /** Opens or creates the log of a replica. */
  async open(topic: TopicImage, index: number, config: LogConfig): Promise<PartitionLog> {
    const { logs } = this.#options
    const isGone = logs.quarantined.get(logDirectoryName(topic.name, index))?.code === 'LOG_GONE'
    // If the only replica's log is gone, there is nothing to copy from, so start with an empty log.
    if (isGone && topic.partitions[index]!.replicas.length === 1) await logs.setAside(topic.name, index)
    if (this.#acceptsMissingStart(topic.name, index)) {
      this.#logger.warn(
        'The oldest segments of a log are missing, and no other replica can take over; serving the rest',
        {
          event: 'partition.start_missing',
          topic: topic.name,
          partition: index,
        },
      )
      await logs.salvage(topic.name, index, true)
    }
    await this.#quarantineOtherTopic(topic, index)
    await this.#resolveSuspectEpoch(topic, index)
    const log = await createLog(logs, topic, index, config)
    // A failed log remains failed until the next start recovers it (docs/development/faults.md D4).
    if (log.failure !== null) throw log.failure
    log.updateConfig(config)
    return log
  }

  /**
   * Quarantines a log that has another topic's ID, if an election may rely on this replica. The log may really belong to this
   * topic and have a damaged `partition.metadata`, so an empty log must not silently replace it.
   */
  async #quarantineOtherTopic(topic: TopicImage, index: number): Promise<void> {
    const { logs, nodeId } = this.#options
    const log = logs.get(topic.name, index)
    if (log === undefined || log.topicId === topic.id || log.logEndOffset === 0) return
    if (!isCandidate(topic.partitions[index]!, nodeId)) return
    const message = `Cannot open the log ${log.directory}: it has topic ID ${log.topicId}, expected ${topic.id}`
    await logs.quarantine(log, new LogError('LOG_CORRUPT', message))
  }

  /**
   * Handles a last batch whose leader epoch looks corrupt. An epoch that the partition has never reached is repaired. Any other
   * wrong epoch could make an uncommitted batch look like the leader's, so the batch is set aside and fetched again, unless an
   * election may rely on this replica.
   */
  async #resolveSuspectEpoch(topic: TopicImage, index: number): Promise<void> {
    const { logs, nodeId } = this.#options
    const log = logs.get(topic.name, index)
    if (log?.topicId !== topic.id || log.suspectEpoch === null) return
    const { offset, batchEpoch, checkpointEpoch } = log.suspectEpoch
    const fields = { topic: topic.name, partition: index, ...log.suspectEpoch }
    const state = topic.partitions[index]!
    if (batchEpoch > state.leaderEpoch && checkpointEpoch <= state.leaderEpoch) {
      this.#logger.warn(
        'The last batch of a log has a corrupt leader epoch; restoring it from the checkpoint. Check the disk',
        { event: 'partition.epoch_corrupt', ...fields },
      )
      return logs.repairEpoch(log)
    }
    const candidates = state.replicas.filter((id) => isCandidate(state, id))
    const isReliedOn =
      candidates.length === 0 || [...candidates, ...(state.verifiedReplicas ?? [])].includes(nodeId)
    if (isReliedOn || offset < log.logStartOffset) {
      this.#logger.warn(
        'The last batch of a log contradicts the leader epoch checkpoint; keeping it. Check the disk, and compare the replicas at that offset',
        { event: 'partition.epoch_unconfirmed', ...fields },
      )
      return
    }
    this.#logger.warn(
      'The last batch of a log contradicts the leader epoch checkpoint; setting it aside and fetching it again. Check the disk',
      { event: 'partition.epoch_suspect', ...fields },
    )
    await log.truncateTo(offset, { preserve: true }).catch((error: unknown) => {
      // If there is no disk space to set the batch aside, leave it in the log.
      if (!(error instanceof LogError) || error.code !== 'LOG_NO_SPACE') throw error
    })
  }

  /**
   * Whether to serve a log that lacks its oldest segments without waiting for an operator. That is so only if the
   * partition has a single replica, and retention may have deleted the segments.
   */
  #acceptsMissingStart(topic: string, index: number): boolean {
    const { logs } = this.#options
    const image = this.#image()
    const error = logs.quarantined.get(logDirectoryName(topic, index))
    const state = image.topicsByName.get(topic)?.partitions[index]
    if (!(error instanceof MissingStartError) || state === undefined) return false
    return state.replicas.length === 1 && !error.isCertain
  }

  /** Removes the log of a partition whose topic a committed record has deleted. */
  async removeDeleted(topic: TopicImage, index: number, served: LogFaults): Promise<void> {
    const { logs } = this.#options
    if (logs.get(topic.name, index)?.topicId === topic.id) {
      await this.contained(topic.name, index, served, () => logs.remove(topic.name, index))
    } else if (logs.quarantined.has(logDirectoryName(topic.name, index))) {
      // A quarantined log may belong to another topic, so set it aside instead of deleting it.
      await this.contained(topic.name, index, served, () => logs.setAside(topic.name, index))
    }
  }

  /**
   * Removes the log of a replica that a committed record has reassigned, or sets it aside if it may hold records that the partition
   * has lost. A failure here does not make the partition offline.
   *
   * @param before - The partition's last state with this replica.
   * @param isVerified - Whether the leader of that state has accepted the log as a prefix of its own.
   */
  async removeMoved(
    topic: TopicImage,
    index: number,
    served: LogFaults,
    before: PartitionImage,
    isVerified: boolean,
  ): Promise<void> {
    const { logs } = this.#options
    served.faults.delete(index)
    const log = logs.get(topic.name, index)
    if (log?.topicId !== topic.id && !logs.quarantined.has(logDirectoryName(topic.name, index))) return
    const remove = async (): Promise<void> => {
      if (log === undefined || (await this.#mayHoldLostRecords(log, before, isVerified)))
        await logs.setAside(topic.name, index, finalizedVersion(this.#image()))
      else await logs.remove(topic.name, index)
    }
    await remove().catch((error: unknown) => {
      this.#logger.error('Cannot remove the log of a reassigned replica; the next startup sets it aside', {
        event: 'partition.removal_failed',
        topic: topic.name,
        partition: index,
        error: error as Error,
      })
    })
  }

  async #mayHoldLostRecords(log: PartitionLog, state: PartitionImage, isVerified: boolean): Promise<boolean> {
    const { logs, nodeId } = this.#options
    const image = this.#image()
    if (log.config.durability === 'memory') return false
    const isBehind = log.sizeBytes > 0 && !state.isr.includes(nodeId)
    const mayDiffer = !isVerified || mayHaveLostSince(state, log.latestEpoch, finalizedVersion(image))
    if (isBehind && mayDiffer) return true
    return (await logs.listSetAside()).some(
      ({ path, cause, isRestored }) =>
        path.startsWith(`${log.directory}/`) && cause !== 'torn' && !isRestored,
    )
  }

  /**
   * After an unclean election, replaces a quarantined log with its valid prefix, or else with an empty log. The remaining data is
   * set aside.
   */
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
   * Sets a damaged log aside, so that a new copy is fetched from the leader. It does so only once no election can rely on this
   * replica. Other replicas then have all its records, but its files are kept anyway.
   *
   * @returns Whether the log was set aside, so that a new one can be created.
   */
  async replaceDamaged(topic: TopicImage, index: number, served: LogFaults): Promise<boolean> {
    const { logs, nodeId } = this.#options
    const partition = topic.partitions[index]
    if (partition === undefined || !logs.quarantined.has(logDirectoryName(topic.name, index))) return false
    if (!isLedWithout(partition, nodeId)) return false
    return this.setDamagedAside(topic, index, served, served.faults.get(index)!)
  }

  /** Retries a log that could not be read at startup. @returns Whether `open` can succeed now. */
  async retryUnreadable(topic: string, partition: number, served: LogFaults): Promise<boolean> {
    const { logs } = this.#options
    if (!logs.quarantined.has(logDirectoryName(topic, partition))) return false
    if (this.#acceptsMissingStart(topic, partition)) return true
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
      await this.#options.logs.setAside(topic.name, index, finalizedVersion(this.#image()))
      return true
    })
    return isFree === true
  }

  /** Runs `task` for one partition. A failure is recorded for that partition and is not thrown. */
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
    const remedy = error instanceof FileError ? '. Fix the cause; the broker keeps retrying' : ''
    this.#logger.error(`Cannot use the log of a partition; the partition is offline${remedy}`, {
      event: 'partition.offline',
      topic,
      partition,
      error,
    })
  }
}
