/** Behaviours that Kafka's clients and tools rely on. test/compat/kafka-suite checks most of them with the Java client too. */
import { expect, it, onTestFinished } from 'vitest'
import { flagsOf } from '../../src/broker/config/broker-config.ts'
import { nodeEnv } from '../../src/env/node/index.ts'
import { loadBrokerConfig, startBroker } from '../../src/index.ts'
import { apis } from '../../src/protocol/apis.ts'
import { configsOf } from '../../src/metadata/cluster-image.ts'
import {
  AUTHORIZER,
  createTopics,
  errorsOf,
  fetchedBytes,
  fetchFrom,
  jaasFor,
  logIn,
  produce,
  produceBody,
  saslOf,
  startSecured,
} from './authorization/support.ts'
import { forVersion } from '../compat/differential/wire.ts'
import { RawClient } from '../support/raw-client.ts'

const CONTROLLER = {
  listeners: 'PLAINTEXT://127.0.0.1:0,C://127.0.0.1:0',
  'controller.listener.names': 'C',
  'controller.quorum.voters': '1@a.in-process:1',
  'controller.listener.clients.enable': true,
}

async function start(settings) {
  const log = []
  const broker = await startBroker({
    flags: flagsOf(settings),
    ephemeral: true,
    logTo: (line) => log.push(line),
  })
  onTestFinished(() => broker.close({ handsOver: false }))
  const { port } = broker.listeners.at(-1)
  const limits = { timeoutMs: 30_000, messageBytesMax: 2 ** 20, sendHighWaterBytes: 2 ** 20 }
  const connect = async (scheme = 'tcp') =>
    new RawClient(await nodeEnv().network.connect(`${scheme}://127.0.0.1:${port}`, limits))
  return { port, connect, log }
}

/** Sends without waiting for the response. */
const senderOf = (raw) => (api, body, version) =>
  void raw.call(api, version, forVersion(apis[api].request.shape, version, body)).catch(() => undefined)

it('a controller listener serves administration under its own login and the ACLs, and nothing else', async () => {
  const { port, connect } = await start({
    ...CONTROLLER,
    ...AUTHORIZER,
    'listener.security.protocol.map': 'C:SASL_PLAINTEXT',
    'listener.name.c.plain.sasl.jaas.config': jaasFor(['alice']),
  })
  const admin = await logIn(await connect(), { user: 'admin' })
  const alice = await logIn(await connect(), { user: 'alice' })

  expect(await admin('DescribeCluster', { endpointType: 2 })).toMatchObject({
    controllerId: 1,
    brokers: [{ brokerId: 1, port }],
  })
  expect(errorsOf(await admin('DescribeCluster', { endpointType: 1 }))).toEqual(['MISMATCHED_ENDPOINT_TYPE'])
  expect(errorsOf(await alice('DescribeQuorum'))).toEqual(['CLUSTER_AUTHORIZATION_FAILED'])
  await expect(produce(admin, ['t'])).rejects.toThrow(/closed/)
  await expect((await connect()).call('DescribeQuorum', 0, { topics: [] })).rejects.toThrow(/closed/)
  await expect((await connect('ws')).call('ApiVersions', 0, {})).rejects.toThrow(/closed|ECONNRESET|EPIPE/)
})

it.each([
  [CONTROLLER, 'without a login'],
  [{ 'group.coordinator.rebalance.protocols': 'classic' }, 'Ignoring group.coordinator.rebalance.protocols'],
])('warns of a setting that protects less than it seems to: %#', (settings, warning) => {
  expect(loadBrokerConfig({ flags: flagsOf(settings) }).warnings.join()).toContain(warning)
})

it.each([false, true])('follower.fetch.without.rack.enable=%s', async (isEnabled) => {
  const { admin, connect } = await startSecured({
    settings: { 'follower.fetch.without.rack.enable': String(isEnabled) },
  })
  await createTopics(admin, ['t'], [1, 2])
  await produce(admin, ['t'])
  const response = await fetchFrom(await connect('admin', 2), ['t'], { maxWaitMs: 5000, minBytes: 1 })
  expect(errorsOf(response)).toEqual(isEnabled ? [] : ['NOT_LEADER_OR_FOLLOWER'])
  expect(fetchedBytes(response) > 0).toBe(isEnabled)
})

it.each([false, true])('group.coordinator.rebalance.protocols.enforce=%s', async (isEnforced) => {
  const key = 'group.coordinator.rebalance.protocols'
  const { admin } = await startSecured({
    settings: { [key]: 'classic', [`${key}.enforce`]: String(isEnforced) },
  })
  const errors = errorsOf(await admin('ConsumerGroupHeartbeat', { groupId: 'g' }))
  expect(errors.includes('UNSUPPORTED_VERSION')).toBe(isEnforced)
})

