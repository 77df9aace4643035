/** API version negotiation between nodes of different releases. */
import { expect, it } from 'vitest'
import { Simulation } from '../../src/env/sim/simulation.ts'
import { apis } from '../../src/protocol/apis.ts'
import { decodeRequest } from '../../src/protocol/frame.ts'
import { decodePeerMessage, encodePeerMessage, HANDSHAKE_BYTES_MAX } from '../../src/rpc/peer-messages.ts'
import { PeerVersions, SERVED_APIS, UnsupportedByPeerError } from '../../src/rpc/peer-versions.ts'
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

it('lists its APIs within the handshake size that the first release accepts', () => {
  const welcome = encodePeerMessage({ kind: 'PeerWelcome', proof: new Uint8Array(32), apis: SERVED_APIS })
  expect(welcome.length).toBeLessThanOrEqual(HANDSHAKE_BYTES_MAX)
  expect(new Set(decodePeerMessage(welcome).apis)).toEqual(new Set(SERVED_APIS))
})
