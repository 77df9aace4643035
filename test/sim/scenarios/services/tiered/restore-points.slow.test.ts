/** Kept, pinned, late and damaged restore points. The invariants are O5 to O7 of docs/development/faults.md. */
import { describe, expect, it } from 'vitest'
import { findBucketNotes, findBucketProblems } from '../../../../../src/health/bucket-findings.ts'
import { verifyStore } from '../../../../../src/services/tiered/store/verify-bucket.ts'
import {
  BUCKET,
  damageIn,
  DELAY_MS,
  range,
  TIERED,
  TieredWorld,
  valueOf,
} from '../../../support/tiered-world.ts'

const SINGLE = { 'default.replication.factor': 1, 'min.insync.replicas': 1 }
const RETENTION = 'remote.log.restore.point.retention.ms'
const point = (world) => world.run(world.admin.createRestorePoint({ timeoutMs: 40_000 }))
const restore = (world, options) => world.run(world.admin.restoreFromBucket(options))
const list = (world) => world.run(world.admin.listRestorePoints())
const nowOf = (world) => world.cluster.simulation.env('clock').clock.wallTimeMs()
const commit = (world, offset) =>
  world.run(world.admin.alterGroupOffsets('g', [{ topic: 't', partition: 0, offset }]))
const positionOf = async (world) =>
  (await world.run(world.admin.listGroupOffsets(['g'])))[0].offsets[0]?.offset
const keysOf = (world, suffix) => world.bucket.keys(BUCKET, 'logs/t-').filter((key) => key.endsWith(suffix))
const valuesOf = async (world, topic) => (await world.read(topic)).map(([, , value]) => value)

async function filledWorld(seed, settings = {}, brokers = 1) {
  const world = await TieredWorld.start(seed, { brokers, settings: { ...SINGLE, ...settings } })
  await world.cluster.createTopic('t', { assignments: [[1]], configs: TIERED })
  await world.produce('t', 0, 30)
  await point(world)
  return world
}

