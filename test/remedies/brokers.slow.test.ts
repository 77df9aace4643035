/** The remedies for brokers that are stopped, cut off, replaced or wrongly set up. Titles name them as index.test.ts describes. */
import { expect, it } from 'vitest'
import { recoverQuorum } from '../../src/broker/cluster/quorum-recovery.ts'
import { copyDurable } from '../../src/env/sim/disk-image.ts'
import { DIRECTORY, PORT } from '../../src/sim/sim-host.ts'
import { commandIn, OperatedCluster, RECORDS, section } from './operated-cluster.ts'

const METADATA = '__cluster_metadata-0'
const DAY_MS = 86_400_000
const namesIn = ({ findings }) => findings.map(({ name }) => name)
const recovery = (heading, words) => commandIn(section('recovery.md', heading), words)

it.each(['crash', 'power cut'] as const)(
  '[Restart after a crash] [under-replicated] [broker-down] [voter-silent] [Writes pause for 9 s] starting the broker repairs a %s',
  async (how) => {
    const cluster = await OperatedCluster.start()
    cluster.kill(cluster.host(1), how)
    await cluster.write(['d'])
    if (how === 'power cut') await cluster.untilLogged('controller.session_expired')
    const health = await cluster.untilHealth(({ findings }) => findings.length === 3)
    expect(namesIn(health)).toEqual(['under-replicated', 'broker-down', 'voter-silent'])
    expect(health.findings.map(({ advice }) => advice)).toEqual(
      Array(3).fill(expect.stringMatching(/^Start (it|broker 1)/)),
    )
    cluster.start(1)
    await cluster.untilHealthy()
    expect(await cluster.read()).toEqual([...RECORDS, 'd'])
  },
)

it('[The journal] [A start is slow] a copy of a crashed directory has every record, and a clean stop spares the scan', async () => {
  const cluster = await OperatedCluster.start([1], { brokers: 1 })
  await cluster.succeed('topic create busy --partitions 8')
  await cluster.use(async (client) => {
    const producer = client.producer()
    for (let round = 0; round < 10; round++)
      await producer.sendAll(
        Array.from({ length: 8 }, (_, partition) => ({ topic: 'busy', partition, value: 'x' })),
      )
  })
  const journals = () =>
    [...cluster.disk(1).find(DIRECTORY).live.keys()].filter((name) => name.endsWith('.journal'))
  const scans = () => cluster.said.filter(({ fields }) => fields.event === 'log.unclean_shutdown').length
  cluster.kill(cluster.host(1), 'power cut')
  expect(journals()).not.toEqual([])
  const copy = cluster.disk(1).backUp()
  cluster.wipe(cluster.host(1))
  cluster.disk(1).restore(copy)
  cluster.start(1)
  await cluster.untilHealthy()
  expect([(await cluster.read('busy')).length, scans()]).toEqual([80, 1])
  await cluster.stop(1)
  expect(journals()).toEqual([])
  cluster.start(1)
  await cluster.untilHealthy()
  expect(scans()).toBe(1)
})

it('[below-min-isr] [NOT_ENOUGH_REPLICAS] starting the broker that is out of sync lets writes through', async () => {
  const cluster = await OperatedCluster.start([1, 2])
  await cluster.stop(2)
  expect((await cluster.untilFinding('below-min-isr')).advice).toMatch(/^Start broker 2/)
  await expect(cluster.write(['x'], { deliveryTimeoutMs: 35_000 })).rejects.toThrow(
    /NOT_ENOUGH_REPLICAS|in-sync/,
  )
  const [described] = JSON.parse((await cluster.millrace('topic describe orders -o json')).out)
  expect(described.partitions).toMatchObject([{ replicas: [1, 2], isr: [1] }])
  cluster.start(2)
  await cluster.untilHealthy()
  await cluster.write(['d'])
  expect(await cluster.read()).toEqual([...RECORDS, 'd'])
})

it('[no-controller] starting a second voter elects a controller', async () => {
  const cluster = await OperatedCluster.start()
  for (const id of [2, 3]) cluster.kill(cluster.host(id), 'crash')
  await cluster.untilFinding('no-controller')
  cluster.start(2)
  await cluster.untilHealth(({ code }) => code === 1)
  await cluster.write(['d'])
  cluster.start(3)
  await cluster.untilHealthy()
})

