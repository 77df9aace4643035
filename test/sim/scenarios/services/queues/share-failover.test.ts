/** The invariants of share groups (docs/development/share-design.md) at the moments when a leader or a coordinator is replaced. */
import { expect, it } from 'vitest'
import {
  ACCEPT,
  configure,
  DEAD_LETTERS,
  DEAD_TOPIC,
  describeOffsets,
  GROUP,
  LOCK_MS,
  nameOf,
  OFFSETS_TOPIC,
  produce,
  RawMember,
  readTopic,
  REJECT,
  RELEASE,
  TOPIC,
} from '../../../support/raw-share.ts'
import { RawProducer, startCluster } from '../../../support/raw-transactions.ts'
import { SimCluster } from '../../../support/sim-cluster.ts'

const LONG_LOCK_MS = 30_000

/** The coordinator, the topic's leader and the dead-letter topic's leader are three different brokers. */
async function start(configs = {}) {
  const cluster = await SimCluster.start({ settings: { 'offsets.topic.num.partitions': '1' } })
  await cluster.call(cluster.host(1), 'FindCoordinator', 4, { keyType: 0, coordinatorKeys: [GROUP] })
  const [x, y, z] = cluster.partition(OFFSETS_TOPIC).replicas
  await cluster.createTopic(TOPIC, { assignments: [[y, z, x]] })
  await cluster.createTopic(DEAD_TOPIC, { assignments: [[z, x, y]] })
  await configure(cluster, { 'share.auto.offset.reset': 'earliest', ...configs })
  await produce(cluster, 4)
  const [a, b] = [await RawMember.join(cluster, 'a'), await RawMember.join(cluster, 'b')]
  return { cluster, a, b, coordinator: cluster.host(x), leader: cluster.host(y), third: cluster.host(z) }
}

function isolate(cluster, host) {
  const others = cluster.hosts.filter((each) => each !== host).map(({ name }) => name)
  cluster.simulation.network.partition([host.name], others)
}

const untilReplaced = (cluster, topic, host) =>
  cluster.run(() => ![host, null].includes(cluster.leader(topic)))

it('Q2: a new leader honors the locks of the old one, and their holder can acknowledge', async () => {
  const { cluster, a, b, leader } = await start()
  expect(await a.fetch({ maxRecords: 3 })).toBe('0-2#1')
  cluster.kill(leader, 'power cut')
  await untilReplaced(cluster, TOPIC, leader)
  await cluster.pass(500)
  await b.connect()
  expect(await b.fetch({ maxWaitMs: LOCK_MS })).toBe('3-3#1')
  await a.connect()
  expect(await a.acknowledge([[0, 1, ACCEPT]])).toBe('NONE')
  expect(await b.fetch({ acks: [[3, 3, ACCEPT]], maxWaitMs: 2 * LONG_LOCK_MS })).toBe('2-2#2')
})

it('Q2: a leader that stops does not release the locks of the connections that it closes', async () => {
  const { cluster, a, leader } = await start()
  expect(await a.fetch({ maxRecords: 1 })).toBe('0-0#1')
  await cluster.run(leader.broker.close({ handsOver: false }))
  await untilReplaced(cluster, TOPIC, leader)
  await cluster.pass(500)
  await a.connect()
  expect(await a.acknowledge([[0, 0, ACCEPT]])).toBe('NONE')
})

it('Q3: a leader that is cut off neither delivers nor confirms', async () => {
  const { cluster, a, b, leader } = await start()
  expect(await a.fetch({ maxRecords: 1 })).toBe('0-0#1')
  isolate(cluster, leader)
  await untilReplaced(cluster, TOPIC, leader)
  await cluster.pass(500)
  await b.connect()
  expect(await b.fetch({ maxWaitMs: LOCK_MS })).toBe('1-3#1')
  expect(await b.acknowledge([[1, 3, ACCEPT]])).toBe('NONE')
  expect(await a.fetch({ acks: [[0, 0, ACCEPT]] })).toBe('')
  expect(nameOf(a.partition.acknowledgeErrorCode)).toBe('COORDINATOR_NOT_AVAILABLE')
})

it('Q3: the coordinator fences the writes of a replaced owner', async () => {
  const { cluster, a, coordinator } = await start()
  await a.fetch({ maxRecords: 1 })
  await a.heartbeat(-1)
  await new RawMember(cluster, 'b').heartbeat(-1)
  const topics = [{ topicName: TOPIC, partitions: [{ partitionIndex: 0, startOffset: 3 }] }]
  await cluster.call(coordinator, 'AlterShareGroupOffsets', 0, { groupId: GROUP, topics })
  expect(await a.acknowledge([[0, 0, RELEASE]])).toBe('NOT_LEADER_OR_FOLLOWER')
  expect(await a.fetch()).toBe('3-3#1')
})

it('Q3: an acceptance that waits for a new coordinator survives the loss of the leader', async () => {
  const { cluster, a, b, coordinator, leader } = await start()
  await a.fetch()
  cluster.kill(coordinator, 'power cut')
  expect(await a.acknowledge([[0, 3, ACCEPT, RELEASE, ACCEPT, ACCEPT]])).toBe('NONE')
  await cluster.run(cluster.revive(coordinator))
  await cluster.untilWhole()
  await cluster.restart(leader, 'power cut')
  await cluster.untilWhole()
  await b.connect()
  expect(await b.fetch({ maxWaitMs: LOCK_MS })).toBe('1-1#2')
  expect(await b.fetch({ acks: [[1, 1, ACCEPT]], maxWaitMs: 2 * LONG_LOCK_MS })).toBe('')
})

