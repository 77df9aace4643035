// A test against three brokers that run inside the test's process.
//
//   node --test examples/embedded-cluster.test.mjs
import assert from 'node:assert/strict'
import test from 'node:test'
import { Cluster } from 'millrace/testing'

test('orders survive the crash of their partition leader', async (t) => {
  const cluster = await Cluster.start({ brokers: 3 })
  const client = cluster.client() // Other Kafka clients connect to cluster.bootstrap.
  t.after(async () => {
    await client.close()
    await cluster.close()
  })
  await client.admin().createTopics([{ name: 'orders', partitions: 1 }])
  const producer = client.producer()

  await producer.send({ topic: 'orders', value: 'before' })
  await cluster.kill(cluster.leaderOf('orders'))
  await producer.send({ topic: 'orders', value: 'after' })

  const values = []
  for await (const { value } of client.consumer({ topics: ['orders'], untilEnd: true })) {
    values.push(value.toString())
  }
  assert.deepEqual(values, ['before', 'after'])
})
