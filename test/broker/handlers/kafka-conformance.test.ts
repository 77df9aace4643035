/** Details of Kafka's behaviour that its own tests (test/compat/kafka-suite) rely on. */
import { expect, it } from 'vitest'
import { describeQuorum } from '../../../src/broker/cluster/describe-quorum.ts'
import { placeReplicas } from '../../../src/controller/placement.ts'
import {
  callCoordinator,
  GROUP,
  leaderOf,
  produce,
  RawMember,
  startShareCluster,
  TOPIC,
} from '../../sim/support/raw-share.ts'
import { nameOf, SimBroker } from '../support/sim-broker.ts'

it('spreads replicas evenly over brokers whose racks do not alternate', () => {
  const racks = ['a', 'b', 'b', 'a', 'c', 'c']
  const brokers = racks.map((rack, id) => ({ id, rack, listeners: [{ host: `host-${id}` }] }))
  for (const start of racks.keys()) {
    const placed = placeReplicas(brokers, { start, firstIndex: 0, partitionCount: 18, replicationFactor: 3 })
    const counts = brokers.map(({ id }) => placed.filter((replicas) => replicas.includes(id)).length)
    expect(counts).toEqual([9, 9, 9, 9, 9, 9])
    for (const replicas of placed) expect(new Set(replicas.map((id) => racks[id])).size).toBe(3)
  }
})

it.each(['__consumer_offsets', '__transaction_state'])(
  'creates %s compacted if no policy is given',
  async (name) => {
    const host = await SimBroker.start()
    await expect(host.createTopic(name, 1, { 'cleanup.policy': 'delete' })).rejects.toThrow()
    await host.createTopic(name)
    expect(host.broker.image.configs.get(`2:${name}`).get('cleanup.policy')).toBe('compact')
  },
)

it('lets a follower check the leader epoch, and tell its offsets to a debugging tool', async () => {
  const cluster = await startShareCluster({ brokers: 3 })
  const follower = cluster.host((await leaderOf(cluster, TOPIC)) === cluster.host(1) ? 2 : 1)
  const errorOf = async (api, version, replicaId, currentLeaderEpoch) => {
    const partitions = [
      { partition: 0, partitionIndex: 0, timestamp: -1, leaderEpoch: 0, currentLeaderEpoch },
    ]
    const request = { replicaId, isolationLevel: 0, topics: [{ name: TOPIC, topic: TOPIC, partitions }] }
    return nameOf((await cluster.call(follower, api, version, request)).topics[0].partitions[0].errorCode)
  }
  for (const api of ['ListOffsets', 'OffsetForLeaderEpoch']) {
    expect(await errorOf(api, 4, -1, -1)).toBe('NOT_LEADER_OR_FOLLOWER')
    expect(await errorOf(api, 4, -1, 99)).toBe('UNKNOWN_LEADER_EPOCH')
  }
  expect(await errorOf('ListOffsets', 4, -2, -1)).toBe('NONE')
})

it('splits acquired records by the batch size of a share fetch', async () => {
  const cluster = await startShareCluster()
  const member = await RawMember.join(cluster, 'm')
  for (const value of ['a', 'b', 'c']) await produce(cluster, [value])
  expect(await member.fetch({ batchSize: 2 })).toBe('0-1#1 2-2#1')
})

it('lists unknown topic IDs last in OffsetFetch', async () => {
  const cluster = await startShareCluster()
  const ids = ['BBBBBBBBBBBBBBBBBBBBBA', cluster.image.topicsByName.get(TOPIC).id]
  const topics = ids.map((topicId) => ({ topicId, partitionIndexes: [0] }))
  const { groups } = await callCoordinator(cluster, 'OffsetFetch', 10, {
    groups: [{ groupId: GROUP, topics }],
  })
  expect(groups[0].topics.map(({ topicId }) => topicId)).toEqual([ids[1], ids[0]])
})

it('stores a salted password of any length but 0, and reports a malformed change before a duplicate', async () => {
  const host = await SimBroker.start()
  const valid = { mechanism: 1, iterations: 4096, salt: Uint8Array.of(1), saltedPassword: new Uint8Array(14) }
  const upsertions = [
    { name: 'short' },
    { name: 'empty', saltedPassword: new Uint8Array(0) },
    { name: 'malformed', mechanism: 9 },
    { name: 'malformed' },
    { name: 'twice' },
    { name: 'twice' },
  ].map((fields) => ({ ...valid, ...fields }))
  const { results } = await host.call('AlterUserScramCredentials', 0, { deletions: [], upsertions })
  expect(results.map(({ errorCode }) => nameOf(errorCode))).toEqual([
    'NONE',
    'UNACCEPTABLE_CREDENTIAL',
    'UNSUPPORTED_SASL_MECHANISM',
    'DUPLICATE_RESOURCE',
  ])
  expect([...host.broker.image.scramCredentials.keys()]).toEqual(['short'])
})

it('answers ApiVersions in the middle of a login with ILLEGAL_SASL_STATE', async () => {
  const host = await SimBroker.start({
    settings: { listeners: 'SASL_PLAINTEXT://0.0.0.0:9092', 'sasl.bootstrap.users': 'alice="password"' },
  })
  await host.call('SaslHandshake', 1, { mechanism: 'PLAIN' })
  const { errorCode, apiKeys } = await host.call('ApiVersions', 0, {})
  expect([nameOf(errorCode), apiKeys]).toEqual(['ILLEGAL_SASL_STATE', []])
})

it('lists the voters as the nodes of the quorum, also those that are not brokers', () => {
  const endpoints = [{ name: 'CONTROLLER', host: 'controller', port: 9093 }]
  const quorum = {
    leaderId: 8,
    ownEndpoints: endpoints,
    voters: [{ id: 8 }, { id: 9, endpoints }],
    replicas: [],
  }
  const image = { brokers: new Map([[1, { id: 1, listeners: [] }]]) }
  const request = { topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }] }
  expect(describeQuorum(request, quorum, image, { wallTimeMs: () => 0 })).toMatchObject({
    errorMessage: '',
    nodes: [8, 9].map((nodeId) => ({ nodeId, listeners: endpoints })),
  })
})

it('reports a replica whose first fetch waits at the end of the metadata log as caught up', () => {
  const replicas = [5, 4].map((logEndOffset, id) => ({
    id,
    logEndOffset,
    lastFetchMs: 7,
    lastCaughtUpMs: -Infinity,
  }))
  const clock = { wallTimeMs: () => 10, monotonicMs: () => 10 }
  const request = { topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }] }
  const { topics } = describeQuorum(request, { voters: [], replicas, durableEndOffset: 5 }, null, clock)
  expect(topics[0].partitions[0].observers.map((each) => each.lastCaughtUpTimestamp)).toEqual([7, -1])
})
