/**
 * Claims the bucket for this cluster, and checks with each heartbeat that no clone of the cluster (one started from a copy of its
 * disks) uses the bucket too (docs/development/faults.md O6, O8). Runs on the active controller. Control plane.
 *
 * Two clones that start from the same state both pass the first ownership check. They then overwrite each other's heartbeat
 * object, so at least one reads a heartbeat that it did not write. That clone stops writing and watches the heartbeat:
 * - If the heartbeats continue, it records a conflict.
 * - If they stop, it continues alone in a new generation (period of ownership).
 *
 * The other clone deletes nothing during its first heartbeats, which last longer than the watch.
 *
 * A clone of a stopped cluster finds only heartbeats of its own history. It watches too if they come from another site (site.ts).
 *
 * A clone that has lost the bucket still reads the objects of its own history. It says so in a heartbeat object of its own, which
 * keeps the owner from releasing them (bucket-actions.ts).
 */
import type { SerialQueue } from '../../base/serial-queue.ts'
import type { RemoteSettings } from '../../broker/config/remote-settings.ts'
import type { Controller } from '../../controller/controller.ts'
import {
  advanceClaim,
  branchClaim,
  changeClaim,
  dependsOnBucket,
  type Tick,
} from '../../controller/remote-logs.ts'
import type { Env } from '../../env/index.ts'
import { ObjectStoreError } from '../../env/object-store.ts'
import type { Machine } from '../../env/machine.ts'
import { liveBrokers } from '../../metadata/cluster-image.ts'
import { newClaim, type BucketClaim } from '../../metadata/remote-logs.ts'
import { CONFLICT, OWNERS, padded, RIVAL_HEARTBEAT } from './store/layout.ts'
import {
  claimPrefix,
  isInHistory,
  placeOf,
  standingOf,
  writeHeartbeat,
  writeMarker,
  type BucketView,
  type Owner,
  type Site,
} from './store/ownership.ts'
import { imageOf, keepBranch, listRestorePoints, readRestorePoint } from './store/restore-points.ts'
import { BEHIND, silenceMsFor, type Bucket, type TimedView } from './bucket.ts'
import { readNewestPoint } from './restore-point-writer.ts'
import {
  addressesOf,
  fromStoredSite,
  hasMoved,
  hasNode,
  siteOf,
  toStoredSite,
  type EarlierSite,
  type SiteConfig,
} from './site.ts'

/**
 * The number of heartbeats that this controller writes to the bucket before it may delete objects. A rival (a clone of this
 * cluster) needs two heartbeats to see that this one is running, and one more period to record the conflict.
 */
const HEARTBEATS_BEFORE_DELETION = 5
/** How long the brokers of a copy may take to replace the registrations that they inherited. */
const REGISTRATION_MS = 30_000

const MOVED =
  'this cluster last used it from other addresses, so it may be a copy. If the original has stopped, this cluster continues by itself within 20 seconds'

export interface BucketLeaseParts {
  readonly config: SiteConfig & Pick<RemoteSettings, 'remoteUrl'>
  /** The data directory. */
  readonly directory: string
  readonly clusterId: string
  readonly controller: Controller
  readonly bucket: Bucket
  readonly queue: SerialQueue
}

/** A run: the time for which this process is the active controller in one controller epoch. */
interface Run {
  readonly epoch: number
  readonly id: string
  readonly startMs: number
  heartbeatCount: number
  /** Where the cluster ran before this run. Undefined until it is read, and null once a move is ruled out or has begun a generation. */
  earlierSite?: EarlierSite | null
  /**
   * Set while this cluster watches for a running rival, because the bucket held a heartbeat or restore point of `generation` that
   * this cluster did not write, or wrote from another site. It stays set even if a delayed write by this cluster overwrites that
   * heartbeat.
   */
  watch: {
    readonly generation: number
    readonly heartbeatId: string | undefined
    readonly endMs: number
    /** Whether only the site differs, so that this cluster lacks nothing of the bucket's history. */
    readonly isMove: boolean
  } | null
}

export class BucketLease {
  readonly #env: Env
  readonly #parts: BucketLeaseParts
  readonly #machine: () => Machine
  #lastRun: Run | null = null

