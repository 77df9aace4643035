/** Takes a consistent cut, waits until the leaders have uploaded up to it, and stores it with the metadata. Runs on the active controller. */
import { groupBy } from '../../base/group-by.ts'
import type { Clock } from '../../env/index.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { resolveTopicConfig, topicLayers } from '../../metadata/config-resolution.ts'
import { NO_REMOTE_LOG, remoteLogKey } from '../../metadata/remote-logs.ts'
import { encodeSnapshot } from '../../metadata/snapshot.ts'
import {
  CONSUMER_OFFSETS_TOPIC,
  isInternalTopic,
  TRANSACTION_STATE_TOPIC,
} from '../../metadata/topic-name.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import { restorePointKey } from '../../tiered/layout.ts'
import { pause } from '../../tiered/pacer.ts'
import { writeRestorePoint } from '../../tiered/restore-points.ts'
import type { PartitionCopy } from '../../tiered/restore-points.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import { CutError } from '../cut/cuts.ts'
import type { Cut, Cuts } from '../cut/cuts.ts'
import type { Bucket } from './bucket.ts'
import { copyKindOf } from './copy-kind.ts'

const POLL_MS = { first: 20, max: 1000 }

export interface WriterParts {
  readonly clock: Clock
  readonly config: BrokerConfig
  readonly clusterId: string
  readonly bucket: Bucket
  readonly cuts: Cuts
  readonly image: () => ClusterImage
  /** Resolves with null if the broker does not respond. */
  readonly poll: (brokerId: number, cutId: string) => Promise<ResponseOf<'PollUploads'> | null>
  /** Commits a record, which proves that this controller is still active. @returns Its offset, or null. */
  readonly nextSequence: () => Promise<number | null>
  readonly isWanted: () => boolean
}

/** @returns The time of the cut. @throws {CutError | ObjectStoreError} */
export async function storeRestorePoint(parts: WriterParts): Promise<number> {
  const { config, cuts, bucket, clusterId } = parts
  const kindIn = (image: ClusterImage, topic: string): ReturnType<typeof copyKindOf> =>
    copyKindOf(topic, resolveTopicConfig(topicLayers(topic, image, config.nodeId, config.given)))
  const isRequired = (topic: string): boolean =>
    parts.image().topicsByName.has(topic) && kindIn(parts.image(), topic) !== null
  const cut = await cuts.take(phasesOf, { isRequired, uploads: true })
  const { image, timestampMs } = cut
  const kinds = new Map(Array.from(image.topicsById.values(), ({ id, name }) => [id, kindIn(image, name)]))
  const copies = await awaitCopies(parts, cut, (topicId) => kinds.get(topicId) !== null)
  const ends = new Map(
    cut.partitions.map((each) => [remoteLogKey(each.topicId, each.partition), each.endOffset]),
  )
  const partitions: PartitionCopy[] = []
  for (const { id: topicId, name, partitions: states } of image.topicsById.values()) {
    if (name === TRANSACTION_STATE_TOPIC || !parts.image().topicsById.has(topicId)) continue
    const kind = kinds.get(topicId)
    for (const partition of states.keys()) {
      const key = remoteLogKey(topicId, partition)
      const endOffset = ends.get(key) ?? 0
      const log = { ...NO_REMOTE_LOG, startOffset: endOffset, endOffset }
      const copy =
        kind === null ? { topicId, partition, log, liveManifest: '', newestTimestampMs: -1 } : copies.get(key)
      if (copy?.log.isTiered !== (kind === 'tiered'))
        throw new CutError(`the configs of ${name} changed meanwhile`)
      partitions.push(copy)
    }
  }
  const sequence = await parts.nextSequence()
  if (sequence === null) throw new CutError('the controller has changed')
  const point = {
    clusterId,
    metadataOffset: image.endOffset,
    metadata: [...encodeSnapshot(image)],
    partitions,
  }
  await writeRestorePoint(
    bucket.store,
    restorePointKey(image.bucketClaim!.generation, sequence, timestampMs),
    point,
  )
  return timestampMs
}

/** Positions first, so that none is ahead of its output. Other internal topics last, so that they cover what records refer to. */
function phasesOf({ topicsByName }: ClusterImage): string[][] {
  const names = [...topicsByName.keys()].filter((name) => name !== TRANSACTION_STATE_TOPIC)
  return [
    names.filter((name) => name === CONSUMER_OFFSETS_TOPIC),
    names.filter((name) => !isInternalTopic(name)),
    names.filter((name) => isInternalTopic(name) && name !== CONSUMER_OFFSETS_TOPIC),
  ]
}

async function awaitCopies(
  { clock, poll, isWanted }: WriterParts,
  cut: Cut,
  isCopied: (topicId: string) => boolean,
): Promise<Map<string, PartitionCopy>> {
  const copied = cut.partitions.filter(({ topicId }) => isCopied(topicId))
  const pending = new Set(groupBy(copied, ({ leaderId }) => leaderId).keys())
  const copies = new Map<string, PartitionCopy>()
  // It ends because each leader reports a failure once an upload stops making progress.
  for (let pauseMs = POLL_MS.first; pending.size > 0; pauseMs = Math.min(POLL_MS.max, 1.5 * pauseMs)) {
    await pause(clock, pauseMs)
    if (!isWanted()) throw new CutError('the controller has changed')
    const polls = Array.from(pending, async (brokerId) => ({
      brokerId,
      response: await poll(brokerId, cut.id),
    }))
    for (const { brokerId, response } of await Promise.all(polls)) {
      if (response === null) throw new CutError(`broker ${brokerId} does not respond`)
      if (response.failure !== null) throw new CutError(response.failure)
      if (response.pendingCount === 0) pending.delete(brokerId)
      for (const copy of response.copies) copies.set(remoteLogKey(copy.topicId, copy.partition), copy)
    }
  }
  return copies
}
