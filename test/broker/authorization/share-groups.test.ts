/** Dead-lettering gives no client a way to write to a topic without the right, also through a forwarding broker. */
import { expect, it } from 'vitest'
import {
  createTopics,
  errorsOf,
  EVERY_ACL,
  fetchedBytes,
  fetchFrom,
  produce,
  saslOf,
  startSecured,
} from './support.ts'

const groupId = 'workers'
const REJECT = 3

function settingOf(name, value) {
  return { resources: [{ resourceType: 32, resourceName: groupId, configs: [{ name, value }] }] }
}

it('needs WRITE on the dead-letter topic to name it, and to have records copied there', async () => {
  const { cluster, admin, grant, connect, logged } = await startSecured()
  const ids = await createTopics(admin, ['jobs', 'dead'])
  await grant('alice', 'ALL GROUP workers', 'READ TOPIC jobs')
  // Broker 2 forwards to broker 1, which leads both topics.
  const alice = await connect('alice', 2, 'websocket')
  const deadLetterSetting = settingOf('errors.deadletterqueue.topic.name', ' dead')
  for (const api of ['IncrementalAlterConfigs', 'AlterConfigs'])
    expect(errorsOf(await alice(api, deadLetterSetting))).toEqual(['TOPIC_AUTHORIZATION_FAILED'])
  expect(errorsOf(await admin('IncrementalAlterConfigs', deadLetterSetting))).toEqual([])
  expect(
    errorsOf(await alice('IncrementalAlterConfigs', settingOf('share.auto.offset.reset', 'earliest'))),
  ).toEqual([])
  await produce(admin, ['jobs'])
  await alice('FindCoordinator', { coordinatorKeys: [groupId] })
  await cluster.pass(500)
  const member = { groupId, memberId: 'a' }
  expect(errorsOf(await alice('ShareGroupHeartbeat', { ...member, subscribedTopicNames: ['jobs'] }))).toEqual(
    [],
  )
  const topics = (acknowledgementBatches) => [{ topicId: ids.jobs, partitions: [{ acknowledgementBatches }] }]
  const limits = { maxRecords: 1, maxWaitMs: 1000, brokerId: 1 }
  await alice('ShareFetch', { ...member, ...limits, shareSessionEpoch: 0, topics: topics([]) })
  const rejection = topics([{ firstOffset: 0, lastOffset: 0, acknowledgeTypes: [REJECT] }])
  expect(
    errorsOf(await alice('ShareAcknowledge', { ...member, shareSessionEpoch: 1, topics: rejection })),
  ).toEqual([])
  await cluster.pass(1000)
  expect(fetchedBytes(await fetchFrom(admin, ['dead']))).toBe(0)
  expect(logged('share.dead_letter_failed')).toMatchObject([{ reason: expect.stringContaining('WRITE') }])

  await grant('alice', 'WRITE TOPIC dead')
  await cluster.pass(6000)
  expect(fetchedBytes(await fetchFrom(admin, ['dead']))).toBeGreaterThan(0)

  // The session has the partition although the request does not name it.
  await admin('DeleteAcls', { filters: [{ ...EVERY_ACL, resourceNameFilter: 'jobs' }] })
  await produce(admin, ['jobs'])
  const revoked = await alice('ShareFetch', { ...member, ...limits, shareSessionEpoch: 2 })
  expect([errorsOf(revoked), fetchedBytes(revoked)]).toEqual([['TOPIC_AUTHORIZATION_FAILED'], 0])
})

