/**
 * This broker's connection to the bucket. `check` reads the owner object (which names the cluster that may write) and the
 * heartbeat; remote-storage.ts calls it periodically.
 *
 * Writes through `store` succeed only while a recent check has named this cluster as the owner (docs/development/faults.md O6).
 * That also stops a broker that is configured with a different bucket than the other brokers. bucket-lease.ts bypasses this guard
 * through `unguarded`.
 */
import type { Env } from '../../env/index.ts'
import { ObjectStoreError, type ObjectStore } from '../../env/object-store.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { Manifests } from './store/manifests.ts'
import {
  guardWrites,
  readHeartbeat,
  readOwner,
  standingOf,
  type BucketView,
  type Heartbeat,
  type OwnershipState,
} from './store/ownership.ts'
import type { RemoteSettings } from '../../broker/config/remote-settings.ts'
import type { RemoteProblems } from './problems.ts'

const PERIOD_MS = { min: 500, max: 5000 }
/** How long a successful ownership check allows writes, in check periods. The time counts from the start of the check's reads. */
const LEASE_PERIODS = 3
export const DEFAULT_DIRECTORY = 'remote-storage'

export interface TimedView extends BucketView {
  /** The monotonic time at which the reads of the bucket's owner and heartbeat objects began. */
  readonly startMs: number
}

export interface MetadataSource {
  readonly image: () => ClusterImage
  /** Brings this node's metadata up to date, as `syncMetadata` does. */
  readonly sync: () => Promise<boolean>
  readonly onDefect: (error: Error) => void
}

/** The ownership states that stale local metadata can also cause, if it lacks the cluster's latest heartbeats or claim. */
const AMBIGUOUS: ReadonlySet<OwnershipState> = new Set(['behind', 'displaced', 'foreign'])

export class Bucket {
  /** The object store without the ownership check on writes. */
  readonly unguarded: ObjectStore
  readonly store: ObjectStore
  readonly manifests: Manifests
  readonly periodMs: number
  readonly #env: Env
  readonly #problems: RemoteProblems
  readonly #metadata: MetadataSource
  #isSyncing = false
  #view: BucketView = { owner: null, heartbeat: null }
  #readAtMs = -Infinity
  /**
   * The ID of the newest run (one process's time as the active controller) in the metadata when a read last confirmed that this
   * cluster owns the bucket.
   */
  #confirmedRunId: string | undefined

  /** @param directory - The data directory. */
  constructor(
    env: Env,
    settings: RemoteSettings,
    directory: string,
    metadata: MetadataSource,
    problems: RemoteProblems,
  ) {
    this.#env = env
    this.#metadata = metadata
    this.#problems = problems
    this.periodMs = Math.min(PERIOD_MS.max, Math.max(PERIOD_MS.min, settings.remoteUploadDelayMs))
    this.unguarded = openStore(env, settings, directory)
    this.store = guardWrites(this.unguarded, () => {
      if (!this.isOwned)
        throw new ObjectStoreError(
          'STORE_UNAVAILABLE',
          `Cannot write to ${this.store.url}: its owner is not confirmed`,
        )
    })
    this.manifests = new Manifests(this.store)
  }

  get isOwned(): boolean {
    const isRecent = this.#env.clock.monotonicMs() - this.#readAtMs < LEASE_PERIODS * this.periodMs
    return isRecent && this.standing === 'owner'
  }

  /** The bucket's ownership state for this cluster, as of the last successful read. */
  get standing(): OwnershipState {
    return this.#standingIn(this.#view)
  }

