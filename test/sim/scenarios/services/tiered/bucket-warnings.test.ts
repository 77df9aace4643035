/** Events that are no failure of tiered storage log no warning. */
import { expect, it } from 'vitest'
import { TIERED, TieredWorld } from '../../../support/tiered-world.ts'

const warningsOf = ({ cluster }, sinceMs) =>
  cluster
    .saidSince(sinceMs)
    .map((line) => JSON.stringify(line))
    .filter((line) => line.includes('remote.operation_failed'))

it('a broker that misses a change of controller does not report a copy of the cluster', async () => {
  const world = await TieredWorld.start('lagging broker', { brokers: 3 })
  const { cluster } = world
  await world.run(world.admin.createRestorePoint())
  await cluster.pass(5000)
  const { controller } = cluster
  const lagging = cluster.host((controller.id % 3) + 1)
  const startMs = cluster.simulation.nowMs

  // The other two keep a quorum once the controller is back.
  cluster.simulation.network.partition(
    [lagging.name],
    cluster.hosts.filter((host) => host !== lagging).map(({ name }) => name),
  )
  await cluster.restart(controller, 'crash')
  await cluster.pass(20_000)
  cluster.simulation.network.heal()
  await cluster.pass(10_000)

  expect(warningsOf(world, startMs).filter((line) => line.includes('a copy'))).toEqual([])
})

it('a trim that overtakes an upload is no failure, and uploads continue', async () => {
  const world = await TieredWorld.start('overtaken upload', { brokers: 3 })
  const { cluster } = world
  await cluster.createTopic('t', { configs: TIERED })
  await world.run(world.admin.createRestorePoint())
  const startMs = cluster.simulation.nowMs
  world.bucket.setFaults({ latencyMsMin: 300, latencyMsMax: 300 })

  for (let offset = 0; offset < 200; offset += 40) {
    await world.produce('t', offset, offset + 40)
    await cluster.pass(200 + 5 * offset)
    await world.run(world.admin.deleteRecords([{ topic: 't', partition: 0, before: offset + 40 }]))
  }
  await world.produce('t', 200, 210)
  await world.run(() => world.remoteLog('t').endOffset === 210)

  expect(warningsOf(world, startMs).filter((line) => line.includes('Cannot upload'))).toEqual([])
})
