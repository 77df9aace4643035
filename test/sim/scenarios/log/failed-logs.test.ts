/**
 * Logs that fail while their broker lives, and disks that fail as a whole (docs/development/faults.md ST-2, ST-7, ST-8, D3, D4): others lead, at
 * once, and the replica comes back by itself as soon as its log can be used.
 */
import { describe, expect, it } from 'vitest'
import { FileError } from '../../../../src/env/index.ts'
import type { DirectoryInode } from '../../../../src/env/sim/disk-image.ts'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { DIRECTORY, SESSION_MS, SimCluster, type Host } from '../../support/sim-cluster.ts'

const TOPIC = 'orders'
const PLACES = [{ topic: TOPIC, partition: 0 }]
/** Between two tries of a broker to have what it could not have, in ms; and some for the work. */
const UPKEEP_MS = 7000

/** @param given - The replicas; default all brokers, led by one that is not the controller. */
async function underLoad(
  given: readonly number[] | null = null,
): Promise<{ cluster: SimCluster; load: ClusterLoad }> {
  const cluster = await SimCluster.start({
    seed: 'failed logs',
    settings: { 'leader.imbalance.check.interval.seconds': '300', 'log.segment.bytes': '4096' },
  })
  const isController = (id: number): boolean => cluster.controller?.id === id
  const ids = cluster.hosts.map(({ id }) => id)
  const replicas = given ?? [...ids.filter((id) => !isController(id)), ...ids.filter(isController)]
  // Two must be in sync for a commit: so both have everything, whoever was the last to stop.
  await cluster.createTopic(TOPIC, { assignments: [replicas] })
  const load = new ClusterLoad(cluster, { places: PLACES, producers: [{}], consumers: [100_000] })
  await load.progress(200)
  return { cluster, load }
}

/** Takes the newest segment away: records that were there are not, which the next start sees (D3). */
function damage(host: Host): void {
  let directory = host.node.disk.image.root
  for (const name of [...DIRECTORY.split('/').slice(1), `${TOPIC}-0`])
    directory = directory.live.get(name) as DirectoryInode
  const name = [...directory.live.keys()]
    .filter((each) => each.endsWith('.log'))
    .sort()
    .at(-1)!
  directory.live.delete(name)
  directory.durable.delete(name)
}

/** Somebody removes the log's directory while the broker is down. */
function take(host: Host): void {
  const directory = host.node.disk.find(DIRECTORY) as DirectoryInode
  directory.live.delete(`${TOPIC}-0`)
  directory.durable.delete(`${TOPIC}-0`)
}

/** All stop cleanly and at once; what `id` has of the topic is damaged; all start again. */
async function damageAtRest(cluster: SimCluster, id: number): Promise<void> {
  await cluster.run(Promise.all(cluster.hosts.map(({ broker }) => broker!.close({ handsOver: false }))))
  for (const host of cluster.hosts) cluster.kill(host, 'crash')
  damage(cluster.host(id))
  for (const host of cluster.hosts) void cluster.revive(host)
}

/** No log of the topic can be made on `host`. @returns Ends that. */
function useUpHandles({ node }: Host): () => void {
  const { files } = node.env
  const makeDirectory = files.makeDirectory.bind(files)
  files.makeDirectory = (path) =>
    path.includes(TOPIC)
      ? Promise.reject(new FileError('FILE_TOO_MANY_OPEN', `Made ${path}: no handle is left`, path))
      : makeDirectory(path)
  return () => (files.makeDirectory = makeDirectory)
}

