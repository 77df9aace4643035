/** API version negotiation between nodes of different releases. */
import { expect, it } from 'vitest'
import { Simulation } from '../../src/env/sim/simulation.ts'
import { apis } from '../../src/protocol/apis.ts'
import { decodeRequest } from '../../src/protocol/frame.ts'
import { decodePeerMessage, encodePeerMessage, HANDSHAKE_BYTES_MAX } from '../../src/rpc/peer-messages.ts'
import { apisFor, PeerVersions, SERVED_APIS, UnsupportedByPeerError } from '../../src/rpc/peer-versions.ts'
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

it('treats a peer without a list as the first release', () => {
  const first = new PeerVersions([])
  expect(first.choose('Fetch')).toBe(18)
  expect(first.choose('DeleteTopics', 1)).toBe(1)
  expect(first.choose('UpdateFeatures')).toBeNull()
})

const LATER_APIS = Array.from({ length: 2000 }, (_, index) => ({ key: 2000 + index, first: 0, last: 1 }))
const featuresUpTo = (max) => [{ name: 'millrace.version', min: 1, max }]

it('tells a node before level 4 of the APIs of 0.2.0, within the size that it accepts', () => {
  const listed = apisFor(featuresUpTo(3), [...SERVED_APIS, ...LATER_APIS])
  const welcome = encodePeerMessage({ kind: 'PeerWelcome', proof: new Uint8Array(32), apis: listed })
  expect([listed.length, welcome.length <= HANDSHAKE_BYTES_MAX]).toEqual([97, true])
  expect(new Set(decodePeerMessage(welcome).apis)).toEqual(new Set(listed))
})

it('tells a node of level 4 of thousands of APIs', async () => {
  const world = simWorld(new Simulation({ seed: 'versions' }))
  await world.drive(async () => {
    const cluster = new PeerCluster(world)
    const caller = await cluster.start(1, { features: featuresUpTo(4) })
    const served = [...LATER_APIS, { key, first: 0, last: 2 }]
    expect(apisFor(featuresUpTo(4), served)).toEqual(served)
    const peer = await cluster.start(2, { apis: served })
    peer.onRequest = (exchange) => answer(exchange, decodeRequest(exchange.frame).header.apiVersion)
    expect(await caller.ask(2, 0)).toBe(2)
    await cluster.close()
  })
})
