/**
 * The public calls at ten times a large use. Each test counts the requests that reach the broker, and the memory that
 * the client keeps. The broker is a process of its own, so that its memory does not count.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Writable } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { Client, RejectError, silentLogger, text } from '../../src/index.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { heldBytes } from '../support/held-memory.ts'
import { samplesOf } from '../support/metric-samples.ts'

const MB = 1_000_000
const RECORD_COUNT = 1_000_000
const TOPIC_COUNT = 1_000
const CONFIGS = { durability: 'memory' }

// On a busy machine, a thousand topics take minutes to create and delete.
vi.setConfig({ testTimeout: 600_000, hookTimeout: 600_000 })

let directory
let broker
const connect = () =>
  new Client({ bootstrap: broker.bootstrap, logger: silentLogger, requestTimeoutMs: 170_000 })
const times = (length, create) => Array.from({ length }, (_, n) => create(n))

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'millrace-large-'))
  broker = await BrokerProcess.start({ directory, settings: { 'group.initial.rebalance.delay.ms': '0' } })
})

afterAll(async () => {
  await broker.kill()
  await rm(directory, { recursive: true, force: true })
})

async function countRequests() {
  const counts = {}
  for (const [name, value] of samplesOf(await (await fetch(`http://${broker.bootstrap}/metrics`)).text())) {
    const api = /^millrace_request_duration_seconds_count\{.*api="(\w+)"/.exec(name)?.[1]
    if (api !== undefined) counts[api] = (counts[api] ?? 0) + value
  }
  return counts
}

/**
 * Runs `use` with a new client, and checks it while the client and the result of `use` are still in use.
 *
 * @param requestsMax - By API. Each of these APIs must have been used. The limits leave room for a slow machine's retries.
 *   A function gets the elapsed seconds.
 */
async function check({ requestsMax, bytesMax }, use) {
  await using client = connect()
  const before = await countRequests()
  const startBytes = heldBytes()
  const startMs = performance.now()
  const kept = await use(client)
  await nextTurn()
  expect(heldBytes() - startBytes, 'retained bytes').toBeLessThan(bytesMax)
  const after = await countRequests()
  const seconds = (performance.now() - startMs) / 1000
  for (const [api, limit] of Object.entries(requestsMax)) {
    const countMax = typeof limit === 'function' ? limit(seconds) : limit
    expect(after[api] - (before[api] ?? 0), api).toBeGreaterThan(0)
    expect(after[api] - (before[api] ?? 0), api).toBeLessThanOrEqual(countMax)
  }
  return kept
}

/** A member commits once a second, however many records it handles. */
const commitsMax = (seconds) => 10 + seconds

/** Starts `run`, and resolves when its handler has been called `count` times. The run continues. */
function handle(count, run) {
  let left = count
  return new Promise((resolve, reject) => run(() => void (--left === 0 && resolve(null))).catch(reject))
}

describe('a million records', () => {
  const reading = { topics: ['records'], from: 'beginning' }
  const value = new Uint8Array(50)

  beforeAll(async () => {
    await using client = connect()
    await client.admin().createTopics([{ name: 'records', partitions: 4, configs: CONFIGS }])
    await check({ requestsMax: { Produce: 2_000, Metadata: 200 }, bytesMax: 20 * MB }, async (other) => {
      const producer = other.producer()
      const recordOf = (n) => ({ topic: 'records', key: `${n % 1_000}`, value })
      for (let sent = 0; sent < RECORD_COUNT; sent += 100_000) {
        await Promise.all(times(50_000, (n) => producer.send(recordOf(n))))
        await producer.sendAll(times(50_000, recordOf))
      }
      return producer
    })
  })

  const limits = { requestsMax: { Fetch: 1_000, Metadata: 200 }, bytesMax: 15 * MB }

  it.each(['records', 'batches'])('%s() of a consumer', (loop) =>
    check(limits, async (client) => {
      const consumer = client.consumer({ ...reading, untilEnd: true })
      let count = 0
      for await (const item of consumer[loop]()) count += item.records?.length ?? 1
      expect(count).toBe(RECORD_COUNT)
      return consumer
    }),
  )

  it('run() of a member', () =>
    check({ ...limits, requestsMax: { ...limits.requestsMax, OffsetCommit: commitsMax } }, async (client) => {
      const member = client.consumer({ ...reading, group: 'auto' })
      await handle(RECORD_COUNT, (count) => member.run(async () => count()))
      await member.commit()
    }))

  it('run() with manual commits and retries, whose handler caches promises', () =>
    check(limits, async (client) => {
      const member = client.consumer({ ...reading, group: 'manual', commit: 'manual' })
      const cache = []
      const handler =
        (count) =>
        ({ offset }) => {
          if (offset % 1_000 === 0) cache.push(Promise.resolve(offset))
          count()
        }
      await handle(RECORD_COUNT, (count) => member.run(handler(count), { deliveryLimit: 3 }))
      return cache
    }))

  it('pipeTo() of a member', () =>
    check(limits, async (client) => {
      const member = client.consumer({ ...reading, group: 'pipe' })
      await handle(RECORD_COUNT, (write) =>
        member.pipeTo(new Writable({ objectMode: true, write: (_, __, done) => (write(), done()) })),
      )
    }))

  it('a table of 1,000 keys', () =>
    check(limits, async (client) => {
      const table = client.table({ topic: 'records' })
      await table.ready()
      expect(table.size).toBe(1_000)
    }))
})

