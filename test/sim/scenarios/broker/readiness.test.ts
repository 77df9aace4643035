/** A node that cannot replicate is not ready, and the failure of one node leaves the others ready. */
import { expect, it } from 'vitest'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { SimCluster } from '../../support/sim-cluster.ts'

async function start(settings = {}) {
  const cluster = await SimCluster.start({ settings })
  const { controller } = cluster
  const [leader, follower] = cluster.hosts.filter((host) => host !== controller)
  await cluster.createTopic('orders', { assignments: [[leader.id, follower.id, controller.id]] })
  const load = new ClusterLoad(cluster, {
    places: [{ topic: 'orders', partition: 0 }],
    producers: [{}],
    consumers: [],
  })
  await load.progress(5)
  return { cluster, controller, leader, follower }
}

const reasons = (host) => host.broker.unreadiness().join('\n')

it('S3: a follower that reaches the controller but not its leader is not ready', async () => {
  const { cluster, leader, follower } = await start()
  cluster.simulation.network.partition([leader.name], [follower.name])
  await cluster.pass(7000)
  expect(reasons(follower)).toContain(`Cannot replicate partition orders-0 from broker ${leader.id}: `)
  expect(reasons(leader)).toBe('')
  cluster.simulation.network.heal()
  await cluster.untilWhole()
})

it('a node that cannot append metadata is not ready', async () => {
  const { cluster, follower } = await start({ 'log.disk.reserve.bytes': '0' })
  follower.node.disk.freeBytes = 0
  await cluster.pass(5000)
  expect(reasons(follower)).toContain('Cannot replicate the metadata log')
  follower.node.disk.freeBytes = 2 ** 40
  await cluster.untilWhole()
})

it('S3: followers stay ready while a dead leader is replaced', async () => {
  const { cluster, controller, leader, follower } = await start()
  // The controller then sees only silence and waits for the session, while the follower's fetches fail.
  cluster.simulation.network.partition([controller.name], [leader.name])
  cluster.kill(leader, 'crash')
  for (let step = 0; step < 30; step++) {
    await cluster.pass(100)
    expect([reasons(follower), reasons(controller)]).toEqual(['', ''])
  }
  expect(cluster.leader('orders')).toBe(follower)
})
