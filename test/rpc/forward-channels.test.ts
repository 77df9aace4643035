/** Channels for what is passed on: one's own while something is under way, then the next one's, within bounds. */
import { describe, expect, it } from 'vitest'
import { Simulation } from '../../src/env/sim/simulation.ts'
import type { ChannelError } from '../../src/rpc/client-channel.ts'
import {
  ForwardChannels,
  type ForwardKind,
  type ForwardLease,
  type ForwardLinkEvents,
} from '../../src/rpc/forward-channels.ts'
import type { PeerChannel } from '../../src/rpc/peer-channel.ts'
import { PeerError } from '../../src/rpc/peer-error.ts'
import { PEER_LIMITS, type PeerLimits } from '../../src/rpc/peer-limits.ts'

interface FakeWay {
  readonly nodeId: number
  readonly events: ForwardLinkEvents
  isConnected: boolean
  isClosed: boolean
}

class World {
  readonly simulation = new Simulation({ seed: 1 })
  readonly ways: FakeWay[] = []
  readonly channels: ForwardChannels
  readonly limits: PeerLimits
  readonly #never = new AbortController().signal

  /** The spare file descriptors if no channel were connected. */
  descriptors = Infinity

  constructor(limits: Partial<PeerLimits> = {}) {
    this.limits = { ...PEER_LIMITS, ...limits }
    const { clock, random } = this.simulation.env('n1')
    const network = {
      spareDescriptors: () =>
        this.descriptors - this.ways.filter((way) => way.isConnected && !way.isClosed).length,
    }
    this.channels = new ForwardChannels({ clock, random, network }, this.limits, (nodeId, events) => {
      const way: FakeWay = { nodeId, events, isConnected: false, isClosed: false }
      this.ways.push(way)
      const channel = {
        nodeId,
        get isConnected() {
          return way.isConnected && !way.isClosed
        },
        call: () => Promise.reject(new Error('not asked here')),
        disconnect: () => undefined,
      } satisfies PeerChannel
      return { channel, close: () => (way.isClosed = true) }
    })
  }

  up(...ways: readonly FakeWay[]): void {
    for (const way of ways) {
      way.isConnected = true
      way.events.onUp()
    }
  }

  acquire(nodeId = 2, kind: ForwardKind = 'short', signal = this.#never): Promise<ForwardLease> {
    return this.channels.acquire(nodeId, kind, signal)
  }

  /** Who of these has a channel by now. */
  async settled(leases: readonly Promise<ForwardLease>[]): Promise<readonly string[]> {
    const states = leases.map(() => 'in line')
    leases.forEach((lease, index) => {
      lease.then(
        () => (states[index] = 'has one'),
        (error: unknown) => (states[index] = (error as ChannelError).code),
      )
    })
    await this.pass(1)
    return states
  }

  pass(ms: number): Promise<void> {
    return this.simulation.run(this.simulation.nowMs + ms)
  }
}

