/** What a leader says that is cut off from the cluster and does not know it: nothing of where its partitions end (KIP-207). */
import { expect, it } from 'vitest'
import type { Client } from '../../../../src/client/client.ts'
import { PORT, SESSION_MS, SimCluster } from '../../support/sim-cluster.ts'

const TOPIC = 'orders'
const PLACE = { topic: TOPIC, partition: 0 }

async function start(seed: string): Promise<SimCluster> {
  const cluster = await SimCluster.start({ seed })
  await cluster.createTopic(TOPIC, { assignments: [[1, 2, 3]] })
  return cluster
}

async function readToEnd(client: Client): Promise<string[]> {
  const consumer = client.consumer({ topics: [TOPIC], from: 'beginning', untilEnd: true })
  const values: string[] = []
  for await (const { value } of consumer) values.push(new TextDecoder().decode(value ?? undefined))
  return values
}

it("a consumer that reads to the end reaches the current leader's end, even if it asks the former leader first", async () => {
  const cluster = await start('cut off')
  const producer = cluster.client('sender').producer()
  await cluster.run(producer.send({ ...PLACE, value: 'before' }))
  const [first, ...others] = cluster.hosts
  for (const { name } of others) {
    cluster.simulation.network.cut(first!.name, name)
    cluster.simulation.network.cut(name, first!.name)
  }
  await cluster.run(
    () => cluster.hosts[1]!.broker!.image.topicsByName.get(TOPIC)!.partitions[0]!.leader !== 1,
  )
  await cluster.run(producer.send({ ...PLACE, value: 'after' }))

  const reader = cluster.client('reader', { bootstrap: `tcp://${first!.name}:${PORT}` })
  expect(await cluster.run(readToEnd(reader), 20 * SESSION_MS)).toEqual(['before', 'after'])
})

it('end offsets are reported without a controller, as long as all replicas follow', async () => {
  const cluster = await SimCluster.start({ seed: 'no controller', brokers: 5 })
  const [first, second] = cluster.hosts
  await cluster.createTopic(TOPIC, { assignments: [[first!.id, second!.id]] })
  await cluster.run(
    cluster
      .client('sender')
      .producer()
      .send({ ...PLACE, value: 'only' }),
  )
  for (const host of cluster.hosts.slice(2)) cluster.kill(host, 'crash')
  await cluster.pass(3 * SESSION_MS)

  expect(await cluster.run(readToEnd(cluster.client('reader')))).toEqual(['only'])
})
