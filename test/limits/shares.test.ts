/** A restricted user's share of each budget, on simulated brokers (docs/reference/limits.md). */
import { describe, expect, it } from 'vitest'
import { namedOnce } from '../../src/broker/handlers/named-once.ts'
import { findNearlyFull } from '../../src/broker/limits/budget-use.ts'
import { SharedBudget } from '../../src/broker/limits/shared-budget.ts'
import { findFullBudgets } from '../../src/health/full-budgets.ts'
import { decodeResponse, encodeRequest } from '../../src/protocol/frame.ts'
import {
  createTopics,
  errorsOf,
  fetchedBytes,
  fetchFrom,
  produce,
  recordsOf,
  saslOf,
  startSecured,
} from '../broker/authorization/support.ts'
import { forVersion } from '../compat/differential/wire.ts'
import { apis } from '../../src/protocol/apis.ts'

const times = (length, make) => Array.from({ length }, (_, index) => make(index))

async function start(settings, brokers = 1) {
  const world = await startSecured({ brokers, settings })
  for (const user of ['alice', 'bob'])
    await world.grant(user, ...['TOPIC', 'GROUP', 'TRANSACTIONAL_ID'].map((type) => `ALL ${type} ${user}*`))
  const ids = await createTopics(world.admin, ['alice', 'bob'])
  await world.admin('FindCoordinator', { coordinatorKeys: ['any'] })
  await world.cluster.pass(1000)
  const commit = async (call, topic, groupId, committedMetadata = '') =>
    errorsOf(
      await call('OffsetCommit', {
        groupId,
        topics: [{ topicId: ids[topic], partitions: [{ committedMetadata }] }],
      }),
    )
  const limits = () =>
    world
      .logged('broker.limit_reached')
      .map(({ limit }) => limit)
      .join('\n')
  return {
    ...world,
    ids,
    commit,
    limits,
    alice: await world.connect('alice'),
    bob: await world.connect('bob'),
  }
}