it('[no-leader] [Loss of all replicas] any two brokers are enough after a planned stop', async () => {
  const cluster = await OperatedCluster.start()
  await cluster.stop(1, 2, 3)
  cluster.start(1, 2)
  await cluster.untilHealth(({ code }) => code === 1)
  expect(await cluster.read()).toEqual(RECORDS)
})

it.each(['returns', 'is lost'])(
  '[no-leader] [Loss of all replicas] [LEADER_NOT_AVAILABLE] a partition gets a leader when the awaited broker %s',
  async (fate) => {
    const cluster = await OperatedCluster.start([1, 2], {}, { 'min.insync.replicas': 1 })
    await cluster.stop(2)
    await cluster.write(['d'])
    await cluster.stop(1)
    cluster.start(2)
    await cluster.run(() => cluster.host(2).broker !== null)
    await cluster.pass(9000)
    expect((await cluster.untilFinding('no-leader')).advice).toMatch(/^Start broker 1 .*waits for broker 1/)
    if (fate === 'returns') cluster.start(1)
    else await cluster.succeed(recovery('Loss of all replicas', 'topic elect'))
    await cluster.untilHealth(({ code }) => code === (fate === 'returns' ? 0 : 1))
    expect(await cluster.read()).toEqual(fate === 'returns' ? [...RECORDS, 'd'] : RECORDS)
  },
)

it('[broker-down] [voter-silent] a replacement with an empty disk gets the records and the vote', async () => {
  const cluster = await OperatedCluster.start()
  cluster.kill(cluster.host(3), 'power cut')
  expect((await cluster.untilFinding('broker-down')).advice).toContain('start a replacement')
  cluster.wipe(cluster.host(3))
  cluster.start(3)
  await cluster.untilHealthy()
  await cluster.stop(1)
  await cluster.write(['d'])
  expect(await cluster.read()).toEqual([...RECORDS, 'd'])
})

it('[voter-silent] a replacement at another address gets its vote by the advised commands', async () => {
  const cluster = await OperatedCluster.start()
  cluster.kill(cluster.host(3), 'power cut')
  cluster.wipe(cluster.host(3))
  cluster.host(3).settings = { listeners: `any://b3:${PORT + 1}` }
  cluster.start(3)
  await cluster.run(() => cluster.host(3).broker !== null)
  await cluster.pass(30_000)
  const { advice } = await cluster.untilFinding('voter-silent')
  for (const words of ['quorum remove', 'quorum add']) await cluster.succeed(commandIn(advice, words))
  await cluster.untilHealthy()
})

it('[broker-down] a lost broker is decommissioned after another is added', async () => {
  const cluster = await OperatedCluster.start()
  cluster.retire(cluster.host(3))
  const { advice } = await cluster.untilFinding('broker-down')
  await cluster.run(cluster.begin(cluster.addHost()))
  await cluster.succeed(commandIn(advice, 'broker decommission'))
  await cluster.untilHealthy()
  expect(await cluster.read()).toEqual(RECORDS)
})

it.each(['start the broker', 'delete the topic'])(
  '[A decommission stalls] it ends when you %s',
  async (remedy) => {
    const cluster = await OperatedCluster.start([3])
    await cluster.stop(3)
    const remedyAtMs = cluster.simulation.nowMs + 60_000
    cluster.simulation.schedule(60_000, 'the remedy', () => {
      if (remedy === 'start the broker') cluster.start(3)
      else void cluster.client('second operator').admin().deleteTopics(['orders'])
    })
    await cluster.succeed('broker decommission 3 --drain-only')
    expect(cluster.simulation.nowMs).toBeGreaterThan(remedyAtMs)
    if (remedy === 'start the broker') expect(await cluster.read()).toEqual(RECORDS)
  },
)

