/** The delivery state of a queue in a copy of its log, and in a log that has lost records. */
import { expect, it } from 'vitest'
import { writeQueuePositions } from '../../../../../src/client/admin/admin-queues.ts'
import { Admin } from '../../../../../src/client/admin/admin.ts'
import { readGroupPositions } from '../../../../../src/client/backup/read-group-positions.ts'
import {
  clampPosition,
  countRepeats,
  isSamePosition,
  offsetsIn,
  renumberPosition,
  withAddedPartitions,
} from '../../../../../src/transfer/queue-state.ts'
import {
  ACCEPT,
  configure,
  describeOffsets,
  GROUP,
  produce,
  RawMember,
  RELEASE,
  startShareCluster,
  TOPIC,
  wallMs,
} from '../../../support/raw-share.ts'
import { SimCluster } from '../../../support/sim-cluster.ts'
import { TIERED, TieredWorld } from '../../../support/tiered-world.ts'

const DELAYS = { 'share.not.before.enable': 'true' }
const requestsOf = (cluster) => Admin.requestsOf(cluster.client('copier').admin())
const read = async (cluster) =>
  (await cluster.run(readGroupPositions(requestsOf(cluster), { types: ['share'] }))).groups[0].offsets
const write = (cluster, positions) =>
  cluster.run(writeQueuePositions(requestsOf(cluster), GROUP, positions, {}))

it.each([0, 3])(
  'Q3: a copy without its first %i records delivers only the unfinished jobs, on time',
  async (shift) => {
    const source = await startShareCluster({ configs: DELAYS })
    const delayed = { value: '', headers: { 'millrace-not-before': Math.floor(wallMs(source)) + 20_000 } }
    const jobs = ['done', 'done', 'done', ...Array(2100).fill(delayed), 'done', 'failed', 'running', 'done']
    await produce(source, jobs)
    const a = await RawMember.join(source, 'a')
    expect(await a.fetch()).toBe('0-2#1 2103-2106#1')
    await a.acknowledge([
      [0, 2, ACCEPT],
      [2103, 2104, ACCEPT, RELEASE],
      [2106, 2106, ACCEPT],
    ])
    const [original] = await read(source)
    expect([original.delivery.spans.length, countRepeats(original, jobs.length)]).toEqual([1, 2])

    const copy = await startShareCluster({ configs: DELAYS })
    await produce(copy, [...jobs.slice(shift), delayed])
    const newOffsets = new Map(
      offsetsIn(GROUP, original).map((offset) => [offset, Math.max(0, offset - shift)]),
    )
    const position = renumberPosition(GROUP, original, (offset) => newOffsets.get(offset))
    expect(await write(copy, [position])).toEqual([])
    expect(isSamePosition((await read(copy))[0], position)).toBe(true)
    expect(isSamePosition(clampPosition(position, 2050), position)).toBe(false)
    const b = await RawMember.join(copy, 'b')
    const [failed, running] = [2104 - shift, 2105 - shift]
    expect(await b.fetch(), 'Q3').toBe(`${failed}-${failed}#2 ${running}-${running}#1`)
    expect(await b.fetch({ acks: [[failed, running, ACCEPT]], maxWaitMs: 5000 })).toBe('')
    let count = 0
    while ((await b.fetch({ maxWaitMs: 20_000 })) !== '')
      for (const { firstOffset, lastOffset } of b.partition.acquiredRecords) {
        count += lastOffset - firstOffset + 1
        await b.acknowledge([[firstOffset, lastOffset, ACCEPT]])
      }
    expect(count).toBe(2101)
  },
)

it('Q1: reports offset 0 for partitions and topics that were added while the workers were stopped', async () => {
  const cluster = await startShareCluster({ configs: { 'share.auto.offset.reset': 'latest' } })
  await produce(cluster, 2)
  const a = await RawMember.join(cluster, 'a')
  await a.fetch()
  await a.heartbeat(0, [TOPIC, 'later'])
  await a.heartbeat(-1)
  await cluster.run(
    cluster
      .client('admin')
      .admin()
      .createPartitions([{ name: TOPIC, count: 2 }]),
  )
  await cluster.createTopic('later')
  const named = (positions) =>
    positions.map(({ topic, partition, offset }) => `${topic}-${partition}@${offset}`)
  expect(named(await read(cluster)), 'Q1').toEqual(['jobs-0@2', 'jobs-1@0', 'later-0@0'])
  const ofKafka = [{ topic: TOPIC, partition: 0, offset: 2, metadata: '' }]
  expect(named(withAddedPartitions(ofKafka, () => 2))).toEqual(['jobs-0@2', 'jobs-1@0'])
})

