/** A broker that was cut off while the others were stopped lists only itself. Clients must find the others by the bootstrap list. */
import { expect, it } from 'vitest'
import { Client } from '../../../../src/client/client.ts'
import { clientConfig } from '../../../../src/client/client-options.ts'
import { parseBootstrap } from '../../../../src/client/cluster/address.ts'
import { Cluster } from '../../../../src/client/cluster/cluster.ts'
import { MirrorWorld } from '../../support/mirror-world.ts'
import { PORT, SESSION_MS, SimCluster } from '../../support/sim-cluster.ts'

const RECORD = { topic: 'orders', value: 'a' }

/** Stops a majority of the brokers, and cuts the rest off from them. Only the majority will know the topic `later`. */
async function isolateMinority({ brokers = 3, settings = {}, before = null } = {}) {
  const cluster = await SimCluster.start({ seed: 'lists only itself', brokers, settings })
  const [minority, others] = [cluster.hosts.slice(0, brokers >> 1), cluster.hosts.slice(brokers >> 1)]
  await cluster.createTopic(RECORD.topic, { assignments: [others.map(({ id }) => id)] })
  await cluster.run(cluster.client('keys').keys().put('key', ''))
  for (const host of others) await cluster.run(cluster.end(host, 'close'))
  await before?.(cluster)
  cluster.simulation.network.partition(namesOf(minority), namesOf(others))
  await cluster.pass(3 * SESSION_MS)
  for (const { broker } of minority)
    expect(others.filter(({ id }) => !broker.image.brokers.get(id).isFenced)).toEqual([])
  const startOthers = async () => {
    await cluster.run(Promise.all(others.map((host) => cluster.revive(host))))
    await cluster.pass(3 * SESSION_MS)
    const admin = cluster.client('creator', { bootstrap: `${others[0].name}:${PORT}` }).admin()
    await cluster.run(admin.createTopics([{ name: 'later', partitions: 1 }]))
  }
  return { cluster, others, startOthers }
}

const namesOf = (items) => items.map(({ name }) => name).sort()
const topicsOf = async (client) => namesOf(await client.admin().listTopics())

async function repeatUntilTrue(cluster, attempt) {
  const deadlineMs = cluster.simulation.nowMs + 40_000
  while (!(await cluster.run(attempt().catch(() => false)))) {
    expect(cluster.simulation.nowMs).toBeLessThan(deadlineMs)
    await cluster.pass(1000)
  }
}

it('sends the first request of a new client to the other brokers', async () => {
  const { cluster, startOthers } = await isolateMinority()
  await startOthers()
  expect(await cluster.run(topicsOf(cluster.client('reader')))).toEqual(['later', 'orders'])
  await cluster.run(
    cluster
      .client('admin')
      .admin()
      .createTopics([{ name: 'more' }]),
  )
  expect(await cluster.run(cluster.client('writer').producer().send(RECORD))).toMatchObject({ offset: 0 })
})

it.each([
  [3, 1],
  [3, 200],
  [5, 1],
])('moves a waiting producer to the majority of %i brokers, %i ms away', async (brokers, delayMs) => {
  const { cluster, others, startOthers } = await isolateMinority({ brokers })
  const client = cluster.client('writer')
  for (const { name } of others) cluster.simulation.network.delay('writer', name, [delayMs, delayMs])
  // A request for a producer ID would hang on the cut-off broker, and that alone makes the client try another.
  const sending = client.producer({ idempotent: false }).send(RECORD)
  await cluster.pass(5000)
  await startOthers()
  expect(await cluster.run(sending)).toMatchObject({ offset: 0 })
})

it('moves an admin that only reads', async () => {
  const { cluster, startOthers } = await isolateMinority()
  const client = cluster.client('monitor')
  expect(await cluster.run(topicsOf(client))).toEqual(['orders'])
  await startOthers()
  await cluster.run(topicsOf(client))
  await cluster.pass(100)
  expect(await cluster.run(topicsOf(client))).toEqual(['later', 'orders'])
})

it.each([
  ['reads metadata', async (client) => (await topicsOf(client)).includes('later')],
  ['writes keys', (client) => client.keys().put('key', 'value')],
])('moves a client without topics that %s, and that connected before the cut', async (_, use) => {
  let client
  const before = (cluster) => cluster.run(topicsOf((client = cluster.client('early'))))
  const { cluster, startOthers } = await isolateMinority({ before })
  await startOthers()
  await repeatUntilTrue(cluster, () => use(client))
})

it('moves an admin that only reads from a cut-off broker that lists the others', async () => {
  const cluster = await SimCluster.start({ seed: 'lists the others', brokers: 3 })
  const client = cluster.client('monitor')
  await cluster.run(topicsOf(client))
  cluster.simulation.network.partition(['b1'], ['b2', 'b3'])
  await cluster.pass(30_000)
  const admin = cluster.client('creator', { bootstrap: `b2:${PORT}` }).admin()
  await cluster.run(admin.createTopics([{ name: 'later', partitions: 1 }]))
  expect(await cluster.run(topicsOf(client))).toEqual([])
  await repeatUntilTrue(cluster, async () => (await topicsOf(client)).includes('later'))
})

