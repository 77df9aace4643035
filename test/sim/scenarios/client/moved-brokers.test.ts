/** A client that has no topic in use, and so no other reason to refresh its metadata, follows brokers to new addresses. */
import { expect, it } from 'vitest'
import { PORT, SimCluster } from '../../support/sim-cluster.ts'

const NEW_PORT = PORT + 1

it.each([
  ['the coordinator has', (cluster) => [cluster.leader('__transaction_state')]],
  ['all brokers have', (cluster) => cluster.hosts],
])('S3: reaches the coordinator after %s moved to another port', async (_, chooseHosts) => {
  const cluster = await SimCluster.start({
    settings: { 'transaction.state.log.num.partitions': '1', 'leader.imbalance.check.interval.seconds': '1' },
  })
  const client = cluster.client('app', { bootstrap: [`b1:${PORT}`, `b1:${NEW_PORT}`] })
  const initialize = () =>
    cluster.run(client.producer({ transactionalId: 'a', deliveryTimeoutMs: 5000 }).initTransactions())
  await initialize()
  const coordinator = cluster.leader('__transaction_state')
  for (const host of chooseHosts(cluster)) {
    host.settings = { listeners: `any://${host.name}:${NEW_PORT}` }
    await cluster.run(cluster.end(host, 'close'))
    await cluster.run(cluster.revive(host))
    await cluster.untilWhole()
    await cluster.pass(2000)
  }
  expect(cluster.leader('__transaction_state').id).toBe(coordinator.id)
  await expect(initialize()).resolves.toBeUndefined()
  await cluster.run(client.close())
})
