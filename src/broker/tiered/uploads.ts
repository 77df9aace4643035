/** Runs the uploaders of the partitions that this broker leads, in turns and within bounds on requests and memory. Control plane. */
import { backoffMs } from '../../base/backoff.ts'
import { Lanes } from '../../base/serial-queue.ts'
import { FileError } from '../../env/index.ts'
import type { Env } from '../../env/index.ts'
import { ObjectStoreError } from '../../env/object-store.ts'
import { LogError } from '../../log/log-error.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import type { Partition } from '../../replication/partition.ts'
import type { ObjectNames } from '../../tiered/layout.ts'
import { Pacer } from '../../tiered/pacer.ts'
import { uploadSegment } from '../../tiered/segment-upload.ts'
import type { UploadedSegment, UploadRange } from '../../tiered/segment-upload.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { Mark } from '../cut/mark.ts'
import type { PartitionRegistry } from '../partitions/partition-registry.ts'
import type { Bucket } from './bucket.ts'
import { copyKindOf } from './copy-kind.ts'
import { CommitError } from './log-commits.ts'
import { PartitionUploader } from './partition-uploader.ts'
import type { UploaderPorts } from './partition-uploader.ts'
import type { RemoteProblems } from './problems.ts'

const STEPS_MAX = 16
/** Objects above this size are uploaded in one of a few lanes, which bounds their memory. */
const SMALL_OBJECT_BYTES = 2 ** 21
const LANE_COUNT = 3
const BACKOFF = { initialMs: 100, maxMs: 5000 }
/** A cut is given up when one of its uploads has failed for this long: its marks stop compaction. */
const FAILING_MS_MAX = 20_000

export interface UploadsParts extends Pick<UploaderPorts, 'commit' | 'nowMs'> {
  readonly config: BrokerConfig
  readonly bucket: Bucket
  readonly partitions: PartitionRegistry
  readonly problems: RemoteProblems
  readonly onDefect: (error: Error) => void
}

interface Task {
  readonly uploader: PartitionUploader
  isActive: boolean
  failure: {
    readonly message: string
    readonly sinceMs: number
    readonly count: number
    readonly retryAtMs: number
  } | null
}

export class Uploads {
  uploadedBytes = 0
  readonly #env: Env
  readonly #parts: UploadsParts
  readonly #ports: UploaderPorts
  readonly #pacer: Pacer
  readonly #lanes = new Lanes(LANE_COUNT)
  readonly #tasks = new Map<Partition, Task>()
  readonly #waiting = new Set<Task>()
  /** The newest cut that marked a partition here. */
  #cut: { readonly id: string; readonly tasks: Task[] } | null = null
  #activeCount = 0
  #isStopped = false