describe('State', () => {
  it('is limited to max.groups.per.user groups, until one is deleted', async () => {
    const { cluster, admin, alice, bob, commit, limits } = await start({ 'max.groups.per.user': '2' })
    for (const id of ['alice-1', 'alice-2', 'alice-1']) expect(await commit(alice, 'alice', id)).toEqual([])
    expect(await commit(alice, 'alice', 'alice-3')).toEqual(['INVALID_COMMIT_OFFSET_SIZE'])
    expect(limits()).toContain('max.groups.per.user')
    expect(
      await alice('ShareGroupHeartbeat', {
        groupId: 'alice-3',
        memberId: 'm',
        subscribedTopicNames: ['alice'],
      }),
    ).toMatchObject({
      errorMessage: expect.stringContaining('max.groups.per.user'),
    })
    expect(await commit(bob, 'bob', 'bob-1')).toEqual([])
    for (const id of ['a', 'b', 'c']) expect(await commit(admin, 'bob', id)).toEqual([])
    await alice('DeleteGroups', { groupsNames: ['alice-2'] })
    await cluster.pass(1000)
    expect(await commit(alice, 'alice', 'alice-3')).toEqual([])
  })

  it('keeps existing groups working at the limit, and counts what a restart has loaded', async () => {
    const { cluster, connect, alice, bob, commit } = await start({ 'memory.state.max.bytes': '200000' })
    const fill = async (call, first) => {
      let index = first
      while ((await commit(call, 'alice', `alice-${index}`)).length === 0) expect(++index).toBeLessThan(300)
      return index - first
    }
    const count = await fill(alice, 0)
    expect(count).toBeGreaterThan(10)
    expect(await commit(alice, 'alice', 'alice-0')).toEqual([])
    expect(await commit(bob, 'bob', 'bob-1')).toEqual([])
    await cluster.restart(cluster.host(1), 'close')
    await cluster.untilWhole()
    await cluster.pass(2000)
    const more = await fill(await connect('alice'), count)
    expect(more).toBeGreaterThan(0)
    expect(more).toBeLessThan(count * 0.7)
  })

  it('counts offsets that grow in place', async () => {
    const { alice, commit } = await start({ 'memory.state.max.bytes': '100000' })
    for (let index = 0; index < 15; index++)
      expect(await commit(alice, 'alice', `alice-${index}`)).toEqual([])
    const errors = []
    for (let index = 0; index < 15; index++)
      errors.push(...(await commit(alice, 'alice', `alice-${index}`, 'm'.repeat(4096))))
    expect(errors.length).toBeGreaterThan(5)
  })

  it('includes the segments of a topic that rolls with every batch', async () => {
    const { cluster, alice, bob } = await start({
      'memory.state.max.bytes': '200000',
      'max.partitions.per.user': '10',
    })
    const configs = [{ name: 'segment.bytes', value: '1024' }]
    await alice('CreateTopics', {
      topics: [{ name: 'alice-s', numPartitions: 1, replicationFactor: 1, configs }],
    })
    let count = 0
    while (errorsOf(await produce(alice, ['alice-s'], recordsOf(800))).length === 0)
      expect(++count).toBeLessThan(40)
    expect(count).toBeGreaterThan(20)
    expect(errorsOf(await produce(bob, ['bob']))).toEqual([])
    await alice('DeleteRecords', {
      topics: [{ name: 'alice-s', partitions: [{ offset: count }] }],
      timeoutMs: 10_000,
    })
    await cluster.pass(400_000)
    expect(errorsOf(await produce(alice, ['alice-s']))).toEqual([])
  })

  it("keeps a user's groups working when others shrink its share, until they grow", async () => {
    const { admin, alice, commit } = await start({ 'memory.state.max.bytes': '200000' })
    const fill = async (call, prefix) => {
      for (let index = 0; (await commit(call, 'alice', `${prefix}-${index}`)).length === 0;)
        expect(++index).toBeLessThan(500)
    }
    await fill(alice, 'alice')
    await fill(admin, 'admin')
    for (let index = 0; index < 20; index++)
      expect(await commit(alice, 'alice', `alice-${index}`)).toEqual([])
    for (const id of ['alice-0', 'alice-1']) await commit(alice, 'alice', id, 'm'.repeat(4096))
    expect(await commit(alice, 'alice', 'alice-2', 'm'.repeat(4096))).toEqual(['INVALID_COMMIT_OFFSET_SIZE'])
  })

  it('is charged to the user who made it, not to the last writer', async () => {
    const { alice, bob, commit, grant } = await start({ 'memory.state.max.bytes': '200000' })
    await grant('bob', 'READ GROUP alice*')
    let count = 0
    while ((await commit(alice, 'alice', `alice-${count}`, 'm'.repeat(4096))).length === 0)
      expect(++count).toBeLessThan(100)
    for (let index = 0; index < count; index++) expect(await commit(bob, 'bob', `alice-${index}`)).toEqual([])
    expect(await commit(bob, 'bob', 'bob-1')).toEqual([])
    expect(await commit(alice, 'alice', 'alice-new')).toEqual(['INVALID_COMMIT_OFFSET_SIZE'])
  })

  it("does not include an administrator's segments", async () => {
    const { cluster, admin, alice, commit } = await start({ 'memory.state.max.bytes': '100000' })
    const configs = [{ name: 'segment.bytes', value: '1024' }]
    await admin('IncrementalAlterConfigs', { resources: [{ resourceType: 2, resourceName: 'bob', configs }] })
    for (let index = 0; index < 100; index++) await produce(admin, ['bob'], recordsOf(800))
    await cluster.pass(11_000)
    expect(await commit(alice, 'alice', 'alice-1')).toEqual([])
  })

  it('shows in the metrics, and in a note of cluster health from 80 % of a share on', async () => {
    const { cluster, alice, commit } = await start({ 'memory.state.max.bytes': '200000' })
    const admin = cluster.client('admin', { sasl: saslOf('admin') }).admin()
    const notes = async () =>
      findFullBudgets(await cluster.run(admin.describeLogDirs([1]))).map(({ message }) => message)
    await commit(alice, 'alice', 'alice-0')
    expect(await notes()).toEqual([])
    for (let index = 0; (await commit(alice, 'alice', `alice-${index}`)).length === 0;)
      expect(++index).toBeLessThan(500)
    expect(await notes()).toEqual([expect.stringMatching(/^User alice has used 8\d % .* state on broker 1$/)])
    const metrics = cluster.host(1).broker.metrics()
    expect(metrics).toMatch(/^millrace_memory_budget_used_bytes{budget="state"} 8\d{4}$/m)
    expect(metrics).toMatch(/^millrace_memory_budget_limit_bytes{budget="state"} 200000$/m)
    expect(metrics).toMatch(/^millrace_memory_budget_user_ratio{budget="state"} 0.8/m)
  })

  it("has a note when a user's partitions near its share, until they are deleted", async () => {
    const { cluster, admin, alice } = await start({ 'memory.state.max.bytes': '3000000' })
    const client = cluster.client('admin', { sasl: saslOf('admin') }).admin()
    const notes = async () => findFullBudgets(await cluster.run(client.describeLogDirs([1])))
    const topics = [{ name: 'alice-wide', numPartitions: 100, replicationFactor: 1 }]
    expect(errorsOf(await alice('CreateTopics', { topics, timeoutMs: 5000 }))).toEqual([])
    expect(await notes()).toMatchObject([
      { message: expect.stringMatching(/^User alice has used 8\d % .* partitions on broker 1$/) },
    ])
    await admin('DeleteTopics', { topics: [{ name: 'alice-wide' }], timeoutMs: 5000 })
    expect(await notes()).toEqual([])
  })

  it('allows as many partitions while a broker is down', async () => {
    const { cluster, alice } = await start({ 'memory.state.max.bytes': '3000000' }, 3)
    const create = async (topic) =>
      errorsOf(await alice('CreateTopics', { topics: [topic], validateOnly: true, timeoutMs: 5000 }))
    const wide = { name: 'alice-wide', numPartitions: 100, replicationFactor: 3 }
    expect(await create(wide)).toEqual([])
    cluster.kill(cluster.host(3), 'crash')
    await cluster.pass(15_000)
    expect(await create({ ...wide, numPartitions: 130 })).toEqual(['POLICY_VIOLATION'])
    expect(await create(wide)).toEqual([])
  })

  it('has a note when the budgets together near the heap limit', () => {
    const use = (budget) => ({ budget, setting: '', usedBytes: 200, limitBytes: 300, largest: null })
    const uses = ['state', 'producers', 'partitions', 'memory-topics', 'responses'].map(use)
    expect(findNearlyFull(uses, 1000)).toEqual([])
    expect(findNearlyFull([...uses, use('requests')], 1000)).toMatchObject([
      { budget: 'heap', usedBytes: 800 },
    ])
  })

  it('includes the partitions that a Produce adds to a transaction', async () => {
    const { cluster, admin, alice } = await start({ 'memory.state.max.bytes': '20000' })
    await admin('FindCoordinator', { keyType: 1, coordinatorKeys: ['any'] })
    const names = times(40, (index) => `alice-${index}`)
    await createTopics(admin, names)
    await cluster.pass(1000)
    const transactionalId = 'alice'
    const { producerId, producerEpoch } = await alice('InitProducerId', {
      transactionalId,
      transactionTimeoutMs: 60_000,
    })
    const errors = []
    for (const name of names) {
      const records = recordsOf(5, { attributes: 0x10, producerId, producerEpoch, sequence: 0 })
      errors.push(errorsOf(await produce(alice, [name], records, { transactionalId }))[0])
    }
    expect([errors[20], errors[39]]).toEqual([undefined, 'POLICY_VIOLATION'])
    expect(errorsOf(await alice('EndTxn', { transactionalId, producerId, producerEpoch }))).toEqual([])
  })

  it('leaves share session and fetch session slots to other users', async () => {
    const { alice, bob } = await start({
      'group.share.max.share.sessions': '10',
      'max.incremental.fetch.session.cache.slots': '10',
    })
    const open = async (call, user, index) => [
      errorsOf(await call('ShareFetch', { groupId: user, memberId: `m${index}` })).length === 0,
      (await fetchFrom(call, [user], { sessionEpoch: 0 })).sessionId !== 0,
    ]
    for (let index = 0; index < 12; index++)
      expect(await open(alice, 'alice', index)).toEqual([index < 9, index < 9])
    expect(await open(bob, 'bob', 0)).toEqual([true, true])
  })

  it('rejects writes to memory topics beyond the share, until records are deleted', async () => {
    const { cluster, admin, alice, bob } = await start({ 'memory.topics.max.bytes': '1000000' })
    const configs = [{ name: 'durability', value: 'memory' }]
    const create = () =>
      admin('CreateTopics', {
        topics: ['alice-m', 'bob-m'].map((name) => ({
          name,
          numPartitions: 1,
          replicationFactor: 1,
          configs,
        })),
      })
    await create()
    const write = (call, topic) => produce(call, [topic], recordsOf(100_000))
    for (let index = 0; index < 5; index++) expect(errorsOf(await write(alice, 'alice-m'))).toEqual([])
    expect(JSON.stringify(await write(alice, 'alice-m'))).toContain('memory.topics.max.bytes')
    for (const [call, topic] of [
      [alice, 'alice'],
      [bob, 'bob-m'],
    ])
      expect(errorsOf(await write(call, topic))).toEqual([])
    await alice('DeleteTopics', { topics: [{ name: 'alice-m' }] })
    await create()
    await cluster.pass(1000)
    expect(errorsOf(await write(alice, 'alice-m'))).toEqual([])
  })
})

