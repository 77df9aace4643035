/** The key store after a recovery that loses its newest writes, and fencing with tiering (docs/development/faults.md K2 to K5). */
import { expect, it } from 'vitest'
import { recoverQuorum } from '../../../../../src/broker/cluster/quorum-recovery.ts'
import { FencedError, text } from '../../../../../src/client.ts'
import { gate, KEYS_TOPIC } from '../../../../client/keys/support.ts'
import { DIRECTORY, SimCluster } from '../../../support/sim-cluster.ts'
import { range, TIERED, TieredWorld, valueOf } from '../../../support/tiered-world.ts'

async function fencedWorld(seed) {
  const world = await TieredWorld.start(seed)
  await world.cluster.createTopic('t', { configs: { ...TIERED, 'fencing.lock': 'writer' } })
  return world
}

const send = (client, token, value = 'v') => client.producer().send({ topic: 't', value }, { token })
const write = ({ client }) => client.lock('writer', async ({ token }) => (await send(client, token), token))
const refusalOf = (world, token) => world.run(send(world.newClient(), token).catch((error) => error))

/** Later writes do not reach the bucket. */
async function storeLastPoint(world) {
  await world.run(world.admin.createRestorePoint({ timeoutMs: 20_000 }))
  world.bucket.setFaults({ state: 'outage' })
}

async function loseAndRestore(world, options) {
  await world.loseAllDisks()
  world.bucket.heal()
  await world.run(world.admin.restoreFromBucket(options))
}

it('K2, K4: a restore brings back the keys, repeats no token, and makes watches list again', async () => {
  const world = await fencedWorld('keys')
  const saved = await world.run(world.client.keys().put('config', 'saved'))
  await world.run(write(world))
  await storeLastPoint(world)
  const lost = await world.run(world.client.keys().put('config', 'lost'))
  const tokens = [await world.run(write(world))]

  // The second round restores the same point again.
  for (let round = 0; round < 2; round++) {
    await loseAndRestore(world)
    const keys = world.client.keys({ value: text })
    expect(await world.run(keys.get('config'))).toMatchObject({ value: 'saved', revision: saved })
    world.bucket.setFaults({ state: 'outage' })
    const held = gate()
    void world.client.lock('writer', held.enter).catch(() => undefined)
    await world.run(() => held.lock !== null)
    expect(held.lock.token, 'K2').toBeGreaterThan(tokens.at(-1))
    for (const token of tokens) expect(await refusalOf(world, token)).toBeInstanceOf(FencedError)
    tokens.push(held.lock.token)
    for (const afterRevision of [saved, lost])
      await expect(world.run(keys.watch('', { afterRevision }).next()), 'K4').rejects.toMatchObject({
        code: 'REVISION_COMPACTED',
      })

    // A failover is no recovery.
    await world.cluster.restart(world.cluster.leader(KEYS_TOPIC), 'crash')
    expect(await world.run(keys.list(''))).toMatchObject({ revision: held.lock.token })
    await world.run(world.client.close())
  }
  world.check()
})

it.each([
  ['the restore point has no key store', undefined],
  ['only the fenced topic is restored', { topics: ['t'] }],
])('K2: no token repeats if %s', async (name, options) => {
  const world = await fencedWorld(name)
  if (options !== undefined) await world.run(write(world))
  await storeLastPoint(world)
  const lost = await world.run(write(world))
  await loseAndRestore(world, options)
  expect(await world.run(write(world)), 'K2').toBeGreaterThan(lost)
})

it('K3, K5: a restored holder cannot write or renew, and blocks other holders until it has learned that', async () => {
  const world = await fencedWorld('leases')
  const { cluster } = world
  const [dead, live, next, heir] = [gate(), gate(), gate(), gate()]
  void world.client.lock('writer', dead.enter, { ttlMs: 15_000 })
  const stopped = ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve))
  const liveResult = world
    .newClient()
    .lock('other', (lock) => (void live.enter(lock), stopped(lock)), { ttlMs: 150_000 })
    .catch(({ code }) => code)
  await world.run(() => dead.lock !== null && live.lock !== null)
  await storeLastPoint(world)
  dead.leave()
  await world.run(write(world))
  await loseAndRestore(world)

  expect(await refusalOf(world, dead.lock.token), 'K5').toBeInstanceOf(FencedError)
  await cluster.restart(cluster.leader(KEYS_TOPIC), 'crash')
  void world.client.lock('writer', next.enter)
  void world.client.lock('other', (lock) => ((heir.wasFree = live.lock.signal.aborted), heir.enter(lock)))
  await world.run(() => next.lock !== null)
  await world.run(send(world.client, next.lock.token))
  await world.run(() => heir.lock !== null)
  expect([heir.wasFree, await world.run(liveResult)], 'K3').toEqual([true, 'LOCK_LOST'])
})

it.each(['was behind', 'missed the first use'])(
  'K2: nothing that was issued repeats after a quorum recovery from a node that %s',
  async (how) => {
    const settings = { 'keys.topic.replication.factor': '2', 'schema.registry.replication.factor': '2' }
    const cluster = await SimCluster.start({ seed: 'quorum', settings: how === 'was behind' ? {} : settings })
    const issue = async (type) => {
      const client = cluster.client(type)
      const token = await cluster.run(client.lock('writer', (lock) => lock.token))
      const revision = await cluster.run(client.keys().put('key', type))
      const schemaId = await cluster.run(client.schemas().register(type, { schema: `"${type}"` }))
      await cluster.run(client.close())
      return [token, revision, schemaId]
    }
    if (how === 'was behind') await issue('int')
    const survivor = cluster.host(3)
    await cluster.run(cluster.end(survivor, how === 'was behind' ? 'power cut' : 'close'))
    const lost = await issue('long')
    for (const host of cluster.hosts.filter((each) => each !== survivor)) {
      cluster.kill(host, 'power cut')
      cluster.wipe(host)
    }
    survivor.node.restart()
    await cluster.run(recoverQuorum(survivor.node.env, DIRECTORY, false))
    survivor.node.powerCut()
    await cluster.run(Promise.all(cluster.hosts.map((host) => cluster.revive(host))))
    for (const [index, number] of (await issue('string')).entries())
      expect(number, 'K2').toBeGreaterThan(lost[index])
  },
)

it('K5: refuses an old token when the change of holders is only in the bucket, also after a restore', async () => {
  const world = await fencedWorld('tiered')
  const { cluster, client } = world
  const old = await world.run(write(world))
  const producer = client.producer()
  const fill = async ({ token }) => {
    for (const index of range(0, 20)) await producer.send({ topic: 't', value: valueOf(index) }, { token })
  }
  await world.run(client.lock('writer', fill))
  await world.run(() => world.localStart('t') > 10)
  for (const host of cluster.hosts) {
    await cluster.restart(host, 'power cut')
    await cluster.untilWhole()
    expect(await refusalOf(world, old), 'K5').toBeInstanceOf(FencedError)
  }
  await world.run(world.admin.createRestorePoint({ timeoutMs: 20_000 }))
  await loseAndRestore(world)
  // A write that has to be retried while the partitions load ends with an unknown outcome instead.
  await cluster.pass(1000)
  expect(await refusalOf(world, old), 'K5').toBeInstanceOf(FencedError)
  await world.run(write(world))
  expect(await world.offsetsIn('t')).toEqual(range(0, 22))
  world.check()
})
