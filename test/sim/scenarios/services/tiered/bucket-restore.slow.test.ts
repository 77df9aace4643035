/** Restores from the bucket. The invariants are O1 to O7 of docs/development/faults.md. */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { findBucketProblems } from '../../../../../src/health/bucket-findings.ts'
import { GROUP_RESOURCE } from '../../../../../src/metadata/cluster-image.ts'
import { encodeMetadataRecord } from '../../../../../src/metadata/records.ts'
import {
  readRestorePoint,
  writeRestorePoint,
} from '../../../../../src/services/tiered/store/restore-points.ts'
import { BUCKET, damageIn, DELAY_MS, range, TIERED, TieredWorld } from '../../../support/tiered-world.ts'
import { startBroker } from '../../../support/sim-cluster.ts'

const COMPACTED = {
  'cleanup.policy': 'compact',
  'segment.bytes': '1024',
  'min.cleanable.dirty.ratio': '0.01',
}
const at = (topic, offset) => [{ topic, partition: 0, offset }]

async function filledWorld(seed, options) {
  const world = await TieredWorld.start(seed, options)
  await world.cluster.createTopic('t', { configs: TIERED })
  await world.cluster.createTopic('other', { configs: TIERED })
  await world.produce('t', 0, 30)
  await world.produce('other', 0, 10)
  await world.run(world.admin.alterGroupOffsets('g', [...at('t', 12), ...at('other', 3)]))
  await world.run(world.admin.createRestorePoint({ timeoutMs: 20_000 }))
  return world
}

const restore = (world, options) => world.run(world.admin.restoreFromBucket(options))
const positionsOf = async (world, group) =>
  Object.fromEntries(
    (await world.run(world.admin.listGroupOffsets([group])))[0].offsets.map(({ topic, offset }) => [
      topic,
      offset,
    ]),
  )
const latestOf = (records) =>
  Object.fromEntries(
    [...new Map(records.map(([, key, value]) => [key, value]))].filter(([, value]) => value !== null),
  )

it('O7: brings back records at their offsets, configs, users, ACLs, quotas and positions, twice in a row', async () => {
  const world = await filledWorld('whole')
  await world.cluster.createTopic('table', { configs: COMPACTED })
  await world.cluster.createTopic('plain', { partitions: 2 })
  await world.produce('plain', 0, 5)
  const producer = world.client.producer()
  for (const index of range(0, 60)) {
    const value = index === 59 ? null : `${index}`.padEnd(200)
    await world.run(producer.send({ topic: 'table', key: `k${index % 4}`, value }))
    if (index % 20 === 0) await world.cluster.pass(DELAY_MS)
  }
  await world.run(world.admin.setUser('alice', { password: 'a long password' }))
  await world.run(world.admin.alterQuotas({ user: 'alice' }, { producerByteRate: 1e6 }))
  await world.run(world.admin.configureQueue('mailer', { from: 'beginning' }))
  const table = latestOf(await world.read('table'))
  const { timestampMs } = await world.run(world.admin.createRestorePoint())
  const before = world.cluster.image

  for (const round of [0, 1]) {
    await world.loseAllDisks()
    await world.cluster.pass(5 * DELAY_MS)
    expect((await world.problems())[0]).toContain('millrace restore --from-bucket')
    const { getBytes } = world.bucket.counters
    const result = await restore(world)
    expect(world.bucket.counters.getBytes - getBytes).toBeLessThan(60_000)
    expect(result.timestampMs).toBeGreaterThanOrEqual(timestampMs)
    expect(result.topics.map(({ name, isCopied }) => [name, isCopied])).toEqual([
      ...[
        ['__consumer_offsets', true],
        ['other', true],
        ['plain', false],
        ['t', true],
        ['table', true],
      ],
    ])
    expect(await world.offsetsIn('t'), 'O7').toEqual(range(0, 30 + 5 * round))
    expect(latestOf(await world.read('table'))).toEqual(table)
    expect(await positionsOf(world, 'g')).toEqual({ t: 12, other: 3 })
    const { image } = world.cluster
    expect(new Map(image.configs)).toEqual(new Map(before.configs))
    expect([[...image.scramCredentials], [...image.quotas]]).toEqual([
      [...before.scramCredentials],
      [...before.quotas],
    ])
    await world.produce('t', 30 + 5 * round, 35 + 5 * round)
    await world.produce('plain', 0, 1)
    expect(await world.offsetsIn('plain'), 'O4').toEqual([5 + round])
    await world.cluster.pass(6 * DELAY_MS)
    expect(await world.problems()).toEqual([])
    expect(world.bucket.keys(BUCKET, 'restore-points/').length).toBeLessThanOrEqual(3)
    expect(damageIn(await world.verify())).toEqual([])
    world.check()
  }
})

