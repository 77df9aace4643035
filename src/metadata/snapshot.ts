/**
 * Converts an image to snapshot records and back. A snapshot is the shortest log that replays to the image. Features come first,
 * because they determine whether the rest can be understood. Then come brokers, topics with their partitions, settings, producer
 * IDs, ACLs, quotas, SCRAM credentials, token revocations and the state of the bucket.
 *
 * The order does not depend on the image's history, so equal images have equal snapshots, and a hash of the snapshot is a hash of
 * the image (faults.md M6). raft/snapshot-file.ts handles the file that holds the records.
 */
import {
  EMPTY_IMAGE,
  resourceOfKey,
  type BrokerImage,
  type ClusterImage,
  type PartitionImage,
} from './cluster-image.ts'
import { ImageBuilder } from './image-builder.ts'
import { NO_LEADER } from './partition-replay.ts'
import {
  decodeMetadataRecord,
  encodeMetadataRecord,
  type MetadataRecord,
  type MetadataRecordInput,
} from './records.ts'
import { partitionOfRemoteLog } from './remote-logs.ts'

/**
 * Generates the records of `image` lazily.
 *
 * @param deletedTopicIds - Each is written as a topic that is created and removed, which every release can read.
 */
export function* snapshotRecords(
  image: ClusterImage,
  deletedTopicIds: readonly string[] = [],
): IterableIterator<MetadataRecordInput> {
  for (const [name, featureLevel] of sorted(image.features))
    yield { kind: 'featureLevel', name, featureLevel }
  const brokers = [...image.brokers.values()].sort((a, b) => a.id - b.id)
  for (const broker of brokers) yield registration(broker)
  for (const topicId of deletedTopicIds) {
    yield { kind: 'topic', name: 'deleted', topicId }
    yield { kind: 'removeTopic', topicId }
  }
  for (const [name, topic] of sorted(image.topicsByName)) {
    yield { kind: 'topic', name, topicId: topic.id, isUserTopic: topic.isUserTopic === true }
    for (const [index, partition] of topic.partitions.entries())
      yield partitionRecord(topic.id, index, partition)
  }
  for (const [key, entries] of sorted(image.configs)) {
    const { type: resourceType, name: resourceName } = resourceOfKey(key)
    for (const [name, value] of sorted(entries))
      yield { kind: 'config', resourceType, resourceName, name, value }
  }
  for (const nodeId of image.dedicatedControllers) yield { kind: 'dedicatedController', nodeId }
  if (image.balanceRun !== null) yield { kind: 'balanceRun', ...image.balanceRun }
  if (image.nextProducerId > 0)
    yield { kind: 'producerIds', brokerId: -1, nextProducerId: image.nextProducerId }
  yield* securityRecords(image)
  if (image.bucketClaim !== null) yield { kind: 'bucketClaim', ...image.bucketClaim }
  for (const [, topic] of sorted(image.mirrors)) yield { kind: 'mirroredTopic', ...topic }
  for (const [key, log] of sorted(image.remoteLogs)) {
    const { topicId, partition: partitionId } = partitionOfRemoteLog(key)
    yield { kind: 'remoteLog', topicId, partitionId, ...log }
  }
}

function* securityRecords(image: ClusterImage): IterableIterator<MetadataRecordInput> {
  for (const [id, acl] of sorted(image.acls.byId)) yield { kind: 'accessControlEntry', id, ...acl }
  for (const [, { entity, values }] of sorted(image.quotas)) {
    for (const [key, value] of sorted(values))
      yield { kind: 'clientQuota', entity, key, value, remove: false }
  }
  for (const [name, byMechanism] of sorted(image.scramCredentials)) {
    for (const [mechanism, credential] of [...byMechanism].sort(([a], [b]) => a - b))
      yield { kind: 'userScramCredential', name, mechanism, ...credential }
  }
  for (const [name, revokedAtMs] of sorted(image.tokenRevocations))
    yield {
      kind: 'tokenRevocation',
      name,
      revokedAtMs,
      retiredPasswords: image.retiredPasswords.get(name) ?? [],
    }
}

/** The encoded records of `image`. */
export function* encodeSnapshot(
  image: ClusterImage,
  deletedTopicIds: readonly string[] = [],
): IterableIterator<Uint8Array> {
  for (const record of snapshotRecords(image, deletedTopicIds)) yield encodeMetadataRecord(record)
}

/**
 * The image that a snapshot holds.
 *
 * @param endOffset - The snapshot's end offset: the image is the result of replaying all records before it.
 * @param epoch - Epoch of the last of those records.
 * @throws {MetadataError} `METADATA_RECORD_CORRUPT`, `METADATA_RECORD_INVALID`.
 */
export function decodeSnapshot(
  records: Iterable<Uint8Array>,
  endOffset: number,
  epoch: number,
  onRecord?: (record: MetadataRecord) => void,
): ClusterImage {
  const builder = new ImageBuilder(EMPTY_IMAGE)
  for (const bytes of records) {
    const record = decodeMetadataRecord(bytes)
    builder.replay(record)
    onRecord?.(record)
  }
  return builder.finish(endOffset, epoch).image
}

/** Entries by key in code unit order: the same on every machine, unlike a locale's. */
function sorted<V>(entries: Iterable<readonly [string, V]>): (readonly [string, V])[] {
  return [...entries].sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0))
}

function registration(broker: BrokerImage): MetadataRecordInput {
  return {
    kind: 'registerBroker',
    brokerId: broker.id,
    incarnationId: broker.incarnationId,
    brokerEpoch: broker.epoch,
    endPoints: broker.listeners,
    features: broker.features.map(({ name, min, max }) => ({
      name,
      minSupportedVersion: min,
      maxSupportedVersion: max,
    })),
    rack: broker.rack,
    fenced: broker.isFenced,
    inControlledShutdown: broker.isInControlledShutdown,
    logDirs: broker.logDirs,
    isDiskSlow: broker.isDiskSlow ?? false,
  }
}

function partitionRecord(
  topicId: string,
  partitionId: number,
  partition: PartitionImage,
): MetadataRecordInput {
  const orNull = (replicas: readonly number[]): readonly number[] | null =>
    replicas.length === 0 ? null : replicas
  return {
    kind: 'partition',
    partitionId,
    topicId,
    replicas: partition.replicas,
    isr: partition.isr,
    removingReplicas: partition.removingReplicas,
    addingReplicas: partition.addingReplicas,
    leader: partition.leader ?? NO_LEADER,
    leaderRecoveryState: partition.isRecovering ? 1 : 0,
    leaderEpoch: partition.leaderEpoch,
    partitionEpoch: partition.partitionEpoch,
    directories: partition.directories,
    eligibleLeaderReplicas: orNull(partition.eligibleLeaderReplicas),
    lastKnownElr: orNull(partition.lastKnownEligibleLeaders),
    recoveryEpoch: partition.recoveryEpoch ?? -1,
    lossEpoch: partition.lossEpoch ?? -1,
    lossCount: partition.lossCount ?? 0,
    isDisputed: partition.isDisputed === true,
    commitPoints: partition.commitPoint === undefined ? [] : [partition.commitPoint],
    verifiedReplicas: partition.verifiedReplicas ?? [],
    hasUnacceptedLoss: partition.hasUnacceptedLoss === true,
    origins: partition.origin === undefined ? [] : [partition.origin],
  }
}
