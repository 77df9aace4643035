/**
 * Decides changes to the copies of partitions in the bucket, and to the cluster's claim on the bucket.
 *
 * Invariants (docs/development/faults.md O1, O2):
 * - Only the current leader changes a copy, and only from the version that it read. A deposed leader's upload changes nothing.
 * - The start and end offsets of a tiered copy never decrease.
 */
import { configsOf, TOPIC_RESOURCE, type ClusterImage } from '../metadata/cluster-image.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import {
  enablesTiering,
  VERSIONS_PER_WRITER_EPOCH,
  writerEpochOf,
  WRITER_EPOCHS_PER_GENERATION,
  NO_REMOTE_LOG,
  partitionOfRemoteLog,
  REMOTE_STORAGE_ENABLE,
  remoteLogKey,
  type BucketClaim,
  type RemoteLogImage,
} from '../metadata/remote-logs.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { RemoteLogStep } from '../protocol/messages/remote-logs.ts'
import { outcomeOf, Rejection, SUCCESS, type DecisionContext, type Operation } from './operation.ts'

type Request = RequestOf<'CommitRemoteLog'>

/** The most characters of a topic name in a bucket directory name. It leaves room for three numbers in a file name of 255 bytes. */
const DIRECTORY_TOPIC_LENGTH_MAX = 200
/**
 * The number of recent controller terms ("runs") that the cluster's ownership record for the bucket lists. If the bucket's last
 * heartbeat or restore point is from a term that is not listed, the cluster considers its metadata older than the bucket's.
 */
const RUNS_MAX = 16

export const commitRemoteLog: Operation<Request, ResponseOf<'CommitRemoteLog'>> = {
  decide(request, context) {
    try {
      const { topicId, partition: partitionId } = request
      const record = { kind: 'remoteLog', topicId, partitionId, ...nextState(request, context) } as const
      return { records: [record], response: { ...SUCCESS, metadataOffset: context.nextOffset + 1 } }
    } catch (error) {
      if (!(error instanceof Rejection)) throw error
      return { records: [], response: commitRemoteLog.reject(request, error.error, error.message) }
    }
  },
  reject: (_request, error, message) => ({ ...outcomeOf(error, message), metadataOffset: -1 }),
}

function nextState(request: Request, { image, nextOffset }: DecisionContext): RemoteLogImage {
  const { topicId, partition: index, step, log } = request
  const topic = image.topicsById.get(topicId)
  const partition = topic?.partitions[index]
  if (topic === undefined || partition === undefined)
    throw new Rejection('UNKNOWN_TOPIC_ID', 'The topic was deleted')
  if (partition.leader !== request.brokerId || partition.leaderEpoch !== request.leaderEpoch)
    throw new Rejection('FENCED_LEADER_EPOCH', `Leader epoch ${request.leaderEpoch} has ended`)
  const current = image.remoteLogs.get(remoteLogKey(topicId, index))
  const outdated = new Rejection('INVALID_UPDATE_VERSION', 'The copy has changed meanwhile')
  if (step === RemoteLogStep.OPEN) {
    const generation = image.bucketClaim?.generation ?? 0
    if (current !== undefined || generation === 0 || log.isTiered !== isTieredTopic(image, topic.name))
      throw outdated
    const name = topic.name.slice(0, DIRECTORY_TOPIC_LENGTH_MAX)
    const { startOffset, isTiered } = log
    const directory = `${name}-${index}-${generation}-${nextOffset}`
    return { ...NO_REMOTE_LOG, directory, startOffset, endOffset: startOffset, isTiered }
  }
  if (current?.directory !== log.directory) throw outdated
  if (step === RemoteLogStep.REMOVE) return NO_REMOTE_LOG
  if (step === RemoteLogStep.TRIM) return withStart(current, log.startOffset)
  if (log.version !== current.version + 1 || (current.isTiered && log.endOffset < current.endOffset))
    throw outdated
  return withStart({ ...log, isTiered: current.isTiered }, current.startOffset)
}

function withStart(log: RemoteLogImage, offset: number): RemoteLogImage {
  const startOffset = Math.max(log.startOffset, offset)
  if (startOffset < log.endOffset) return { ...log, startOffset }
  return { ...log, startOffset, endOffset: startOffset, lastEpoch: -1, sizeBytes: 0 }
}

export function isTieredTopic(image: ClusterImage, name: string): boolean {
  return enablesTiering(configsOf(image, { type: TOPIC_RESOURCE, name }).get(REMOTE_STORAGE_ENABLE))
}

/** Whether any records may exist only in the bucket. */
export function dependsOnBucket({ remoteLogs }: ClusterImage): boolean {
  for (const { isTiered, isLoading, startOffset, endOffset } of remoteLogs.values())
    if ((isTiered || isLoading) && startOffset < endOffset) return true
  return false
}

