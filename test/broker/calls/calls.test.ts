/** Declared calls over simulated connections (docs/development/adding-an-api.md#calls-between-brokers). */
import { expect, it } from 'vitest'
import { sleep as pass } from '../../../src/base/wait.ts'
import { Calls } from '../../../src/broker/calls/calls.ts'
import { nodePeerApis } from '../../../src/broker/dispatch/peer-apis.ts'
import { Simulation } from '../../../src/env/sim/simulation.ts'
import { SERVICES } from '../../../src/server/services.ts'
import { answer, PeerCluster, simWorld } from '../../rpc/support/peer-world.ts'

/** Its response repeats the number in its request. The local handler never responds to 0. */
const LONG = {
  api: 'InitProducerId',
  connection: 'cut',
  timeoutMs: 6000,
  handle: (_, { transactionTimeoutMs, producerId }) =>
    transactionTimeoutMs === 0
      ? new Promise(() => undefined)
      : { errorCode: producerId, producerId: transactionTimeoutMs },
}
const SHORT = { ...LONG, timeoutMs: () => 1000 }
const BOUNDED = { ...LONG, timesOutLocally: true }
const POOLED = { ...SHORT, connection: 'forward', waitMs: ({ transactionTimeoutMs }) => transactionTimeoutMs }
const numbered = (number) => ({ transactionalId: null, transactionTimeoutMs: number })

/** Node 1 calls. Node 2 responds after as many ms as the request's number, and node 3 is down. */
function withCalls(story) {
  const world = simWorld(new Simulation({ seed: 'calls' }))
  return world.drive(async () => {
    const cluster = new PeerCluster(world)
    const [caller, peer] = [await cluster.start(1), await cluster.start(2)]
    const { clock } = world.ports('n1')
    peer.onRequest = (exchange, number) => clock.after(number, () => answer(exchange, number))
    const image = {
      topicsByName: new Map([['t', { partitions: [1, 2, null, 2].map((leader) => ({ leader })) }]]),
    }
    const calls = new Calls({
      clock,
      config: { nodeId: 1 },
      image: () => image,
      peers: caller.peers,
      declared: [LONG, SHORT, BOUNDED, POOLED],
      services: () => ({ coordinators: new Map([[7, { find: (key) => Number(key) || null }]]) }),
    })
    const isConnected = () => caller.peers.channel(2, 'cut').isConnected
    await story({ calls, clock, image, peer, isConnected })
    await cluster.close()
  })
}

it.each([
  ['its timeout', SHORT, () => ({})],
  ['a shorter timeout', LONG, () => ({ timeoutMs: 1000 })],
  ['its signal', LONG, (signal) => ({ signal })],
])('a caller that gives up at %s abandons only its own call', (_, call, optionsOf) =>
  withCalls(async ({ calls, clock, isConnected }) => {
    const givingUp = new AbortController()
    clock.after(1000, () => givingUp.abort())
    const outcomes = await Promise.all([
      calls.toNode(2, LONG, numbered(3000)),
      calls.toNode(2, call, numbered(4000), optionsOf(givingUp.signal)),
      calls.toNode(2, LONG, numbered(5)),
    ])
    expect(outcomes).toMatchObject([{ producerId: 3000 }, 'unknown', { producerId: 5 }])
    expect(isConnected()).toBe(true)
  }),
)

it('replaces a connection whose response is missing for twice its longest timeout', () =>
  withCalls(async ({ calls, clock, isConnected }) => {
    expect(await calls.toNode(2, SHORT, numbered(60_000))).toBe('unknown')
    await pass(clock, 10_900)
    expect(isConnected()).toBe(true)
    await pass(clock, 200)
    expect(isConnected()).toBe(false)
    expect(await calls.toNode(2, SHORT, numbered(5))).toMatchObject({ producerId: 5 })
  }))

it('gives a long poll its own connection, and adds its wait to the timeout', () =>
  withCalls(async ({ calls }) => {
    const order = []
    const poll = async (number) => order.push((await calls.toNode(2, POOLED, numbered(number))).producerId)
    await Promise.all([poll(20_000), poll(5)])
    expect(order).toEqual([5, 20_000])
  }))

it('says "not sent" only if no node has seen the request', () =>
  withCalls(async ({ calls, peer }) => {
    expect(await calls.toNode(null, LONG, numbered(1))).toBe('not sent')
    expect(await calls.toNode(3, LONG, numbered(1))).toBe('not sent')
    expect(await calls.toNode(2, LONG, numbered(1), { signal: AbortSignal.abort() })).toBe('not sent')
    expect(peer.requests).toEqual([])
    peer.onRequest = (exchange) => exchange.channel.close('stopping')
    expect(await calls.toNode(2, LONG, numbered(1))).toBe('unknown')
  }))

it('runs the handler for this node , with the defaults of a remote call', () =>
  withCalls(async ({ calls }) => {
    expect(await calls.toNode(1, LONG, numbered(9))).toMatchObject({
      errorCode: -1,
      producerId: 9,
      throttleTimeMs: 0,
    })
  }))

it('waits for a slow local handler, unless the declaration says otherwise', () =>
  withCalls(async ({ calls, clock }) => {
    const slow = calls.toNode(1, LONG, numbered(0), { timeoutMs: 1000 })
    expect(await Promise.race([slow, pass(clock, 60_000).then(() => 'waiting')])).toBe('waiting')
    expect(await calls.toNode(1, BOUNDED, numbered(0))).toBe('unknown')
  }))

it('finds leaders and coordinators', () =>
  withCalls(async ({ calls }) => {
    const partitions = [0, 1, 2, 3, 4].map((partition) => ({ topic: 't', partition }))
    expect(await calls.toLeaders(partitions, LONG, (led) => numbered(led.length))).toMatchObject([
      { errorCode: -1, producerId: 1 },
      { errorCode: 0, producerId: 2 },
      'not sent',
    ])
    expect(await calls.toCoordinator(7, '2', LONG, numbered(4))).toMatchObject({
      errorCode: 0,
      producerId: 4,
    })
    expect(await calls.toCoordinator(7, 'none', LONG, numbered(4))).toBe('not sent')
  }))

it('refuses a call that its service does not list, also on a standalone broker', () =>
  withCalls(({ calls }) =>
    expect(calls.toNode(1, { ...LONG }, numbered(1))).rejects.toThrow('must be listed'),
  ))

it('serves each declared call with its own handler', () => {
  expect(SERVICES.calls.length).toBeGreaterThan(20)
  for (const { connection, api, handle } of SERVICES.calls) {
    expect(SERVICES.apis.findPeerHandler(connection, api), `${connection} ${api}`).toBe(handle)
    expect(nodePeerApis[connection]?.[api] ?? handle).toBe(handle)
  }
})
