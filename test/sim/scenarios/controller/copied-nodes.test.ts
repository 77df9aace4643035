/** Copies of data directories stay out of the original cluster, and real moves still work (docs/development/faults.md M16). */
import { expect, it } from 'vitest'
import { recoverQuorum } from '../../../../src/broker/cluster/quorum-recovery.ts'
import { numbered, readIds, sendEach } from '../../support/records.ts'
import { DIRECTORY, SimCluster } from '../../support/sim-cluster.ts'
import { callsHome, controllerOf, copyCluster, followerOf } from '../../support/volumes.ts'

const SENT = numbered('a', 3)
const VOTERS = 'controller.quorum.voters'

async function start({ voters = 3, nodes = voters, settings = {} } = {}) {
  const cluster = new SimCluster({ seed: 'copies', brokers: voters, settings })
  while (cluster.hosts.length < nodes) cluster.addHost()
  await cluster.begun()
  await cluster.createTopic('orders', { assignments: [cluster.hosts.map(({ id }) => id).reverse()] })
  await sendEach(cluster, 'orders', SENT)
  await cluster.pass(1500)
  return { cluster, copy: copyCluster(cluster, voters) }
}

it.each([
  ['one voter', {}, [1]],
  ['two voters of three', {}, [1, 2]],
  ['a broker without a vote', { nodes: 4 }, [4]],
  [
    'the voters, but not the broker',
    { nodes: 4, settings: { 'metadata.log.max.record.bytes.between.snapshots': '1024' } },
    [1, 2, 3],
  ],
  ['a sole voter', { voters: 1, nodes: 3 }, [1]],
])('M16: a copy of %s never dials the original cluster, also after a restart', async (_, options, ids) => {
  const { cluster, copy } = await start(options)
  for (let round = 0; round < 2; round++) {
    for (const id of ids) void copy.revive(copy.host(id))
    await cluster.pass(8000)
  }
  expect([callsHome(cluster), cluster.ended], 'M16').toEqual([[], []])
  expect(cluster.said.find(({ fields }) => fields.event === 'broker.copied_or_moved').message).toMatch(
    /is a copy/,
  )
})

it('M16: a copy on which the quorum is recovered does not announce itself to the original cluster', async () => {
  const { cluster, copy } = await start()
  const host = copy.host(1)
  host.node.restart()
  await cluster.run(recoverQuorum(host.node.env, DIRECTORY, false))
  await cluster.run(copy.revive(host, { [VOTERS]: '1@s1:9092' }))
  await cluster.pass(8000)
  expect([callsHome(cluster), cluster.ended], 'M16').toEqual([[], []])
})

it('M16: a copy of all volumes is a separate cluster with the same records', async () => {
  const { cluster, copy } = await start()
  await cluster.run(Promise.all(copy.hosts.map((host) => copy.revive(host))))
  expect(await readIds(copy, 'orders')).toEqual(SENT)
  await cluster.run(copy.client('tester').admin().deleteTopics(['orders']))
  expect(await readIds(cluster, 'orders')).toEqual(SENT)
})

it.each(['its own', "the original's", "the unreachable original's"])(
  'M16: a copy with %s address stays out while the original restarts',
  async (whose) => {
    const { cluster, copy } = await start()
    const original = followerOf(cluster)
    const host = copy.host(original.id)
    host.settings = {
      [VOTERS]: cluster.settings[VOTERS],
      'advertised.listeners': `any://${(whose === 'its own' ? host : original).name}:9092`,
    }
    copy.restartMs = 500
    void copy.revive(host)
    const isCut = whose.includes('unreachable')
    if (isCut) cluster.simulation.network.partition([host.name], [original.name])
    await cluster.pass(4000)
    expect(copy.ended.length > 0, 'M16: it fails before it can vote').toBe(!isCut)
    cluster.simulation.network.heal()
    await cluster.pass(10_000)
    expect(cluster.ended, 'M16').toEqual([])
    expect(String(copy.ended[0]?.error), 'M16').toMatch(/is a copy.*was found running/)
    cluster.kill(original, 'crash')
    await cluster.pass(5000)
    expect(host.broker === null, 'M16').toBe(true)
    await cluster.run(cluster.revive(original))
  },
)

it('M16: the running broker wins although its copy reached the other nodes first', async () => {
  const { cluster, copy } = await start({ nodes: 4, settings: { 'broker.session.timeout.ms': '20000' } })
  const { network } = cluster.simulation
  const { brokerEpoch } = cluster.host(4).broker
  network.partition(['b4'], ['b1', 'b2', 'b3', 's4'])
  void copy.revive(copy.host(4), { [VOTERS]: cluster.settings[VOTERS], 'broker.session.timeout.ms': '20000' })
  await cluster.pass(9000)
  expect(callsHome(cluster).map(({ fields }) => fields.event)).toContain('peer.connected')
  network.heal()
  await cluster.pass(25_000)
  expect(controllerOf(cluster).broker.image.brokers.get(4), 'M16').toMatchObject({
    epoch: brokerEpoch,
    isFenced: false,
  })
  expect(copy.host(4).failure.message).toMatch(/is a copy/)
})