describe('Idempotent producers', () => {
  const write = async (call, topic, producerId, sequence = 0) =>
    errorsOf(await produce(call, [topic], recordsOf(5, { producerId, producerEpoch: 0, sequence })))
  const settings = { 'memory.producers.max.bytes': '60000', 'memory.state.max.bytes': '20000' }

  it.each([
    ['alice', 100, 'POLICY_VIOLATION'],
    ['admin', 208, 'KAFKA_STORAGE_ERROR'],
  ])('of %s are limited to %i, and idle ones make room after five minutes', async (user, countMax, error) => {
    const world = await start(settings)
    const { cluster, bob, commit } = world
    const call = world[user]
    for (let id = 0; id < countMax; id++) expect(await write(call, 'alice', id)).toEqual([])
    await cluster.pass(290_000)
    expect(await write(call, 'alice', 1000)).toEqual([error])
    expect([
      await write(call, 'alice', 0, 1),
      await write(bob, 'bob', 2000),
      await commit(bob, 'bob', 'bob-1'),
    ]).toEqual([[], [], []])
    await cluster.pass(20_000)
    expect(await write(call, 'alice', 1000)).toEqual([])
    expect(await write(call, 'alice', 0, 5), 'the active producer is remembered').toEqual([
      'OUT_OF_ORDER_SEQUENCE_NUMBER',
    ])
  })

  it.each(['alice', 'admin'])(
    'of %s are accepted after a restart that loads more than the budget',
    async (user) => {
      const { cluster, admin, connect } = await start({ 'memory.producers.max.bytes': '600000' })
      for (let id = 0; id < 400; id++) await write(admin, 'alice', id)
      await cluster.restart(cluster.host(1), 'close', settings)
      await cluster.pass(10_000)
      const call = await connect(user)
      let count = 0
      while ((await write(call, 'alice', 1000 + count)).length === 0) expect(++count).toBeLessThan(60)
      expect(count).toBeGreaterThan(20)
      await cluster.pass(310_000)
      for (let id = 2000; id < 2090; id++) expect(await write(call, 'alice', id)).toEqual([])
      expect(cluster.host(1).broker.metrics()).toContain('limit_bytes{budget="producers"} 60000')
    },
  )

  it('are charged to their own users in a partition that several write', async () => {
    const { alice, bob, grant } = await start(settings)
    await grant('bob', 'WRITE TOPIC alice')
    for (let id = 0; (await write(alice, 'alice', id)).length === 0;) expect(++id).toBeLessThan(200)
    for (let id = 1000; id < 1020; id++) expect(await write(bob, 'alice', id)).toEqual([])
  })
})

