/**
 * Serves RestoreFromBucket on the active controller: checks the request, takes the bucket over unless this cluster owns it, and
 * commits the topics. A request that is refused leaves the bucket to its owner.
 */
import { rejectRestore, restoreFromBucket } from '../../controller/bucket-restore.ts'
import type { BucketRestore } from '../../controller/bucket-restore.ts'
import type { Controller } from '../../controller/controller.ts'
import { Rejection, SUCCESS } from '../../controller/operation.ts'
import { dependsOnBucket } from '../../controller/remote-logs.ts'
import type { Clock, Logger } from '../../env/index.ts'
import { ObjectStoreError } from '../../env/object-store.ts'
import { forEachInParallel } from '../../log/fs/parallel.ts'
import { quote } from '../../metadata/config-table.ts'
import { CONSUMER_OFFSETS_TOPIC, isInternalTopic } from '../../metadata/topic-name.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { errorByCode } from '../../protocol/errors.ts'
import { isObjectLost } from '../../tiered/object-format.ts'
import { readHeartbeat } from '../../tiered/ownership.ts'
import type { Owner } from '../../tiered/ownership.ts'
import { pause } from '../../tiered/pacer.ts'
import type { PartitionCopy } from '../../tiered/restore-points.ts'
import type { BucketKeeper } from './bucket-keeper.ts'
import { LEASE_PERIODS } from './bucket.ts'
import type { Bucket } from './bucket.ts'
import { findSource } from './restore-source.ts'
import type { RestoreSource, SavedTopic } from './restore-source.ts'
import { readSavedPositions } from './saved-positions.ts'

type Request = RequestOf<'RestoreFromBucket'>
type Response = ResponseOf<'RestoreFromBucket'>

/** An owner whose last heartbeat is older is not waited for. It exceeds any plausible difference between clocks. */
const SILENCE_MS = 600_000
const PERIOD_MS_MAX = 5000

export interface RestorerParts {
  readonly clock: Clock
  readonly logger: Logger
  readonly controller: Controller
  readonly bucket: Bucket
  readonly keeper: BucketKeeper
}

export class Restorer {
  readonly #parts: RestorerParts
  /** The saved IDs of the topics that this node has restored. They may have been deleted since. */
  readonly #restoredIds = new Set<string>()
  #isBusy = false

  constructor(parts: RestorerParts) {
    this.#parts = parts
  }

  async restore(request: Request): Promise<Response> {
    const { keeper } = this.#parts
    const refusal = keeper.findRefusal()
    if (refusal !== null) return rejectRestore(refusal.error, refusal.message)
    if (this.#isBusy)
      return rejectRestore('INVALID_REQUEST', 'Cannot restore: another restore is in progress')
    this.#isBusy = true
    try {
      return await keeper.queue.run(() => this.#restore(request))
    } catch (error) {
      if (error instanceof Rejection) return rejectRestore(error.error, error.message)
      if (error instanceof ObjectStoreError) return rejectRestore('INVALID_CONFIG', error.message)
      throw error
    } finally {
      this.#isBusy = false
    }
  }

  async #restore(request: Request): Promise<Response> {
    const { bucket, controller, logger } = this.#parts
    const { url } = bucket.store
    if (request.url !== '' && request.url.replace(/\/+$/, '') !== url)
      throw new Rejection(
        'INVALID_REQUEST',
        `Cannot restore from ${quote(request.url)}: the brokers use ${url}. A cluster restores from its own remote.log.storage.url`,
      )
    if (request.topics?.length === 0 || (request.topics === null && request.prefix !== ''))
      throw new Rejection(
        'INVALID_REQUEST',
        'Cannot restore: name the topics. A whole cluster is restored under its own names',
      )
    const owner = await bucket.check()
    const isOwner = bucket.isOwnedBy(owner)
    if (!isOwner && dependsOnBucket(controller.image))
      throw new Rejection(
        'INVALID_REQUEST',
        `Cannot restore from ${url}: this cluster has tiered topics in another bucket. Restore into a new cluster`,
      )
    const generation = isOwner ? owner!.generation : 0
    let source = await this.#checked(
      await findSource(bucket.store, request, controller.image, generation),
      request,
    )
    await this.#decide(source, { ...request, validateOnly: true })
    if (!request.validateOnly && !isOwner) {
      await this.#takeOver(owner, request.isForced)
      // The previous owner may have stored a newer restore point, and deleted what the older one used.
      source = await this.#checked(await findSource(bucket.store, request, controller.image, 0), request)
    }
    const positions = await this.#readPositions(source, request)
    if (!request.validateOnly) {
      await this.#decide(source, request)
      for (const { saved } of source.topics) this.#restoredIds.add(saved.id)
      const fields = { url, timestampMs: source.timestampMs, topics: source.topics.length }
      logger.info('Restored topics from the bucket', { event: 'remote.restored', ...fields })
    }
    const { image, timestampMs, notes, topics } = source
    const [userCount, aclCount] =
      request.topics === null ? [image.scramCredentials.size, image.acls.byId.size] : [0, 0]
    const described = topics.map((topic) => describe(topic, request.prefix))
    return { ...SUCCESS, url, timestampMs, notes, userCount, aclCount, positions, topics: described }
  }

