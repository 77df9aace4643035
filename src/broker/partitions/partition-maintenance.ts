/**
 * Background maintenance of partitions, retried until it succeeds. It opens logs for which the disk had no
 * space (docs/development/faults.md ST-8, ST-9). It requests new leader epochs for partitions that rolled
 * back records that a follower may have read. It resigns replicas whose logs are unusable. It also reports commit points
 * (positions that cover every committed record), reports the log ends of leaderless partitions until a leader is elected, and
 * limits the data that is set aside.
 *
 * Control plane. A failed attempt is retried. An error that only a defect can cause goes to `onDefect`.
 */
import type { RenewLeaderEpochs } from '../../controller/leader-epochs.ts'
import { FileError, type Cancel, type Env } from '../../env/index.ts'
import { LogError } from '../../log/log-error.ts'
import { RetriedCall } from '../retried-call.ts'
import type { MetadataFollower } from '../cluster/metadata-follower.ts'
import { boundKeptData, type KeptDataSource } from './kept-data.ts'
import type { PartitionRegistry } from './partition-registry.ts'
import type { RequestOf } from '../../protocol/apis.ts'
import {
  failedReplicas,
  findDisputes,
  findLogEnds,
  takeCommitPoints,
  type ReplicaSource,
} from './replica-reports.ts'

/**
 * The interval between two rounds, in ms. After an operator frees disk space, the broker recovers within
 * seconds.
 */
const ROUND_INTERVAL_MS = 5000

/** The backoff after the controller rejects a call, because its disk is full or the quorum has no leader. */
const PAUSE = { initialMs: 100, maxMs: ROUND_INTERVAL_MS }

/** The most partitions in one request to the controller, whose batches are limited in size. Further partitions wait for a later request. */
const PARTITIONS_PER_REQUEST_MAX = 1000

const NOTHING = { partitions: [], logEnds: [], disputes: [], commitPoints: [] }

export interface PartitionMaintenancePorts extends Pick<Env, 'clock' | 'random' | 'logger'> {
  readonly nodeId: number
  readonly logs: KeptDataSource['logs']
  readonly deletedTopicIds: KeptDataSource['deletedTopicIds']
  readonly findEpochEnd: KeptDataSource['findEpochEnd']
  readonly partitions: PartitionRegistry
  readonly follower: MetadataFollower
  /** Asks the controller for new leader epochs; resolves with its error, `NONE` if they are committed. */
  readonly renewLeaderEpochs: (partitions: RenewLeaderEpochs['partitions']) => Promise<string>
  /**
   * Reports to the controller: failed replicas, log ends, commit points (positions that cover every committed record) or disputes
   * (refusals to truncate committed records). Resolves with the controller's error.
   */
  readonly report: (report: Omit<RequestOf<'ResignReplicas'>, 'brokerId' | 'brokerEpoch'>) => Promise<string>
  readonly onDefect: (error: Error) => void
}

export class PartitionMaintenance {
  readonly #ports: PartitionMaintenancePorts
  readonly #renewal: RetriedCall
  readonly #resignation: RetriedCall
  readonly #report: RetriedCall
  #isScheduled = false
  #cancel: Cancel = () => undefined
  #isStopped = false