it.each(['close', 'crash', 'power cut'])(
  'S3: a volume moves to another machine after a %s',
  async (death) => {
    const { cluster, copy } = await start()
    await cluster.run(cluster.end(cluster.host(3), death))
    copy.host(3).node.disk.restore(cluster.host(3).node.disk.backUp())
    await cluster.run(copy.revive(copy.host(3), { [VOTERS]: '1@b1:9092,2@b2:9092,3@s3:9092' }))
    await cluster.run(() => cluster.partition('orders').isr.length === 3)
    expect(cluster.image.brokers.get(3).listeners[0].host).toBe('s3')
  },
)

it('S3: a node that listens on every interface restarts without a warning about itself', async () => {
  const { cluster } = await start()
  await cluster.restart(cluster.host(1), 'close', {
    listeners: 'any://0.0.0.0:9092',
    'advertised.listeners': 'any://b1:9092',
  })
  expect(cluster.said.filter(({ fields }) => fields.event === 'peer.rejected')).toEqual([])
})

it('S3: a node that finds itself at its former address starts', async () => {
  const { cluster } = await start()
  const settings = { listeners: 'any://b1:9092', 'advertised.listeners': 'any://proxy:9092' }
  expect((await cluster.restart(cluster.host(1), 'close', settings)).nodeId).toBe(1)
})

it('S3: nodes that move at once still replicate from a broker that stays', async () => {
  const { cluster } = await start({ nodes: 5 })
  for (const host of cluster.hosts) cluster.kill(host, 'crash')
  const begin = (id) =>
    cluster.revive(cluster.host(id), {
      [VOTERS]: '1@b1:9093,2@b2:9093,3@b3:9093',
      listeners: `any://b${id}:${id === 5 ? 9092 : 9093}`,
    })
  await cluster.run(Promise.all([1, 2, 3, 5].map(begin)))
  await cluster.run(() => cluster.partition('orders').isr.length === 4)
  await cluster.run(
    cluster
      .client('operator')
      .admin()
      .electLeaders([{ topic: 'orders', partition: 0 }]),
  )
  void begin(4)
  await cluster.untilWhole()
  expect(cluster.partition('orders').leader).toBe(5)
})

it("S3: a copy with its own secret starts although it keeps a voter's address", async () => {
  const { cluster, copy } = await start()
  const settings = {
    [VOTERS]: '1@s1:9092,2@s2:9092,3@b3:9092',
    'cluster.secret': 'another-secret-than-in-production',
  }
  for (const id of [1, 2]) void copy.revive(copy.host(id), settings)
  await cluster.pass(15_000)
  expect([copy.ended, cluster.ended]).toEqual([[], []])
  expect(await readIds(copy, 'orders')).toEqual(SENT)
})

it('S3: a copy of a single node whose voter is on localhost starts', async () => {
  const settingsOf = (name) => ({
    [VOTERS]: '1@localhost:9093',
    listeners: `PLAINTEXT://${name}:9092,INTERNAL://${name}:9093`,
    'advertised.listeners': `PLAINTEXT://${name}:9092,INTERNAL://localhost:9093`,
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT',
  })
  const { cluster } = await start({ voters: 1 })
  await cluster.restart(cluster.host(1), 'close', settingsOf('b1'))
  await cluster.pass(1500)
  const copy = copyCluster(cluster, 1)
  void copy.revive(copy.host(1), settingsOf('s1'))
  await cluster.pass(5000)
  expect([copy.ended, callsHome(cluster)]).toEqual([[], []])
  expect(await readIds(copy, 'orders')).toEqual(SENT)
})

it('S3: a broker without a vote is dialled at once after all nodes have changed a second listener', async () => {
  // The voter is configured by another address than it advertises, so the change looks like a move.
  const settingsOf = ({ name }, port) => ({
    [VOTERS]: '1@b1:9094',
    listeners: `IN://${name}:9092,OUT://${name}:9094`,
    'advertised.listeners': `IN://${name}:9092,OUT://outside-${name}:${port}`,
    'listener.security.protocol.map': 'IN:PLAINTEXT,OUT:PLAINTEXT',
    'broker.session.timeout.ms': '9000',
  })
  const cluster = new SimCluster({ seed: 'listener', brokers: 1 })
  cluster.addHost()
  for (const host of cluster.hosts) host.settings = settingsOf(host, 7000)
  await cluster.begun()
  await cluster.createTopic('orders', { assignments: [[2, 1]] })
  for (const [step, id] of [1, 2, 1].entries()) {
    await cluster.restart(cluster.host(id), 'close', settingsOf(cluster.host(id), 7001))
    await cluster.pass(5000)
    expect(cluster.isWhole, `step ${step}`).toBe(true)
  }
})
