/** One log can lead when a commit point or a verified shutdown proves it complete (docs/development/faults.md R25, R26). */
import { describe, expect, it } from 'vitest'
import { assessHealth } from '../../../../src/health/assess-health.ts'
import { remove, restoreOldLogs } from '../../generator/damage.ts'
import { numbered, readIds, sendEach } from '../../support/records.ts'
import { SESSION_MS, SimCluster } from '../../support/sim-cluster.ts'

const SENT = numbered('a', 10)
const ORDERS = { topic: 'orders', partition: 0 }

/** `rollBack` takes a stopped broker's logs back to the first half of the records. */
async function start(seed, { replicas = [3, 2, 1], configs = {}, ...options } = {}) {
  const cluster = await SimCluster.start({ seed, ...options })
  await cluster.createTopic('orders', { assignments: [replicas], configs })
  await sendEach(cluster, 'orders', SENT.slice(0, 5))
  const backups = new Map(cluster.hosts.map(({ id, node }) => [id, node.disk.backUp()]))
  await sendEach(cluster, 'orders', SENT.slice(5))
  return { cluster, rollBack: (id) => restoreOldLogs(cluster.host(id), backups.get(id)) }
}

async function stop(cluster, ...ids) {
  for (const id of ids) await cluster.run(cluster.end(cluster.host(id), 'close'))
}

async function revive(cluster, ...ids) {
  await cluster.run(Promise.all(ids.map((id) => cluster.revive(cluster.host(id)))))
  await cluster.pass(3 * SESSION_MS)
}

async function renew(cluster, id) {
  await stop(cluster, id)
  cluster.wipe(cluster.host(id))
  await revive(cluster, id)
}

async function operate(cluster, task) {
  const client = cluster.client('operator')
  const result = await cluster.run(task(client.admin(), client))
  await cluster.run(client.close())
  return result
}

const finding = (cluster, name) =>
  operate(cluster, async (admin) => {
    const facts = { cluster: await admin.describeCluster(), topics: await admin.describeTopics(null) }
    const { findings } = assessHealth({
      ...facts,
      minInsyncReplicas: new Map(),
      reassignments: [],
      logDirs: [],
    })
    return findings.find((each) => each.name === name)
  })

async function expectServed(cluster, ids = SENT) {
  await sendEach(cluster, 'orders', ['next'])
  expect(await readIds(cluster, 'orders')).toEqual([...ids, 'next'])
  for (const field of ['commitPoint', 'verifiedReplicas', 'lossEpoch'])
    expect(cluster.partition('orders')).not.toHaveProperty(field)
}