describe('A log that fails while its broker lives', () => {
  it('ST-2 D3: loses leadership and is refetched, and the damaged files are set aside', async () => {
    for (const id of [1, 2]) {
      const { cluster, load } = await underLoad([1, 2])
      await damageAtRest(cluster, id)
      const other = id === 1 ? 2 : 1
      await cluster.run(() => cluster.hasImage && cluster.leader(TOPIC)?.id === other)
      await load.progress(20, 3 * UPKEEP_MS)
      await cluster.untilWhole()
      expect([...cluster.partition(TOPIC).isr].sort()).toEqual([1, 2])
      const set = cluster.said.filter(({ fields }) => fields['event'] === 'partition.quarantined')
      expect(set.map(({ node }) => node)).toEqual([`b${id}`])
      await load.finish()
    }
  })

  it('ST-10: does not keep the broker from starting if a block is unreadable; another replica leads, and the log is refetched', async () => {
    const { cluster, load } = await underLoad([1, 2])
    await cluster.run(Promise.all(cluster.hosts.map(({ broker }) => broker!.close({ handsOver: false }))))
    for (const host of cluster.hosts) cluster.kill(host, 'crash')
    const heal = cluster.host(1).node.disk.fail({
      ...{ kind: 'read' as const, isSticky: true },
      path: (path) => /\/orders-0\/.+\.log$/.test(path),
    })
    for (const host of cluster.hosts) void cluster.revive(host)
    await cluster.run(() => cluster.hasImage && cluster.leader(TOPIC)?.id === 2)
    heal()
    await load.progress(20, 3 * UPKEEP_MS)
    await cluster.untilWhole()
    expect([...cluster.partition(TOPIC).isr].sort()).toEqual([1, 2])
    await load.finish()
  })

  it('ST-2 S3: is replaced by another replica as leader, even if it was the last candidate after a power cut of all brokers', async () => {
    const cluster = await SimCluster.start({
      seed: 'last hope',
      settings: { 'log.flush.offset.checkpoint.interval.ms': '1000' },
    })
    await cluster.createTopic(TOPIC, { assignments: [[1, 2, 3]] })
    const load = new ClusterLoad(cluster, { places: PLACES, producers: [{}], consumers: [100_000] })
    await load.progress()
    // Until checkpoints say that what will be damaged was on the disk.
    await cluster.pass(2000)
    for (const host of cluster.hosts) cluster.kill(host, 'power cut')
    damage(cluster.host(1))
    // It stays in the ISR while it is down. The oracle still checks that it never leads without the records.
    cluster.damaged = cluster.host(1)
    for (const id of [2, 3, 1]) {
      void cluster.revive(cluster.host(id))
      await cluster.pass(500)
    }
    await cluster.untilWhole()
    expect(cluster.said.some(({ fields }) => fields['event'] === 'partition.quarantined')).toBe(true)
    await load.finish()
  })

  it('R1 ST-5: does not lead if its directory was removed after a power cut of all brokers, and in-sync replicas are preferred', async () => {
    const cluster = await SimCluster.start({
      seed: 'removed',
      settings: { 'log.flush.offset.checkpoint.interval.ms': '1000' },
    })
    await cluster.createTopic(TOPIC, { assignments: [[1, 2, 3]] })
    const load = new ClusterLoad(cluster, { places: PLACES, producers: [{}], consumers: [100_000] })
    cluster.kill(cluster.host(2), 'crash')
    await cluster.run(() => !cluster.partition(TOPIC).isr.includes(2), 5 * SESSION_MS)
    await load.progress(200)
    await cluster.pass(2000)
    for (const host of cluster.hosts) if (host.node.isUp) cluster.kill(host, 'power cut')
    take(cluster.host(1))
    for (const id of [3, 2, 1]) {
      void cluster.revive(cluster.host(id))
      await cluster.pass(300)
    }
    await cluster.untilWhole()
    await load.finish()
  })

  it('ST-5: is offline rather than empty if its directory is missing on all replicas, and the topic can be recreated', async () => {
    const cluster = await SimCluster.start({ seed: 'gone everywhere' })
    await cluster.createTopic(TOPIC, { assignments: [[1, 2, 3]] })
    const client = cluster.client('sender')
    const producer = client.producer()
    await cluster.run(producer.send({ ...PLACES[0]!, value: 'lost' }))
    await cluster.run(Promise.all(cluster.hosts.map(({ broker }) => broker!.close({ handsOver: false }))))
    for (const host of cluster.hosts) cluster.kill(host, 'crash')
    for (const host of cluster.hosts) take(host)
    for (const host of cluster.hosts) void cluster.revive(host)
    const impatient = client.producer({ deliveryTimeoutMs: 3 * UPKEEP_MS })
    const refused = cluster.run(impatient.send({ ...PLACES[0]!, value: 'refused' }), 4 * UPKEEP_MS)
    await expect(refused).rejects.toMatchObject({ code: 'CLIENT_DELIVERY_TIMED_OUT' })
    await cluster.run(client.admin().deleteTopics([TOPIC]))
    await cluster.run(producer.send({ ...PLACES[0]!, value: 'new' }))
    await cluster.run(client.close())
  })

  it('RP-21: does not block a recreated topic if its own creation failed', async () => {
    const cluster = await SimCluster.start({ seed: 'half made' })
    const { disk } = cluster.host(1).node
    const heal = disk.fail({ kind: 'list', isSticky: true, path: (path) => path.includes(`/${TOPIC}-0`) })
    await cluster.createTopic(TOPIC, { assignments: [[1, 2, 3]] })
    const client = cluster.client('operator')
    await cluster.run(client.admin().deleteTopics([TOPIC]))
    heal()
    await cluster.createTopic(TOPIC, { assignments: [[1, 2, 3]] })
    await cluster.untilWhole()
    await cluster.run(client.close())
  })

  it('ST-5: starts empty if its directory is missing and there is no other replica', async () => {
    const cluster = await SimCluster.start({ seed: 'gone' })
    await cluster.createTopic(TOPIC, { assignments: [[2]] })
    const client = cluster.client('sender')
    const producer = client.producer()
    await cluster.run(producer.send({ ...PLACES[0]!, value: 'lost' }))
    await cluster.run(cluster.end(cluster.host(2), 'close'))
    take(cluster.host(2))
    void cluster.revive(cluster.host(2))
    await cluster.untilWhole()
    expect(cluster.partition(TOPIC)).toMatchObject({ leader: 2, isr: [2] })
    expect(cluster.said.some(({ fields }) => fields['event'] === 'log.lost')).toBe(true)
    await cluster.run(producer.send({ ...PLACES[0]!, value: 'new' }))
    await cluster.run(client.close())
  })

  it('ST-2: the last complete replica is kept offline, and reported', async () => {
    const { cluster } = await underLoad([2])
    await damageAtRest(cluster, 2)
    await cluster.run(() => cluster.hosts.every(({ broker }) => broker !== null))
    await cluster.pass(2 * UPKEEP_MS)
    expect(cluster.partition(TOPIC)).toMatchObject({ leader: null, lastKnownEligibleLeaders: [2] })
    expect(cluster.host(2).broker!.unreadiness().join()).toMatch(/Partition orders-0 is offline: .+/)
    expect(cluster.said.some(({ fields }) => String(fields['event']).endsWith('quarantined'))).toBe(false)
  })

  it('ST-10 S3: the last replica recovers without a restart from a read error at startup', async () => {
    const { cluster, load } = await underLoad([2])
    const host = cluster.host(2)
    await cluster.run(cluster.end(host, 'close'))
    const path = (path) => /\/orders-0\/.+\.log$/.test(path)
    const heal = host.node.disk.fail({ kind: 'stat', isSticky: true, path })
    await cluster.run(cluster.revive(host))
    await cluster.pass(UPKEEP_MS)
    expect(host.broker!.unreadiness().join()).toMatch(/Partition orders-0 is offline/)
    heal()
    await cluster.untilWhole(2 * UPKEEP_MS)
    await load.progress()
    await load.finish()
  })

  it('ST-9: another replica leads if the leader has no file handle for the log, and the first rejoins as soon as it can', async () => {
    const cluster = await SimCluster.start({ seed: 'in the way' })
    const freeHandles = useUpHandles(cluster.host(1))
    await cluster.createTopic(TOPIC, { assignments: [[1, 2, 3]] })
    await cluster.run(() => cluster.partition(TOPIC).leader === 2, 3 * SESSION_MS)
    expect(cluster.partition(TOPIC)).toMatchObject({ isr: [2, 3], eligibleLeaderReplicas: [] })
    const load = new ClusterLoad(cluster, { places: PLACES, producers: [{}], consumers: [100_000] })
    await load.progress()
    expect(cluster.partition(TOPIC).isr).not.toContain(1)
    freeHandles()
    await cluster.untilWhole(UPKEEP_MS + 5000)
    await load.finish()
  })
})

