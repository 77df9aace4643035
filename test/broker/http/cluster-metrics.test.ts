/** Metrics that involve several brokers: lag across leaders, ISR changes, request latency, and catching up. */
import { expect, it } from 'vitest'
import { describeReplicasBehind } from '../../../src/broker/partitions/replicas-behind.ts'
import { SimCluster } from '../../sim/support/sim-cluster.ts'
import { samplesOf } from '../../support/metric-samples.ts'

const lagOf = (partition: number) =>
  `kafka_consumergroup_lag{consumergroup="g",partition="${partition}",topic="t"}`

/** Broker N leads partition N - 1, which has N + 1 records. The group has read one of each. */
async function clusterWithLag() {
  const cluster = await SimCluster.start({ settings: { 'offsets.topic.num.partitions': '1' } })
  await cluster.createTopic('t', { assignments: [[1], [2], [3]] })
  const client = cluster.client('app')
  const producer = client.producer()
  const send = (partition: number) => cluster.run(producer.send({ topic: 't', partition, value: 'v' }))
  for (const partition of [0, 0, 1, 1, 1, 2, 2, 2, 2]) await send(partition)
  const offsets = [0, 1, 2].map((partition) => ({ topic: 't', partition, offset: 1 }))
  await cluster.run(client.admin().alterGroupOffsets('g', offsets))
  const coordinator = cluster.leader('__consumer_offsets')
  const scrape = async (host = coordinator) => samplesOf(await cluster.run(host.broker.scrapeMetrics()))
  const other = cluster.hosts.find((host) => host !== coordinator && host !== cluster.controller)
  return { cluster, coordinator, other, scrape, send }
}

it('only the coordinator reports lag, and for partitions of every leader', async () => {
  const { other, scrape, send } = await clusterWithLag()
  const lags = async (host?) => {
    const samples = await scrape(host)
    return [0, 1, 2].map((partition) => samples.get(lagOf(partition)))
  }
  expect(await lags()).toEqual([1, 2, 3])
  for (const partition of [0, 1, 2]) await send(partition)
  expect(await lags()).toEqual([2, 3, 4])
  expect(await lags(other)).toEqual([undefined, undefined, undefined])
})

it('a stalled leader costs a scrape only the lag of its partitions', async () => {
  const { coordinator, other, scrape } = await clusterWithLag()
  await scrape()
  other.node.pause()
  const samples = await scrape()
  expect(samples.has(lagOf(other.id - 1))).toBe(false)
  expect(samples.get('millrace_group_lags_unknown')).toBe(1)
  expect(samples.get(lagOf(coordinator.id - 1))).toBe(coordinator.id)
})

it('concurrent scrapes send each leader one request', async () => {
  const { cluster, coordinator, other, scrape } = await clusterWithLag()
  await cluster.run(Promise.all([1, 2, 3].map(() => coordinator.broker.scrapeMetrics())))
  const count = 'millrace_request_duration_seconds_count{api="ListOffsets",origin="peer"}'
  expect((await scrape(other)).get(count)).toBe(1)
})

it('ISR and leader changes are counted once in the cluster', async () => {
  const cluster = await SimCluster.start()
  const configs = { 'min.insync.replicas': '3' }
  await cluster.createTopic('t', {
    assignments: [
      [1, 2, 3],
      [3, 2, 1],
    ],
    configs,
  })
  const total = (name: string) =>
    cluster.hosts.reduce((sum, { broker }) => sum + (broker ? samplesOf(broker.metrics()).get(name) : 0), 0)
  const totals = () =>
    ['isr_shrinks_total', 'isr_expands_total', 'leader_changes_total', 'under_min_isr_partitions'].map(
      (name) => total(`millrace_${name}`),
    )
  expect(totals()).toEqual([0, 0, 0, 0])
  await cluster.run(cluster.end(cluster.host(3), 'close'))
  await cluster.pass(2000)
  expect(totals()).toEqual([2, 0, 1, 2])
  expect(total('millrace_active_controller')).toBe(1)
  expect(describeReplicasBehind(cluster.image, 3)).toBe(
    'The broker is not in the ISR of partition t-0 and 1 more',
  )
  await cluster.run(cluster.revive(cluster.host(3)))
  await cluster.untilWhole()
  await cluster.pass(1000)
  expect(totals()).toEqual([2, 2, 1, 0])
  expect(describeReplicasBehind(cluster.image, 3)).toBeNull()
})

it('a broker is not behind on a partition without a leader, or on a replica that is being added', () => {
  const partitions = [
    { leader: null, replicas: [1, 2], isr: [], addingReplicas: [] },
    { leader: 2, replicas: [2, 1], isr: [2], addingReplicas: [1] },
    { leader: 2, replicas: [2, 3], isr: [2], addingReplicas: [] },
  ]
  const image = { topicsByName: new Map([['t', { name: 't', partitions }]]) }
  expect(describeReplicasBehind(image, 1)).toBeNull()
  expect(describeReplicasBehind(image, 3)).toBe('The broker is not in the ISR of partition t-2')
})

it('a request is counted in the buckets of its API from its duration upwards', async () => {
  const cluster = await SimCluster.start({ brokers: 1 })
  await cluster.createTopic('t', { replicationFactor: 1 })
  await cluster.call(cluster.host(1), 'Fetch', 4, {
    replicaId: -1,
    maxWaitMs: 300,
    minBytes: 1,
    topics: [{ topic: 't', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }] }],
  })
  const samples = samplesOf(cluster.host(1).broker.metrics())
  const name = 'millrace_request_duration_seconds'
  const bucket = (le: string) => samples.get(`${name}_bucket{api="Fetch",origin="client",le="${le}"}`)
  expect(['0.25', '0.5', '30', '+Inf'].map(bucket)).toEqual([0, 1, 1, 1])
  expect(samples.get(`${name}_sum{api="Fetch",origin="client"}`)).toBeCloseTo(0.3, 1)
  expect(samples.get(`${name}_count{api="CreateTopics",origin="client"}`)).toBe(1)
})
