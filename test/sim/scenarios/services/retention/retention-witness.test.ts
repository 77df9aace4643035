/** No machine's clock or settings file deletes anything alone, and retention still works (docs/development/retention-design.md). */
import { describe, expect, it } from 'vitest'
import { findRetentionNotes } from '../../../../../src/health/retention-notes.ts'
import { makeWrong } from '../../../generator/wrong-machine.ts'
import { DIRECTORY, SimCluster } from '../../../support/sim-cluster.ts'
import { TIERED, TieredWorld, valueOf } from '../../../support/tiered-world.ts'

const MONTH_MS = 30 * 86_400_000
const COUNT = 12
const SETTINGS = {
  'log.segment.bytes': 1024,
  'log.retention.check.interval.ms': 500,
  'log.cleaner.backoff.ms': 300,
  'log.cleaner.min.cleanable.ratio': 0.01,
  'min.insync.replicas': 1,
}
const AHEAD = { clockMs: MONTH_MS }
const BEHIND = { clockMs: -MONTH_MS }
const SHORT = { settings: { 'log.retention.ms': 1 } }
const MISTAKES = [AHEAD, SHORT, { settings: { 'log.retention.bytes': 1 } }]

/** A cluster with the topic `t`, whose records all have one key. */
async function start({ settings, configs, replicas = [1, 2, 3], prepare, hasBucket, brokers = 3 } = {}) {
  const options = { seed: 'witness', brokers, settings: { ...SETTINGS, ...settings } }
  const world = hasBucket
    ? await TieredWorld.start('witness', options)
    : new TieredWorld(new SimCluster(options))
  const { cluster, admin } = world
  prepare?.(cluster)
  if (!hasBucket) await cluster.begun()
  await cluster.createTopic('t', { assignments: [replicas], configs })
  const producer = world.client.producer()
  const send = (record) => world.run(producer.send({ topic: 't', ...record }))
  const write = async () => {
    for (let index = 0; index < COUNT; index++) await send({ key: 'k', value: valueOf(index) })
  }
  await write()
  const lead = async (topic = 't') => {
    await world.run(admin.electLeaders([{ topic, partition: 0 }]))
    await world.run(() => cluster.leader(topic)?.id === cluster.partition(topic).replicas[0])
  }
  const live = () => replicas.map((id) => cluster.host(id)).filter(({ broker }) => broker !== null)
  return {
    ...{ world, cluster, admin, send, write, lead },
    alter: (set) => world.run(admin.alterConfigs([{ type: 'topic', name: 't', set }])),
    starts: () => live().map((host) => world.replica(host, 't').startOffset),
    sizes: () => live().map((host) => world.replica(host, 't').log.sizeBytes),
    notes: async () =>
      findRetentionNotes(await world.run(admin.describeLogDirs())).map(({ message }) => message),
    async spoil(id, mistake) {
      const correct = await makeWrong(cluster, cluster.host(id), mistake)
      await lead()
      await cluster.pass(2000)
      return correct
    },
    async control(id) {
      while (cluster.controller?.id !== id) {
        cluster.controller?.broker.view.quorum.resign()
        await cluster.pass(1000)
        const other = cluster.controller
        if (other !== null && other.id !== id) await cluster.restart(other, 'crash')
      }
    },
  }
}

const heldBack = (what) => expect.stringMatching(new RegExp(`held back on broker \\d for .*${what}`))
const withController = (cluster) => (cluster.host(3).settings = { 'process.roles': 'controller' })

