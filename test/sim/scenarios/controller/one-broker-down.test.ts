/** Where new partitions and new clients go while a broker is down or being removed. */
import { expect, it } from 'vitest'
import { SESSION_MS, SimCluster } from '../../support/sim-cluster.ts'

it.each([
  { down: [4], excluded: [], factor: 3, replicas: [1, 2, 3] },
  { down: [4], excluded: [], factor: 4, replicas: [1, 2, 3, 4] },
  { down: [], excluded: [1], factor: 3, replicas: [2, 3, 4] },
  { down: [4], excluded: [1], factor: 3, replicas: [2, 3, 4] },
  // Earlier releases accepted this.
  { down: [], excluded: [1], factor: 4, replicas: [1, 2, 3, 4] },
  { down: [4], excluded: [4], factor: 4, replicas: null },
])(
  'places $factor replicas on $replicas with $down down and $excluded excluded',
  async ({ down, excluded, factor, replicas }) => {
    const cluster = await SimCluster.start({ brokers: 4 })
    const admin = cluster.client('operator').admin()
    for (const id of excluded)
      await cluster.run(
        admin.alterConfigs([{ type: 'broker', name: `${id}`, set: { 'balancer.exclude': 'true' } }]),
      )
    for (const id of down) await cluster.run(cluster.end(cluster.host(id), 'close'))
    await cluster.pass(SESSION_MS)
    const creating = cluster.createTopic('t', { partitions: 4, replicationFactor: factor })
    if (replicas === null)
      return expect(creating).rejects.toThrow('only 3 brokers are registered and not being removed')
    await creating
    await cluster.run(admin.createPartitions([{ name: 't', count: 8 }]))
    const { partitions } = cluster.image.topicsByName.get('t')
    const isr = replicas.filter((id) => !down.includes(id))
    expect(partitions.map((one) => [one.replicas.toSorted(), one.isr.toSorted()])).toEqual(
      Array(8).fill([replicas, isr]),
    )
    for (const id of down) await cluster.run(cluster.revive(cluster.host(id)))
    await cluster.untilWhole()
  },
)

it('S3: a client that starts at a cut-off broker creates and finds topics at the others', async () => {
  const cluster = await SimCluster.start()
  cluster.simulation.network.partition(['b1'], ['b2', 'b3'])
  await cluster.pass(4 * SESSION_MS)
  const adminOf = (name) => cluster.client(name, { bootstrap: 'b1:9092' }).admin()
  await cluster.run(adminOf('writer').createTopics([{ name: 't' }]))
  expect(await cluster.run(adminOf('reader').listTopics())).toMatchObject([{ name: 't' }])
})

it('S3: a new client finds brokers that start while it waits for a lost machine', async () => {
  const cluster = await SimCluster.start()
  for (const host of cluster.hosts) cluster.kill(host, host.id === 3 ? 'power cut' : 'crash')
  const connecting = cluster.client('app', { connectTimeoutMs: 10_000 }).connect()
  await cluster.pass(2000)
  for (const id of [1, 2]) void cluster.revive(cluster.host(id))
  await expect(cluster.run(connecting)).resolves.toBeUndefined()
})

it('CL2: a connected client finds brokers that start while it waits for a hung one', async () => {
  const cluster = await SimCluster.start()
  const client = cluster.client('app', {
    bootstrap: ['b3:9092'],
    requestTimeoutMs: 30_000,
  })
  const operator = cluster.client('operator')
  await cluster.run(operator.admin().createTopics([{ name: 't', assignments: [[1, 2]] }]))
  await cluster.run(client.connect())
  cluster.host(3).node.pause()
  for (const id of [1, 2]) cluster.kill(cluster.host(id), 'crash')
  const sending = client.producer({ acks: 1 }).send({ topic: 't', value: 'v' })
  await cluster.pass(4000)
  await cluster.run(Promise.all([1, 2].map((id) => cluster.revive(cluster.host(id)))))
  const startMs = cluster.simulation.nowMs
  await cluster.run(sending)
  expect(cluster.simulation.nowMs - startMs).toBeLessThan(15_000)
})
