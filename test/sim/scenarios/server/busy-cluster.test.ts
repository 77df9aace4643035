/** Load and distance alone must not look like a failure (docs/development/faults.md R27, R28, S10, S11). */
import { expect, it } from 'vitest'
import { DiskWatchdog } from '../../../../src/broker/disk/disk-watchdog.ts'
import { isFarSlower } from '../../../../src/controller/disk-conditions.ts'
import { Simulation } from '../../../../src/env/sim/simulation.ts'
import { USUAL_LATENCY } from '../../../../src/env/sim/sim-disk.ts'
import { CALM_SETTINGS, CalmCluster } from '../../generator/calm-run.ts'
import { formatFailure, simulateRun } from '../../generator/cluster-run.ts'

async function start(seed, { settings = {} } = {}) {
  const cluster = new CalmCluster({ seed, settings: { ...CALM_SETTINGS, ...settings } })
  await cluster.begun()
  const { network } = cluster.simulation
  const separate = (a, b, roundTripMs) => {
    network.delay(`b${a}`, `b${b}`, [roundTripMs / 2, roundTripMs / 2 + 1])
    network.delay(`b${b}`, `b${a}`, [roundTripMs / 2, roundTripMs / 2 + 1])
  }
  return { cluster, network, separate }
}

/** Sends a record at each interval from one of several producers, and collects the latencies. */
function write(cluster, topic, { everyMs, producerCount = 1 }) {
  const { simulation } = cluster
  const producers = Array.from({ length: producerCount }, (_, index) =>
    cluster.client(`${topic} writer ${index}`).producer(),
  )
  const latenciesMs = []
  const send = (count) => {
    const startMs = simulation.nowMs
    void producers[count % producerCount]
      .send({ topic, value: 'x' })
      .then(() => latenciesMs.push(simulation.nowMs - startMs))
    simulation.schedule(everyMs, 'the next record', () => send(count + 1))
  }
  send(0)
  return latenciesMs
}

function sendBulk(cluster, topic, partitions, bytes) {
  const producer = cluster.client('bulk writer').producer()
  const value = new Uint8Array(bytes)
  return Promise.all(partitions.map((partition) => producer.send({ topic, partition, value })))
}

const eventsOf = (cluster, event) => cluster.said.filter(({ fields }) => fields.event === event)

it.each([3, 61])('S10, S11: run %d without faults', async (seed) => {
  const report = await simulateRun(seed, { isCalm: true })
  if (report.failure !== null) expect.fail(formatFailure(report))
  expect(report.ackedCount).toBeGreaterThan(100)
})

it('R27: followers that keep up stay in the ISR, however many requests are in flight', async () => {
  const { cluster, separate } = await start('far', { settings: { 'replica.lag.time.max.ms': '2000' } })
  await cluster.createTopic('t', { assignments: [[1, 2, 3]] })
  for (const id of [2, 3]) separate(1, id, 240)
  const latenciesMs = write(cluster, 't', { everyMs: 20, producerCount: 10 })
  await cluster.pass(8000)
  expect(cluster.partition('t').partitionEpoch).toBe(0)
  expect(latenciesMs.length).toBeGreaterThan(300)
})

async function restartDistantFollower(seed) {
  const test = await start(seed)
  const { cluster, separate } = test
  await cluster.createTopic('t', { assignments: [[1, 2, 3]] })
  for (const id of [1, 2]) separate(id, 3, 240)
  const latenciesMs = write(cluster, 't', { everyMs: 40, producerCount: 5 })
  await cluster.restart(cluster.host(3), 'close')
  return { ...test, latenciesMs }
}

it('S11: a distant follower rejoins although a near one keeps the high watermark ahead of it', async () => {
  const { cluster, latenciesMs } = await restartDistantFollower('rejoin')
  await cluster.run(() => cluster.partition('t').isr.length === 3, 15_000)
  expect(Math.max(...latenciesMs.slice(-100))).toBeLessThan(1000)
})

