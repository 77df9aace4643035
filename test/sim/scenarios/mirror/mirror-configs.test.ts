/** Configs that are set on a copy alone. */
import { expect, it } from 'vitest'
import { MirrorWorld } from '../../support/mirror-world.ts'

async function start(names, settings = {}) {
  const world = await MirrorWorld.start({ brokers: 1, settings })
  await world.run(world.admin(world.east).createTopics(names.map((name) => ({ name }))))
  const alter = (cluster, name, set) =>
    world.run(world.admin(cluster).alterConfigs([{ type: 'topic', name, set }]))
  return { world, alter }
}

it('a copy is compacted only while its source is, or after a failover', async () => {
  const { world, alter } = await start(['orders', 'table'], { 'log.roll.ms': '100' })
  const counts = async () => [
    (await world.values(world.west, 'orders')).length,
    (await world.values(world.west, 'table')).length,
  ]
  const mirror = world.follow()
  for (let index = 0; index < 4; index++) {
    for (const topic of ['orders', 'table']) await world.send(world.east, topic, ['v'], { key: 'k' })
    await world.pass(2000)
  }
  await alter(world.east, 'table', { 'cleanup.policy': 'compact' })
  await world.pass(10_000)
  await mirror.stop()
  await alter(world.west, 'orders', { 'cleanup.policy': 'compact' })
  await world.pass(10_000)
  expect(await counts()).toEqual([4, 2])
  await world.command('failover')
  await world.pass(10_000)
  expect(await counts()).toEqual([2, 2])
})

it('a dead-letter topic keeps the retention that a queue at the target gave it', async () => {
  const names = ['mail', 'dead', 'unlimited', 'limited']
  const { world, alter } = await start(names)
  await alter(world.east, 'unlimited', { 'retention.ms': '-1' })
  const mirror = world.follow()
  await world.pass(3000)
  const admin = world.admin(world.west)
  await world.run(admin.createQueue('mail', { deadLetterTopic: 'dead' }))
  await world.run(admin.createQueue('bills', { topic: 'mail', deadLetterTopic: 'limited' }))
  await alter(world.east, 'unlimited', { 'retention.ms': null })
  await alter(world.east, 'limited', { 'retention.ms': '5000' })
  await world.pass(10_000)
  await mirror.stop()
  await world.command('switch')
  const resources = names.slice(1).map((name) => ({ type: 'topic', name }))
  const described = await world.run(admin.describeConfigs(resources, { keys: ['retention.ms'] }))
  expect(described.map(({ configs }) => configs[0].value)).toEqual(['-1', '604800000', '5000'])
})

it('a dead-letter topic without its own retention gets none that the source inherits', async () => {
  const { world } = await start(['dead'])
  const admin = world.admin(world.west)
  await world.run(admin.configureQueue('mail', { deadLetterTopic: 'dead' }))
  world.follow()
  await world.pass(10_000)
  const resources = [{ type: 'topic', name: 'dead' }]
  const [{ configs }] = await world.run(admin.describeConfigs(resources, { keys: ['retention.ms'] }))
  expect(configs[0].value).toBe('-1')
})
