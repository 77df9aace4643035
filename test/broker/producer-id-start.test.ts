/** Where a new cluster of one voter begins to issue producer IDs. */
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import { flagsOf } from '../../src/broker/config/broker-config.ts'
import { Client, silentLogger, startBroker } from '../../src/index.ts'
import { simulate } from '../../src/testing.ts'
import { reservePorts } from '../support/free-ports.ts'

async function firstProducerId(seed, settings = {}) {
  await using world = await simulate({ seed, brokers: 1, settings })
  const client = world.client('a')
  await world.run(client.admin().createTopics([{ name: 't', partitions: 1 }]))
  await world.run(client.producer().send({ topic: 't', value: 'v' }))
  const [{ producerId }] = await world.run(client.admin().describeProducers([{ topic: 't', partition: 0 }]))
  return producerId
}

it('takes the first ID of a simulated broker from the seed', async () => {
  const first = await firstProducerId(1)
  expect(await firstProducerId(1)).toBe(first)
  expect(await firstProducerId(2)).not.toBe(first)
})

it('starts at 0 with producer.id.random.start.enable=false', async () => {
  expect(await firstProducerId(1, { 'producer.id.random.start.enable': 'false' })).toBe(0)
})

it('P4: stores the records of a foreign producer that outlives an ephemeral broker with a fixed cluster.id', async () => {
  const [port] = await reservePorts(1)
  const bootstrap = `127.0.0.1:${port}`
  const start = async () => {
    const flags = flagsOf({ listeners: `PLAINTEXT://${bootstrap}`, 'cluster.id': 'Zm9vYmFyYmF6cXV4MTIzNA' })
    const broker = await startBroker({ flags, ephemeral: true, logTo: () => undefined })
    onTestFinished(() => broker.close({ handsOver: false }))
    const client = new Client({ bootstrap, logger: silentLogger })
    onTestFinished(() => client.close())
    await client.admin().createTopics([{ name: 't', partitions: 1 }])
    return { broker, client }
  }
  const first = await start()
  const foreign = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING }).producer({
    idempotent: true,
    createPartitioner: Partitioners.DefaultPartitioner,
  })
  await foreign.connect()
  onTestFinished(() => foreign.disconnect())
  await foreign.send({ topic: 't', messages: [{ value: 'before' }] })
  await first.client.close()
  await first.broker.close({ handsOver: false })

  const { client } = await start()
  const own = client.producer()
  for (const value of ['own 0', 'own 1']) await own.send({ topic: 't', value })
  await foreign.send({ topic: 't', messages: [{ value: 'foreign' }] })
  const stored = []
  for await (const { value } of client.consumer({ topics: ['t'], from: 'beginning', untilEnd: true }))
    stored.push(String(value))
  expect(stored).toEqual(['own 0', 'own 1', 'foreign'])
})