describe('A commit point', () => {
  it('R25: replaces the only replica that was running when the partition was created', async () => {
    const cluster = await SimCluster.start({ seed: 'created alone', brokers: 5 })
    await stop(cluster, 4, 5)
    await operate(cluster, (admin) => admin.createTopics([{ name: 'orders', assignments: [[3, 4, 5]] }]))
    await cluster.pass(500)
    expect(cluster.partition('orders').isr).toEqual([3])
    cluster.kill(cluster.host(3), 'power cut')
    await revive(cluster, 4, 5)
    expect(cluster.partition('orders').leader).not.toBeNull()
    await expectServed(cluster, [])
  })

  it('R25: replaces a first leader that had died before its partitions were created', async () => {
    const cluster = await SimCluster.start({ seed: 'created on a dead broker', brokers: 7 })
    await stop(cluster, 5, 6)
    await operate(cluster, async (admin) => {
      await admin.listTopics()
      cluster.kill(cluster.host(4), 'power cut')
      await admin.createTopics([{ name: 'orders', assignments: [[4, 5, 6]] }])
    })
    await revive(cluster, 5, 6)
    expect(cluster.partition('orders').leader).not.toBeNull()
    await expectServed(cluster, [])
  })

  it.each(['disk', 'memory'])(
    'R25: lets a first leader commit alone if min.insync.replicas is 1, with durability=%s',
    async (durability) => {
      const cluster = await SimCluster.start({ seed: 'commits alone', brokers: 5 })
      await stop(cluster, 4, 5)
      const configs = { 'min.insync.replicas': '1', durability }
      await operate(cluster, (admin) =>
        admin.createTopics([{ name: 'orders', assignments: [[3, 4, 5]], configs }]),
      )
      await sendEach(cluster, 'orders', SENT)
      cluster.kill(cluster.host(3), 'power cut')
      await revive(cluster, 4, 5)
      expect(cluster.partition('orders').leader).toBeNull()
    },
  )

  it.each(['disk', 'os'])(
    'R25: replaces the machine that stopped last, with durability=%s',
    async (durability) => {
      const { cluster } = await start(`last ${durability}`, { configs: { durability } })
      await stop(cluster, 1, 2, 3)
      remove(cluster.host(2), '.kafka_cleanshutdown')
      await revive(cluster, 1, 2)
      await expectServed(cluster)
    },
  )

  it.each([[[1, 2]], [[3]]])(
    'R25: is found in a log without records, after new volumes for %j',
    async (ids) => {
      const { cluster } = await start('expired')
      await operate(cluster, (admin) => admin.deleteRecords([{ ...ORDERS, before: SENT.length }]))
      for (const id of ids) await renew(cluster, id)
      if (cluster.partition('orders').leader !== 3)
        await operate(cluster, (admin) => admin.electLeaders([ORDERS]))
      await stop(cluster, 1, 2, 3)
      remove(cluster.host(2), '.kafka_cleanshutdown')
      await revive(cluster, 1, 2)
      expect(cluster.partition('orders').leader).not.toBeNull()
      await expectServed(cluster, [])
    },
  )

  it.each([[[]], [['c']]])(
    'R25: covers a claim that was deleted before the log was fetched: %j',
    async (kept) => {
      const { cluster } = await start('old claim', { brokers: 5 })
      await cluster.pass(1000)
      await stop(cluster, 1)
      await sendEach(cluster, 'orders', ['b', ...kept])
      await operate(cluster, (admin) => admin.deleteRecords([{ ...ORDERS, before: SENT.length + 1 }]))
      await renew(cluster, 2)
      await stop(cluster, 2, 3)
      await revive(cluster, 1)
      await revive(cluster, 2)
      expect(cluster.partition('orders').leader).toBe(2)
      await expectServed(cluster, kept)
    },
  )

  it.each([[[2, 3, 4]], [[2, 3]]])(
    'waits a session for acks=1 records under a controller that kept running: brokers %j',
    async (ids) => {
      const cluster = new SimCluster({ seed: 'dedicated', brokers: 1 })
      cluster.host(1).settings = { 'process.roles': 'controller' }
      while (cluster.hosts.length < 4) cluster.addHost()
      await cluster.begun()
      await cluster.createTopic('orders', {
        assignments: [[4, 3, 2]],
        configs: { 'min.insync.replicas': '2' },
      })
      await sendEach(cluster, 'orders', SENT)
      await stop(cluster, 2, 3)
      await operate(cluster, (_, client) =>
        client.producer({ acks: 1 }).send({ topic: 'orders', value: 'late' }),
      )
      await stop(cluster, 4)
      await cluster.pass(2 * SESSION_MS)
      for (const id of ids) await cluster.run(cluster.revive(cluster.host(id)))
      await cluster.pass(2 * SESSION_MS)
      expect(await readIds(cluster, 'orders')).toHaveLength(SENT.length + Number(ids.includes(4)))
    },
  )

  it('R25: is awaited by the shutdown that takes the quorum away', async () => {
    const { cluster } = await start('late report')
    await stop(cluster, 1)
    const { commitPoints } = cluster.host(3).broker.view.partitions.lookup('orders', 0)
    commitPoints.take = () => null
    const stopping = cluster.end(cluster.host(2), 'close')
    await cluster.pass(2000)
    expect(cluster.host(2).node.isUp).toBe(true)
    await cluster.run(stopping, 5000)
    expect(cluster.said.map(({ fields }) => fields.event)).toContain('broker.commit_points_missing')
  })

  it('R25: lets an out-of-sync replica lead in place of a candidate that was rolled back', async () => {
    const { cluster, rollBack } = await start('outsider')
    await stop(cluster, 1, 2, 3)
    rollBack(2)
    await revive(cluster, 1, 2)
    expect(cluster.partition('orders').leader).toBe(1)
    await expectServed(cluster)
  })

  it('R25: elects no log that lacks it, and health names the machine and the risk', async () => {
    const { cluster, rollBack } = await start('lacking')
    await stop(cluster, 1)
    await sendEach(cluster, 'orders', ['b'])
    await stop(cluster, 2, 3)
    rollBack(2)
    await revive(cluster, 1, 2)
    expect(cluster.partition('orders')).toMatchObject({ leader: null, commitPoint: { endOffset: 11 } })
    expect((await finding(cluster, 'no-leader')).advice).toMatch(
      /waits for broker 3 \(b3:\d+\).*only if that disk/,
    )
    await revive(cluster, 3)
    await expectServed(cluster, [...SENT, 'b'])
  })

  it('R25: is reported by the last leader when it stops, with min.insync.replicas=1', async () => {
    const configs = { 'min.insync.replicas': '1' }
    const { cluster } = await start('lone', { replicas: [3, 2], configs, brokers: 5 })
    await stop(cluster, 2, 3)
    await revive(cluster, 2)
    await expectServed(cluster)
  })

  it('R25: is not reported by a leader that is unconfirmed since its restart', async () => {
    const configs = { 'min.insync.replicas': '1' }
    const { cluster, rollBack } = await start('unconfirmed', { replicas: [3, 2], configs, brokers: 5 })
    await stop(cluster, 2, 3)
    rollBack(3)
    await revive(cluster, 3)
    expect(cluster.partition('orders').leader).toBe(3)
    await stop(cluster, 3)
    expect(cluster.partition('orders').commitPoint).toBeUndefined()
  })

  it('is voided when min.insync.replicas is lowered', async () => {
    const { cluster } = await start('lowered', { replicas: [3, 2] })
    await stop(cluster, 2)
    expect(cluster.partition('orders').commitPoint).toEqual({ startOffset: 0, endOffset: 10, epoch: 0 })
    const configs = [{ name: 'min.insync.replicas', configOperation: 0, value: '1' }]
    const resources = [{ resourceType: 2, resourceName: 'orders', configs }]
    await cluster.call(cluster.host(1), 'IncrementalAlterConfigs', 1, { resources, validateOnly: false })
    await expectServed(cluster)
  })

  it.each([
    ['in flight', (partition) => partition.leaderState.isReportingPoint],
    ['recorded', (partition) => !partition.commitPoints.isAwaited],
  ])('R25: stops commits under any minimum while it is %s', async (name, isReached) => {
    const { cluster } = await start(name, { replicas: [3, 2] })
    const partition = cluster.host(3).broker.view.partitions.lookup('orders', 0)
    cluster.kill(cluster.host(2), 'crash')
    await cluster.run(() => isReached(partition))
    expect(partition.leaderState.committableOffset(1)).toBe(-1)
    // The controller's minimum stays at 2, so only the leader's request can void the point.
    await cluster.run(() => !partition.commitPoints.isAwaited)
    const { partitionEpoch } = cluster.partition('orders')
    partition.updateMinInsyncReplicas(1)
    await cluster.run(() => cluster.partition('orders').partitionEpoch > partitionEpoch)
    expect(cluster.partition('orders').commitPoint).toBeUndefined()
  })

  it("R25: covers records that the previous leader committed without this leader's knowledge", async () => {
    const { cluster } = await start('inherited', { replicas: [3, 2] })
    const [leader, follower] = [3, 2].map((id) =>
      cluster.host(id).broker.view.partitions.lookupReplica('orders', 0),
    )
    cluster
      .client('writer')
      .producer()
      .send({ ...ORDERS, value: 'b|' })
      .catch(() => undefined)
    await cluster.run(() => leader.highWatermark === 11)
    cluster.kill(cluster.host(3), 'crash')
    await cluster.run(() => cluster.partition('orders').commitPoint !== undefined)
    expect(follower.highWatermark).toBeLessThan(11)
    expect(cluster.partition('orders').commitPoint.endOffset).toBe(11)
  })

  it('keeps the acks=1 records of a last leader that starts a little later', async () => {
    const { cluster } = await start('late')
    await stop(cluster, 1, 2)
    await operate(cluster, (_admin, client) =>
      client.producer({ acks: 1, idempotent: false }).send({ ...ORDERS, value: 'b|' }),
    )
    await stop(cluster, 3)
    await cluster.run(Promise.all([1, 2].map((id) => cluster.revive(cluster.host(id)))))
    await revive(cluster, 3)
    await expectServed(cluster, [...SENT, 'b'])
  })
})