it('S11: commits continue if the follower that they wait for is lost', async () => {
  const { cluster, network, latenciesMs } = await restartDistantFollower('lost while held')
  const leader = cluster.host(1).broker.view.partitions.lookup('t', 0)
  await cluster.run(() => leader.highWatermark < leader.log.logEndOffset - 2, 15_000)
  network.partition(['b3'], ['b1', 'b2'])
  const count = latenciesMs.length
  await cluster.pass(4000)
  expect(cluster.partition('t').isr).toEqual([1, 2])
  expect(Math.max(...latenciesMs.slice(count))).toBeGreaterThan(2000)
  expect(latenciesMs.length).toBeGreaterThan(count + 90)
})

it('S11: a controlled shutdown waits for a controller whose commits are slow', async () => {
  const { cluster, network } = await start('slow shutdown')
  await cluster.createTopic('t')
  network.latencyMs = [124, 125]
  for (const { node } of cluster.hosts) node.disk.latency = { ...USUAL_LATENCY, sync: [390, 400] }
  await cluster.pass(3000)
  await cluster.run(
    cluster.end(
      cluster.hosts.find((host) => host !== cluster.controller),
      'close',
    ),
  )
  expect(eventsOf(cluster, 'broker.controlled_shutdown_failed')).toEqual([])
})

it('S10: a connection that needs seconds for one response is not closed as idle', async () => {
  const { cluster, separate } = await start('long response', {
    settings: { 'replica.fetch.bulk.bytes': '0' },
  })
  await cluster.createTopic('t', { assignments: [[1, 2]] })
  // The simulated window then carries 160 kB/s.
  separate(1, 2, 800)
  const closedCount = eventsOf(cluster, 'peer.disconnected').length
  await cluster.run(sendBulk(cluster, 't', [0], 900_000))
  expect(eventsOf(cluster, 'peer.disconnected')).toHaveLength(closedCount)
})

async function writeBesideBulk(seed, settings = {}) {
  const test = await start(seed, { settings })
  const { cluster, separate } = test
  for (const name of ['quiet', 'bulk']) await cluster.createTopic(name, { assignments: [[1, 2]] })
  separate(1, 2, 100)
  for (let count = 0; count < 3; count++) await cluster.run(sendBulk(cluster, 'bulk', [0], 200_000))
  return { ...test, latenciesMs: write(cluster, 'quiet', { everyMs: 200 }) }
}

it.each([
  ['two lanes', '65536', false],
  ['one lane', '0', true],
])('S10: small writes beside bulk data, with %s', async (seed, bulkBytes, isDelayed) => {
  const { cluster, latenciesMs } = await writeBesideBulk(seed, { 'replica.fetch.bulk.bytes': bulkBytes })
  await cluster.run(sendBulk(cluster, 'bulk', [0, 0, 0], 900_000))
  await cluster.pass(1000)
  expect(Math.max(...latenciesMs) > 300).toBe(isDelayed)
})

it('S10: a restarted follower does not fetch a backlog in the main lane', async () => {
  const { cluster, separate } = await start('backlog')
  for (const name of ['bulk', 'quiet'])
    await cluster.createTopic(name, { assignments: Array.from({ length: 4 }, () => [1, 2, 3]) })
  await cluster.run(cluster.end(cluster.host(3), 'close'))
  for (let count = 0; count < 30; count++) await cluster.run(sendBulk(cluster, 'bulk', [0, 1, 2, 3], 50_000))
  separate(1, 3, 250)
  await cluster.run(cluster.revive(cluster.host(3)))
  await cluster.run(sendBulk(cluster, 'quiet', [0], 1))
  const quiet = () => cluster.host(3).broker.view.partitions.lookupReplica('quiet', 0).log.logEndOffset
  await cluster.run(() => quiet() === 1, 4000)
})

it('S10: a topic leaves the bulk lane when it is quiet again', async () => {
  const { cluster, latenciesMs } = await writeBesideBulk('return')
  await cluster.run(sendBulk(cluster, 'quiet', [0], 200_000))
  await cluster.pass(22_000)
  await cluster.run(sendBulk(cluster, 'bulk', [0], 200_000))
  await cluster.pass(1000)
  latenciesMs.length = 0
  await cluster.run(sendBulk(cluster, 'bulk', [0, 0, 0], 900_000))
  expect(Math.max(...latenciesMs)).toBeLessThan(300)
})

