/** Tiered storage on one broker: connects its parts and runs their periodic work. See docs/development/tiered-storage-design.md. */
import { syncMetadata } from '../../broker/cluster/sync-metadata.ts'
import type { NodeParts } from '../../broker/service.ts'
import { POLL_UPLOADS } from './calls.ts'
import type { Controller } from '../../controller/controller.ts'
import { dependsOnBucket } from '../../controller/remote-logs.ts'
import type { Cancel, Env } from '../../env/index.ts'
import { ObjectStoreError } from '../../env/object-store.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import { RemoteLogStep } from '../../protocol/messages/remote-logs.ts'
import type { Partition } from '../../replication/partition.ts'
import { isInherited } from './store/layout.ts'
import type { Cuts } from '../cuts/cuts.ts'
import { manageBucket } from './bucket-actions.ts'
import { BucketKeeper } from './bucket-keeper.ts'
import { Bucket, NOT_ENABLED } from './bucket.ts'
import { ControllerStatus } from './controller-status.ts'
import { CommitError, commitRemoteLog, type CommitPorts } from './log-commits.ts'
import { RemoteProblems, type RemoteProblem } from './problems.ts'
import { ReplicaPort } from './replica-port.ts'
import { Restorer } from './restorer.ts'
import { Uploads } from './uploads.ts'
import type { RetentionParts } from '../../broker/retention-port.ts'

/**
 * The timeout of a metadata sync. The request can queue behind a forwarded restore on the same connection, and a timeout would
 * close the connection and fail the restore, so it must outlast any restore.
 */
const SYNC_TIMEOUT_MS = 3_600_000

const OWNER_RETRY_MS = 500

export interface RemoteStorageParts
  extends
    RetentionParts,
    Pick<NodeParts, 'config' | 'logs' | 'partitions' | 'follower' | 'calls' | 'onDefect'> {
  readonly controller: Controller
  readonly gateway: NodeParts['controller']
  readonly cuts: Cuts
}

/** The copy of a tiered partition, as its leader sees it. */
export interface RemoteStatus {
  readonly remoteBytes: number
  readonly uploadLagBytes: number
  readonly uploadLagMs: number
}

export class RemoteStorage {
  readonly bucket: Bucket
  readonly problems: RemoteProblems
  readonly port: ReplicaPort
  readonly uploads: Uploads
  readonly keeper: BucketKeeper
  readonly #restorer: Restorer
  readonly #controllerStatus: ControllerStatus
  readonly #env: Env
  readonly #parts: RemoteStorageParts
  readonly #commits: CommitPorts
  /**
   * The replicas whose local segments are being deleted after an upload, each with whether its copy in the bucket has changed
   * since the deletion began.
   */
  readonly #trimming = new Map<Partition, boolean>()
  #cancelReview: Cancel = () => undefined
  #cancelCheck: Cancel = () => undefined
  /** Whether the last read of the bucket confirmed that this cluster owns it. Local segments are deleted only then. */
  #isConfirmed = false
  #isStopped = false

