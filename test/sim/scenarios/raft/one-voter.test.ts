/** A cluster in which one node alone can vote on the metadata, and loses its disk: the others have copies (docs/operations/operations.md). */
import { expect, it } from 'vitest'
import { copyDurable, type DirectoryInode } from '../../../../src/env/sim/disk-image.ts'
import { USUAL_LATENCY } from '../../../../src/env/sim/sim-disk.ts'
import { DIRECTORY, PORT, SESSION_MS, SimCluster, type Host } from '../../support/sim-cluster.ts'

const METADATA = '__cluster_metadata-0'

it('M11: the other nodes keep the metadata when the only voter returns empty, and the voter continues with their copy', async () => {
  const cluster = await SimCluster.start({
    seed: 'one voter',
    settings: { 'controller.quorum.voters': `1@b1:${PORT}` },
  })
  await cluster.createTopic('orders')
  const [voter, ...others] = cluster.hosts as [Host, Host, Host]
  cluster.kill(voter, 'power cut')
  cluster.wipe(voter)
  void cluster.revive(voter)
  await cluster.run(() => voter.failure !== null)
  expect(voter.failure).toMatchObject({ code: 'QUORUM_LEADER_LOST_LOG' })
  // Observers that restart find it out too.
  for (const host of cluster.hosts) cluster.kill(host, 'crash')
  cluster.wipe(voter)
  for (const host of cluster.hosts) void cluster.revive(host)
  await cluster.run(() => voter.failure !== null)
  expect(voter.failure).toMatchObject({ code: 'QUORUM_LEADER_LOST_LOG' })
  expect(others.map(({ failure }) => failure)).toEqual([null, null])

  for (const host of cluster.hosts) cluster.kill(host, 'crash')
  cluster.wipe(voter)
  const copy = copyDurable(others[0].node.disk.find(`${DIRECTORY}/${METADATA}`) as DirectoryInode)
  const data = voter.node.disk.find(DIRECTORY) as DirectoryInode
  for (const names of [data.live, data.durable]) names.set(METADATA, copy)
  for (const host of cluster.hosts) void cluster.revive(host)
  await cluster.untilWhole(10 * SESSION_MS)
  expect(cluster.partition('orders').replicas).toHaveLength(3)
})

it('starts as the only voter on a disk whose syncs outlast the election timeout', async () => {
  const settings = { 'default.replication.factor': '1', 'min.insync.replicas': '1' }
  const cluster = await SimCluster.start({ seed: 'slow sole voter', brokers: 1, settings })
  const [voter] = cluster.hosts
  cluster.kill(voter, 'crash')
  voter.node.disk.latency = { ...USUAL_LATENCY, sync: [400, 400] }
  void cluster.revive(voter)
  await cluster.run(() => voter.broker !== null || voter.failure !== null)
  expect(voter.failure).toBeNull()
})
