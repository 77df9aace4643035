/** The IDs of deleted topics, by which a returning broker knows what to remove. */
import { expect, it } from 'vitest'
import { MetadataLoader } from '../../src/controller/metadata-loader.ts'
import { encodeMetadataRecord, type MetadataRecordInput } from '../../src/metadata/records.ts'
import { imageHash } from '../support/image-hash.ts'

const idOf = (index: number): string => `${String(index).padStart(21, 'x')}A`

function commit(loader: MetadataLoader, records: readonly MetadataRecordInput[]): void {
  const baseOffset = loader.image.endOffset
  const endOffset = baseOffset + records.length
  loader.onCommit({ baseOffset, endOffset, epoch: 1, records: records.map(encodeMetadataRecord) })
}

it('a snapshot carries the latest 10,000 deletions, and folds into the same image', () => {
  const loader = new MetadataLoader()
  const deletion = (index: number): MetadataRecordInput[] => [
    { kind: 'topic', name: 'orders', topicId: idOf(index) },
    { kind: 'removeTopic', topicId: idOf(index) },
  ]
  commit(loader, Array.from({ length: 10_001 }, (_, index) => deletion(index)).flat())
  const topicId = idOf(20_000)
  const replicas = {
    replicas: [1],
    isr: [1],
    removingReplicas: [],
    addingReplicas: [],
    directories: [topicId],
  }
  commit(loader, [
    { kind: 'topic', name: 'deleted', topicId },
    { kind: 'partition', topicId, partitionId: 0, leader: 1, leaderEpoch: 0, partitionEpoch: 0, ...replicas },
  ])
  const restored = new MetadataLoader()
  restored.onSnapshot(loader.takeSnapshot())
  expect(imageHash(restored.image)).toBe(imageHash(loader.image))
  expect([0, 1, 10_000, 20_000].map((index) => restored.deletedTopicIds.has(idOf(index)))).toEqual([
    false,
    true,
    true,
    false,
  ])
})
