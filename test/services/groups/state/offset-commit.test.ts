/** OffsetCommit at its edges: an outdated member epoch (KIP-1251), and the ends of the int64 range. */
import { describe, expect, test } from 'vitest'
import { errorCode } from '../../../../src/protocol/errors.ts'
import { client, commitRequest, TestShard } from './test-shard.ts'
import { idOf, imageWith } from './topics-image.ts'

describe('a commit with an older member epoch', () => {
  /** Member x had both partitions in its first epoch, and has since passed one to y. */
  async function rebalanced() {
    const world = new TestShard({ orders: 2 })
    const heartbeat = (memberEpoch, partitions) =>
      world.consumerHeartbeat('g', 'x', {
        memberEpoch,
        topicPartitions: [{ topicId: idOf('orders'), partitions }],
      })
    const { memberEpoch: first } = await world.consumerHeartbeat('g', 'x')
    await world.consumerHeartbeat('g', 'y')
    const [kept] = (await heartbeat(first, [0, 1])).assignment.topicPartitions[0].partitions
    const { memberEpoch: second } = await heartbeat(first, [kept])
    expect(second).toBeGreaterThan(first)
    const commit = (partition, generation) =>
      world.commitOffset('g', 7, { memberId: 'x', generation, partition })
    return { world, heartbeat, commit, first, second, kept, moved: 1 - kept }
  }

  test('is accepted for a partition that the member has held since, also after a failover', async () => {
    const { world, commit, first, second, kept } = await rebalanced()
    expect(await commit(kept, first)).toBe('NONE')
    world.compact()
    world.failOver()
    expect(await commit(kept, first)).toBe('NONE')
    expect(await commit(kept, first - 1)).toBe('STALE_MEMBER_EPOCH')
    expect(await commit(kept, second + 1)).toBe('STALE_MEMBER_EPOCH')
  })

  test('G3: is rejected for a partition that moved away, even after it came back', async () => {
    const { world, heartbeat, commit, first, second, kept, moved } = await rebalanced()
    expect(await commit(moved, first)).toBe('STALE_MEMBER_EPOCH')
    await world.consumerHeartbeat('g', 'y', { memberEpoch: -1 })
    const { memberEpoch: third } = await heartbeat(second, [kept])

    expect(await commit(moved, first)).toBe('STALE_MEMBER_EPOCH')
    expect(await commit(moved, second)).toBe('STALE_MEMBER_EPOCH')
    expect(await commit(moved, third)).toBe('NONE')
    expect(await commit(kept, first)).toBe('NONE')
  })

  test('is rejected as a whole if one partition moved; unknown partitions keep their own error', async () => {
    const { world, first, kept, moved } = await rebalanced()
    const request = commitRequest('g', 7, { memberId: 'x', generation: first })
    const [topic] = request.topics
    topic.partitions = [kept, moved, 9].map((partitionIndex) => ({ ...topic.partitions[0], partitionIndex }))

    const { topics } = await world.settle(world.shard.offsetCommit(request, client(9)))

    expect(topics[0].partitions.map((partition) => partition.errorCode)).toEqual(
      ['STALE_MEMBER_EPOCH', 'STALE_MEMBER_EPOCH', 'UNKNOWN_TOPIC_OR_PARTITION'].map(errorCode),
    )
    expect(await world.offsets('g')).toEqual({})
  })
})

// 2^63-1 decodes to 2 ** 63. Brokers that support only level 1 cannot load an offset beyond 2^53-1.
test.each([2 ** 63, -(2 ** 63)])('offset %d is stored as it is', async (offset) => {
  const world = new TestShard()
  world.image = imageWith({ orders: 1 })

  expect(await world.commitOffset('g', offset)).toBe('NONE')
  world.failOver()

  expect(await world.offsets('g')).toEqual({ 'orders-0': offset })
})
