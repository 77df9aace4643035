/** Rebuilds of a lost manifest in a directory that also holds objects of other logs, of restore points and of failed uploads. */
import { expect, it } from 'vitest'
import {
  BUCKET,
  damageIn,
  DELAY_MS,
  range,
  TIERED,
  TieredWorld,
  valueOf,
} from '../../../support/tiered-world.ts'

const SETTINGS = {
  'default.replication.factor': 1,
  'min.insync.replicas': 1,
  'remote.log.upload.max.delay.ms': 600_000,
}
const point = (world) => world.run(world.admin.createRestorePoint({ timeoutMs: 40_000 }))
const pin = (world) => point(world).then(() => world.run(world.admin.pinRestorePoint()))
const copy = (world, { id }, prefix) =>
  world.run(world.admin.restoreFromBucket({ topics: ['t'], point: id, prefix }))
const keysOf = (world, suffix) => world.bucket.keys(BUCKET, 'logs/t-').filter((key) => key.endsWith(suffix))
const valuesOf = async (world, topic) => (await world.read(topic)).map(([, , value]) => value)

async function filledWorld(seed) {
  const world = await TieredWorld.start(seed, { brokers: 1, settings: SETTINGS })
  await world.cluster.createTopic('t', { configs: TIERED })
  await world.produce('t', 0, 30)
  await point(world)
  return world
}

/** Deletes every manifest, and these objects, while the broker is stopped. */
async function loseManifests(world, keys = []) {
  const host = world.cluster.host(1)
  await world.run(world.cluster.end(host, 'close'))
  for (const key of [...keys, ...keysOf(world, '.manifest')]) world.bucket.delete(BUCKET, key)
  await world.run(world.cluster.revive(host))
  await world.cluster.pass(10 * DELAY_MS)
}

/** Pins a point in which offset 30 is in an open transaction, which then commits. The segment ends at the cut. */
async function pinOpenTransaction(world) {
  const transaction = await world.run(world.client.producer({ transactionalId: 'a' }).beginTransaction())
  await world.run(transaction.send({ topic: 't', value: valueOf(30) }))
  await world.produce('t', 31, 33)
  const pinned = await pin(world)
  const earlier = keysOf(world, '.segment')
  await world.produce('t', 33, 34)
  await world.run(transaction.commit())
  await world.produce('t', 34, 45)
  await point(world)
  const committedKey = keysOf(world, '.segment').find((key) => !earlier.includes(key))
  return { pinned, committedKey }
}

it('O3: takes no records from another copy of the topic', async () => {
  const world = await filledWorld('sibling')
  await copy(world, await pin(world), 'x-')
  await world.produce('x-t', 130, 136)
  await world.produce('t', 30, 36)
  await copy(world, await pin(world), 'y-')
  await world.produce('y-t', 236, 239)
  await point(world)
  await loseManifests(world)
  expect(await valuesOf(world, 'y-t'), 'O3').toEqual([...range(0, 36), ...range(236, 239)].map(valueOf))
  expect(await valuesOf(world, 'x-t'), 'O3').toEqual([...range(0, 30), ...range(130, 136)].map(valueOf))
  expect(await valuesOf(world, 't')).toEqual(range(0, 36).map(valueOf))
})

it('O3: fills no gap with an object that leaves out an open transaction', async () => {
  const world = await filledWorld('cut fills a gap')
  const { committedKey } = await pinOpenTransaction(world)
  await loseManifests(world, [committedKey])
  expect(await world.problems(), 'O3').toEqual([expect.stringContaining('offsets 30 to 32 of t-0')])
})

it('O7: brings no transaction back that was open at the restore point', async () => {
  const world = await filledWorld('cut is replaced')
  await copy(world, (await pinOpenTransaction(world)).pinned, 'old-')
  await world.cluster.pass(3 * DELAY_MS)
  await loseManifests(world)
  expect(await world.offsetsIn('old-t'), 'O7').toEqual([...range(0, 30), 31, 32])
  expect(await valuesOf(world, 't')).toEqual(range(0, 45).map(valueOf))
})

it.each(['manifest', 'segment'])(
  'O5: relies on no orphan that a sweep may be deleting: lost %s',
  async (lost) => {
    const world = await filledWorld(`orphan ${lost}`)
    const host = world.cluster.host(1)
    const keys = keysOf(world, '.segment')
    const orphans = keys.map((key) => key.replace(/-0-\w+\.segment$/, '-0-0.segment'))
    if (lost === 'segment') {
      await world.run(world.admin.pinRestorePoint())
      await world.run(world.admin.deleteTopics(['t']))
    }
    for (const [index, key] of keys.entries())
      world.bucket.write(BUCKET, orphans[index], world.bucket.read(BUCKET, key))
    if (lost === 'manifest') await loseManifests(world)
    else {
      // The leader checks the objects of a restored log.
      world.bucket.delete(BUCKET, keys[2])
      await world.run(world.admin.restoreFromBucket({ topics: ['t'] }))
      await world.cluster.pass(3 * DELAY_MS)
    }
    // A deletion that was decided by the earlier manifest arrives.
    for (const orphan of orphans) world.bucket.delete(BUCKET, orphan)
    await world.cluster.restart(host, 'crash')
    await point(world)
    expect(damageIn(await world.verify()), 'O5').toEqual([])
    expect(await world.offsetsIn('t')).toEqual(range(0, 30))
  },
)
