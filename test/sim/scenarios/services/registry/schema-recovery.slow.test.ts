/** The schema registry after a restore from the bucket. The invariant is SR1 of docs/development/faults.md. */
import { expect, it } from 'vitest'
import { TieredWorld } from '../../../support/tiered-world.ts'

const numbered = (number) => ({ schema: { type: 'fixed', name: 'F', size: 1, doc: String(number) } })
const register = (world, number) => world.run(world.client.schemas().register(`s${number}`, numbered(number)))
const savePoint = (world) => world.run(world.admin.createRestorePoint({ timeoutMs: 20_000 }))

/** Restore points are stored only on request. */
async function start(seed) {
  const world = await TieredWorld.start(seed, { settings: { 'remote.log.upload.max.delay.ms': 600_000 } })
  await world.cluster.createTopic('t')
  return world
}

async function loseAndRestore(world) {
  await world.loseAllDisks()
  await world.run(world.admin.restoreFromBucket({ timeoutMs: 60_000 }))
}

it('SR1: schemas survive two restores, which skip the IDs that were issued after the restore point', async () => {
  const world = await start('schemas')
  await register(world, 0)
  await world.run(world.client.schemas().setSettings('s0', { compatibility: 'FULL' }))
  for (const round of [1, 2]) {
    await savePoint(world)
    const { highestId, ...saved } = await world.run(world.client.schemas().export())
    expect(await register(world, 10 * round)).toBe(highestId + 1)
    await loseAndRestore(world)
    expect(await world.run(world.client.schemas().export())).toMatchObject(saved)
    expect(await register(world, 0)).toBe(1)
    expect(await register(world, round), 'SR1').toBe(highestId + 300_001)
  }
  const leader = world.cluster.leader('__millrace_schemas')
  world.cluster.kill(leader, 'crash')
  await world.run(world.cluster.revive(leader))
  expect(await register(world, 3), 'a failover skips no IDs').toBe(600_004)
  world.check()
})

it('SR1: a restore skips IDs if the first schema came after the restore point', async () => {
  const world = await start('first schema')
  await savePoint(world)
  expect(await register(world, 0)).toBe(1)
  await loseAndRestore(world)
  expect(await register(world, 1), 'SR1').toBe(300_001)
})
