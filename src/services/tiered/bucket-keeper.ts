/**
 * The work on the bucket that the active controller does for the cluster: it claims ownership, writes heartbeats, stores restore
 * points and deletes unused objects. Control plane.
 */
import { backoffMs } from '../../base/backoff.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import type { Controller } from '../../controller/controller.ts'
import { outcomeOf, Rejection, SUCCESS } from '../../controller/operation.ts'
import type { Env } from '../../env/index.ts'
import { ObjectStoreError } from '../../env/object-store.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import type { KeepRules } from './store/kept-points.ts'
import { Sweeper } from './store/sweeper.ts'
import { CutError } from '../cuts/cuts.ts'
import { NOT_ENABLED, type TimedView } from './bucket.ts'
import { BucketLease } from './bucket-lease.ts'
import type { ProblemKind, RemoteProblems } from './problems.ts'
import {
  completeToOf,
  describeLag,
  readNewestPoint,
  storeRestorePoint,
  type StoredPoint,
  type WriterParts,
} from './restore-point-writer.ts'

const RETRY = { initialMs: 500, maxMs: 10_000 }
const FULL_SWEEP_MS = 86_400_000
/** How long a request for a restore point counts as pending, in ms. A waiting client repeats its request well within this time. */
const REQUEST_MS = 5000
const OPERATIONS_MAX = 8

export interface KeeperParts extends Pick<
  WriterParts,
  'config' | 'clusterId' | 'bucket' | 'cuts' | 'image' | 'poll' | 'retention'
> {
  /** The data directory. */
  readonly directory: string
  readonly controller: Controller
  readonly problems: RemoteProblems
  /** The wall-clock time that retention uses, which is protected against clock jumps. */
  readonly nowMs: () => number
  readonly onDefect: (error: Error) => void
}

export const REHEARSAL = 'Cannot write to the bucket: this cluster is a rehearsal, which only reads it'

/** Signals that a restore point was stored, but holds older data for some partitions. */
class Lag extends Error {}

export class BucketKeeper {
  readonly bucketLease: BucketLease
  readonly sweeper: Sweeper
  /**
   * The time of the newest restore point in which no partition is behind. Null if there is none, or this node is not the active
   * controller.
   */
  restorePointMs: number | null = null
  readonly #env: Env
  readonly #parts: KeeperParts
  /** Serializes the work on the bucket: claiming ownership, deleting unused objects, and client operations. */
  readonly #queue = new SerialQueue(OPERATIONS_MAX + 2)
  #operationCount = 0
  readonly #running = new Set<ProblemKind>()
  /** The controller epoch that the fields below belong to. */
  #epoch = -1
  /**
   * The newest restore point that the bucket's current owner has stored. If a partition's upload is behind, the next point reuses
   * the partition's entry from this point.
   */
  #previous: StoredPoint | null = null
  /** The last two restore points that this controller stored. Both are from the same generation (period of ownership of the bucket). */
  #own: { readonly key: string; readonly generation: number }[] = []
  /** Until when a client counts as waiting for a restore point. This and the next two times use the monotonic clock. */
  #requestEndMs = 0
  #nextPointMs = 0
  #nextFullSweepMs = 0
  #failureCount = 0
  #failure: string | null = null
  /** The wall-clock time that a requested restore point must cover; -1 if none was requested. */
  #wantedMs = -1

