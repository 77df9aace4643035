/** Rebuilding the metadata quorum from one survivor (docs/development/faults.md M13). */
import { expect, it } from 'vitest'
import { recoverQuorum } from '../../../../src/broker/cluster/quorum-recovery.ts'
import { numbered, readIds, sendEach } from '../../support/records.ts'
import { DIRECTORY, PORT, SESSION_MS, SimCluster, type Host } from '../../support/sim-cluster.ts'

const SENT = numbered('a', 10)
const METADATA_SEGMENT = `${DIRECTORY}/__cluster_metadata-0/${'0'.repeat(20)}.log`

async function start(seed: string, options = {}) {
  const cluster = await SimCluster.start({ seed, ...options })
  await cluster.createTopic('orders')
  await sendEach(cluster, 'orders', SENT)
  return cluster
}

async function recover(cluster: SimCluster, host: Host, isDryRun = false) {
  host.node.restart()
  const plan = await cluster.run(recoverQuorum(host.node.env, DIRECTORY, isDryRun))
  host.node.powerCut()
  return plan
}

const killAll = (cluster: SimCluster) => cluster.hosts.forEach((host) => cluster.kill(host, 'power cut'))
const voterIdsOf = ({ broker }: Host) => broker.view.quorum.describe().voters.map(({ id }) => id)

it('M13: brings back the records of one survivor, and empty replacements join with their old settings', async () => {
  const cluster = await start('two lost')
  const [survivor, ...lost] = cluster.hosts
  await cluster.createTopic('elsewhere', { assignments: [[2, 3]] })
  const before = cluster.image
  killAll(cluster)
  for (const host of lost) cluster.wipe(host)
  const plan = await recover(cluster, survivor, true)
  expect(plan).toMatchObject({ nodeId: 1, formerVoterIds: [2, 3], partitionCount: 2 })
  expect(plan.partitionsAtRisk).toEqual([
    { topic: 'elsewhere', partition: 0, hasReplica: false, completeOn: [2, 3] },
  ])
  expect(await recover(cluster, survivor)).toEqual(plan)

  await cluster.run(Promise.all(cluster.hosts.map((host) => cluster.revive(host))))
  await sendEach(cluster, 'orders', ['b'])
  expect(await readIds(cluster, 'orders')).toEqual([...SENT, 'b'])
  expect(cluster.partition('elsewhere').leader).toBeNull()
  expect(cluster.image.nextProducerId).toBeGreaterThan(before.nextProducerId + 1_000_000)
  expect(cluster.partition('orders').leaderEpoch).toBeGreaterThan(1_000_000)
  const admin = cluster.client('operator').admin()
  for (const { id } of lost) await cluster.run(admin.addVoter(id))
  expect(voterIdsOf(survivor)).toEqual([1, 2, 3])
})

it('M13: a standalone broker starts again after a recovery', async () => {
  const settings = {
    'controller.quorum.voters': '',
    'default.replication.factor': 1,
    'min.insync.replicas': 1,
  }
  const cluster = await start('standalone', { brokers: 1, settings })
  const [host] = cluster.hosts
  killAll(cluster)
  await recover(cluster, host)
  for (const id of ['b', 'c']) {
    await cluster.run(cluster.revive(host))
    await sendEach(cluster, 'orders', [id])
    if (id === 'b') killAll(cluster)
  }
  expect(await readIds(cluster, 'orders')).toEqual([...SENT, 'b', 'c'])
})

it.each(['before', 'after'])(
  "M13: a cluster's node refuses to start standalone %s a recovery",
  async (when) => {
    const cluster = await start('no voters')
    const [host, ...others] = cluster.hosts
    killAll(cluster)
    if (when === 'after') await recover(cluster, host)
    await expect(cluster.run(cluster.revive(host, { 'controller.quorum.voters': '' }))).rejects.toMatchObject(
      {
        code: 'BROKER_CLUSTER_UNCLEAR',
        message: expect.stringContaining('Set controller.quorum.voters'),
      },
    )
    await cluster.run(Promise.all([host, ...others].map((each) => cluster.revive(each))))
    expect(await readIds(cluster, 'orders')).toEqual(SENT)
  },
)

it.each(['close', 'crash', 'power cut'])(
  'M13: a broker beside a sole voter refuses to start standalone after a %s',
  async (death) => {
    const cluster = await start('sole voter', { settings: { 'controller.quorum.voters': `1@b1:${PORT}` } })
    const host = cluster.host(2)
    await expect(cluster.restart(host, death, { 'controller.quorum.voters': '' })).rejects.toMatchObject({
      code: 'BROKER_CLUSTER_UNCLEAR',
    })
    await cluster.run(cluster.revive(host))
    expect(await readIds(cluster, 'orders')).toEqual(SENT)
  },
)