  #standingIn(view: BucketView): OwnershipState {
    const claim = this.#metadata.image().bucketClaim
    // A heartbeat can appear in the bucket before this broker's metadata has its tick (sequence number). So accept any tick from
    // the controller run for which ownership was last confirmed. A cloned cluster soon starts a run of its own, to which this
    // exception does not apply.
    const isConfirmed = this.#confirmedRunId !== undefined && claim?.runs?.at(-1)?.id === this.#confirmedRunId
    return standingOf(view, isConfirmed ? { ...claim, tick: Infinity } : claim)
  }

  /**
   * Reads the owner object (which names the cluster that may write) and the heartbeat from the bucket.
   * @throws {ObjectStoreError}
   */
  async check(): Promise<TimedView> {
    const startMs = this.#env.clock.monotonicMs()
    try {
      const [owner, heartbeat] = await Promise.all([readOwner(this.unguarded), readHeartbeat(this.unguarded)])
      if (startMs >= this.#readAtMs) [this.#view, this.#readAtMs] = [{ owner, heartbeat }, startMs]
      if (this.standing === 'owner')
        this.#confirmedRunId = this.#metadata.image().bucketClaim!.runs?.at(-1)?.id
      if (AMBIGUOUS.has(this.standing) && this.findProblem() !== null)
        this.#reportAfterSync(this.#view).catch(this.#metadata.onDefect)
      else this.#report()
      return { owner, heartbeat, startMs }
    } catch (error) {
      if (error instanceof ObjectStoreError) this.#problems.report('bucket', '', error.message)
      throw error
    }
  }

  #report(): void {
    const problem = this.findProblem()
    if (problem === null) this.#problems.clear('bucket', '')
    else this.#problems.report('bucket', '', problem, () => this.isOwned || this.standing === 'rehearsal')
  }

  /**
   * Syncs the metadata, and reports an ownership problem only if `view` still conflicts with it. Stale metadata must not be
   * mistaken for another cluster.
   */
  async #reportAfterSync(view: BucketView): Promise<void> {
    if (this.#isSyncing) return
    this.#isSyncing = true
    const isSynced = await this.#metadata.sync().finally(() => (this.#isSyncing = false))
    if (isSynced && AMBIGUOUS.has(this.#standingIn(view))) this.#report()
  }

  /** Why this cluster may not write, as of the last read. */
  findProblem(): string | null {
    const image = this.#metadata.image()
    const { owner } = this.#view
    const hasOwned = (image.bucketClaim?.generation ?? 0) > 0
    const claim = 'run "millrace cluster claim-bucket"'
    const causes: Record<OwnershipState, string | null> = {
      owner: null,
      rehearsal: null,
      unclaimed: hasOwned
        ? "it does not hold this cluster's data. Give every broker the remote.log.storage.url that the cluster used before"
        : null,
      foreign: hasOwned
        ? `cluster ${owner?.clusterId} owns it now. Stop this cluster, or check remote.log.storage.url`
        : owner?.ownerId === image.bucketClaim?.ownerId
          ? null
          : `it holds the data of an earlier or another cluster (${owner?.clusterId}). Run "millrace restore --from-bucket", or set another prefix`,
      behind: BEHIND,
      conflict: `two clusters with copies of the same disks are in conflict over it, so neither uploads or deletes anything. Stop the copy, and ${claim} on the cluster that keeps the bucket`,
      displaced: `it was given to another cluster with a copy of the same disks. Stop this cluster; to take the bucket back, ${claim}`,
      ahead: `it lacks this cluster's newest owner object. Check remote.log.storage.url and put the objects back, or ${claim}`,
    }
    const cause = causes[this.standing]
    return cause === null ? null : `Cannot use ${this.store.url}: ${cause}`
  }
}

/**
 * How long the heartbeat must stay unchanged to show that its writer has stopped. Neither its timestamp nor its absence shortens
 * that: clocks can differ by any amount, and an object can be lost.
 */
export function silenceMsFor(heartbeat: Heartbeat | null): number {
  return LEASE_PERIODS * Math.min(heartbeat?.periodMs ?? Infinity, PERIOD_MS.max)
}

export const BEHIND =
  'a copy or a later state of this cluster has used it. If that has stopped, this cluster continues by itself within 20 seconds'

function openStore({ openObjectStore }: Env, settings: RemoteSettings, directory: string): ObjectStore {
  if (!settings.isRemoteStorageEnabled || openObjectStore === undefined) return NO_STORE
  const given = (text: string): string | undefined => (text === '' ? undefined : text)
  const path = `${directory}/${DEFAULT_DIRECTORY}`
    .replace(/^\/?/, '/')
    .split('/')
    .map(encodeURIComponent)
    .join('/')
  const { remoteEncryption: encryption, remotePathStyle: pathStyle } = settings
  return openObjectStore({
    url: given(settings.remoteUrl) ?? `file://${path}`,
    timeoutMs: settings.remoteTimeoutMs,
    endpoint: given(settings.remoteEndpoint),
    region: given(settings.remoteRegion),
    usesPathStyle: pathStyle === '' ? undefined : pathStyle.toLowerCase() === 'true',
    accessKeyId: given(settings.remoteAccessKeyId),
    secretAccessKey: given(settings.remoteSecretAccessKey),
    serverSideEncryption: encryption === 'AES256' || encryption === 'aws:kms' ? encryption : undefined,
    kmsKeyId: given(settings.remoteKmsKeyId),
  })
}

export const NOT_ENABLED =
  'Cannot use the bucket: tiered storage is off on this node. Set remote.log.storage.system.enable=true and remote.log.storage.url on every broker and controller'

function refuse(): Promise<never> {
  return Promise.reject(new ObjectStoreError('STORE_NOT_FOUND', NOT_ENABLED))
}

const NO_STORE: ObjectStore = {
  url: '',
  put: refuse,
  get: refuse,
  remove: refuse,
  list: () => ({ [Symbol.asyncIterator]: () => ({ next: refuse }) }),
  close: () => undefined,
}