  /** Reads each manifest. With `isForced`, a partition whose manifest is lost continues empty. */
  async #checked(source: RestoreSource, { isForced }: Request): Promise<RestoreSource> {
    const lost = new Set<PartitionCopy>()
    const all = source.topics.flatMap(({ saved, copies }) =>
      copies.map((copy) => ({ name: `${saved.name}-${copy.partition}`, copy })),
    )
    await forEachInParallel(all, async ({ name, copy }) => {
      try {
        await this.#parts.bucket.manifests.read(copy.log.directory, copy.log.manifest)
      } catch (error) {
        if (!isObjectLost(error)) throw error
        if (!isForced)
          throw new Rejection(
            'INVALID_REQUEST',
            `Cannot restore ${name}: ${error.message}. Put the object back; --force restores the partition empty`,
          )
        source.notes.push(`${name} is empty: ${error.message}`)
        lost.add(copy)
      }
    })
    const emptied = (copy: PartitionCopy): PartitionCopy => {
      const log = { ...copy.log, manifest: '', startOffset: copy.log.endOffset, lastEpoch: -1, sizeBytes: 0 }
      return lost.has(copy) ? { ...copy, log, newestTimestampMs: -1 } : copy
    }
    return {
      ...source,
      topics: source.topics.map(({ saved, copies }) => ({ saved, copies: copies.map(emptied) })),
    }
  }

  async #decide({ image: saved, topics, isOwn }: RestoreSource, request: Request): Promise<void> {
    const restore: BucketRestore = {
      ...request,
      saved,
      isWholeCluster: request.topics === null,
      topics: topics.map((topic) => ({
        saved: topic.saved,
        name: request.prefix + topic.saved.name,
        keepsId: !isOwn && request.prefix === '' && !this.#restoredIds.has(topic.saved.id),
        logs: topic.copies.map(({ log }) => log),
      })),
    }
    const { errorCode, errorMessage } = await this.#parts.controller.decide(restoreFromBucket, restore)
    if (errorCode !== 0) throw new Rejection(errorByCode(errorCode).name, errorMessage ?? 'Cannot restore')
  }

  async #takeOver(owner: Owner | null, isForced: boolean): Promise<void> {
    const { bucket, clock, keeper } = this.#parts
    const { url } = bucket.store
    const heartbeat = await readHeartbeat(bucket.store)
    const mayRun = heartbeat !== null && Math.abs(clock.wallTimeMs() - heartbeat.timestampMs) < SILENCE_MS
    const leaseMs = mayRun ? LEASE_PERIODS * Math.min(heartbeat.periodMs, PERIOD_MS_MAX) : 0
    if (mayRun && !isForced) {
      await pause(clock, leaseMs)
      if ((await readHeartbeat(bucket.store))?.id !== heartbeat.id)
        throw new Rejection(
          'INVALID_REQUEST',
          `Cannot restore from ${url}: cluster ${owner?.clusterId ?? 'unknown'} is running and uses it. Stop that cluster; --force takes the bucket from it for good`,
        )
    }
    // Without an owner object, the restore points still show which generations were used.
    const generation = Math.max(owner?.generation ?? 0, await keeper.lastGeneration()) + 1
    if (!(await keeper.takeOver(generation)))
      throw new Rejection(
        'INVALID_REQUEST',
        `Cannot restore from ${url}: another cluster has just taken it over, or the controller has changed`,
      )
    if (isForced) await pause(clock, leaseMs)
  }

  async #readPositions({ all, topics }: RestoreSource, request: Request): Promise<Response['positions']> {
    const offsets = all.find(({ saved }) => saved.name === CONSUMER_OFFSETS_TOPIC)
    if (request.topics === null || !request.withGroups || offsets === undefined) return []
    const topicIds = new Map(topics.map(({ saved }) => [saved.name, saved.id]))
    const positions = await readSavedPositions(this.#parts.bucket.manifests, offsets.copies, topicIds)
    return positions.map((position) => ({ ...position, topic: request.prefix + position.topic }))
  }
}

function describe({ saved, copies }: SavedTopic, prefix: string): Response['topics'][number] {
  return {
    name: prefix + saved.name,
    isInternal: isInternalTopic(saved.name),
    isCopied: copies.some(({ log }) => log.directory !== ''),
    partitions: copies.map(({ log: { startOffset, endOffset, sizeBytes }, newestTimestampMs }) => {
      return { startOffset, endOffset, sizeBytes, newestTimestampMs }
    }),
  }
}
