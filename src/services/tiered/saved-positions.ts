/** Reads the positions of consumer groups and share groups in some topics from the copy of the offsets topic. */
import { ZERO_UUID } from '../../bytes/uuid.ts'
import { decodeCoordinatorRecord } from '../groups/state/records/coordinator-record.ts'
import { isShareRecord, ShareGroup } from '../groups/state/share/share-group.ts'
import { NO_OFFSET } from '../groups/state/share/stored-state.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { forEachInParallel } from '../../log/fs/parallel.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import type { Manifests } from './store/manifests.ts'
import type { PartitionCopy } from './store/restore-points.ts'
import { readSavedRecords } from './saved-records.ts'

export type SavedPositions = Pick<ResponseOf<'RestoreFromBucket'>, 'positions' | 'queues'>
type Position = SavedPositions['positions'][number]

const PARALLEL_MAX = 8

/** Reads the groups' saved positions in some topics. @param topicIds - The IDs of those topics, by name. @throws {ObjectStoreError} */
export async function readSavedPositions(
  manifests: Manifests,
  offsetsTopic: readonly PartitionCopy[],
  topicIds: ReadonlyMap<string, string>,
  image: ClusterImage,
  withConsumers = true,
): Promise<SavedPositions> {
  const shareGroups = new Map<string, ShareGroup>()
  const positions = new Map<string, Position>()

  const apply = (key: Uint8Array, value: Uint8Array | null): void => {
    const record = decodeCoordinatorRecord(key, value)
    if (record !== null && isShareRecord(record)) {
      const group = shareGroups.get(record.key.groupId) ?? new ShareGroup(record.key.groupId)
      shareGroups.set(group.groupId, group)
      group.replay(record)
    }
    if (!withConsumers || record?.kind !== 'OffsetCommit' || !topicIds.has(record.key.topic)) return
    const { group: groupId, topic, partition } = record.key
    const id = `${topic} ${partition} ${groupId}`
    const commit = record.value
    if (commit === null || ![ZERO_UUID, topicIds.get(topic)].includes(commit.topicId)) positions.delete(id)
    else if (Number.isSafeInteger(commit.offset))
      positions.set(id, { groupId, topic, partition, offset: commit.offset, metadata: commit.metadata })
  }
  const read = async ({ log }: PartitionCopy): Promise<void> => {
    for await (const records of readSavedRecords(manifests, log))
      for (const { key, value } of records) if (key !== null) apply(key, value)
  }
  await forEachInParallel(offsetsTopic, read, PARALLEL_MAX)
  const queues = [...shareGroups].flatMap(([groupId, group]) =>
    group
      .subscribedTopics(image)
      .filter(({ id, name }) => topicIds.get(name) === id)
      .flatMap((topic) =>
        group.statesIn(topic).flatMap((state, partition) =>
          state.startOffset === NO_OFFSET
            ? []
            : {
                groupId,
                topic: topic.name,
                partition,
                offset: state.startOffset,
                delivery: state.toDelivery(),
              },
        ),
      ),
  )
  return { positions: [...positions.values()], queues }
}
