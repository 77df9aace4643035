/** A leader without a quorum keeps serving, and sends idle readers to look for another leader now and then. */
import { expect, it } from 'vitest'
import { HINT_INTERVAL_MS } from '../../../../src/broker/partitions/replacement-hint.ts'
import { errorByCode } from '../../../../src/protocol/errors.ts'
import { sendEach } from '../../support/records.ts'
import { SESSION_MS, SimCluster } from '../../support/sim-cluster.ts'

async function start() {
  const settings = { 'offsets.topic.num.partitions': '1', 'group.share.record.lock.duration.ms': '60000' }
  const cluster = await SimCluster.start({ seed: 'hint', settings })
  await cluster.createTopic('orders', { assignments: [[1, 2, 3]] })
  await cluster.createTopic('alone', { assignments: [[1]] })
  await sendEach(cluster, 'orders', ['a'])
  const [leader, ...others] = cluster.hosts
  const loseQuorum = async () => {
    for (const host of others) cluster.kill(host, 'crash')
    await cluster.pass(2 * SESSION_MS)
  }
  const raw = await cluster.rawClient(leader)
  const fetch = async ({ topic = 'orders', fetchOffset = 1, maxWaitMs = 500, version = 12 } = {}) => {
    const topics = [{ topic, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1000 }] }]
    const response = await cluster.run(raw.call('Fetch', version, { maxWaitMs, minBytes: 1, topics }))
    const [{ errorCode, records, preferredReadReplica }] = response.responses[0].partitions
    if (preferredReadReplica >= 0) return `replica ${preferredReadReplica}`
    return records.length > 0 ? 'records' : errorByCode(errorCode).name
  }
  return { cluster, others, loseQuorum, fetch, raw }
}

it('gives a hint only to a fetch that has waited and found nothing, of a partition that another broker could lead', async () => {
  const { loseQuorum, fetch } = await start()
  expect(await fetch()).toBe('NONE')
  await loseQuorum()
  expect(await fetch({ fetchOffset: 0 })).toBe('records')
  expect(await fetch({ maxWaitMs: 0 })).toBe('NONE')
  expect(await fetch({ version: 11 })).toBe('NONE')
  expect(await fetch({ topic: 'alone', fetchOffset: 0 })).toBe('NONE')
  expect(await fetch()).toBe('NOT_LEADER_OR_FOLLOWER')
})

const ERROR = 'NOT_LEADER_OR_FOLLOWER'

async function listHints(clientSoftwareName, clientSoftwareVersion) {
  const { cluster, loseQuorum, fetch, raw } = await start()
  if (clientSoftwareName !== undefined)
    await cluster.run(raw.call('ApiVersions', 3, { clientSoftwareName, clientSoftwareVersion }))
  await loseQuorum()
  const endMs = cluster.simulation.nowMs + 3.5 * HINT_INTERVAL_MS
  const results = []
  while (cluster.simulation.nowMs < endMs) results.push(await fetch())
  return results.filter((name) => name !== 'NONE')
}

it('gives a connection one hint in each interval', async () => {
  expect(await listHints()).toEqual([ERROR, ERROR, ERROR, ERROR])
})

it.each([
  ['apache-kafka-java', '4.3.0'],
  ['librdkafka', '2.16.0'],
  ['confluent-kafka-javascript', '1.4.0'],
  ['a-binding', '1.0.0-rdkafka-2.16.0'],
])('redirects %s with every second hint, to each absent replica in turn', async (name, version) => {
  expect(await listHints(name, version)).toEqual([ERROR, 'replica 2', ERROR, 'replica 3'])
})

it.each(['kgo', 'kafka-python', 'millrace'])('does not redirect %s', async (name) => {
  expect(await listHints(name, '1.0.0')).toEqual([ERROR, ERROR, ERROR, ERROR])
})

it.each([
  ['librdkafka', {}, 'replica 1'],
  ['librdkafka', { currentLeaderEpoch: -1 }, ERROR],
  ['librdkafka', { currentLeaderEpoch: 7 }, ERROR],
  ['librdkafka', { fetchOffset: 9 }, ERROR],
  ['apache-kafka-java', {}, ERROR],
  ['kgo', {}, ERROR],
])('a follower responds to %s with %j by %s', async (clientSoftwareName, changes, expected) => {
  const { cluster, others } = await start()
  const raw = await cluster.rawClient(others[0])
  await cluster.run(raw.call('ApiVersions', 3, { clientSoftwareName, clientSoftwareVersion: '2.17.0' }))
  const partitions = [
    { partition: 0, fetchOffset: 0, currentLeaderEpoch: 0, partitionMaxBytes: 1000, ...changes },
  ]
  const startMs = cluster.simulation.nowMs
  const { responses } = await cluster.run(
    raw.call('Fetch', 12, { maxWaitMs: 5000, minBytes: 1, topics: [{ topic: 'orders', partitions }] }),
  )
  const [{ errorCode, records, preferredReadReplica }] = responses[0].partitions
  expect(errorCode === 0 ? `replica ${preferredReadReplica}` : errorByCode(errorCode).name).toBe(expected)
  expect([records.length, cluster.simulation.nowMs - startMs < 1000]).toEqual([0, true])
})

it('gives a worker hints without taking its job', async () => {
  const { cluster, others, loseQuorum } = await start()
  const client = cluster.client('worker')
  await cluster.run(client.admin().configureQueue('jobs', { from: 'beginning' }))
  const [deliveries, hints] = [[], []]
  client.on('retry', ({ error }) => error?.code === 'NOT_LEADER_OR_FOLLOWER' && hints.push(error))
  let finish
  const queue = client.queue({ group: 'jobs', topics: ['orders'] })
  const running = queue.run((_, { signal }) => {
    deliveries.push(signal)
    return new Promise((resolve) => (finish = resolve))
  })
  await cluster.run(() => deliveries.length > 0)
  await loseQuorum()
  await cluster.pass(HINT_INTERVAL_MS)
  // After a hint, the worker reports what it holds. That cannot be committed, so its failures keep it looking for another leader.
  const failures = []
  client.on('retry', ({ error }) => /ShareAcknowledge|orders-0/.test(error?.message) && failures.push(error))
  await cluster.pass(HINT_INTERVAL_MS)
  expect(hints.length).toSatisfy((count) => count >= 1 && count <= 3)
  expect(failures).not.toEqual([])
  expect(deliveries.map(({ aborted }) => aborted)).toEqual([false])
  await cluster.run(Promise.all(others.map((host) => cluster.revive(host))))
  finish()
  await cluster.run(queue.close().then(() => running))
})
