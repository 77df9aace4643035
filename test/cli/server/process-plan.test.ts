import { resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { nodeFlagsOf } from '../../../cli/server/process-heap.ts'
import { planProcesses } from '../../../cli/server/process-plan.ts'
import { flagsOf, loadBrokerConfig } from '../../../src/broker/config/broker-config.ts'

const MEMBER = {
  'node.id': 2,
  'log.dir': '/data',
  'controller.quorum.voters': '1@a:9093,2@b:9093,3@c:9093',
}
const KAFKA_STYLE = {
  ...MEMBER,
  'process.roles': 'broker,controller',
  listeners: 'PLAINTEXT://:9092,CONTROLLER://:9093',
  'advertised.listeners': 'PLAINTEXT://b:9092,CONTROLLER://b:9093',
  'controller.listener.names': 'CONTROLLER',
}
const TLS = { 'ssl.keystore.location': 'broker.pem' }

/** The configuration that each process loads. */
async function configsOf(count: number, settings: object) {
  const load = (more = {}) => loadBrokerConfig({ flags: flagsOf({ ...settings, ...more }) })
  const plans = await planProcesses(count, load(), { flags: [], variables: {} })
  return plans.map(({ settings: derived, directory }) => load({ ...derived, 'log.dir': directory }))
}

const portsOf = (listeners) => listeners.map(({ port }) => port)

describe('planProcesses()', () => {
  it('keeps the identity of the first process, and gives the others no vote', async () => {
    const configs = await configsOf(3, KAFKA_STYLE)

    expect(configs.map(({ nodeId, dataDirectory }) => [nodeId, dataDirectory])).toEqual([
      [2, resolve('/data')],
      [10_002, resolve('/data/process2')],
      [20_002, resolve('/data/process3')],
    ])
    for (const { quorumVoters, rack } of configs) {
      expect(quorumVoters.map(({ nodeId }) => nodeId)).toEqual([1, 2, 3])
      expect(rack).toBe('machine-2')
    }
  })

  it('steps over the ports of other listeners, whatever the number of processes', async () => {
    const configs = await configsOf(3, KAFKA_STYLE)

    const ports = [[9092, 9093], [9094, 9095], [9096, 9097]] // prettier-ignore
    expect(configs.map(({ listeners }) => portsOf(listeners))).toEqual(ports)
    expect(configs.map(({ advertisedListeners }) => portsOf(advertisedListeners))).toEqual(ports)
    expect((await configsOf(2, KAFKA_STYLE))[1].listeners).toEqual(configs[1].listeners)
  })

  it('moves an advertised port with its listener, and never advertises one twice', async () => {
    const [, second] = await configsOf(2, {
      ...MEMBER,
      listeners: 'a=any://b:9093,z=any://b:19093',
      'advertised.listeners': 'a=any://out:100,z=any://out:101',
    })

    expect(portsOf(second.listeners)).toEqual([9095, 19_095])
    expect(portsOf(second.advertisedListeners)).toEqual([102, 103])
  })

  it('makes every process reach other nodes over the listener of the voters', async () => {
    const configs = await configsOf(2, { ...MEMBER, ...TLS, listeners: 'PLAINTEXT://b:8000,SSL://b:9093' })

    expect(configs.map(({ peerListener }) => peerListener.securityProtocol)).toEqual(['SSL', 'SSL'])
  })

  it('gives a standalone machine one voter on a listener that accepts no clients', async () => {
    const configs = await configsOf(2, { ...TLS, listeners: 'SSL://0.0.0.0:9092', 'node.id': 7 })

    const { port } = configs[0].listeners[1]
    for (const { quorumVoters, listeners, peerListener, offsetsTopicReplicationFactor } of configs) {
      expect(quorumVoters).toEqual([{ nodeId: 7, host: '127.0.0.1', port }])
      expect(listeners).toMatchObject([
        { securityProtocol: 'SSL' },
        { host: '127.0.0.1', isController: true },
      ])
      expect(peerListener.name).toBe(listeners[1].name)
      expect(offsetsTopicReplicationFactor).toBe(1)
    }
  })

  it('keeps a rack that is set', async () => {
    const configs = await configsOf(2, { ...KAFKA_STYLE, 'broker.rack': 'zone-b' })

    expect(configs.map(({ rack }) => rack)).toEqual(['zone-b', 'zone-b'])
  })

  it.each([
    [{ 'node.id': 10_000 }, 'IDs from 10000 are reserved'],
    [{ ...MEMBER, 'controller.quorum.voters': '2@b:1,10002@c:1' }, 'voter 10002 has an ID that is reserved'],
    [{ listeners: 'any://h:65535' }, 'needs ports above 65535'],
    [
      { ...MEMBER, 'broker.rack': 'a', listeners: 'l=any://0.0.0.0:1,any://b:9093' },
      'advertised on loopback',
    ],
  ])('rejects %j', async (settings, message) => {
    await expect(configsOf(2, settings)).rejects.toThrow(message)
  })
})

describe('nodeFlagsOf()', () => {
  const GIB = 2 ** 30
  const machine = { execArgv: [], nodeOptions: '', memoryBytes: 32 * GIB, heapLimitBytes: 4 * GIB }

  it.each([
    [2, {}, []],
    [8, {}, ['--max-old-space-size=1024']],
    [64, {}, ['--max-old-space-size=512']],
    [8, { nodeOptions: '--max-old-space-size=3000' }, []],
    [8, { execArgv: ['--inspect=9229', '--max_old_space_size=3000'] }, ['--max_old_space_size=3000']],
  ])('gives %i processes with %j the flags %j', (count, given, flags) => {
    expect(nodeFlagsOf(count, { ...machine, ...given })).toEqual(flags)
  })
})
