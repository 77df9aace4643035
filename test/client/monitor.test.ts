/** Events, statistics and warnings. */
import { expect, it } from 'vitest'
import { SimCluster } from '../../src/sim/sim-cluster.ts'
import { produced, ScriptedBroker } from './scripted-broker.ts'

it('reports a lost connection and the retry, whatever another listener throws', async () => {
  const broker = new ScriptedBroker({
    Produce: (request, { index }) =>
      index === 0 ? 'close' : produced(request, index === 1 ? 'NONE' : 'INVALID_RECORD'),
  })
  await broker.listen()
  const client = broker.client()
  const events = []
  client.on('retry', () => Promise.reject(new Error('listener')))
  for (const name of ['connect', 'disconnect', 'retry'])
    client.on(name, (event) => events.push({ name, ...event }))
  client.on('connect', () => events.push('removed'))()
  const producer = client.producer()
  await broker.settled(
    producer.sendAll([
      { topic: 't', value: null },
      { topic: 't', value: null },
    ]),
  )
  await expect(broker.settled(producer.send({ topic: 't', value: null }))).rejects.toMatchObject({
    topic: 't',
    partition: 0,
  })
  expect(events).toMatchObject([
    { name: 'connect', address: 'in-process://scripted' },
    { name: 'retry', operation: 'produce', attempt: 1, error: { code: 'CLIENT_DISCONNECTED' } },
    { name: 'disconnect' },
    { name: 'connect' },
  ])
  expect(broker.warnings).toContain('client.event_listener_failed')
  expect(client.stats()).toMatchObject({
    connections: { open: 1, opened: 2 },
    retries: 1,
    producer: { records: 2, batches: 1, failedRecords: 1, bufferedBytes: 0 },
  })
  await broker.settled(client.close())
  await broker.pass(10)
  expect(client.stats().connections.open).toBe(0)
  expect(() => client.on('connected', () => undefined)).toThrow("'connect'")
})

it('reports a failed connection attempt', async () => {
  const broker = new ScriptedBroker()
  const client = broker.client({ bootstrapTimeoutMs: 0 })
  const codes = []
  client.on('connectError', ({ error }) => codes.push(error.code))
  await expect(broker.settled(client.connect())).rejects.toThrow()
  expect(codes).toEqual(['CLIENT_CANNOT_CONNECT'])
  expect(client.stats().connections).toEqual({ open: 0, opened: 0, failed: 1 })
})

it('reports rebalances, and the lag of assigned partitions', async () => {
  const cluster = new SimCluster({ brokers: 1 })
  await cluster.begun()
  const client = cluster.client('app')
  const place = { topic: 't', partition: 0 }
  const events = []
  client.on('rebalance', (event) => events.push(event))
  await cluster.run(client.producer().sendAll(Array(3).fill({ ...place, value: null })))
  const consumer = client.consumer({ group: 'g', topics: ['t'], from: 0, handlerTimeoutMs: 1000 })
  const records = consumer.records()
  await cluster.run(records.next())
  const stats = client.stats()
  expect(stats.consumer.partitions).toEqual([{ ...place, group: 'g', position: 1, highWatermark: 3, lag: 2 }])
  expect(stats.consumer.bytes).toBe(stats.producer.bytes)
  await cluster.pass(2000)
  await cluster.run(records.next())
  await cluster.run(client.close())
  expect(events).toMatchObject(
    ['assigned', 'lost', 'assigned', 'revoked'].map((type) => ({ type, group: 'g', partitions: [place] })),
  )
  expect(client.stats()).toMatchObject({ rebalances: 4, consumer: { partitions: [] } })
})