it.each([
  ['tcp', 0, 1, true],
  ['websocket', 0, 1, true],
  ['websocket', 0, 2, true],
  ['tcp', 1, 1, false],
  ['websocket', 1, 2, false],
])(
  'a write behind a long poll outlives a %s connection with acks=%i to broker %i: %s',
  async (transport, acks, brokerId, isStored) => {
    const { admin, connect } = await startSecured()
    await createTopics(admin, ['t', 'idle'])
    const { raw } = await connect('admin', brokerId, transport)
    const send = senderOf(raw)

    await fetchFrom(send, ['idle'], { maxWaitMs: 20_000, minBytes: 1 })
    send('Produce', { ...produceBody(['t']), acks }, 9)
    raw.connection.close()

    expect(fetchedBytes(await fetchFrom(admin, ['t'], { maxWaitMs: 5000, minBytes: 1 })) > 0).toBe(isStored)
  },
)

it.each([
  ['tcp', 'g', 7],
  ['websocket', 'g', 7],
  ['tcp', 'other', -1],
])(
  'commits outlive a %s connection only if their member then leaves: %s',
  async (transport, left, expected) => {
    const { admin, connect, grant } = await startSecured()
    await grant('alice', 'READ GROUP *', 'READ TOPIC *')
    let nodeId = -1
    while (nodeId < 0) ({ nodeId } = await admin('FindCoordinator', { key: 'g' }, 3))
    await createTopics(admin, ['t'], [nodeId])
    const coordinator = await connect('admin', nodeId)
    const alice = await connect('alice', transport === 'tcp' ? nodeId : (nodeId % 3) + 1, transport)
    const member = { groupId: 'g', memberId: 'm' }
    const join = { ...member, rebalanceTimeoutMs: 60_000, subscribedTopicNames: ['t'], topicPartitions: [] }
    const { memberEpoch } = await alice('ConsumerGroupHeartbeat', join)
    expect(memberEpoch).toBeGreaterThan(0)
    const send = senderOf(alice.raw)

    await fetchFrom(send, ['t'], { maxWaitMs: 20_000, minBytes: 1 })
    for (const committedOffset of [6, 7]) {
      const topics = [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset }] }]
      send('OffsetCommit', { ...member, generationIdOrMemberEpoch: memberEpoch, topics }, 9)
    }
    send('ConsumerGroupHeartbeat', { ...member, groupId: left, memberEpoch: -1 }, 1)
    alice.raw.connection.close()
    await fetchFrom(coordinator, ['t'], { maxWaitMs: 2000, minBytes: 1 })

    const topics = [{ name: 't', partitionIndexes: [0] }]
    const offsets = await coordinator('OffsetFetch', { groupId: 'g', topics }, 7)
    const { groups } = await coordinator('ConsumerGroupDescribe', { groupIds: ['g'] })
    expect(offsets.topics[0].partitions[0].committedOffset).toBe(expected)
    expect(groups[0].members).toHaveLength(left === 'g' ? 0 : 1)
  },
)

it('describes the defaults in hours', async () => {
  const { admin } = await startSecured()
  const configurationKeys = ['log.retention.hours', 'log.roll.hours', 'log.roll.jitter.hours']
  const { results } = await admin('DescribeConfigs', {
    resources: [{ resourceType: 4, resourceName: '1', configurationKeys }],
  })
  expect(results[0].configs.map(({ value }) => value)).toEqual(['168', '168', '0'])
})

it.each([
  [{ 'sasl.jaas.config': 'a.ScramLoginModule required username="admin" password="pw";' }, true],
  [{ 'sasl.bootstrap.users': 'admin=pw' }, false],
  [{ 'listener.name.sasl_plaintext.plain.sasl.jaas.config': jaasFor([]) }, false],
])('warns of a SASL listener without users: %#', async (settings, warns) => {
  const { log } = await start({
    listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
    'authorizer.class.name': '',
    ...settings,
  })
  expect(log.join().includes('sasl.no_users')).toBe(warns)
})

it('our admin client alters the configs of a broker that is down, but sets no store there', async () => {
  const { cluster } = await startSecured()
  await cluster.run(cluster.host(3).broker.close())
  await cluster.pass(20_000)
  const admin = cluster.client('app', { sasl: saslOf('admin') }).admin()
  const alter = (name, set) => cluster.run(admin.alterConfigs([{ type: 'broker', name, set }]))
  const key = 'listener.name.a.ssl.keystore.location'

  await alter('3', { [key]: null, 'max.connections': 500 })

  expect(configsOf(cluster.host(1).broker.image, { type: 4, name: '3' }).get('max.connections')).toBe('500')
  await expect(alter('3', { [key]: '/a' })).rejects.toThrow('Cannot reach broker 3')
  await expect(alter('7', { [key]: null })).rejects.toMatchObject({ code: 'CLIENT_BAD_ARGUMENT' })
})