  constructor(ports: PartitionMaintenancePorts) {
    this.#ports = ports
    const retried = (api: string, problem: string, call: () => Promise<string | null>): RetriedCall =>
      new RetriedCall(ports, {
        pause: PAUSE,
        call,
        onDefect: ports.onDefect,
        onRefused: (error, againInMs) =>
          ports.logger.warn(problem, { event: 'partition.controller_request_failed', api, error, againInMs }),
      })
    this.#renewal = retried(
      'RenewLeaderEpochs',
      'Cannot renew leader epochs; the partitions reject writes until the controller accepts the request',
      () => this.#renewEpochs(),
    )
    this.#resignation = retried(
      'ResignReplicas',
      'Cannot report failed replicas to the controller; retrying',
      () => this.#resign(),
    )
    this.#report = new RetriedCall(ports, {
      pause: PAUSE,
      call: () => this.#reportLogs(),
      onDefect: ports.onDefect,
      onRefused: (error, againInMs) =>
        ports.logger.debug('Cannot report log ends to the controller; retrying', {
          event: 'partition.report_failed',
          error,
          againInMs,
        }),
    })
  }

  /** Starts the periodic maintenance rounds. Call it once. */
  start(): void {
    if (this.#isStopped) return
    this.#cancel = this.#ports.clock.after(ROUND_INTERVAL_MS, () => {
      this.#look().then(
        () => this.start(),
        (error: unknown) => this.#ports.onDefect(error as Error),
      )
    })
  }

  /** Starts no more attempts. An attempt in progress is left to finish. */
  stop(): void {
    this.#isStopped = true
    this.#cancel()
    this.#renewal.stop()
    this.#resignation.stop()
    this.#report.stop()
  }

  /** Requests a new leader epoch at once for the partitions that accept no appends until they have one. */
  epochSpent(): void {
    this.#renewal.now()
  }

  /**
   * Reports failed replicas and log ends at the end of this event-loop turn, so that all partitions that change in the turn share
   * one report.
   */
  reportSoon(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#ports.clock.endOfTurn(() => {
      this.#isScheduled = false
      this.#resignation.now()
      this.#report.now()
    })
  }

  /**
   * Reports failed replicas and log ends to the controller before the broker is unfenced, so that the elections that follow need
   * not wait. If this fails, the periodic reports repeat it.
   */
  async reportAtStartup(): Promise<void> {
    await this.#resign()
    await this.#reportLogs()
  }

  async #look(): Promise<void> {
    const { follower, partitions } = this.#ports
    await follower.between(() => partitions.reopen())
    this.#renewal.now()
    this.#resignation.now()
    this.#report.now()
    if (this.#isStopped) return
    await boundKeptData({ ...this.#ports, image: () => follower.image }).catch((error: unknown) => {
      if (!(error instanceof FileError) && !(error instanceof LogError)) throw error
      this.#ports.logger.warn('Cannot bound the data that is set aside; retrying', {
        event: 'log.set_aside_bound_failed',
        error,
      })
    })
  }

  async #renewEpochs(): Promise<string | null> {
    const spent = [...this.#ports.partitions.withSpentEpochs()].slice(0, PARTITIONS_PER_REQUEST_MAX)
    if (spent.length === 0) return null
    const error = await this.#ports.renewLeaderEpochs(
      spent.map(({ topicId, index, leaderEpoch }) => ({ topicId, partitionId: index, leaderEpoch })),
    )
    return error === 'NONE' ? null : error
  }

  async #resign(): Promise<string | null> {
    const { report } = this.#ports
    const failed = [...failedReplicas(this.#source())]
    const error = await sendAll(failed, (partitions) => report({ ...NOTHING, partitions }))
    return error ?? sendAll([...findDisputes(this.#source())], (disputes) => report({ ...NOTHING, disputes }))
  }

  async #reportLogs(): Promise<string | null> {
    const points = [...takeCommitPoints(this.#source())]
    if (points.length > 0) {
      const error = await sendAll(points, (commitPoints) => this.#ports.report({ ...NOTHING, commitPoints }))
      if (error !== null) return error
    }
    const { ends, isPartial } = findLogEnds(this.#source())
    const error = await sendAll(ends, (logEnds) => this.#ports.report({ ...NOTHING, logEnds }))
    return error ?? (isPartial ? 'LOG_BUSY' : null)
  }

  #source(): ReplicaSource {
    const { nodeId, follower, partitions, logs } = this.#ports
    return { nodeId, image: follower.image, partitions, logs }
  }
}

/** @returns The first error, or null. */
async function sendAll<T>(items: readonly T[], send: (some: T[]) => Promise<string>): Promise<string | null> {
  for (let start = 0; start < items.length; start += PARTITIONS_PER_REQUEST_MAX) {
    const error = await send(items.slice(start, start + PARTITIONS_PER_REQUEST_MAX))
    if (error !== 'NONE') return error
  }
  return null
}
