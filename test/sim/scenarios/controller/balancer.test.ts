/** The balancer, growing internal topics and dedicated controllers, under load and faults in virtual time (docs/development/faults.md B1 to B8). */
import { describe, expect, it } from 'vitest'
import type { ClusterImage } from '../../../../src/metadata/cluster-image.ts'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { SimCluster } from '../../support/sim-cluster.ts'

const TOPIC = 'orders'
const PARTITIONS = 6
const RECORD = 'x'.repeat(10_000)

/** Three brokers with data, and `added` empty ones. */
async function start({ added = 1, settings = {}, seed = 'balancer', racks = [] as string[] } = {}) {
  const cluster = new SimCluster({ seed, settings })
  const place = (host) => {
    if (racks.length > 0) host.settings = { 'broker.rack': racks[host.id - 1] }
    return host
  }
  cluster.hosts.forEach(place)
  await cluster.begun()
  await cluster.createTopic(TOPIC, { partitions: PARTITIONS })
  await cluster.createTopic('bulk', { partitions: 2 })
  const client = cluster.client('operator')
  const producer = client.producer()
  const bulk = Array.from({ length: 40 }, (_, index) => ({
    topic: 'bulk',
    partition: index % 2,
    value: RECORD,
  }))
  for (const record of bulk) await cluster.run(producer.send(record))
  const join = () => cluster.run(cluster.begin(place(cluster.addHost())))
  for (let count = 0; count < added; count++) await join()
  const admin = client.admin()
  const status = () => cluster.run(admin.describeBalance({ timeoutMs: 20_000 }))
  const untilEnded = async () => {
    const hasEnded = () => cluster.hasImage && (cluster.image.balanceRun?.state ?? 0) > 1
    for (let step = 0; step < 600 && !hasEnded(); step++) await cluster.pass(100)
    return status()
  }
  const set = (name, set) => cluster.run(admin.alterConfigs([{ type: 'broker', name, set }]))
  return { cluster, admin, producer, status, untilEnded, join, set }
}

const partitionsOf = (image: ClusterImage) =>
  [...image.topicsById.values()].flatMap(({ partitions }) => partitions)
const assignment = (cluster) => partitionsOf(cluster.image).map(({ replicas }) => replicas.join())
const loadsOf = ({ image, hosts }: SimCluster) => ({
  replicas: hosts.map(({ id }) => partitionsOf(image).filter(({ replicas }) => replicas.includes(id)).length),
  leaders: hosts.map(({ id }) => partitionsOf(image).filter(({ leader }) => leader === id).length),
})

/** Watches every committed image. @returns The partitions that a change of replicas leaves below `min.insync.replicas`. */
function watchMinIsr(cluster: SimCluster): ReadonlySet<string> {
  const weakened = new Set<string>()
  const { observer } = cluster
  const previous = new Map<number, ClusterImage>()
  cluster.observer = {
    onHighWatermark: (host, partition) => observer?.onHighWatermark(host, partition),
    onImage(host, image) {
      observer?.onImage(host, image)
      // A node that restarts replays the log from its beginning.
      const last = previous.get(host.id)
      for (const topic of last !== undefined && last.endOffset < image.endOffset
        ? last.topicsById.values()
        : []) {
        for (const [index, before] of topic.partitions.entries()) {
          const { replicas, isr } = image.topicsById.get(topic.id)?.partitions[index] ?? before
          if (replicas.join() !== before.replicas.join() && isr.length < Math.min(2, before.isr.length))
            weakened.add(`${topic.name}-${index}`)
        }
      }
      previous.set(host.id, image)
    },
  }
  return weakened
}

/** A topic whose one replica is fewer than the cluster's `min.insync.replicas`. */
async function createSingle(cluster: SimCluster, producer): Promise<void> {
  await cluster.createTopic('single', { assignments: [[1]] })
  for (let count = 0; count < 20; count++)
    await cluster.run(producer.send({ topic: 'single', value: RECORD }))
}

