/** Files that vanish from one broker's disk, as after a file system check, and damage to the only copy of the metadata. */
import { expect, it } from 'vitest'
import { recoverQuorum } from '../../../../src/broker/cluster/quorum-recovery.ts'
import { formatOffsetCheckpoint } from '../../../../src/log/fs/checkpoint-file.ts'
import { verifyDirectory } from '../../../../src/log/inspect/verify.ts'
import { formatPartitionMetadata } from '../../../../src/log/manager/meta-properties.ts'
import { remove as removeByHand } from '../../generator/damage.ts'
import { numbered, readIds, sendEach } from '../../support/records.ts'
import { DIRECTORY, SESSION_MS, SimCluster, type Host } from '../../support/sim-cluster.ts'
import { fileOf, setEntry } from '../../support/stopped-cluster.ts'

const SENT = numbered('a', 10)
const FIRST_SEGMENT = `${'0'.repeat(20)}.log`
const METADATA = `${DIRECTORY}/__cluster_metadata-0`

const killAll = (cluster: SimCluster) => cluster.hosts.forEach((host) => cluster.kill(host, 'power cut'))

async function offline<T>(
  cluster: SimCluster,
  { node }: Host,
  work: (env: Host['node']['env']) => Promise<T>,
) {
  node.restart()
  try {
    return await cluster.run(work(node.env))
  } finally {
    node.powerCut()
  }
}

function remove(cluster: SimCluster, host: Host, directory: string, name: string) {
  return offline(cluster, host, async ({ files }) => {
    await files.rename(`${directory}/${name}`, `${directory}/lost+found`)
    await files.syncDirectory(directory)
  })
}

/** Writes `SENT` to several segments, stops all brokers, and removes the oldest segment file of broker 1. */
async function loseOldestSegment(replicas: number[], how: 'close' | 'power cut') {
  const cluster = await SimCluster.start({ seed: 'oldest segment' })
  await cluster.createTopic('orders', { assignments: [replicas], configs: { 'segment.ms': '1000' } })
  for (const id of SENT) {
    await sendEach(cluster, 'orders', [id])
    await cluster.pass(400)
  }
  await cluster.run(cluster.hosts[0].broker.view.logs.maintenance.checkpoint())
  if (how === 'power cut') killAll(cluster)
  else for (const host of cluster.hosts.toReversed()) await cluster.run(cluster.end(host, 'close'))
  await remove(cluster, cluster.hosts[0], `${DIRECTORY}/orders-0`, FIRST_SEGMENT)
  const faults = await offline(cluster, cluster.hosts[0], async ({ files }) => {
    const found = []
    for await (const part of verifyDirectory(files, DIRECTORY)) found.push(...part.faults)
    return found
  })
  expect(faults.map(({ fault }) => fault)).toContain('The segment file before offset 3 is missing')
  for (const host of cluster.hosts) void cluster.revive(host)
  await cluster.pass(5 * SESSION_MS)
  return cluster
}

it.each(['close', 'power cut'] as const)(
  'a replica that lost its oldest segment file after a %s fetches it again',
  async (how) => {
    const cluster = await loseOldestSegment([1, 2, 3], how)
    await cluster.untilWhole()
    await cluster.run(
      cluster
        .client('operator')
        .admin()
        .electLeaders([{ topic: 'orders', partition: 0 }]),
    )
    await cluster.pass(SESSION_MS)
    expect(cluster.partition('orders').leader).toBe(1)
    expect(await readIds(cluster, 'orders')).toEqual(SENT)
  },
)

it('a sole replica that lost its oldest segment file serves the rest once the loss is accepted', async () => {
  const cluster = await loseOldestSegment([1], 'close')
  expect(cluster.partition('orders').leader).toBeNull()
  const admin = cluster.client('operator').admin()
  await cluster.run(admin.electLeaders([{ topic: 'orders', partition: 0 }], { election: 'unclean' }))
  expect(await readIds(cluster, 'orders')).toEqual(SENT.slice(3))
})

/** Like `loseOldestSegment`,  for several brokers, and without starting them. */
async function stopWithout(replicas: number[], damagedIds: number[], suffixes: string[]) {
  const cluster = new SimCluster({ seed: 'oldest segment by hand' })
  await cluster.begun()
  await cluster.createTopic('orders', { assignments: [replicas], configs: { 'segment.ms': '1000' } })
  for (const id of SENT) {
    await sendEach(cluster, 'orders', [id])
    await cluster.pass(400)
  }
  for (const host of cluster.hosts.toReversed()) await cluster.run(cluster.end(host, 'close'))
  for (const id of damagedIds)
    for (const suffix of suffixes) removeByHand(cluster.host(id), `orders-0/${'0'.repeat(20)}${suffix}`)
  return cluster
}

const WITH_INDEXES = ['.log', '.index', '.timeindex']

it('serves the rest when the only replica lacks its oldest segment with its indexes', async () => {
  const cluster = await stopWithout([1], [1], WITH_INDEXES)
  for (const host of cluster.hosts) void cluster.revive(host)
  await cluster.untilWhole()
  expect(await readIds(cluster, 'orders')).toEqual(SENT.slice(3))
})

it('R12: followers keep the segment that their leader lost with its indexes', async () => {
  const cluster = await stopWithout([1, 2, 3], [1], WITH_INDEXES)
  for (const id of [1, 3]) void cluster.revive(cluster.host(id))
  await cluster.pass(5 * SESSION_MS)
  void cluster.revive(cluster.host(2))
  await cluster.untilWhole()
  for (const { broker } of cluster.hosts) expect(broker.view.logs.get('orders', 0).logStartOffset).toBe(0)
  expect(await readIds(cluster, 'orders')).toEqual(SENT)
})

