/** Group configs, broker loggers and cluster defaults through the config APIs. */
import { expect, it } from 'vitest'
import { handleIncrementalAlterConfigs } from '../../../src/broker/handlers/cluster/incremental-alter-configs.ts'
import { lineLogger } from '../../../src/env/node/node-logger.ts'
import { nameOf, SimBroker } from '../support/sim-broker.ts'

const [BROKER, LOGGER, CLIENT_METRICS, GROUP] = [4, 8, 16, 32]

function requestFor(resourceType, resourceName, changes, validateOnly = false) {
  const configs = Object.entries(changes).map(([name, value]) => ({
    name,
    value,
    configOperation: value === null ? 1 : 0,
  }))
  return { resources: [{ resourceType, resourceName, configs }], validateOnly }
}

async function alter(host, ...change) {
  const { responses } = await host.call('IncrementalAlterConfigs', 1, requestFor(...change))
  return nameOf(responses[0].errorCode)
}

async function valueOf(host, resourceType, resourceName, key) {
  const { results } = await host.call('DescribeConfigs', 4, {
    resources: [{ resourceType, resourceName, configurationKeys: [key] }],
  })
  return results[0].configs.flatMap(({ value, configSource }) => [value, configSource])
}

it('validates, stores and lists group configs', async () => {
  const key = 'consumer.session.timeout.ms'
  const host = await SimBroker.start({
    settings: { [`group.${key}`]: '9000', 'group.consumer.min.session.timeout.ms': '1000' },
  })
  for (const value of ['999', '5000', '60001'])
    expect(await alter(host, GROUP, 'a:b', { [key]: value })).toBe('INVALID_CONFIG')
  expect(await alter(host, GROUP, '', { [key]: '6000' })).toBe('INVALID_REQUEST')
  expect(await alter(host, GROUP, 'a:b', { [key]: '6000' })).toBe('NONE')
  await host.restart('power cut')
  expect(await valueOf(host, GROUP, 'a:b', key)).toEqual(['6000', 8])
  expect(await valueOf(host, GROUP, 'other', key)).toEqual(['9000', 4])
  const { configResources } = await host.call('ListConfigResources', 1, { resourceTypes: [GROUP] })
  expect(configResources).toEqual([{ resourceType: GROUP, resourceName: 'a:b' }])
})

it('validates, stores and lists client metrics subscriptions', async () => {
  const host = await SimBroker.start()
  for (const configs of [{ 'interval.ms': '99' }, { match: 'user=a' }, { other: '1' }])
    expect(await alter(host, CLIENT_METRICS, 's', configs)).toBe('INVALID_CONFIG')
  expect(await alter(host, CLIENT_METRICS, '', { metrics: '*' })).toBe('INVALID_REQUEST')
  expect(await alter(host, CLIENT_METRICS, 's', { match: 'client_id=a.*' })).toBe('NONE')
  await host.restart('power cut')
  expect(await valueOf(host, CLIENT_METRICS, 's', 'match')).toEqual(['client_id=a.*', 7])
  const resources = [{ resourceType: CLIENT_METRICS, resourceName: 's', configurationKeys: ['match'] }]
  const { results } = await host.call('DescribeConfigs', 4, { resources, includeSynonyms: true })
  expect(results[0].configs[0].synonyms).toHaveLength(1)
  const { configResources } = await host.call('ListConfigResources', 0, {})
  expect(configResources).toMatchObject([{ resourceName: 's' }])
})

it('lists a throttle rate only while it is set, but always describes it by name', async () => {
  const key = 'leader.replication.throttled.rate'
  const host = await SimBroker.start()
  const listed = async () => {
    const resources = [{ resourceType: BROKER, resourceName: '1', configurationKeys: null }]
    const { results } = await host.call('DescribeConfigs', 4, { resources })
    return results[0].configs.find(({ name }) => name === key)?.value
  }
  expect(await listed()).toBeUndefined()
  expect(await valueOf(host, BROKER, '1', key)).toEqual(['9223372036854775807', 5])
  await alter(host, BROKER, '1', { [key]: '7' })
  expect(await listed()).toBe('7')
})

it('describes a cluster default that this broker overrides', async () => {
  const host = await SimBroker.start()
  await alter(host, BROKER, '', { 'max.connections': '50' })
  await alter(host, BROKER, '1', { 'max.connections': '60' })
  expect(await valueOf(host, BROKER, '', 'max.connections')).toEqual(['50', 3])
  expect(await valueOf(host, BROKER, '1', 'max.connections')).toEqual(['60', 2])
})

it('changes what is logged, atomically and without a controller', async () => {
  const lines = []
  const logger = lineLogger('warn', (line) => lines.push(line.split('event=')[1]))
  const loggedAfter = async (...change) => {
    const { responses } = await handleIncrementalAlterConfigs(
      { logger, config: { nodeId: 1 } },
      requestFor(LOGGER, ...change),
    )
    for (const event of ['raft.a', 'log.b']) logger.debug('Message', { event })
    return [nameOf(responses[0].errorCode), ...lines.splice(0)]
  }
  expect(await loggedAfter('1', { raft: 'DEBUG' }, true)).toEqual(['NONE'])
  expect(await loggedAfter('2', { raft: 'DEBUG' })).toEqual(['INVALID_REQUEST'])
  expect(await loggedAfter('1', { raft: 'DEBUG', log: 'LOUD' })).toEqual(['INVALID_CONFIG'])
  expect(await loggedAfter('1', { root: null })).toEqual(['INVALID_REQUEST'])
  expect(await loggedAfter('1', { raft: 'DEBUG' })).toEqual(['NONE', 'raft.a'])
  expect(await loggedAfter('1', { root: 'TRACE', raft: 'INFO' })).toEqual(['NONE', 'log.b'])
  expect(await loggedAfter('1', { raft: null })).toEqual(['NONE', 'raft.a', 'log.b'])
})

it.each([
  ['log.cleanup.policy', 'compact, delete', 'compact,delete'],
  ['log.cleaner.min.cleanable.ratio', '1', '1.0'],
  ['log.cleaner.min.cleanable.ratio', '.0001', '1.0E-4'],
  ['log.preallocate', 'TRUE', 'true'],
  ['log.retention.ms', '+05', '5'],
])('describes %s=%s as %s', async (key, given, shown) => {
  const host = await SimBroker.start({ settings: { [key]: given } })
  expect(await valueOf(host, BROKER, '1', key)).toEqual([shown, 4])
})