describe('kept points', () => {
  it('O5: are thinned, bring back a deleted topic with its last records, and then expire with their objects', async () => {
    const world = await filledWorld('undelete', { [RETENTION]: 200 * DELAY_MS })
    await world.cluster.createTopic('gone', { configs: TIERED })
    await world.produce('gone', 0, 5)
    await world.cluster.pass(20 * DELAY_MS)
    await world.produce('t', 30, 37)
    await commit(world, 12)
    await point(world)
    await world.run(world.admin.deleteTopics(['t', 'gone']))
    await world.cluster.pass(150 * DELAY_MS)
    const points = await list(world)
    expect(points.length).toBeLessThan(50)
    for (const [index, { timestampMs }] of points.slice(1).entries())
      expect(timestampMs - points[index].timestampMs).toBeLessThan(
        3 * DELAY_MS + (nowOf(world) - timestampMs) / 4,
      )
    expect(await world.findMissing(), 'O5').toEqual([])
    await restore(world, { topics: ['t'] })
    expect([await world.offsetsIn('t'), await positionOf(world)], 'O5').toEqual([range(0, 37), 12])
    await world.cluster.pass(60 * DELAY_MS)
    expect([world.bucket.keys(BUCKET, 'logs/gone'), await world.findMissing()]).toEqual([[], []])
  })

  it('O5: stay while they are pinned, and a copy of the past shares its objects with the live topic', async () => {
    const world = await filledWorld('pin')
    const { id } = await world.run(world.admin.pinRestorePoint())
    await world.produce('t', 30, 40)
    await world.run(world.admin.deleteRecords([{ topic: 't', partition: 0, before: 35 }]))
    await world.cluster.pass(12 * DELAY_MS)
    expect((await list(world))[0], 'O5').toMatchObject({ id, keptFor: 'pin', topicCount: 1 })
    await expect(restore(world, { point: id })).rejects.toThrow("this cluster's own")
    await expect(restore(world, { topics: ['t'], point: id })).rejects.toThrow('the topic exists')
    await expect(restore(world, { topics: ['t'], point: '1-1' })).rejects.toThrow('no restore point "1-1"')
    await restore(world, { topics: ['t'], point: id, prefix: 'old-' })
    await world.run(world.admin.unpinRestorePoint(id))
    for (const round of range(0, 6)) {
      await world.produce('old-t', 130 + 4 * round, 134 + 4 * round)
      await world.produce('t', 40 + 4 * round, 44 + 4 * round)
      await world.cluster.pass(DELAY_MS)
    }
    await point(world)
    expect(await world.findMissing(), 'O5').toEqual([])
    expect(await valuesOf(world, 'old-t')).toEqual([...range(0, 30), ...range(130, 154)].map(valueOf))
    expect(await valuesOf(world, 't')).toEqual(range(35, 64).map(valueOf))
    await world.run(world.admin.deleteTopics(['old-t']))
    await world.cluster.pass(6 * DELAY_MS)
    expect(keysOf(world, '.segment')).toHaveLength((await world.verify()).partitions[0].objectCount)
  })

  it('bring back a deleted topic while a copy of its past exists', async () => {
    const world = await filledWorld('copy, then undelete', { [RETENTION]: 200 * DELAY_MS })
    await restore(world, { topics: ['t'], atMs: nowOf(world), prefix: 'old-' })
    await world.produce('t', 30, 35)
    await point(world)
    await world.run(world.admin.deleteTopics(['t']))
    await restore(world, { topics: ['t'] })
    await world.produce('t', 35, 40)
    await world.cluster.pass(10 * DELAY_MS)
    expect([await world.offsetsIn('t'), await world.offsetsIn('old-t')]).toEqual([range(0, 40), range(0, 30)])
    expect(await world.findMissing()).toEqual([])
  })

  it('name a newer point of one of several topics, and an earlier topic of the same name', async () => {
    const world = await filledWorld('other choices', { [RETENTION]: 200 * DELAY_MS })
    const deleteAfterPoint = async (topic) => {
      await point(world)
      await world.run(world.admin.deleteTopics([topic]))
      await world.cluster.pass(3 * DELAY_MS)
    }
    const notesOf = async (...topics) => (await restore(world, { topics, validateOnly: true })).notes
    await world.cluster.createTopic('u', { configs: TIERED })
    await deleteAfterPoint('u')
    await world.produce('t', 30, 35)
    await deleteAfterPoint('t')
    expect(await notesOf('t')).toEqual([])
    expect(await notesOf('t', 'u')).toEqual([expect.stringMatching(/^t: .* newer records/)])
    await world.cluster.createTopic('t')
    await deleteAfterPoint('t')
    const [note] = await notesOf('t')
    expect(note).toMatch(/^t: restoring an earlier topic/)
    const last = await restore(world, {
      topics: ['t'],
      prefix: 'last-',
      point: /--point (\S+)/.exec(note)[1],
    })
    expect(last.topics).toMatchObject([{ isCopied: false }])
    await restore(world, { topics: ['t'] })
    expect(await world.offsetsIn('t')).toEqual(range(0, 35))
  })

  it('O5: restore a cluster as of a time, and what came later stays', async () => {
    const world = await filledWorld('as of', { [RETENTION]: 30 * DELAY_MS })
    await world.cluster.pass(3 * DELAY_MS)
    const atMs = nowOf(world)
    await world.produce('t', 30, 40)
    await point(world)
    const lost = world.cluster.image
    await world.loseAllDisks()
    await expect(restore(world, { atMs: 1 })).rejects.toThrow(
      /no restore point that old: the oldest is from 20/,
    )
    await restore(world, { atMs })
    expect(await world.offsetsIn('t')).toEqual(range(0, 30))
    await world.produce('t', 130, 135)
    await world.cluster.pass(45 * DELAY_MS)
    expect(await world.findMissing([world.cluster.image, lost]), 'O5').toEqual([])
  })

  it('O6: serve a rehearsal, which writes nothing although its credentials would allow it', async () => {
    const world = await filledWorld('rehearsal')
    await commit(world, 12)
    await point(world)
    const writers = new Set()
    world.bucket.observers.push(({ machine }) => writers.add(machine))
    const drill = await world.startOther('drill')
    const rehearse = () => world.run(drill.admin.restoreFromBucket({ rehearse: true }))
    await expect(rehearse()).rejects.toThrow('needs a pinned restore point')
    await world.run(world.admin.pinRestorePoint())
    await expect(restore(world, { rehearse: true })).rejects.toThrow('this cluster owns it')
    await world.run(world.admin.deleteRecords([{ topic: 't', partition: 0, before: 30 }]))
    await rehearse()
    for (const index of range(30, 40))
      await world.run(drill.client.producer().send({ topic: 't', value: valueOf(index) }))
    await world.cluster.pass(12 * DELAY_MS)
    expect(await world.offsetsIn('t', { bootstrap: 'drill:9092' })).toEqual(range(0, 40))
    expect((await world.run(drill.admin.listGroupOffsets(['g'])))[0].offsets[0].offset).toBe(12)
    await world.cluster.pass(60 * DELAY_MS)
    const logDirs = await world.run(drill.admin.describeLogDirs())
    expect([findBucketProblems(logDirs), findBucketNotes(logDirs)]).toEqual([[], []])
    await world.run(drill.admin.deleteTopics(['t']))
    for (const action of ['claimBucket', 'createRestorePoint', 'restoreFromBucket'])
      await expect(world.run(drill.admin[action]())).rejects.toThrow('is a rehearsal')
    await world.cluster.pass(5 * DELAY_MS)
    expect([...writers], 'O6').toEqual(['b1'])
    expect([await world.problems(), await world.problems(drill.admin)]).toEqual([[], []])
  })
})

