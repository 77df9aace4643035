/** Creating a topic with many partitions on slow disks. */
import { expect, it } from 'vitest'
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { SESSION_MS, SimCluster } from '../support/sim-cluster.ts'

const PARTITIONS = 320
const SYNC_MS = 40

it('creates logs concurrently, and moves no leader while that outlasts the session timeout', async () => {
  const cluster = await SimCluster.start({ seed: 'large topic' })
  await cluster.createTopic('orders', { assignments: [[1, 2, 3]] })
  const slow = cluster.host(1)
  slow.node.disk.latency = { ...USUAL_LATENCY, sync: [SYNC_MS, SYNC_MS] }
  const startMs = cluster.simulation.nowMs
  const creating = cluster.client('operator').admin()
  creating.createTopics([{ name: 'large', partitions: PARTITIONS }]).catch(() => undefined)
  await cluster.run(() => slow.broker.image.topicsByName.has('large'))
  const elapsedMs = cluster.simulation.nowMs - startMs
  expect(elapsedMs).toBeGreaterThan(SESSION_MS + 500)
  expect(elapsedMs).toBeLessThan(PARTITIONS * SYNC_MS)
  expect(cluster.partition('orders')).toMatchObject({ leader: 1, leaderEpoch: 0 })
})
