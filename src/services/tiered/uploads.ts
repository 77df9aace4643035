/** Runs the uploaders of the partitions that this broker leads, in turns and within bounds on requests and memory. Control plane. */
import { backoffMs } from '../../base/backoff.ts'
import { BufferPool } from '../../base/buffer-pool.ts'
import { Lanes } from '../../base/serial-queue.ts'
import { FileError, type Env } from '../../env/index.ts'
import { ObjectStoreError } from '../../env/object-store.ts'
import { LogError } from '../../log/log-error.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import type { Partition } from '../../replication/partition.ts'
import type { Gap } from './store/find-segments.ts'
import { logKey, type ObjectNames } from './store/layout.ts'
import type { Part } from './store/manifests.ts'
import { Pacer } from './store/pacer.ts'
import {
  OBJECT_BYTES,
  uploadSegment,
  type UploadedSegment,
  type UploadRange,
} from './store/segment-upload.ts'
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import type { Mark } from '../cuts/mark.ts'
import type { PartitionRegistry } from '../../broker/partitions/partition-registry.ts'
import type { Bucket } from './bucket.ts'
import { copyKindOf } from './copy-kind.ts'
import { CommitError } from './log-commits.ts'
import { PartitionUploader, type UploaderPorts } from './partition-uploader.ts'
import type { RemoteProblems } from './problems.ts'

const STEPS_MAX = 16
/** The most concurrent upload steps for partitions with a backlog. The remaining slots stay free for other partitions. */
const BACKLOG_STEPS_MAX = 12
const BACKLOG_BYTES = 2 ** 20
/** Objects above this size count as large. Only `LANE_COUNT` large objects are uploaded at once, which bounds their memory. */
const SMALL_OBJECT_BYTES = 2 ** 21
const LANE_COUNT = 3
/**
 * The size of the buffer pool: enough for the reads of one object, each of which may end in a partial batch. Reusing the buffers
 * halves an uploading leader's garbage collection.
 */
const FREE_BYTES_MAX = 1.25 * OBJECT_BYTES
const BACKOFF = { initialMs: 100, maxMs: 5000 }
/**
 * A restore point's cut is abandoned when one of its uploads has kept failing for this long, because the cut blocks compaction
 * until it ends.
 */
const FAILING_MS_MAX = 20_000
/**
 * The limits on a PollUploads response. Producers that do not fit are reported as unknown, and replaced objects that do not fit
 * are found by the daily listing.
 */
const PRODUCERS_MAX = 100_000
const REPLACED_MAX = 50_000

type Poll = ResponseOf<'PollUploads'>

export interface UploadsParts extends Pick<UploaderPorts, 'commit' | 'nowMs' | 'retention'> {
  readonly config: BrokerConfig
  readonly bucket: Bucket
  readonly partitions: PartitionRegistry
  readonly problems: RemoteProblems
  readonly onDefect: (error: Error) => void
}

interface Task {
  readonly uploader: PartitionUploader
  /** The partition's position (mark) in the newest cut. It waits here until the uploader has finished the upload for the previous cut. */
  nextMark: Mark | null
  /** The partition's last stable offset at the last consistent cut that the uploader worked on. */
  markedOffset: number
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
  readonly #buffers = new BufferPool(FREE_BYTES_MAX)
  readonly #tasks = new Map<Partition, Task>()
  readonly #waiting = new Set<Task>()
  /** The newest consistent cut that recorded a position in a partition that this broker leads. */
  #cut: { readonly id: string; readonly tasks: Task[] } | null = null
  /** The names of replaced objects that have not been reported to the controller yet, by directory. */
  #replaced = new Map<string, string[]>()
  #replacedCount = 0
  #activeCount = 0
  #backlogCount = 0
  #isStopped = false

