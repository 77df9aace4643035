/** Each size that a budget estimates is within half of what the broker's heap really grows by (docs/reference/limits.md). */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { Client } from '../../src/index.ts'
import { errorsOf, produce, recordsOf, saslOf } from '../broker/authorization/support.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { PREFIX, TOPIC } from './oversized-requests.ts'
import { frameOf, startSmallBroker } from './small-heap.ts'

const times = (length, make) => Array.from({ length }, (_, index) => make(index))
const WIDE = `${TOPIC}-wide`
const PARTITIONS = times(100, (index) => index)
const WAITING_COUNT = 400
const idOf = (serial) => `${PREFIX}${String(serial).padStart(30, '0')}`
const member = (serial) => ({ groupId: idOf(serial), memberId: idOf(serial).slice(-22), memberEpoch: 0 })
const join3 = (call, groupId) =>
  call(
    'JoinGroup',
    {
      groupId,
      protocolType: 'other',
      protocols: [{ name: 'range', metadata: new Uint8Array(40) }],
      sessionTimeoutMs: 600_000,
      rebalanceTimeoutMs: 600_000,
    },
    3,
  )
const consumerOf = (fields) => ({
  rebalanceTimeoutMs: 600_000,
  topicPartitions: [],
  subscribedTopicNames: [TOPIC],
  ...fields,
})
const shareFetch = (call, fields, topicId) =>
  call('ShareFetch', {
    ...fields,
    maxRecords: 1,
    topics: [{ topicId, partitions: PARTITIONS.map((partitionIndex) => ({ partitionIndex })) }],
  })

function produceWide(call, producerId, sequence) {
  const records = recordsOf(5, { producerId, producerEpoch: 0, sequence })
  const topicData = [{ name: WIDE, partitionData: PARTITIONS.map((index) => ({ index, records })) }]
  return call('Produce', { acks: -1, timeoutMs: 60_000, topicData }, 12)
}

/** Sends a request that stays in flight. Connections are not part of the budget, so all are opened by the first step. */
async function leaveWaiting(world, serial, api, version, body) {
  world.idle ??= await Promise.all(times(WAITING_COUNT, () => world.host.connect('tenant')))
  world.idle[serial].raw.send(frameOf(api, version, body))
}
const STALLING = {
  'log.durability': 'disk',
  'log.disk.timeout.ms': '600000',
  'offsets.commit.timeout.ms': '600000',
}
const offsetsOf = (fields) => [
  { ...fields, partitions: PARTITIONS.map((partitionIndex) => ({ partitionIndex })) },
]