it("limits a user's replicas on each broker, so that its quota grows with the cluster", async () => {
  const { admin, alice } = await start({ 'memory.state.max.bytes': String(1024 * 1024) }, 3)
  const create = async (call, name, fields) =>
    errorsOf(
      await call('CreateTopics', {
        topics: [{ name, numPartitions: -1, replicationFactor: -1, ...fields }],
        timeoutMs: 30_000,
      }),
    )
  expect(await create(admin, 'events', { numPartitions: 66, replicationFactor: 1 })).toEqual([])
  const assignments = times(36, (partitionIndex) => ({ partitionIndex, brokerIds: [2] }))
  expect(await create(alice, 'alice-one-broker', { assignments })).toEqual(['POLICY_VIOLATION'])
  expect(await create(alice, 'alice-replicated', { numPartitions: 36, replicationFactor: 3 })).toEqual([
    'POLICY_VIOLATION',
  ])
  expect(await create(alice, 'alice-spread', { numPartitions: 36, replicationFactor: 1 })).toEqual([])
})

it('leaves holds for a backup, whatever cuts other users begin', async () => {
  const { cluster, admin, alice, bob } = await start({})
  await admin('FindCoordinator', { keyType: 1, coordinatorKeys: ['any'] })
  await cluster.pass(1000)
  const hold = async (call, topics) => errorsOf(await call('TakeCut', { step: 0, topics })).length === 0
  let heldCount = 0
  for (let index = 0; index < 70; index++) {
    expect(await hold(bob, [])).toBe(true)
    heldCount += await hold(alice, ['alice'])
  }
  expect([heldCount, await hold(admin, ['bob']), await hold(bob, ['bob'])]).toEqual([4, true, true])
})

