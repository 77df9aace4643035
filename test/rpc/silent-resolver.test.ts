/** Nodes on real sockets, whose names go through a resolver that the test controls. */
import dns from 'node:dns'
import { expect, it, onTestFinished, vi } from 'vitest'
import { keepAddressesVerified } from '../../src/broker/cluster/address-checks.ts'
import { ManualClock } from '../controller/support.ts'
import { PeerCluster, socketWorld } from './support/peer-world.ts'

let hostCount = 0

async function start() {
  const cluster = new PeerCluster(socketWorld())
  onTestFinished(() => cluster.close())
  const [one, two] = [await cluster.start(1), await cluster.start(2)]
  const url = two.url.replace('127.0.0.1', `node${++hostCount}.invalid`)
  cluster.addresses.set(2, url)
  const found = (callback) => callback(null, [{ address: '127.0.0.1', family: 4 }])
  const resolver = { answer: found, found }
  const original = dns.lookup
  const lookup = vi.spyOn(dns, 'lookup').mockImplementation((name, ...rest) => {
    // A listener looks up its own address too, on Node 20 with other arguments.
    if (name.endsWith('.invalid')) setImmediate(() => resolver.answer(rest.at(-1)))
    else original(name, ...rest)
  })
  onTestFinished(() => lookup.mockRestore())
  return { cluster, one, two, url, resolver, lookup }
}

const failWith = (code) => (callback) => callback(Object.assign(new Error(code), { code }))

it.each([
  ['is silent', () => undefined],
  ['fails', failWith('EAI_AGAIN')],
])('a node uses the address that it has verified while the resolver %s', async (_, answer) => {
  const { one, resolver } = await start()
  await expect.poll(() => one.peers.verifyAddress(2), { timeout: 60_000 }).toBe(true)
  resolver.answer = answer
  expect(await one.ask(2, 7, 60_000)).toBe(7)
})

it('a silent resolver gets one lookup for a name', async () => {
  const { one, resolver, lookup } = await start()
  await one.ask(2, 1, 60_000)
  resolver.answer = () => undefined
  await Promise.all([1, 2, 3].map(() => one.peers.verifyAddress(2)))
  expect(lookup).toHaveBeenCalledTimes(2)
})

it('the answer that a name is unknown counts, also if it is late', async () => {
  const { one, resolver } = await start()
  await one.ask(2, 1, 60_000)
  resolver.answer = failWith('ENOTFOUND')
  expect(await one.peers.verifyAddress(2)).toBe(false)
  const pending = []
  resolver.answer = (callback) => pending.push(callback)
  await expect.poll(() => one.peers.verifyAddress(2), { timeout: 60_000 }).toBe(true)
  failWith('ENOTFOUND')(pending[0])
  await new Promise((resolve) => setImmediate(resolve))
  expect(await one.peers.verifyAddress(2)).toBe(false)
})

it('another node at the verified address is rejected, and a new process has no address', async () => {
  const { cluster, one, url, resolver } = await start()
  await one.ask(2, 1, 60_000)
  const three = await cluster.start(3)
  resolver.answer = failWith('EAI_AGAIN')
  await expect(three.ask(2, 1)).rejects.toThrow('the host name is unknown')
  cluster.addresses.set(4, url)
  await expect(one.ask(4, 1, 60_000)).rejects.toMatchObject({ cause: { code: 'PEER_WRONG_NODE' } })
})

it('each other node is verified, and again after a failure or a new registration', async () => {
  const clock = new ManualClock()
  const brokers = new Map([1, 2, 3].map((id) => [id, { id, epoch: 1, isFenced: false }]))
  const dialled = []
  const verifyAddress = async (id) => dialled.push(id) && id !== 3
  const options = { nodeId: 1, image: () => ({ brokers }), voterIds: () => [1, 9], needsBrokers: true }
  onTestFinished(keepAddressesVerified(clock, { ...options, peers: { verifyAddress } }))
  const after = async (seconds) => {
    for (let count = 0; count < seconds; count++) await Promise.resolve(clock.advance(1000))
    return dialled.splice(0)
  }
  expect([await after(1), await after(5)]).toEqual([[9, 2, 3], [3]])
  brokers.get(2).epoch = 2
  expect(await after(1)).toEqual([2])
})
