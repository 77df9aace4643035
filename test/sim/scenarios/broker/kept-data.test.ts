/** What brokers keep for an operator is reported and bounded, and the bound removes no only copy (docs/development/faults.md ST-5). */
import { expect, it } from 'vitest'
import { findKeptData } from '../../../../src/health/disk-findings.ts'
import { namesIn } from '../../generator/damage-policy.ts'
import { restoreOldLogs } from '../../generator/damage.ts'
import { numbered, readIds, sendEach } from '../../support/records.ts'
import { DIRECTORY, SESSION_MS, SimCluster, type Host } from '../../support/sim-cluster.ts'

const SENT = numbered('a', 10)
const SEGMENT = `${DIRECTORY}/orders-0/${'0'.repeat(20)}.log`
/** Two looks of a broker. */
const LOOKS_MS = 11_000

async function start(seed: string, replicas: number[], configs = {}) {
  const cluster = await SimCluster.start({ seed, brokers: 5 })
  await cluster.createTopic('orders', { assignments: [replicas], configs })
  await sendEach(cluster, 'orders', SENT)
  const admin = cluster.client('operator').admin()
  const move = async (to: number[]) => {
    await cluster.run(admin.alterPartitionReassignments([{ topic: 'orders', partition: 0, replicas: to }]))
    await cluster.run(() => cluster.partition('orders').replicas.join() === to.join())
  }
  /** Lowers the broker's bound to nothing, and returns what it keeps afterwards. */
  const keptOverBound = async (host: Host) => {
    const space = { state: 'ok', totalBytes: 10, usableBytes: 10 }
    host.broker.view.logs.space = () => Promise.resolve(space)
    await cluster.pass(LOOKS_MS)
    const [{ keptLogs = [], setAside = [] }] = await cluster.run(admin.describeLogDirs([host.id]))
    return [...keptLogs, ...setAside]
  }
  return { cluster, admin, move, keptOverBound }
}

/** Broker 1 alone has the records `b`, and an unclean election has chosen broker 2. */
async function loseRecords(seed: string) {
  const world = await start(seed, [1, 2], { 'min.insync.replicas': '1' })
  const { cluster, admin } = world
  await cluster.run(cluster.end(cluster.host(2), 'close'))
  await sendEach(cluster, 'orders', ['b'])
  await cluster.run(cluster.end(cluster.host(1), 'close'))
  await cluster.run(cluster.revive(cluster.host(2)))
  await cluster.run(admin.electLeaders([{ topic: 'orders', partition: 0 }], { election: 'unclean' }))
  return world
}

const straysOn = (host: Host) => namesIn(host).filter((name) => /-(stray|delete)$/.test(name))

it('ST-5: lost records stay set aside after retention has passed their offsets', async () => {
  const { cluster, admin, keptOverBound } = await loseRecords('trimmed')
  await cluster.run(cluster.revive(cluster.host(1)))
  await sendEach(cluster, 'orders', numbered('c', 5))
  await cluster.untilWhole()
  await cluster.run(admin.deleteRecords([{ topic: 'orders', partition: 0, before: 14 }]))
  expect(await keptOverBound(cluster.host(1))).toMatchObject([{ startOffset: 10, isRestored: false }])
})

it('ST-5: a stray log is kept if the leader lacks its records, although no loss was accepted', async () => {
  const { cluster, move, keptOverBound } = await start('unrecorded', [2, 3], { 'min.insync.replicas': '1' })
  const backup = cluster.host(2).node.disk.backUp()
  await sendEach(cluster, 'orders', ['b'])
  await cluster.run(cluster.end(cluster.host(3), 'close'))
  await cluster.run(cluster.end(cluster.host(2), 'close'))
  restoreOldLogs(cluster.host(2), backup)
  await cluster.run(cluster.revive(cluster.host(2)))
  await move([2, 1])
  await sendEach(cluster, 'orders', numbered('c', 5))
  await cluster.run(cluster.revive(cluster.host(3)))
  expect(cluster.partition('orders').lossEpoch).toBeUndefined()
  expect(await keptOverBound(cluster.host(3))).toMatchObject([{ kind: 'stray', endOffset: 11 }])
})

