/** A node whose name still leads to its former address. */
import dns from 'node:dns'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { MovedNodes } from '../../src/rpc/moved-nodes.ts'
import { ManualClock } from '../controller/support.ts'
import { PeerCluster, socketWorld } from './support/peer-world.ts'

const URL = 'ws://pod-2:9092/'
const SOURCE = '10.0.0.7'

it.each([
  ['does not exist', (callback) => callback(Object.assign(new Error('unknown'), { code: 'ENOTFOUND' }))],
  ['leads to a silent address', () => undefined],
])('a node is reached where it has connected from, while its name %s', async (name, answer) => {
  const cluster = new PeerCluster(socketWorld())
  onTestFinished(() => cluster.close())
  const [one, two] = [await cluster.start(1), await cluster.start(2)]
  cluster.addresses.set(2, two.url.replace('127.0.0.1', `${name.replaceAll(' ', '-')}.invalid`))
  const lookup = vi.spyOn(dns, 'lookup').mockImplementation((_name, _options, callback) => {
    setImmediate(() => answer(callback))
  })
  onTestFinished(() => lookup.mockRestore())

  await two.ask(1, 1, 60_000)
  await one.untilLogged('info', /peer\.moved/)

  expect(await one.ask(2, 7, 60_000)).toBe(7)
})

describe('MovedNodes', () => {
  function start() {
    const clock = new ManualClock()
    const probes = []
    const logger = { info: () => undefined }
    const moved = new MovedNodes(
      { clock, logger },
      (_url, _nodeId, address = 'name') => new Promise((resolve) => probes.push({ address, resolve })),
    )
    const connect = (incarnationId = 'a', url = URL) =>
      moved.connected({ peer: { nodeId: 2, incarnationId }, connection: { remote: `${SOURCE}:50000` } }, url)
    const answer = async (address, isReached) => {
      probes.findLast((probe) => probe.address === address).resolve(isReached)
      await new Promise((resolve) => setImmediate(resolve))
      return moved.find(2, URL)
    }
    return { clock, moved, probes, connect, answer }
  }

  it('tries nothing else if the name works, and nothing for an IP address', async () => {
    const { clock, probes, connect, answer } = start()
    connect('a', 'ws://10.0.0.2:9092/')
    connect()
    connect()
    await answer('name', true)
    clock.advance(1000)
    expect(probes.map(({ address }) => address)).toEqual(['name'])
  })

  it('does not use a source that is not the node, such as a proxy, and searches again', async () => {
    const { clock, probes, connect, answer } = start()
    connect()
    clock.advance(250)
    expect([await answer('name', false), await answer(SOURCE, false)]).toEqual([undefined, undefined])
    connect()
    expect(probes.map(({ address }) => address)).toEqual(['name', SOURCE, 'name'])
  })

  it.each([
    ['the name answers late', ({ answer }) => answer('name', true)],
    ['it fails', ({ moved }) => moved.forget(2, SOURCE)],
    ['the node restarts', ({ connect }) => connect('b')],
    ['two minutes have passed', ({ clock }) => clock.advance(120_000)],
  ])('uses the source until %s', async (_, end) => {
    const world = start()
    world.connect()
    world.clock.advance(250)
    expect(await world.answer(SOURCE, true)).toBe(SOURCE)
    expect(world.moved.find(2, 'ws://other:9092/')).toBeUndefined()
    await end(world)
    expect(world.moved.find(2, URL)).toBeUndefined()
  })
})
