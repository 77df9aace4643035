/**
 * A leader whose disk stays full (docs/development/faults.md "A full disk", ST-8): it gives its partitions to those who have room, and comes
 * back when it has some again.
 */
import { describe, expect, it } from 'vitest'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { SESSION_MS, SimCluster, type Host } from '../../support/sim-cluster.ts'

const TOPIC = 'orders'
const PLACES = [{ topic: TOPIC, partition: 0 }]
/** A broker is deaf after a session, which is 1.5 s here, and asks for new epochs every 5 s at least; and some for the work. */
const GIVING_UP_MS = 8000
const PLENTY_BYTES = 2 ** 40
const NO_RESERVE = { 'log.disk.reserve.bytes': '0' }

async function underLoad(
  brokers = 3,
  replicationFactor = 3,
  settings: Readonly<Record<string, string>> = {},
): Promise<{ cluster: SimCluster; load: ClusterLoad; leader: Host }> {
  const cluster = await SimCluster.start({
    seed: 'full disk',
    brokers,
    settings: {
      'leader.imbalance.check.interval.seconds': '1',
      'min.insync.replicas': String(replicationFactor - 1),
      ...settings,
    },
  })
  const ids = cluster.hosts.map(({ id }) => id)
  const isController = (id: number): boolean => cluster.controller?.id === id
  const replicas = [...ids.filter((id) => !isController(id)), ...ids.filter(isController)]
  await cluster.createTopic(TOPIC, { assignments: [replicas.slice(0, replicationFactor)] })
  const load = new ClusterLoad(cluster, { places: PLACES, producers: [{}], consumers: [100_000] })
  await load.progress(200)
  return { cluster, load, leader: cluster.leader(TOPIC)! }
}

describe('A follower whose disk stays full', () => {
  it('ST-8: reports that once, leaves the ISR within seconds, and rejoins after it has had space for a while', async () => {
    const lagMs = 30_000
    const { cluster, load, leader } = await underLoad(5, 3, { 'replica.lag.time.max.ms': String(lagMs) })
    const { isr } = cluster.partition(TOPIC)
    const follower = cluster.hosts.find(({ id }) => id !== leader.id && isr.includes(id))!
    follower.node.disk.freeBytes = 0
    let tries = 0
    follower.node.disk.onOperation = (_number, kind, path) => {
      if (kind === 'append' && path.includes(`/${TOPIC}-0/`)) tries++
    }
    const startMs = cluster.simulation.nowMs
    await load.progress(50, 3000)
    expect(tries).toBeLessThan(5 + (cluster.simulation.nowMs - startMs) / 200)
    const { partitionEpoch } = cluster.partition(TOPIC)
    expect(cluster.partition(TOPIC).isr).not.toContain(follower.id)
    for (let round = 0; round < 10; round++) {
      follower.node.disk.freeBytes = 2000 * round // some comes back and is used up again
      await load.progress(20, 1000)
    }
    expect(cluster.partition(TOPIC)).toMatchObject({ partitionEpoch, leader: leader.id })
    follower.node.disk.freeBytes = PLENTY_BYTES
    await cluster.untilWhole(2 * lagMs)
    await load.finish()
  })

  it('ST-8 R2: stays in the ISR if the other replicas are too few', async () => {
    const { cluster, leader } = await underLoad(5, 2, {
      ...{ 'min.insync.replicas': '2', 'replica.lag.time.max.ms': '30000' },
    })
    const { isr } = cluster.partition(TOPIC)
    const follower = cluster.hosts.find(({ id }) => id !== leader.id && isr.includes(id))!
    follower.node.disk.freeBytes = 0
    await cluster.pass(5000)
    expect(cluster.partition(TOPIC).isr).toEqual(isr)
  })
})