it.each(['before', 'with', 'after'])(
  'M13: two former voters that return %s the survivor lose their votes',
  async (when) => {
    const cluster = await start(`former voters ${when}`)
    const [survivor, ...former] = cluster.hosts
    cluster.kill(survivor, 'power cut')
    await cluster.createTopic('later', { assignments: [[2, 3]] })
    await sendEach(cluster, 'later', ['x'])
    killAll(cluster)
    await recover(cluster, survivor)
    cluster.restartMs = 500
    const order = when === 'before' ? [former, [survivor]] : [[survivor], former]
    for (const hosts of order) {
      for (const host of hosts) void cluster.revive(host)
      if (when !== 'with') await cluster.pass(3 * SESSION_MS)
    }
    await cluster.run(() => cluster.isWhole && cluster.image.endOffset > 1_000_000_000)
    expect(cluster.hosts.map(voterIdsOf)).toEqual([[1], [1], [1]])
    expect(cluster.ended.filter(({ node }) => node === survivor.name)).toEqual([])
    expect(await readIds(cluster, 'orders')).toEqual(SENT)
    // The recovered metadata does not know this topic; its records must still be on the disk.
    expect([...former[0].node.disk.find(DIRECTORY).live.keys()]).toContainEqual(
      expect.stringMatching(/^later-0.*-stray$/),
    )
  },
)

it.each([
  ['one voter kept its disk', [2, 3], [1, 2, 3, 5]],
  ['no voter did', [1, 2, 3], [1, 2, 3, 5]],
  ['no voter returns', [1, 2, 3], [5]],
])('M13: the others join a survivor that was no voter, if %s', async (seed, wipedIds, returningIds) => {
  const voters = [1, 2, 3].map((id) => `${id}@b${id}:${PORT}`).join(',')
  const cluster = await SimCluster.start({
    seed,
    brokers: 5,
    settings: { 'controller.quorum.voters': voters },
  })
  await cluster.createTopic('orders', { assignments: [[4, 5, 1]] })
  await sendEach(cluster, 'orders', SENT)
  killAll(cluster)
  for (const id of wipedIds) cluster.wipe(cluster.host(id))
  await recover(cluster, cluster.host(4))
  await cluster.run(cluster.revive(cluster.host(4)))
  await cluster.run(Promise.all(returningIds.map((id) => cluster.revive(cluster.host(id)))))
  await sendEach(cluster, 'orders', ['b'])
  expect(await readIds(cluster, 'orders')).toEqual([...SENT, 'b'])
  await cluster.run(cluster.client('operator').admin().addVoter(5))
  expect(voterIdsOf(cluster.host(4))).toEqual([4, 5])
})

it('M13: a partition that is created again reuses no leader epoch of the lost metadata', async () => {
  const cluster = await start('epochs')
  const [survivor, second, late] = cluster.hosts
  const grow = () =>
    cluster.run(
      cluster
        .client('operator')
        .admin()
        .createPartitions([{ name: 'orders', count: 2, assignments: [[2, 1, 3]] }]),
    )
  const send = (value) =>
    cluster.run(cluster.client('writer').producer().send({ topic: 'orders', partition: 1, value }))
  await cluster.run(cluster.end(survivor, 'close'))
  await grow()
  await send('lost')
  killAll(cluster)
  await recover(cluster, survivor)
  await cluster.run(Promise.all([survivor, second].map((host) => cluster.revive(host))))
  await grow()
  await send('kept')
  await cluster.run(cluster.revive(late))
  await cluster.untilWhole()
  const logOf = ({ node }) => Buffer.from(node.disk.contents(`${DIRECTORY}/orders-1/${'0'.repeat(20)}.log`))
  expect([logOf(late).includes('kept'), logOf(late).includes('lost')], 'M13').toEqual([true, false])
  const names = [...late.node.disk.find(`${DIRECTORY}/orders-1`).live.keys()]
  expect(names).toContainEqual(expect.stringContaining('.set-aside'))
})