  constructor(env: Env, parts: RemoteStorageParts) {
    const { config, logs, partitions, controller, gateway, follower, cuts, calls, retention, onDefect } =
      parts
    const { clock, logger } = env
    const image = (): typeof follower.image => follower.image
    const problems = new RemoteProblems(env)
    const sync = (): Promise<boolean> => syncMetadata(gateway, follower, SYNC_TIMEOUT_MS)
    const bucket = new Bucket(env, config, logs.directory, { image, sync, onDefect }, problems)
    this.#env = env
    this.#parts = parts
    this.#commits = { clock, nodeId: config.nodeId, gateway, follower }
    this.problems = problems
    this.bucket = bucket
    this.port = new ReplicaPort(clock, {
      settings: config,
      manifests: bucket.manifests,
      problems,
      image,
      partitions,
      calls,
    })
    this.uploads = new Uploads(env, {
      config,
      bucket,
      partitions,
      problems,
      retention,
      onDefect,
      nowMs: () => logs.maintenance.nowMs(),
      commit: (...change) => commitRemoteLog(this.#commits, ...change),
    })
    this.keeper = new BucketKeeper(env, {
      config,
      directory: logs.directory,
      clusterId: logs.clusterId,
      bucket,
      cuts,
      image,
      controller,
      problems,
      retention,
      onDefect,
      poll: async (brokerId, request) => {
        const outcome = await calls.toNode(brokerId, POLL_UPLOADS, request)
        return typeof outcome === 'string' ? null : outcome
      },
      nowMs: () => logs.maintenance.nowMs(),
    })
    this.#restorer = new Restorer({
      config,
      clock,
      logger,
      random: env.random,
      controller,
      bucket,
      keeper: this.keeper,
    })
    this.#controllerStatus = new ControllerStatus({ nodeId: config.nodeId, gateway, calls, image, problems })
    if (config.isRemoteStorageEnabled)
      cuts.onMarked = (partition, mark) => this.uploads.onMarked(partition, mark)
  }

  get isEnabled(): boolean {
    return this.#parts.config.isRemoteStorageEnabled
  }

  start(): void {
    if (!this.isEnabled || this.#isStopped) return
    this.#checkOwner()
    this.#review()
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelReview()
    this.#cancelCheck()
    this.uploads.stop()
    this.bucket.store.close()
  }

  createRestorePoint(request: RequestOf<'CreateRestorePoint'>): ResponseOf<'CreateRestorePoint'> {
    return this.keeper.createRestorePoint(request)
  }

  restore(request: RequestOf<'RestoreFromBucket'>): Promise<ResponseOf<'RestoreFromBucket'>> {
    return this.#restorer.restore(request)
  }

  manage(request: RequestOf<'ManageBucket'>): Promise<ResponseOf<'ManageBucket'>> {
    const { controller } = this.#parts
    return manageBucket(
      { clock: this.#env.clock, controller, bucket: this.bucket, keeper: this.keeper },
      request,
    )
  }

  listProblems(): readonly RemoteProblem[] {
    if (this.isEnabled) return this.problems.list()
    return dependsOnBucket(this.#parts.follower.image) ? [{ kind: 'bucket', message: NOT_ENABLED }] : []
  }

  /** Null if this broker neither has nor needs a bucket. */
  describeBucket(): ResponseOf<'DescribeLogDirs'>['bucket'] {
    const problems = [...this.listProblems()]
    if (!this.isEnabled && problems.length === 0) return null
    const uploadDelayMs = this.#parts.config.remoteUploadDelayMs
    return {
      url: this.bucket.store.url,
      uploadDelayMs,
      restorePointMs: this.keeper.restorePointMs ?? this.#controllerStatus.restorePointMs ?? -1,
      problems,
      restorePointRetentionMs:
        this.bucket.standing === 'rehearsal' ? -1 : this.#parts.config.restorePointRetentionMs,
      keepsBranches: this.keeper.keepsBranches || this.#controllerStatus.keepsBranches,
    }
  }

  /** The size and upload lag of the partition's copy in the bucket. Null unless this broker leads the partition and it is tiered. */
  statusOf(partition: Partition): RemoteStatus | null {
    const { remoteLog, log, isLeader, stopped, topic } = partition
    if (
      !isLeader ||
      stopped !== null ||
      this.#parts.partitions.topicConfig(topic).remoteStorageEnable !== 'true'
    )
      return null
    const uploadLagBytes = log.export.bytesFrom(Math.max(remoteLog?.endOffset ?? 0, log.logStartOffset))
    return {
      remoteBytes: remoteLog?.sizeBytes ?? 0,
      uploadLagBytes,
      // A rehearsal cluster (a read-only trial restore) never uploads, so it has no upload lag.
      uploadLagMs: this.bucket.standing === 'rehearsal' ? 0 : Math.round(this.uploads.lagMsOf(partition)),
    }
  }

  /**
   * The first step of DeleteRecords: raises the start offset of the copy. It needs the controller, but not the bucket. @returns
   * Null on success.
   */
  async deleteRecordsBefore(partition: Partition, offset: number): Promise<ErrorName | null> {
    const { remoteLog, leaderEpoch } = partition
    if (remoteLog?.isTiered !== true || offset <= remoteLog.startOffset) return null
    try {
      await commitRemoteLog(this.#commits, partition, leaderEpoch, RemoteLogStep.TRIM, {
        ...remoteLog,
        startOffset: offset,
      })
      return null
    } catch (error) {
      if (!(error instanceof CommitError)) throw error
      return error.error === 'FENCED_LEADER_EPOCH' ? 'NOT_LEADER_OR_FOLLOWER' : 'REQUEST_TIMED_OUT'
    }
  }

  /** Frees the disk space that a newly committed copy allows, without waiting for the next retention check. */
  onRemoteLogChanged(partition: Partition): void {
    if (partition.remoteLog?.isTiered !== true || this.#isStopped) return
    this.#confirmCopy(partition)
    const isRunning = this.#trimming.has(partition)
    this.#trimming.set(partition, true)
    if (!isRunning) this.#trim(partition).catch(this.#parts.onDefect)
  }

  async #trim(partition: Partition): Promise<void> {
    const { maintenance } = this.#parts.logs
    const { log } = partition
    const isRunning = (): boolean => partition.stopped === null
    while (this.#trimming.get(partition) === true && isRunning()) {
      this.#trimming.set(partition, false)
      // Followers get the start offset from their leader.
      const startOffset = partition.isLeader ? Math.min(partition.startOffset, partition.highWatermark) : 0
      if (startOffset > log.logStartOffset)
        await maintenance.forEach([log], () => log.deleteRecordsBefore(startOffset))
      if (isRunning()) await maintenance.applyRetention([log])
    }
    this.#trimming.delete(partition)
  }

  #confirmCopies(): void {
    const wasConfirmed = this.#isConfirmed
    this.#isConfirmed = this.bucket.standing === 'owner'
    this.#parts.partitions.forEach((partition) => {
      this.#confirmCopy(partition)
      if (this.#isConfirmed && !wasConfirmed) this.onRemoteLogChanged(partition)
    })
  }

  /**
   * Tells the log whether its copy in the bucket can be relied on. A copy that was taken over from an earlier owner of the bucket
   * cannot, because that cluster may have deleted its objects. The leader first replaces those objects from its disk.
   */
  #confirmCopy({ log, remoteLog }: Partition): void {
    if (remoteLog?.isTiered === true) log.export.confirmCopy(this.#isConfirmed && !isInherited(remoteLog))
  }

  #review(): void {
    this.#confirmCopies()
    this.uploads.review()
    this.keeper.review()
    this.#cancelReview = this.#env.clock.after(this.#parts.config.remoteTaskIntervalMs, () => this.#review())
  }

  /**
   * Reads the bucket's owner, and schedules the next read without waiting. Otherwise a hanging read would pause uploads until it
   * times out.
   */
  #checkOwner(): void {
    const { bucket } = this
    bucket
      .check()
      .then((view) => {
        if (this.#isStopped) return
        this.#confirmCopies()
        this.keeper.onView(view)
      })
      .catch((error: unknown) => {
        if (!(error instanceof ObjectStoreError)) this.#parts.onDefect(error as Error)
      })
    this.#controllerStatus.refresh().catch(this.#parts.onDefect)
    const isSettled =
      bucket.isOwned ||
      bucket.standing === 'rehearsal' ||
      this.listProblems().some(({ kind }) => kind === 'bucket')
    this.#cancelCheck = this.#env.clock.after(isSettled ? bucket.periodMs : OWNER_RETRY_MS, () =>
      this.#checkOwner(),
    )
  }
}