describe('A leader whose disk stays full', () => {
  // Without a reserve the broker cannot write metadata either, so only the controller can move its leaderships.
  it.each([{}, NO_RESERVE])(
    'ST-8: hands over to another leader, which accepts writes, and leads again when it has space: %j',
    async (settings) => {
      const { cluster, load, leader } = await underLoad(3, 3, settings)
      leader.node.disk.freeBytes = 0
      await cluster.run(() => ![null, leader].includes(cluster.leader(TOPIC)), GIVING_UP_MS)
      await load.progress(50)
      leader.node.disk.freeBytes = PLENTY_BYTES
      await cluster.untilWhole()
      await cluster.run(() => cluster.leader(TOPIC) === leader)
      await load.progress()
      await load.finish()
    },
  )

  it('ST-8: hands over to another leader when it reaches its reserve, before any write fails', async () => {
    const { cluster, load, leader } = await underLoad(3, 3, { 'log.disk.reserve.bytes': String(2 ** 22) })
    leader.node.disk.freeBytes = 2 ** 22 - 1
    await cluster.run(() => ![null, leader].includes(cluster.leader(TOPIC)), GIVING_UP_MS)
    await load.progress(50)
    expect(cluster.said.filter(({ fields }) => fields.event === 'log.disk_full')).toEqual([])
    leader.node.disk.freeBytes = PLENTY_BYTES
    await cluster.untilWhole()
    await load.finish()
  })

  it('ST-8 S3: accepts records soon after space is freed, even if the controller had no space to record its new epoch', async () => {
    const { cluster, load, leader } = await underLoad(3, 3, NO_RESERVE)
    const wasRefused = (): boolean =>
      cluster.said.some(
        ({ fields }) =>
          fields.event === 'partition.controller_request_failed' && fields.api === 'RenewLeaderEpochs',
      )
    const { disk } = cluster.controller!.node
    disk.freeBytes = 0
    leader.node.disk.freeBytes = 0
    await cluster.run(wasRefused, SESSION_MS)
    disk.freeBytes = PLENTY_BYTES
    leader.node.disk.freeBytes = PLENTY_BYTES
    await load.progress(20, SESSION_MS)
    await cluster.untilWhole()
    await load.finish()
  })

  it("ST-8 S4: a broker that starts while the controller's disk is full keeps retrying", async () => {
    const { cluster, load } = await underLoad(3, 3, NO_RESERVE)
    const controller = cluster.controller!
    const other = cluster.hosts.find((host) => host !== controller)!
    controller.node.disk.freeBytes = 0
    // Silently, so that the registration is the first write to fail, and not an early fencing.
    cluster.kill(other, 'power cut')
    await cluster.run(cluster.revive(other), GIVING_UP_MS)
    expect(cluster.ended).toEqual([])
    controller.node.disk.freeBytes = PLENTY_BYTES
    await cluster.untilWhole()
    await load.progress()
    await load.finish()
  })

  it('ST-8: a disk that fills repeatedly loses nothing', async () => {
    const { cluster, load, leader } = await underLoad()
    for (let round = 0; round < 30; round++) {
      leader.node.disk.freeBytes = 0
      await cluster.pass(150 * (round % 5))
      leader.node.disk.freeBytes = PLENTY_BYTES
      await load.progress(5)
    }
    await cluster.untilWhole()
    await cluster.run(() => cluster.leader(TOPIC) === leader)
    await load.finish()
  })

  it('ST-8: one replica keeps leading when all are full, and the first with free space accepts records', async () => {
    // Five, so that the metadata go on without those that are full.
    for (const isFirst of [true, false]) {
      const { cluster, load, leader } = await underLoad(5, 2)
      const other = cluster.hosts.find(
        ({ id }) => id !== leader.id && cluster.partition(TOPIC).isr.includes(id),
      )!
      for (const { node } of [leader, other]) node.disk.freeBytes = 0
      await cluster.pass(3 * GIVING_UP_MS)
      expect(cluster.partition(TOPIC).leader).not.toBeNull()
      // The two take turns as leader, with pauses. A flapping ISR would use up the space that is reserved for metadata.
      expect(cluster.partition(TOPIC).partitionEpoch).toBeLessThan(100)
      const [first, last] = isFirst ? [leader, other] : [other, leader]
      first.node.disk.freeBytes = PLENTY_BYTES
      await load.progress(50, 2 * GIVING_UP_MS)
      expect(cluster.partition(TOPIC).leader).toBe(first.id)
      last.node.disk.freeBytes = PLENTY_BYTES
      await cluster.untilWhole()
      await load.progress()
      await load.finish()
    }
  })

  it('ST-8: the last in-sync replica keeps leading', async () => {
    const { cluster, load, leader } = await underLoad(5, 2)
    const other = cluster.hosts.find(
      ({ id }) => id !== leader.id && cluster.partition(TOPIC).isr.includes(id),
    )!
    cluster.kill(other, 'crash')
    await cluster.run(() => cluster.partition(TOPIC).isr.length === 1)
    leader.node.disk.freeBytes = 0
    await cluster.pass(3 * GIVING_UP_MS)
    expect(cluster.partition(TOPIC)).toMatchObject({ leader: leader.id, isr: [leader.id] })
    leader.node.disk.freeBytes = PLENTY_BYTES
    void cluster.revive(other)
    await cluster.untilWhole()
    await load.progress()
    await load.finish()
  })
})
