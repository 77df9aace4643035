/**
 * Changing who votes on the metadata of a cluster that is at work (docs/development/faults.md MQ-6, MQ-7, M8; KIP-853): by the requests that
 * commands send, with the refusals that keep a majority.
 */
import { describe, expect, it } from 'vitest'
import type { Client } from '../../../../src/client/client.ts'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { PORT, SESSION_MS, SimCluster, type Host } from '../../support/sim-cluster.ts'

const TOPIC = 'orders'
const PLACES = [{ topic: TOPIC, partition: 0 }]

async function start(
  brokers: number,
  load = false,
): Promise<{ cluster: SimCluster; client: Client; load: ClusterLoad | null }> {
  const cluster = await SimCluster.start({ seed: `voters ${brokers}`, brokers })
  if (!load) return { cluster, client: cluster.client('operator'), load: null }
  await cluster.createTopic(TOPIC, { assignments: [[1, 2, 3]] })
  const work = new ClusterLoad(cluster, { places: PLACES, producers: [{}], consumers: [100_000] })
  await work.progress()
  return { cluster, client: cluster.client('operator'), load: work }
}

async function voters(cluster: SimCluster, client: Client): Promise<readonly number[]> {
  return (await cluster.run(client.admin().describeQuorum())).voters.map(({ nodeId }) => nodeId)
}

/** The code of what the change fails with, or `NONE`. */
function outcome(cluster: SimCluster, change: Promise<void>): Promise<string> {
  return cluster.run(
    change.then(
      () => 'NONE',
      (error: unknown) => (error as { code: string }).code,
    ),
  )
}