it('R22: a sole replica that returns with an empty disk is an accepted loss', async () => {
  const { cluster } = await start('sole', [2], { 'min.insync.replicas': '1' })
  await cluster.run(cluster.end(cluster.host(2), 'close'))
  cluster.wipe(cluster.host(2))
  await cluster.run(cluster.revive(cluster.host(2)))
  expect(cluster.partition('orders')).toMatchObject({ leader: 2, lossEpoch: 2 })
})

it('ST-5: the old copy of a refetched log is removed before the new copy is complete', async () => {
  const { cluster, keptOverBound } = await start('refetch', [1, 2, 3])
  const host = cluster.host(3)
  cluster.simulation.network.partition(['b3'], ['b1'])
  await cluster.run(host.broker.view.logs.get('orders', 0).truncateFullyAndStartAt(0, { preserve: true }))
  expect(await cluster.run(host.broker.view.logs.listSetAside())).toMatchObject([{ isRestored: false }])
  // The leader responds to other requests, but this replica appends nothing.
  host.broker.view.partitions.lookupReplica('orders', 0).stop('NOT_LEADER_OR_FOLLOWER')
  cluster.simulation.network.heal()
  expect(await keptOverBound(host)).toEqual([])
  expect(host.broker.view.logs.get('orders', 0).logEndOffset).toBe(0)
})

it('ST-5: a stray log is named in a health note, and is deleted with its topic', async () => {
  const { cluster, admin, move } = await start('named', [1, 2, 3])
  const host = cluster.host(3)
  await cluster.run(cluster.end(host, 'close'))
  await move([1, 2])
  await cluster.run(cluster.revive(host))
  await cluster.restart(host, 'crash')
  await cluster.pass(LOOKS_MS)
  const logDirs = await cluster.run(admin.describeLogDirs([3]))
  const path = `${DIRECTORY}/${straysOn(host)[0]}`
  expect(logDirs[0].keptLogs).toMatchObject([
    { kind: 'stray', topic: 'orders', partition: 0, startOffset: 0, endOffset: 10, path },
  ])
  expect(findKeptData(logDirs)).toMatchObject([
    { message: expect.stringContaining(path), partitions: ['orders-0'] },
  ])
  await cluster.run(admin.deleteTopics(['orders']))
  await cluster.pass(LOOKS_MS)
  expect(straysOn(host)).toEqual([])
})

it('ST-5: a stray above the bound is removed once two replicas are in sync', async () => {
  const { cluster, move, keptOverBound } = await start('redundant', [1, 2, 3])
  const host = cluster.host(3)
  await cluster.run(cluster.end(host, 'close'))
  await move([1, 2])
  await cluster.run(cluster.end(cluster.host(2), 'close'))
  await cluster.run(cluster.revive(host))
  await cluster.restart(host, 'close')
  expect(await keptOverBound(host)).toHaveLength(1)
  await cluster.run(cluster.revive(cluster.host(2)))
  expect(await keptOverBound(host)).toEqual([])
  expect(straysOn(host)).toEqual([])
})

it('ST-5: a corrupt log is listed while it is quarantined, and removed above the bound once it is replaced', async () => {
  const { cluster, keptOverBound } = await start('quarantined', [1, 2, 3])
  for (const id of [3, 2, 1]) await cluster.run(cluster.end(cluster.host(id), 'close'))
  const host = cluster.host(1)
  host.node.disk.cutOff(SEGMENT, 200)
  await cluster.run(cluster.revive(host))
  expect(await keptOverBound(host)).toMatchObject([{ kind: 'quarantined', path: `${DIRECTORY}/orders-0` }])
  for (const id of [2, 3]) void cluster.revive(cluster.host(id))
  await cluster.untilWhole()
  expect(await keptOverBound(host)).toEqual([])
  expect(await readIds(cluster, 'orders')).toEqual(SENT)
})