it('D5: ignores a log start offset past the end of a log that was closed cleanly', async () => {
  const cluster = await stopWithout([1, 2, 3], [], [])
  const checkpoint = formatOffsetCheckpoint([{ topic: 'orders', partition: 0, offset: 1000 }])
  setEntry(cluster.host(1).node.disk.find(DIRECTORY), 'log-start-offset-checkpoint', fileOf(checkpoint))
  for (const host of cluster.hosts) void cluster.revive(host)
  await cluster.untilWhole()
  expect(await readIds(cluster, 'orders')).toEqual(SENT)
})

it.each(['close', 'crash'] as const)(
  'RP-21: a sole replica with a damaged topic ID stays offline after a %s until the loss is accepted',
  async (how) => {
    const cluster = await SimCluster.start({
      seed: 'topic ID',
      settings: { 'log.journal.min.partitions': '1' },
    })
    await cluster.createTopic('orders', { assignments: [[1]] })
    await sendEach(cluster, 'orders', SENT)
    await cluster.pass(1000)
    await sendEach(cluster, 'orders', SENT)
    const host = cluster.host(1)
    await cluster.run(cluster.end(host, how))
    const metadata = formatPartitionMetadata('A'.repeat(21) + 'Q')
    setEntry(host.node.disk.find(`${DIRECTORY}/orders-0`), 'partition.metadata', fileOf(metadata))
    await cluster.run(cluster.revive(host))
    await cluster.restart(host, 'close')
    await cluster.pass(10_000)
    expect(host.broker.unreadiness()).toEqual([expect.stringContaining('topic ID')])
    const { logs } = host.broker.view
    expect((await cluster.run(logs.listSetAside())).length, 'journal files').toBe(how === 'crash' ? 1 : 0)
    const admin = cluster.client('operator').admin()
    await cluster.run(admin.electLeaders([{ topic: 'orders', partition: 0 }], { election: 'unclean' }))
    await cluster.untilWhole()
    expect(await cluster.run(logs.keptLogs.list())).toMatchObject([{ kind: 'stray', endOffset: 20 }])
  },
)

it('M10: a voter that lost its metadata directory does not vote until it has caught up', async () => {
  const cluster = await SimCluster.start({ seed: 'metadata directory' })
  await cluster.createTopic('orders')
  const leader = cluster.controller
  const [damaged, behind] = cluster.hosts.filter((host) => host !== leader)
  cluster.kill(behind, 'crash')
  await cluster.pass(2 * SESSION_MS)
  await cluster.createTopic('later', { replicationFactor: 2 })
  await sendEach(cluster, 'later', SENT)
  killAll(cluster)
  await remove(cluster, damaged, DIRECTORY, '__cluster_metadata-0')
  for (const host of [damaged, behind]) void cluster.revive(host)
  await cluster.pass(5 * SESSION_MS)
  expect([damaged.broker === null, behind.broker === null]).toEqual([true, true])
  void cluster.revive(leader)
  await cluster.untilWhole()
  expect(await readIds(cluster, 'later')).toEqual(SENT)
  cluster.kill(leader, 'crash')
  await sendEach(cluster, 'orders', ['b'])
})

it.each([FIRST_SEGMENT, 'quorum-state'])(
  'M13: recovers the quorum from a survivor with a corrupt %s',
  async (name) => {
    const cluster = await SimCluster.start({ seed: 'damaged survivor' })
    await cluster.createTopic('orders')
    await sendEach(cluster, 'orders', SENT)
    for (const topic of ['damaged-topic', 'last']) await cluster.createTopic(topic)
    await cluster.pass(3000)
    killAll(cluster)
    const [survivor, ...lost] = cluster.hosts
    for (const host of lost) cluster.wipe(host)
    const { disk } = survivor.node
    const path = `${METADATA}/${name}`
    const isLog = name === FIRST_SEGMENT
    disk.flipBit(path, Buffer.from(disk.contents(path)).indexOf(isLog ? 'damaged-topic' : 'leaderEpoch'), 0)
    const before = Buffer.from(disk.contents(path))
    const recover = (isDryRun: boolean) =>
      offline(cluster, survivor, (env) => recoverQuorum(env, DIRECTORY, isDryRun))

    await expect(recover(true)).rejects.toThrow(/its metadata is damaged .* --yes continues/)
    expect(Buffer.from(disk.contents(path))).toEqual(before)
    expect(await recover(false)).toMatchObject({ isMetadataDamaged: true, partitionCount: isLog ? 1 : 3 })
    await cluster.run(Promise.all(cluster.hosts.map((host) => cluster.revive(host))))
    await cluster.untilWhole()
    expect(await readIds(cluster, 'orders')).toEqual(SENT)
  },
)

it('finds a segment that is missing from the middle of a log after a clean shutdown', async () => {
  const cluster = await SimCluster.start({ seed: 'middle segment' })
  await cluster.createTopic('orders', { assignments: [[1, 2, 3]], configs: { 'segment.ms': '1000' } })
  for (const id of SENT) {
    await sendEach(cluster, 'orders', [id])
    await cluster.pass(400)
  }
  const [host] = cluster.hosts
  await cluster.run(cluster.end(host, 'close'))
  removeByHand(host, `orders-0/${'3'.padStart(20, '0')}.log`)
  await cluster.run(cluster.revive(host))
  await cluster.untilWhole()
  expect(cluster.said.map(({ fields }) => fields.event)).toContain('partition.quarantined')
  expect(await readIds(cluster, 'orders')).toEqual(SENT)
})