function startLoad(cluster: SimCluster): ClusterLoad {
  const places = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: TOPIC, partition }))
  return new ClusterLoad(cluster, { places, producers: [{ lingerMs: 5 }], consumers: [100_000] })
}

describe('the balancer', () => {
  it('resumes after its controller dies, loses no record, and then moves nothing more', async () => {
    const { cluster, admin, untilEnded } = await start()
    const load = startLoad(cluster)
    const weakened = watchMinIsr(cluster)
    await load.progress()
    const plan = await cluster.run(admin.startBalance({ throttleBytesPerSecond: 30_000 }))
    expect(plan.replicaMoveCount).toBe(6)
    await cluster.run(() => cluster.image.balanceRun!.moves.length > 0)
    expect([...weakened], 'B1: partitions below the minimum ISR').toEqual([])
    await cluster.restart(cluster.controller!, 'power cut')
    expect(await untilEnded(), 'B2: the run under a new controller').toMatchObject({
      state: 'finished',
      moves: [],
    })
    expect(loadsOf(cluster)).toEqual({ replicas: [6, 6, 6, 6], leaders: [2, 2, 2, 2] })
    expect((await cluster.run(admin.planBalance())).totalCount).toBe(0)
    await load.finish()
    expect([...weakened], 'B1: partitions below the minimum ISR').toEqual([])
  })

  it('copies at its throttle, and on cancel reverts only its own moves', async () => {
    const { cluster, admin, status } = await start()
    await cluster.createTopic('manual', { assignments: [[1, 2, 3]] })
    const before = cluster.image.topicsByName.get('bulk')!.partitions.map(({ replicas }) => replicas)
    await cluster.run(admin.startBalance({ exclude: [1], throttleBytesPerSecond: 1024 }))
    await cluster.pass(5000)
    expect(
      (await status()).moves.map(({ topic }) => topic),
      'B3: copies in progress',
    ).toContain('bulk')
    await cluster.run(cluster.end(cluster.host(4), 'close'))
    await cluster.run(
      admin.alterPartitionReassignments([{ topic: TOPIC, partition: 0, replicas: [1, 2, 3, 4] }]),
    )
    const manual = cluster.partition(TOPIC).replicas
    expect(await cluster.run(admin.cancelBalance())).toMatchObject({ state: 'cancelled', moves: [] })
    await cluster.pass(1000)
    expect(before).toContainEqual(cluster.partition('bulk', 1).replicas)
    expect(partitionsOf(cluster.image).filter(({ removingReplicas }) => removingReplicas.length > 0)).toEqual(
      [],
    )
    expect(cluster.partition(TOPIC).replicas).toEqual(manual)
    expect(cluster.image.configs.get('4:1')).toBeUndefined()
  })

  it('completes the copy of a partition that is written faster than the throttle', async () => {
    const { cluster, admin, producer } = await start()
    await cluster.run(admin.startBalance({ exclude: [1], throttleBytesPerSecond: 100_000 }))
    for (let step = 0; step < 300 && cluster.image.balanceRun!.state === 1; step++) {
      await cluster.run(
        producer.sendAll([0, 1].map((partition) => ({ topic: 'bulk', partition, value: RECORD }))),
      )
      await cluster.pass(50)
    }
    expect(loadsOf(cluster).replicas, 'B4: replicas of each broker').toEqual([0, 8, 8, 8])
  })

  it.each([1, 3])(
    'throttles a single replica that moves to %i brokers, and accepts writes meanwhile',
    async (factor) => {
      const { cluster, admin, producer, untilEnded } = await start()
      await createSingle(cluster, producer)
      await cluster.run(
        admin.startBalance({ exclude: [1], minReplicationFactor: factor, throttleBytesPerSecond: 1024 }),
      )
      await cluster.run(
        admin.alterConfigs([{ type: 'broker', name: '', set: { 'balancer.max.moves.per.broker': 10 } }]),
      )
      await cluster.pass(5000)
      expect(cluster.partition('single').isr, 'B3, B8: the ISR during the copy').toEqual([1])
      const leader = cluster.host(1).broker!.view.partitions.lookupReplica('single', 0)
      expect(leader.isUnderMinIsr, 'B8: the leader rejects writes').toBe(false)
      expect(await cluster.run(producer.send({ topic: 'single', value: 'a' }))).toMatchObject({ offset: 20 })
      await cluster.run(admin.startBalance({ throttleBytesPerSecond: 10_000_000 }))
      expect((await untilEnded()).state).toBe('finished')
      expect(cluster.partition('single').isr).toHaveLength(factor)
      expect(await cluster.run(producer.send({ topic: 'single', value: 'b' }))).toMatchObject({ offset: 21 })
    },
  )

  it('does not keep a new replica eligible while the old one commits alone', async () => {
    const { cluster, admin, producer } = await start({ added: 0 })
    await createSingle(cluster, producer)
    const throttle = (name, rate) => ({
      type: 'broker',
      name,
      set: { 'follower.replication.throttled.rate': rate },
    })
    const set = { 'follower.replication.throttled.replicas': '0:3' }
    await cluster.run(admin.alterConfigs([throttle('3', 1024), { type: 'topic', name: 'single', set }]))
    await cluster.run(admin.startBalance({ minReplicationFactor: 3 }))
    await cluster.run(() => cluster.partition('single').isr.includes(2))
    await cluster.run(cluster.end(cluster.host(2), 'close'))
    await cluster.run(() => cluster.partition('single').isr.length === 1)
    await cluster.run(producer.send({ topic: 'single', value: 'a' }))
    expect(cluster.partition('single'), 'B8, R2: broker 2 lacks a committed record').toMatchObject({
      isr: [1],
      eligibleLeaderReplicas: [],
      lastKnownEligibleLeaders: [],
    })
  })

  it("applies the controller's minimum ISR once a reassignment has replaced its move", async () => {
    const { cluster, admin, producer } = await start({ added: 0 })
    await createSingle(cluster, producer)
    await cluster.run(
      admin.alterConfigs([
        { type: 'broker', name: '', set: { 'follower.replication.throttled.rate': 1024 } },
        { type: 'topic', name: 'single', set: { 'follower.replication.throttled.replicas': '0:2,0:3' } },
      ]),
    )
    const { id } = cluster.image.topicsByName.get('single')!
    const isBalancing = () => cluster.image.balanceRun!.moves.some(({ topicId }) => topicId === id)
    await cluster.run(admin.startBalance({ minReplicationFactor: 3, throttleBytesPerSecond: 1024 }))
    await cluster.run(isBalancing)
    await cluster.run(admin.alterPartitionReassignments([{ topic: 'single', partition: 0, replicas: [3] }]))
    await cluster.run(() => !isBalancing())
    await cluster.pass(100)
    const leader = cluster.host(1).broker!.view.partitions.lookupReplica('single', 0)
    expect([cluster.partition('single').isr, leader.isUnderMinIsr], 'B8').toEqual([[1], true])
  })

  it('when continuous, fills a broker that joins and then writes no metadata', async () => {
    const { cluster, join, untilEnded, set } = await start({ added: 0 })
    await set('', { 'balancer.continuous.enable': true, 'balancer.interval.ms': 1000 })
    await cluster.pass(3000)
    expect(cluster.image.balanceRun).toBeNull()
    await join()
    await untilEnded()
    expect(loadsOf(cluster).replicas).toEqual([6, 6, 6, 6])
    const { endOffset } = cluster.image
    await cluster.pass(5000)
    expect(cluster.image.endOffset).toBe(endOffset)
  })

  it('refuses impossible goals, too few racks and a full target, and moves nothing', async () => {
    const { cluster, admin } = await start({ racks: ['a', 'b', 'c', 'a'] })
    const before = assignment(cluster)
    const refuses = (options, reason) =>
      expect(cluster.run(admin.startBalance(options))).rejects.toThrow(reason)
    await refuses({ exclude: [1, 2] }, /3 replicas, and 2 of the brokers would be left/)
    await refuses({ exclude: [9] }, /no broker 9/)
    await refuses({ minReplicationFactor: 5 }, /from 1 to 4/)
    await refuses({ exclude: [3] }, /needs 3 racks, and the brokers offer 2/)
    expect(
      (await cluster.run(admin.planBalance({ exclude: [3], allowSharedRacks: true }))).replicaMoveCount,
    ).toBe(8)
    cluster.host(4).broker!.view.logs.space = async () => ({
      totalBytes: 1e6,
      usableBytes: 130_000,
      state: 'ok',
    })
    await refuses({ exclude: [1] }, /broker 4 would receive 0.4 MiB/)
    await cluster.run(cluster.end(cluster.host(4), 'close'))
    await refuses({}, /broker 4 is down/)
    await cluster.pass(1000)
    expect(assignment(cluster)).toEqual(before)
    expect(cluster.image.balanceRun).toBeNull()
  })

  it("stops when a target's disk fills during the run", async () => {
    const { cluster, admin, status } = await start()
    await cluster.run(admin.startBalance({ exclude: [1], throttleBytesPerSecond: 1024 }))
    cluster.host(4).broker!.view.logs.space = async () => ({ totalBytes: 1e6, usableBytes: 1, state: 'full' })
    await cluster.pass(7000)
    expect(await status(), 'B5: the run with a full target').toMatchObject({
      state: 'failed',
      reason: expect.stringMatching(/broker 4 is full/),
    })
    expect(await cluster.run(admin.listPartitionReassignments(null))).toEqual([])
  })
})

