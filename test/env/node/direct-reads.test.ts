/**
 * What a connection that this process opened makes of the bytes that come, however they are cut: some are read into the message that is
 * under way, some by way of a stream (NW-4). The peer is a bare socket.
 */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { silentLogger } from '../../../src/env/logger.ts'
import { lengthPrefix } from '../../../src/env/length-prefix.ts'
import { DirectReads } from '../../../src/env/node/direct-reads.ts'
import { NodeClock } from '../../../src/env/node/node-clock.ts'
import { NodeNetwork } from '../../../src/env/node/node-network.ts'
import { Prng } from '../../../src/env/sim/prng.ts'
import { seedFromEnv } from '../../support/seed.ts'

const seed = seedFromEnv('direct reads')

const KIB = 1024
/** Around what is read at once, around what is worth a read of its own, and far beyond both. */
const SIZES = [
  1,
  100,
  16 * KIB - 5,
  16 * KIB - 4,
  16 * KIB,
  16 * KIB + 1,
  40 * KIB,
  64 * KIB,
  300 * KIB,
  1024 * KIB,
]
const MESSAGES = 120
const MESSAGE_BYTES_MAX = 1024 * KIB

const WEB_SOCKET_GUID = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11'
const PING = Buffer.from([0x89, 0])

/** An unmasked binary frame's header, in its longest form, which is allowed for any length. */
function frameHeader(bytes: number): Buffer {
  const header = Buffer.alloc(10)
  header.writeUInt16BE(0x82_7f)
  header.writeBigUInt64BE(BigInt(bytes), 2)
  return header
}

/** The answer to an upgrade. */
async function shakeHands(socket: Socket): Promise<Buffer> {
  const [request] = (await once(socket, 'data')) as [Buffer]
  const key = /^sec-websocket-key: (.*)\r$/im.exec(request.toString())![1]!
  const accept = createHash('sha1')
    .update(key + WEB_SOCKET_GUID)
    .digest('base64')
  return Buffer.from(
    'HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n' +
      `Sec-WebSocket-Accept: ${accept}\r\nSec-WebSocket-Protocol: kafka\r\n\r\n`,
  )
}

test.each(['tcp', 'ws'])(
  'NW-4: over %s every message comes whole, once and in order, however its bytes are cut',
  async (scheme) => {
    const prng = new Prng(String(seed), scheme)
    const messages = Array.from({ length: MESSAGES }, (_, index) =>
      Buffer.alloc(SIZES[prng.below(SIZES.length)]!, `${index}.`),
    )
    const server = createServer((socket) => void send(socket)).listen(0, '127.0.0.1')
    onTestFinished(() => void server.close())
    await once(server, 'listening')

    /** In chunks that begin and end anywhere, the first one together with the answer to the upgrade. */
    async function send(socket: Socket): Promise<void> {
      const parts = scheme === 'ws' ? [await shakeHands(socket)] : []
      for (const message of messages) {
        if (scheme === 'tcp') parts.push(Buffer.from(lengthPrefix(message.length)))
        else parts.push(...(prng.below(4) === 0 ? [PING] : []), frameHeader(message.length))
        parts.push(message)
      }
      const bytes = Buffer.concat(parts)
      for (let start = 0; start < bytes.length;) {
        const end = start + 1 + prng.below([10, 20 * KIB, 2000 * KIB][prng.below(3)]!)
        socket.write(bytes.subarray(start, end))
        if (prng.below(2) === 0) await new Promise((resolve) => setImmediate(resolve))
        start = end
      }
      socket.end()
    }

    const { port } = server.address() as { port: number }
    const network = new NodeNetwork(new NodeClock(), silentLogger)
    const bounds = { timeoutMs: 10_000, messageBytesMax: MESSAGE_BYTES_MAX, sendHighWaterBytes: KIB }
    const connection = await network.connect(`${scheme}://127.0.0.1:${port}`, bounds)
    const received: Uint8Array[] = []
    connection.onMessage = (message) => {
      received.push(message)
      if (prng.below(5) > 0) return
      connection.pause()
      setImmediate(() => connection.resume())
    }
    await new Promise((resolve) => (connection.onClose = resolve))

    // Compared only now: memory that was read into again would show.
    expect(received.map(({ length }) => length)).toEqual(messages.map(({ length }) => length))
    expect(received.findIndex((message, index) => Buffer.compare(message, messages[index]!) !== 0)).toBe(-1)
  },
)

test('this version of Node lets an accepted socket be read past its stream, and its server still closes', async () => {
  const server = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  connect((server.address() as { port: number }).port, '127.0.0.1').end('hello')
  const [accepted] = (await once(server, 'connection')) as [Socket]
  const chunks: Uint8Array[] = []

  const reads = DirectReads.adopt(accepted)
  reads.start({ push: (chunk) => chunks.push(chunk), room: () => null, filled: () => undefined })

  await Promise.all([once(reads.socket.resume(), 'close'), once(server.close(), 'close')])
  expect(Buffer.concat(chunks).toString()).toBe('hello')
})

test('X20: a socket that is resumed and paused in one tick, again and again, piles nothing up', async () => {
  const server = createServer((peer) => peer.on('error', () => undefined).end(Buffer.alloc(8192 * KIB)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const reads = DirectReads.connect({ host: '127.0.0.1', port: (server.address() as { port: number }).port })
  onTestFinished(() => {
    reads.socket.destroy()
    server.close()
  })
  await once(reads.socket, 'connect')
  reads.start({ push: () => undefined, room: () => null, filled: () => undefined })
  reads.socket.pause().read(0)
  while (reads.socket.readableLength < reads.socket.readableHighWaterMark)
    await new Promise((resolve) => setImmediate(resolve))

  for (let turn = 0; turn < 100; turn++) {
    reads.socket.resume().pause()
    await new Promise((resolve) => setImmediate(resolve))
  }

  expect(reads.socket.readableLength).toBeLessThanOrEqual(128 * KIB)
})
