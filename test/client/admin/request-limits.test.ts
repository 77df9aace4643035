import { expect, it } from 'vitest'
import { apiList } from '../../../src/protocol/apis.ts'
import { ReadyLink } from '../../../src/client/cluster/broker-link.ts'
import { SimCluster } from '../../../src/sim/sim-cluster.ts'

const names = (count, length = 1) => Array.from({ length: count }, () => 'n'.repeat(length))
const TOPIC = [{ type: 'topic', name: 'orders' }]

async function start() {
  const cluster = new SimCluster({ brokers: 1 })
  await cluster.begun()
  const client = cluster.client('admin')
  const events = []
  for (const name of ['retry', 'disconnect']) client.on(name, () => events.push(name))
  await cluster.run(client.admin().createTopics([{ name: 'orders', partitions: 1 }]))
  events.length = 0
  return { events, describe: (keys) => cluster.run(client.admin().describeConfigs(TOPIC, { keys })) }
}

it('refuses a call with too many items without sending it, and sends one at the limit', async () => {
  const { describe, events } = await start()
  await expect(describe(names(250_000))).rejects.toMatchObject({
    code: 'POLICY_VIOLATION',
    retriable: false,
    message: expect.stringContaining('over 250000'),
  })
  expect(await describe(names(249_999))).toHaveLength(1)
  expect(events).toEqual([])
})

it('does not retry a call with too much text', async () => {
  const { describe, events } = await start()
  await expect(describe(names(1100, 32_000))).rejects.toThrow('too much text')
  expect(events).not.toContain('retry')
})

it('sends a request with too many items to Apache Kafka, which has no limit', async () => {
  const kafka = new Map(
    apiList.filter(({ name }) => name !== 'ChangeKeys').map(({ key, versions }) => [key, versions]),
  )
  const channel = { call: async () => ({ results: [] }) }
  const ready = new ReadyLink({ responded() {} }, channel, kafka, {}, { requestTimeoutMs: 1000 })
  const resources = [{ resourceType: 2, resourceName: 'orders', configurationKeys: names(260_000) }]
  expect(await ready.request('DescribeConfigs', { resources })).toEqual({ results: [] })
})
