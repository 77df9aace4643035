/** API version negotiation between nodes of different releases. */
import { expect, it } from 'vitest'
import { Simulation } from '../../src/env/sim/simulation.ts'
import { apis } from '../../src/protocol/apis.ts'
import { decodeRequest } from '../../src/protocol/frame.ts'
import { UnsupportedByPeerError } from '../../src/rpc/peer-versions.ts'
import { answer, PeerCluster, simWorld } from './support/peer-world.ts'

const { key, versions } = apis.InitProducerId

it('S3: uses the highest common version, and negotiates again after a reconnect', async () => {
  const world = simWorld(new Simulation({ seed: 'versions' }))
  await world.drive(async () => {
    const cluster = new PeerCluster(world)
    const caller = await cluster.start(1)
    const received = []
    for (const last of [2, 99, 1]) {
      const peer = await cluster.start(2, { name: `up-to-${last}`, apis: [{ key, first: 0, last }] })
      cluster.addresses.set(2, peer.url)
      peer.onRequest = (exchange) => answer(exchange, decodeRequest(exchange.frame).header.apiVersion)
      received.push(await caller.ask(2, 0))
      caller.peers.channel(2, 'control').disconnect('upgraded')
      await peer.peers.close()
    }
    expect(received).toEqual([2, versions.last, 1])
    await cluster.close()
  })
})

it('does not send what the peer does not serve, and keeps the connection', async () => {
  const world = simWorld(new Simulation({ seed: 'versions' }))
  await world.drive(async () => {
    const cluster = new PeerCluster(world)
    const caller = await cluster.start(1)
    const peer = await cluster.start(2, { apis: [{ key, first: 1, last: 2 }] })
    const channel = caller.peers.channel(2, 'control')
    for (const [api, version] of [['UpdateFeatures'], ['InitProducerId', 0], ['InitProducerId', 3]]) {
      const error = await channel.call(api, {}, { timeoutMs: 1000, version }).catch((cause) => cause)
      expect(error).toBeInstanceOf(UnsupportedByPeerError)
    }
    expect(peer.requests).toEqual([])
    expect(channel.isConnected).toBe(true)
    await cluster.close()
  })
})

const LATER_APIS = Array.from({ length: 2000 }, (_, index) => ({ key: 2000 + index, first: 0, last: 1 }))

it('tells a node of thousands of APIs', async () => {
  const world = simWorld(new Simulation({ seed: 'versions' }))
  await world.drive(async () => {
    const cluster = new PeerCluster(world)
    const caller = await cluster.start(1)
    const served = [...LATER_APIS, { key, first: 0, last: 2 }]
    const peer = await cluster.start(2, { apis: served })
    peer.onRequest = (exchange) => answer(exchange, decodeRequest(exchange.frame).header.apiVersion)
    expect(await caller.ask(2, 0)).toBe(2)
    await cluster.close()
  })
})
