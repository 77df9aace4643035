/** A copy of a stopped cluster's disks that starts elsewhere. The invariant is O9 of docs/development/faults.md. */
import { expect, it } from 'vitest'
import { countRecoveries } from '../../../../../src/controller/recovered-image.ts'
import { PIN } from '../../../../../src/services/tiered/store/layout.ts'
import { readHeartbeat, writeHeartbeat } from '../../../../../src/services/tiered/store/ownership.ts'
import {
  listRestorePoints,
  readRestorePoint,
  writeRestorePoint,
} from '../../../../../src/services/tiered/store/restore-points.ts'
import { PORT } from '../../../support/sim-cluster.ts'
import { BUCKET, DELAY_MS, range, TIERED, TieredWorld } from '../../../support/tiered-world.ts'

const SINGLE = { 'default.replication.factor': 1, 'min.insync.replicas': 1 }
const point = (world, admin = world.admin) => world.run(admin.createRestorePoint({ timeoutMs: 40_000 }))
const addressOf = (cluster) => `${cluster.host(1).name}:${PORT}`

const HEARTBEATS = {
  'as it was left': async () => undefined,
  lost: async (world) => world.bucket.delete(BUCKET, 'heartbeat'),
  async 'from 0.8.0'(world) {
    const store = world.cluster.simulation.env('editor').openObjectStore({ url: BUCKET })
    await world.run(writeHeartbeat(store, { ...(await world.run(readHeartbeat(store))), site: null }))
    for (const { key } of (await world.run(listRestorePoints(store))).names) {
      const saved = await world.run(readRestorePoint(store, key))
      await world.run(writeRestorePoint(store, key, { ...saved, site: null }))
    }
  },
}

async function stoppedWorld(heartbeat, brokers = 1) {
  const world = await TieredWorld.start(heartbeat, { brokers, settings: brokers === 1 ? SINGLE : {} })
  const { cluster } = world
  await cluster.createTopic('t', { configs: TIERED })
  await cluster.createTopic('trimmed', { configs: TIERED })
  await world.produce('t', 0, 30)
  await world.produce('trimmed', 0, 30)
  await point(world)
  const pinned = await world.run(world.admin.pinRestorePoint())
  await world.produce('t', 30, 40)
  await point(world)
  await cluster.pass(DELAY_MS)
  const original = cluster.image
  await world.run(Promise.all(cluster.hosts.map((host) => cluster.end(host, 'close'))))
  await HEARTBEATS[heartbeat](world)
  return { world, pinned, original }
}

it.each(Object.keys(HEARTBEATS))(
  'O9: deletes nothing of the stopped original, heartbeat %s',
  async (heartbeat) => {
    const { world, pinned } = await stoppedWorld(heartbeat)
    const { cluster } = world
    const copy = await world.startOther('copy', cluster.host(1).node.disk.backUp())
    const early = await world.run(copy.admin.unpinRestorePoint(pinned.id).catch(({ message }) => message))
    await world.run(copy.admin.deleteTopics(['t']))
    await world.run(
      copy.admin.alterConfigs([{ type: 'topic', name: 'trimmed', set: { 'retention.bytes': '1' } }]),
    )
    await point(world, copy.admin)
    await cluster.pass(20 * DELAY_MS)
    world.check()
    expect(early).toContain('from other addresses')
    expect(await world.problems(copy.admin)).toEqual([])
    expect([copy.image.bucketClaim.generation, countRecoveries(copy.image)]).toEqual([2, 0])
    // The copy has cleaned up after itself.
    expect(world.bucket.keys(BUCKET, 'restore-points/0000000000000002').length).toBeLessThan(5)

    copy.node.crash()
    await world.run(cluster.revive(cluster.host(1)))
    await world.produce('t', 40, 50)
    await point(world)
    await cluster.pass(10 * DELAY_MS)
    expect(await world.offsetsIn('t'), 'O9').toEqual(range(0, 50))
    expect(await world.offsetsIn('trimmed'), 'O9').toEqual(range(0, 30))
    expect([await world.findMissing(), await world.problems()], 'O9').toEqual([[], []])
  },
)

it.each(Object.keys(HEARTBEATS))(
  'O9: releases nothing of a stopped original that is not named, heartbeat %s',
  async (heartbeat) => {
    const { world, original } = await stoppedWorld(heartbeat)
    const { cluster } = world
    const copy = await world.startOther('copy', cluster.host(1).node.disk.backUp())
    await world.run(copy.admin.deleteTopics(['t']))
    await point(world, copy.admin)
    const release = (options) => world.run(copy.admin.releaseBucketHistory(options))
    for (const options of [{}, { retired: [`copy:${PORT}`] }])
      await expect(release(options), 'O9').rejects.toThrow(new RegExp(`--retired .*${addressOf(cluster)}`))
    await cluster.pass(10 * DELAY_MS)
    expect(await world.findMissing([original]), 'O9').toEqual([])
    expect(await release({ retired: [addressOf(cluster)] })).not.toEqual([])
  },
)