it('applies max.partitions.per.user on every broker, to every way of adding partitions', async () => {
  const { cluster, connect, alice, bob } = await start({ 'max.partitions.per.user': '10' }, 3)
  const topic = (name, numPartitions) => ({
    topics: [{ name, numPartitions, replicationFactor: 1 }],
    timeoutMs: 30_000,
  })
  const [first, second] = [await connect('alice'), await connect('alice')]
  const concurrent = await cluster.run(
    Promise.all(
      [first, second].map(({ raw }, index) =>
        raw.call(
          'CreateTopics',
          7,
          forVersion(apis.CreateTopics.request.shape, 7, topic(`alice-${index}`, 9)),
        ),
      ),
    ),
  )
  expect(errorsOf(concurrent)).toEqual(['POLICY_VIOLATION'])
  expect(JSON.stringify(concurrent)).toContain('max.partitions.per.user allows 10')
  const elsewhere = await connect('alice', 2)
  for (const [api, body] of [
    ['CreateTopics', topic('alice-more', 1)],
    ['CreatePartitions', { topics: [{ name: 'alice', count: 2, assignments: null }] }],
    ['Metadata', { topics: [{ name: 'alice-auto' }], allowAutoTopicCreation: true }],
  ])
    expect(errorsOf(await elsewhere(api, body)), api).toEqual(['POLICY_VIOLATION'])
  expect(errorsOf(await bob('CreateTopics', topic('bob-more', 9)))).toEqual([])
  await alice('DeleteTopics', { topics: [{ name: 'alice' }], timeoutMs: 30_000 })
  await cluster.pass(1000)
  expect(errorsOf(await elsewhere('CreateTopics', topic('alice-more', 1)))).toEqual([])
})

it('applies max.connections.per.user to restricted users', async () => {
  const { cluster, connect, alice, logged } = await start({ 'max.connections.per.user': '2' })
  await connect('alice')
  await expect(connect('alice')).rejects.toThrow()
  expect(logged('audit.login_failed')).toMatchObject([
    { reason: expect.stringContaining('max.connections.per.user') },
  ])
  for (const user of ['bob', 'admin', 'admin']) await connect(user)
  alice.raw.close()
  await cluster.pass(100)
  await connect('alice')
})

