/** A second client changes the cluster behind the back of one whose metadata is cached. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { SimCluster } from '../../../src/sim/sim-cluster.ts'
import { text } from '../../../src/client.ts'
import { metadata, produced, ScriptedBroker } from '../scripted-broker.ts'

let cluster, stale, other
const run = (promise) => cluster.run(promise, 20_000)
const added = { topic: 't', partition: 2 }
const record = { ...added, value: null }
const first = async (consumer) => (await run(consumer.records().next())).value

async function grow() {
  await run(other.admin().createPartitions([{ name: 't', count: 3 }]))
  await cluster.pass(500)
  await run(other.producer().send({ ...added, value: 'new' }))
}

beforeEach(async () => {
  cluster = new SimCluster()
  await cluster.begun()
  stale = cluster.client('stale')
  other = cluster.client('other')
  await run(other.admin().createTopics([{ name: 't', assignments: [[1, 2]] }]))
  await run(stale.admin().listOffsetRanges([{ topic: 't', partition: 0 }]))
})

afterEach(() => run(Promise.all([stale.close(), other.close()])))

describe('After a topic grows from 1 to 3 partitions', () => {
  it('a group consumer reads the new partitions from their beginning', async () => {
    const consumer = stale.consumer({ group: 'g', topics: ['t'], from: 'end', value: text })
    await run(consumer.ready())
    await grow()
    expect(await first(consumer)).toMatchObject({ ...added, value: 'new' })
  })

  it.each(['beginning', 0])('a new partition can be assigned from %s', async (from) => {
    await grow()
    const consumer = stale.consumer({ value: text })
    consumer.assign([{ ...added, from }])
    expect(await first(consumer)).toMatchObject({ value: 'new' })
  })

  it('untilEnd includes the new partitions', async () => {
    await grow()
    expect(await first(stale.consumer({ topics: ['t'], from: 'beginning', untilEnd: true }))).toMatchObject(
      added,
    )
  })

  it('a producer writes to a new partition in call order, and rejects only a record for a missing one', async () => {
    await grow()
    const producer = stale.producer()
    const results = await run(
      Promise.allSettled([
        producer.send(record),
        producer.send({ topic: 't', value: null, partition: 3 }),
        producer.sendAll([record, record]),
        producer.send(record),
      ]),
    )
    expect(results).toMatchObject([
      { value: { offset: 1 } },
      { reason: { code: 'CLIENT_BAD_ARGUMENT', topic: 't', partition: 3 } },
      { value: [{ baseOffset: 2, count: 2 }] },
      { value: { offset: 4 } },
    ])
  })

  it('listOffsets finds a new partition', async () => {
    await grow()
    expect(await run(stale.admin().listOffsets([{ ...added, at: 'latest' }]))).toMatchObject([{ offset: 1 }])
  })

  it('deleteRecords finds a new partition', async () => {
    await grow()
    expect(await run(stale.admin().deleteRecords([{ ...added, before: 1 }]))).toMatchObject([
      { logStartOffset: 1 },
    ])
  })

  it('the client that added the partitions uses them for keyed records at once', async () => {
    await run(stale.admin().createPartitions([{ name: 't', count: 3 }]))
    const producer = stale.producer({ partitioner: (_topic, _key, count) => count - 1 })
    expect(await run(producer.send({ topic: 't', value: null, key: 'k' }))).toMatchObject(added)
  })
})

it.each(['close', 'crash'])('S3: deleteRecords outlasts the %s of its leader', async (how) => {
  await run(other.admin().createTopics([{ name: 'trimmed', partitions: 1, replicationFactor: 3 }]))
  await run(stale.producer().sendAll(Array(30).fill({ topic: 'trimmed', value: 'x' })))
  const ending = cluster.end(cluster.leader('trimmed'), how)
  for (let before = 1; before <= 30; before++) {
    const deleting = stale
      .admin()
      .deleteRecords([{ topic: 'trimmed', partition: 0, before }], { timeoutMs: 20_000 })
    expect(await run(deleting)).toMatchObject([{ logStartOffset: before }])
  }
  await run(ending)
})

it('S3: deleteRecords goes to the current leader', async () => {
  await run(other.admin().alterPartitionReassignments([{ topic: 't', partition: 0, replicas: [2, 3] }]))
  await cluster.pass(3000)
  expect(await run(stale.admin().deleteRecords([{ topic: 't', partition: 0, before: 0 }]))).toHaveLength(1)
})

it.each([
  ['all log directories', (admin) => admin.describeLogDirs(), 4],
  ['its log directory', (admin) => admin.describeLogDirs([4]), 1],
  ['its configuration', (admin) => admin.describeConfigs([{ type: 'broker', name: '4' }]), 1],
])('describes %s after a broker joins', async (_name, call, count) => {
  await run(cluster.begin(cluster.addHost()))
  await cluster.pass(3000)
  expect(await run(call(stale.admin()))).toHaveLength(count)
})

it('waits for a broker whose metadata lags behind a new partition', async () => {
  const broker = new ScriptedBroker({
    Metadata: (request, { index }) => metadata(request, index < 4 ? 1 : 3),
    Produce: (request) => produced(request),
  })
  await broker.listen()
  expect(await broker.settled(broker.client().producer().send(record))).toMatchObject(added)
})
