import { describe, expect, it } from 'vitest'
import { Client } from '../../../src/client/client.ts'
import { NetworkError, silentLogger } from '../../../src/env/index.ts'
import { CERTIFICATE_UNUSABLE } from '../../../src/env/tls.ts'
import { apiList } from '../../../src/protocol/apis.ts'
import { errorCode } from '../../../src/protocol/errors.ts'
import { batchesOf, metadata, produced, ScriptedBroker } from '../scripted-broker.ts'

const MINUTE_MS = 60_000
const RECORD = { topic: 't', value: 'a' }

async function start(rules = {}, partitionCount = 1) {
  const broker = new ScriptedBroker({ Produce: (request) => produced(request), ...rules }, partitionCount)
  await broker.listen()
  return broker
}

const dropConnections = (broker) => broker.connections.forEach((connection) => connection.close('dropped'))

describe('an idle client', () => {
  it('updates its metadata, and stops when it has been unused for ten minutes', async () => {
    const broker = await start()
    await broker.settled(broker.client({ metadataMaxAgeMs: MINUTE_MS }).connect())
    await broker.pass(3.5 * MINUTE_MS)
    expect(broker.requestsOf('Metadata')).toHaveLength(1 + 3)
    await broker.pass(60 * MINUTE_MS)
    expect(broker.requestsOf('Metadata')).toHaveLength(1 + 9)
  })

  it('does not reconnect for an update', async () => {
    const broker = await start()
    await broker.settled(broker.client().connect())
    dropConnections(broker)
    await broker.pass(20 * MINUTE_MS)
    expect(broker.connections).toHaveLength(1)
  })
})

describe('the ID of the cluster', () => {
  it.each([
    ['a', null],
    ['a', ''],
    [null, 'a'],
    ['redpanda.initializing', 'redpanda.0b7e'],
  ])('is no mismatch if it is missing: %o, then %o', async (first, second) => {
    let clusterId = first
    const broker = await start({ Metadata: (request) => ({ ...metadata(request, 1), clusterId }) })
    const producer = broker.client().producer()
    await broker.settled(producer.send(RECORD))
    clusterId = second
    dropConnections(broker)
    await broker.settled(producer.send(RECORD))
    expect(broker.requestsOf('InitProducerId')).toHaveLength(1)
    expect(broker.warnings).toEqual([])
  })

  it('can change behind a proxy that keeps the connection, with the same topic ID and lower epochs', async () => {
    let [clusterId, leaderEpoch, partitionCount, producerId] = ['a', 9, 2, 7]
    const broker = await start({
      InitProducerId: () => ({ errorCode: 0, producerId, producerEpoch: 0 }),
      Metadata: (request) => {
        const response = metadata(request, partitionCount)
        for (const { partitions } of response.topics)
          for (const one of partitions) one.leaderEpoch = leaderEpoch
        return { ...response, clusterId }
      },
    })
    const client = broker.client({ metadataMaxAgeMs: 5000 })
    const producer = client.producer()
    await broker.settled(producer.send({ ...RECORD, partition: 0 }))
    ;[clusterId, leaderEpoch, partitionCount, producerId] = ['b', 0, 1, 8]
    await broker.pass(10_000)
    await broker.settled(producer.send({ ...RECORD, partition: 0 }))
    expect(broker.requestsOf('Produce').flatMap(batchesOf)).toMatchObject([
      { producerId: 7, baseSequence: 0 },
      { producerId: 8, baseSequence: 0 },
    ])
    await expect(broker.settled(producer.send({ ...RECORD, partition: 1 }))).rejects.toThrow(
      'partitions 0 to 0',
    )
    expect(broker.warnings).toEqual(['client.cluster_changed'])
  })
})

