/** Dead letters of topics that check a condition or a token. */
import { expect, it } from 'vitest'
import { RejectError } from '../../../src/client.ts'
import { SimCluster } from '../../sim/support/sim-cluster.ts'

it.each([
  ['conditional.append.enable', 'true', () => ({ expectedOffset: 0 })],
  ['key.condition.enable', 'true', () => ({ keyUnchangedSince: 0 })],
  ['fencing.lock', 'writer', ({ token }) => ({ token })],
])('a dead letter of a topic with %s is redriven', async (name, value, conditionOf) => {
  const cluster = await SimCluster.start({
    brokers: 1,
    settings: {
      'offsets.topic.num.partitions': '1',
      'default.replication.factor': '1',
      'min.insync.replicas': '1',
    },
  })
  const client = cluster.client('app')
  const admin = client.admin()
  await cluster.run(
    admin.createTopics([
      { name: 'jobs', partitions: 1, configs: { [name]: value } },
      { name: 'dead', partitions: 1 },
    ]),
  )
  await cluster.run(admin.configureQueue('workers', { from: 'beginning', deadLetterTopic: 'dead' }))
  const job = { topic: 'jobs', key: 'k', value: 'v', headers: { kind: 'report' } }
  await cluster.run(client.lock('writer', (lock) => client.producer().send(job, conditionOf(lock))))
  const deliveries = []
  const handle = (record) => {
    if (deliveries.push(record) === 1) throw new RejectError('the database is down')
  }
  void client.queue({ group: 'workers', topics: ['jobs'] }).run(handle, { onError() {} })
  await cluster.run(() => deliveries.length === 1)
  await cluster.pass(16_000)

  const redrive = (options) => admin.redriveDeadLetters('workers', options)
  if (name === 'fencing.lock') await expect(cluster.run(redrive())).rejects.toThrow('pass the token')
  expect(
    await cluster.run(
      name === 'fencing.lock' ? client.lock('writer', ({ token }) => redrive({ token })) : redrive(),
    ),
  ).toBe(1)
  await cluster.run(() => deliveries.length === 2)
  expect(deliveries[1].headers[0].key).toBe('kind')
})