it.each(['corrupt', 'delete'])(
  'O9: releases nothing of a stopped original that no restore point locates: %s',
  async (damage) => {
    const { world, original } = await stoppedWorld('as it was left')
    const { cluster, bucket } = world
    for (const key of bucket.keys(BUCKET, 'restore-points/0000000000000001'))
      bucket[key.endsWith(PIN) ? 'delete' : damage](BUCKET, key)
    const copy = await world.startOther('copy', cluster.host(1).node.disk.backUp())
    await world.run(copy.admin.deleteTopics(['t']))
    await point(world, copy.admin)
    const release = (options) => world.run(copy.admin.releaseBucketHistory(options))
    await expect(release({}), 'O9').rejects.toThrow('--retired generation-1')
    await cluster.pass(10 * DELAY_MS)
    const findLost = async () =>
      (await world.findMissing([original])).filter((message) => !message.includes('restore-points/'))
    expect(await findLost(), 'O9').toEqual([])
    await release({ retired: ['generation-1'] })
    await cluster.pass(20 * DELAY_MS)
    expect(await findLost()).not.toEqual([])
  },
)

it.each(['the last', 'every'])(
  'O9: a release has a remedy if %s restore point of the original is damaged after it was read',
  async (which) => {
    const { world } = await stoppedWorld('as it was left')
    const { cluster, bucket } = world
    const copy = await world.startOther('copy', cluster.host(1).node.disk.backUp())
    await point(world, copy.admin)
    await world.run(copy.admin.listRestorePoints())
    const keys = bucket.keys(BUCKET, 'restore-points/0000000000000001-').filter((key) => !key.endsWith(PIN))
    for (const key of keys.slice(which === 'every' ? 0 : -1)) bucket.corrupt(BUCKET, key)
    const name = which === 'every' ? 'generation-1' : addressOf(cluster)
    const release = (options) => world.run(copy.admin.releaseBucketHistory(options))
    await expect(release({}), 'O9').rejects.toThrow(`--retired ${name}`)
    await release({ retired: [name] })
  },
)

it('O9: releases nothing before a running original has seen the claim of its copy', async () => {
  const { world } = await stoppedWorld('as it was left')
  const { cluster } = world
  await world.run(cluster.revive(cluster.host(1)))
  await cluster.pass(10 * DELAY_MS)
  const { node } = cluster.host(1)
  const copy = await world.startOther('copy', node.disk.backUp())
  await cluster.pass(10 * DELAY_MS)
  node.pause()
  await world.run(copy.admin.claimBucket())
  await point(world, copy.admin)
  cluster.simulation.schedule(DELAY_MS, 'resume', () => node.resume())
  await expect(world.run(copy.admin.releaseBucketHistory())).rejects.toThrow('is running')
})

it('O9: releases nothing while the original runs, even after the copy has claimed the bucket', async () => {
  const { world } = await stoppedWorld('as it was left')
  const { cluster } = world
  const copy = await world.startOther('copy', cluster.host(1).node.disk.backUp())
  await world.run(copy.admin.deleteTopics(['t']))
  await point(world, copy.admin)
  await world.run(cluster.revive(cluster.host(1)))
  await cluster.pass(10 * DELAY_MS)
  await world.run(copy.admin.claimBucket())
  await point(world, copy.admin)
  const release = () =>
    world.run(
      copy.admin.releaseBucketHistory({ retired: [addressOf(cluster)] }).catch(({ message }) => message),
    )
  expect(await release()).toContain('another cluster with a copy of the same disks is running')
  await cluster.pass(20 * DELAY_MS)
  world.check()
  expect(await world.offsetsIn('t'), 'O9').toEqual(range(0, 40))

  await world.run(cluster.end(cluster.host(1), 'close'))
  expect((await release()).map(({ id }) => id)).toContainEqual(expect.stringMatching(/^1-/))
})

it.each(Object.keys(HEARTBEATS))(
  'a cluster that restarts in place keeps its generation, heartbeat %s',
  async (heartbeat) => {
    const { world } = await stoppedWorld(heartbeat, 3)
    const { cluster } = world
    await world.run(Promise.all(cluster.hosts.map((host) => cluster.revive(host))))
    await world.produce('t', 40, 50)
    await point(world)
    await cluster.pass(8 * DELAY_MS)
    expect([cluster.image.bucketClaim.generation, await world.problems()]).toEqual([1, []])
  },
)
