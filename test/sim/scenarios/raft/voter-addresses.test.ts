/**
 * How the nodes of a cluster find its voters when their settings do not say where those are (KIP-853): the metadata log does.
 */
import { describe, expect, it } from 'vitest'
import { PORT, SimCluster, type Host } from '../../support/sim-cluster.ts'

/** A cluster whose settings name the nodes 1, 2 and 3, and in which none but 4 and 5 have a vote. */
async function start(seed: string): Promise<{ cluster: SimCluster; voters: readonly Host[] }> {
  const cluster = await SimCluster.start({ seed })
  const voters = [cluster.addHost(), cluster.addHost()]
  await cluster.run(Promise.all(voters.map((host) => cluster.begin(host))))
  const admin = cluster.client('operator').admin()
  for (const { id } of voters) await cluster.run(admin.addVoter(id, { timeoutMs: 10_000 }))
  for (const id of [1, 2, 3]) await cluster.run(admin.removeVoter(id))
  return { cluster, voters }
}

async function startAnew(cluster: SimCluster): Promise<void> {
  for (const host of cluster.hosts) cluster.kill(host, 'crash')
  for (const host of cluster.hosts) void cluster.revive(host)
  await cluster.untilWhole()
  expect(await cluster.describeQuorum()).toEqual({ voters: [4, 5] })
}

describe("Voters that are in no node's settings", () => {
  it('S3: find each other, and are found by other nodes, after all nodes restart', async () => {
    const { cluster } = await start('all anew')
    await startAnew(cluster)
  })

  it('S3: are found after they have moved to another port one by one', async () => {
    const { cluster, voters } = await start('moved')
    for (const host of voters) {
      host.settings = { listeners: `any://${host.name}:${PORT + host.id}` }
      await cluster.restart(host, 'close')
      await cluster.untilWhole()
    }
    await startAnew(cluster)
  })

  it('S3: are found by a new node that knows only one observer', async () => {
    const { cluster } = await start('one known')
    const host = cluster.addHost()
    host.settings = { 'controller.quorum.voters': `1@b1:${PORT}` }
    const broker = await cluster.run(cluster.begin(host))
    expect(broker.image.brokers.size).toBe(6)
  })
})
