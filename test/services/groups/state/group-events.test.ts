/** Both group protocols log joins, leaves and rebalances with the same event codes, each with its reason. */
import { expect, it } from 'vitest'
import { SimCluster } from '../../../sim/support/sim-cluster.ts'

const EVENTS = /^group\.(member_joined|member_left|rebalance_started)$/

async function start() {
  const settings = { 'offsets.topic.num.partitions': '1', 'group.initial.rebalance.delay.ms': '0' }
  const cluster = await SimCluster.start({ brokers: 1, settings })
  await cluster.createTopic('t', { replicationFactor: 1 })
  const call = (api, version, body) => cluster.call(cluster.host(1), api, version, { groupId: 'g', ...body })
  await cluster.call(cluster.host(1), 'FindCoordinator', 1, { keyType: 0, key: 'g' })
  await cluster.pass(1000)
  /** The events since the last call. */
  const events = () =>
    cluster.said
      .splice(0)
      .filter(({ fields }) => EVENTS.test(fields.event) && fields.groupId === 'g')
      .map(({ fields }) => `${fields.event.slice('group.'.length)}: ${fields.reason}`)
  return { cluster, call, events }
}

it('a classic group logs the reasons that clients give, and timeouts', async () => {
  const { cluster, call, events } = await start()
  const join = async () => {
    const { memberId, generationId } = await call('JoinGroup', 8, {
      sessionTimeoutMs: 6000,
      rebalanceTimeoutMs: 60_000,
      memberId: '',
      groupInstanceId: 'one',
      protocolType: 'test',
      protocols: [{ name: 'test', metadata: new Uint8Array(0) }],
      reason: 'starting',
    })
    await call('SyncGroup', 0, { memberId, generationId, assignments: [] })
    return memberId
  }
  const first = await join()
  expect(events()).toEqual([
    'member_joined: new member: starting',
    `rebalance_started: member ${first} joined: starting`,
  ])
  const second = await join()
  expect(events()).toEqual([`member_joined: replaces static member ${first}: starting`])
  await call('LeaveGroup', 5, { members: [{ memberId: '', groupInstanceId: 'one', reason: 'by admin' }] })
  expect(events()).toEqual([
    'member_left: LeaveGroup: by admin',
    `rebalance_started: member ${second} left: LeaveGroup: by admin`,
  ])
  const third = await join()
  await cluster.pass(10_000)
  expect(events().slice(2)).toEqual([
    'member_left: its session expired',
    `rebalance_started: member ${third} left: its session expired`,
  ])
})

it('a group of the consumer protocol logs why its epoch rises, and nothing for a plain heartbeat', async () => {
  const { cluster, call, events } = await start()
  const beat = async (memberId, memberEpoch, fields = {}) =>
    (await call('ConsumerGroupHeartbeat', 1, { memberId, memberEpoch, ...fields })).memberEpoch
  const joining = { rebalanceTimeoutMs: 60_000, subscribedTopicNames: ['t'], topicPartitions: [] }
  let epoch = await beat('a', 0, joining)
  expect(events()).toEqual(['member_joined: new member', 'rebalance_started: member a joined'])
  epoch = await beat('a', epoch)
  expect(events()).toEqual([])
  epoch = await beat('a', epoch, { subscribedTopicNames: ['t', 'u'] })
  expect(events()).toEqual(['rebalance_started: member a changed its subscription'])
  await cluster.createTopic('u', { replicationFactor: 1 })
  await beat('a', epoch)
  expect(events()).toEqual([
    'rebalance_started: a subscribed topic was created, deleted or given more partitions',
  ])
  await beat('a', -1)
  expect(events()).toEqual([
    'member_left: the consumer closed or unsubscribed',
    'rebalance_started: member a left: the consumer closed or unsubscribed',
  ])
  await beat('b', 0, joining)
  await cluster.pass(50_000)
  expect(events().slice(2)).toEqual([
    'member_left: its session expired',
    'rebalance_started: member b left: its session expired',
  ])
})