describe('logs', () => {
  it.each(MISTAKES)('W1: a wrong follower deletes nothing: %j', async (mistake) => {
    const { spoil, starts, notes } = await start()
    await spoil(3, mistake)
    expect(starts()).toEqual([0, 0, 0])
    expect(await notes()).toEqual([expect.stringMatching(/broker 3\b.* brokers 1 and 2$/)])
  })

  it.each(MISTAKES)('W1: a wrong leader deletes nothing, even alone: %j', async (mistake) => {
    const { cluster, spoil, starts, notes } = await start()
    await spoil(1, mistake)
    expect(await notes()).toContainEqual(heldBack('t-0'))
    for (const id of [2, 3]) cluster.kill(cluster.host(id), 'crash')
    await cluster.pass(8000)
    expect(starts()).toEqual([0])
  })

  it('W1: followers that agree still wait for their leader', async () => {
    const { spoil, starts } = await start()
    for (const id of [2, 3]) await spoil(id, SHORT)
    expect(starts()).toEqual([0, 0, 0])
  })

  it('W1: a leader that has missed a config change deletes nothing', async () => {
    const { cluster, alter, starts } = await start({ replicas: [1], configs: { 'retention.ms': 5000 } })
    cluster.simulation.network.partition(['b1'], ['b2', 'b3', 'client1'])
    await alter({ 'retention.ms': -1 })
    await cluster.pass(8000)
    cluster.simulation.network.heal()
    await cluster.untilWhole()
    expect(starts()).toEqual([0])
  })

  it('has no note once the mistake is corrected, nor for another spelling', async () => {
    const { spoil, notes } = await start()
    const correct = await spoil(1, { ...AHEAD, ...SHORT })
    expect(await notes()).toContain('The clock of broker 1 is 30 days ahead of that of brokers 2 and 3')
    await correct()
    await spoil(2, { settings: { 'log.retention.hours': 168 } })
    expect(await notes()).toEqual([])
  })

  it.each([[[1, 2, 3]], [[1]]])('W1: frees every disk with one broker down: %j', async (replicas) => {
    const { cluster, sizes } = await start({ replicas, settings: { 'log.retention.ms': 8000 } })
    cluster.kill(cluster.host(3), 'power cut')
    await cluster.pass(11_000)
    expect(Math.max(...sizes())).toBe(0)
  })

  it('frees a disk that is too full for new metadata', async () => {
    const prepare = (cluster) => {
      cluster.addHost()
      cluster.host(2).settings = { 'log.disk.reserve.bytes': 0 }
    }
    const configs = { 'retention.ms': 8000 }
    const { cluster, sizes } = await start({ brokers: 1, replicas: [2], configs, prepare })
    const { node, broker } = cluster.host(2)
    node.disk.freeBytes = 0
    await cluster.run(cluster.begin(cluster.addHost()))
    expect([broker.image.brokers.has(3), sizes()[0] > 0]).toEqual([false, true])
    await cluster.pass(10_000)
    expect([broker.image.brokers.has(3), sizes()]).toEqual([true, [0]])
  })

  it('W1: one witness that keeps more does not stop retention', async () => {
    const { cluster, spoil, alter, starts } = await start()
    await spoil(2, BEHIND)
    await alter({ 'retention.ms': 1 })
    await cluster.pass(1500)
    expect(starts()).toEqual([COUNT, COUNT, COUNT])
  })

  it('W1: a trim and a committed size need no witness, and removing the other broker ends the wait', async () => {
    const { world, cluster, admin, alter, starts, notes } = await start({ brokers: 1, replicas: [1] })
    await world.run(cluster.begin(cluster.addHost()))
    cluster.kill(cluster.host(2), 'crash')
    await cluster.pass(5000)
    await alter({ 'retention.ms': 1 })
    await cluster.pass(1500)
    expect(await notes()).toEqual([heldBack('t-0')])
    await world.run(admin.deleteRecords([{ topic: 't', partition: 0, before: 1 }]))
    expect(starts()).toEqual([1])
    await alter({ 'retention.bytes': 1 })
    await cluster.pass(1500)
    expect(starts()).toEqual([9])
    await cluster.call(cluster.host(1), 'UnregisterBroker', 0, { brokerId: 2 })
    await cluster.pass(1500)
    expect([starts(), await notes()]).toEqual([[COUNT], []])
  })

  it('W1: a dedicated controller confirms the time, and no default', async () => {
    const { cluster, spoil, alter, starts } = await start({ replicas: [1], prepare: withController })
    await spoil(3, SHORT)
    cluster.kill(cluster.host(2), 'crash')
    await cluster.restart(cluster.host(1), 'close', SHORT.settings)
    await cluster.pass(5000)
    expect(starts()).toEqual([0])
    await alter({ 'retention.ms': 1 })
    await cluster.pass(2000)
    expect(starts()).toEqual([COUNT])
  })

  it('uses the last settings of a stopped broker with the time of a dedicated controller', async () => {
    const settings = { 'log.retention.ms': 8000 }
    const { cluster, starts } = await start({ settings, replicas: [1, 2], prepare: withController })
    cluster.kill(cluster.host(2), 'crash')
    await cluster.pass(11_000)
    expect(starts()).toEqual([COUNT])
  })

  it('W1: a clock that is behind does not backdate append times', async () => {
    const configs = { 'message.timestamp.type': 'LogAppendTime' }
    const { world, cluster, admin, spoil, write, starts } = await start({ configs })
    const correct = await spoil(1, BEHIND)
    await write()
    await world.run(admin.deleteRecords([{ topic: 't', partition: 0, before: COUNT }]))
    await correct()
    await cluster.pass(2000)
    expect(starts()).toEqual([COUNT, COUNT, COUNT])
  })
})