/** Each resolves when `count` records have been handled. */
const LOOK_AHEADS = Object.entries({
  'run() with orderByKey': (member, count) =>
    handle(count, (counted) =>
      member.run(async () => counted(), { orderByKey: true, concurrency: 1_000, deliveryLimit: 3 }),
    ),
  'runBatches()': (member, count) =>
    handle(count, (counted) =>
      member.runBatches(async (records) => records.forEach(counted), { deliveryLimit: 3 }),
    ),
})

describe.each([
  ['a million distinct keys', 'distinct', 4, RECORD_COUNT],
  ['1,000 partitions', 'wide', 1_000, 200_000],
])('%s', (_, topic, partitions, count) => {
  beforeAll(async () => {
    await using client = connect()
    await client.admin().createTopics([{ name: topic, partitions, configs: CONFIGS }])
    const producer = client.producer()
    for (let first = 0; first < count; first += 50_000)
      await producer.sendAll(times(50_000, (n) => ({ topic, key: `key-${first + n}`, value: 'x' })))
  })

  afterAll(async () => {
    await using client = connect()
    await client.admin().deleteTopics([topic])
  })

  const requestsMax = {
    Fetch: 1_000,
    Metadata: 200,
    ListOffsets: 10,
    OffsetFetch: 10,
    OffsetCommit: commitsMax,
  }

  it.each(LOOK_AHEADS)('%s', (name, run) =>
    check({ requestsMax, bytesMax: 10 * MB }, async (client) => {
      const member = client.consumer({
        group: `${topic} ${name}`,
        topics: [topic],
        from: 'beginning',
        key: text,
      })
      await run(member, count)
      await nextTurn()
      await member.commit()
      expect((await member.committed()).reduce((sum, { offset }) => sum + offset, 0)).toBe(count)
      expect((await member.lag()).map(({ lag }) => lag)).toEqual(times(partitions, () => 0))
    }),
  )
})

it('a transaction and a transform of 100,000 records', () =>
  check({ requestsMax: { Produce: 2_000, EndTxn: 1_000 }, bytesMax: 20 * MB }, async (client) => {
    await client
      .admin()
      .createTopics(['in', 'out'].map((name) => ({ name, partitions: 2, configs: CONFIGS })))
    const producer = client.producer({ transactionalId: 'large' })
    await producer.transaction((tx) => tx.sendAll(times(100_000, (n) => ({ topic: 'in', value: `${n}` }))))
    const options = { topics: ['in'], from: 'beginning', commit: 'manual', isolation: 'read_committed' }
    const member = client.consumer({ ...options, group: 'transform' })
    const stop = new AbortController()
    let count = 0
    const handler = ({ value }) => {
      if (++count === 100_000) stop.abort()
      return { topic: 'out', value }
    }
    await member.transform(producer, handler, { signal: stop.signal })
  }))

it('a queue of 100,000 jobs', () =>
  check({ requestsMax: { ShareFetch: 5_000, Metadata: 200 }, bytesMax: 15 * MB }, async (client) => {
    await client.admin().createTopics([{ name: 'jobs', partitions: 2, configs: CONFIGS }])
    await client.producer().sendAll(times(100_000, (n) => ({ topic: 'jobs', value: `${n}` })))
    const queue = client.queue({ group: 'workers', topics: ['jobs'], from: 'beginning' })
    await handle(100_000, (count) => queue.run(count, { concurrency: 200 }))
  }))

