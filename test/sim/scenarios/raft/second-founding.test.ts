/** Voters that lose their metadata while a broker still has it (docs/development/faults.md M14). */
import { expect, it, beforeEach, vi } from 'vitest'
import { RaftQuorum } from '../../../../src/raft/raft-quorum.ts'
import { recoverQuorum } from '../../../../src/broker/cluster/quorum-recovery.ts'
import { batch } from '../../../compat/differential/batches.ts'
import { numbered, readIds, sendEach } from '../../support/records.ts'
import { DIRECTORY, SESSION_MS, SimCluster } from '../../support/sim-cluster.ts'

const SENT = numbered('a', 3)
const METADATA = `${DIRECTORY}/__cluster_metadata-0`
const SNAPSHOTS = { 'metadata.log.max.record.bytes.between.snapshots': '1024' }

/** Whether a leader gives its quorum an identity. Quorums below feature level 4 had none. */
let storesIdentity
beforeEach(() => {
  storesIdentity = true
  const open = RaftQuorum.open.bind(RaftQuorum)
  const spy = vi.spyOn(RaftQuorum, 'open').mockImplementation((ports, { cluster, ...options }) => {
    const allowsFoundingId = () => storesIdentity && cluster.allowsFoundingId()
    return open(ports, { ...options, cluster: { ...cluster, allowsFoundingId } })
  })
  return () => spy.mockRestore()
})
const foundingOf = ({ broker }) => broker.view.quorum.describe().foundingId
const saidBy = (cluster, host, event) =>
  cluster.said.filter(({ node, fields }) => node === host.name && fields.event === event)

/** Three dedicated controllers and one broker. */
async function start(seed, level = 4) {
  const settings = { 'default.replication.factor': '1', 'min.insync.replicas': '1' }
  const cluster = new SimCluster({ seed, settings })
  const voters = [...cluster.hosts]
  const broker = cluster.addHost()
  for (const host of voters) host.settings = { 'process.roles': 'controller' }
  storesIdentity = level >= 4
  await cluster.begun()
  await cluster.createTopic('orders')
  await sendEach(cluster, 'orders', SENT)
  await cluster.pass(1500)
  return { cluster, voters, broker }
}

/** @returns The lost volumes. */
function bootEmpty(cluster, voters, settings = {}) {
  for (const host of voters) cluster.kill(host, 'power cut')
  return voters.map((host) => {
    const volume = host.node.disk.backUp()
    cluster.wipe(host)
    void cluster.revive(host, settings)
    return volume
  })
}

async function returnVolumes(cluster, voters, volumes) {
  for (const host of voters) cluster.kill(host, 'power cut')
  voters.forEach((host, index) => host.node.disk.restore(volumes[index]))
  await cluster.run(Promise.all(voters.map((host) => cluster.revive(host))))
  await cluster.untilWhole()
}

/** Makes the metadata log longer. */
async function churn(cluster, count) {
  for (let index = 0; index < count; index++) {
    const configs = [{ name: 'log.retention.ms', configOperation: 0, value: String(1e9 + index) }]
    const resources = [{ resourceType: 4, resourceName: '', configs }]
    await cluster.call(cluster.controller, 'IncrementalAlterConfigs', 1, { resources, validateOnly: false })
  }
}

function metadataOf({ node }) {
  const names = [...node.disk.find(METADATA).live.keys()].filter((name) => /\.(log|checkpoint)$/.test(name))
  return names.map((name) => [name, Buffer.from(node.disk.contents(`${METADATA}/${name}`)).toString('hex')])
}

it.each([3, 4])(
  'M14: empty voters wait while a broker holds metadata, and follow its recovery, at level %i',
  async (level) => {
    const { cluster, voters, broker } = await start('wait', level)
    bootEmpty(cluster, voters)
    await cluster.pass(6 * SESSION_MS)
    expect(
      voters.map((host) => host.broker),
      'M14',
    ).toEqual([null, null, null])
    expect(saidBy(cluster, voters[0], 'broker.join_blocked').at(-1).message).toMatch(
      /node 4 .* quorum recover.*bootstrap\.force/,
    )

    cluster.kill(broker, 'crash')
    broker.node.restart()
    await cluster.run(recoverQuorum(broker.node.env, DIRECTORY, false))
    void cluster.revive(broker)
    await cluster.untilWhole()
    expect(await readIds(cluster, 'orders')).toEqual(SENT)
  },
)

it('M14: a forced bootstrap deletes nothing on a running broker, which serves again when the volumes return', async () => {
  const { cluster, voters, broker } = await start('forced')
  const [founding, epoch, before] = [
    foundingOf(broker),
    broker.broker.view.quorum.leaderEpoch,
    metadataOf(broker),
  ]
  const volumes = bootEmpty(cluster, voters, { 'controller.quorum.bootstrap.force': 'true' })
  await cluster.run(() => voters.every((host) => host.broker !== null))
  await cluster.pass(3 * SESSION_MS)
  expect(new Set([founding, null, ...voters.map(foundingOf)]).size).toBe(3)
  expect([broker.broker.view.quorum.leaderEpoch, metadataOf(broker)], 'M14').toEqual([epoch, before])
  expect(saidBy(cluster, broker, 'raft.node_refused')[0].message).toMatch(
    /keeps its metadata.*quorum recover/,
  )
  await returnVolumes(cluster, voters, volumes)
  expect(await readIds(cluster, 'orders')).toEqual(SENT)
})