/** By name: the budget, how many steps to take, one step, and further settings. */
const KINDS = {
  'groups with one offset': [
    'state',
    4000,
    ({ call, topicId }, serial) =>
      call('OffsetCommit', { groupId: idOf(serial), topics: [{ topicId, partitions: [{}] }] }),
  ],
  offsets: [
    'state',
    500,
    ({ call, wideId }, serial) =>
      call('OffsetCommit', {
        groupId: idOf(serial),
        topics: [{ topicId: wideId, partitions: PARTITIONS.map((partitionIndex) => ({ partitionIndex })) }],
      }),
  ],
  'classic groups': [
    'state',
    1500,
    async ({ call }, serial) => {
      const groupId = idOf(serial)
      const { memberId, generationId } = await join3(call, groupId)
      const assignments = [{ memberId, assignment: new Uint8Array(40) }]
      return call('SyncGroup', { groupId, memberId, generationId, assignments }, 3)
    },
  ],
  'consumer groups': [
    'state',
    1500,
    ({ call }, serial) => call('ConsumerGroupHeartbeat', consumerOf(member(serial))),
  ],
  'consumer members': [
    'state',
    2000,
    ({ call }, serial) =>
      call(
        'ConsumerGroupHeartbeat',
        consumerOf({ ...member(serial), groupId: idOf(Math.floor(serial / 20)) }),
      ),
  ],
  'share groups': [
    'state',
    1500,
    ({ call }, serial) => call('ShareGroupHeartbeat', { ...member(serial), subscribedTopicNames: [TOPIC] }),
  ],
  'share sessions': [
    'state',
    400,
    async ({ call, wideId }, serial) => {
      const fields = { ...member(serial), groupId: idOf(0) }
      if (serial === 0) await call('ShareGroupHeartbeat', { ...fields, subscribedTopicNames: [WIDE] })
      await shareFetch(call, fields, wideId)
    },
  ],
  'share partitions': [
    'state',
    40,
    async ({ call, wideId }, serial) => {
      await call('ShareGroupHeartbeat', { ...member(serial), subscribedTopicNames: [WIDE] })
      await shareFetch(call, { ...member(serial), maxWaitMs: 100, minBytes: 1 }, wideId)
    },
  ],
  'transactional IDs': [
    'state',
    6000,
    ({ call }, serial) =>
      call('InitProducerId', { transactionalId: idOf(serial), transactionTimeoutMs: 60_000 }),
  ],
  'pending transactional offsets': [
    'state',
    400,
    async ({ call }, serial) => {
      const ids = { transactionalId: idOf(serial), groupId: idOf(serial) }
      const { producerId, producerEpoch } = await call('InitProducerId', {
        ...ids,
        transactionTimeoutMs: 600_000,
      })
      return call(
        'TxnOffsetCommit',
        { ...ids, producerId, producerEpoch, topics: offsetsOf({ name: WIDE }) },
        5,
      )
    },
  ],
  keys: [
    'state',
    300,
    ({ client }, serial) =>
      Promise.all(times(50, (index) => client.keys().put(idOf(serial * 50 + index), 'value'))).then(() => {}),
  ],
  producers: ['producers', 500, ({ call }, producerId) => produceWide(call, producerId, 0)],
  'producers with five batches': [
    'producers',
    400,
    async ({ call }, producerId) => {
      for (let sequence = 0; sequence < 4; sequence++) await produceWide(call, producerId, sequence)
      return produceWide(call, producerId, 4)
    },
  ],
  partitions: [
    'partitions',
    20,
    async ({ call }, serial) => {
      const name = `${TOPIC}-${serial}`
      await call('CreateTopics', {
        topics: [{ name, numPartitions: 100, replicationFactor: 1 }],
        timeoutMs: 60_000,
      })
      const topicData = [
        { name, partitionData: PARTITIONS.map((index) => ({ index, records: recordsOf() })) },
      ]
      return call('Produce', { acks: -1, timeoutMs: 60_000, topicData }, 12)
    },
  ],
  segments: [
    'segments',
    3000,
    async ({ call }, serial) => {
      const configs = [{ name: 'segment.bytes', value: '1024' }]
      if (serial === 0)
        await call('IncrementalAlterConfigs', {
          resources: [{ resourceType: 2, resourceName: TOPIC, configs }],
        })
      return produce(call, [TOPIC], recordsOf(800))
    },
  ],
  'aborted transactions': [
    'segments',
    6000,
    async (world) => {
      const transactionalId = idOf(0)
      world.producer ??= await world.call('InitProducerId', { transactionalId, transactionTimeoutMs: 60_000 })
      const { producerId, producerEpoch } = world.producer
      const records = recordsOf(5, { attributes: 0x10, producerId, producerEpoch, sequence: 0 })
      await produce(world.call, [TOPIC], records, { transactionalId })
      world.producer = await world.call('EndTxn', { transactionalId, producerId, producerEpoch })
      return world.producer
    },
  ],
  leases: [
    'state',
    200,
    ({ client }) => Promise.all(times(25, () => client.keys().lease({ ttlMs: 600_000 }))).then(() => {}),
  ],
  configs: [
    'configs',
    100,
    ({ call }, serial) => {
      const configs = [
        { name: 'consumer.session.timeout.ms', value: '50000' },
        { name: 'consumer.heartbeat.interval.ms', value: '5000' },
      ]
      const resources = times(100, (index) => ({
        resourceType: 32,
        resourceName: idOf(serial * 100 + index),
        configs,
      }))
      return call('IncrementalAlterConfigs', { resources })
    },
  ],
  'waiting fetches': [
    'requests',
    WAITING_COUNT,
    (world, serial) => {
      const topics = [{ topic: WIDE, partitions: PARTITIONS.map((partition) => ({ partition })) }]
      return leaveWaiting(world, serial, 'Fetch', 11, {
        topics,
        minBytes: 1,
        maxWaitMs: 600_000,
        sessionEpoch: -1,
      })
    },
  ],
  'waiting share fetches': [
    'requests',
    WAITING_COUNT,
    async (world, serial) => {
      const { call, wideId } = world
      const fieldsOf = (index) => ({ ...member(index), groupId: idOf(0) })
      if (serial === 0) {
        await call('ShareGroupHeartbeat', { ...fieldsOf(0), subscribedTopicNames: [WIDE] })
        for (let index = 0; index < WAITING_COUNT; index++) await shareFetch(call, fieldsOf(index), wideId)
      }
      const wait = { shareSessionEpoch: 1, maxRecords: 1, minBytes: 1, maxBytes: 1000, maxWaitMs: 600_000 }
      await leaveWaiting(world, serial, 'ShareFetch', 1, { ...fieldsOf(serial), ...wait })
    },
  ],
  'offset commits in flight': [
    'requests',
    WAITING_COUNT,
    async (world, serial) => {
      const body = { groupId: idOf(0), topics: offsetsOf({ name: WIDE }) }
      if (serial === 0) await world.call('OffsetCommit', body, 8)
      world.stallDisk()
      await leaveWaiting(world, serial, 'OffsetCommit', 8, body)
    },
    STALLING,
  ],
  'produce requests in flight': [
    'requests',
    WAITING_COUNT,
    async (world, serial) => {
      const topicData = [
        { name: WIDE, partitionData: PARTITIONS.map((index) => ({ index, records: recordsOf() })) },
      ]
      const body = { acks: -1, timeoutMs: 600_000, topicData }
      if (serial === 0) await world.call('Produce', body, 12)
      world.stallDisk()
      await leaveWaiting(world, serial, 'Produce', 12, body)
    },
    STALLING,
  ],
}

