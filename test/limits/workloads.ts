/**
 * Large but ordinary work of one application, which a broker with default settings must accept. It uses only Kafka's protocol, so
 * it also runs on Kafka. The sizes are those for a heap of 1 GiB; `scale` reduces them for a smaller one.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { expect, onTestFinished } from 'vitest'
import { nodeEnv } from '../../src/env/node/index.ts'
import { apis } from '../../src/protocol/apis.ts'
import { acl, AUTHORIZER, errorsOf, logIn, recordsOf, saslSettings } from '../broker/authorization/support.ts'
import { forVersion } from '../compat/differential/wire.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { RawClient } from '../support/raw-client.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const times = (length, make) => Array.from({ length }, (_, index) => make(index))
const TIMEOUT_MS = 600_000
const BOUNDS = { timeoutMs: 60_000, messageBytesMax: 2 ** 27, sendHighWaterBytes: 2 ** 20 }

/** @param user - Null: no login. @returns `call(api, body, version)`. */
export async function connect(bootstrap, user) {
  const raw = new RawClient(await nodeEnv().network.connect(`tcp://${bootstrap}`, BOUNDS))
  onTestFinished(() => raw.close())
  if (user !== null) return logIn(raw, { user })
  return (api, body, version) => raw.call(api, version, forVersion(apis[api].request.shape, version, body))
}

/** A broker with default settings. With ACLs, the user `app` has rights on the prefix `app-` and may describe the cluster. */
export async function startDefaultBroker(hasAcls, heapMiB) {
  const broker = await BrokerProcess.forTest({
    directory: temporaryDirectory('workloads'),
    prefix: ['env', `NODE_OPTIONS=--max-old-space-size=${heapMiB}`],
    settings: hasAcls ? { ...AUTHORIZER, ...saslSettings(['app']) } : {},
  })
  if (hasAcls) {
    const admin = await connect(broker.bootstrap, 'admin')
    const grants = [
      ...['TOPIC', 'GROUP', 'TRANSACTIONAL_ID'].map((type) => `ALL ${type} app-*`),
      'DESCRIBE CLUSTER',
    ]
    expect(
      errorsOf(await admin('CreateAcls', { creations: grants.map((text) => acl('app', text)) })),
    ).toEqual([])
  }
  return broker
}

export async function runOnMillrace(name, hasAcls, scale) {
  const broker = await startDefaultBroker(hasAcls, 1024 * scale)
  await WORKLOADS[name](() => connect(broker.bootstrap, hasAcls ? 'app' : null), scale)
  expect(broker.log.filter((line) => /limit_reached|too_many/.test(line))).toEqual([])
}

const expectOk = (response) => expect([...new Set(errorsOf(response))]).toEqual([])

/** For the first request to a new topic or coordinator. */
const untilOk = (send) =>
  expect
    .poll(async () => [...new Set(errorsOf(await send()))], { timeout: TIMEOUT_MS, interval: 250 })
    .toEqual([])

const listOffsets = (call, name, count) => {
  const partitions = times(count, (partitionIndex) => ({ partitionIndex, timestamp: -1 }))
  return call('ListOffsets', { replicaId: -1, topics: [{ name, partitions }] }, 7)
}

async function createTopic(call, name, numPartitions) {
  const topics = [{ name, numPartitions, replicationFactor: 1 }]
  expectOk(await call('CreateTopics', { topics, timeoutMs: TIMEOUT_MS }, 7))
  await untilOk(() => listOffsets(call, name, numPartitions))
}

function commit(call, groupId, name, count = 1) {
  const partitions = times(count, (partitionIndex) => ({ partitionIndex, committedOffset: 1 }))
  return call('OffsetCommit', { groupId, topics: [{ name, partitions }] }, 8)
}

async function loadCoordinators(call) {
  await untilOk(() => call('FindCoordinator', { key: 'app-first', keyType: 0 }, 3))
  // ListGroups succeeds also before the broker has begun to load.
  await pause(1000)
  await untilOk(() => call('ListGroups', {}, 4))
}

/** Runs `count` steps over 25 connections. */
function inParallel(open, count, step) {
  let next = 0
  return Promise.all(
    times(25, async () => {
      const call = await open()
      while (next < count) await step(call, next++)
    }),
  )
}

function produceToAll(call, name, count, records) {
  const topicData = [{ name, partitionData: times(count, (index) => ({ index, records })) }]
  return call('Produce', { acks: -1, timeoutMs: TIMEOUT_MS, topicData }, 9)
}

function fetchAll(call, topic, count, maxWaitMs) {
  const topics = [{ topic, partitions: times(count, (partition) => ({ partition, partitionMaxBytes: 1e6 })) }]
  return call('Fetch', { maxWaitMs, minBytes: 1, maxBytes: 5e7, sessionEpoch: -1, topics }, 12)
}