describe('a partition that is behind', () => {
  it.each([false, true])(
    'O7: delays only positions and linked transactions; allowPartial: %s',
    async (allowPartial) => {
      const world = await filledWorld('behind', {}, 3)
      const { cluster } = world
      const slow = cluster.hosts.findLast((host) => host !== cluster.controller)
      for (const [topic, broker] of [
        ['slow', slow.id],
        ['linked', 1],
        ['chained', 1],
        ['apart', 1],
      ])
        await cluster.createTopic(topic, { assignments: [[broker]], configs: TIERED })
      const send = (id, topics, value) =>
        world.run(
          world.client
            .producer({ transactionalId: id })
            .transaction((open) => open.sendAll(topics.map((topic) => ({ topic, value })))),
        )
      const sendAll = async (value) => {
        await send('a', ['slow', 'linked'], value)
        await send('b', ['linked', 'chained'], value)
        await send('c', ['apart'], value)
      }
      await sendAll('old')
      await commit(world, 5)
      await point(world)
      world.bucket.setFaults({ state: 'outage' }, slow.name)
      await sendAll('new')
      await world.produce('t', 30, 40)
      await commit(world, 35)
      await cluster.pass(20 * DELAY_MS)
      expect((await world.problems()).join()).toContain('is behind')
      await expect(world.run(world.admin.createRestorePoint({ timeoutMs: 3000 }))).rejects.toThrow(
        'is behind',
      )
      expect(await world.findMissing(), 'O5').toEqual([])
      await world.loseAllDisks()
      world.bucket.heal()
      const { topics, timestampMs, notes } = await restore(world, { allowPartial })
      expect([await world.offsetsIn('t'), await valuesOf(world, 'apart')]).toEqual([
        range(0, 40),
        ['old', 'new'],
      ])
      const counts = []
      for (const topic of ['slow', 'linked', 'chained']) counts.push((await valuesOf(world, topic)).length)
      expect(counts, 'O7').toEqual(allowPartial ? [1, 4, 2] : [1, 2, 1])
      if (!allowPartial) expect(await positionOf(world), 'O7').toBe(5)
      const complete = topics.filter(
        ({ isInternal, partitions }) => !isInternal && partitions[0].completeToMs === timestampMs,
      )
      expect(complete.map(({ name }) => name)).toEqual(
        allowPartial ? ['apart', 'chained', 'linked', 't'] : ['apart', 't'],
      )
      expect(notes.join()).toMatch(/slow-0: behind/)
    },
  )

  it.each([
    ['tiered', { 'remote.storage.enable': 'true' }],
    ['compacted', { 'cleanup.policy': 'compact' }],
  ])('with a %s backlog leaves the others their recovery point, and catches up', async (kind, set) => {
    const world = await filledWorld(`backlog ${kind}`, {
      'remote.log.manager.copy.max.bytes.per.second': 60_000,
    })
    for (const topic of ['archive', 'second']) {
      await world.cluster.createTopic(topic, { configs: { 'segment.bytes': '30000' } })
      for (const index of range(0, 60))
        await world.run(world.client.producer().send({ topic, key: `${index}`, value: 'x'.repeat(25_000) }))
    }
    await world.run(
      world.admin.alterConfigs(['archive', 'second'].map((name) => ({ type: 'topic', name, set }))),
    )
    await world.cluster.pass(12 * DELAY_MS)
    await world.produce('t', 30, 35)
    await world.cluster.pass(3 * DELAY_MS)
    const { partitions } = await world.verify({ topics: ['t'] })
    expect([partitions[0].endOffset, (await list(world)).at(-1).behindCount > 0]).toEqual([35, true])
    await world.run(world.admin.createRestorePoint({ timeoutMs: 55_000 }))
    expect((await world.verify()).partitions.map(({ endOffset }) => endOffset)).toEqual([60, 60, 35])
  })

  it('without a leader stops neither restore points nor deletion', async () => {
    const world = await filledWorld('leaderless', {}, 3)
    await world.cluster.createTopic('down', { assignments: [[3]], configs: TIERED })
    await world.produce('down', 0, 5)
    await point(world)
    world.cluster.kill(world.cluster.host(3), 'crash')
    await world.cluster.pass(100) // A deletion that is sent to the dead broker has an unknown outcome, and is not repeated.
    await world.run(world.admin.deleteTopics(['t']))
    await world.run(() => keysOf(world, '').length === 0)
    await world.loseAllDisks()
    await restore(world)
    expect(await world.offsetsIn('down')).toEqual(range(0, 5))
  })
})