export interface ClaimChange {
  readonly from: BucketClaim | null
  readonly to: BucketClaim
}

/**
 * Replaces the cluster's claim (its record of owning a bucket) if the claim still equals `from`. A claim on another bucket has a
 * new owner ID, and drops the metadata of the partitions' copies in the previous bucket. The response is the offset of the new
 * record, or null if nothing changed.
 */
export const changeClaim: Operation<ClaimChange, number | null> = {
  decide({ from, to }, { image, nextOffset }) {
    const current = image.bucketClaim
    const isMoved = current !== null && current.ownerId !== to.ownerId
    const isCurrent = current?.ownerId === from?.ownerId && current?.generation === from?.generation
    if (!isCurrent || (isMoved && dependsOnBucket(image))) return { records: [], response: null }
    const removals = Array.from(isMoved ? image.remoteLogs.keys() : [], (key): MetadataRecordInput => {
      const { topicId, partition: partitionId } = partitionOfRemoteLog(key)
      return { kind: 'remoteLog', topicId, partitionId, ...NO_REMOTE_LOG }
    })
    return { records: [{ kind: 'bucketClaim', ...to }, ...removals], response: nextOffset }
  },
  reject: () => null,
}

export interface Tick {
  readonly claim: BucketClaim
  /**
   * The metadata offset of the record that incremented the counter in the cluster's ownership record for the bucket. Restore
   * points are ordered by this offset.
   */
  readonly offset: number
}

/**
 * Increments the `tick` counter in the cluster's claim (its record of owning the bucket). The controller does so before each
 * bucket heartbeat and restore point, because the commit proves that it is still active.
 */
export const advanceClaim: Operation<{ readonly runId: string; readonly generation: number }, Tick | null> = {
  decide({ runId, generation }, { image, nextOffset: offset }) {
    let claim = image.bucketClaim
    if (claim?.generation !== generation) return { records: [], response: null }
    const tick = (claim.tick ?? 0) + 1
    const earlier = claim.runs ?? []
    const isNew = earlier.at(-1)?.id !== runId
    const runs = isNew ? [...earlier, { id: runId, firstTick: tick }].slice(-RUNS_MAX) : earlier
    claim = { ...claim, runs, tick }
    return { records: [{ kind: 'bucketClaim', ...claim }], response: { claim, offset } }
  },
  reject: () => null,
}

/**
 * Raises the generation of the cluster's claim (its record of owning the bucket), which counts how often the bucket was taken
 * over. The partitions' copies in the bucket stay, but each gets a new version, so uploads in progress are rejected.
 * `isIntact` says that the cluster has lost no state, so the new generation does not count as a recovery.
 */
export const branchClaim: Operation<
  { readonly from: number; readonly generation: number; readonly isIntact: boolean },
  boolean
> = {
  decide({ from, generation, isIntact }, { image }) {
    if (image.bucketClaim?.generation !== from) return { records: [], response: false }
    const chosenCount = (image.bucketClaim.chosenCount ?? 0) + (isIntact ? generation - from : 0)
    const writerEpochs = new WriterEpochs({ ...image.bucketClaim, generation, chosenCount }, 0)
    const records = Array.from(image.remoteLogs, ([key, log]): MetadataRecordInput => {
      const { topicId, partition: partitionId } = partitionOfRemoteLog(key)
      return { kind: 'remoteLog', topicId, partitionId, ...log, version: writerEpochs.firstVersionOf(log) }
    })
    return { records: [...records, { kind: 'bucketClaim', ...writerEpochs.claim }], response: true }
  },
  reject: () => false,
}

/** Assigns each partition's copy in the bucket a writer epoch (`era`) that no other writer of the same bucket directory has had. */
export class WriterEpochs {
  /** The cluster's record of owning the bucket, with `era` updated to the highest writer epoch assigned so far. */
  claim: BucketClaim
  readonly #first: number
  readonly #lastByDirectory = new Map<string, number>()

  /** @param earlier - The highest writer epoch used by the cluster that the copies come from. */
  constructor(claim: BucketClaim, earlier: number) {
    this.claim = claim
    this.#first = Math.max((claim.era ?? 0) + 1, earlier + 1, claim.generation * WRITER_EPOCHS_PER_GENERATION)
  }

  firstVersionOf({ directory, version }: RemoteLogImage): number {
    const era = Math.max(
      this.#first,
      writerEpochOf(version) + 1,
      (this.#lastByDirectory.get(directory) ?? 0) + 1,
    )
    this.#lastByDirectory.set(directory, era)
    if (era > (this.claim.era ?? 0)) this.claim = { ...this.claim, era }
    return era * VERSIONS_PER_WRITER_EPOCH
  }
}