it('internal topics gain replicas, and then their minimum ISR, as brokers join', async () => {
  const cluster = await SimCluster.start({
    brokers: 1,
    settings: { 'default.replication.factor': '1', 'min.insync.replicas': '1' },
  })
  await cluster.createTopic(TOPIC)
  const client = cluster.client('operator')
  await cluster.run(client.admin().alterGroupOffsets('billing', [{ topic: TOPIC, partition: 0, offset: 0 }]))
  await cluster.run(
    client
      .producer({ transactionalId: 'tx' })
      .transaction((transaction) => transaction.send({ topic: TOPIC, value: 'a' })),
  )
  const minIsr = () => cluster.image.configs.get('2:__transaction_state')!.get('min.insync.replicas')
  for (const [count, expected] of [
    [2, '1'],
    [3, '2'],
    [3, '2'],
  ]) {
    await cluster.run(cluster.begin(cluster.addHost()))
    await cluster.pass(3000)
    for (const name of ['__consumer_offsets', '__transaction_state'])
      for (const { isr } of cluster.image.topicsByName.get(name)!.partitions)
        expect(isr, 'B6: the ISR').toHaveLength(count)
    expect(minIsr(), `B6: the minimum ISR with ${count} replicas`).toBe(expected)
  }
  expect(cluster.partition(TOPIC).replicas).toEqual([1])
})