it('a topic that is not copied keeps its offsets while it has no leader', async () => {
  const world = await filledWorld('uncopied', {}, 3)
  await world.cluster.createTopic('plain', { assignments: [[3]] })
  await world.produce('plain', 0, 5)
  await point(world)
  world.cluster.kill(world.cluster.host(3), 'crash')
  await world.cluster.pass(15 * DELAY_MS)
  await point(world)
  await world.loseAllDisks()
  const { topics } = await restore(world)
  expect(topics.find(({ name }) => name === 'plain').partitions).toMatchObject([{ endOffset: 5 }])
})

describe('a damaged point', () => {
  it('is refused with the ID of an intact one that is much older', async () => {
    const world = await filledWorld('much older', { [RETENTION]: 200 * DELAY_MS })
    await commit(world, 12)
    await point(world)
    await world.run(world.admin.pinRestorePoint())
    const copied = world.bucket.keys(BUCKET, 'logs/t-')
    await world.produce('t', 30, 40)
    await world.cluster.pass(20 * DELAY_MS)
    await world.loseAllDisks()
    remove(
      world,
      keysOf(world, '').filter((key) => !copied.includes(key)),
    )
    const message = await restore(world).catch((error) => error.message)
    expect(message).toMatch(/--point \S+ is intact/)
    await restore(world, { point: /--point (\S+)/.exec(message)[1] })
    expect([await world.offsetsIn('t'), await positionOf(world)]).toEqual([range(0, 30), 12])
  })

  /** Two points, with 30 and 40 records. */
  async function lostWorld(seed, { withGroup = false } = {}) {
    const world = await filledWorld(seed, { 'remote.log.upload.max.delay.ms': 600_000 })
    await world.produce('t', 30, 40)
    if (withGroup) await commit(world, 38)
    await point(world)
    await world.loseAllDisks()
    return world
  }
  const remove = (world, keys) => keys.forEach((key) => world.bucket.delete(BUCKET, key))

  it('O5: is rebuilt from its segments, also with force', async () => {
    const world = await lostWorld('rebuilt')
    remove(world, keysOf(world, '.manifest'))
    const before = world.bucket.keys(BUCKET)
    const predicted = await restore(world, { force: true, validateOnly: true })
    expect(world.bucket.keys(BUCKET)).toEqual(before)
    expect(await restore(world, { force: true })).toEqual(predicted)
    for (let count = 0; count < 5; count++) await world.cluster.pass(10 * DELAY_MS).then(() => point(world))
    expect(await world.offsetsIn('t'), 'O5').toEqual(range(0, 40))
  })

  it('O5: is replaced by an earlier intact point, and keeps its own objects', async () => {
    const world = await lostWorld('earlier')
    remove(world, keysOf(world, '.segment').slice(-1))
    const segments = keysOf(world, '.segment')
    const { notes } = await restore(world, { force: true })
    expect(notes[0]).toContain('Using the earlier point')
    for (let count = 0; count < 5; count++) await world.cluster.pass(10 * DELAY_MS).then(() => point(world))
    expect([await world.offsetsIn('t'), keysOf(world, '.segment')], 'O5').toEqual([range(0, 30), segments])
  })

  it.each([false, true])(
    'O7: ends early if none is intact; with positions that needs a flag: %s',
    async (withGroup) => {
      const world = await lostWorld('short', { withGroup })
      remove(world, world.bucket.keys(BUCKET, 'restore-points/').slice(0, -1))
      remove(world, [...keysOf(world, '.manifest'), ...keysOf(world, '.segment').slice(8)])
      if (withGroup) await expect(restore(world), 'O7').rejects.toThrow('positions may be ahead')
      const { topics } = await restore(world, { allowPartial: withGroup })
      expect(topics.at(-1).partitions).toMatchObject([{ endOffset: 24, completeToMs: null }])
      expect(await world.offsetsIn('t')).toEqual(range(0, 24))
    },
  )
})