describe('A replica that cannot be opened', () => {
  it('ST-9: is forgotten by its broker after it is reassigned', async () => {
    const cluster = await SimCluster.start({ seed: 'moved out of the way', brokers: 4 })
    useUpHandles(cluster.host(1))
    const unreadiness = () => cluster.host(1).broker!.unreadiness()
    await cluster.createTopic(TOPIC, { assignments: [[1, 2, 3]] })
    expect(unreadiness()).toHaveLength(1)

    const client = cluster.client('operator')
    await cluster.run(
      client.admin().alterPartitionReassignments([{ topic: TOPIC, partition: 0, replicas: [2, 3, 4] }]),
    )
    await cluster.run(() => !cluster.partition(TOPIC).replicas.includes(1))
    await cluster.pass(UPKEEP_MS)

    expect(unreadiness()).toEqual([])
    await cluster.run(client.close())
  })
})

describe('A disk that fails', () => {
  it("ST-7 D4: its partitions get new leaders before the broker's session expires", async () => {
    const { cluster, load } = await underLoad()
    const host = cluster.leader(TOPIC)!
    const atMs = cluster.simulation.nowMs
    const heal = host.node.disk.fail({ kind: 'sync', isSticky: true })
    await cluster.run(() => ![null, host].includes(cluster.leader(TOPIC)))
    expect(cluster.simulation.nowMs - atMs).toBeLessThan(SESSION_MS)
    await load.progress()
    heal()
    cluster.kill(host, 'power cut')
    void cluster.revive(host)
    await cluster.untilWhole()
    await load.finish()
  })
})
