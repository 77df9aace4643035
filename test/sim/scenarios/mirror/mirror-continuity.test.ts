/** Applications and operators continue on a copy. The invariants are MR9 to MR11 of docs/development/faults.md. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ReadyLink } from '../../../../src/client/cluster/broker-link.ts'
import { producerIdBase } from '../../../../src/metadata/producer-id-base.ts'
import { checkPositions } from '../../../../src/mirror/positions.ts'
import { fetchBatches } from '../../../../src/mirror/source-fetch.ts'
import { SourceSession } from '../../../../src/mirror/source-session.ts'
import { errorByCode } from '../../../../src/protocol/errors.ts'
import { readControlRecord } from '../../../../src/records/control-batch.ts'
import { splitBatches } from '../../../../src/records/fetched-batches.ts'
import { backUp } from '../../../../src/transfer/backup/back-up.ts'
import { BackupReader } from '../../../../src/transfer/backup/backup-reader.ts'
import { restoreBucket } from '../../../../src/transfer/backup/restore-bucket.ts'
import { restore } from '../../../../src/transfer/backup/restore.ts'
import { CopyWorld, memoryDirectory } from '../../support/copy-world.ts'
import {
  begin,
  codesOf,
  commit,
  configure,
  NEVER,
  recreate,
  ROUND_MS,
  start,
} from '../../support/mirror-steps.ts'
import { PORT } from '../../support/sim-cluster.ts'
import { SimPage } from '../../support/sim-page.ts'

const GATEWAY = {
  'http.gateway.enable': true,
  'http.gateway.post.topics': '*',
  'http.gateway.stream.topics': '*',
}
const topicsOf = (...names) => ({ topics: names.map((name) => ({ name })) })
const only = (name) => ({ filter: { topics: [name], excluded: [] } })

async function followAwhile(world, options = {}) {
  const mirror = world.follow(world.east, world.west, options)
  await world.pass(7000)
  await mirror.stop()
}

async function restart(world, cluster) {
  world.killAll(cluster)
  await world.reviveAll(cluster)
}

/** A consumer that finds `west` once `east` is gone. */
function consume(world, name, options) {
  const bootstrap = [world.east, world.west].map(({ hosts }) => `${hosts[0].name}:${PORT}`)
  const seen = []
  const consumer = world.east
    .client(name, { bootstrap })
    .consumer({ from: 'beginning', isolation: 'read_committed', ...options })
  const read = async () => {
    for await (const { partition, offset } of consumer) if (partition === 0) seen.push(offset)
  }
  read().catch(({ code }) => seen.push(code))
  return seen
}

async function read(world, ...pages) {
  for (let left = 5; left > 0; left--) {
    await world.pass(200)
    for (const page of pages) page.read()
  }
}

const ask = (world, api, request) =>
  world.run(
    world
      .side(world.west)
      .cluster.anyLink()
      .then((link) => link.request(api, request, { versionMax: 12 })),
  )

const PATHS = {
  async switch(world) {
    await followAwhile(world)
    await world.command('switch')
  },
  async failover(world) {
    await followAwhile(world)
    await restart(world, world.west)
    await world.command('failover')
  },
  async backup(world) {
    const directory = memoryDirectory()
    await world.run(backUp(world.reporter, world.client(world.east), directory, { groups: true }, NEVER))
    const reader = await BackupReader.open(directory)
    const options = { groups: true, keepOffsets: true, compression: 'none' }
    await world.run(
      restore(world.reporter, world.client(world.west), reader, reader.manifest.topics, options, NEVER),
    )
  },
  async bucket(world) {
    await world.run(world.admin(world.east).createRestorePoint({ timeoutMs: 40_000 }))
    await world.run(restoreBucket(world.client(world.west), { force: true }))
  },
}

