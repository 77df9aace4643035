/** Client quotas in virtual time. The raw clients ignore `throttle_time_ms`, so the broker alone must hold the rate. */
import { describe, expect, it } from 'vitest'
import { decodeSnapshot, encodeSnapshot } from '../../../src/metadata/snapshot.ts'
import { entityKey, entityOf, findQuota } from '../../../src/security/quota.ts'
import { ACCOUNTS_MAX, RateAccounts } from '../../../src/security/rate-accounts.ts'
import {
  createTopics,
  errorsOf,
  fetchedBytes,
  fetchFrom,
  produce,
  produceBody,
  recordsOf,
  saslOf,
  startSecured,
} from './support.ts'

const RATE = 10_000
const ONE_SECOND = recordsOf(RATE)

async function start(key, value = RATE) {
  const world = await startSecured({ settings: { 'authorizer.class.name': '', 'quota.window.num': '2' } })
  await createTopics(world.admin, ['t'])
  const alter = async (ops, entity = entityOf('alice'), validateOnly = false) =>
    errorsOf(await world.admin('AlterClientQuotas', { entries: [{ entity, ops }], validateOnly }))
  expect(await alter([{ key, value }])).toEqual([])
  const { clock } = world.cluster.simulation.env('raw')
  const secondsOf = async (action) => {
    const startMs = clock.monotonicMs()
    await action()
    return (clock.monotonicMs() - startMs) / 1000
  }
  return { ...world, alter, secondsOf }
}