describe('reports', () => {
  it('do not call a topic complete whose uploads were disabled', async () => {
    const world = await filledWorld('disabled')
    const set = { 'remote.log.copy.disable': 'true', 'local.retention.bytes': null }
    await world.run(world.admin.alterConfigs([{ type: 'topic', name: 't', set }]))
    await world.produce('t', 30, 40)
    await point(world)
    await world.loseAllDisks()
    const { topics, notes } = await restore(world)
    expect([topics[0].partitions[0].completeToMs, notes]).toEqual([
      null,
      [expect.stringContaining('uploads were disabled')],
    ])
  })

  it('name the topics that a whole restore leaves with an earlier cluster', async () => {
    const world = await filledWorld('second restore')
    await world.cluster.createTopic('payments', { configs: TIERED })
    await world.produce('payments', 0, 5)
    await point(world)
    await world.loseAllDisks()
    await restore(world, { topics: ['t'] })
    await point(world)
    await world.loseAllDisks()
    expect((await restore(world)).notes).toEqual([expect.stringContaining('Not restored: payments,')])
    expect((await restore(world)).notes).toEqual([])
    expect(await world.offsetsIn('payments')).toEqual(range(0, 5))
  })

  it('of verify tolerate a point that expires, and still find damage', async () => {
    const world = await filledWorld('verify')
    const { openObjectStore } = world.cluster.simulation.env('verifier')
    const verifySlowly = async () => {
      const store = openObjectStore({ url: BUCKET })
      const { simulation } = world.cluster
      let delayMs = 8 * DELAY_MS
      const get = async (key, part) => {
        if (key.endsWith('.manifest'))
          await new Promise((resolve) => simulation.schedule(delayMs, 'slow', resolve))
        delayMs = key.endsWith('.manifest') ? 0 : delayMs
        return store.get(key, part)
      }
      const report = verifyStore({ url: BUCKET, get, list: (...given) => store.list(...given) }, {})
      await world.produce('t', 30, 35)
      return damageIn(await world.run(report))
    }
    await world.cluster.pass(6 * DELAY_MS)
    expect(await verifySlowly()).toEqual([])
    world.bucket.delete(BUCKET, keysOf(world, '.segment')[0])
    expect(await verifySlowly()).toEqual([expect.stringMatching(/^Offsets 0 to 2: /)])
  })
})