it('O7: keeps transactions and their positions whole while another transaction is open', async () => {
  const world = await filledWorld('transactions')
  const open = await world.run(world.client.producer({ transactionalId: 'open' }).beginTransaction())
  const job = world.client.producer({ transactionalId: 'job' })
  await world.run(open.send({ topic: 'other', value: 'open' }))
  await world.run(open.sendOffsets('g', at('other', 9)))
  await world.run(
    job.transaction(async (transaction) => {
      await transaction.sendAll([
        { topic: 't', value: 'debit' },
        { topic: 'other', value: 'credit' },
      ])
      await transaction.sendOffsets('g', at('t', 13))
    }),
  )
  await world.run(world.admin.createRestorePoint())
  await world.loseAllDisks()
  await restore(world)
  const tails = [
    await world.read('t', { from: 30 }),
    await world.read('other', { from: 10, isolation: 'read_uncommitted' }),
  ]
  expect(tails, 'O7').toEqual([[[30, null, 'debit']], [[11, null, 'credit']]])
  expect(await positionsOf(world, 'g')).toEqual({ t: 13, other: 3 })
  await world.run(
    world.client
      .producer({ transactionalId: 'open' })
      .transaction((next) => next.send({ topic: 'other', value: 'new' })),
  )
  await world.cluster.pass(100)
  expect((await world.read('other', { from: 10 })).map(([, , value]) => value)).toEqual(['credit', 'new'])
})

it('O7: does not bring back a key whose tombstone expired during an outage', async () => {
  const world = await TieredWorld.start('tombstone')
  await world.cluster.createTopic('table', { configs: { ...COMPACTED, 'delete.retention.ms': '4000' } })
  const producer = world.client.producer()
  const send = (key, value) => world.run(producer.send({ topic: 'table', key, value }))
  await send('gone', 'value')
  await world.run(world.admin.createRestorePoint({ timeoutMs: 20_000 }))
  world.bucket.setFaults({ state: 'outage' })
  await world.cluster.pass(4000)
  await send('gone', null)
  for (let round = 0; (await world.read('table')).some(([, key]) => key === 'gone'); round++) {
    expect(round).toBeLessThan(100)
    await send('kept', 'x'.repeat(900))
    await world.cluster.pass(1000)
  }
  world.bucket.heal()
  await world.run(world.admin.createRestorePoint({ timeoutMs: 30_000 }))
  await world.loseAllDisks()
  await restore(world)
  expect(Object.keys(latestOf(await world.read('table'))), 'O7').toEqual(['kept'])
})

