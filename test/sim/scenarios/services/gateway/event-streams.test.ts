/** The HTTP gateway on simulated brokers. GATEWAY_SEEDS sets the number of random runs. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { BrokerAccess } from '../../../../../src/services/gateway/broker-access.ts'
import { seedFromEnv } from '../../../../support/seed.ts'
import { SimCluster } from '../../../support/sim-cluster.ts'
import { post, SimPage } from '../../../support/sim-page.ts'

const SEED = seedFromEnv('event streams')
const SEEDS = Array.from({ length: Number(process.env['GATEWAY_SEEDS'] ?? 2) }, (_, index) => SEED + index)

async function start({ settings = {}, ...options } = {}, topic = {}) {
  const cluster = await SimCluster.start({
    ...options,
    settings: {
      'http.gateway.enable': 'true',
      'http.gateway.post.topics': '*',
      'http.gateway.stream.topics': '*',
      ...settings,
    },
  })
  await cluster.createTopic('a', topic)
  const client = cluster.client('app')
  const producer = client.producer()
  const settle = async (ms, ...pages) => {
    for (let left = ms; left > 0; left -= 100) {
      await cluster.pass(100)
      for (const page of pages) page.read()
    }
  }
  return {
    ...{ cluster, client, settle, admin: client.admin() },
    send: (values, fields = {}) =>
      cluster.run(Promise.all(values.map((value) => producer.send({ topic: 'a', value, ...fields })))),
    async open(query, id = 1) {
      const page = new SimPage(cluster, query).connect(cluster.host(id))
      await settle(500, page)
      return page
    },
  }
}

it.each(SEEDS)(
  'HG1: pages get each record once through faults and broken connections, seed %i',
  async (seed) => {
    const { cluster, client, admin, open } = await start({ seed, brokers: 4 }, { partitions: 3 })
    await cluster.createTopic('b')
    const { network } = cluster.simulation
    const random = cluster.simulation.stream('pages')
    const anyHost = () => cluster.host(1 + random.below(4))
    const pages = []
    for (const query of ['topic=a', 'topic=a&key=k1', 'topic=a&topic=b', 'topic=a&topic=b&key=k0&key=k2'])
      for (let copy = 0; copy < 3; copy++) pages.push(await open(query))
    const posts = []
    const run = async (steps, isCalm = false) => {
      for (let step = 0; step < steps; step++) {
        for (let left = isCalm ? 0 : random.below(4); left > 0; left--)
          posts.push(
            post(
              cluster,
              anyHost(),
              random.chance(0.7) ? 'a' : 'b',
              `k${random.below(6)}`,
              String(posts.length),
            ),
          )
        for (const page of pages) {
          page.read(isCalm || random.chance(0.1) ? Infinity : random.below(200))
          if (!page.isConnected || (!isCalm && random.chance(0.04))) page.connect(anyHost())
        }
        await cluster.pass(isCalm ? 200 : random.below(120))
      }
    }
    for (const fault of ['crash', 'isolate', 'close', 'power cut']) {
      const host = anyHost()
      await run(15)
      if (fault === 'close') await cluster.run(admin.createPartitions([{ name: 'a', count: 4 }]))
      if (fault === 'isolate')
        network.partition(
          [host.name],
          cluster.hosts.filter((other) => other !== host).map(({ name }) => name),
        )
      else await cluster.run(cluster.end(host, fault))
      await run(50)
      network.heal()
      if (fault !== 'isolate') void cluster.revive(host)
      await run(15)
      await cluster.untilWhole()
    }
    await run(80, true)

    const log = []
    void (async () => {
      for await (const { topic, partition, offset, key, value } of client.consumer({
        topics: ['a', 'b'],
        from: 'beginning',
      }))
        log.push({
          topic,
          partition,
          offset,
          key: Buffer.from(key).toString(),
          value: Buffer.from(value).toString(),
        })
    })()
    await cluster.pass(3000)
    expect(log.length).toBeGreaterThan(150)
    const lines = (records) =>
      records
        .toSorted((x, y) => x.topic.localeCompare(y.topic) || x.partition - y.partition)
        .map((each) => `${each.topic}-${each.partition} ${each.offset} ${each.value}`)
    for (const page of pages) {
      const query = new URLSearchParams(page.query)
      const expected = log.filter(
        ({ topic, key }) => query.has('topic', topic) && (!query.has('key') || query.has('key', key)),
      )
      expect(page.of('reset'), 'HG2').toEqual([])
      expect(lines(page.of('message')), `HG1: ${page.query}`).toEqual(lines(expected))
    }
    for (const { value, status } of posts)
      expect({ 0: [0, 1], 200: [1], 503: [0], 504: [0, 1] }[status], `HG3: ${value} got ${status}`).toContain(
        log.filter((each) => each.value === value).length,
      )
    expect(cluster.saidSince(0, ['error'])).toEqual([])
    expect(cluster.held).toEqual([])
    expect(JSON.stringify(cluster.saidSince(0))).not.toContain('gateway.read_failed')
  },
  120_000,
)

it('HG1: a stream has no open or aborted transaction', async () => {
  const { cluster, client, open, settle } = await start()
  const page = await open('topic=a')
  const producer = client.producer({ transactionalId: 't' })
  for (const end of ['abort', 'commit']) {
    const transaction = await cluster.run(Promise.resolve(producer.beginTransaction()))
    await cluster.run(transaction.send({ topic: 'a', value: end }))
    await settle(500, page)
    expect(page.values).toEqual([])
    await cluster.run(transaction[end]())
  }
  await settle(1000, page)
  expect([page.values, (await open('topic=a&from=beginning', 2)).values]).toEqual([['commit'], ['commit']])
})

it('HG1: a slow page costs a bounded buffer, delays no other, and catches up', async () => {
  const { cluster, open, send, settle } = await start()
  const [fast, slow, stalled] = [await open('topic=a'), await open('topic=a'), await open('topic=a')]
  const values = Array.from({ length: 300 }, (_, index) => String(index).padEnd(10_000))
  await send(values)
  await settle(9000, fast)
  expect(fast.values.length).toBe(300)
  expect(slow.unreadBytes).toBeLessThan(200_000)
  await settle(9000, slow)
  expect(slow.values.map(Number)).toEqual(values.map(Number))
  await cluster.pass(60_000)
  expect([slow.isConnected, stalled.isConnected]).toEqual([true, false])
})

it.each([true, false])(
  'HG1: unsent bytes are limited, and a shared buffer counts once (shared: %s)',
  async (sharesBytes) => {
    const { cluster, send, settle } = await start()
    const host = cluster.host(1)
    const blockedBytes = () => Number(/^millrace_gateway_blocked_bytes (\d+)/m.exec(host.broker.metrics())[1])
    const pages = Array.from({ length: 275 }, () =>
      Object.assign(new SimPage(cluster, 'topic=a'), { sharesBytes }).connect(host),
    )
    await settle(1000, ...pages)
    await send(['x'.repeat(1_000_000)])
    await cluster.pass(3000)
    expect(Math.round(blockedBytes() / 1e6)).toBe(sharesBytes ? 1 : 268)
    expect(pages.filter(({ isConnected }) => isConnected).length).toBe(sharesBytes ? 275 : 268)
    // A page that returns takes the place of those that have not read.
    const blocked = pages.find(({ isConnected }) => isConnected)
    const last = (pages.find(({ isConnected }) => !isConnected) ?? pages.at(-1)).connect(host)
    await settle(1000, last)
    expect([last.values.length, last.isConnected, blocked.isConnected]).toEqual([1, true, sharesBytes])
    for (const page of pages) page.disconnect()
    await cluster.pass(100)
    expect(blockedBytes()).toBe(0)
  },
)

it.each(['delete', 'compact'])(
  'HG2: a new replica that lacks the epoch of an ID reports no gap (%s)',
  async (policy) => {
    const { cluster, admin, open, send, settle } = await start(
      { settings: { 'log.cleaner.backoff.ms': '500', 'min.insync.replicas': '1' } },
      {
        assignments: [[1]],
        configs: { 'cleanup.policy': policy, 'segment.ms': '1000', 'min.cleanable.dirty.ratio': '0' },
      },
    )
    const move = async (id) => {
      await cluster.run(admin.alterPartitionReassignments([{ topic: 'a', partition: 0, replicas: [id] }]))
      await cluster.run(() => cluster.leader('a') === cluster.host(id))
    }
    const page = await open('topic=a')
    await send(['0'], { key: 'kept' })
    await move(2)
    await send(['1'], { key: 'k' })
    await settle(3000, page)
    page.disconnect()
    await move(3)
    for (const [value, key] of ['2k', '3x']) {
      await send([value], { key })
      await cluster.pass(5000)
    }
    if (policy === 'delete') await cluster.run(admin.deleteRecords([{ topic: 'a', partition: 0, before: 2 }]))
    expect((await open('topic=a&from=beginning')).values).not.toContain('1')
    await move(1)
    await settle(3000, page.connect(cluster.host(2)))
    expect([page.values, page.of('reset')]).toEqual([[...'0123'], []])
  },
)

it('HG2: deleted records are announced, unless a keep-alive has passed them', async () => {
  const { cluster, admin, open, send, settle } = await start()
  const [away, quiet] = [await open('topic=a'), await open('topic=a&key=quiet')]
  away.disconnect()
  await send(['0', '1', '2'])
  await settle(27_000, quiet)
  await cluster.run(admin.deleteRecords([{ topic: 'a', partition: 0, before: 2 }]))
  await settle(1000, away.connect(cluster.host(1)), quiet.connect(cluster.host(2)))
  expect(away.of('reset')).toEqual([{ reason: 'records-deleted', topic: 'a', partition: 0, from: 0, to: 2 }])
  expect([away.values, quiet.of('reset')]).toEqual([['2'], []])
})

it.each([
  ['compact', 30_000, 1],
  ['compact', 3000, 0],
  ['delete', 30_000, 0],
])('HG2: a tombstone that may be gone is announced (%s, away for %i ms)', async (policy, awayMs, count) => {
  const configs = { 'cleanup.policy': policy, 'delete.retention.ms': '10000' }
  const { cluster, open, send, settle } = await start({}, { configs })
  const away = await open('topic=a')
  await send(['1'], { key: 'k' })
  const quiet = await open('topic=a&key=quiet')
  await settle(500, away)
  away.disconnect()
  await send([null], { key: 'k' })
  await settle(awayMs, quiet)
  await settle(1000, away.connect(cluster.host(2)), quiet.connect(cluster.host(2)))
  const reset = { reason: 'compacted', topic: 'a', partition: 0, from: 1, to: 1 }
  expect([away.of('reset'), away.values]).toEqual([Array(count).fill(reset), ['1', null]])
  expect([quiet.of('reset'), (await open('topic=a&from=beginning')).of('reset')]).toEqual([[], []])
})

it.each([
  [1000, 0],
  [30_000, 1],
])(
  'HG2: a page that is loading old records misses no tombstone soon (away for %i ms)',
  async (awayMs, count) => {
    const configs = { 'cleanup.policy': 'compact', 'delete.retention.ms': '10000' }
    const { cluster, send, settle } = await start({}, { configs })
    const values = Array.from({ length: 20 }, (_, index) => String(index))
    for (const value of values) await send([value], { key: value })
    await settle(20_000)
    const page = new SimPage(cluster, 'topic=a&from=beginning')
    for (const id of [1, 2]) {
      page.connect(cluster.host(id))
      await settle(500)
      page.read(800).disconnect()
    }
    expect(page.values.length).toBeLessThan(20)
    await settle(awayMs)
    await settle(1000, page.connect(cluster.host(3)))
    expect([page.of('reset').length, page.values]).toEqual([count, values])
  },
)

it('HG2: a recreated topic is announced, and read from its start', async () => {
  const { cluster, admin, open, send, settle } = await start()
  const pages = [await open('topic=a'), await open('topic=a')]
  await send(['1'])
  await settle(500, ...pages)
  pages[1].disconnect()
  await cluster.run(admin.deleteTopics(['a']))
  await cluster.createTopic('a')
  post(cluster, cluster.host(3), 'a', 'k', '2')
  await settle(1000, pages[0], pages[1].connect(cluster.host(2)))
  for (const page of pages)
    expect([page.values, page.of('reset')]).toEqual([['1', '2'], [{ reason: 'topic-deleted', topic: 'a' }]])
})

it('HG2: a truncation is announced, also when the log has grown back', async () => {
  const configs = { 'unclean.leader.election.enable': 'true', 'min.insync.replicas': '1' }
  const { cluster, open, send, settle } = await start({ brokers: 5 }, { assignments: [[1, 2]], configs })
  const pages = [await open('topic=a', 3), await open('topic=a', 3)]
  await send(['kept'])
  await cluster.run(cluster.end(cluster.host(2), 'close'))
  await send(['lost'])
  await settle(500, ...pages)
  pages[1].disconnect()
  await cluster.run(cluster.end(cluster.host(1), 'crash'))
  await cluster.run(cluster.revive(cluster.host(2)))
  await send(['new'])
  await settle(3000, pages[0])
  await settle(1000, pages[1].connect(cluster.host(3)))
  for (const page of pages) {
    expect(page.of('reset')).toEqual([{ reason: 'log-truncated', topic: 'a', partition: 0, from: 2, to: 1 }])
    expect(page.values).toEqual(['kept', 'lost', 'new'])
  }
})

it('HG2: a replaced leader reports no truncation, and disconnects its pages', async () => {
  const { cluster, open, settle } = await start({}, { assignments: [[1, 2, 3]] })
  const page = await open('topic=a', 2)
  cluster.simulation.network.partition(['b1'], ['b2', 'b3'])
  await cluster.pass(5000)
  post(cluster, cluster.host(2), 'a', 'k', '1')
  await settle(3000, page.read().connect(cluster.host(2)))
  await settle(8000, page.connect(cluster.host(1)))
  expect([page.values, page.of('reset'), page.isConnected]).toEqual([['1'], [], false])
})

it('HG2: a leader that still considers itself the controller reports no truncation', async () => {
  const { cluster, admin, open, settle } = await start()
  const { leaderId } = await cluster.run(admin.describeQuorum())
  const others = [1, 2, 3].filter((id) => id !== leaderId)
  await cluster.createTopic('b', { assignments: [[leaderId, ...others]] })
  const page = await open('topic=b', others[0])
  cluster.simulation.network.partition(
    [`b${leaderId}`],
    others.map((id) => `b${id}`),
  )
  await cluster.pass(6000)
  post(cluster, cluster.host(others[0]), 'b', 'k', '1')
  await settle(3000, page.read().connect(cluster.host(others[0])))
  // Until it notices that it has lost the quorum, a controller confirms its own metadata.
  const sync = vi.spyOn(BrokerAccess.prototype, 'syncMetadata').mockResolvedValue(true)
  onTestFinished(() => sync.mockRestore())
  await settle(3000, page.connect(cluster.host(leaderId)))
  expect(sync).toHaveBeenCalled()
  expect([page.values, page.of('reset')]).toEqual([['1'], []])
  // A real truncation to an earlier epoch, as by a restore, is still announced.
  await settle(4000, page)
  expect(page.of('reset')).toMatchObject([{ reason: 'log-truncated' }])
})

it('HG2: leader epochs without records are no gap', async () => {
  const { cluster, open, send, settle } = await start({}, { assignments: [[1, 2, 3]] })
  await send(['before'])
  await cluster.restart(cluster.host(1), 'close')
  await cluster.untilWhole()
  const page = await open('topic=a')
  page.disconnect()
  await cluster.run(cluster.end(cluster.leader('a'), 'close'))
  await send(['after'])
  await settle(1000, page.connect(cluster.host(3)))
  expect([page.values, page.of('reset')]).toEqual([['after'], []])
})

it('HG2: the search for a key stops at its limit, and says so', async () => {
  const { open, send, settle } = await start({ settings: { 'http.gateway.scan.max.bytes': '1000' } })
  for (let index = 0; index < 6; index++) await send(['x'.repeat(200_000)])
  const page = await open('topic=a&key=k&from=beginning')
  await send(['mine'], { key: 'k' })
  await settle(500, page)
  expect([page.values, page.of('reset')]).toMatchObject([['mine'], [{ reason: 'scan-limit', to: 6 }]])
})

describe('pages that catch up', () => {
  const ONE_BROKER = { 'default.replication.factor': '1', 'min.insync.replicas': '1' }
  const KEYS = Array.from({ length: 20 }, (_, index) => `user-${index}`)

  async function startOne(settings = {}) {
    const { cluster, settle, send, ...rest } = await start({
      brokers: 1,
      settings: { ...ONE_BROKER, ...settings },
    })
    const metric = (name) =>
      Number(new RegExp(`^millrace_gateway_${name} (\\d+)`, 'm').exec(cluster.host(1).broker.metrics())[1])
    return {
      ...{ ...rest, cluster, settle, send, metric },
      connect: (pages) => settle(2000, ...pages.map((page) => page.connect(cluster.host(1)))),
      /** Each round takes more than one read, and a feed keeps the records of seven. */
      async fill(rounds, keys = []) {
        for (let round = 0; round < rounds; round++) {
          await send(Array(60).fill('x'.repeat(5000)), { key: 'other' })
          for (const key of keys) await send([`${key} ${round}`], { key })
        }
      },
    }
  }

  it('HG1: read nothing for a resumption, except around their own records', async () => {
    const { cluster, connect, fill, send, metric } = await startOne()
    const pages = KEYS.map((key) => new SimPage(cluster, `topic=a&key=${key}`))
    await connect(pages)
    pages[3].disconnect()
    await fill(2)
    await send(['missed'], { key: KEYS[3] })
    await fill(10)
    const readCount = metric('catch_up_reads_total')
    await connect(pages)
    expect(pages.flatMap((page) => [...page.values, ...page.of('reset')])).toEqual(['missed'])
    expect([metric('catch_up_reads_total') - readCount, metric('streams_behind')]).toEqual([1, 0])
  })

  it('HG1: share one scan of their history, which a later page also uses', async () => {
    const { cluster, connect, fill, send, metric } = await startOne()
    await send(['early'], { key: 'late' })
    await fill(8, KEYS)
    const pages = KEYS.map((key) => new SimPage(cluster, `topic=a&key=${key}&from=beginning`))
    await connect(pages)
    expect(pages.map(({ values }) => values)).toEqual(
      KEYS.map((key) => Array.from({ length: 8 }, (_, round) => `${key} ${round}`)),
    )
    const readCount = metric('catch_up_reads_total')
    expect(readCount).toBeLessThan(25)
    await cluster.pass(10_000)
    const late = new SimPage(cluster, 'topic=a&key=late&key=absent&from=beginning')
    await connect([late])
    expect([late.values, metric('catch_up_reads_total') - readCount]).toEqual([['early'], 1])
  })

  it('HG1: share one scan from different positions after a restart', async () => {
    const { cluster, connect, fill, send, metric } = await startOne()
    const pages = KEYS.map((key) => new SimPage(cluster, `topic=a&key=${key}`))
    await connect(pages)
    for (const key of KEYS) await send(['before'], { key })
    await cluster.pass(500)
    for (const page of pages) page.read().disconnect()
    await fill(12)
    for (const key of KEYS) await send(['after'], { key })
    await cluster.restart(cluster.host(1), 'close')
    await connect(pages)
    expect(pages.map(({ values }) => values)).toEqual(KEYS.map(() => ['before', 'after']))
    expect(metric('catch_up_reads_total')).toBeLessThan(50)
  })

  it('HG2: get the newest records beyond the scan limit, after a gap that is announced', async () => {
    const { cluster, connect, fill } = await startOne({ 'http.gateway.scan.max.bytes': '700000' })
    await fill(10, ['k'])
    const page = new SimPage(cluster, 'topic=a&key=k&from=beginning')
    await connect([page])
    const [{ reason, from, to }, ...others] = page.of('reset')
    const rounds = [...Array(10).keys()].filter((round) => 61 * round + 60 < from || 61 * round + 60 >= to)
    expect([reason, others, page.values]).toEqual(['scan-limit', [], rounds.map((round) => `k ${round}`)])
    expect(page.values.at(-1)).toBe('k 9')
  })

  it('HG2: never skip deleted records without a notice', async () => {
    const { cluster, admin, connect, fill, send } = await startOne()
    const [page, live] = ['k', 'live'].map((key) => new SimPage(cluster, `topic=a&key=${key}`))
    await connect([page, live])
    page.disconnect()
    await fill(1)
    await send(['kept'], { key: 'k' })
    await cluster.run(admin.deleteRecords([{ topic: 'a', partition: 0, before: 2 }]))
    await connect([page])
    expect([page.values, page.of('reset')]).toMatchObject([['kept'], [{ reason: 'records-deleted', to: 2 }]])
  })

  it('HG2: do not rely on the keys of a log that was truncated', async () => {
    const configs = { 'unclean.leader.election.enable': 'true', 'min.insync.replicas': '1' }
    const { cluster, open, send, settle } = await start({ brokers: 5 }, { assignments: [[1, 2]], configs })
    const [live, away, ahead] = [
      await open('topic=a', 3),
      await open('topic=a&key=k', 3),
      await open('topic=a&key=k&key=other', 3),
    ]
    away.disconnect()
    await send(['kept'])
    await cluster.run(cluster.end(cluster.host(2), 'close'))
    await send(['lost', 'lost'], { key: 'other' })
    await settle(500, live, ahead)
    ahead.disconnect()
    await cluster.run(cluster.end(cluster.host(1), 'crash'))
    await cluster.run(cluster.revive(cluster.host(2)))
    await send(['1', '2', '3', '4'], { key: 'k' })
    await settle(3000, live)
    await settle(1000, away.connect(cluster.host(3)), ahead.connect(cluster.host(3)))
    expect([away.values, away.of('reset')]).toEqual([[...'1234'], []])
    expect([ahead.values, ahead.of('reset')]).toMatchObject([
      ['lost', 'lost', ...'1234'],
      [{ reason: 'log-truncated' }],
    ])
  })
})