  constructor(env: Env, parts: KeeperParts) {
    this.#env = env
    this.#parts = parts
    this.sweeper = new Sweeper(parts.bucket.manifests, () => parts.controller.image)
    this.bucketLease = new BucketLease(env, { ...parts, queue: this.#queue })
  }

  get keepsBranches(): boolean {
    return this.#parts.controller.isActive && this.sweeper.keepsBranches
  }

  async keepRules(generation: number): Promise<KeepRules> {
    const { config, nowMs, retention } = this.#parts
    const confirm = await retention.confirmExpiry('restore points')
    const { restorePointRetentionMs: retentionMs, remoteUploadDelayMs: intervalMs } = config
    return { generation, intervalMs, ...confirm({ retentionMs, nowMs: nowMs() }) }
  }

  /** Runs an operation while no object is being deleted from the bucket. A cleanup in progress ends early. @throws {Rejection} */
  async runExclusively<T>(operation: () => Promise<T>): Promise<T> {
    if (this.#operationCount >= OPERATIONS_MAX)
      throw new Rejection(
        'INVALID_REQUEST',
        'Cannot use the bucket: too many requests wait for it. Try again',
      )
    this.#operationCount++
    try {
      return await this.#queue.run(operation)
    } finally {
      this.#operationCount--
    }
  }

  /** Why this node cannot serve a request for the bucket, or null. */
  findRefusal(): { readonly error: ErrorName; readonly message: string } | null {
    const { controller, config } = this.#parts
    if (!controller.isActive)
      return { error: 'NOT_CONTROLLER', message: 'This node is not the active controller' }
    if (!config.isRemoteStorageEnabled) return { error: 'INVALID_CONFIG', message: NOT_ENABLED }
    return null
  }

  /**
   * Builds the error for a failed attempt to take ownership of the bucket. After NOT_CONTROLLER, the broker sends the request to
   * the next controller.
   */
  rejectClaim(attempted: string): Rejection {
    if (!this.#parts.controller.isActive)
      return new Rejection('NOT_CONTROLLER', `Cannot ${attempted}: the controller has changed. Try again`)
    return new Rejection(
      'INVALID_REQUEST',
      `Cannot ${attempted}: another cluster has just claimed the bucket, or the metadata quorum cannot commit. See "millrace cluster health"`,
    )
  }

  /**
   * Reviews this cluster's claim on the bucket. Call it after each read of the owner object, the object in the bucket that names
   * the cluster that may write.
   */
  onView(view: TimedView): void {
    if (this.findRefusal() === null) this.#inBackground('bucket', () => this.bucketLease.review(view))
  }

  /** Starts a restore point if one is due. Call it periodically. */
  review(): void {
    const { controller, bucket } = this.#parts
    const epoch = controller.isActive ? controller.epoch : -1
    if (epoch !== this.#epoch) {
      this.#epoch = epoch
      this.restorePointMs = this.#failure = this.#previous = null
      this.#own = []
      this.#nextPointMs = this.#nextFullSweepMs = this.#failureCount = 0
    }
    const isRequested = this.#failureCount === 0 && this.#wantedMs > (this.restorePointMs ?? -1)
    const isDue = isRequested || this.#env.clock.monotonicMs() >= this.#nextPointMs
    if (isDue && this.findRefusal() === null && bucket.isOwned && this.bucketLease.isCurrent)
      this.#inBackground('restore-point', () => this.#storePoint(epoch))
  }

  createRestorePoint(request: RequestOf<'CreateRestorePoint'>): ResponseOf<'CreateRestorePoint'> {
    const nowMs = Math.ceil(this.#env.clock.wallTimeMs()) + 1
    const sinceMs = request.sinceMs < 0 ? nowMs : Math.min(request.sinceMs, nowMs)
    const refusal = this.findRefusal()
    const status = { sinceMs, timestampMs: -1, problem: null, keepsBranches: this.keepsBranches }
    if (refusal !== null) return { ...outcomeOf(refusal.error, refusal.message), ...status }
    if (this.#parts.bucket.standing === 'rehearsal' && sinceMs > 0)
      return { ...outcomeOf('INVALID_REQUEST', REHEARSAL), ...status }
    if (sinceMs > 0) this.#noteRequest(sinceMs)
    this.review()
    const problem =
      this.#parts.problems.list().find(({ kind }) => kind === 'bucket')?.message ?? this.#failure
    return { ...SUCCESS, ...status, timestampMs: this.restorePointMs ?? -1, problem }
  }

  #noteRequest(sinceMs: number): void {
    const nowMs = this.#env.clock.monotonicMs()
    this.#wantedMs = Math.max(this.#wantedMs, sinceMs)
    if (sinceMs <= (this.restorePointMs ?? -1)) return
    if (nowMs >= this.#requestEndMs) this.#nextPointMs = Math.min(this.#nextPointMs, nowMs)
    this.#requestEndMs = nowMs + REQUEST_MS
  }

  async #storePoint(epoch: number): Promise<void> {
    const { clock, random } = this.#env
    const { controller, config, bucket } = this.#parts
    const { generation } = controller.image.bucketClaim!
    const startMs = clock.monotonicMs()
    const isWanted = (): boolean => controller.isActive && controller.epoch === epoch
    const retryAtMs = (maxMs = RETRY.maxMs): number =>
      clock.monotonicMs() + backoffMs({ ...RETRY, maxMs }, ++this.#failureCount, random)
    let stored: StoredPoint
    try {
      const isKnown = this.#previous?.generation === generation
      const previous = isKnown ? this.#previous : await readNewestPoint(bucket.store, generation)
      if (isWanted() && previous !== null) this.restorePointMs ??= completeToOf(previous)
      stored = await storeRestorePoint({
        ...this.#parts,
        clock,
        generation,
        site: this.bucketLease.storedSite,
        previous,
        isWanted,
        nextTick: () => (isWanted() ? this.bucketLease.advance(generation) : Promise.resolve(null)),
        onReplaced: (directory, name) => this.sweeper.consider(directory, name),
      })
    } catch (error) {
      this.#failure = (error as Error).message
      this.#nextPointMs = retryAtMs()
      throw error
    }
    if (!isWanted()) return
    this.#previous = stored
    this.#own = [
      ...this.#own.filter((own) => own.generation === generation),
      { key: stored.key, generation },
    ].slice(-2)
    this.#nextPointMs = startMs + config.remoteUploadDelayMs
    this.#inBackground('cleanup', () => this.#queue.run(() => this.#sweep(isWanted)))
    this.#failure = describeLag(stored, controller.image)
    if (this.#failure !== null) {
      // Schedule a retry. The first retry comes soon, because the cause may be a brief leader change. Unless a client is waiting,
      // later retries back off further, because an upload backlog lasts long and each attempt causes more uploads.
      const isRequested = clock.monotonicMs() < this.#requestEndMs
      const maxMs = isRequested ? RETRY.maxMs : 2 * config.remoteUploadDelayMs
      this.#nextPointMs = Math.min(this.#nextPointMs, retryAtMs(maxMs))
      throw new Lag(this.#failure)
    }
    this.restorePointMs = stored.timestampMs
    // Drop a request whose time is in the future, because the wall clock has stepped back since.
    if (this.#wantedMs > clock.wallTimeMs() + 1) this.#wantedMs = -1
    this.#failureCount = 0
  }

  async #sweep(isWanted: () => boolean): Promise<void> {
    const { bucket, controller } = this.#parts
    const [basis, newest] = this.#own
    if (basis === undefined || newest === undefined || !this.bucketLease.mayDelete) return
    const nowMs = this.#env.clock.monotonicMs()
    if (nowMs >= this.#nextFullSweepMs) {
      this.sweeper.listAll()
      this.#nextFullSweepMs = nowMs + FULL_SWEEP_MS
    }
    const { generation } = basis
    const mayContinue = (): boolean =>
      isWanted() &&
      this.#operationCount === 0 &&
      this.bucketLease.mayDelete &&
      controller.image.bucketClaim?.generation === generation
    const rules = await this.keepRules(generation)
    // Check ownership again. After a takeover, the new owner may be using any restore point that was stored before this check.
    await bucket.check()
    if (bucket.standing !== 'owner') return
    const keys = { basisKey: basis.key, newestKey: newest.key }
    await this.sweeper.sweep({ ...rules, ...keys, mayContinue })
  }

  /** Runs one task of each kind at a time. */
  #inBackground(kind: ProblemKind, task: () => Promise<void>): void {
    const { problems, controller, onDefect } = this.#parts
    if (this.#running.has(kind)) return
    this.#running.add(kind)
    task()
      .then(
        () => problems.clear(kind, 'controller'),
        (error: unknown) => {
          if (!(error instanceof ObjectStoreError || error instanceof CutError || error instanceof Lag))
            throw error
          const message =
            error instanceof CutError ? `Cannot store a restore point: ${error.reason}` : error.message
          if (controller.isActive) problems.report(kind, 'controller', message, () => !controller.isActive)
        },
      )
      .catch(onDefect)
      .finally(() => this.#running.delete(kind))
  }
}
