/**
 * This broker's connection to the bucket. It reads the owner object periodically, and writes only while a recent read named this
 * cluster (docs/development/faults.md O6). That also stops a broker that was given another bucket than the rest.
 */
import type { Env } from '../../env/index.ts'
import { ObjectStoreError } from '../../env/object-store.ts'
import type { ObjectStore } from '../../env/object-store.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { Manifests } from '../../tiered/manifests.ts'
import { guardWrites, readOwner } from '../../tiered/ownership.ts'
import type { Owner } from '../../tiered/ownership.ts'
import type { RemoteSettings } from '../config/remote-settings.ts'
import type { RemoteProblems } from './problems.ts'

const PERIOD_MS = { min: 500, max: 5000 }
/** A read of the owner object allows writes for this many periods from its start. */
export const LEASE_PERIODS = 3
export const DEFAULT_DIRECTORY = 'remote-storage'

export class Bucket {
  /** Writes to it need no ownership. */
  readonly unguarded: ObjectStore
  readonly store: ObjectStore
  readonly manifests: Manifests
  readonly periodMs: number
  readonly #env: Env
  readonly #image: () => ClusterImage
  readonly #problems: RemoteProblems
  #owner: Owner | null = null
  #readAtMs = -Infinity

  /** @param directory - The data directory. */
  constructor(
    env: Env,
    settings: RemoteSettings,
    directory: string,
    image: () => ClusterImage,
    problems: RemoteProblems,
  ) {
    this.#env = env
    this.#image = image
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
    return isRecent && this.isOwnedBy(this.#owner)
  }

  isOwnedBy(owner: Owner | null): boolean {
    const claim = this.#image().bucketClaim
    return owner !== null && owner.ownerId === claim?.ownerId && owner.generation === claim.generation
  }

  /** Reads the owner object. @throws {ObjectStoreError} */
  async check(): Promise<Owner | null> {
    const startMs = this.#env.clock.monotonicMs()
    try {
      const owner = await readOwner(this.unguarded)
      if (startMs >= this.#readAtMs) [this.#owner, this.#readAtMs] = [owner, startMs]
      const problem = this.#findProblem(owner)
      if (problem === null) this.#problems.clear('bucket', '')
      else this.#problems.report('bucket', '', problem, () => this.isOwned)
      return owner
    } catch (error) {
      if (error instanceof ObjectStoreError) this.#problems.report('bucket', '', error.message)
      throw error
    }
  }

  #findProblem(owner: Owner | null): string | null {
    const { url } = this.store
    const claim = this.#image().bucketClaim
    const hasOwned = claim !== null && claim.generation > 0
    if (owner === null)
      return hasOwned
        ? `Cannot use ${url}: it does not hold this cluster's data. Give every broker the remote.log.storage.url that the cluster used before`
        : null
    if (owner.ownerId === claim?.ownerId) return null
    return hasOwned
      ? `Cannot use ${url}: cluster ${owner.clusterId} owns it now. Stop this cluster, or check remote.log.storage.url`
      : `Cannot use ${url}: it holds the data of an earlier or another cluster (${owner.clusterId}). Run "millrace restore --from-bucket", or set another prefix`
  }
}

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
