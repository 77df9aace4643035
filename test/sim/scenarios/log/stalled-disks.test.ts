/** Disks that hang or are slow (docs/development/faults.md D12, S9). */
import { expect, it } from 'vitest'
import { USUAL_LATENCY } from '../../../../src/env/sim/sim-disk.ts'
import { numbered, readIds, sendEach } from '../../support/records.ts'
import { SESSION_MS, SimCluster, type Host } from '../../support/sim-cluster.ts'

const DEFAULT_TIMEOUTS = {
  'broker.session.timeout.ms': '9000',
  'broker.heartbeat.interval.ms': '2000',
  'replica.lag.time.max.ms': '30000',
  'controller.quorum.election.timeout.ms': '300',
  'controller.quorum.fetch.timeout.ms': '2000',
}
const ROLES = ['controller and leader', 'controller', 'leader', 'follower']

async function start(seed: string, role: string, settings = {}, replicaCount = 3) {
  const cluster = await SimCluster.start({ seed: `${seed} ${role}`, settings })
  const victim = role.includes('controller')
    ? cluster.controller
    : cluster.host((cluster.controller.id % 3) + 1)
  const others = cluster.hosts.filter((host) => host !== victim).map(({ id }) => id)
  const replicas = role.includes('leader') ? [victim.id, ...others] : [others[0], victim.id, others[1]]
  await cluster.createTopic('orders', { assignments: [replicas.slice(0, replicaCount)] })
  const producer = cluster.client('writer', { requestTimeoutMs: 30_000 }).producer()
  let count = 0
  /** @returns How long the write took. */
  const write = async (): Promise<number> => {
    const startMs = cluster.simulation.nowMs
    await cluster.run(producer.send({ topic: 'orders', value: `a${count++}|` }))
    return cluster.simulation.nowMs - startMs
  }
  const writeFor = async (ms: number): Promise<void> => {
    for (
      const endMs = cluster.simulation.nowMs + ms;
      cluster.simulation.nowMs < endMs;
      await cluster.pass(200)
    )
      await write()
  }
  await write()
  return { cluster, victim, write, writeFor, sent: () => numbered('a', count) }
}

const slowDown = ({ node }: Host, ms: number) => (node.disk.latency = { ...USUAL_LATENCY, sync: [ms, ms] })

it.each(ROLES)(
  'D12: the others take over within two session timeouts when the disk of the %s hangs',
  async (role) => {
    const { cluster, victim, write, sent } = await start('hung', role, DEFAULT_TIMEOUTS)
    victim.node.disk.stall()
    expect(await write()).toBeLessThan(18_000)
    expect(victim.broker.unreadiness()).toEqual([expect.stringContaining('log.disk.timeout.ms')])
    expect(victim.broker.metrics()).toContain('millrace_disk_stalled 1')
    await cluster.createTopic('other', { replicationFactor: 2 })
    await cluster.pass(60_000)
    expect(await write()).toBeLessThan(100)
    victim.node.disk.unstall()
    await cluster.untilWhole(10_000)
    expect(await readIds(cluster, 'orders')).toEqual(sent())
  },
)

it.each(ROLES)(
  'D12: a %s that needs 2 s per sync leaves the ISR within 15 s, stays out, and returns',
  async (role) => {
    const { cluster, victim, write, writeFor } = await start('slow', role, DEFAULT_TIMEOUTS)
    slowDown(victim, 2000)
    await writeFor(role === 'controller and leader' ? 25_000 : 15_000)
    const { isr, partitionEpoch } = cluster.partition('orders')
    expect(isr).not.toContain(victim.id)
    await writeFor(20_000)
    await cluster.pass(60_000)
    expect(await write()).toBeLessThan(100)
    expect(cluster.partition('orders').partitionEpoch).toBe(partitionEpoch)
    victim.node.disk.latency = USUAL_LATENCY
    await cluster.untilWhole(20_000)
  },
)

it('keeps a slow follower in the ISR if only one replica would remain', async () => {
  const { cluster, victim, writeFor } = await start(
    'needed',
    'follower',
    { ...DEFAULT_TIMEOUTS, 'min.insync.replicas': '1' },
    2,
  )
  slowDown(victim, 2000)
  await writeFor(30_000)
  expect(cluster.image.brokers.get(victim.id).isDiskSlow).toBe(true)
  expect(cluster.partition('orders').isr).toContain(victim.id)
})

it('keeps working, and survives a failover, when every disk needs 2 s per sync', async () => {
  const { cluster, victim, write, writeFor, sent } = await start(
    'all slow',
    'controller and leader',
    DEFAULT_TIMEOUTS,
  )
  const { partitionEpoch } = cluster.partition('orders')
  for (const host of cluster.hosts) slowDown(host, 2000)
  await writeFor(60_000)
  expect(cluster.partition('orders').partitionEpoch).toBe(partitionEpoch)
  cluster.kill(victim, 'crash')
  expect(await write()).toBeLessThan(60_000)
  expect(await readIds(cluster, 'orders')).toEqual(sent())
})

it('does not mistake a pause of the process for a disk stall', async () => {
  const { cluster, victim, write } = await start('paused', 'follower')
  slowDown(victim, 100)
  await write()
  cluster.simulation.schedule(20, 'pause', () => victim.node.pause())
  await sendEach(cluster, 'orders', ['b'])
  await cluster.pass(3 * SESSION_MS)
  victim.node.resume()
  await cluster.untilWhole()
  expect(cluster.said.filter(({ fields }) => fields.event === 'log.disk_stalled')).toEqual([])
})

it('turns a single broker unready while its disk hangs', async () => {
  const cluster = await SimCluster.start({
    seed: 'alone',
    brokers: 1,
    settings: { 'controller.quorum.voters': '', 'min.insync.replicas': '1' },
  })
  await cluster.createTopic('orders', { replicationFactor: 1 })
  const [{ node, broker }] = cluster.hosts
  const producer = cluster.client('writer').producer()
  await cluster.run(producer.send({ topic: 'orders', value: 'a|' }))
  node.disk.stall()
  const sending = producer.send({ topic: 'orders', value: 'b|' })
  await cluster.run(() => broker.unreadiness().length > 0, 2 * SESSION_MS)
  await expect(cluster.run(cluster.client('operator').admin().describeLogDirs([1]))).rejects.toMatchObject({
    code: 'KAFKA_STORAGE_ERROR',
  })
  node.disk.unstall()
  await cluster.run(sending)
  await cluster.untilWhole()
})