  constructor(env: Env, parts: BucketLeaseParts) {
    this.#env = env
    this.#parts = parts
    let machine: Machine | undefined
    this.#machine = () => (machine ??= env.describeMachine?.() ?? { name: '', namespace: '' })
  }

  /** Whether this cluster has verified that it wrote the bucket's newest heartbeat and restore point itself. */
  get isCurrent(): boolean {
    return this.#run.heartbeatCount > 0 && this.#run.watch === null
  }

  get mayDelete(): boolean {
    return (
      this.isCurrent &&
      this.#run.earlierSite === null &&
      this.#run.heartbeatCount >= HEARTBEATS_BEFORE_DELETION
    )
  }

  /** The site that heartbeats and restore points record. Until a move is ruled out, the next controller must still find the earlier one. */
  get storedSite(): Site {
    const { earlierSite } = this.#run
    return earlierSite ? toStoredSite(earlierSite) : this.#site()
  }

  /**
   * Where the cluster ran that stored a point, if that was this cluster or a copy of its disks, and elsewhere.
   * @throws {ObjectStoreError}
   */
  async findOtherSite(pointKey: string): Promise<EarlierSite | null> {
    const { config, controller, bucket } = this.#parts
    if (config.remoteUrl === '') return null
    const point = await readRestorePoint(bucket.store, pointKey)
    const image = imageOf(point, `${bucket.store.url}/${pointKey}`)
    if (image.bucketClaim?.ownerId !== controller.image.bucketClaim?.ownerId) return null
    const site =
      point.site === null ? { addresses: addressesOf(image.brokers.values()) } : fromStoredSite(point.site)
    return hasMoved(site, this.#site(site)) ? site : null
  }

  /**
   * Call it before an operator's request removes anything from a bucket whose standing is `owner`.
   * @throws {ObjectStoreError} If this cluster has moved, and has not begun its own generation yet.
   */
  async checkSite(view: BucketView): Promise<void> {
    if (await this.#hasMoved(this.#run, view)) throw this.#unavailable(MOVED)
  }

  /**
   * Claims the bucket, sends a heartbeat or handles a rival, as the bucket's state requires. Call it with each read of the
   * bucket, one call at a time. @throws {ObjectStoreError}
   */
  async review(view: TimedView): Promise<void> {
    const { controller, bucket, queue } = this.#parts
    const run = this.#run
    const claim = controller.image.bucketClaim
    const standing = standingOf(view, claim)
    if (standing === 'unclaimed' || standing === 'foreign') return queue.run(() => this.#claim())
    if (claim === null || standing === 'rehearsal' || standing === 'ahead') return
    if (claim.generation < view.owner!.generation) await this.#sendHeartbeat(claim, RIVAL_HEARTBEAT)
    if (standing === 'displaced') return
    if (run.watch?.generation !== claim.generation) run.watch = null
    if (standing === 'owner' && run.watch === null) {
      // On the first heartbeat, also check the newest restore point, which can be more recent than the last heartbeat.
      const point = run.heartbeatCount === 0 ? await readNewestPoint(bucket.store, claim.generation) : null
      if (isInHistory(point?.place ?? null, claim))
        return (await this.#hasMoved(run, view))
          ? this.#watch(run, view, claim, true)
          : this.#prove(run, claim)
    }
    // Keep sending heartbeats during a conflict, so that a restore elsewhere still sees that this cluster is running.
    if (standing === 'conflict') return this.#sendHeartbeat(claim)
    await this.#watch(run, view, claim, false)
  }

  /**
   * Commits the next tick: the counter in the metadata that identifies each heartbeat and restore point as this cluster's.
   * @returns Null if this controller is no longer active, or `generation` is no longer the cluster's generation of bucket ownership.
   */
  advance(generation: number): Promise<Tick | null> {
    return this.#parts.controller.decide(advanceClaim, { runId: this.#run.id, generation })
  }

  /**
   * Makes this cluster the bucket's owner for a generation (a numbered period of ownership), with a new owner ID. Call it from
   * the queue that serializes work on the bucket.
   *
   * @returns Whether this cluster is now the owner.
   * @throws {ObjectStoreError}
   */
  async takeOver(generation: number): Promise<boolean> {
    const { controller, bucket, clusterId } = this.#parts
    const from = controller.image.bucketClaim
    const claim = from?.generation === 0 ? from : newClaim(this.#env.random.uuid())
    if (claim !== from && (await controller.decide(changeClaim, { from, to: claim })) === null) return false
    const { ownerId } = claim
    return this.#confirm(claim, await claimPrefix(bucket.unguarded, { ownerId, generation, clusterId }))
  }

  /**
   * Makes this cluster the owner of the generation (period of ownership) after `owner`'s. All earlier objects are protected from
   * deletion, because a clone of this cluster has also used them. Call it from the serial queue.
   *
   * @param isChosen - Whether an operator chose this cluster, in which case the other claimants withdraw.
   * @returns Whether it succeeded.
   * @throws {ObjectStoreError}
   */
  async branch(owner: Owner, isChosen: boolean): Promise<boolean> {
    const { controller, bucket, clusterId } = this.#parts
    const { clock, logger } = this.#env
    const run = this.#run
    const { ownerId, generation: from } = controller.image.bucketClaim!
    if ((await this.advance(from)) === null) return false
    const generation = Math.max(owner.generation, from) + 1
    const chosenGeneration = isChosen ? generation : owner.chosenGeneration
    await keepBranch(bucket.unguarded, generation - 1, clock.wallTimeMs())
    const next = { ownerId, generation, clusterId, runId: run.id, chosenGeneration }
    const winner = await claimPrefix(bucket.unguarded, next)
    const isMove = run.watch?.isMove === true && owner.generation === from
    const change = { from, generation, isIntact: isChosen || isMove }
    if (winner?.runId !== run.id || !(await controller.decide(branchClaim, change))) return false
    run.watch = run.earlierSite = null
    run.heartbeatCount = 0
    logger.warn(
      'Continuing in a new generation of the bucket; earlier objects stay until they are released',
      {
        event: 'remote.generation_started',
        url: bucket.store.url,
        generation,
        isChosen,
      },
    )
    await bucket.check()
    await this.#prove(run, controller.image.bucketClaim!)
    return true
  }

  /** The highest generation (period of ownership of the bucket) that has a restore point, or 0. */
  async lastGeneration(): Promise<number> {
    return (await listRestorePoints(this.#parts.bucket.store)).names.at(-1)?.generation ?? 0
  }

  get #run(): Run {
    const { epoch } = this.#parts.controller
    const { clock, random } = this.#env
    if (this.#lastRun?.epoch !== epoch)
      this.#lastRun = {
        epoch,
        id: random.uuid(),
        startMs: clock.monotonicMs(),
        heartbeatCount: 0,
        watch: null,
      }
    return this.#lastRun
  }

  #site(earlier?: EarlierSite): Site {
    const { config, directory, controller } = this.#parts
    return siteOf(config, this.#machine(), directory, controller.image, earlier)
  }

  async #hasMoved(run: Run, view: BucketView): Promise<boolean> {
    const read = run.earlierSite === undefined ? await this.#readEarlierSite(view) : null
    // Another call may have decided meanwhile.
    if (run.earlierSite === undefined) run.earlierSite = read
    if (run.earlierSite === null) return false
    if (hasMoved(run.earlierSite, this.#site(run.earlierSite))) return true
    // A controller that the earlier site does not list depends on the brokers' addresses, which may still be the original's.
    const { config, controller } = this.#parts
    const haveRegistered =
      this.#env.clock.monotonicMs() - run.startMs >= REGISTRATION_MS &&
      liveBrokers(controller.image).length > 0
    if (hasNode(run.earlierSite, config.nodeId) || haveRegistered) run.earlierSite = null
    return false
  }

  /** @returns Null if nothing records where this generation has run. */
  async #readEarlierSite({ heartbeat }: BucketView): Promise<EarlierSite | null> {
    const { config, controller, bucket } = this.#parts
    // A bucket in the data directory is copied with it.
    if (config.remoteUrl === '') return null
    const { generation } = controller.image.bucketClaim!
    if (heartbeat?.place?.generation === generation && heartbeat.site !== null)
      return fromStoredSite(heartbeat.site)
    // The heartbeat is lost, or an older release wrote it. A restore point has the brokers' registrations.
    const newest = await readNewestPoint(bucket.store, generation)
    if (newest === null) return null
    const point = await readRestorePoint(bucket.store, newest.key)
    return { addresses: addressesOf(imageOf(point, `${bucket.store.url}/${newest.key}`).brokers.values()) }
  }

  #unavailable(cause: string): ObjectStoreError {
    return new ObjectStoreError('STORE_UNAVAILABLE', `Cannot use ${this.#parts.bucket.store.url}: ${cause}`)
  }

  async #prove(run: Run, claim: BucketClaim): Promise<void> {
    const { controller } = this.#parts
    if (controller.epoch !== run.epoch) return
    const tick = await this.advance(claim.generation)
    // Send a heartbeat even if the heartbeat's sequence number (tick) could not be advanced in the metadata. A controller whose
    // disk is full commits nothing, but its cluster is still running.
    if (tick === null && !(controller.isActive && controller.epoch === run.epoch)) return
    await this.#sendHeartbeat(tick?.claim ?? claim)
    if (tick !== null) run.heartbeatCount++
  }

  #sendHeartbeat(claim: BucketClaim, key?: string): Promise<void> {
    const { clock, random } = this.#env
    const { unguarded, periodMs } = this.#parts.bucket
    const timestampMs = Math.floor(clock.wallTimeMs())
    return writeHeartbeat(
      unguarded,
      {
        id: random.uuid(),
        timestampMs,
        periodMs,
        place: placeOf(claim),
        site: this.storedSite,
      },
      key,
    )
  }

  async #watch(run: Run, view: TimedView, { generation }: BucketClaim, isMove: boolean): Promise<void> {
    const { controller, bucket, queue } = this.#parts
    const { clock } = this.#env
    const { heartbeat, owner } = view
    const endMs = clock.monotonicMs() + silenceMsFor(heartbeat)
    const watch = (run.watch ??= { generation, heartbeatId: heartbeat?.id, endMs, isMove })
    // Confirm that this controller is still active. A deposed one would mistake its successor's heartbeats for a rival's.
    const tick = await this.advance(generation)
    if (tick === null || controller.epoch !== run.epoch) return
    if (heartbeat?.id !== watch.heartbeatId && !isInHistory(heartbeat?.place ?? null, tick.claim)) {
      // Keep all objects: the conflict may end with a restore, whose newest point can come from either cluster.
      await keepBranch(bucket.unguarded, owner!.generation, clock.wallTimeMs())
      await writeMarker(bucket.unguarded, OWNERS + padded(owner!.generation) + CONFLICT, clock.wallTimeMs())
      await bucket.check()
      return
    }
    // Decide whether the other cluster's heartbeats have stopped. Use the time at which the bucket was read, because only a read
    // can show that. Allow half a period of slack, because reads are a period apart.
    const isSilent = view.startMs + bucket.periodMs / 2 >= watch.endMs
    const branch = async (): Promise<boolean> =>
      controller.image.bucketClaim?.generation !== generation || this.branch(owner!, false)
    if (isSilent && (await queue.run(branch))) return
    throw this.#unavailable(watch.isMove ? MOVED : BEHIND)
  }

  async #claim(): Promise<void> {
    const { controller, bucket } = this.#parts
    const { owner } = await bucket.check()
    const claim = controller.image.bucketClaim
    if (claim?.isRehearsal === true) return
    if (owner !== null) {
      if (claim?.generation === 0) await this.#confirm(claim, owner)
    } else if ((await this.lastGeneration()) > 0) {
      // The bucket has restore points, but no object that names its owner. Do not claim it, because the cleanup would delete
      // everything in it as unused.
      const message = `Cannot use ${bucket.store.url}: it has restore points but no owner object. Put the objects in owners/ back, or run "millrace restore --from-bucket" on a new cluster`
      throw new ObjectStoreError('OBJECT_NOT_FOUND', message)
    } else if (!dependsOnBucket(controller.image)) await this.takeOver(1)
  }

  async #confirm(claim: BucketClaim, owner: Owner | null): Promise<boolean> {
    if (owner?.ownerId !== claim.ownerId) return false
    const { controller, bucket } = this.#parts
    const to = { ...claim, generation: owner.generation }
    if ((await controller.decide(changeClaim, { from: claim, to })) === null) return false
    this.#run.earlierSite = null
    await bucket.check()
    await this.#prove(this.#run, to)
    return true
  }
}