it('O5: restores topics one at a time, and keeps the others until then', async () => {
  const world = await filledWorld('one topic')
  await world.loseAllDisks()
  await expect(restore(world, { topics: ['absent'] })).rejects.toThrow('no restore point has "absent"')
  await expect(restore(world, { topics: ['t'], replicationFactor: 4 })).rejects.toThrow('it needs 4 replicas')
  await restore(world, { topics: ['t'], validateOnly: true })
  expect(world.bucket.keys(BUCKET, 'owners/')).toHaveLength(1)
  await restore(world, { topics: ['t'], prefix: 'old-' })
  expect(await world.offsetsIn('old-t')).toEqual(range(0, 30))
  expect(await positionsOf(world, 'g')).toEqual({ 'old-t': 12 })
  await expect(restore(world, { topics: ['t'] })).rejects.toMatchObject({ code: 'RESOURCE_NOT_FOUND' })
  await world.cluster.pass(10 * DELAY_MS)
  await world.run(world.admin.deleteTopics(['old-t']))
  await world.run(() => world.bucket.keys(BUCKET, 'logs/t-').length === 0)
  expect(damageIn(await world.verify()), 'O5').toEqual([])
  await restore(world, { topics: ['other'] })
  expect(await world.offsetsIn('other')).toEqual(range(0, 10))
  expect(await positionsOf(world, 'g')).toEqual({ other: 3 })
})

it.each(['with', 'without'])(
  'O7: restores a bucket of release 0.2.0 %s its manifests, and continues in it',
  async (how) => {
    const world = await TieredWorld.start('0.2.0', {
      brokers: 1,
      settings: { 'default.replication.factor': 1, 'min.insync.replicas': 1 },
    })
    world.cluster.kill(world.cluster.host(1), 'power cut')
    for (const key of world.bucket.keys(BUCKET)) world.bucket.delete(BUCKET, key)
    // Ten records, one of an open transaction, and one more.
    for (const [key, bytes] of Object.entries(
      JSON.parse(readFileSync('test/golden/bucket/0.2.0.json', 'utf8')),
    ))
      if (how === 'with' || !key.endsWith('.manifest'))
        world.bucket.write(BUCKET, key, new Uint8Array(Buffer.from(bytes, 'base64')))
    await world.loseAllDisks()
    await restore(world)
    await world.produce('t', 12, 15)
    await world.cluster.pass(10 * DELAY_MS)
    expect(await world.offsetsIn('t', { isolation: 'read_uncommitted' })).toEqual([
      ...range(0, 10),
      ...range(11, 15),
    ])
    expect([await world.read('table'), await positionsOf(world, 'g')]).toEqual([[[0, 'k', 'v']], { t: 4 }])
    expect([await world.findMissing(), await world.problems()]).toEqual([[], []])
  },
)

it('brings back a topic that was just deleted', async () => {
  const world = await filledWorld('undelete', { settings: { 'remote.log.upload.max.delay.ms': 30_000 } })
  await world.run(world.admin.deleteTopics(['t']))
  await restore(world, { topics: ['t'] })
  await world.cluster.pass(120_000)
  expect(await world.offsetsIn('t')).toEqual(range(0, 30))
  expect((await positionsOf(world, 'g')).t).toBe(12)
})

it('falls back from a corrupt restore point, and refuses to replace what clients have written', async () => {
  const world = await filledWorld('corrupt point')
  await world.cluster.pass(2 * DELAY_MS)
  await world.loseAllDisks()
  world.bucket.corrupt(BUCKET, world.bucket.keys(BUCKET, 'restore-points/').at(-1))
  await world.run(world.admin.listGroupOffsets(['early']))
  await expect(restore(world)).rejects.toThrow('--force replaces')
  const { notes } = await restore(world, { force: true })
  expect(notes).toEqual([
    expect.stringContaining('Using an earlier restore point'),
    expect.stringContaining('restore-points release'),
  ])
  expect(await positionsOf(world, 'g')).toEqual({ t: 12, other: 3 })
  await expect(restore(world)).rejects.toThrow('nothing that this cluster lacks')
})