describe('The voters of a cluster', () => {
  it('MQ-7 M8: are removed and added one by one under load, including the quorum leader', async () => {
    const { cluster, client, load } = await start(4, true)
    const admin = client.admin()
    for (const id of [4, 3, 2, 1]) {
      expect(await outcome(cluster, admin.removeVoter(id))).toBe('NONE')
      await cluster.run(() => ![null, cluster.host(id)].includes(cluster.controller))
      expect(await voters(cluster, client)).not.toContain(id)
      await load!.progress(10)
      expect(await outcome(cluster, admin.addVoter(id, { timeoutMs: 10_000 }))).toBe('NONE')
      expect(await voters(cluster, client)).toEqual([1, 2, 3, 4])
    }
    await cluster.untilWhole()
    await load!.finish()
  })

  it('MQ-7: add a removed voter again at once, although a new leader does not know that node yet', async () => {
    const { cluster, client } = await start(3)
    const admin = client.admin()
    const { id } = cluster.controller!
    const both = admin.removeVoter(id).then(() => admin.addVoter(id, { timeoutMs: 10_000 }))
    expect(await outcome(cluster, both)).toBe('NONE')
    expect(await voters(cluster, client)).toEqual([1, 2, 3])
  })

  it('MQ-7: a cluster of one broker grows to five voters without pauses', async () => {
    const { cluster, client } = await start(1)
    const admin = client.admin()
    for (const id of [2, 3, 4, 5]) await cluster.run(cluster.begin(cluster.addHost()), id * SESSION_MS)
    for (const id of [2, 3, 4, 5])
      expect(await outcome(cluster, admin.addVoter(id, { timeoutMs: 10_000 }))).toBe('NONE')
    expect(await voters(cluster, client)).toEqual([1, 2, 3, 4, 5])
    for (const id of [1, 2]) cluster.kill(cluster.host(id), 'power cut')
    await cluster.run(() => cluster.controller !== null, 5 * SESSION_MS)
    await cluster.createTopic('without-the-first', { replicationFactor: 3 })
  })

  it('M10: if the first voter loses its disk and lists only itself, its new cluster deletes nothing on the other nodes', async () => {
    const ofOne = { 'controller.quorum.voters': `1@b1:${PORT}` }
    const cluster = await SimCluster.start({ seed: 'first voter', settings: ofOne })
    const admin = cluster.client('operator').admin()
    for (const id of [2, 3]) await cluster.run(admin.addVoter(id, { timeoutMs: 10_000 }))
    await cluster.createTopic(TOPIC)
    const [first, ...others] = cluster.hosts as [Host, Host, Host]
    cluster.kill(first, 'power cut')
    cluster.wipe(first)
    // The others do not reach it until its epochs are later than theirs.
    for (const { name } of others) cluster.simulation.network.cut(first.name, name)
    for (let life = 0; life < 8; life++) {
      void cluster.revive(first)
      await cluster.run(() => first.broker !== null)
    }
    cluster.simulation.network.heal()
    for (const host of others) void cluster.revive(host)
    await cluster.run(() => others.every(({ broker }) => broker !== null))
    await cluster.run(() => first.failure !== null)
    expect(first.failure).toMatchObject({ code: 'QUORUM_FOREIGN_LOG' })
    expect(cluster.partition(TOPIC).replicas).toHaveLength(3)

    const ofAll = { 'controller.quorum.voters': cluster.hosts.map(({ id }) => `${id}@b${id}:${PORT}`).join() }
    cluster.kill(first, 'crash')
    cluster.wipe(first)
    first.settings = ofAll
    void cluster.revive(first)
    await cluster.untilWhole()
  })

  it('MQ-7: a removed voter no longer counts, so both remaining voters are needed', async () => {
    const { cluster, client } = await start(3)
    const admin = client.admin()
    expect(await outcome(cluster, admin.removeVoter(3))).toBe('NONE')
    cluster.kill(cluster.host(3), 'crash')
    await cluster.createTopic('without-three', { replicationFactor: 2 })
    void cluster.revive(cluster.host(3))
    await cluster.untilWhole()
    expect(await voters(cluster, client), 'not by its restart, either').toEqual([1, 2])
    expect(await outcome(cluster, admin.addVoter(3))).toBe('NONE')
    cluster.kill(cluster.controller!, 'crash')
    await cluster.run(() => cluster.controller !== null && cluster.controller.broker !== null, 5 * SESSION_MS)
    await cluster.createTopic('with-three', { replicationFactor: 2 })
  })

  it('MQ-7: refuses to remove a voter if too few of the remaining voters are running', async () => {
    const { cluster, client } = await start(3)
    const admin = client.admin()
    const rest = cluster.hosts.filter((host) => host !== cluster.controller)
    cluster.kill(rest[0]!, 'crash')
    await cluster.pass(4000)
    const failed = admin.removeVoter(rest[1]!.id)
    expect(await outcome(cluster, failed)).toBe('INVALID_REQUEST')
    await expect(failed).rejects.toThrow(
      new RegExp(`2 of the remaining voters .* but ${rest[0]!.id} did not fetch recently`),
    )
    expect(await voters(cluster, client)).toEqual([1, 2, 3])
    // The dead one itself may go.
    expect(await outcome(cluster, admin.removeVoter(rest[0]!.id))).toBe('NONE')
    expect(await outcome(cluster, admin.removeVoter(rest[0]!.id))).toBe('VOTER_NOT_FOUND')
  })

  it('MQ-7: the last voter cannot be removed', async () => {
    const { cluster, client } = await start(3)
    const admin = client.admin()
    const last = cluster.controller!.id
    for (const { id } of cluster.hosts)
      if (id !== last) expect(await outcome(cluster, admin.removeVoter(id))).toBe('NONE')
    expect(await outcome(cluster, admin.removeVoter(last))).toBe('INVALID_REQUEST')
    expect(await voters(cluster, client)).toEqual([last])
  })

  it('MQ-6: adds no node that is down, is already a voter, or has lost the disk of its vote', async () => {
    const { cluster, client } = await start(4)
    const admin = client.admin()
    expect(await outcome(cluster, admin.addVoter(2))).toBe('DUPLICATE_VOTER')
    const host = cluster.hosts.find((each) => each !== cluster.controller)!
    cluster.kill(host, 'crash')
    cluster.wipe(host)
    void cluster.revive(host)
    await cluster.untilWhole()
    expect(await outcome(cluster, admin.addVoter(host.id)), 'its new disk is no voter').toBe(
      'DUPLICATE_VOTER',
    )
    expect(await outcome(cluster, admin.removeVoter(host.id))).toBe('NONE')
    cluster.kill(host, 'crash')
    await cluster.pass(4000)
    const asked = admin.addVoter(host.id, { timeoutMs: 1000 })
    expect(['REQUEST_TIMED_OUT', 'CLIENT_BAD_ARGUMENT']).toContain(await outcome(cluster, asked))
    void cluster.revive(host)
    await cluster.untilWhole()
    expect(await outcome(cluster, admin.addVoter(host.id, { timeoutMs: 10_000 }))).toBe('NONE')
    expect(await voters(cluster, client)).toEqual([1, 2, 3, 4])
  })
})