describe('a copy continues for its readers', () => {
  const check = async (path) => {
    const world = await CopyWorld.filled({ hasBucket: path === 'bucket', settings: GATEWAY })
    const { east, west } = world
    await restart(world, east)
    await world.run((await begin(world, east, 'x', [['orders', 'last']])).commit())
    const readers = [{}, { group: 'new' }, { group: 'old', protocol: 'classic' }].map((options, index) =>
      consume(world, `reader-${index}`, { topics: ['orders'], ...options }),
    )
    const page = new SimPage(east, 'topic=orders&from=beginning').connect(east.host(1))
    await read(world, page)
    const pageCount = page.values.length
    await world.pass(ROUND_MS)
    await PATHS[path](world)
    world.killAll(east)
    await world.pass(2000)

    const orders = { topic: 'orders', partition: 0 }
    const topics = [
      { topic: 'orders', partitions: [{ partition: 0, fetchOffset: 7, partitionMaxBytes: 1000 }] },
    ]
    const { responses } = await ask(world, 'Fetch', { maxWaitMs: 2000, minBytes: 1, topics })
    expect(
      [...splitBatches(responses[0].partitions[0].records)].map(readControlRecord),
      'MR10',
    ).toMatchObject([{ offset: 7 }])

    await world.send(west, 'orders', ['new'])
    await restart(world, west)
    for (const leaderEpoch of [0, 1, 2, 50])
      expect(
        await world.run(world.side(west).getEpochEnds([{ ...orders, leaderEpoch }], NEVER)),
        'MR9',
      ).toEqual([8])
    await world.pass(50_000)
    expect(readers, 'MR9').toEqual(Array(3).fill([0, 4, 6, 8]))
    await read(world, page.connect(west.hosts[0]))
    expect([pageCount, page.values.slice(pageCount), page.of('reset')], 'MR9').toEqual([5, ['new'], []])
    const { errorCode } = await ask(world, 'ConsumerGroupHeartbeat', {
      groupId: 'other',
      memberId: 'm',
      memberEpoch: 3,
    })
    expect(errorByCode(errorCode).name, 'MR9').toBe('UNKNOWN_MEMBER_ID')
  }
  it('MR9, MR10: running consumers continue after a switch', () => check('switch'))
  it('MR9, MR10: running consumers continue after a failover', () => check('failover'))
  it('MR9, MR10: running consumers continue after a restore', () => check('backup'))
  it('MR9, MR10: running consumers continue after a bucket restore', () => check('bucket'))

  it('MR9: notifies a page of lost records, of a lost partition, and of an unrelated topic', async () => {
    const world = await CopyWorld.filled({ settings: GATEWAY })
    const { east, west } = world
    await followAwhile(world, only('jobs'))
    await world.run(world.admin(west).createTopics([{ name: 'table', partitions: 1 }]))
    await world.command('failover')
    const noIds = { type: 'topic', name: 'jobs', set: { 'deduplication.window.ms': 0 } }
    await world.run(world.admin(east).alterConfigs([noIds]))
    await world.run(world.admin(east).createPartitions([{ name: 'jobs', count: 3 }]))
    await world.pass(1000)
    const pages = ['jobs', 'table'].map((name) => new SimPage(east, `topic=${name}`).connect(east.host(1)))
    await read(world, ...pages)
    const lost = [0, 2].map((partition) => ({ topic: 'jobs', partition, value: 'lost' }))
    await world.run(east.client('writer').producer().sendAll(lost))
    await world.send(west, 'jobs', ['new'])
    await read(world, ...pages)
    await read(world, ...pages.map((page) => page.connect(west.hosts[0])))
    expect(pages.map((page) => [page.values, page.of('reset')])).toEqual([
      [
        ['lost', 'lost', 'new'],
        [
          { reason: 'log-truncated', topic: 'jobs', partition: 2, from: 1, to: 0 },
          { reason: 'log-truncated', topic: 'jobs', partition: 0, from: 5, to: 4 },
        ],
      ],
      [[], [{ reason: 'topic-deleted', topic: 'table' }]],
    ])
  })

  it('MR9: notifies a consumer of lost records, and of an unrelated topic', async () => {
    const world = await start(topicsOf('t', 'u'))
    const { east, west } = world
    const readers = ['t', 'u'].map((name) => consume(world, name, { topics: [name] }))
    await followAwhile(world, only('t'))
    await world.run(world.admin(west).createTopics([{ name: 'u', partitions: 1 }]))
    await world.command('failover')
    for (const cluster of [east, west]) for (const name of ['t', 'u']) await world.send(cluster, name, ['a'])
    await world.pass(1000)
    world.killAll(east)
    await world.pass(ROUND_MS)
    expect(readers, 'MR9').toEqual(Array(2).fill([0, 'CLIENT_LOG_TRUNCATED']))
  })
})