describe('ForwardChannels', () => {
  it('give each his own, and one that was given back to the next', async () => {
    const world = new World()
    const [one, two] = [await world.acquire(), await world.acquire()]
    expect(one.channel).not.toBe(two.channel)
    world.up(...world.ways)

    one.release()
    one.release()
    const three = await world.acquire()
    const four = await world.acquire()

    expect(three.channel).toBe(one.channel)
    expect(four.channel).not.toBe(one.channel)
    expect(world.channels.count).toBe(3)
  })

  it('never give one away that is lost, or was abandoned', async () => {
    const world = new World()
    const leases = [await world.acquire(), await world.acquire(), await world.acquire()]
    world.up(...world.ways)
    leases[0]!.abandon()
    leases[0]!.release()
    world.ways[1]!.isConnected = false
    leases[1]!.release()
    leases[2]!.release()
    world.ways[2]!.isConnected = false
    world.ways[2]!.events.onDown()

    await world.acquire()

    expect(world.ways).toHaveLength(4)
    expect(world.ways.slice(0, 3).every(({ isClosed }) => isClosed)).toBe(true)
    expect(world.channels.count).toBe(1)
  })

  it('are so many to a node and in all; who finds none waits in line, and no longer than its time', async () => {
    const world = new World({ forwardsPerNodeMax: 2, forwardsMax: 3 })
    const leases = [await world.acquire(2), await world.acquire(2), await world.acquire(3)]
    world.up(...world.ways)
    const line = [world.acquire(2), world.acquire(3), world.acquire(2)]
    expect(await world.settled(line)).toEqual(['in line', 'in line', 'in line'])

    leases[0]!.release()
    expect(await world.settled(line)).toEqual(['has one', 'in line', 'in line'])
    leases[1]!.abandon()
    // Room to node 2 and in all: whoever is looked at first has it.
    expect((await world.settled(line)).filter((state) => state === 'has one')).toHaveLength(2)
    await world.pass(world.limits.forwardWaitMs)
    expect([...(await world.settled(line))].sort()).toEqual(['CHANNEL_TIMED_OUT', 'has one', 'has one'])
    expect(world.channels.count).toBe(3)
  })

  it('that are idle make room for another node', async () => {
    const world = new World({ forwardsMax: 1 })
    const lease = await world.acquire(2)
    world.up(...world.ways)
    lease.release()
    expect(await world.settled([world.acquire(3)])).toEqual(['has one'])
    expect(world.ways[0]!.isClosed).toBe(true)
    expect(world.channels.count).toBe(1)
  })

  it('are kept for requests that are answered soon: those that stand never take all', async () => {
    const world = new World({ forwardsPerNodeMax: 3, forwardLongPollsMax: 2 })
    const standing = [2, 2, 2].map((nodeId) => world.acquire(nodeId, 'long-poll'))
    expect(await world.settled(standing)).toEqual(['has one', 'has one', 'in line'])
    expect(await world.settled([world.acquire(2, 'short')])).toEqual(['has one'])
    world.up(...world.ways)
    ;(await standing[0]!).release()
    expect(await world.settled(standing)).toEqual(['has one', 'has one', 'has one'])
  })

  it.each([
    ['to a node', { forwardLongPollsMax: 10 }, 2],
    ['in all', { forwardsMax: 10 }, 3],
  ])('leave other users some of the standing ones %s', async (_, limits, lastNodeId) => {
    const world = new World(limits)
    const poll = (user: string, nodeId = 2) =>
      world.channels.acquire(nodeId, 'long-poll', new AbortController().signal, user)
    const held = Array.from({ length: 9 }, () => poll('greedy'))
    const more = [poll('greedy', lastNodeId), poll('modest', lastNodeId)]
    expect(await world.settled(more)).toEqual(['in line', 'has one'])
    world.up(...world.ways)
    ;(await more[1]!).release()
    expect(await world.settled(more)).toEqual(['in line', 'has one'])
    ;(await held[0]!).release()
    expect(await world.settled(more)).toEqual(['has one', 'has one'])
  })

  it('open so many at once, and to a node that cannot be reached one at a time, after a pause', async () => {
    const world = new World({ forwardDialsMax: 2 })
    const all = [1, 2, 3, 4].map(() => world.acquire())
    expect(await world.settled(all)).toEqual(['has one', 'has one', 'in line', 'in line'])

    world.ways[0]!.events.onFailed(new Error('connection refused'))

    // Those in line hear of it, and may do something else.
    expect(await world.settled(all)).toEqual(['has one', 'has one', 'CHANNEL_CLOSED', 'CHANNEL_CLOSED'])
    world.ways[1]!.events.onFailed(new Error('connection refused'))
    const again = [world.acquire(), world.acquire()]
    expect(await world.settled(again)).toEqual(['in line', 'in line'])
    await world.pass(world.limits.retryMaxMs)
    expect(await world.settled(again)).toEqual(['has one', 'in line'])
    world.up(world.ways[2]!)
    expect(await world.settled(again)).toEqual(['has one', 'has one'])
  })

  it('are closed when nobody needed them for long, and all when the node stops', async () => {
    const world = new World()
    const [idle, used] = [await world.acquire(), await world.acquire()]
    world.up(...world.ways)
    idle.release()
    await world.pass(2 * world.limits.forwardIdleMs)
    expect(world.ways.map(({ isClosed }) => isClosed)).toEqual([true, false])

    world.channels.close()
    used.release()
    expect(world.ways.map(({ isClosed }) => isClosed)).toEqual([true, true])
    expect(await world.settled([world.acquire()])).toEqual(['CHANNEL_CLOSED'])
    expect(world.channels.count).toBe(0)
  })

  it('go to nobody who has given up', async () => {
    const world = new World({ forwardsPerNodeMax: 1 })
    const lease = await world.acquire()
    world.up(...world.ways)
    const giveUp = new AbortController()
    const line = [world.acquire(2, 'short', giveUp.signal), world.acquire()]
    await world.pass(1)
    giveUp.abort()
    lease.release()
    expect(await world.settled(line)).toEqual(['CHANNEL_ABORTED', 'has one'])
  })
})