it.each([{}, { metadataMaxAgeMs: 1000 }])(
  'lets an admin with one bootstrap address and %o fail over to brokers that were stopped for a while',
  async (options) => {
    const cluster = await SimCluster.start({ seed: 'keeps stopped brokers', brokers: 3 })
    const [first, ...others] = cluster.hosts
    await cluster.createTopic(RECORD.topic, { partitions: 1, replicationFactor: 3 })
    const client = cluster.client('monitor', { bootstrap: `${first.name}:${PORT}`, ...options })
    await cluster.run(topicsOf(client))
    for (const host of others) await cluster.run(cluster.end(host, 'close'))
    for (let count = 0; count < 40; count++) {
      await cluster.run(topicsOf(client))
      await cluster.pass(1000)
    }
    await cluster.run(Promise.all(others.map((host) => cluster.revive(host))))
    await cluster.pass(3 * SESSION_MS)
    await cluster.run(cluster.end(first, 'close'))
    expect(await cluster.run(topicsOf(client))).toEqual(['orders'])
  },
)

it('does not time out a long request by an update that waits behind it', async () => {
  const cluster = await SimCluster.start({ seed: 'long request', brokers: 1 })
  await cluster.createTopic(RECORD.topic, { partitions: 1, replicationFactor: 1 })
  const bootstrap = `b1:${PORT}`
  const config = clientConfig({ bootstrap, requestTimeoutMs: 2000, metadataMaxAgeMs: 1 })
  const view = new Cluster(cluster.simulation.env('admin'), config, parseBootstrap(bootstrap))
  const link = await cluster.run(view.anyLink())
  const topics = [
    { topic: RECORD.topic, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }] },
  ]
  const options = { versionMax: 12, timeoutMs: 10_000, expectedMs: 5000 }
  const waiting = link.request('Fetch', { maxWaitMs: 5000, minBytes: 1, topics }, options)
  await cluster.pass(100)
  await cluster.run(view.refresh(), 1000)
  expect(await cluster.run(waiting)).toMatchObject({ errorCode: 0 })
})

it('moves a client behind the load balancer that all brokers advertise for WebSocket', async () => {
  const settings = { 'websocket.advertised.address': `balancer:${PORT}` }
  const { cluster, startOthers } = await isolateMinority({ settings })
  const env = cluster.simulation.env('page')
  let target = 'b1'
  const network = { connect: (url, options) => env.network.connect(url.replace('balancer', target), options) }
  const client = new Client({ ...env, network }, { bootstrap: `ws://balancer:${PORT}` })
  expect(await cluster.run(topicsOf(client))).toEqual(['orders'])
  await startOthers()
  target = 'b2'
  await repeatUntilTrue(cluster, async () => (await topicsOf(client)).includes('later'))
})

it('stops probing when the broker has a session again', async () => {
  const { cluster, startOthers } = await isolateMinority()
  const client = cluster.client('monitor', { bootstrap: [`b1:${PORT}`, `b1:${PORT + 100}`] })
  await cluster.run(topicsOf(client))
  cluster.simulation.network.heal()
  await startOthers()
  for (let count = 0; count < 5; count++) {
    await cluster.run(topicsOf(client))
    await cluster.pass(2000)
  }
  expect(client.stats().connections.failed).toBe(1)
})

it('does not move to another cluster in the bootstrap list, and rarely connects to it', async () => {
  const { cluster } = await isolateMinority()
  const world = Object.assign(new MirrorWorld(), { east: cluster, simulation: cluster.simulation })
  const foreign = await world.startNorth()
  await foreign.createTopic('foreign', { partitions: 1, replicationFactor: 1 })
  const client = cluster.client('monitor', { bootstrap: [`b1:${PORT}`, `${foreign.hosts[0].name}:${PORT}`] })
  for (let count = 0; count < 30; count++) {
    expect(await cluster.run(topicsOf(client))).toEqual(['orders'])
    await cluster.pass(500)
  }
  expect(client.stats().connections).toMatchObject({ open: 1, opened: 1, failed: 2 })
})

it('waits for unresponsive bootstrap addresses only briefly, and only when it connects', async () => {
  const { cluster, others } = await isolateMinority()
  const { simulation } = cluster
  const client = cluster.client('monitor')
  simulation.network.partition(['monitor'], namesOf(others))
  const timeRefresh = async () => {
    const startMs = simulation.nowMs
    await cluster.run(client.admin().describeLogDirs())
    return simulation.nowMs - startMs
  }
  expect(await timeRefresh()).toBeLessThan(600)
  await cluster.pass(60_000)
  expect(client.stats().connections.failed).toBe(2)
  expect(await timeRefresh()).toBeLessThan(100)
})
