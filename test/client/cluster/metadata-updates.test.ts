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