describe('a connection that fails in TLS', () => {
  /** @param failure - Gets the URL of each new connection, and may throw. */
  function connect(broker, failure, options = {}) {
    const { clock, random } = broker.simulation.env('client')
    const network = { connect: async (url, limits) => (failure(url), broker.network.connect(url, limits)) }
    return new Client(
      { clock, random, network, logger: silentLogger },
      { bootstrap: 'in-process://scripted', ...options },
    )
  }

  it('fails no send if it is to the address of a former broker, which the client then forgets', async () => {
    let others = [{ nodeId: 2, host: 'former', port: 1 }]
    const broker = await start({
      Metadata: (request) => {
        const response = metadata(request, 1)
        return { ...response, brokers: [...response.brokers, ...others] }
      },
    })
    let strangerCount = 0
    const failure = (url) => {
      if (url === 'in-process://former')
        throw new NetworkError('NETWORK_TLS_FAILED', `stranger ${++strangerCount}`)
    }
    const producer = connect(broker, failure, { metadataMaxAgeMs: 1000 }).producer()
    await broker.settled(producer.send(RECORD))
    others = []
    await broker.pass(5000)
    broker.rules.ApiVersions = () => 'close'
    dropConnections(broker)
    strangerCount = 0
    const sending = producer.send(RECORD).catch((error) => error)
    await broker.pass(10_000)
    delete broker.rules.ApiVersions
    expect(await broker.settled(sending)).toMatchObject({ offset: 0 })
    expect(strangerCount).toBe(1)
  })

  it('fails no send if getCertificate returned a certificate with the wrong key', async () => {
    const broker = await start()
    let isMismatched = false
    const failure = () => {
      if (isMismatched)
        throw new NetworkError('NETWORK_TLS_FAILED', `Cannot connect: ${CERTIFICATE_UNUSABLE}`)
    }
    const getCertificate = () => ({ cert: 'certificate', key: 'key' })
    const producer = connect(broker, failure, { tls: true, getCertificate }).producer()
    await broker.settled(producer.send(RECORD))
    isMismatched = true
    dropConnections(broker)
    const sending = producer.send(RECORD).catch((error) => error)
    await broker.pass(2000)
    isMismatched = false
    expect(await broker.settled(sending)).toMatchObject({ offset: 0 })
  })
})

it('reconnects when a proxy responds with REBOOTSTRAP_REQUIRED', async () => {
  const broker = await start()
  const client = broker.client()
  await broker.settled(client.connect())
  broker.rules.Metadata = (request, { connection }) => ({
    ...metadata(request, 1),
    errorCode: connection === broker.connections[0] ? errorCode('REBOOTSTRAP_REQUIRED') : 0,
  })
  expect(await broker.settled(client.producer().send(RECORD), 1000)).toMatchObject({ offset: 0 })
})

describe('after REBOOTSTRAP_REQUIRED', () => {
  /** The bootstrap address first lists the brokers `old1` and `old2`, and after `move` only itself. */
  async function startProxy(newClusterId) {
    const askedAfter = []
    let hasMoved = false
    const old = ['old1', 'old2'].map((host, index) => ({ nodeId: index + 1, host, port: 1 }))
    const broker = await start({
      Metadata: (request, { name }) => {
        const response = metadata(request, 1)
        if (!hasMoved) return { ...response, brokers: old }
        const isFirst = askedAfter.push(name) === 1
        if (isFirst) return { ...response, topics: [], errorCode: errorCode('REBOOTSTRAP_REQUIRED') }
        return name === 'scripted' ? { ...response, clusterId: newClusterId } : { ...response, brokers: old }
      },
    })
    for (const { host } of old) await broker.listen(host)
    const producer = broker.client().producer()
    await broker.settled(producer.send(RECORD))
    hasMoved = true
    return { broker, producer, askedAfter }
  }

  it.each([
    ['cluster', []],
    ['another', ['client.cluster_changed']],
  ])('the client asks its bootstrap address and no listed broker, and finds %s', async (id, warnings) => {
    const { broker, producer, askedAfter } = await startProxy(id)
    await broker.settled(producer.send({ ...RECORD, topic: 'u' }), 900)
    await broker.pass(5_000)
    expect(new Set(askedAfter.slice(1))).toEqual(new Set(['scripted']))
    expect(broker.warnings).toEqual(warnings)
  })
})

describe('Metadata requests', () => {
  const names = (length) => Array.from({ length }, (_, n) => `tenant-${n}`)

  it("look up a consumer's topics together", async () => {
    const broker = await start({ Fetch: () => 'silence' })
    await broker.settled(
      broker
        .client()
        .consumer({ topics: names(200), from: 0 })
        .ready(),
    )
    expect(broker.requestsOf('Metadata').length).toBeLessThan(5)
  })

  it('name only the new topic at a first send, and all topics once they are old', async () => {
    const broker = await start()
    const producer = broker.client().producer()
    for (const topic of names(50)) await broker.settled(producer.send({ topic, value: 'a' }))
    expect(broker.requestsOf('Metadata').flatMap(({ topics }) => topics)).toHaveLength(50)
    await broker.pass(30_000)
    await broker.settled(producer.send(RECORD))
    expect(broker.requestsOf('Metadata').flatMap(({ topics }) => topics)).toHaveLength(50 + 51)
  })

  it.each([
    [
      'sends to partitions without a leader',
      (client, partition) => client.producer().send({ ...RECORD, partition }),
    ],
    [
      'consumers of partitions without a leader',
      (client) =>
        client
          .consumer({ topics: ['t'], from: 0 })
          .records()
          .next(),
    ],
    ['lookups of missing topics', (client, n) => client.consumer({ topics: [`missing-${n}`] }).ready()],
  ])('are at most 20 a second for 50 %s', async (_, begin) => {
    const broker = await start({
      Metadata: (request) => {
        const response = metadata(request, 50)
        for (const topic of response.topics) {
          for (const one of topic.partitions) one.leaderId = -1
          if (topic.name !== 't') topic.errorCode = errorCode('UNKNOWN_TOPIC_OR_PARTITION')
        }
        return response
      },
    })
    const client = broker.client()
    for (let n = 0; n < 50; n++) begin(client, n).catch(() => undefined)
    await broker.pass(2_000)
    expect(broker.requestsOf('Metadata').length).toSatisfy((count) => count > 5 && count <= 45)
  })
})