  constructor(env: Env, parts: UploadsParts) {
    const { config, bucket, partitions, commit, nowMs } = parts
    this.#env = env
    this.#parts = parts
    this.#pacer = new Pacer(env.clock, () => config.remoteCopyBytesPerSecond)
    this.#ports = {
      ...{ clock: env.clock, random: env.random, manifests: bucket.manifests, commit, nowMs },
      delayMs: config.remoteUploadDelayMs,
      retentionCheckMs: config.retentionCheckMs,
      configOf: ({ topic }) => partitions.topicConfig(topic),
      upload: (partition, names, range) => this.#upload(partition, names, range),
    }
  }

  /** How long the partition's oldest uncopied record has waited. */
  lagMsOf(partition: Partition): number {
    return this.#tasks.get(partition)?.uploader.lag.ageMs ?? 0
  }

  /** Looks at every partition. Call it periodically. */
  review(): void {
    for (const [partition, { uploader }] of this.#tasks)
      if (!uploader.isLeading) this.#tasks.delete(partition)
    this.#parts.partitions.forEach((partition) => {
      if (!partition.isLeader || partition.stopped !== null) return
      const isTiered = this.#ports.configOf(partition).remoteStorageEnable === 'true'
      if (isTiered || partition.remoteLog !== null || this.#tasks.has(partition))
        this.#consider(this.#taskOf(partition))
    })
    this.#startSteps()
  }

  onMarked(partition: Partition, mark: Mark): void {
    if (this.#cut?.id !== mark.cutId) {
      for (const task of this.#cut?.tasks ?? []) this.#unmark(task)
      this.#cut = { id: mark.cutId, tasks: [] }
    }
    if (copyKindOf(partition.topic, this.#ports.configOf(partition)) === null) {
      mark.release()
      return
    }
    const task = this.#taskOf(partition)
    task.uploader.marked = { mark, hasStarted: false, copy: null }
    this.#cut.tasks.push(task)
    this.#consider(task)
    this.#env.clock.endOfTurn(() => this.#startSteps())
  }

  /** Reports the progress of a cut's uploads, and renews its marks. */
  poll(cutId: string): ResponseOf<'PollUploads'> {
    const fail = (failure: string): ResponseOf<'PollUploads'> => ({ pendingCount: 0, failure, copies: [] })
    const { config, bucket } = this.#parts
    if (this.#cut?.id !== cutId) return fail(`broker ${config.nodeId} has restarted, or has no bucket`)
    const copies = []
    let pendingCount = 0
    for (const { uploader, failure } of this.#cut.tasks) {
      const { marked, partition } = uploader
      const name = `${partition.topic}-${partition.index}`
      if (marked?.copy) copies.push(marked.copy)
      else if (marked?.mark.isValid !== true || !uploader.isLeading)
        return fail(`the leader of ${name} has changed`)
      else if (copyKindOf(partition.topic, this.#ports.configOf(partition)) === null)
        return fail(`${name} is no longer copied`)
      else if (failure !== null && this.#env.clock.monotonicMs() - failure.sinceMs > FAILING_MS_MAX)
        return fail(failure.message)
      else if (!bucket.isOwned) return fail(`broker ${config.nodeId} cannot use the bucket`)
      else {
        marked.mark.renew()
        pendingCount++
      }
    }
    return { pendingCount, failure: null, copies: pendingCount === 0 ? copies : [] }
  }

  stop(): void {
    this.#isStopped = true
  }

  #taskOf(partition: Partition): Task {
    const known = this.#tasks.get(partition)
    if (known?.uploader.isLeading === true) return known
    const task = { uploader: new PartitionUploader(this.#ports, partition), isActive: false, failure: null }
    this.#tasks.set(partition, task)
    return task
  }

  #unmark({ uploader }: Task): void {
    uploader.marked?.mark.release()
    uploader.marked = null
  }

  #consider(task: Task): void {
    const { uploader } = task
    if (uploader.marked?.copy === null && !uploader.marked.mark.isValid) this.#unmark(task)
    // Also samples the lag, so it runs even if the task cannot.
    const hasStep = uploader.isLeading && uploader.findStep() !== null
    if (task.isActive) return
    if (!hasStep) task.failure = null
    else if (this.#env.clock.monotonicMs() >= (task.failure?.retryAtMs ?? 0)) this.#waiting.add(task)
  }

  #startSteps(): void {
    if (this.#isStopped || !this.#parts.bucket.isOwned) this.#waiting.clear()
    for (const task of this.#waiting) {
      if (this.#activeCount >= STEPS_MAX) return
      this.#waiting.delete(task)
      const step = task.uploader.isLeading ? task.uploader.findStep() : null
      if (step !== null) this.#run(task, step).catch(this.#parts.onDefect)
    }
  }

  async #run(task: Task, step: () => Promise<void>): Promise<void> {
    const { clock, random } = this.#env
    const { topic, index } = task.uploader.partition
    const name = `${topic}-${index}`
    task.isActive = true
    this.#activeCount++
    try {
      await step()
      task.failure = null
      this.#parts.problems.clear('upload', name)
    } catch (error) {
      if (![ObjectStoreError, CommitError, LogError, FileError].some((kind) => error instanceof kind))
        throw error
      const message = `Cannot upload ${name}: ${(error as Error).message}`
      const count = (task.failure?.count ?? 0) + 1
      const nowMs = clock.monotonicMs()
      const pauseMs = backoffMs(BACKOFF, count, random)
      task.failure = { message, count, sinceMs: task.failure?.sinceMs ?? nowMs, retryAtMs: nowMs + pauseMs }
      if (task.uploader.isLeading && !this.#isStopped)
        this.#parts.problems.report(
          'upload',
          name,
          message,
          () => task.failure === null || !task.uploader.isLeading,
        )
    }
    task.isActive = false
    this.#activeCount--
    this.#consider(task)
    this.#startSteps()
  }

  async #upload({ log }: Partition, names: ObjectNames, range: UploadRange): Promise<UploadedSegment> {
    const { bucket, nowMs } = this.#parts
    const upload = (bytesMax: number): Promise<UploadedSegment> =>
      uploadSegment({ store: bucket.store, pacer: this.#pacer, nowMs: nowMs() }, log, names, {
        ...range,
        bytesMax,
      })
    const estimatedBytes = log.export.bytesFrom(range.startOffset) - log.export.bytesFrom(range.endOffset)
    const uploaded = await (estimatedBytes < SMALL_OBJECT_BYTES / 2
      ? upload(SMALL_OBJECT_BYTES)
      : this.#lanes.run(() => upload(range.bytesMax)))
    this.uploadedBytes += uploaded.part.sizeBytes
    return uploaded
  }
}