describe('A clean stop without a quorum', () => {
  /** Only brokers 2 and 3 have the last record, and 3 is dead. */
  async function stopAlone(seed) {
    const world = await start(seed)
    await stop(world.cluster, 1)
    const backup = world.cluster.host(2).node.disk.backUp()
    await sendEach(world.cluster, 'orders', ['b'])
    world.cluster.kill(world.cluster.host(3), 'crash')
    await world.cluster.run(world.cluster.end(world.cluster.host(2), 'close'), 2900)
    // Broker 1 claims nothing that the backup lacks, so only the checksum shows the loss.
    return { ...world, rollBack: () => restoreOldLogs(world.cluster.host(2), backup) }
  }

  it('R26: leaves a log that can lead alone', async () => {
    const { cluster } = await stopAlone('verified')
    await revive(cluster, 1, 2)
    await expectServed(cluster, [...SENT, 'b'])
  })

  it('R26: does not verify a log that changed afterwards, even after another clean stop', async () => {
    const { cluster, rollBack } = await stopAlone('changed')
    rollBack()
    await revive(cluster, 1, 2)
    await stop(cluster, 2)
    await revive(cluster, 2)
    expect(cluster.partition('orders').leader).toBeNull()
    await revive(cluster, 3)
    await expectServed(cluster, [...SENT, 'b'])
  })

  it('R26: does not verify a copy of the whole disk from an earlier stop', async () => {
    const { cluster } = await start('cold copy', { replicas: [3, 2], brokers: 5 })
    await stop(cluster, 2)
    const backup = cluster.host(2).node.disk.backUp()
    await revive(cluster, 2)
    await sendEach(cluster, 'orders', ['b'])
    for (const id of [2, 3]) cluster.kill(cluster.host(id), 'crash')
    cluster.host(2).node.disk.restore(backup)
    await revive(cluster, 2)
    expect(cluster.partition('orders').leader).toBeNull()
  })
})