it('10,000 keys with a watch, and 1,000 locks', () =>
  check({ requestsMax: { ChangeKeys: 13_000, FindCoordinator: 200 }, bytesMax: 15 * MB }, async (client) => {
    const keys = client.keys()
    for (let first = 0; first < 10_000; first += 500)
      await Promise.all(times(500, (n) => keys.put(`large/${first + n}`, 'v')))
    expect((await keys.list('large/')).entries).toHaveLength(10_000)
    let count = 0
    for await (const change of keys.watch('large/', { afterRevision: 0 }))
      if (change && ++count === 10_000) break
    for (let first = 0; first < 1_000; first += 100)
      await Promise.all(times(100, (n) => client.lock(`lock-${first + n}`, () => undefined)))
  }))

it('10,000 delayed jobs and 10,000 dead letters', () =>
  check({ requestsMax: { Produce: 12_000, Metadata: 500 }, bytesMax: 15 * MB }, async (client) => {
    const [admin, producer, count] = [client.admin(), client.producer(), 10_000]
    const jobsOf = (topic) => times(count, (n) => ({ topic, value: `${n}` }))
    for (const name of ['later', 'failing']) await admin.createQueue(name)
    const notBefore = Date.now() + 3_600_000
    await Promise.all(jobsOf('later').map((job) => producer.send(job, { notBefore })))
    const jobs = await admin.listJobs('later', { limit: count })
    expect(await admin.cancelJobs('later', jobs)).toMatchObject({ cancelledCount: count })

    await producer.sendAll(jobsOf('failing'))
    const queue = client.queue({ group: 'failing', topics: ['failing'] })
    const reject = (counted) => () => {
      counted()
      throw new RejectError('invalid')
    }
    await handle(count, (counted) => queue.run(reject(counted), { concurrency: 200 }))
    await queue.close()
    const countLetters = async () => (await admin.listDeadLetters('failing', { limit: count })).length
    await expect.poll(countLetters, { timeout: 120_000, interval: 1_000 }).toBe(count)
    expect(await admin.redriveDeadLetters('failing', { limit: count / 2 })).toBe(count / 2)
    expect(await admin.discardDeadLetters('failing')).toBe(count / 2)
  }))

it('300 elections, schedules and members of a service', () =>
  check({ requestsMax: { ChangeKeys: 3_000, FindCoordinator: 200 }, bytesMax: 20 * MB }, async (client) => {
    const count = 300
    await client.admin().createQueue('ticks')
    await Promise.all(times(count, (n) => client.election(`election-${n}`).campaign('me', () => undefined)))
    const service = client.service('search')
    const members = await Promise.all(times(count, (n) => service.register(`host-${n}`)))
    const tick = { topic: 'ticks', value: 'tick' }
    const startBytes = heldBytes()
    const schedules = await Promise.all(
      times(count, (n) => client.schedule(`schedule-${n}`, { cron: '0 0 1 1 *' }, tick)),
    )
    expect(await service.members()).toHaveLength(count)
    await expect.poll(() => client.listSchedules(), { timeout: 120_000, interval: 1_000 }).toHaveLength(count)
    expect((heldBytes() - startBytes) / count, 'bytes for each schedule').toBeLessThan(200_000)
    await Promise.all([...members, ...schedules].map((one) => one.close()))
  }))

it('200 schemas, and 100,000 records that use them', () =>
  check({ requestsMax: { Produce: 1_000, Fetch: 1_000 }, bytesMax: 40 * MB }, async (client) => {
    const registry = client.schemas()
    await client.admin().createTopics([{ name: 'typed', configs: CONFIGS }])
    const producer = client.producer()
    for (let index = 0; index < 200; index++) {
      const schema = { type: 'record', name: `Event${index}`, fields: [{ name: 'n', type: 'int' }] }
      const serde = await registry.serde({ subject: `event-${index}`, schema, register: true })
      await producer.sendAll(times(500, (n) => ({ topic: 'typed', value: serde.serialize({ n }) })))
    }
    expect(await registry.listSubjects()).toHaveLength(200)
    const value = await registry.deserializer()
    let sum = 0
    for await (const record of client.consumer({
      topics: ['typed'],
      from: 'beginning',
      untilEnd: true,
      value,
    }))
      sum += record.value.n
    expect(sum).toBe((200 * 499 * 500) / 2)
  }))

it('1,000 groups', () =>
  check(
    { requestsMax: { FindCoordinator: 5_000, OffsetFetch: 1_000, Metadata: 200 }, bytesMax: 15 * MB },
    async (client) => {
      const admin = client.admin()
      const ids = times(1_000, (n) => `group-${n}`)
      await admin.createTopics([{ name: 'read', configs: CONFIGS }])
      await Promise.all(
        ids.map((id) => admin.alterGroupOffsets(id, [{ topic: 'read', partition: 0, offset: 0 }])),
      )
      expect(await admin.describeGroups(ids)).toHaveLength(ids.length)
      expect(await admin.listGroupOffsets(ids)).toHaveLength(ids.length)
      await admin.deleteGroups(ids)
      expect((await admin.listGroups()).filter(({ groupId }) => groupId.startsWith('group-'))).toEqual([])
    },
  ))

