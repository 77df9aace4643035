/** No request of a restricted user stalls a broker or fills its heap (docs/reference/limits.md). */
import { describe, expect, it } from 'vitest'
import { errorsOf, produce, produceBody, recordsOf } from '../broker/authorization/support.ts'
import { seedFromEnv } from '../support/seed.ts'
import { PREFIX, TOPIC } from './oversized-requests.ts'
import { frameOf, sendOversizedRequests, startSmallBroker } from './small-heap.ts'

const seed = seedFromEnv('oversized requests')
const times = (length, make) => Array.from({ length }, (_, index) => make(index))
const long = (serial, length) => `${PREFIX}${serial}-`.padEnd(length, '€')

describe.runIf(process.platform === 'linux')('A broker with a heap of 256 MB', () => {
  it.each(['nobody', 'tenant'])(
    'handles oversized fields of every API from %s at linear cost',
    (user) => sendOversizedRequests(seed, user, 'one version'),
    300_000,
  )

  const member = (serial) => ({ groupId: `${PREFIX}${serial}`, memberId: 'm', memberEpoch: 0 })
  const names = (serial) => times(700, (index) => `${PREFIX}${serial}-${index}-`.padEnd(249, 'x'))
  /** Each would take over 256 MB if all of its 3,000 requests were accepted. */
  const FLOODS = {
    'classic members': [
      'GROUP_MAX_SIZE_REACHED',
      (call, serial) => {
        const protocols = times(60, (index) => ({ name: long(index, 4000), metadata: new Uint8Array(1000) }))
        const timeouts = { sessionTimeoutMs: 1_800_000, rebalanceTimeoutMs: 1 }
        return call(
          'JoinGroup',
          { groupId: `${PREFIX}${serial}`, protocolType: 'other', protocols, ...timeouts },
          3,
        )
      },
    ],
    'consumer members': [
      'GROUP_MAX_SIZE_REACHED',
      (call, serial) =>
        call('ConsumerGroupHeartbeat', {
          ...member(serial),
          rebalanceTimeoutMs: 1000,
          topicPartitions: [],
          subscribedTopicNames: names(serial),
        }),
    ],
    'share members': [
      'GROUP_MAX_SIZE_REACHED',
      (call, serial) =>
        call('ShareGroupHeartbeat', { ...member(serial), subscribedTopicNames: names(serial) }),
    ],
    'share sessions': [
      'SHARE_SESSION_LIMIT_REACHED',
      (call, serial, topicId) =>
        call('ShareFetch', {
          ...member(serial),
          topics: [{ topicId, partitions: times(10_000, (index) => ({ partitionIndex: index + 1 })) }],
        }),
    ],
    offsets: [
      'INVALID_COMMIT_OFFSET_SIZE',
      (call, serial, topicId) =>
        call('OffsetCommit', {
          groupId: long(serial, 10_000),
          topics: [{ topicId, partitions: [{ committedMetadata: long(serial, 4096) }] }],
        }),
    ],
    'transactional IDs': [
      'POLICY_VIOLATION',
      (call, serial) =>
        call('InitProducerId', {
          transactionalId: `${PREFIX}${serial}`.padEnd(16_000, 'x'),
          transactionTimeoutMs: 1000,
        }),
    ],
    'group configs': [
      'POLICY_VIOLATION',
      (call, serial) => {
        const configs = [{ name: 'consumer.session.timeout.ms', value: '50000'.padEnd(4096) }]
        const resources = times(100, (index) => ({
          resourceType: 32,
          resourceName: long(`${serial}-${index}`, 1000),
          configs,
        }))
        return call('IncrementalAlterConfigs', { resources })
      },
    ],
    partitions: [
      'POLICY_VIOLATION',
      (call, serial) =>
        call('CreateTopics', {
          topics: [{ name: `${TOPIC}${serial}`, numPartitions: 1200, replicationFactor: 1 }],
          timeoutMs: 60_000,
        }),
    ],
    'memory topics': [
      'POLICY_VIOLATION',
      async (call, serial) => {
        const topic = { name: `${TOPIC}-memory`, numPartitions: 1, replicationFactor: 1 }
        if (serial === 0)
          await call('CreateTopics', {
            topics: [{ ...topic, configs: [{ name: 'durability', value: 'memory' }] }],
            timeoutMs: 60_000,
          })
        return produce(call, [topic.name], recordsOf(900_000))
      },
    ],
  }

  it.each(Object.keys(FLOODS))('stops a flood of %s, and serves another user', async (kind) => {
    const [error, send] = FLOODS[kind]
    const host = await startSmallBroker()
    const tenant = await host.connect('tenant')
    let serial = 0
    while (!errorsOf(await send(tenant, serial, host.topicId)).includes(error))
      expect(++serial).toBeLessThan(3000)
    expect(serial).toBeGreaterThan(0)
    await host.expectOtherServed()
    host.expectHealthy()
  })

  it('withstands one user who fills its shares of several budgets at once', async () => {
    const host = await startSmallBroker()
    const tenant = await host.connect('tenant')
    const name = `${TOPIC}-wide`
    await tenant('CreateTopics', {
      topics: [{ name, numPartitions: 100, replicationFactor: 1 }],
      timeoutMs: 60_000,
    })
    const addProducer = (call, producerId) => {
      const records = recordsOf(5, { producerId, producerEpoch: 0, sequence: 0 })
      const topicData = [{ name, partitionData: times(100, (index) => ({ index, records })) }]
      return call('Produce', { acks: 1, timeoutMs: 60_000, topicData }, 12)
    }
    const floods = [
      ['POLICY_VIOLATION', addProducer],
      FLOODS.partitions,
      FLOODS['group configs'],
      FLOODS.offsets,
    ]
    for (const [error, send] of floods)
      for (let serial = 0; !errorsOf(await send(tenant, serial, host.topicId)).includes(error);)
        expect(++serial).toBeLessThan(3000)
    await host.expectOtherServed()
    host.expectHealthy()
  }, 300_000)

  const fetchOf = (fields) => ({
    topics: [{ topic: TOPIC, partitions: [{ partitionMaxBytes: 1e7 }] }],
    ...fields,
  })

  it('takes large writes of another user while some wait behind long polls', async () => {
    const host = await startSmallBroker({ 'queued.max.request.bytes': '2000000' })
    for (let index = 0; index < 2; index++) {
      const { raw } = await host.connect('nobody')
      raw.send(frameOf('Fetch', 12, { minBytes: 1, maxWaitMs: 2 ** 30 }))
      raw.send(frameOf('Produce', 12, produceBody([TOPIC], recordsOf(1_500_000))))
    }
    const other = await host.connect('other')
    for (let index = 0; index < 20; index++)
      expect(errorsOf(await produce(other, ['other-topic'], recordsOf(900_000)))).toEqual([])
  })

  it('holds few responses for 200 connections that read none', async () => {
    const host = await startSmallBroker({ 'log.tail.cache.bytes': '0' })
    for (let index = 0; index < 10; index++) await produce(host.admin, [TOPIC], recordsOf(900_000))
    const stalled = await Promise.all(times(200, () => host.connect('tenant')))
    for (const { raw } of stalled) {
      raw.connection.pause()
      raw.send(frameOf('Fetch', 12, fetchOf({ maxWaitMs: 60_000 })))
    }
    for (let index = 0; index < 100; index++) await host.expectOtherServed()
    host.expectHealthy(400)
  })

  it('serves another user between the pipelined requests of one', async () => {
    const host = await startSmallBroker()
    const { raw } = await host.connect('tenant')
    await host.admin('CreateTopics', {
      topics: [{ name: `${TOPIC}-wide`, numPartitions: 500, replicationFactor: 1 }],
      timeoutMs: 60_000,
    })
    const frame = frameOf('Metadata', 12, { topics: null })
    for (let index = 0; index < 900; index++) raw.send(frame)
    await raw.receive()
    await host.expectOtherServed()
    expect(raw.unreadCount).toBeLessThan(800)
  })
})