it('M13: a transactional ID gets no producer epoch again that was issued in the lost part', async () => {
  const cluster = await start('producer epochs')
  const initialize = async () => {
    const request = { transactionalId: 'job', transactionTimeoutMs: 5000, producerId: -1, producerEpoch: -1 }
    for (;;) {
      for (const host of cluster.hosts.filter(({ broker }) => broker !== null)) {
        await cluster.call(host, 'FindCoordinator', 3, { key: 'job', keyType: 1 })
        const { errorCode, producerId, producerEpoch } = await cluster.call(
          host,
          'InitProducerId',
          4,
          request,
        )
        if (errorCode === 0) return `${producerId}:${producerEpoch}`
      }
      await cluster.pass(200)
    }
  }
  const [survivor, ...lost] = cluster.hosts
  const issued = [await initialize()]
  await cluster.untilWhole()
  cluster.kill(survivor, 'power cut')
  issued.push(await initialize(), await initialize())
  killAll(cluster)
  for (const host of lost) cluster.wipe(host)
  await recover(cluster, survivor)
  await cluster.run(Promise.all(cluster.hosts.map((host) => cluster.revive(host))))
  expect(issued, 'M13').not.toContain(await initialize())
})

it('can be repeated after a power cut at any point', async () => {
  for (let cutAtMs = 0, isDone = false; !isDone; cutAtMs += 2) {
    const cluster = await start('interrupted')
    const [survivor, ...lost] = cluster.hosts
    killAll(cluster)
    for (const host of lost) cluster.wipe(host)
    survivor.node.restart()
    recoverQuorum(survivor.node.env, DIRECTORY, false).then(
      () => (isDone = true),
      () => undefined,
    )
    await cluster.pass(cutAtMs)
    survivor.node.powerCut()
    await recover(cluster, survivor)
    await cluster.run(Promise.all(cluster.hosts.map((host) => cluster.revive(host))))
    await cluster.untilWhole()
    expect(await readIds(cluster, 'orders')).toEqual(SENT)
  }
})

it('refuses a running broker and an empty directory', async () => {
  const cluster = await start('refused')
  const [running, empty] = cluster.hosts
  await expect(cluster.run(recoverQuorum(running.node.env, DIRECTORY, false))).rejects.toMatchObject({
    code: 'FILE_LOCKED',
  })
  cluster.kill(empty, 'crash')
  cluster.wipe(empty)
  await expect(recover(cluster, empty)).rejects.toThrow(/Cannot recover the quorum .* meta\.properties/)
})

it.each(['running', 'restarted'])(
  'M10: a sole voter on an old copy of its disk stops, and stays stopped; the others are %s',
  async (others) => {
    const cluster = await start(`stale ${others}`)
    const voter = cluster.controller
    const observers = cluster.hosts.filter((host) => host !== voter)
    const admin = cluster.client('operator').admin()
    for (const { id } of observers) await cluster.run(admin.removeVoter(id))
    await cluster.run(cluster.end(voter, 'close'))
    const old = voter.node.disk.backUp()
    await cluster.run(cluster.revive(voter))
    await cluster.createTopic('later')
    await cluster.restart(observers[0], 'close')
    cluster.kill(voter, 'crash')
    const current = voter.node.disk.backUp()
    voter.node.disk.restore(old)
    if (others === 'restarted') for (const host of observers) void cluster.revive(host)
    for (let count = 0; count < 2; count++) {
      await expect(cluster.run(cluster.revive(voter))).rejects.toMatchObject({
        code: 'QUORUM_LEADER_LOST_LOG',
      })
      await cluster.pass(SESSION_MS)
    }
    expect(observers.map(({ failure }) => failure)).toEqual([null, null])
    cluster.kill(voter, 'crash')
    voter.node.disk.restore(current)
    void cluster.revive(voter)
    await cluster.untilWhole()
    expect(cluster.image.topicsByName.has('later')).toBe(true)
  },
)

it('M4: a voter that lost synced metadata does not vote until it has caught up', async () => {
  const cluster = await start('forgetful')
  const leader = cluster.controller
  const [damaged, behind] = cluster.hosts.filter((host) => host !== leader)
  cluster.kill(behind, 'crash')
  await cluster.pass(3000)
  // Committed by two voters, and within the last second, so the recovery point does not cover it.
  for (const name of ['first-topic', 'second', 'third'])
    await cluster.createTopic(name, { replicationFactor: 2 })
  killAll(cluster)
  const position = Buffer.from(damaged.node.disk.contents(METADATA_SEGMENT)).indexOf('first-topic')
  damaged.node.disk.flipBit(METADATA_SEGMENT, position, 0)
  for (const host of [damaged, behind]) void cluster.revive(host)
  await cluster.pass(5 * SESSION_MS)
  expect([damaged.broker, behind.broker, damaged.failure]).toEqual([null, null, null])
  void cluster.revive(leader)
  await cluster.untilWhole()
  expect(cluster.image.topicsByName.has('third')).toBe(true)
  cluster.kill(leader, 'crash')
  await sendEach(cluster, 'orders', ['b'])
})
