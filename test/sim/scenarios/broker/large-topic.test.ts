/** Creating a topic with many partitions on slow disks. */
import { expect, it } from 'vitest'
import { USUAL_LATENCY } from '../../../../src/env/sim/sim-disk.ts'
import { namesIn } from '../../generator/damage-policy.ts'
import { sendEach } from '../../support/records.ts'
import { SESSION_MS, SimCluster } from '../../support/sim-cluster.ts'

const PARTITIONS = 320
const SYNC_MS = 40

async function createLarge(seed: string) {
  const cluster = await SimCluster.start({ seed })
  const [victim, slow] = cluster.hosts.filter((host) => host !== cluster.controller)
  await cluster.createTopic('orders', { assignments: [[victim.id, slow.id, cluster.controller.id]] })
  slow.node.disk.latency = { ...USUAL_LATENCY, sync: [SYNC_MS, SYNC_MS] }
  const admin = cluster.client('operator', { requestTimeoutMs: 30_000 }).admin()
  const creating = admin.createTopics([{ name: 'large', partitions: PARTITIONS }])
  creating.catch(() => undefined)
  const logCount = () => slow.broker.view.logs.logs().filter(({ topic }) => topic === 'large').length
  return { cluster, victim, slow, admin, creating, logCount }
}

it('creates logs concurrently, responds when all exist, and moves no leader while that outlasts the session timeout', async () => {
  const { cluster, creating, logCount } = await createLarge('large topic')
  const startMs = cluster.simulation.nowMs
  await cluster.run(creating)
  const elapsedMs = cluster.simulation.nowMs - startMs
  expect(logCount()).toBe(PARTITIONS)
  expect(elapsedMs).toBeGreaterThan(SESSION_MS + 500)
  expect(elapsedMs).toBeLessThan(PARTITIONS * SYNC_MS)
  expect(
    cluster.image.topicsByName.get('large').partitions.filter(({ leaderEpoch }) => leaderEpoch > 0),
  ).toEqual([])
})

it('fails over an unrelated partition while the logs are being created', async () => {
  const { cluster, victim, slow, logCount } = await createLarge('failover')
  await cluster.run(() => logCount() > 0)
  cluster.kill(victim, 'crash')
  await sendEach(cluster, 'orders', ['a'])
  expect(cluster.partition('orders').leader).toBe(slow.id)
  expect(logCount()).toBeLessThan(PARTITIONS / 2)
})

it('leaves no files of a topic that is deleted and recreated while its logs are being created', async () => {
  const { cluster, slow, logCount } = await createLarge('recreated')
  await cluster.run(() => logCount() > 0)
  cluster
    .client('deleter')
    .admin()
    .deleteTopics(['large'])
    .catch(() => undefined)
  await cluster.run(() => !slow.broker.image.topicsByName.has('large'))
  await cluster.createTopic('large', { partitions: 2 })
  await cluster.run(() => logCount() === 2)
  await sendEach(cluster, 'large', ['a'])
  const { id } = cluster.image.topicsByName.get('large')
  expect(
    slow.broker.view.logs
      .logs()
      .filter(({ topic }) => topic === 'large')
      .map(({ topicId }) => topicId),
  ).toEqual([id, id])
  expect(namesIn(slow).filter((name) => name.endsWith('-stray'))).toEqual([])
})
