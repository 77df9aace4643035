/**
 * Brokers that are gone for longer than `broker.replacement.delay.ms`: their replicas are made anew on others, from the records
 * that there are, and what they still have when they come back is nobody's any more.
 */
import { expect, it } from 'vitest'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { SESSION_MS, SimCluster, type Host } from '../../support/sim-cluster.ts'

const TOPIC = 'orders'
const DELAY_MS = 2 * SESSION_MS

it('S3 R1: the replicas of a lost broker are copied to another one, which stays when the lost one returns', async () => {
  const cluster = await SimCluster.start({
    brokers: 4,
    settings: { 'broker.replacement.delay.ms': String(DELAY_MS) },
  })
  await cluster.createTopic(TOPIC, { assignments: [[1, 2, 3], [3, 1, 2]] }) // prettier-ignore
  const load = new ClusterLoad(cluster, {
    places: [0, 1].map((partition) => ({ topic: TOPIC, partition })),
    producers: [{ lingerMs: 5 }],
    consumers: [100_000],
  })
  await load.progress()
  const lost = cluster.host(3)
  const replicaAt = (host: Host) => host.broker!.view.partitions.lookupReplica(TOPIC, 0)
  const replicas = () => [0, 1].map((index) => cluster.partition(TOPIC, index).replicas.join())
  const inSync = () => [0, 1].map((index) => [...cluster.partition(TOPIC, index).isr].sort().join())

  cluster.kill(lost, 'crash')
  await cluster.pass(DELAY_MS)
  expect(replicas()).toEqual(['1,2,3', '3,1,2'])
  await cluster.run(() => cluster.hasImage && inSync().join(' ') === '1,2,4 1,2,4')
  expect(replicas()).toEqual(['1,2,4', '4,1,2'])
  expect(replicaAt(cluster.host(4))).toMatchObject({ log: { logStartOffset: 0 }, isFollower: true })
  await load.progress()

  await cluster.run(cluster.revive(lost))
  await cluster.untilWhole()
  await load.progress()
  expect(replicas()).toEqual(['1,2,4', '4,1,2'])
  expect(replicaAt(lost)).toBe('NOT_LEADER_OR_FOLLOWER')
  await load.finish()
})
