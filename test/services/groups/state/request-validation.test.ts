/** Edge cases of group requests, with the results that Kafka 4.3 gives. */
import { expect, test } from 'vitest'
import { client, commitRequest, joinRequest, nameOf, subscription, TestShard } from './test-shard.ts'

function deleteOffsets(world, groupId, indexes) {
  const topics = [{ name: 'orders', partitions: indexes.map((partitionIndex) => ({ partitionIndex })) }]
  return world.settle(world.shard.offsetDelete({ groupId, topics }))
}

test('offset metadata is limited in UTF-16 units, and by what a record can store', async () => {
  const world = new TestShard({ orders: 1 }, { offsetMetadataBytesMax: 12_000 })
  const commit = async (metadata) => {
    const request = commitRequest('g', 1)
    request.topics[0].partitions[0].committedMetadata = metadata
    return nameOf((await world.settle(world.shard.offsetCommit(request, client(9)))).topics[0].partitions[0])
  }
  expect(await commit('ü'.repeat(12_000))).toBe('NONE')
  expect(await commit('u'.repeat(12_001))).toBe('OFFSET_METADATA_TOO_LARGE')
  expect(await commit('€'.repeat(12_000))).toBe('OFFSET_METADATA_TOO_LARGE')
})

test('a group that has only offsets exists, but has no members', async () => {
  const world = new TestShard()
  await world.commitOffset('g', 1)
  expect(await world.commitOffset('g', 2, { memberId: 'x', generation: 0 })).toBe('UNKNOWN_MEMBER_ID')
})

test('OffsetDelete reports a partition that does not exist, and deletes the others', async () => {
  const world = new TestShard()
  await world.commitOffset('g', 1)
  const { topics } = await deleteOffsets(world, 'g', [0, 9])
  expect(topics[0].partitions.map(nameOf)).toEqual(['NONE', 'UNKNOWN_TOPIC_OR_PARTITION'])
  expect(await world.offsets('g')).toEqual({})
})

test('OffsetDelete and ConsumerGroupDescribe reject an empty group ID', async () => {
  const world = new TestShard()
  expect(nameOf(await deleteOffsets(world, '', [0]))).toBe('INVALID_GROUP_ID')
  expect(nameOf(await world.settle(world.shard.consumerGroupDescribe('')))).toBe('INVALID_GROUP_ID')
})

test.each([
  ['', 1],
  ['missing', -2],
  ['missing', -3],
])('a heartbeat to group %j with epoch %i is invalid', async (groupId, memberEpoch) => {
  expect(nameOf(await new TestShard().consumerHeartbeat(groupId, 'm', { memberEpoch }))).toBe(
    'INVALID_REQUEST',
  )
})

test('a member without a pattern is described with an empty one', async () => {
  const world = new TestShard()
  await world.consumerHeartbeat('g', 'm')
  const { members } = await world.settle(world.shard.consumerGroupDescribe('g'))
  expect(members[0].subscribedTopicRegex).toBe('')
})

test('a classic member is described with its previous assignment until the leader sends the next', async () => {
  const world = new TestShard()
  const { memberId } = await world.joinClassic('g')
  const protocols = [{ name: 'range', metadata: subscription(['orders']) }]
  await world.settle(world.shard.joinGroup({ ...joinRequest('g'), memberId, protocols }, client(9)))
  expect(await world.settle(world.shard.describeGroup('g', 6))).toMatchObject({
    groupState: 'CompletingRebalance',
    members: [{ memberAssignment: Uint8Array.of(1) }],
  })
})
