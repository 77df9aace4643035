/** Background work that is still in progress when its topic is deleted. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { Manifests } from '../../../../src/services/tiered/store/manifests.ts'
import { TIERED, TieredWorld } from '../../support/tiered-world.ts'

const assertionsIn = ({ said, hosts }) =>
  [...said.map(({ fields }) => fields.error), ...hosts.map(({ failure }) => failure)]
    .map(String)
    .filter((error) => error.includes('Expected'))

it('skips the retention of a log whose removal waits for the disk', async () => {
  const world = await TieredWorld.start('slow removal')
  const { cluster } = world
  await cluster.createTopic('t', { partitions: 80 })
  const { disk } = cluster.hosts.find((host) => host !== cluster.controller).node
  disk.onOperation = (_number, _kind, path) => {
    if (path.includes('/t-')) disk.stall()
  }
  const deleting = world.admin.deleteTopics(['t'])
  await cluster.pass(1500)
  disk.onOperation = null
  disk.unstall()
  await world.run(deleting)
  expect(assertionsIn(cluster)).toEqual([])
})

it.each([
  ['tiered', TIERED, 'copyTiered'],
  ['compacted', { 'cleanup.policy': 'compact' }, 'copyCompacted'],
])('deletes a %s topic while its leader reads the manifest', async (name, configs, step) => {
  const world = await TieredWorld.start(name)
  const { cluster, admin } = world
  await cluster.createTopic('t', { configs })
  await world.run(world.client.producer().send({ topic: 't', key: 'k', value: 'v' }))
  await world.run(admin.createRestorePoint())
  // As if the cache had evicted the manifest, and the bucket were slow.
  const { read } = Manifests.prototype
  let deleting
  const spy = vi.spyOn(Manifests.prototype, 'read').mockImplementation(async function (...args) {
    if (new Error().stack.includes(step)) await (deleting ??= admin.deleteTopics(['t']))
    return read.apply(this, args)
  })
  onTestFinished(() => spy.mockRestore())
  await world.run(() => deleting !== undefined)
  await cluster.pass(3000)
  expect(assertionsIn(cluster)).toEqual([])
})