describe('every procedure can be continued', () => {
  it('MR11: keeps a group that moved first, and follows a rewind that no instance saw', async () => {
    const world = await start()
    const { east, west } = world
    await world.send(east, 't', ['a', 'b', 'c'])
    for (const group of ['moved', 'rewound']) await commit(world, east, group, 2)
    await followAwhile(world)
    await commit(world, west, 'moved', 3)
    await commit(world, east, 'rewound', 1)
    await followAwhile(world)
    expect(codesOf(await world.command('switch')), 'MR11').toEqual(['group-moved'])
    expect(
      [await world.position(west, 'moved', 't'), await world.position(west, 'rewound', 't')],
      'MR11',
    ).toEqual([3, 1])
  })

  it.each([
    ['switch', false],
    ['failover', true],
  ])('MR6, MR7: follows again after a %s that is cancelled', async (command, isConsistent) => {
    const world = await start(topicsOf('t', 'u'))
    const { east, west } = world
    await world.send(east, 't', ['a'])
    await followAwhile(world, { isConsistent })
    await world.command(command, east, west, only('t'))
    await world.command('resync')
    await world.send(west, 't', ['own'])
    expect(await world.refusal('resync', east, west, only('t'))).toEqual(['no-topic'])
    const beforeTruncation = () => Promise.reject(new Error('declined'))
    await expect(
      world.command('resync', east, west, { undoesSwitch: true, beforeTruncation }),
    ).rejects.toThrow('declined')
    const { tails, resumeOffsets } = await world.command('resync', east, west, { undoesSwitch: true })
    expect([await world.values(west, tails[0].keptIn), resumeOffsets.get('t-0')]).toEqual([['1:own'], 1])
    await world.send(east, 't', ['b'])
    await world.command(command)
    await expect(world.command('resync', east, west, { beforeUndo: beforeTruncation })).rejects.toThrow(
      command === 'switch' ? 'the source is read-only' : 'declined',
    )
    await world.command('resync', east, west, { undoesSwitch: command === 'switch' })
    await followAwhile(world, { isConsistent })
    expect(await world.values(west, 't')).toEqual(['0:a', '1:b'])
    await world.command('switch')
    await world.command('return', west, east)
    expect(await world.refusal('resync', east, west, { undoesSwitch: true }), 'MR6').toContain('no-topic')
  })

  it('MR4: a dry run agrees with the switch about purged records and active groups', async () => {
    const world = await start(topicsOf('read', 'unread', 'busy'))
    const { east, west } = world
    await followAwhile(world)
    for (const [topic, offset] of [
      ['read', 2],
      ['unread', 1],
    ]) {
      await world.send(east, topic, ['a', 'b', 'c'])
      await commit(world, east, 'g', offset, topic)
      await world.run(world.admin(east).deleteRecords([{ topic, partition: 0, before: 2 }]))
    }
    await world.send(east, 'busy', ['a'])
    await commit(world, east, 'h', 1, 'busy')
    void world
      .side(west)
      .client.consumer({ group: 'h', topics: ['busy'], from: 'beginning', commit: 'manual' })
      .run(() => undefined)
    await world.pass(3000)
    for (const [topic, codes] of Object.entries({
      read: [],
      unread: ['expired'],
      busy: ['group-active-on-target'],
    })) {
      const dry = await world.command('switch', east, west, { ...only(topic), isDryRun: true })
      expect([codesOf(dry), await world.refusal('switch', east, west, only(topic))], 'MR4').toEqual([
        codes,
        codes,
      ])
    }
  })

  it('a failover and its dry run agree about missing replicas', async () => {
    const world = await start({
      brokers: 3,
      topics: [{ name: 't', configs: { 'min.insync.replicas': '3' } }, { name: 'u' }],
    })
    const { east, west } = world
    await followAwhile(world)
    await world.run(west.end(west.hosts[0], 'close'))
    await world.pass(5000)
    for (const [name, codes] of Object.entries({ t: ['target-unavailable'], u: [] }))
      for (const isDryRun of [true, false])
        expect(await world.refusal('failover', east, west, { ...only(name), isDryRun })).toEqual(codes)
  })

  it('MR5: a recreated topic delays only the topics that share its transactions', async () => {
    const world = await start(topicsOf('scratch', 'near', 'far', 'free'))
    const { east, west } = world
    world.follow(east, west, { isConsistent: true })
    await world.pass(6000)
    await recreate(world, east, 'scratch')
    await world.pass(7000)
    for (const names of [['scratch', 'near'], ['near', 'far'], ['free']])
      await world.run(
        (
          await begin(
            world,
            east,
            names[0],
            names.map((name) => [name, 'v']),
          )
        ).commit(),
      )
    await world.pass(8000)
    await world.command('failover')
    for (const [name, values] of Object.entries({ near: [], far: [], free: ['0:v'] }))
      expect(await world.values(west, name), 'MR5').toEqual(values)
  })

  it('MR8: two clusters with one ID mirror each other', async () => {
    const id = 'simulated-cluster-0001'
    const world = await start({ settings: { 'cluster.id': id } })
    const { east, west } = world
    await followAwhile(world)
    await world.command('switch')
    await world.send(west, 't', ['a'])
    await world.command('return', west, east)
    await world.command('switch', west, east)
    expect(await world.values(east, 't')).toEqual(['0:a'])
    const baseOf = async (cluster) =>
      producerIdBase({ mirrors: await world.run(world.side(cluster).listLinks(NEVER)) }, id)
    expect(await baseOf(east), 'MR8').not.toBe(await baseOf(west))
  })

  it('counts the jobs that may repeat if the source reports no delivery state', async () => {
    const world = await start()
    const offsets = [{ topic: 't', partition: 0, offset: 10, metadata: '', depth: 5 }]
    const positions = { groups: [{ groupId: 'q', type: 'share', offsets }], findings: [] }
    const [{ message }] = await world.run(
      checkPositions(world.side(world.west).client, positions, () => 100, true, {}),
    )
    expect(message).toContain("Up to 85 finished jobs of queue 'q'")
  })

  it('names an old message format', async () => {
    const records = Object.assign(new Uint8Array(34), { 11: 22, 16: 1 })
    const responses = [{ topic: 't', partitions: [{ partitionIndex: 0, errorCode: 0, records }] }]
    const link = { request: async () => ({ errorCode: 0, sessionId: 0, responses }) }
    const cursor = { topic: 't', partition: 0, fetchOffset: 0, link: {} }
    const [error] = await fetchBatches(link, new SourceSession(), [cursor], {}, null, NEVER)
    expect(error.message).toContain('old message format v1')
  })
})

it('an idle mirror names no partition in its fetches, and wakes for each change', async () => {
  const world = await start({ topics: [{ name: 't', partitions: 250 }] })
  const { east, west } = world
  const mirror = world.follow()
  await world.pass(2 * ROUND_MS)
  const spy = vi.spyOn(ReadyLink.prototype, 'request')
  onTestFinished(() => spy.mockRestore())
  await world.pass(15_000)
  const sent = (name) => spy.mock.calls.filter(([api]) => api === name).map(([, request]) => request)
  expect(new Set(sent('Fetch').map(({ topics }) => topics.length))).toEqual(new Set([0]))
  expect(
    sent('DescribeConfigs').filter(({ resources }) => resources[0].resourceName === 't').length,
  ).toBeLessThanOrEqual(2)
  await configure(world, east, { 'retention.ms': '123456789' })
  await world.send(east, 't', ['a'])
  await commit(world, east, 'g', 1)
  await world.pass(6000)
  const [{ configs }] = await world.run(
    world.admin(west).describeConfigs([{ type: 'topic', name: 't' }], { keys: ['retention.ms'] }),
  )
  expect([configs[0].value, await world.position(west, 'g', 't'), mirror.errors()]).toEqual([
    '123456789',
    1,
    [],
  ])
})