it('O6: a second cluster leaves the bucket alone until it takes it by force, and then the first does', async () => {
  const world = await filledWorld('two clusters')
  const { simulation, settings } = world.cluster
  const writers = new Set()
  world.bucket.observers.push(({ machine }) => writers.add(machine === 'b9' ? 'second' : 'first'))
  simulation.node('b9').disk.prepareDirectory('/data')
  const own = {
    'controller.quorum.voters': '9@b9:9092',
    'default.replication.factor': 1,
    'min.insync.replicas': 1,
  }
  await world.run(startBroker(simulation.node('b9').env, 9, { ...settings, ...own }))
  const second = world.newClient({ bootstrap: 'b9:9092' })
  await world.run(second.admin().createTopics([{ name: 'mine', configs: TIERED }]))
  await world.run(second.producer().send({ topic: 'mine', value: 'x' }))
  const options = { replicationFactor: 1 }
  await expect(world.run(second.admin().restoreFromBucket(options))).rejects.toThrow('is running and uses it')
  await world.cluster.pass(5 * DELAY_MS)
  expect([...writers], 'O6').toEqual(['first'])

  await world.run(second.admin().restoreFromBucket({ ...options, force: true }))
  writers.clear()
  await world.produce('t', 30, 50)
  await world.cluster.pass(10 * DELAY_MS)
  expect([...writers], 'O6').toEqual(['second'])
  expect((await world.problems())[0]).toContain('owns it now')
  expect(damageIn(await world.verify())).toEqual([])
})

it('works when the active controller is a dedicated one, and after the balancer has moved local tails', async () => {
  const world = await TieredWorld.start('dedicated', {
    brokers: 1,
    settings: { 'default.replication.factor': 2, 'min.insync.replicas': 1 },
  })
  const { cluster } = world
  await cluster.restart(
    cluster.host(1),
    'close',
    (cluster.host(1).settings = { 'process.roles': 'controller' }),
  )
  for (let added = 0; added < 2; added++) await world.run(cluster.begin(cluster.addHost()))
  await cluster.createTopic('t', { configs: TIERED })
  await world.produce('t', 0, 30)
  await world.run(world.admin.alterGroupOffsets('g', at('t', 12)))
  await world.run(() => world.localStart('t') >= 20)
  await world.run(cluster.begin(cluster.addHost()))
  await world.run(world.admin.startBalance({ exclude: [cluster.partition('t').leader] }))
  await world.run(() => cluster.image.balanceRun.state === 2)
  expect(cluster.partition('t').isr).toContain(4)
  expect(await world.offsetsIn('t')).toEqual(range(0, 30))
  await world.run(world.admin.createRestorePoint({ timeoutMs: 20_000 }))

  await world.loseAllDisks()
  await cluster.pass(5 * DELAY_MS)
  await restore(world)
  expect(await world.offsetsIn('t')).toEqual(range(0, 30))
  expect(await positionsOf(world, 'g')).toEqual({ t: 12 })
  expect(cluster.partition('t').replicas).not.toContain(1)
})

it.each([
  ['without positions', { groups: false }, {}],
  ['with positions', {}, { force: true }],
])('keeps every position in a restore of several steps, the first %s', async (_name, first, last) => {
  const world = await filledWorld('steps')
  await world.run(world.admin.setUser('alice', { password: 'a long password' }))
  await world.run(world.admin.createRestorePoint())
  await world.loseAllDisks()
  await restore(world, { topics: ['t'], ...first })
  await world.cluster.pass(5 * DELAY_MS)
  expect((await restore(world, last)).userCount).toBe(1)
  expect(await positionsOf(world, 'g')).toEqual({ t: 12, other: 3 })
})

it('gives a topic a new ID if it is restored, deleted and restored again', async () => {
  const world = await filledWorld('twice', { settings: { 'remote.log.upload.max.delay.ms': 30_000 } })
  const idOf = () => world.cluster.image.topicsByName.get('t').id
  const savedId = idOf()
  await world.loseAllDisks()
  await restore(world, { topics: ['t'] })
  expect(idOf()).toBe(savedId)
  await world.run(world.admin.deleteTopics(['t']))
  await restore(world, { topics: ['t'] })
  expect(idOf()).not.toBe(savedId)
  expect(await world.offsetsIn('t')).toEqual(range(0, 30))
})