describe('a server that closes the connection at a version of ApiVersions', () => {
  const apiKeys = apiList.map(({ key, versions }) => ({
    apiKey: key,
    minVersion: versions.first,
    maxVersion: versions.last,
  }))
  const versionsOf = (broker) =>
    broker.requests.filter(({ api }) => api === 'ApiVersions').map(({ version }) => version)

  it.each([
    [4, [4, 3]],
    [3, [4, 3, 0]],
  ])('is asked in a version below %i', async (limit, expected) => {
    const broker = await start({
      ApiVersions: (_, { version }) => (version >= limit ? 'close' : { errorCode: 0, apiKeys }),
    })
    await broker.settled(broker.client({ bootstrapTimeoutMs: 0 }).producer().send(RECORD))
    expect(versionsOf(broker)).toEqual(expected)
  })

  it('is asked in the latest version again if it accepted that before', async () => {
    const broker = await start({
      ApiVersions: (_, { index }) => (index === 1 || index === 2 ? 'close' : { errorCode: 0, apiKeys }),
    })
    const producer = broker.client().producer()
    await broker.settled(producer.send(RECORD))
    dropConnections(broker)
    await broker.settled(producer.send(RECORD))
    expect(versionsOf(broker)).toEqual([4, 4, 4, 4])
  })
})

describe('a topic that is recreated with fewer partitions', () => {
  const NEW_ID = 'TmV3VG9waWNJZDAwMDAwMA'
  const withId = (request, count, topicId) => {
    const response = metadata(request, count)
    return { ...response, topics: response.topics.map((topic) => ({ ...topic, topicId })) }
  }

  /** @param isSmall - Whether a Metadata request, counted from the change, gets the new topic. */
  async function sendToLastPartition(isSmall) {
    const broker = await start({}, 4)
    const producer = broker.client().producer()
    await broker.settled(producer.send({ ...RECORD, partition: 3 }))
    let count = 0
    broker.rules.Metadata = (request) =>
      isSmall(count++) ? withId(request, 2, NEW_ID) : metadata(request, 4)
    broker.rules.Produce = (request) => produced(request, count === 0 ? 'UNKNOWN_TOPIC_ID' : 'NONE')
    return broker.settled(producer.send({ ...RECORD, partition: 3 }), 5000)
  }

  it('fails the batches of a lost partition within seconds', async () => {
    await expect(sendToLastPartition(() => true)).rejects.toMatchObject({
      code: 'UNKNOWN_TOPIC_OR_PARTITION',
      retriable: true,
      partition: 3,
    })
  })

  it('does not fail them on the word of a broker that lags behind', async () => {
    expect(await sendToLastPartition((count) => count < 2)).toMatchObject({ partition: 3 })
  })
})

it('logs an outage with one warning for each cause, reminders with a count, and its end', async () => {
  const broker = await start()
  const lines = []
  const log = (_, fields) => lines.push(fields)
  const { clock, random } = broker.simulation.env('client')
  const ports = { clock, random, network: broker.network, logger: { ...silentLogger, warn: log, info: log } }
  const producer = new Client(ports, { bootstrap: 'in-process://scripted' }).producer()
  await broker.settled(producer.send(RECORD))
  for (const round of [1, 2]) {
    broker.rules.ApiVersions = () => 'close'
    dropConnections(broker)
    await broker.pass(100)
    const sending = producer.send(RECORD)
    await broker.pass(70_000)
    delete broker.rules.ApiVersions
    await broker.settled(sending)
    await broker.pass(5000)
    const logged = lines.splice(0)
    expect(
      logged.map(({ event }) => event),
      `outage ${round}`,
    ).toEqual([
      'client.leader_unreachable',
      'client.metadata_failed',
      'client.produce_retry',
      'client.outage_continues',
      'client.outage_continues',
      'client.outage_ended',
    ])
    const counts = logged.slice(3).map(({ failures }) => failures)
    expect(counts).toEqual([...new Set(counts)].sort((a, b) => a - b))
    expect(counts[0]).toBeGreaterThan(20)
  }
})