it.each(['the firewall is repaired', 'the broker is stopped'])(
  '[broker-unreachable] [Unreachable leaders] the finding ends when %s',
  async (remedy) => {
    const cluster = await OperatedCluster.start()
    const { network } = cluster.simulation
    for (const from of ['operator', 'application']) network.refuse(from, 'b1')
    expect((await cluster.untilFinding('broker-unreachable')).partitions).toEqual(['orders-0'])
    if (remedy === 'the broker is stopped') await cluster.stop(1)
    else network.heal()
    await cluster.untilHealth((health) => health.code < 2 && !namesIn(health).includes('broker-unreachable'))
    await cluster.write(['d'])
  },
)

it('[Unreachable leaders] another replica takes over from a leader that its followers cannot reach', async () => {
  const cluster = await OperatedCluster.start()
  for (const from of ['b2', 'b3']) {
    cluster.simulation.network.refuse(from, 'b1')
    cluster.simulation.network.reset(from, 'b1')
  }
  await cluster.write(['d'])
  expect(cluster.partition('orders').leader).not.toBe(1)
  cluster.simulation.network.heal()
  await cluster.untilHealthy()
  expect(await cluster.read()).toEqual([...RECORDS, 'd'])
})

it.each(['clock', 'setting'])(
  '[Clock jumps] correcting the %s ends the note, and no record is lost',
  async (what) => {
    const cluster = await OperatedCluster.start()
    const wrong = cluster.host(3)
    const restart = async (settings) => {
      await cluster.stop(3)
      wrong.settings = settings
      cluster.start(3)
    }
    const isNoted = ({ notes }) =>
      notes.some(({ message }) => /clock of broker 3|differs.*broker 3/.test(message))
    if (what === 'clock') wrong.node.time.jumpWall(30 * DAY_MS)
    else await restart({ 'log.retention.ms': '1000' })
    await cluster.untilHealth(isNoted)
    await cluster.pass(330_000)
    if (what === 'clock') wrong.node.time.jumpWall(-30 * DAY_MS)
    else await restart({})
    await cluster.untilHealth(({ code, notes }) => code === 0 && notes.length === 0)
    expect(await cluster.read()).toEqual(RECORDS)
  },
)

it('broker.join_blocked: a new cluster forms once all voters run', async () => {
  const cluster = new OperatedCluster()
  for (const id of [1, 2]) void cluster.begin(cluster.host(id))
  await cluster.untilLogged('broker.join_blocked')
  expect((await cluster.health()).code).toBe(3)
  void cluster.begin(cluster.host(3))
  await cluster.untilHealthy()
})

it.each([
  ['cluster.secret', 'another secret than the others have'],
  ['cluster.id', 'simulated-cluster-0002'],
])('peer.rejected: a new broker joins once its %s is corrected', async (name, value) => {
  const cluster = await OperatedCluster.start()
  const added = cluster.addHost()
  cluster.begin(added, { [name]: value }).catch(() => undefined) // It may stop by itself.
  await cluster.untilLogged('peer.rejected')
  cluster.start(4)
  await cluster.untilHealth(({ code, liveBrokerCount }) => code === 0 && liveBrokerCount === 4)
})

it('[QUORUM_LEADER_LOST_LOG] a sole voter continues with the metadata of another broker', async () => {
  const settings = { 'controller.quorum.voters': `1@b1:${PORT}` }
  const cluster = await OperatedCluster.start([1, 2, 3], { settings })
  const voter = cluster.host(1)
  cluster.kill(voter, 'power cut')
  cluster.wipe(voter)
  cluster.start(1)
  await cluster.run(() => voter.failure !== null)
  expect(voter.failure).toMatchObject({ code: 'QUORUM_LEADER_LOST_LOG' })
  await cluster.stop(1, 2, 3)
  const copy = copyDurable(cluster.disk(2).find(`${DIRECTORY}/${METADATA}`))
  for (const layer of ['live', 'durable']) cluster.disk(1).find(DIRECTORY)[layer].set(METADATA, copy)
  // What `cluster quorum recover --yes` runs.
  await cluster.run(recoverQuorum(voter.node.restart(), DIRECTORY, false))
  cluster.start(1, 2, 3)
  await cluster.untilHealthy()
  expect(await cluster.read()).toEqual(RECORDS)
})