it.each([
  { lost: 'the copy', copies: ['job 0', 'job 1'] },
  { lost: 'its confirmation', copies: ['job 0', 'job 1', 'job 1'] },
])('Q1: a crash during dead-lettering loses no record when $lost is lost', async ({ lost, copies }) => {
  const { cluster, a, leader, third } = await start(DEAD_LETTERS)
  await a.fetch()
  await a.acknowledge([[0, 0, REJECT]])
  await cluster.pass(200)
  const link = [leader.name, third.name]
  cluster.simulation.network.cut(...(lost === 'the copy' ? link : link.reverse()))
  expect(await a.acknowledge([[1, 1, REJECT]])).toBe('NONE')
  await cluster.pass(200)
  cluster.kill(leader, 'power cut')
  await untilReplaced(cluster, TOPIC, leader)
  await cluster.pass(500)
  await a.connect()
  expect(await a.fetch({ maxWaitMs: 10_000 })).toBe('')
  expect((await readTopic(cluster, DEAD_TOPIC)).map(({ value }) => value)).toEqual(copies)
  expect(await describeOffsets(cluster)).toMatchObject({ startOffset: 2, deadLetteredCount: 2 })
})

it('Q1: a dead letter that takes 3 s to commit is written once, although a retention check times out behind it', async () => {
  const settings = {
    'offsets.topic.num.partitions': '1',
    'broker.session.timeout.ms': '9000',
    'replica.lag.time.max.ms': '30000',
    'controller.quorum.fetch.timeout.ms': '5000',
    'log.segment.bytes': '1024',
    'log.retention.check.interval.ms': '200',
  }
  const cluster = await SimCluster.start({ brokers: 4, settings })
  await cluster.call(cluster.host(1), 'FindCoordinator', 4, { keyType: 0, coordinatorKeys: [GROUP] })
  // The coordinator also leads the dead-letter topic, so both calls of the queue's leader use one connection.
  const { replicas } = cluster.partition(OFFSETS_TOPIC)
  const [coordinator, leader, third] = replicas
  const slow = [1, 2, 3, 4].find((id) => !replicas.includes(id))
  const configs = { 'retention.ms': '100', 'retention.share.groups': GROUP }
  await cluster.createTopic(TOPIC, { assignments: [[leader, third]], configs })
  await cluster.createTopic(DEAD_TOPIC, { assignments: [[coordinator, slow]] })
  await configure(cluster, { 'share.auto.offset.reset': 'earliest', ...DEAD_LETTERS })
  const member = await RawMember.join(cluster, 'a')
  for (let batch = 0; batch < 20; batch++) await produce(cluster, 4)
  await cluster.pass(15_000)

  await member.fetch({ maxRecords: 1 })
  cluster.simulation.network.clog(cluster.host(slow).name, cluster.host(coordinator).name, 3000)
  expect(await member.acknowledge([[0, 0, REJECT]])).toBe('NONE')
  await cluster.pass(2900)
  expect(await describeOffsets(cluster)).toMatchObject({ deadLetteredCount: 0 })
  await cluster.pass(10_000)
  expect((await readTopic(cluster, DEAD_TOPIC)).map(({ value }) => value)).toEqual(['job 0'])
  expect(await describeOffsets(cluster)).toMatchObject({ deadLetteredCount: 1 })
})

it('the coordinator refuses more partitions for an ordered queue while its follower hangs', async () => {
  const settings = {
    'offsets.topic.num.partitions': '1',
    'broker.session.timeout.ms': '9000',
    'replica.lag.time.max.ms': '30000',
  }
  const cluster = await SimCluster.start({ settings })
  await cluster.call(cluster.host(1), 'FindCoordinator', 4, { keyType: 0, coordinatorKeys: [GROUP] })
  const [coordinator, hanging, third] = cluster.partition(OFFSETS_TOPIC).replicas
  await cluster.createTopic(TOPIC, { assignments: [[coordinator, third]] })
  await configure(cluster, { 'share.key.order.enable': 'true' })
  await (await RawMember.join(cluster, 'a')).fetch()
  cluster.host(hanging).node.pause()
  const topics = [{ name: TOPIC, count: 2, assignments: [{ brokerIds: [coordinator, third] }] }]
  const request = { topics, timeoutMs: 20_000, validateOnly: false }
  const { results } = await cluster.call(cluster.host(coordinator), 'CreatePartitions', 3, request)
  expect(nameOf(results[0].errorCode)).toBe('POLICY_VIOLATION')
})

it('Q5: read_committed skips aborted transactions and waits for open ones', async () => {
  const cluster = await startCluster()
  await cluster.createTopic(TOPIC)
  await configure(cluster, {
    'share.auto.offset.reset': 'earliest',
    'share.isolation.level': 'read_committed',
  })
  const producer = await RawProducer.start(cluster, 2)
  for (const isCommit of [true, false, true]) {
    await producer.write(0, 1)
    await producer.end(isCommit)
  }
  await producer.write(0, 1)
  const a = new RawMember(cluster, 'a')
  await a.heartbeat(0, ['t'])
  await a.connect(cluster.leader('t'))
  const topics = [
    {
      topicId: cluster.image.topicsByName.get('t').id,
      partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }],
    },
  ]
  expect(await a.fetch({ topics })).toBe('0-0#1 4-4#1')
  const waiting = a.startFetch({ topics, maxWaitMs: 10_000 })
  await producer.end(true)
  expect(await cluster.run(waiting)).toBe('6-6#1')
})
