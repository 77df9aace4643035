/** Per-group configs override the broker's session timeout and heartbeat interval. */
import { expect, test } from 'vitest'
import { GROUP_RESOURCE } from '../../../../../src/metadata/cluster-image.ts'
import { TestShard } from '../test-shard.ts'
import { imageWith } from '../topics-image.ts'

const configured = (name, value) =>
  imageWith({ orders: 3 }, [
    { kind: 'config', resourceType: GROUP_RESOURCE, resourceName: 'own', name, value },
  ])

test('consumer.heartbeat.interval.ms applies to its group from the next heartbeat until it is deleted', async () => {
  const world = new TestShard()
  const { memberEpoch } = await world.consumerHeartbeat('own', 'm')
  await world.consumerHeartbeat('other', 'm')
  await world.runFor(10_000)
  const intervalOf = async (group) =>
    (await world.consumerHeartbeat(group, 'm', { memberEpoch })).heartbeatIntervalMs

  world.image = configured('consumer.heartbeat.interval.ms', '7000')
  expect([await intervalOf('own'), await intervalOf('other')]).toEqual([7000, 5000])

  world.image = imageWith({ orders: 3 })
  expect(await intervalOf('own')).toBe(5000)
})

test.each([false, true])(
  'consumer.session.timeout.ms applies to its group (failover: %s)',
  async (failsOver) => {
    const world = new TestShard()
    world.image = configured('consumer.session.timeout.ms', '60000')
    await world.consumerHeartbeat('own', 'm')
    await world.consumerHeartbeat('other', 'm')
    if (failsOver) world.failOver()

    await world.runFor(59_000)
    expect(await world.listed()).toEqual({ own: 'consumer Stable', other: 'consumer Empty' })
    await world.runFor(2000)
    expect(await world.listed()).toEqual({ own: 'consumer Empty', other: 'consumer Empty' })
  },
)