it('ST-5: a stray with records that an unclean election lost stays above the bound', async () => {
  const { cluster, move, keptOverBound } = await loseRecords('lost stray')
  await move([2, 3])
  await cluster.run(cluster.revive(cluster.host(1)))
  expect(await keptOverBound(cluster.host(1))).toMatchObject([{ kind: 'stray', endOffset: 11 }])
})

it('ST-5: a set-aside file with lost records stays above the bound, also when its replica is moved', async () => {
  const { cluster, move, keptOverBound } = await loseRecords('lost file')
  const host = cluster.host(1)
  await cluster.run(cluster.revive(host))
  await cluster.untilWhole()
  expect(await keptOverBound(host)).toMatchObject([{ cause: 'truncated', startOffset: 10, endOffset: 11 }])
  await move([2, 3])
  expect(await keptOverBound(host)).toMatchObject([{ kind: 'stray' }])
  expect(namesIn(host, straysOn(host)[0]).filter((name) => name.endsWith('.set-aside'))).toHaveLength(1)
})

it('ST-5: a set-aside file whose records the log holds again is removed above the bound', async () => {
  const { cluster, keptOverBound } = await start('restored', [1, 2, 3])
  const host = cluster.host(3)
  cluster.kill(host, 'crash')
  host.node.disk.flipBit(SEGMENT, 300, 0)
  await cluster.pass(2 * SESSION_MS)
  await cluster.run(cluster.revive(host))
  await cluster.untilWhole()
  await cluster.pass(LOOKS_MS)
  expect(await cluster.run(host.broker.view.logs.listSetAside())).toMatchObject([{ isRestored: true }])
  expect(await keptOverBound(host)).toEqual([])
})

it('ST-5: a record that its producer retries is not reported, also after retention and a restart', async () => {
  const cluster = await SimCluster.start({ seed: 'retried', brokers: 5 })
  const configs = { 'min.insync.replicas': '1', 'message.timestamp.type': 'LogAppendTime' }
  await cluster.createTopic('orders', { assignments: [[1, 2]], configs })
  const [first, second] = [cluster.host(1), cluster.host(2)]
  const { network } = cluster.simulation
  const producer = cluster.client('writer').producer()
  const admin = cluster.client('operator').admin()
  await cluster.run(producer.send({ topic: 'orders', value: 'a' }))
  // Only broker 1 gets the record, and both stop before it is acknowledged.
  network.partition(['b1'], ['b2'])
  const sent = producer.send({ topic: 'orders', value: 'b' })
  await cluster.pass(300)
  for (const host of [first, second]) cluster.kill(host, 'crash')
  network.heal()
  await cluster.pass(2 * SESSION_MS)
  await cluster.run(cluster.revive(second))
  if (cluster.partition('orders').leader === null)
    await cluster.run(admin.electLeaders([{ topic: 'orders', partition: 0 }], { election: 'unclean' }))
  await cluster.run(sent)
  await cluster.run(cluster.revive(first))
  await cluster.untilWhole()
  await cluster.pass(1000)
  const setAside = async () => (await cluster.run(admin.describeLogDirs([1])))[0].setAside ?? []
  expect(await setAside()).toMatchObject([{ startOffset: 1, cause: 'truncated', isRestored: true }])
  expect(findKeptData([{ brokerId: 1, setAside: await setAside() }])).toEqual([])

  await cluster.run(cluster.end(first, 'close'))
  await cluster.run(producer.send({ topic: 'orders', value: 'c' }))
  await cluster.run(cluster.revive(first))
  await cluster.untilWhole()
  await cluster.run(admin.deleteRecords([{ topic: 'orders', partition: 0, before: 3 }]))
  await cluster.restart(first, 'close')
  await cluster.untilWhole()
  const [file] = await setAside()
  expect(file.isRestored).toBe(true)

  await cluster.run(first.node.env.files.remove(file.path))
  expect(await setAside()).toEqual([])
  expect(first.node.disk.contents(`${file.path}.retried`)).toBeNull()
})