it('removes a value that compaction has erased from the copy of a quiet topic, and then uploads no more', async () => {
  const world = await TieredWorld.start('erasure', { brokers: 1, settings: SINGLE })
  const configs = {
    'cleanup.policy': 'compact',
    'max.compaction.lag.ms': `${3 * DELAY_MS}`,
    'delete.retention.ms': '600000',
  }
  await world.cluster.createTopic('t', { configs })
  const holdsValue = () =>
    keysOf(world, '').some((key) => Buffer.from(world.bucket.read(BUCKET, key)).includes('secret'))
  await world.run(world.client.producer().send({ topic: 't', key: 'k', value: 'secret' }))
  await point(world)
  await world.run(world.client.producer().send({ topic: 't', key: 'k', value: null }))
  expect(holdsValue()).toBe(true)
  await world.cluster.pass(12 * DELAY_MS)
  expect(holdsValue()).toBe(false)
  const keys = keysOf(world, '')
  await world.cluster.pass(12 * DELAY_MS)
  expect(keysOf(world, '')).toEqual(keys)
})

it("copies only the key store's changes, unless an operator has set its max.compaction.lag.ms", async () => {
  const settings = { ...SINGLE, 'remote.log.upload.max.delay.ms': 60_000 }
  const world = await TieredWorld.start('key store', { brokers: 1, settings })
  const keys = world.client.keys()
  await world.run(keys.put('large', new Uint8Array(200_000)))
  const copies = new Set()
  const change = async (minutes) => {
    for (const minute of range(0, minutes)) {
      await world.run(keys.put('small', String(minute)))
      await world.cluster.pass(60_000)
      for (const key of world.bucket.keys(BUCKET, 'logs/'))
        if (world.bucket.read(BUCKET, key).length > 200_000) copies.add(key)
    }
  }
  await change(8)
  expect(copies.size).toBe(1)
  const set = { 'max.compaction.lag.ms': 300_000 }
  await world.run(world.client.admin().alterConfigs([{ type: 'topic', name: '__millrace_keys', set }]))
  await change(2)
  expect(copies.size).toBe(2)
})

it.each([
  ['tiered', { 'remote.storage.enable': 'true' }, 2.2],
  ['tiered, with retention', { 'remote.storage.enable': 'true', 'retention.ms': '20000' }, 3.1],
  ['compacted', { 'cleanup.policy': 'compact' }, 3.1],
])('a changed partition costs no listing: %s', async (kind, configs, requestsMax) => {
  const intervalMs = 5000
  const settings = {
    ...SINGLE,
    'remote.log.upload.max.delay.ms': intervalMs,
    'log.retention.check.interval.ms': 300_000,
  }
  const world = await TieredWorld.start('cost', { settings })
  await world.cluster.createTopic('t', { partitions: 24, configs })
  const producer = world.client.producer()
  const countWith = async (partitionCount) => {
    let before
    for (const round of range(0, 12)) {
      if (round === 7) before = { ...world.bucket.counters }
      const passing = world.cluster.simulation.nowMs + intervalMs
      await world.run(
        producer.sendAll(
          range(0, partitionCount).map((partition) => ({ topic: 't', partition, key: 'k', value: 'v' })),
        ),
      )
      await world.cluster.pass(passing - world.cluster.simulation.nowMs)
    }
    return ['puts', 'gets', 'lists', 'removes'].map(
      (name) => (world.bucket.counters[name] - before[name]) / 5,
    )
  }
  const idle = await countWith(0)
  const [puts, gets, lists, removes] = (await countWith(24)).map((count, index) => (count - idle[index]) / 24)
  expect(lists).toBeLessThan(0.1)
  expect(puts + gets + lists + removes).toBeLessThan(requestsMax)
})