it('refuses a delivery state that no partition can have', async () => {
  const cluster = await startShareCluster()
  const range = { startOffset: 0, endOffset: 2, state: 0, deliveryCount: 0, dueMs: 0, isSuspect: false }
  for (const ranges of [[range, range], [{ ...range, endOffset: 9 }], [{ ...range, state: 1 }]]) {
    const delivery = { nextOffset: 5, deadLetteredCount: 0, ranges, spans: [] }
    await expect(write(cluster, [{ topic: TOPIC, partition: 0, offset: 0, delivery }])).rejects.toMatchObject(
      { code: 'INVALID_REQUEST' },
    )
  }
})

it('renumbers the dead letters that were handled out of turn', () => {
  // Offsets 3 and 12 are handled, and the log starts at 10.
  const position = { topic: 'dead', partition: 0, offset: 0, metadata: 'handled:3+1,8+1' }
  const shift = (offset) => Math.max(0, offset - 10)
  expect(renumberPosition('q.millrace-redrive', position, shift).metadata).toBe('handled:2+1')
  expect(renumberPosition('other', position, shift)).toEqual(position)
})

it.each(['acknowledged', 'copied'])(
  'Q1: delivers new jobs at the offsets of lost ones that were %s',
  async (how) => {
    const cluster = await SimCluster.start({ settings: { 'offsets.topic.num.partitions': '1' } })
    await cluster.call(cluster.host(1), 'FindCoordinator', 4, { keyType: 0, coordinatorKeys: [GROUP] })
    const configs = { 'min.insync.replicas': '1', 'unclean.leader.election.enable': 'true' }
    await cluster.createTopic(TOPIC, { assignments: [[1, 2]], configs })
    await configure(cluster, { 'share.auto.offset.reset': 'earliest' })
    await produce(cluster, 2)
    cluster.kill(cluster.host(2), 'power cut')
    await cluster.pass(15_000)
    await produce(cluster, 10)
    const a = await RawMember.join(cluster, 'a')
    expect(await a.fetch()).toBe('0-11#1')
    await a.acknowledge([[0, 11, ...Array(6).fill([RELEASE, ACCEPT]).flat()]])
    await a.heartbeat(-1)
    if (how === 'copied') await write(cluster, await read(cluster))
    cluster.kill(cluster.host(1), 'power cut')
    await cluster.run(cluster.revive(cluster.host(2)))
    await cluster.run(() => cluster.leader(TOPIC) === cluster.host(2), 600_000)
    await cluster.pass(15_000)
    await produce(cluster, 12)
    expect(await describeOffsets(cluster), 'Q1').toMatchObject({ startOffset: 0, lag: 13 })
    const b = await RawMember.join(cluster, 'b')
    expect(await b.fetch(), 'Q1').toBe('0-0#2 2-13#1')
  },
)

it('Q3: a topic that is restored from the bucket gets the state of its queues', async () => {
  const settings = {
    'default.replication.factor': 1,
    'min.insync.replicas': 1,
    'remote.log.restore.point.retention.ms': 600_000,
  }
  const world = await TieredWorld.start('queue', { brokers: 1, settings })
  await world.cluster.createTopic(TOPIC, { configs: TIERED })
  await world.produce(TOPIC, 0, 9)
  const ranges = [
    { startOffset: 1, endOffset: 2, state: 0, deliveryCount: 2, dueMs: 0, isSuspect: false, isMoved: false },
  ]
  const delivery = {
    nextOffset: 7,
    deadLetteredCount: 1,
    ranges,
    spans: [],
    marks: new Uint8Array(),
    retries: new Uint8Array(),
  }
  const positions = [{ topic: TOPIC, partition: 0, offset: 1, metadata: '', delivery }]
  await write(world.cluster, positions)
  await world.run(world.admin.createRestorePoint({ timeoutMs: 40_000 }))
  await world.run(world.admin.deleteTopics([TOPIC]))
  // A worker keeps waiting for the topic.
  await new RawMember(world.cluster, 'a').heartbeat(0, [TOPIC])
  expect((await world.run(world.admin.restoreFromBucket({ topics: [TOPIC] }))).notes).toEqual([])
  expect(await read(world.cluster), 'Q3').toEqual(positions)
})