describe('ForwardChannels that are short of file descriptors', () => {
  /** Requests 100 long polls, and connects every channel that is opened for them. @returns The leases, as they are granted. */
  async function crowd(world: World): Promise<ForwardLease[]> {
    const granted: ForwardLease[] = []
    for (let count = 0; count < 100; count++)
      world.acquire(2, 'long-poll').then(
        (lease) => granted.push(lease),
        () => undefined,
      )
    for (const way of world.ways) world.up(way)
    await world.pass(1)
    return granted
  }

  it.each([
    [Infinity, 100, Infinity],
    [1000, 100, Infinity],
    [52, 20, 200],
    [-40, 4, 40],
  ])(
    'with %d spare ones, open %d for 100 polls, which may wait %d ms',
    async (descriptors, count, waitMs) => {
      const world = Object.assign(new World(), { descriptors })
      const granted = await crowd(world)
      expect(granted).toHaveLength(count)
      expect(await world.settled([world.acquire(2, 'short')])).toEqual(['has one'])
      for (let turn = 0; turn < 3; turn++) granted[turn]!.release()
      await world.pass(1)
      expect(granted.at(-1)!.waitMsMax).toBeGreaterThanOrEqual(waitMs * 0.8)
      expect(granted.at(-1)!.waitMsMax).toBeLessThanOrEqual(waitMs * 1.2)
    },
  )

  it.each([
    [52, 30],
    [20, 16],
  ])('with %d spare ones, open %d for joins, which cannot take turns', async (descriptors, count) => {
    const world = Object.assign(new World(), { descriptors: descriptors })
    await crowd(world)
    let grantedCount = 0
    for (let index = 0; index < 30; index++)
      world.acquire(2, 'fixed-wait').then(
        () => grantedCount++,
        () => undefined,
      )
    for (const way of world.ways) world.up(way)
    await world.pass(1)
    expect(grantedCount).toBe(count)
  })

  it('close released ones when new clients need the descriptors', async () => {
    const world = Object.assign(new World(), { descriptors: 52 })
    const granted = await crowd(world)
    world.descriptors -= 20
    for (const lease of granted.slice(0, 10)) lease.release()
    expect(world.channels.count).toBe(16)
  })

  it('keep the queue when the other node is busy, and serve it on the channels that it accepted', async () => {
    const world = new World({ forwardDialsMax: 8 })
    const leases = Array.from({ length: 20 }, () => world.acquire(2, 'long-poll'))
    world.ways[7]!.events.onFailed(new PeerError('PEER_BUSY', 'no descriptor'))
    world.up(...world.ways.slice(0, 7))
    for (const lease of await Promise.all(leases.slice(0, 3))) lease.release()
    expect(await world.settled(leases.slice(8, 10))).toEqual(['has one', 'in line'])
    expect((await leases[8]!).waitMsMax).toBeLessThan(1000)
    expect(world.ways).toHaveLength(8)
    for (const lease of leases) lease.catch(() => undefined)
  })
})