  constructor(env: Env, parts: UploadsParts) {
    const { config, bucket, partitions, commit, nowMs } = parts
    this.#env = env
    this.#parts = parts
    this.#pacer = new Pacer(env.clock, () => config.remoteCopyBytesPerSecond)
    this.#ports = {
      clock: env.clock,
      random: env.random,
      manifests: bucket.manifests,
      commit,
      nowMs,
      retention: parts.retention,
      delayMs: config.remoteUploadDelayMs,
      retentionCheckMs: config.retentionCheckMs,
      configOf: ({ topic }) => partitions.topicConfig(topic),
      erasureLagMsOf: ({ topic }) => partitions.erasureLagMs(topic),
      onReplaced: (directory, names) => this.#noteReplaced(directory, names),
      onRebuilt: (partition, gaps) => this.#noteRebuilt(partition, gaps),
      upload: (partition, names, range) => this.#upload(partition, names, range),
      duplicate: (names, segment) => this.#lanes.run(() => this.#duplicate(names, segment)),
    }
  }

  /** How long the partition's oldest uncopied record has waited. */
  lagMsOf(partition: Partition): number {
    return this.#tasks.get(partition)?.uploader.lag.ageMs ?? 0
  }

  /** Checks every led partition for upload work. Call it periodically. */
  review(): void {
    for (const [partition, task] of this.#tasks) {
      if (task.uploader.isLeading) continue
      this.#unmark(task)
      this.#tasks.delete(partition)
    }
    this.#parts.partitions.forEach((partition) => {
      if (!partition.isLeader || partition.stopped !== null) return
      const isTiered = this.#ports.configOf(partition).remoteStorageEnable === 'true'
      if (isTiered || partition.remoteLog !== null || this.#tasks.has(partition))
        this.#consider(this.#taskOf(partition))
    })
    this.#startSteps()
  }

  onMarked(partition: Partition, mark: Mark): void {
    if (this.#cut?.id !== mark.cutId) this.#cut = { id: mark.cutId, tasks: [] }
    const kind = copyKindOf(partition.topic, this.#ports.configOf(partition))
    if (kind === null) {
      mark.release()
      return
    }
    const task = this.#taskOf(partition)
    const { marked } = task.uploader
    // Let a compacted log finish the upload for its current cut before it starts on the new one. If its copy started over with
    // each new cut, a large copy would never finish.
    const continues =
      kind === 'compacted' && marked?.copy === null && marked.mark.isValid && task.failure === null
    if (continues) task.nextMark?.release()
    else this.#unmark(task)
    task.nextMark = mark
    this.#cut.tasks.push(task)
    this.#consider(task)
    this.#env.clock.endOfTurn(() => this.#startSteps())
  }

  /** Reports the progress of a cut's uploads. */
  poll({ cutId, allowsLag, isFinal }: RequestOf<'PollUploads'>): Poll {
    const { config } = this.#parts
    const replaced = Array.from(this.#replaced, ([directory, names]) => ({ directory, names }))
    this.#replaced = new Map()
    this.#replacedCount = 0
    const response: Poll = {
      pendingCount: 0,
      backlogCount: 0,
      failure: null,
      copies: [],
      partitions: [],
      replaced,
    }
    const fail = (failure: string): Poll => ({
      ...response,
      pendingCount: 0,
      failure,
      copies: [],
      partitions: [],
    })
    if (this.#cut?.id !== cutId) return fail(`broker ${config.nodeId} has restarted, or has no bucket`)
    let room = PRODUCERS_MAX
    for (const task of this.#cut.tasks) {
      this.#updateMarks(task)
      const { marked, partition, isLeading } = task.uploader
      const copy = marked?.mark.cutId === cutId ? marked.copy : null
      const failure = copy === null ? this.#findFailure(task) : null
      if (failure !== null && !allowsLag) return fail(failure)
      if (copy !== null) response.copies.push(copy)
      else if (failure === null) {
        response.pendingCount++
        response.backlogCount += Number(hasMissedCut(task))
      }
      if (!isFinal) continue
      const producers = isLeading && room > 0 ? transactionalProducersOf(partition) : null
      room -= producers?.length ?? 0
      const cause = copy === null ? (failure ?? task.failure?.message ?? 'its upload is in progress') : null
      const { topicId, index } = partition
      response.partitions.push({ topicId, partition: index, cause, producers: room < 0 ? null : producers })
    }
    return response.pendingCount === 0 || isFinal ? response : { ...response, copies: [] }
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Why a partition's upload will not reach its position in the cut (its mark), or null if it still can. */
  #findFailure({ uploader, failure, nextMark }: Task): string | null {
    const { marked, partition } = uploader
    const name = `${partition.topic}-${partition.index}`
    if (!this.#parts.bucket.isOwned) return `broker ${this.#parts.config.nodeId} cannot use the bucket`
    if (failure !== null && this.#hasGivenUp(failure)) return failure.message
    if ((nextMark ?? marked?.mark)?.isValid !== true || !uploader.isLeading)
      return `the leader of ${name} has changed`
    return copyKindOf(partition.topic, this.#ports.configOf(partition)) === null
      ? `${name} is no longer copied`
      : null
  }

  #hasGivenUp(failure: Task['failure']): boolean {
    return failure !== null && this.#env.clock.monotonicMs() - failure.sinceMs > FAILING_MS_MAX
  }

  #noteReplaced(directory: string, names: readonly string[]): void {
    const given = names.filter((name) => name !== '').slice(0, REPLACED_MAX - this.#replacedCount)
    if (given.length > 0) this.#replaced.set(directory, [...(this.#replaced.get(directory) ?? []), ...given])
    this.#replacedCount += given.length
  }

  #noteRebuilt(partition: Partition, gaps: readonly Gap[]): void {
    const { topic, index } = partition
    const name = `${topic}-${index}`
    const missingCount = gaps.reduce((sum, gap) => sum + gap.endOffset - gap.baseOffset, 0)
    this.#env.logger.warn('Rebuilt the manifest of a partition from its objects and the disk', {
      event: 'remote.manifest_rebuilt',
      topic,
      partition: index,
      missingCount,
    })
    this.#parts.problems.clear('damage', name)
    const last = gaps.at(-1)
    if (last === undefined) return
    const message = `Cannot find offsets ${last.baseOffset} to ${last.endOffset - 1} of ${name} in the bucket or on the disk. Put their objects back`
    const isResolved = (): boolean => partition.stopped !== null || partition.startOffset >= last.endOffset
    this.#parts.problems.report('damage', name, message, isResolved)
  }

  #taskOf(partition: Partition): Task {
    const known = this.#tasks.get(partition)
    if (known?.uploader.isLeading === true) return known
    if (known !== undefined) this.#unmark(known)
    const task = {
      uploader: new PartitionUploader(this.#ports, partition),
      nextMark: null,
      markedOffset: 0,
      isActive: false,
      failure: null,
    }
    this.#tasks.set(partition, task)
    return task
  }

  #unmark(task: Task): void {
    task.uploader.marked?.mark.release()
    task.nextMark?.release()
    task.uploader.marked = task.nextMark = null
  }

  /**
   * Moves a task on to its next mark (position in a cut), and renews the leases of its marks. A mark blocks compaction, so it is
   * renewed only while its upload can proceed.
   */
  #updateMarks(task: Task): void {
    const { uploader, nextMark } = task
    if (uploader.marked?.copy === null && !uploader.marked.mark.isValid) {
      uploader.marked.mark.release()
      uploader.marked = null
    }
    if (nextMark !== null && uploader.marked?.copy !== null) {
      uploader.marked = { mark: nextMark, previousOffset: task.markedOffset, hasStarted: false, copy: null }
      task.markedOffset = nextMark.stableOffset
      task.nextMark = null
    }
    if (uploader.marked?.copy !== null || this.#hasGivenUp(task.failure) || !this.#parts.bucket.isOwned)
      return
    uploader.marked.mark.renew()
    task.nextMark?.renew()
  }

  #consider(task: Task): void {
    const { uploader } = task
    this.#updateMarks(task)
    // Call `findStep` even if the task cannot run now, because it also samples the upload lag.
    const hasStep = uploader.isLeading && uploader.findStep() !== null
    if (task.isActive) return
    if (!hasStep) task.failure = null
    else if (this.#env.clock.monotonicMs() >= (task.failure?.retryAtMs ?? 0)) this.#waiting.add(task)
  }

  #startSteps(): void {
    const { isOwned, standing } = this.#parts.bucket
    if (this.#isStopped || !(isOwned || standing === 'rehearsal')) this.#waiting.clear()
    for (const task of this.#waiting) {
      if (this.#activeCount >= STEPS_MAX) return
      const { isLeading, partition } = task.uploader
      const isBacklog = isLeading && hasBacklog(task)
      if (isBacklog && this.#backlogCount >= BACKLOG_STEPS_MAX) continue
      this.#waiting.delete(task)
      // A rehearsal cluster (a read-only trial restore) does not own the bucket and never uploads. Its only work here is to
      // finish downloading restored logs.
      const step =
        isLeading && (isOwned || partition.remoteLog?.isLoading === true) ? task.uploader.findStep() : null
      if (step !== null) this.#run(task, step, isBacklog).catch(this.#parts.onDefect)
    }
  }

  async #run(task: Task, step: () => Promise<void>, isBacklog: boolean): Promise<void> {
    const { clock, random } = this.#env
    const { partition } = task.uploader
    const name = `${partition.topic}-${partition.index}`
    const startOffset = partition.startOffset
    task.isActive = true
    this.#activeCount++
    this.#backlogCount += Number(isBacklog)
    try {
      await step().catch((error: unknown) => {
        // Ignore a failure caused by a concurrent deletion of the log's oldest records. The next step continues from the new
        // start offset.
        if (partition.startOffset === startOffset || !isEffectOfTrim(error)) throw error
      })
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
    this.#backlogCount -= Number(isBacklog)
    this.#consider(task)
    this.#startSteps()
  }

  async #upload(partition: Partition, names: ObjectNames, range: UploadRange): Promise<UploadedSegment> {
    const { bucket, nowMs } = this.#parts
    const { log } = partition
    // Small uploads are urgent, so that they do not queue behind another partition's backlog.
    const isUrgent =
      log.export.bytesFrom(range.startOffset) < BACKLOG_BYTES && !hasMissedCut(this.#tasks.get(partition))
    const admit = (bytes: number): Promise<void> => this.#pacer.admit(bytes, isUrgent)
    const upload = (bytesMax: number): Promise<UploadedSegment> =>
      uploadSegment({ store: bucket.store, buffers: this.#buffers, admit, nowMs: nowMs() }, log, names, {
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

  async #duplicate(names: ObjectNames, segment: Part): Promise<Part> {
    const { store } = this.#parts.bucket
    const bytes = await store.get(logKey(names.directory, segment.name))
    const name = names.segment(segment.baseOffset)
    await this.#pacer.admit(bytes.length, false)
    await store.put(logKey(names.directory, name), [bytes])
    return { ...segment, name }
  }
}

/**
 * Whether a concurrent deletion of the log's oldest records can explain the error: the records or their file are gone, or the
 * controller has a later end offset for the copy.
 */
function isEffectOfTrim(error: unknown): boolean {
  if (error instanceof CommitError) return error.error === 'INVALID_UPDATE_VERSION'
  if (error instanceof FileError) return error.code === 'FILE_NOT_FOUND' || error.code === 'FILE_CLOSED'
  return error instanceof LogError && (error.code === 'LOG_OFFSET_OUT_OF_RANGE' || error.code === 'LOG_BUSY')
}

function hasMissedCut(task: Task | undefined): boolean {
  const marked = task?.uploader.marked
  if (task === undefined || marked?.copy !== null) return false
  const { remoteLog, log } = task.uploader.partition
  // For a compacted log, a newer cut that is already waiting shows that the upload missed its cut. Offsets cannot show that,
  // because the copy's end offset goes back when the copy starts over.
  if (log.config.isCompacted) return task.nextMark !== null
  return Math.max(remoteLog?.endOffset ?? 0, log.logStartOffset) < marked.previousOffset
}

function hasBacklog(task: Task): boolean {
  const { remoteLog, log } = task.uploader.partition
  return (
    hasMissedCut(task) || log.export.bytesFrom(remoteLog?.endOffset ?? log.logStartOffset) >= BACKLOG_BYTES
  )
}

function transactionalProducersOf({ log }: Partition): Poll['partitions'][number]['producers'] {
  return [...log.producers().entries()]
    .filter(
      ({ coordinatorEpoch, transactionFirstOffset }) => coordinatorEpoch >= 0 || transactionFirstOffset >= 0,
    )
    .map(({ producerId: id, lastOffset }) => ({ id, lastOffset }))
}