it('HG3: a leader that is replaced after the append reports an unknown outcome', async () => {
  const { cluster, open } = await start(
    { brokers: 5, settings: { 'replica.lag.time.max.ms': '30000', 'broker.session.timeout.ms': '9000' } },
    { assignments: [[1, 2, 3]] },
  )
  await cluster.pass(500)
  cluster.host(3).node.pause()
  const result = post(cluster, cluster.host(4), 'a', 'k', '1')
  await cluster.pass(50)
  void cluster.end(cluster.host(1), 'close')
  await cluster.run(() => cluster.partition('a').leader === 2)
  cluster.host(3).node.resume()
  await cluster.run(() => result.status !== 0)
  expect([result.status, (await open('topic=a&from=beginning', 2)).values]).toEqual([504, ['1']])
})

it('HG3: a write without enough replicas is reported as not written', async () => {
  const { cluster, open } = await start({}, { assignments: [[1, 2]] })
  await cluster.run(cluster.end(cluster.host(2), 'close'))
  const result = post(cluster, cluster.host(3), 'a', 'k', '1')
  await cluster.run(() => result.status !== 0)
  await cluster.run(cluster.revive(cluster.host(2)))
  await cluster.untilWhole()
  const page = await open('topic=a&from=beginning')
  expect([result.status, page.events.map(({ type }) => type)]).toEqual([503, ['ready']])
})