describe('A sole replica', () => {
  const SOLE = { replicas: [3], configs: { 'min.insync.replicas': '1' } }
  const accept = (cluster) =>
    operate(cluster, (admin) => admin.electLeaders([ORDERS], { election: 'unclean' }))

  it('is reported after a boot without its volume until the loss is accepted, and keeps what returns', async () => {
    const { cluster } = await start('unmounted', SOLE)
    const host = cluster.host(3)
    await cluster.restart(host, 'crash')
    expect(await finding(cluster, 'lost-log')).toBeUndefined()
    await stop(cluster, 3)
    const volume = host.node.disk.backUp()
    cluster.wipe(host)
    await revive(cluster, 3)
    await sendEach(cluster, 'orders', ['b'])
    expect(await finding(cluster, 'lost-log')).toMatchObject({ partitions: ['orders-0'] })
    await stop(cluster, 3)
    host.node.disk.restore(volume)
    await revive(cluster, 3)
    await operate(cluster, (admin) => admin.electLeaders([ORDERS]))
    expect(await finding(cluster, 'lost-log')).toMatchObject({ partitions: ['orders-0'] })
    await accept(cluster)
    expect(await finding(cluster, 'lost-log')).toBeUndefined()
    expect(await readIds(cluster, 'orders')).toEqual(SENT)
  })

  it('is reported when only its directory is gone', async () => {
    const { cluster } = await start('removed', SOLE)
    await cluster.createTopic('other', { assignments: [[3]], configs: SOLE.configs })
    await stop(cluster, 3)
    remove(cluster.host(3), 'orders-0')
    await revive(cluster, 3)
    await sendEach(cluster, 'orders', ['b'])
    expect(await finding(cluster, 'lost-log')).toMatchObject({ partitions: ['orders-0'] })
  })
})