const LOGS = { shorter: [0, {}], longer: [40, {}], 'in a snapshot': [120, SNAPSHOTS] }

it.each(
  [
    [3, 3],
    [3, 4],
    [4, 3],
    [4, 4],
  ].flatMap((levels) => Object.keys(LOGS).map((log) => [...levels, log])),
)(
  'M14: a broker of level %i keeps its metadata after a second bootstrap of level %i whose log is %s',
  async (level, secondLevel, log) => {
    const { cluster, voters, broker } = await start('second', level)
    cluster.kill(broker, 'crash')
    // The hardest case: the broker has no recovery point, and the two logs have the same epochs.
    for (const layer of ['live', 'durable'])
      if (log === 'longer') broker.node.disk.find(METADATA)[layer].delete('recovery-point-offset-checkpoint')
    const before = metadataOf(broker)
    storesIdentity = secondLevel >= 4
    const volumes = bootEmpty(cluster, voters, LOGS[log][1])
    await cluster.run(() => voters.every((host) => host.broker !== null))
    await churn(cluster, LOGS[log][0])
    storesIdentity = true
    void cluster.revive(broker)
    await cluster.pass(4 * SESSION_MS)
    expect([broker.broker, broker.failure, metadataOf(broker)], 'M14').toEqual([null, null, before])
    expect(cluster.image.brokers.has(broker.id)).toBe(false)
    expect(saidBy(cluster, broker, 'broker.join_blocked').at(-1).message).toMatch(/keeps its metadata/)
    await returnVolumes(cluster, voters, volumes)
    expect(await readIds(cluster, 'orders')).toEqual(SENT)
  },
)

it('M14: a broker keeps committed metadata when every voter is restored from an old copy', async () => {
  const { cluster, voters, broker } = await start('old copies')
  const old = voters.map(({ node }) => node.disk.backUp())
  await cluster.createTopic('later')
  await cluster.run(cluster.end(broker, 'close'))
  const before = metadataOf(broker)
  for (const host of voters) cluster.kill(host, 'power cut')
  voters.forEach((host, index) => host.node.disk.restore(old[index]))
  await cluster.run(Promise.all(voters.map((host) => cluster.revive(host))))
  void cluster.revive(broker)
  await cluster.pass(4 * SESSION_MS)
  expect([broker.broker, metadataOf(broker)], 'M14').toEqual([null, before])
  expect(saidBy(cluster, broker, 'raft.node_refused')[0].fields.reason).toBe('lost')
})

it.each([[{}], [SNAPSHOTS]])(
  'M14: a quorum without an identity gets one, and a node that was away adopts it (%j)',
  async (settings) => {
    const cluster = new SimCluster({ seed: 'upgrade', settings })
    storesIdentity = false
    await cluster.begun()
    expect(cluster.hosts.map(foundingOf)).toEqual([null, null, null])
    const away = cluster.hosts.find((host) => host !== cluster.controller)
    await cluster.run(cluster.end(away, 'close'))
    storesIdentity = true
    await churn(cluster, 80)
    const founding = foundingOf(cluster.controller)
    expect(founding).toMatch(/^.{22}$/)
    await cluster.run(cluster.revive(away))
    for (const host of cluster.hosts) await cluster.restart(host, 'power cut')
    expect(cluster.hosts.map(foundingOf), 'M14').toEqual([founding, founding, founding])
  },
)

it('M14: without an identity, a node follows a new voter whose log continues its own', async () => {
  const cluster = new SimCluster({
    seed: 'new voter',
    brokers: 4,
    settings: { 'controller.quorum.voters': '1@b1:9092,2@b2:9092' },
  })
  storesIdentity = false
  await cluster.begun()
  await cluster.run(cluster.end(cluster.host(4), 'close'))
  const admin = cluster.client('operator').admin()
  await cluster.run(admin.addVoter(3))
  for (const id of [1, 2]) await cluster.run(admin.removeVoter(id))
  await cluster.run(cluster.revive(cluster.host(4)))
  expect(cluster.host(4).broker.view.quorum.leaderId).toBe(3)
})

it('P4: a producer that got its ID after a second bootstrap is not mistaken for a producer of the first cluster', async () => {
  const cluster = await SimCluster.start({ seed: 'producer IDs' })
  const initProducerId = async () => {
    const request = { transactionalId: null, transactionTimeoutMs: 0 }
    const { errorCode, producerId } = await cluster.call(cluster.host(1), 'InitProducerId', 2, request)
    expect(errorCode).toBe(0)
    return producerId
  }
  const first = await initProducerId()
  const volumes = bootEmpty(cluster, cluster.hosts)
  await cluster.run(() => cluster.hosts.every((host) => host.broker !== null))
  const second = await initProducerId()
  await returnVolumes(cluster, cluster.hosts, volumes)
  await cluster.createTopic('orders', { assignments: [[1, 2, 3]] })
  for (const [index, producerId] of [first, second].entries()) {
    const records = batch([{ value: `a${index}|`, timestamp: -1 }], {
      producerId,
      producerEpoch: 0,
      sequence: 0,
    })
    const topicData = [{ name: 'orders', partitionData: [{ index: 0, records }] }]
    const request = { transactionalId: null, acks: -1, timeoutMs: 1000, topicData }
    const { responses } = await cluster.call(cluster.host(1), 'Produce', 9, request)
    expect(responses[0].partitionResponses[0], 'P4').toMatchObject({ errorCode: 0, baseOffset: index })
  }
})
