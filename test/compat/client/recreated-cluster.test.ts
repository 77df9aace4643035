/** Apache Kafka starts every cluster's producer IDs at 0, so only the client can keep its ID from meeting that of a new producer. */
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { Client, silentLogger, text } from '../../../src/index.ts'
import { kafkaMissing, startKafka } from '../kafka/kafka.ts'

it.skipIf(kafkaMissing !== null)('a running producer loses no record when Kafka is replaced', async () => {
  const [first, second] = await Promise.all([startKafka(), startKafka()])
  let target = first
  const balancer = createServer((near) => {
    const far = connect(Number(target.bootstrap[0].split(':')[1]), '127.0.0.1')
    near.pipe(far).pipe(near)
    near.on('error', () => far.destroy())
    far.on('error', () => near.destroy())
  })
  await once(balancer.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void balancer.close())
  const events = []
  const logger = { ...silentLogger, warn: (_, { event }) => events.push(event) }
  await using running = new Client({ bootstrap: `127.0.0.1:${balancer.address().port}`, logger })
  const [old, job] = [running.producer(), running.producer({ transactionalId: 'job' })]
  await running.admin().createTopics([{ name: 'orders', partitions: 1 }])
  await old.send({ topic: 'orders', value: 'before' })
  const open = await job.beginTransaction()
  await open.send({ topic: 'orders', value: 'never committed' })

  await using fresh = new Client({ bootstrap: second.bootstrap, logger: silentLogger })
  await fresh.admin().createTopics([{ name: 'orders', partitions: 1 }])
  target = second
  await first.stop()
  const producers = { fresh: fresh.producer(), old }
  const sent = []
  for (let index = 0; index < 10; index++)
    for (const [name, producer] of Object.entries(producers)) {
      sent.push(`${name} ${index}`)
      await producer.send({ topic: 'orders', value: sent.at(-1) })
    }
  await expect(open.commit()).rejects.toMatchObject({ kind: 'abortable' })
  await job.transaction((transaction) => transaction.send({ topic: 'orders', value: 'committed' }))

  const options = { from: 'beginning', untilEnd: true, isolation: 'read_uncommitted', value: text }
  const stored = []
  for await (const { value } of fresh.consumer({ topics: ['orders'], ...options })) stored.push(value)
  expect(stored).toEqual([...sent, 'committed'])
  expect(events.filter((event) => event === 'client.cluster_changed')).toHaveLength(1)
})