describe('quotas (A6)', () => {
  it('refuse mutations of a client in debt, and only delay an older client', async () => {
    const { connect } = await start('controller_mutation_rate', 1)
    const create = async (name, numPartitions, version = 7, replicationFactor = 1) => {
      const call = await connect('alice')
      return call(
        'CreateTopics',
        {
          timeoutMs: 5000,
          topics: [{ name, numPartitions, replicationFactor, assignments: [], configs: [] }],
        },
        version,
      )
    }
    expect(errorsOf(await create('refunded', 100, 7, 9))).toEqual(['INVALID_REPLICATION_FACTOR'])
    expect(await create('a', 20)).toMatchObject({ throttleTimeMs: 0, topics: [{ errorCode: 0 }] })
    const refused = await create('b', 1)
    expect(errorsOf(refused)).toEqual(['THROTTLING_QUOTA_EXCEEDED'])
    expect(refused.throttleTimeMs).toBeGreaterThan(5000)
    const delayed = await create('b', 1, 5)
    expect(errorsOf(delayed)).toEqual([])
    expect(delayed.throttleTimeMs).toBeGreaterThan(5000)
  })

  it('make our admin client repeat only the throttled topics, until its timeout', async () => {
    const { cluster } = await start('controller_mutation_rate', 1)
    const admin = cluster.client('app', { sasl: saslOf('alice') }).admin()
    const topics = ['a', 'b'].map((name) => ({ name, partitions: 20, replicationFactor: 1 }))
    const patient = { timeoutMs: 120_000 }

    expect(await cluster.run(admin.createTopics(topics, patient))).toMatchObject(topics)
    await cluster.run(
      admin.createPartitions(
        topics.map(({ name }) => ({ name, count: 25 })),
        patient,
      ),
    )
    await cluster.run(admin.deleteTopics(['a', 'b'], patient))

    await expect(cluster.run(admin.createTopics([topics[0]], { timeoutMs: 1000 }))).rejects.toMatchObject({
      code: 'THROTTLING_QUOTA_EXCEEDED',
    })
  })

  it.each([200_000, 1000])('do not delay the calls of a closed client (timeout %i)', async (timeoutMs) => {
    const { cluster, secondsOf } = await start('controller_mutation_rate', 1)
    const client = cluster.client('app', { sasl: saslOf('alice') })
    const create = (...names) =>
      client.admin().createTopics(
        names.map((name) => ({ name, partitions: 60, replicationFactor: 1 })),
        { timeoutMs },
      )
    // With the short timeout, it is the second call that waits.
    const outcome = create('a', 'b')
      .catch(() => client.admin().describeConfigs(['1', '2', '3'].map((name) => ({ type: 'broker', name }))))
      .catch(({ code }) => code)
    await cluster.pass(3000)

    expect(await secondsOf(() => cluster.run(Promise.all([client.close(), outcome])))).toBeLessThan(1)
    expect(await outcome).toBe('CLIENT_CLOSED')
  })

  it('limit the new connections of an address, but not those of nodes', async () => {
    const { connect, alter, cluster, admin } = await start('producer_byte_rate')
    const ops = [{ key: 'connection_creation_rate', value: 1 }]
    expect(await alter(ops)).toEqual(['INVALID_REQUEST'])
    expect(await alter(ops, [{ entityType: 'ip', entityName: 'no address' }])).toEqual(['INVALID_REQUEST'])
    expect(await alter(ops, [{ entityType: 'ip', entityName: null }])).toEqual([])
    await connect('alice')
    await expect(connect('alice')).rejects.toThrow()
    await cluster.pass(1000)
    await createTopics(admin, ['u'])
    expect(errorsOf(await produce(await connect('alice'), ['u'], ONE_SECOND))).toEqual([])
  })

  it.each([
    ['tcp', 1],
    ['forwarded', 2],
  ])('hold a producer to its rate: %s', async (route, brokerId) => {
    const { connect, secondsOf, alter } = await start('producer_byte_rate')
    const twelve = (call) =>
      secondsOf(async () => {
        for (let count = 0; count < 12; count++)
          expect(errorsOf(await produce(call, ['t'], ONE_SECOND))).toEqual([])
      })
    const alice = await connect('alice', brokerId, route)
    // One second is the burst, and the last request is paid for afterwards.
    expect(await twelve(alice)).toBeCloseTo(10, 0)
    expect(await twelve(await connect('bob', brokerId, route))).toBeLessThan(1)
    await alter([{ key: 'producer_byte_rate', remove: true }])
    expect(await twelve(alice)).toBeLessThan(2)
  })

  it('hold back pipelined requests with acks=0, and lose none when the client disconnects', async () => {
    const { cluster, admin, connect } = await start('producer_byte_rate')
    const alice = await connect('alice')
    for (let count = 0; count < 10; count++)
      alice.raw.tell('Produce', 12, { ...produceBody(['t'], ONE_SECOND), acks: 0 })
    await cluster.pass(3500)
    expect(fetchedBytes(await fetchFrom(admin, ['t']))).toBe(5 * ONE_SECOND.length)
    alice.raw.close()
    await cluster.pass(10_000)
    expect(fetchedBytes(await fetchFrom(admin, ['t']))).toBe(10 * ONE_SECOND.length)
  })

  it('hold back pipelined requests that are forwarded', async () => {
    const { cluster, admin, connect } = await start('producer_byte_rate')
    const alice = await connect('alice', 2, 'forwarded')
    for (let count = 0; count < 50; count++) {
      alice.raw.tell('Produce', 12, produceBody(['t'], ONE_SECOND))
      await cluster.pass(100)
    }
    expect(fetchedBytes(await fetchFrom(admin, ['t'])) / ONE_SECOND.length).toBeLessThanOrEqual(7)
  })

  it('count listed jobs as fetched bytes', async () => {
    const { cluster, connect } = await start('consumer_byte_rate', 100)
    const jobs = cluster.client('app', { sasl: saslOf('bob') }).jobs('q', { partitions: 1 })
    await cluster.run(jobs.add('x'.repeat(1000)))
    const list = async () => {
      const request = { groupId: 'q', topicName: 'q', partition: 0, fromOffset: 0, states: 15, limit: 10 }
      return (await connect('alice', 1, 'websocket'))('ListJobs', request, 0)
    }
    expect(errorsOf(await list())).toEqual([])
    expect(errorsOf(await list())).toEqual(['THROTTLING_QUOTA_EXCEEDED'])
  })

  it('charge one account across connections, transports and forwarding brokers (X31)', async () => {
    const { connect } = await start('producer_byte_rate')
    const delays = []
    for (const [id, transport] of [
      [1, 'tcp'],
      [1, 'websocket'],
      [2, 'websocket'],
      [3, 'websocket'],
      [1, 'tcp'],
    ]) {
      const alice = await connect('alice', id, transport)
      delays.push(Math.round((await produce(alice, ['t'], ONE_SECOND)).throttleTimeMs / 1000))
      alice.raw.close()
    }
    expect(delays).toEqual([0, 1, 2, 3, 4])
  })

  it('give a consumer in debt no records, on any connection or as a replica (X31)', async () => {
    const { admin, connect } = await start('consumer_byte_rate')
    const records = recordsOf(5 * RATE)
    await produce(admin, ['t'], records)
    await produce(admin, ['t'], records)
    const alice = await connect('alice')
    expect(fetchedBytes(await fetchFrom(alice, ['t']))).toBe(records.length)
    for (const [id, transport] of [
      [1, 'tcp'],
      [2, 'websocket'],
    ]) {
      const response = await fetchFrom(await connect('alice', id, transport), ['t'], { replicaId: 2 })
      expect([fetchedBytes(response), Math.round(response.throttleTimeMs / 1000)]).toEqual([0, 4])
    }
    expect(fetchedBytes(await fetchFrom(alice, ['t'], {}, 1))).toBe(records.length)
  })

  it('limit the request rate, also in versions without a throttle field', async () => {
    const { connect, secondsOf } = await start('request_percentage', 0.05)
    const alice = await connect('alice')
    const seconds = await secondsOf(async () => {
      for (let count = 0; count < 60; count++) await alice('Metadata', { topics: [] }, 1)
    })
    expect(seconds).toBeCloseTo(5, 0)
    expect((await alice('Metadata', { topics: [] })).throttleTimeMs).toBeGreaterThan(50)
  })

  it('slow our producer down without failing a record', async () => {
    const { cluster, secondsOf } = await start('producer_byte_rate')
    const producer = cluster.client('app', { sasl: saslOf('alice'), requestTimeoutMs: 30_000 }).producer()
    const offsets = []
    const seconds = await secondsOf(async () => {
      for (let count = 0; count < 4; count++)
        offsets.push((await cluster.run(producer.send({ topic: 't', value: 'x'.repeat(5 * RATE) }))).offset)
    })
    expect(offsets).toEqual([0, 1, 2, 3])
    expect(seconds).toBeCloseTo(14, 0)
  })

  describe.each([
    ['removed', { remove: true }],
    ['raised', { value: 10_000_000 }],
  ])('end a running throttle when they are %s', (_, change) => {
    it.each([
      ['tcp', 1],
      ['forwarded', 2],
    ])('in the broker: %s', async (route, brokerId) => {
      const { cluster, connect, alter, secondsOf } = await start('producer_byte_rate', 10)
      const alice = await connect('alice', brokerId, route)
      expect((await produce(alice, ['t'], ONE_SECOND)).throttleTimeMs).toBeGreaterThan(900_000)
      await alter([{ key: 'producer_byte_rate', value: 1 }], entityOf('bob'))
      let isAnswered = false
      alice.raw.tell('Metadata', 1, { topics: [] })
      const answer = alice.raw.receive().then(() => (isAnswered = true))
      await cluster.pass(5000)
      expect(isAnswered).toBe(false)
      await alter([{ key: 'producer_byte_rate', ...change }])
      expect(await secondsOf(() => cluster.run(answer))).toBeLessThan(2)
    })

    it('in our producer', async () => {
      const { cluster, alter, secondsOf } = await start('producer_byte_rate', 10)
      const producer = cluster.client('app', { sasl: saslOf('alice') }).producer()
      await cluster.run(producer.send({ topic: 't', value: 'x'.repeat(RATE) }))
      const sent = producer.send({ topic: 't', value: 'y' })
      await cluster.pass(60_000)
      await alter([{ key: 'producer_byte_rate', ...change }])
      expect(await secondsOf(() => cluster.run(sent))).toBeLessThan(2)
    })

    it('in our consumer', async () => {
      const { cluster, admin, alter, secondsOf } = await start('consumer_byte_rate', 10)
      await produce(admin, ['t'], ONE_SECOND)
      const consumer = cluster
        .client('app', { sasl: saslOf('alice') })
        .consumer({ topics: ['t'], from: 'beginning' })
      const records = consumer[Symbol.asyncIterator]()
      await cluster.run(records.next())
      const next = records.next()
      await cluster.pass(60_000)
      await produce(admin, ['t'], ONE_SECOND)
      await alter([{ key: 'consumer_byte_rate', ...change }])
      expect(await secondsOf(() => cluster.run(next))).toBeLessThan(2)
    })
  })

  it.each(['one client', 'new clients'])('count the results of jobs as fetched bytes: %s', async (kind) => {
    const { cluster, secondsOf } = await start('consumer_byte_rate')
    const reports = cluster.client('worker', { sasl: saslOf('bob') }).jobs('reports', { outcomes: true })
    reports.run(async () => 'x'.repeat(2 * RATE)).catch(() => undefined)
    await cluster.run(reports.add({}, { name: 'monthly' }).then((job) => job.result()))
    const open = (name) => cluster.client(name, { sasl: saslOf('alice') }).jobs('reports')
    const shared = open('reader')
    const seconds = await secondsOf(async () => {
      for (let count = 0; count < 6; count++) {
        const jobs = kind === 'one client' ? shared : open(`reader-${count}`)
        expect((await cluster.run(jobs.get('monthly', { timeoutMs: 30_000 }))).result).toHaveLength(2 * RATE)
      }
    })
    expect(seconds).toBeGreaterThan(11)
    expect(seconds).toBeLessThan(15)
  })

  it('delay neither the lookups nor the sends of a client whose consumer has used its quota', async () => {
    const { cluster, admin, connect, secondsOf } = await start('consumer_byte_rate')
    const reports = cluster.client('worker', { sasl: saslOf('bob') }).jobs('reports', { outcomes: true })
    reports.run(async () => 'ok').catch(() => undefined)
    await cluster.run(reports.add({}, { name: 'monthly' }).then((job) => job.result()))
    await produce(admin, ['t'], recordsOf(20 * RATE))
    expect((await fetchFrom(await connect('alice'), ['t'])).throttleTimeMs).toBeGreaterThan(10_000)
    const client = cluster.client('app', { sasl: saslOf('alice') })
    const seconds = await secondsOf(async () => {
      expect((await cluster.run(client.jobs('reports').get('monthly'))).result).toBe('ok')
      await cluster.run(client.producer().send({ topic: 't', value: 'x' }))
    })
    expect(seconds).toBeLessThan(1)
  })

  it('store only valid changes, and keep them in snapshots', async () => {
    const { cluster, alter } = await start('producer_byte_rate')
    const valid = { key: 'consumer_byte_rate', value: 1 }
    for (const value of [0, -1, 1.5, NaN, Infinity])
      expect(await alter([valid, { key: 'producer_byte_rate', value }])).toEqual(['INVALID_REQUEST'])
    for (const other of [valid, { key: 'unknown', value: 1 }])
      expect(await alter([valid, other])).toEqual(['INVALID_REQUEST'])
    for (const entity of [[], entityOf(''), [{ entityType: 'ip', entityName: null }]])
      expect(await alter([valid], entity)).toEqual(['INVALID_REQUEST'])
    expect(await alter([valid], entityOf('bob'), true)).toEqual([])
    expect([...decodeSnapshot(encodeSnapshot(cluster.image), 1, 1).quotas.values()]).toEqual([
      { entity: entityOf('alice'), values: new Map([['producer_byte_rate', RATE]]) },
    ])
  })

  it('apply in Kafka’s order of precedence', () => {
    const order = [
      ['u', 'c'],
      ['u', null],
      ['u'],
      [null, 'c'],
      [null, null],
      [null],
      [undefined, 'c'],
      [undefined, null],
    ].map((names) => entityKey(entityOf(...names)))
    const quotas = new Map(order.map((key, index) => [key, { values: new Map([['k', index]]) }]))
    for (const [index, key] of order.entries()) {
      expect(findQuota(quotas, 'k', 'u', 'c').limit).toBe(index)
      quotas.delete(key)
    }
    expect(findQuota(quotas, 'k', 'u', 'c')).toBeNull()
  })

  it('forgive no debt when the table of accounts is full', () => {
    const accounts = new RateAccounts({ monotonicMs: () => 0 }, 1)
    const charge = (account, amount) =>
      accounts.charge({ account, overflowAccount: 'rest', perSecond: 1 }, amount)
    for (let index = 0; index < ACCOUNTS_MAX; index++) charge(`a${index}`, 2)
    expect([charge('x', 1), charge('y', 1), charge('a0', 0)]).toEqual([0, 1000, 1000])
  })
})