describe('a size limit in the files of two brokers, of which one dies', () => {
  const LIMIT = { 'log.retention.bytes': 2048 }
  const FILE = `${DIRECTORY}/.millrace_confirmed_retention`

  /** Broker 1 is the only voter. `keeps` writes more and returns how many records are left. */
  async function startPair(own, other = own) {
    const prepare = (cluster) => (cluster.host(1).settings = own)
    const started = await start({ brokers: 1, replicas: [1], prepare })
    const { world, cluster, write, starts } = started
    cluster.addHost().settings = other
    await world.run(cluster.begin(cluster.host(2)))
    const keeps = async () => {
      await write()
      await cluster.pass(3000)
      return world.replica(cluster.host(1), 't').log.logEndOffset - starts()[0]
    }
    const lose = async () => {
      await cluster.pass(2000)
      cluster.kill(cluster.host(2), 'power cut')
      await cluster.pass(5000)
    }
    const restart = async (settings) => {
      cluster.host(1).settings = settings
      await cluster.restart(cluster.host(1), 'power cut')
    }
    return { ...started, keeps, lose, restart }
  }

  it('still applies, also after a restart, and never with a smaller size or by age', async () => {
    const { keeps, lose, restart, notes } = await startPair(LIMIT)
    const count = await keeps()
    expect(count).toBeLessThan(COUNT)
    await lose()
    expect([await keeps(), await notes()]).toEqual([count, []])
    await restart(LIMIT)
    expect(await keeps()).toBe(count)
    await restart({ 'log.retention.bytes': 1, 'log.retention.ms': 1 })
    expect([await keeps(), await notes()]).toEqual([count, [heldBack('t-0')]])
    await restart({})
    expect(await keeps()).toBe(count + COUNT)
    await restart({ 'log.retention.ms': 1 })
    expect(await keeps()).toBe(count + 2 * COUNT)
  })

  it.each([
    ['the survivor had no limit', {}, LIMIT],
    ['the other had no limit', LIMIT, {}],
    ['the survivor compacted', { ...LIMIT, 'log.cleanup.policy': 'compact' }, LIMIT],
    ['the other compacted', LIMIT, { ...LIMIT, 'log.cleanup.policy': 'compact' }],
  ])('W1: does not apply if %s', async (_, own, other) => {
    const { keeps, lose, restart, starts } = await startPair(own, other)
    await lose()
    await restart(LIMIT)
    const [before] = starts()
    await keeps()
    expect(starts()).toEqual([before])
  })

  it.each([
    [
      'the other has lifted it',
      ({ cluster }) => makeWrong(cluster, cluster.host(2), { settings: { 'log.retention.bytes': -1 } }),
    ],
    ['the topic has no limit', ({ alter }) => alter({ 'retention.bytes': -1 })],
  ])('W1: ends when %s', async (_, change) => {
    const pair = await startPair(LIMIT)
    const count = await pair.keeps()
    await change(pair)
    await pair.lose()
    await pair.restart(LIMIT)
    expect(await pair.keeps()).toBe(count + COUNT)
  })

  it('W1: ends when its file is damaged', async () => {
    const { cluster, keeps, lose, restart } = await startPair(LIMIT)
    const count = await keeps()
    await lose()
    const { disk } = cluster.host(1).node
    disk.flipBit(FILE, Buffer.from(disk.contents(FILE)).indexOf('2048'), 1)
    await restart(LIMIT)
    expect(await keeps()).toBe(count + COUNT)
  })
})