describe('dedicated controllers', () => {
  it('hold no replicas, balance the brokers and fail over', async () => {
    const cluster = new SimCluster({
      settings: { 'default.replication.factor': '2', 'min.insync.replicas': '1' },
    })
    for (const host of cluster.hosts) host.settings = { 'process.roles': 'controller' }
    await cluster.begun()
    for (let count = 0; count < 2; count++) await cluster.run(cluster.begin(cluster.addHost()))
    await cluster.createTopic(TOPIC, { partitions: PARTITIONS })
    const client = cluster.client('operator')
    const admin = client.admin()
    await cluster.call(cluster.host(4), 'FindCoordinator', 4, { keyType: 0, coordinatorKeys: ['billing'] })
    await cluster.pass(1000)
    const offsets = cluster.image.topicsByName.get('__consumer_offsets')?.partitions[0]
    expect(offsets?.replicas.toSorted(), 'B7: replicas of an internal topic').toEqual([4, 5])
    await cluster.run(admin.alterGroupOffsets('billing', [{ topic: TOPIC, partition: 0, offset: 0 }]))
    const described = await cluster.run(admin.describeCluster())
    expect(described).toMatchObject({ controllerId: cluster.controller!.id, brokers: [{ id: 4 }, { id: 5 }] })
    const metadata = await cluster.call(cluster.host(5), 'Metadata', 12, {
      topics: [],
      allowAutoTopicCreation: false,
    })
    expect(metadata.controllerId).toBe(5)

    await cluster.run(cluster.begin(cluster.addHost()))
    await cluster.pass(2000)
    await cluster.run(admin.startBalance())
    await cluster.restart(cluster.controller!, 'crash')
    await cluster.run(() => cluster.image.balanceRun?.state === 2)
    expect(loadsOf(cluster).replicas).toEqual([0, 0, 0, 20, 20, 20])
    await cluster.run(client.producer().send({ topic: TOPIC, value: 'a' }))
    await cluster.untilWhole()
  })

  it('can be converted from a drained broker, but not from one that holds replicas', async () => {
    const { cluster, admin, untilEnded } = await start()
    const dedicated = { 'process.roles': 'controller' }
    await expect(cluster.restart(cluster.host(1), 'close', dedicated)).rejects.toThrow(/it holds replicas/)
    await cluster.run(admin.startBalance({ exclude: [1] }))
    await untilEnded()
    await cluster.run(cluster.revive(cluster.host(1), dedicated))
    await cluster.untilWhole()
    expect([...cluster.image.brokers.keys()].sort()).toEqual([2, 3, 4])
  })
})