it('keeps the history of a single topic whose retention was a cluster-wide config', async () => {
  const world = await TieredWorld.start('retention')
  await world.run(world.admin.alterConfigs([{ type: 'broker', name: '', set: { 'log.retention.ms': '-1' } }]))
  await world.cluster.createTopic('t', { configs: TIERED })
  await world.produce('t', 0, 30, { firstMs: 1000 })
  await world.run(world.admin.createRestorePoint({ timeoutMs: 20_000 }))
  await world.loseAllDisks()
  await restore(world, { topics: ['t'] })
  await world.cluster.pass(10 * DELAY_MS)
  expect(await world.offsetsIn('t')).toEqual(range(0, 30))
})

it('refuses a restore of too much metadata in a dry run, and before it takes the bucket', async () => {
  const world = await filledWorld('too large')
  await world.loseAllDisks()
  const key = world.bucket.keys(BUCKET, 'restore-points/').at(-1)
  const store = world.cluster.simulation.env('editor').openObjectStore({ url: BUCKET })
  const point = await world.run(readRestorePoint(store, key))
  const config = { kind: 'config', resourceType: GROUP_RESOURCE, name: 'padding', value: 'x'.repeat(30_000) }
  const padding = range(0, 600).map((index) => encodeMetadataRecord({ ...config, resourceName: `g${index}` }))
  await world.run(writeRestorePoint(store, key, { ...point, metadata: [...point.metadata, ...padding] }))
  for (const validateOnly of [true, false])
    await expect(restore(world, { validateOnly })).rejects.toThrow('--topic and --no-groups')
  expect(world.bucket.keys(BUCKET, 'owners/')).toHaveLength(1)
})

it('reports the restore points and the failures of a dedicated controller through the brokers', async () => {
  const world = await TieredWorld.start('dedicated status', { brokers: 1 })
  const { cluster } = world
  const restartController = (settings) =>
    cluster.restart(
      cluster.host(1),
      'close',
      (cluster.host(1).settings = { 'process.roles': 'controller', ...settings }),
    )
  await restartController({})
  await world.run(cluster.begin(cluster.addHost()))
  const { timestampMs } = await world.run(world.admin.createRestorePoint({ timeoutMs: 20_000 }))
  await cluster.pass(3 * DELAY_MS)
  const [{ bucket }] = await world.run(world.admin.describeLogDirs())
  expect(bucket.restorePointMs).toBeGreaterThanOrEqual(timestampMs)

  await restartController({ 'remote.log.storage.system.enable': false })
  await cluster.pass(10 * DELAY_MS)
  expect(await world.problems()).toEqual([expect.stringMatching(/^restore-point: Controller 1: .* is off/)])
  await restartController({})
  await cluster.pass(10 * DELAY_MS)
  expect(await world.problems()).toEqual([])
})

it('restores through a broker while a dedicated controller waits 15 seconds for the previous owner', async () => {
  const settings = { 'remote.log.upload.max.delay.ms': 60_000, 'default.replication.factor': 2 }
  const world = await TieredWorld.start('forwarded', { brokers: 1, settings })
  const { cluster } = world
  const host = cluster.host(1)
  await cluster.restart(host, 'close', (host.settings = { 'process.roles': 'controller' }))
  for (let added = 0; added < 2; added++) await world.run(cluster.begin(cluster.addHost()))
  await cluster.createTopic('t', { configs: TIERED })
  await world.produce('t', 0, 3)
  await world.run(world.admin.createRestorePoint({ timeoutMs: 20_000 }))
  await world.run(() => world.bucket.keys(BUCKET).includes('heartbeat'))
  await world.loseAllDisks()
  await cluster.pass(5000)
  await restore(world)
  expect(await world.offsetsIn('t')).toEqual(range(0, 3))
})

