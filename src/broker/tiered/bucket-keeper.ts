/** The work on the bucket that the active controller does for the cluster: claim, heartbeat, restore points and deletion. Control plane. */
import { backoffMs } from '../../base/backoff.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import type { Controller } from '../../controller/controller.ts'
import { outcomeOf, SUCCESS } from '../../controller/operation.ts'
import { changeClaim, dependsOnBucket } from '../../controller/remote-logs.ts'
import type { Env } from '../../env/index.ts'
import { ObjectStoreError } from '../../env/object-store.ts'
import { isVersionFinalized, upgradeRequired, VersionLevel } from '../../metadata/features.ts'
import type { BucketClaim } from '../../metadata/remote-logs.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import { claimPrefix, writeHeartbeat } from '../../tiered/ownership.ts'
import type { Owner } from '../../tiered/ownership.ts'
import { listRestorePoints } from '../../tiered/restore-points.ts'
import { Sweeper } from '../../tiered/sweeper.ts'
import { CutError } from '../cut/cuts.ts'
import { NOT_ENABLED } from './bucket.ts'
import type { ProblemKind, RemoteProblems } from './problems.ts'
import { storeRestorePoint } from './restore-point-writer.ts'
import type { WriterParts } from './restore-point-writer.ts'

const RETRY = { initialMs: 500, maxMs: 10_000 }
const FULL_SWEEP_MS = 86_400_000

export interface KeeperParts extends Pick<
  WriterParts,
  'config' | 'clusterId' | 'bucket' | 'cuts' | 'image' | 'poll'
> {
  readonly controller: Controller
  readonly problems: RemoteProblems
  readonly onDefect: (error: Error) => void
}

export class BucketKeeper {
  /** Orders claims, restores and the deletion of directories. Each of the three has one task at a time. */
  readonly queue = new SerialQueue(3)
  readonly sweeper: Sweeper
  /** The time of the newest restore point; null if there is none or this node is not the active controller. */
  restorePointMs: number | null = null
  readonly #env: Env
  readonly #parts: KeeperParts
  readonly #running = new Set<ProblemKind>()
  /** The controller epoch that the fields below belong to. */
  #epoch = -1
  /** Monotonic. */
  #nextPointMs = 0
  #nextFullSweepMs = 0
  #failureCount = 0
  #failure: string | null = null
  /** A restore point from this wall time on was requested. */
  #wantedMs = -1

  constructor(env: Env, parts: KeeperParts) {
    this.#env = env
    this.#parts = parts
    this.sweeper = new Sweeper({
      manifests: parts.bucket.manifests,
      image: () => parts.controller.image,
      queue: this.queue,
    })
  }

  /** Why this node cannot serve a request for the bucket, or null. */
  findRefusal(): { readonly error: ErrorName; readonly message: string } | null {
    const { controller, config } = this.#parts
    if (!controller.isActive)
      return { error: 'NOT_CONTROLLER', message: 'This node is not the active controller' }
    if (!config.isRemoteStorageEnabled) return { error: 'INVALID_CONFIG', message: NOT_ENABLED }
    if (isVersionFinalized(controller.image, VersionLevel.TIERED_STORAGE)) return null
    const cause = upgradeRequired(controller.image, VersionLevel.TIERED_STORAGE)
    return { error: 'UNSUPPORTED_VERSION', message: `Cannot use the bucket: ${cause}` }
  }

  /** Call after each read of the owner object. */
  onOwner(owner: Owner | null): void {
    if (this.findRefusal() !== null) return
    const { bucket } = this.#parts
    if (!bucket.isOwnedBy(owner)) {
      this.#inBackground('bucket', () => this.queue.run(() => this.#claim()))
      return
    }
    const heartbeat = { id: this.#env.random.uuid(), timestampMs: Math.floor(this.#env.clock.wallTimeMs()) }
    this.#inBackground('bucket', () =>
      writeHeartbeat(bucket.store, { ...heartbeat, periodMs: bucket.periodMs }),
    )
  }

  /** Starts a restore point if one is due. Call it periodically. */
  review(): void {
    const { controller, bucket } = this.#parts
    const epoch = controller.isActive ? controller.epoch : -1
    if (epoch !== this.#epoch) {
      this.#epoch = epoch
      this.restorePointMs = this.#failure = null
      this.#nextPointMs = this.#nextFullSweepMs = this.#failureCount = 0
    }
    const isRequested = this.#failureCount === 0 && this.#wantedMs > (this.restorePointMs ?? -1)
    const isDue = isRequested || this.#env.clock.monotonicMs() >= this.#nextPointMs
    if (isDue && this.findRefusal() === null && bucket.isOwned)
      this.#inBackground('restore-point', () => this.#storePoint(epoch))
  }