describe('Requests and responses', () => {
  const frameOf = (api, version, body) =>
    encodeRequest(api, version, 1, 'raw', forVersion(apis[api].request.shape, version, body))
  const fetchOf = (partitionCount, more) => ({
    topics: [{ topic: 'alice', partitions: times(partitionCount, () => ({ partitionMaxBytes: 1e7 })) }],
    ...more,
  })

  it.each([
    ['tcp', 1],
    ['websocket', 2],
  ])('count while they wait, over %s', async (transport, brokerId) => {
    const { cluster, connect, alice, bob, limits } = await start(
      { 'memory.in.flight.max.bytes': '4000000' },
      3,
    )
    const calls = []
    for (let index = 0; index < 7; index++) {
      calls.push(await connect('alice', brokerId, transport))
      calls[index].raw.send(frameOf('Fetch', 12, fetchOf(1000, { minBytes: 1, maxWaitMs: 5000 })))
      await cluster.pass(100)
    }
    expect(
      calls.map(({ raw }) => raw.unreadCount),
      'polls beyond the share do not wait',
    ).toEqual([0, 0, 0, 0, 0, 1, 1])
    expect(errorsOf(decodeResponse('Fetch', 12, await calls[6].raw.receive()).body)).toEqual([])
    expect(new Set(errorsOf(await calls[6]('Fetch', fetchOf(4000), 12)))).toEqual(
      new Set(['NOT_LEADER_OR_FOLLOWER']),
    )
    expect(errorsOf(await calls[6]('Fetch', fetchOf(8000), 12))).toContain('POLICY_VIOLATION')
    expect(limits()).toContain('memory.in.flight.max.bytes')
    for (const call of [alice, bob]) expect(errorsOf(await call('Metadata', { topics: [] }))).toEqual([])
    await cluster.pass(6000)
    expect(errorsOf(await alice('Fetch', fetchOf(4000), 12))).toEqual([])
  })

  it('delay only the user who does not read its responses', async () => {
    const { cluster, connect, admin, alice, bob } = await start({
      'memory.in.flight.max.bytes': '8000000',
      'queued.max.response.bytes': '1000000',
    })
    for (let index = 0; index < 8; index++) await produce(admin, ['alice', 'bob'], recordsOf(900_000))
    const stalled = await connect('alice')
    stalled.raw.connection.pause()
    stalled.raw.send(frameOf('Fetch', 12, fetchOf(1)))
    await cluster.pass(1000)
    alice.raw.send(frameOf('Fetch', 12, fetchOf(1)))
    const startMs = cluster.simulation.nowMs
    expect(fetchedBytes(await fetchFrom(bob, ['bob'], { maxWaitMs: 5000 }))).toBeGreaterThan(0)
    expect(cluster.simulation.nowMs - startMs).toBeLessThan(1000)
    await cluster.pass(2000)
    expect(alice.raw.unreadCount).toBe(0)
    stalled.raw.connection.resume()
    await cluster.pass(2000)
    expect(alice.raw.unreadCount).toBe(1)
  })

  it('are not built beyond socket.response.max.bytes', async () => {
    const { admin, limits } = await start({ 'socket.response.max.bytes': '1048576' })
    const describe = (count) => ({
      resources: times(count, (index) => ({ resourceType: 32, resourceName: `g${index}` })),
      includeDocumentation: true,
    })
    expect(errorsOf(await admin('DescribeConfigs', describe(10)))).toEqual([])
    const { results } = await admin('DescribeConfigs', describe(2000))
    expect(errorsOf(results)).toEqual(times(2000, () => 'POLICY_VIOLATION'))
    for (const text of [results[0].errorMessage, limits()])
      expect(text).toContain('socket.response.max.bytes')
    expect(errorsOf(await admin('DescribeConfigs', describe(10)))).toEqual([])
  })

  it('may have a long name, but not for many items', async () => {
    const { alice } = await start({})
    const fetch = (count) =>
      alice(
        'Fetch',
        {
          topics: [{ topic: 'x'.repeat(32_000), partitions: times(count, (partition) => ({ partition })) }],
          sessionEpoch: 0,
        },
        12,
      )
    const response = await fetch(2)
    expect([response.sessionId, ...errorsOf(response)]).toEqual([
      0,
      'TOPIC_AUTHORIZATION_FAILED',
      'TOPIC_AUTHORIZATION_FAILED',
    ])
    expect(new Set(errorsOf(await fetch(100)))).toEqual(new Set(['POLICY_VIOLATION']))
    const metadata = await alice('Metadata', { topics: times(40, () => ({ name: 'x'.repeat(32_000) })) }, 9)
    expect([metadata.brokers.length, ...new Set(errorsOf(metadata))]).toEqual([1, 'POLICY_VIOLATION'])
  })

  it('get an error for too many items, if the response has a field for it', async () => {
    const { alice, limits } = await start({})
    const names = times(250_001, () => '')
    expect(errorsOf(await alice('ListGroups', { statesFilter: names }))).toEqual(['POLICY_VIOLATION'])
    expect(limits()).toContain('over 250000')
    await expect(alice('DescribeGroups', { groups: names })).rejects.toThrow('closed')
  })
})

it('SharedBudget leaves some for the next user after any number of greedy ones', () => {
  const budget = new SharedBudget(1024, 50)
  const shares = times(4, (index) => {
    budget.add(`user${index}`, budget.shareOf(`user${index}`))
    return budget.usedBy(`user${index}`)
  })
  expect([...shares, budget.shareOf(null)]).toEqual([512, 256, 128, 64, 64])
})

it('namedOnce tells long keys apart', () => {
  const keys = ['a', 'b', 'a'].flatMap((last) => [4096, 20_000].map((length) => 'x'.repeat(length) + last))
  expect(namedOnce(keys, (key) => key)).toEqual(keys.slice(0, 4))
})