it('S3: both lanes continue after their connections are reset', async () => {
  const { cluster, network } = await writeBesideBulk('reset')
  const sent = sendBulk(cluster, 'bulk', [0, 0], 500_000)
  await cluster.pass(300)
  network.reset('b1', 'b2')
  await cluster.run(sent, 8000)
  expect(cluster.partition('bulk').partitionEpoch).toBe(0)
})

/** Neither of the first two replicas is the controller. */
async function startForCut(seed, minIsr) {
  const test = await start(seed)
  const { cluster } = test
  const [a, b] = [1, 2, 3].filter((id) => id !== cluster.controller.id)
  const configs = { 'min.insync.replicas': String(minIsr) }
  await cluster.createTopic('t', { assignments: [[a, b, cluster.controller.id]], configs })
  const latenciesMs = write(cluster, 't', { everyMs: 500 })
  await cluster.pass(1000)
  return { ...test, a, b, latenciesMs }
}

it.each([
  ['both ways', (network, a, b) => network.partition([a], [b])],
  ['towards the leader', (network, a, b) => network.dropInbound(b, a)],
])('R28: writes pause for under 15 s if two brokers are cut %s', async (seed, cut) => {
  const { cluster, network, a, b, latenciesMs } = await startForCut(seed, 2)
  // The next review of all partitions then comes too early, and the one after it too late.
  await cluster.pass(6000)
  cut(network, `b${a}`, `b${b}`)
  await cluster.pass(15_000)
  expect(latenciesMs.length).toBeGreaterThan(41)
  network.heal()
  await cluster.untilWhole()
})

it('R28: a removed follower is not proposed again while the leader waits for the metadata', async () => {
  const { cluster, network, a, b } = await startForCut('late image', 2)
  // The response of the controller then overtakes the record.
  cluster.host(a).node.disk.latency = { ...USUAL_LATENCY, sync: [40, 40] }
  network.partition([`b${a}`], [`b${b}`])
  await cluster.pass(20_000)
  expect(cluster.partition('t').partitionEpoch).toBe(1)
})

it('R28: a disconnected follower that the partition needs keeps the whole lag time', async () => {
  const { cluster, network, a, b } = await startForCut('needed', 3)
  network.partition([`b${a}`], [`b${b}`])
  await cluster.run(() => cluster.partition('t').partitionEpoch > 0)
  // The controller has moved the leadership to the replica that both reach.
  expect(cluster.partition('t').leader).toBe(cluster.controller.id)
})

it('R28: a connected follower keeps the whole lag time', async () => {
  const { cluster, b } = await startForCut('connected', 2)
  // The simulated window then carries 70 kB/s, so the commit takes longer than a session.
  cluster.simulation.network.delay(`b${cluster.partition('t').leader}`, `b${b}`, [900, 901])
  await cluster.run(sendBulk(cluster, 't', [0], 1_000_000))
  expect(cluster.simulation.nowMs).toBeGreaterThan(15_000)
  expect(cluster.partition('t').partitionEpoch).toBe(0)
})

it('D12: a broker that has just started does not make equally slow disks look slow', async () => {
  const simulation = new Simulation({ seed: 'slow disks' })
  const node = simulation.node('new')
  node.disk.prepareDirectory('/data')
  node.disk.latency = { ...USUAL_LATENCY, sync: [390, 400] }
  const watchdog = new DiskWatchdog(node.env, '/data', 9000)
  await simulation.runUntil(watchdog.files.syncDirectory('/data'))
  const conditions = (otherMs) => new Map([[1, watchdog.condition], [2, { syncMs: otherMs }]]) // prettier-ignore
  expect([isFarSlower({ id: 2 }, conditions(400)), isFarSlower({ id: 1 }, conditions(1))]).toEqual([
    false,
    false,
  ])
})