  createRestorePoint(request: RequestOf<'CreateRestorePoint'>): ResponseOf<'CreateRestorePoint'> {
    const nowMs = Math.ceil(this.#env.clock.wallTimeMs()) + 1
    const sinceMs = request.sinceMs < 0 ? nowMs : Math.min(request.sinceMs, nowMs)
    const refusal = this.findRefusal()
    if (refusal !== null)
      return { ...outcomeOf(refusal.error, refusal.message), sinceMs, timestampMs: -1, problem: null }
    this.#wantedMs = Math.max(this.#wantedMs, sinceMs)
    this.review()
    const problem =
      this.#parts.problems.list().find(({ kind }) => kind === 'bucket')?.message ?? this.#failure
    return { ...SUCCESS, sinceMs, timestampMs: this.restorePointMs ?? -1, problem }
  }

  /** Makes this cluster the owner of the next generation. Call it on `queue`. @returns Whether it is. @throws {ObjectStoreError} */
  async takeOver(generation: number): Promise<boolean> {
    const { controller, bucket, clusterId } = this.#parts
    const from = controller.image.bucketClaim
    const claim = from?.generation === 0 ? from : { ownerId: this.#env.random.uuid(), generation: 0 }
    if (claim !== from && (await controller.decide(changeClaim, { from, to: claim })) === null) return false
    return this.#confirm(claim, await claimPrefix(bucket.unguarded, { ...claim, generation, clusterId }))
  }

  /** The highest generation that has a restore point, or 0. */
  async lastGeneration(): Promise<number> {
    return (await listRestorePoints(this.#parts.bucket.store)).at(-1)?.generation ?? 0
  }

  async #claim(): Promise<void> {
    const { controller, bucket } = this.#parts
    const owner = await bucket.check()
    const claim = controller.image.bucketClaim
    if (owner !== null) {
      if (claim?.generation === 0) await this.#confirm(claim, owner)
    } else if ((await this.lastGeneration()) > 0) {
      // Claiming it would delete everything in it as unused.
      const message = `Cannot use ${bucket.store.url}: it has restore points but no owner object. Put the objects in owners/ back, or run "millrace restore --from-bucket" on a new cluster`
      throw new ObjectStoreError('OBJECT_NOT_FOUND', message)
    } else if (!dependsOnBucket(controller.image)) await this.takeOver(1)
  }

  async #confirm(claim: BucketClaim, owner: Owner | null): Promise<boolean> {
    if (owner?.ownerId !== claim.ownerId) return false
    const to = { ownerId: claim.ownerId, generation: owner.generation }
    if ((await this.#parts.controller.decide(changeClaim, { from: claim, to })) === null) return false
    await this.#parts.bucket.check()
    return true
  }

  async #storePoint(epoch: number): Promise<void> {
    const { clock, random } = this.#env
    const { controller, config, bucket } = this.#parts
    const claim = controller.image.bucketClaim!
    const startMs = clock.monotonicMs()
    const isWanted = (): boolean => controller.isActive && controller.epoch === epoch
    const nextSequence = (): Promise<number | null> =>
      isWanted() ? controller.decide(changeClaim, { from: claim, to: claim }) : Promise.resolve(null)
    try {
      if (this.restorePointMs === null) {
        const own = (await listRestorePoints(bucket.store)).filter(
          ({ generation }) => generation === claim.generation,
        )
        if (isWanted()) this.restorePointMs = own.at(-1)?.timestampMs ?? null
      }
      const timestampMs = await storeRestorePoint({ ...this.#parts, clock, nextSequence, isWanted })
      if (!isWanted()) return
      this.restorePointMs = timestampMs
      // The wall clock may have stepped back since the request.
      if (this.#wantedMs > clock.wallTimeMs() + 1) this.#wantedMs = -1
      this.#nextPointMs = startMs + config.remoteUploadDelayMs
      this.#failureCount = 0
      this.#failure = null
    } catch (error) {
      this.#failure = (error as Error).message
      this.#nextPointMs = clock.monotonicMs() + backoffMs(RETRY, ++this.#failureCount, random)
      throw error
    }
    this.#inBackground('cleanup', () => this.#sweep(claim.generation))
  }

  async #sweep(generation: number): Promise<void> {
    const nowMs = this.#env.clock.monotonicMs()
    if (nowMs >= this.#nextFullSweepMs) {
      this.sweeper.forget()
      this.#nextFullSweepMs = nowMs + FULL_SWEEP_MS
    }
    // After a takeover, the new owner may have read any restore point that was stored before this check.
    if (this.#parts.bucket.isOwnedBy(await this.#parts.bucket.check())) await this.sweeper.sweep(generation)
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
          if (!(error instanceof ObjectStoreError || error instanceof CutError)) throw error
          const message =
            error instanceof CutError ? `Cannot store a restore point: ${error.reason}` : error.message
          if (controller.isActive) problems.report(kind, 'controller', message, () => !controller.isActive)
        },
      )
      .catch(onDefect)
      .finally(() => this.#running.delete(kind))
  }
}
