/** A WebSocket that cannot answer pings in time shows by itself that it is alive. */
import { expect, it } from 'vitest'
import { listen, UPGRADE } from './support.ts'

const PONG = '\x8a\x00'
/** A masked binary frame of 100 bytes. */
const FRAME_HEADER = '\x82\xe4\0\0\0\0'

async function open(accept) {
  const server = await listen({ limits: { idleMs: 2000, handshakeMs: 60_000 }, accept })
  const client = await server.open()
  await client.ask(`${UPGRADE}\r\n`)
  return { server, client }
}

it('sends a pong while a message arrives slowly', async () => {
  const { server, client } = await open(() => undefined)
  let received = ''
  client.socket.on('data', (chunk) => (received += chunk.toString('latin1')))
  client.socket.write(FRAME_HEADER, 'latin1')
  for (let count = 0; count < 6 && received === ''; count++) {
    await server.advance(300)
    client.socket.write('x')
  }
  await expect.poll(() => received.slice(0, 2), { timeout: 10_000 }).toBe(PONG)
})

it('sends a pong while it is paused', async () => {
  const { server, client } = await open((connection) => connection.pause())
  const answer = client.ask('')
  await server.advance(1000)
  expect(await answer).toBe(PONG)
})
