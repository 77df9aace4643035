/** Voters that return with older volumes, or with none beside a recovered node (docs/development/faults.md M14). */
import { expect, it } from 'vitest'
import { recoverQuorum } from '../../../../src/broker/cluster/quorum-recovery.ts'
import { assessHealth } from '../../../../src/health/assess-health.ts'
import { numbered, readIds, sendEach } from '../../support/records.ts'
import { DIRECTORY, SimCluster } from '../../support/sim-cluster.ts'
import { hasVote, replaceVolume } from '../../support/volumes.ts'

const SENT = numbered('a', 3)

async function findingsOf(cluster) {
  const admin = cluster.client('health').admin()
  const [described, quorum] = await cluster.run(
    Promise.all([admin.describeCluster(), admin.describeQuorum()]),
  )
  return assessHealth({
    cluster: described,
    quorum,
    topics: [],
    minInsyncReplicas: new Map(),
    reassignments: [],
    logDirs: [],
  }).findings
}

async function recover(cluster, survivor) {
  for (const host of cluster.hosts) cluster.kill(host, 'power cut')
  survivor.node.restart()
  await cluster.run(recoverQuorum(survivor.node.env, DIRECTORY, false))
  await cluster.run(cluster.revive(survivor))
}

it.each(['the cluster', 'the node'])(
  'M14: health explains a newer snapshot, and its remedy keeps the metadata of %s',
  async (kept) => {
    const cluster = await SimCluster.start({ seed: 'snapshots' })
    await cluster.createTopic('orders')
    await sendEach(cluster, 'orders', SENT)
    const [older, newest] = [cluster.hosts.slice(0, 2), cluster.host(3)]
    const volumes = older.map(({ node }) => node.disk.backUp())
    await cluster.createTopic('later')
    await sendEach(cluster, 'later', SENT)
    await sendEach(cluster, 'orders', ['newer'])
    await cluster.pass(6000)
    for (const host of cluster.hosts) cluster.kill(host, 'power cut')
    older.forEach((host, index) => replaceVolume(cluster, host, volumes[index]))
    await cluster.run(() => older.every(({ broker }) => broker !== null))
    await sendEach(cluster, 'orders', ['since'])
    void cluster.revive(newest)
    await cluster.pass(5000)
    expect(await findingsOf(cluster), 'M14').toMatchObject([
      { message: expect.stringMatching(/Node 3 runs.*committed metadata/) },
    ])
    expect(cluster.said.findLast(({ fields }) => fields.event === 'raft.node_refused').message).not.toMatch(
      /empty/,
    )

    if (kept === 'the node') {
      await recover(cluster, newest)
      for (const host of older) void cluster.revive(host)
    } else {
      cluster.kill(newest, 'crash')
      for (const layer of ['live', 'durable'])
        newest.node.disk.find(DIRECTORY)[layer].delete('__cluster_metadata-0')
      void cluster.revive(newest)
    }
    await cluster.untilWhole()
    expect(await readIds(cluster, 'orders')).toEqual([...SENT, kept === 'the node' ? 'newer' : 'since'])
    if (kept === 'the node') expect(await readIds(cluster, 'later')).toEqual(SENT)
    else
      expect(cluster.said.map(({ fields }) => `${fields.event} ${fields.topic}`)).toContain(
        'partition.stray_quarantined later',
      )
    expect([hasVote(newest), await findingsOf(cluster)]).toEqual([true, []])
  },
)

async function recoveredOnBroker(seed) {
  const cluster = new SimCluster({ seed })
  const voters = [...cluster.hosts]
  const survivor = cluster.addHost()
  await cluster.begun()
  await cluster.createTopic('orders', { assignments: [[1, 2, 4]] })
  await sendEach(cluster, 'orders', SENT)
  await recover(cluster, survivor)
  return { cluster, voters }
}

it.each([1, 2, 3, 4])(
  'M14: empty voters join a recovered broker without bootstrapping a cluster, seed %i',
  async (seed) => {
    const { cluster, voters } = await recoveredOnBroker(seed)
    // The machines are up, and refuse connections.
    for (const host of voters) {
      cluster.wipe(host)
      host.node.restart()
    }
    await cluster.pass(10_000 + 170 * seed)
    const lineCount = cluster.said.length
    for (const host of voters) void cluster.revive(host)
    await cluster.pass(400)
    const following = cluster.said
      .slice(lineCount)
      .filter(({ fields }) => fields.role === 'follower' && fields.leaderId === 4)
    expect(new Set(following.map(({ node }) => node)).size, 'M14: each is reached before it may stand').toBe(
      3,
    )
    await cluster.pass(5000)
    expect([cluster.ended, cluster.isWhole], 'M14').toEqual([[], true])
    expect(await readIds(cluster, 'orders')).toEqual(SENT)
  },
)

it.each([
  ['unused', 'orders'],
  ['used', 'new'],
  ['forced', undefined],
])(
  'M14: a cluster that was bootstrapped without the recovered broker yields only if it is unused: %s',
  async (kind, topic) => {
    const { cluster, voters } = await recoveredOnBroker('late')
    cluster.restartMs = 200
    cluster.simulation.network.partition(['b4'], ['b1', 'b2', 'b3', 'creator'])
    for (const host of voters) {
      host.settings = { 'controller.quorum.bootstrap.force': String(kind === 'forced') }
      replaceVolume(cluster, host)
    }
    await cluster.run(() => voters.every(({ broker }) => broker !== null))
    if (kind === 'used') await cluster.createTopic('new')
    cluster.simulation.network.heal()
    await cluster.pass(15_000)
    expect(
      voters.map(({ broker }) => [...broker.image.topicsByName.keys()][0]),
      'M14',
    ).toEqual([topic, topic, topic])
  },
)