it('1,000 transactional IDs', () =>
  check(
    {
      requestsMax: {
        FindCoordinator: 3_000,
        InitProducerId: 1_500,
        DescribeTransactions: 1_100,
        ListTransactions: 10,
      },
      bytesMax: 5 * MB,
    },
    async (client) => {
      const admin = client.admin()
      const ids = times(1_000, (n) => `writer-${n}`)
      await admin.fenceProducers(ids)
      expect(await admin.describeTransactions(ids)).toHaveLength(ids.length)
      expect((await admin.listTransactions()).length).toBeGreaterThanOrEqual(ids.length)
    },
  ))

describe('1,000 topics', () => {
  const names = times(TOPIC_COUNT, (n) => `tenant-${n}`)
  const bytesMax = 30 * MB

  beforeAll(async () => {
    await check({ requestsMax: { CreateTopics: 10 }, bytesMax }, (client) =>
      client.admin().createTopics(names.map((name) => ({ name, partitions: 1, configs: CONFIGS }))),
    )
    await check({ requestsMax: { Metadata: 200, Produce: TOPIC_COUNT }, bytesMax }, (client) =>
      client.producer().sendAll(names.map((topic) => ({ topic, value: 'x' }))),
    )
  })

  it.each([
    ['a consumer', { topics: names }],
    ['a consumer with a pattern', { topics: /^tenant-/ }],
    ['a member with a pattern', { topics: /^tenant-/, group: 'pattern' }],
    ['a classic member', { topics: names, group: 'classic', protocol: 'classic' }],
  ])('%s', (_, options) =>
    check({ requestsMax: { Metadata: 200, ListOffsets: 10, Fetch: 500 }, bytesMax }, async (client) => {
      const consumer = client.consumer({ ...options, from: 'beginning' })
      const seen = new Set()
      for await (const { topic } of consumer) if (seen.add(topic).size === TOPIC_COUNT) break
      return consumer
    }),
  )

  const requestsMax = {
    Metadata: 200,
    ListOffsets: 10,
    IncrementalAlterConfigs: 10,
    DeleteRecords: 10,
    DeleteTopics: 10,
  }

  it('the calls of an admin', () =>
    check({ requestsMax, bytesMax }, async (client) => {
      const admin = client.admin()
      const partitions = names.map((topic) => ({ topic, partition: 0 }))
      const resources = names.map((name) => ({ type: 'topic', name }))
      const topics = await admin.describeTopics(names)
      await admin.alterConfigs(resources.map((one) => ({ ...one, set: { 'retention.ms': 86_400_000 } })))
      const results = [
        topics,
        await admin.describeReplicas(topics),
        await admin.describeConfigs(resources),
        await admin.describeProducers(partitions),
        await admin.listOffsetRanges(partitions),
        await admin.deleteRecords(partitions.map((one) => ({ ...one, before: 'end' }))),
      ]
      expect(results.map(({ length }) => length)).toEqual(results.map(() => TOPIC_COUNT))
      await admin.createPartitions(names.map((name) => ({ name, count: 2 })))
      await admin.deleteTopics(names)
    }))
})