it.runIf(process.platform === 'linux').each(Object.keys(KINDS))(
  'estimates the memory of %s',
  async (kind) => {
    const [budget, stepCount, step, settings] = KINDS[kind]
    const heapFile = join(temporaryDirectory('heap'), 'bytes')
    const probe = join(import.meta.dirname, 'heap-probe.mjs')
    const host = await startSmallBroker(
      {
        'log.tail.cache.bytes': '0',
        'offsets.topic.num.partitions': '1',
        'transaction.state.log.num.partitions': '1',
        'group.consumer.session.timeout.ms': '60000',
        'group.share.session.timeout.ms': '60000',
        ...settings,
      },
      [`HEAP_FILE=${heapFile}`, `NODE_OPTIONS=--max-old-space-size=1024 --expose-gc --import=${probe}`],
    )
    const { broker } = host
    const wide = { name: WIDE, numPartitions: PARTITIONS.length, replicationFactor: 1 }
    const wideId = (await host.admin('CreateTopics', { topics: [wide], timeoutMs: 60_000 })).topics[0].topicId
    const client = new Client({ bootstrap: broker.bootstrap, sasl: saslOf('admin') })
    onTestFinished(() => client.close())
    const stallDisk = () => writeFileSync(`${heapFile}.stall`, '')
    const world = {
      host,
      client,
      stallDisk,
      call: await host.connect('tenant'),
      topicId: host.topicId,
      wideId,
    }
    const measure = async () => {
      // The ledger measures at most once a second.
      await pause(1500)
      const estimate = await host.budgetBytes(budget)
      rmSync(heapFile, { force: true })
      process.kill(broker.pid, 'SIGUSR2')
      await expect.poll(() => existsSync(heapFile), { timeout: 60_000 }).toBe(true)
      return { estimate, heap: Number(readFileSync(heapFile, 'utf8')) }
    }
    const take = async (first, end) => {
      for (let serial = first; serial < end; serial++) expect(errorsOf(await step(world, serial))).toEqual([])
    }
    // The first steps also compile code.
    await take(0, stepCount / 4)
    const before = await measure()
    await take(stepCount / 4, stepCount)
    const after = await measure()
    const [estimate, heap] = ['estimate', 'heap'].map((key) =>
      Math.round((after[key] - before[key]) / (stepCount * 0.75)),
    )
    const message = `${kind}: estimated ${estimate} bytes per step, measured ${heap}`
    console.log(message)
    expect(estimate / heap, message).toBeGreaterThan(1 / 1.5)
    expect(estimate / heap, message).toBeLessThan(1.5)
  },
  300_000,
)