describe('compaction', () => {
  const COMPACT = { 'log.cleanup.policy': 'compact' }

  it('W1: a default policy compacts only when a second broker has it', async () => {
    const { world, spoil, notes } = await start()
    await spoil(1, { settings: COMPACT })
    expect(await world.read('t')).toHaveLength(COUNT)
    expect(await notes()).toContainEqual(heldBack('t-0'))
    await spoil(2, { settings: COMPACT })
    expect((await world.read('t')).length).toBeLessThan(COUNT)
  })

  it('W1: one default policy does not apply committed limits to a compacted topic', async () => {
    const configs = { 'retention.ms': 1, 'retention.bytes': 1 }
    const { spoil, starts } = await start({ settings: COMPACT, configs })
    await spoil(1, { settings: { 'log.cleanup.policy': 'delete' } })
    expect(starts()).toEqual([0, 0, 0])
  })

  it('removes superseded values without a witness', async () => {
    const configs = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': 8000 }
    const { cluster, sizes } = await start({ configs })
    const [before] = sizes()
    for (const id of [2, 3]) cluster.kill(cluster.host(id), 'crash')
    await cluster.pass(14_000)
    expect(sizes()[0]).toBeLessThan(before)
  })

  it.each([AHEAD, BEHIND, { settings: { 'log.cleaner.delete.retention.ms': 0 } }])(
    'W1: tombstones stay: %j',
    async (mistake) => {
      const { world, cluster, spoil, send, write, lead } = await start({
        configs: { 'cleanup.policy': 'compact' },
      })
      const remove = async (key) => {
        await send({ key, value: null })
        await write()
        await cluster.pass(1000)
      }
      await remove('before')
      const correct = await spoil(1, mistake)
      await remove('during')
      await correct()
      await lead()
      await remove('after')
      const tombstones = (await world.read('t')).filter(([, , value]) => value === null)
      expect(tombstones.map(([, key]) => key)).toEqual(['before', 'during', 'after'])
    },
  )
})

describe('coordinators', () => {
  const settings = {
    'offsets.topic.num.partitions': 1,
    'offsets.retention.check.interval.ms': 2000,
    'transaction.state.log.num.partitions': 1,
    'transaction.remove.expired.transaction.cleanup.interval.ms': 2000,
  }

  it.each([
    {
      state: 'committed offsets',
      topic: '__consumer_offsets',
      wrong: { 'offsets.retention.minutes': 1 },
      waitMs: 65_000,
      create: (admin) => admin.alterGroupOffsets('g', [{ topic: 't', partition: 0, offset: 1 }]),
      list: (admin) => admin.listGroups(),
    },
    {
      state: 'transactional IDs',
      topic: '__transaction_state',
      wrong: { 'transactional.id.expiration.ms': 1000 },
      waitMs: 5000,
      create: (admin) => admin.fenceProducers(['id']),
      list: (admin) => admin.listTransactions(),
    },
  ])(
    'W1: state expires only when a second broker agrees: $state',
    async ({ state, topic, wrong, waitMs, create, list }) => {
      const { world, cluster, admin, spoil, lead, notes } = await start({ settings })
      await world.run(create(admin))
      const [first, second] = cluster.partition(topic).replicas
      await spoil(first, { settings: wrong })
      await lead(topic)
      await cluster.pass(waitMs)
      expect(await world.run(list(admin))).toHaveLength(1)
      expect(await notes()).toContainEqual(heldBack(state))
      await spoil(second, { settings: wrong })
      await cluster.pass(3000)
      expect(await world.run(list(admin))).toEqual([])
    },
  )
})