describe('a broker with an authorizer and a bucket', () => {
  const names = times(TOPIC_COUNT, (n) => `tenant-${n}`)
  const partitions = names.map((topic) => ({ topic, partition: 0 }))
  const checkAdmin = (requestsMax, use) =>
    check({ requestsMax, bytesMax: 5 * MB }, (client) => use(client.admin()))

  beforeAll(async () => {
    await broker.kill()
    const settings = {
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:ANONYMOUS',
      'remote.log.storage.system.enable': 'true',
    }
    broker = await BrokerProcess.start({ directory: join(directory, 'second'), settings })
    await using client = connect()
    const configs = { 'remote.storage.enable': 'true' }
    await client.admin().createTopics(names.map((name) => ({ name, partitions: 1, configs })))
  })

  it('the calls for the cluster, with 1,000 topics', () =>
    checkAdmin(
      {
        Metadata: 20,
        ListOffsets: 5,
        ElectLeaders: 5,
        AlterPartitionReassignments: 5,
        ListPartitionReassignments: 5,
        DescribeLogDirs: 5,
      },
      async (admin) => {
        const [{ id }] = (await admin.describeCluster()).brokers
        expect(await admin.listTopics()).toHaveLength(TOPIC_COUNT)
        expect(await admin.listOffsets(partitions.map((one) => ({ ...one, at: 'latest' })))).toHaveLength(
          TOPIC_COUNT,
        )
        expect(await admin.electLeaders(partitions)).toHaveLength(TOPIC_COUNT)
        await admin.alterPartitionReassignments(partitions.map((one) => ({ ...one, replicas: [id] })))
        expect(await admin.listPartitionReassignments(partitions)).toEqual([])
        expect(await admin.describeLogDirs()).toHaveLength(1)
        expect(await admin.planBalance()).toMatchObject({ totalCount: 0 })
      },
    ))

  it('the offsets of a group and a queue in 1,000 topics', () =>
    checkAdmin(
      {
        Metadata: 50,
        OffsetCommit: 10,
        OffsetDelete: 10,
        AlterShareGroupOffsets: 10,
        DeleteShareGroupOffsets: 10,
      },
      async (admin) => {
        const offsets = partitions.map((one) => ({ ...one, offset: 0 }))
        await admin.alterGroupOffsets('readers', offsets)
        await admin.deleteGroupOffsets('readers', partitions)
        await admin.alterQueueOffsets('workers', offsets)
        expect((await admin.describeQueues(['workers']))[0].partitions).toHaveLength(TOPIC_COUNT)
        await admin.deleteQueueOffsets('workers', names)
      },
    ))

  it('1,000 queues', () =>
    checkAdmin({ FindCoordinator: 3_000, ShareGroupDescribe: 1_100, Metadata: 200 }, async (admin) => {
      await Promise.all(partitions.map((one) => admin.alterQueueOffsets(one.topic, [{ ...one, offset: 0 }])))
      expect(await admin.describeQueues(names)).toHaveLength(TOPIC_COUNT)
    }))

  it('a restore of 1,000 topics', () =>
    checkAdmin({ RestoreFromBucket: 5, ManageBucket: 10, Metadata: 50 }, async (admin) => {
      await admin.createRestorePoint({ timeoutMs: 170_000 })
      const { id } = await admin.pinRestorePoint()
      const { topics } = await admin.restoreFromBucket({
        topics: names,
        point: id,
        prefix: 'restored-',
        groups: false,
      })
      expect(topics).toHaveLength(TOPIC_COUNT)
      await admin.unpinRestorePoint(id)
      expect((await admin.listRestorePoints()).length).toBeGreaterThan(0)
    }))

  it('10,000 ACLs', () =>
    checkAdmin({ CreateAcls: 5, DescribeAcls: 5, DeleteAcls: 5, DescribePermissions: 5 }, async (admin) => {
      const queries = times(10_000, (n) => ({
        operation: 'READ',
        resourceType: 'TOPIC',
        resourceName: `topic-${n}`,
      }))
      const acls = queries.map((query, n) => ({ ...query, principal: `User:user-${n % 1_000}` }))
      await admin.createAcls(acls)
      expect(await admin.describeAcls()).toHaveLength(acls.length)
      expect(await admin.checkPermissions(queries)).toEqual(queries.map(() => true))
      // `rejects` would keep the error, with its 10,000 failures, until the test ends.
      expect(await admin.deleteAcls(acls).catch(({ message }) => message)).toContain('filters are too many')
      expect(await admin.deleteAcls(acls.slice(0, 100))).toHaveLength(100)
      expect(await admin.deleteAcls([{}])).toHaveLength(acls.length - 100)
    }))

  it('1,000 users with quotas', () =>
    checkAdmin(
      {
        AlterUserScramCredentials: 3_100,
        DescribeUserScramCredentials: 5,
        AlterClientQuotas: 2_100,
        DescribeClientQuotas: 5,
        Metadata: 50,
      },
      async (admin) => {
        const forEachUser = (call) => Promise.all(names.map(call))
        const mechanism = 'SCRAM-SHA-256'
        await forEachUser((name) => admin.setUser(name, { password: 'secret', mechanism }))
        await forEachUser((user) => admin.alterQuotas({ user }, { producerByteRate: MB }))
        await forEachUser((_, n) =>
          admin.alterQuotas({ ip: `2001:db8::${n}` }, { connectionCreationRate: 9 }),
        )
        for (const list of ['listUsers', 'describeQuotas', 'describeIpQuotas'])
          expect(await admin[list](), list).toHaveLength(names.length)
        await forEachUser((name) => admin.revokeTokens(name))
        await forEachUser((name) => admin.deleteUser(name, { mechanism }))
      },
    ))
})
