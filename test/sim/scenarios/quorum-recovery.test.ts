/** Rebuilding the metadata quorum from one survivor (docs/development/faults.md M13). */
import { expect, it } from 'vitest'
import { recoverQuorum } from '../../../src/broker/cluster/quorum-recovery.ts'
import { numbered, readIds, sendEach } from '../support/records.ts'
import { DIRECTORY, SESSION_MS, SimCluster } from '../support/sim-cluster.ts'
import type { Host } from '../support/sim-cluster.ts'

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
