/** A right is removed while a request waits. */
import { expect, it } from 'vitest'
import { apis } from '../../../src/protocol/apis.ts'
import { forVersion } from '../../compat/differential/wire.ts'
import { createTopics, errorsOf, EVERY_ACL, fetchedBytes, produce, saslOf, startSecured } from './support.ts'

async function start() {
  const world = await startSecured({ settings: { 'group.initial.rebalance.delay.ms': '2000' } })
  const { cluster, admin, grant, connect } = world
  const ids = await createTopics(admin, ['t'])
  await grant('alice', 'READ GROUP g', 'READ TOPIC t', 'READ TOPIC @keys/s/*', 'READ TOPIC @keys/other')
  const alice = await connect('alice', 2, 'websocket')
  await alice('FindCoordinator', { coordinatorKeys: ['g'] })
  await cluster.pass(500)
  const revoke = async (name) => {
    await cluster.pass(300)
    await admin('DeleteAcls', { filters: [{ ...EVERY_ACL, resourceNameFilter: name }] })
  }
  const begin = (api, body, version = apis[api].versions.last) =>
    alice.raw.call(api, version, forVersion(apis[api].request.shape, version, body))
  return { ...world, alice, topicId: ids.t, revoke, begin }
}

it.each([0, 12_000])(
  'a watch that is %i ms old fails instead of delivering the next value',
  async (ageMs) => {
    const { cluster, revoke } = await start()
    const [admin, alice] = ['admin', 'alice'].map((user) =>
      cluster.client(user, { sasl: saslOf(user) }).keys(),
    )
    const afterRevision = await cluster.run(admin.put('s/db', 'first'))
    const next = alice
      .watch('s/', { afterRevision })
      .next()
      .catch((error) => error)
    await cluster.pass(ageMs)
    await revoke('@keys/s/')
    await cluster.run(admin.put('s/db', 'rotated'))
    expect(await cluster.run(next)).toMatchObject({ code: 'TOPIC_AUTHORIZATION_FAILED' })
  },
)

it.each([
  ['Fetch', 't', 'TOPIC'],
  ['ShareFetch', 't', 'TOPIC'],
  ['ShareFetch', 'g', 'GROUP'],
])('%s returns no record without the right on %s', async (api, name, type) => {
  const { cluster, admin, alice, topicId, revoke, begin } = await start()
  const member = { groupId: 'g', memberId: 'a' }
  await alice('ShareGroupHeartbeat', { ...member, subscribedTopicNames: ['t'] })
  const limits = { maxWaitMs: 5000, minBytes: 1 }
  const waiting = begin(
    api,
    api === 'Fetch'
      ? { ...limits, topics: [{ topicId, partitions: [{ partitionMaxBytes: 1e6 }] }] }
      : { ...limits, ...member, maxRecords: 1, brokerId: 1, topics: [{ topicId, partitions: [{}] }] },
  )
  await revoke(name)
  await produce(admin, ['t'])
  const response = await cluster.run(waiting)
  expect([errorsOf(response), fetchedBytes(response)]).toEqual([[`${type}_AUTHORIZATION_FAILED`], 0])
})

it('JoinGroup returns no members', async () => {
  const { cluster, revoke, begin } = await start()
  const protocols = [{ name: 'p', metadata: Buffer.from('m') }]
  const timeouts = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 10_000 }
  const waiting = begin('JoinGroup', { groupId: 'g', ...timeouts, protocolType: 'x', protocols }, 3)
  await revoke('g')
  const response = await cluster.run(waiting)
  expect([errorsOf(response), response.members]).toEqual([['GROUP_AUTHORIZATION_FAILED'], []])
})
