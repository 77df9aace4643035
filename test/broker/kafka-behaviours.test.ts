/** Behaviours that Kafka's clients and tools rely on. test/compat/kafka-suite checks most of them with the Java client too. */
import { expect, it, onTestFinished } from 'vitest'
import { flagsOf } from '../../src/broker/config/broker-config.ts'
import { nodeEnv } from '../../src/env/node/index.ts'
import { loadBrokerConfig, startBroker } from '../../src/index.ts'
import { apis } from '../../src/protocol/apis.ts'
import { checkKeystoreEntry } from '../../src/metadata/config-keystores.ts'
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
  startSecured,
} from '../authorization/support.ts'
import { forVersion } from '../compat/differential/wire.ts'
import { RawClient } from '../support/raw-client.ts'

const CONTROLLER = {
  listeners: 'PLAINTEXT://127.0.0.1:0,C://127.0.0.1:0',
  'controller.listener.names': 'C',
  'controller.quorum.voters': '1@a.in-process:1',
  'controller.listener.clients.enable': true,
}

async function start(settings) {
  const broker = await startBroker({ flags: flagsOf(settings), ephemeral: true, logTo: () => undefined })
  onTestFinished(() => broker.close({ handsOver: false }))
  const { port } = broker.listeners.at(-1)
  const limits = { timeoutMs: 30_000, messageBytesMax: 2 ** 20, sendHighWaterBytes: 2 ** 20 }
  const connect = async (scheme = 'tcp') =>
    new RawClient(await nodeEnv().network.connect(`${scheme}://127.0.0.1:${port}`, limits))
  return { port, connect }
}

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
  ['tcp', 0, true],
  ['websocket', 0, true],
  ['tcp', 1, false],
])(
  'a write behind a long poll outlives a %s connection with acks=%i: %s',
  async (transport, acks, isStored) => {
    const { admin, connect } = await startSecured()
    await createTopics(admin, ['t', 'idle'])
    const { raw } = await connect('admin', 1, transport)
    const send = (api, body, version) =>
      void raw.call(api, version, forVersion(apis[api].request.shape, version, body)).catch(() => undefined)

    await fetchFrom(send, ['idle'], { maxWaitMs: 20_000, minBytes: 1 })
    send('Produce', { ...produceBody(['t']), acks }, 9)
    raw.connection.close()

    expect(fetchedBytes(await fetchFrom(admin, ['t'], { maxWaitMs: 5000, minBytes: 1 })) > 0).toBe(isStored)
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

it('stores no dynamic keystore below level 5', () => {
  const name = 'listener.name.a.ssl.keystore.type'
  const image = { features: new Map([['millrace.version', 4]]) }
  expect(() => checkKeystoreEntry(image, '1', new Map([[name, 'PEM']]), name)).toThrow('millrace.version 5')
})