it('applies byte quotas to writes and to streams', async () => {
  const { cluster, admin, open, send, settle } = await start()
  await cluster.run(
    admin.alterQuotas({ clientId: 'millrace-http' }, { producerByteRate: 2000, consumerByteRate: 2000 }),
  )
  const page = await open('topic=a')
  const first = post(cluster, cluster.host(2), 'a', 'k', '1'.repeat(40_000))
  await settle(500, page)
  const second = post(cluster, cluster.host(2), 'a', 'k', '2')
  await send(['3'])
  await settle(2000, page)
  expect([first.status, second.status, page.values.length]).toEqual([200, 429, 1])
  await settle(20_000, page)
  expect(page.values.slice(1)).toEqual(['3'])
})

it('ends the throttles of writes and streams when their quotas are removed', async () => {
  const { cluster, admin, open, settle } = await start()
  const setRate = (rate) =>
    cluster.run(
      admin.alterQuotas({ clientId: 'millrace-http' }, { producerByteRate: rate, consumerByteRate: rate }),
    )
  await setRate(10)
  const page = await open('topic=a')
  post(cluster, cluster.host(2), 'a', 'k', '1'.repeat(40_000))
  await settle(2000, page)
  await setRate(null)
  await settle(500, page)
  const second = post(cluster, cluster.host(2), 'a', 'k', '2')
  await settle(3000, page)
  expect([second.status, page.values.length]).toEqual([200, 2])
})

it('HG1: an ID keeps the position in a partition that is offline, while the others continue', async () => {
  const { cluster, open, send, settle } = await start(
    {},
    { assignments: [[1], [2]], configs: { 'min.insync.replicas': '1' } },
  )
  const page = await open('topic=a')
  page.disconnect()
  await send(['missed'], { partition: 1 })
  const live = await open('topic=a', 3)
  await cluster.run(cluster.end(cluster.host(2), 'close'))
  await settle(500, page.connect(cluster.host(3)))
  await send(['live'], { partition: 0 })
  await settle(500, page, live)
  page.disconnect()
  await cluster.run(cluster.revive(cluster.host(2)))
  await settle(3000, page.connect(cluster.host(1)))
  expect([page.values, live.values]).toEqual([['live', 'missed'], ['live']])
})