it.each([
  ['errors.deadletterqueue.topic.name', 'dead'],
  ['errors.deadletterqueue.copy.record.enable', 'true'],
])('copies no record that the user who set %s may not read', async (name, value) => {
  const { cluster, admin, grant, connect, logged } = await startSecured()
  const ids = await createTopics(admin, ['jobs', 'dead'])
  await grant('bob', 'ALTER_CONFIGS GROUP workers', 'ALL TOPIC dead')
  const bob = await connect('bob', 2)
  const set = async (user, ...setting) =>
    expect(errorsOf(await user('IncrementalAlterConfigs', settingOf(...setting)))).toEqual([])
  await set(admin, 'share.auto.offset.reset', 'earliest')
  await set(admin, 'errors.deadletterqueue.topic.name', 'dead')
  await set(bob, name, value)
  await set(bob, 'errors.deadletterqueue.set.by', '')
  await produce(admin, ['jobs'])
  await admin('FindCoordinator', { coordinatorKeys: [groupId] })
  await cluster.pass(500)
  const member = { groupId, memberId: 'a' }
  const worker = await connect('admin', 2, 'websocket')
  await worker('ShareGroupHeartbeat', { ...member, subscribedTopicNames: ['jobs'] })
  const topics = (acknowledgementBatches) => [{ topicId: ids.jobs, partitions: [{ acknowledgementBatches }] }]
  await worker('ShareFetch', {
    ...member,
    shareSessionEpoch: 0,
    maxRecords: 1,
    maxWaitMs: 1000,
    topics: topics([]),
  })
  const rejection = topics([{ firstOffset: 0, lastOffset: 0, acknowledgeTypes: [REJECT] }])
  await worker('ShareAcknowledge', { ...member, shareSessionEpoch: 1, topics: rejection })
  await cluster.pass(1000)
  expect(fetchedBytes(await fetchFrom(admin, ['dead']))).toBe(0)
  expect(logged('share.dead_letter_failed')).toMatchObject([
    { reason: expect.stringContaining('no READ on topic jobs') },
  ])

  if (value === 'dead') await grant('bob', 'READ TOPIC jobs')
  else await set(admin, 'errors.deadletterqueue.topic.name', 'dead')
  await cluster.pass(6000)
  expect(fetchedBytes(await fetchFrom(admin, ['dead']))).toBeGreaterThan(0)
})

it('lists and cancels jobs only with READ on group and topic, and audits the cancellation', async () => {
  const { cluster, admin, grant, connect, logged } = await startSecured()
  await createTopics(admin, ['jobs'])
  await produce(admin, ['jobs'])
  const alice = await connect('alice', 2, 'websocket')
  const job = { groupId, topicName: 'jobs', partition: 0, offset: 0, states: 15, limit: 1 }
  const errors = async () => [
    ...errorsOf(await alice('ListJobs', job)),
    ...errorsOf(await alice('CancelJob', job)),
    ...errorsOf(await alice('ChangeJobs', { ...job, action: 0, dueMs: 0, offsets: [] })),
    ...errorsOf(await alice('FindJobs', { ...job, queries: [] })),
  ]
  await grant('alice', 'DESCRIBE GROUP workers', 'DESCRIBE TOPIC jobs')
  expect(await errors()).toEqual(Array(4).fill('GROUP_AUTHORIZATION_FAILED'))
  await grant('alice', 'READ GROUP workers')
  expect(await errors()).toEqual(Array(4).fill('TOPIC_AUTHORIZATION_FAILED'))
  await grant('alice', 'READ TOPIC jobs')
  await alice('FindCoordinator', { coordinatorKeys: [groupId] })
  await cluster.pass(500)
  await alice('AlterShareGroupOffsets', {
    groupId,
    topics: [{ topicName: 'jobs', partitions: [{ startOffset: 0 }] }],
  })
  expect(await errors()).toEqual([])
  expect(logged('audit.change').filter(({ api }) => api === 'CancelJob')).toMatchObject([
    { groupId, topic: 'jobs', offset: 0, result: 'NONE' },
  ])
})

it('lets a user without WRITE on the outcomes cancel, and writes the outcome once a worker has that right', async () => {
  const { cluster, grant } = await startSecured()
  const open = (user) => cluster.client(user, { sasl: saslOf(user) }).jobs('reports', { outcomes: true })
  const owner = open('admin')
  await cluster.run(owner.add(1, { name: 'n', notBefore: 4e12 }))
  await grant('alice', 'READ GROUP reports', 'READ TOPIC reports')
  expect(await cluster.run(open('alice').cancel('n'))).toBe(true)
  await cluster.pass(3000)
  expect(await cluster.run(owner.get('n'))).toBeNull()
  void owner.run(() => undefined)
  await cluster.pass(3000)
  expect(await cluster.run(owner.get('n'))).toMatchObject({ state: 'cancelled' })
})