it.each([
  ['before it takes the bucket over', {}, ({ bucket }, gets) => bucket.counters.gets > gets + 10],
  ['as it takes the bucket over', {}, ({ bucket }) => bucket.keys(BUCKET, 'owners/').length > 1],
  ['before a rehearsal begins', { rehearse: true }, ({ bucket }, gets) => bucket.counters.gets > gets + 5],
])('restores although the controller loses its quorum %s', async (name, options, isDue) => {
  const world = await filledWorld(name)
  const { cluster } = world
  if (options.rehearse) await world.run(world.admin.pinRestorePoint())
  await world.loseAllDisks()
  await cluster.pass(5 * DELAY_MS)
  const deposed = cluster.controller
  const { gets } = world.bucket.counters
  const restoring = world.admin.restoreFromBucket(options).catch((error) => error.message)
  await world.run(() => isDue(world, gets))
  const others = cluster.hosts.filter((host) => host !== deposed).map((host) => host.name)
  cluster.simulation.network.partition([deposed.name], others)
  await world.run(() => ![null, deposed].includes(cluster.controller))
  cluster.simulation.network.heal()

  expect(await world.run(restoring)).toMatchObject({ topics: { length: 3 } })
  expect(await world.offsetsIn('t')).toEqual(range(0, 30))
  expect(await positionsOf(world, 'g')).toEqual({ t: 12, other: 3 })
  world.check()
})

it('does not advise deleting a topic that was already restored', async () => {
  const world = await filledWorld('twice', {
    settings: { 'remote.log.restore.point.retention.ms': 3_600_000 },
  })
  await world.run(world.admin.deleteTopics(['t']))
  const { pointId } = await restore(world, { topics: ['t'] })
  await expect(restore(world, { topics: ['t'], point: pointId })).rejects.toThrow('is itself a restored copy')
})

it('names the broker to restart next while the brokers get their first bucket', async () => {
  const KEY = 'remote.log.storage.system.enable'
  const world = await TieredWorld.start('first bucket', {
    settings: { [KEY]: false, 'offsets.topic.num.partitions': 3 },
  })
  const { cluster, admin } = world
  await cluster.createTopic('t')
  await world.run(admin.alterGroupOffsets('g', at('t', 0)))
  const restart = async (id, isEnabled) => {
    await cluster.restart(cluster.host(id), 'close', { [KEY]: isEnabled })
    await cluster.untilWhole()
  }
  const describe = async () => {
    await world.run(
      admin.electLeaders(range(0, 3).map((partition) => ({ topic: '__consumer_offsets', partition }))),
    )
    await cluster.pass(10 * DELAY_MS)
    return world.run(admin.describeLogDirs())
  }
  for (const id of [1, 2]) await restart(id, true)
  await restart(3, false)
  expect(findBucketProblems(await describe())).toMatchObject([
    { advice: expect.stringContaining('Broker 3 has no bucket') },
  ])
  await restart(3, true)
  expect(findBucketProblems(await describe())).toEqual([])
})

it("O6: a forced restore that moves to the next controller still waits for the previous owner's lease", async () => {
  const world = await filledWorld('forced', { settings: { 'remote.log.upload.max.delay.ms': 5000 } })
  const { cluster } = world
  const { simulation } = cluster
  await world.loseAllDisks()
  await cluster.pass(3000)
  const deposed = cluster.controller
  const restoring = world.admin.restoreFromBucket({ force: true })
  await world.run(() => world.bucket.keys(BUCKET, 'owners/').length > 1)
  const takenMs = simulation.nowMs
  simulation.network.partition(
    [deposed.name],
    cluster.hosts.filter((host) => host !== deposed).map(({ name }) => name),
  )
  await cluster.pass(8000)
  simulation.network.heal()
  await world.run(restoring)
  expect(simulation.nowMs - takenMs).toBeGreaterThanOrEqual(15_000)
})