it('a cleaner rate that is set at run time slows a pass, and can be lifted', async () => {
  const cluster = await SimCluster.start({
    brokers: 1,
    settings: {
      'log.cleaner.backoff.ms': '200',
      'default.replication.factor': '1',
      'min.insync.replicas': '1',
    },
  })
  await cluster.createTopic(TOPIC, { configs: { 'cleanup.policy': 'compact', 'segment.ms': '100' } })
  const client = cluster.client('operator')
  const setRate = (rate) =>
    cluster.run(
      client
        .admin()
        .alterConfigs([{ type: 'broker', name: '', set: { 'log.cleaner.io.max.bytes.per.second': rate } }]),
    )
  await setRate(1024)
  const producer = client.producer()
  for (let count = 0; count < 8; count++) {
    await cluster.run(producer.send({ topic: TOPIC, key: 'k', value: RECORD }))
    await cluster.pass(500)
  }
  const { log } = cluster.host(1).broker!.view.partitions.lookupReplica(TOPIC, 0)
  expect(log.sizeBytes).toBeGreaterThan(70_000)
  await setRate(null)
  await cluster.pass(1000)
  expect(log.sizeBytes).toBeLessThan(30_000)
})

it('a cleaner interval that is set at run time applies at once', async () => {
  const cluster = await SimCluster.start({
    brokers: 1,
    settings: {
      'log.cleaner.backoff.ms': '3600000',
      'default.replication.factor': '1',
      'min.insync.replicas': '1',
    },
  })
  await cluster.createTopic(TOPIC, { configs: { 'cleanup.policy': 'compact', 'segment.ms': '100' } })
  const client = cluster.client('operator')
  const producer = client.producer()
  for (let count = 0; count < 5; count++) {
    await cluster.run(producer.send({ topic: TOPIC, key: 'k', value: RECORD }))
    await cluster.pass(500)
  }
  const { log } = cluster.host(1).broker!.view.partitions.lookupReplica(TOPIC, 0)
  expect(log.sizeBytes).toBeGreaterThan(50_000)
  const set = { 'log.cleaner.backoff.ms': 200, 'producer.id.expiration.ms': 5000 }
  await cluster.run(client.admin().alterConfigs([{ type: 'broker', name: '1', set }]))
  await cluster.pass(1000)
  expect(log.sizeBytes).toBeLessThan(30_000)
  expect(log.config.producerIdExpirationMs).toBe(5000)
})