export const WORKLOADS = {
  async '4,500 short-lived idempotent producers on 100 partitions'(open, scale) {
    const call = await open()
    await createTopic(call, 'app-clicks', 100)
    await loadCoordinators(call)
    await inParallel(open, 4500 * scale, async (send) => {
      let producerId
      await untilOk(async () => {
        const response = await send(
          'InitProducerId',
          { transactionalId: null, transactionTimeoutMs: 60_000 },
          1,
        )
        producerId = response.producerId
        return response
      })
      expectOk(
        await produceToAll(
          send,
          'app-clicks',
          100,
          recordsOf(5, { producerId, producerEpoch: 0, sequence: 0 }),
        ),
      )
    })
    // The budgets are measured at most once a second.
    await pause(1000)
    expectOk(await commit(call, 'app-billing', 'app-clicks', 100))
    const timeouts = { sessionTimeoutMs: 30_000, rebalanceTimeoutMs: 30_000 }
    const protocols = [{ name: 'range', metadata: new Uint8Array(10) }]
    expectOk(
      await call('JoinGroup', { groupId: 'app-shipping', protocolType: 'app', protocols, ...timeouts }, 3),
    )
  },

  async '2,000 consumers that wait on 200 partitions'(open, scale) {
    const call = await open()
    await createTopic(call, 'app-prices', 200)
    await loadCoordinators(call)
    const consumers = []
    while (consumers.length < 2000 * scale) consumers.push(...(await Promise.all(times(50, open))))
    const served = Promise.all(
      consumers.map(async (consumer) => {
        for (;;) {
          const response = await fetchAll(consumer, 'app-prices', 200, 120_000)
          expectOk(response)
          if (response.responses[0].partitions[0].records.length > 0) return
        }
      }),
    )
    const writing = async () => {
      // Nothing tells a client that its fetch has begun to wait.
      await pause(20_000 * scale)
      expectOk(await commit(call, 'app-billing', 'app-prices', 200))
      expectOk(await produceToAll(call, 'app-prices', 1, recordsOf()))
    }
    await Promise.all([served, writing()])
  },

  async 'a group for each of 40,000 visitors'(open, scale) {
    const call = await open()
    await createTopic(call, 'app-prices', 1)
    await loadCoordinators(call)
    // On a small heap, too, more than the 10,000 that were once the limit.
    await inParallel(open, Math.max(10_500, 40_000 * scale), async (visitor, index) =>
      expectOk(await commit(visitor, `app-page-${index}`, 'app-prices')),
    )
  },

  async '10,000 partitions in one request, and a monitor that describes everything'(
    open,
    scale,
    isKafka = false,
  ) {
    const [call, count] = [await open(), 10_000 * scale]
    // Kafka's controller writes at most 10,000 records for one request, and the topic itself takes one.
    await createTopic(call, 'app-wide', isKafka ? 1000 : count)
    if (isKafka) {
      const topics = [{ name: 'app-wide', count, assignments: null }]
      expectOk(await call('CreatePartitions', { topics, timeoutMs: TIMEOUT_MS }, 3))
      await untilOk(() => listOffsets(call, 'app-wide', count))
    }
    await loadCoordinators(call)
    expectOk(await produceToAll(call, 'app-wide', count, recordsOf()))
    expectOk(await fetchAll(call, 'app-wide', count, 500))
    expectOk(await commit(call, 'app-all', 'app-wide', count))
    await inParallel(open, 2000 * scale, async (send, index) =>
      expectOk(await commit(send, `app-${index}`, 'app-wide', 20)),
    )

    const ids = (await call('ListGroups', {}, 4)).groups.map(({ groupId }) => groupId)
    expect(ids).toHaveLength(2000 * scale + 1)
    const requests = [
      ['Metadata', { topics: null }, 12],
      [
        'DescribeConfigs',
        { resources: [{ resourceType: 2, resourceName: 'app-wide', configurationKeys: null }] },
        4,
      ],
      ['DescribeLogDirs', { topics: null }, 4],
      ['DescribeGroups', { groups: ids }, 5],
      ['OffsetFetch', { groups: ids.map((groupId) => ({ groupId, topics: null })) }, 8],
      [
        'DescribeProducers',
        { topics: [{ name: 'app-wide', partitionIndexes: times(count, (index) => index) }] },
        0,
      ],
    ]
    await Promise.all([
      listOffsets(call, 'app-wide', count).then(expectOk),
      ...requests.map(async (request) => expectOk(await (await open())(...request))),
    ])
  },
}