describe('the bucket', () => {
  it.each(MISTAKES)('W1: a wrong leader expires no tiered record: %j', async (mistake) => {
    const { world, spoil, notes } = await start({ hasBucket: true, configs: TIERED })
    await spoil(1, mistake)
    expect(await world.read('t')).toHaveLength(COUNT)
    expect(world.localStart('t')).toBeGreaterThan(0)
    expect(await notes()).toContainEqual(heldBack('t-0'))
  })

  it('W1: an upload under a clock that is behind does not backdate records', async () => {
    const { world, cluster, spoil, alter } = await start({ hasBucket: true })
    const correct = await spoil(1, BEHIND)
    await alter(TIERED)
    await world.run(() => world.remoteLog('t')?.endOffset === COUNT)
    await correct()
    await cluster.pass(2000)
    expect(await world.read('t')).toHaveLength(COUNT)
  })

  it.each([AHEAD, { settings: { 'remote.log.restore.point.retention.ms': 0 } }])(
    'W1: a wrong controller expires no restore point: %j',
    async (mistake) => {
      const settings = { 'remote.log.restore.point.retention.ms': 86_400_000 }
      const { world, cluster, admin, spoil, control } = await start({
        hasBucket: true,
        settings,
        configs: TIERED,
      })
      await spoil(1, mistake)
      await world.run(admin.createRestorePoint())
      await world.run(admin.deleteTopics(['t']))
      await control(1)
      await cluster.pass(15_000)
      await world.run(admin.restoreFromBucket({ topics: ['t'] }))
      expect(await world.read('t')).toHaveLength(COUNT)
    },
  )

  it('W1: one default policy does not remove the copy of a compacted topic', async () => {
    const settings = { 'log.cleanup.policy': 'compact' }
    const { world, cluster, admin, spoil, control, lead } = await start({ hasBucket: true, settings })
    await world.run(admin.createRestorePoint())
    const { directory } = world.remoteLog('t')
    await spoil(1, { settings: { 'log.cleanup.policy': 'delete' } })
    await control(1)
    await cluster.pass(5000)
    expect(world.remoteLog('t')?.directory).toBe(directory)
    expect((await world.run(admin.listRestorePoints())).map(({ topicCount }) => topicCount)).not.toContain(0)
    await spoil(2, { settings: { 'log.cleanup.policy': 'delete' } })
    await lead()
    await world.run(() => world.remoteLog('t') === undefined)
  })
})

it.each([
  [[3], null],
  [[1, 3], 2],
])('W1: the files of nodes %j that allow unclean elections make %s the leader', async (ids, leader) => {
  const prepare = (cluster) => {
    for (const id of ids) cluster.host(id).settings = { 'unclean.leader.election.enable': 'true' }
  }
  const { cluster, write, control } = await start({ replicas: [1, 2], prepare })
  await control(3)
  await cluster.untilWhole()
  cluster.kill(cluster.host(2), 'power cut')
  await cluster.pass(15_000)
  await write()
  cluster.kill(cluster.host(1), 'power cut')
  await cluster.run(cluster.revive(cluster.host(2)))
  await cluster.pass(60_000)
  expect([cluster.controller.id, cluster.partition('t').leader], 'W1').toEqual([3, leader])
})

const UNCLEAN = { 'unclean.leader.election.enable': 'true' }

it.each([
  [['3'], [], null],
  [['3'], [3], null],
  [['3', '2'], [], 2],
  [['3'], [2], 2],
  [['2'], [3], 2],
  [[''], [], 2],
])(
  'W1: unclean elections set at run time for %j and in the files of %j elect %s',
  async (names, ids, leader) => {
    const prepare = (cluster) => ids.forEach((id) => (cluster.host(id).settings = UNCLEAN))
    const { cluster, admin, write, control } = await start({ replicas: [1, 2], prepare })
    await control(3)
    await cluster.untilWhole()
    await cluster.run(admin.alterConfigs(names.map((name) => ({ type: 'broker', name, set: UNCLEAN }))))
    await cluster.run(cluster.end(cluster.host(2), 'close'))
    await write()
    cluster.kill(cluster.host(1), 'power cut')
    await cluster.run(cluster.revive(cluster.host(2)))
    await cluster.pass(30_000)
    expect([cluster.controller.id, cluster.partition('t').leader], 'W1').toEqual([3, leader])
  },
)
