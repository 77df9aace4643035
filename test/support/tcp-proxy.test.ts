import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { IS_WINE } from './systems.ts'
import { TcpProxy } from './tcp-proxy.ts'

/** One end of a connection: what it has received, how it ended, and waiting for either. */
class End {
  readonly socket: Socket
  received = ''
  ending: 'open' | 'reset' | 'closed' = 'open'
  #look: () => void = () => undefined

  constructor(socket: Socket) {
    this.socket = socket
    socket.on('data', (chunk) => {
      this.received += chunk.toString()
      this.#look()
    })
    socket.on('error', ({ code }: NodeJS.ErrnoException) => (this.ending = code === 'ECONNRESET' ? 'reset' : this.ending)) // prettier-ignore
    socket.on('close', () => {
      if (this.ending === 'open') this.ending = 'closed'
      this.#look()
    })
  }

  async until(holds: () => boolean): Promise<void> {
    while (!holds()) await new Promise<void>((resolve) => (this.#look = resolve))
  }
}

/** A client and a server with a proxy in between, connected. */
async function connected(
  refused?: string,
): Promise<{ proxy: TcpProxy; open: () => Promise<{ client: End; server: End }> }> {
  const accepted: ((socket: Socket) => void)[] = []
  const listener = createServer({ allowHalfOpen: true }, (socket) => accepted.shift()!(socket))
  await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve))
  const proxy = await TcpProxy.open((listener.address() as AddressInfo).port, 0, refused)
  const sockets: Socket[] = []
  onTestFinished(async () => {
    for (const socket of sockets) socket.destroy()
    await proxy.close()
    await new Promise((resolve) => listener.close(resolve))
  })
  const open = async (): Promise<{ client: End; server: End }> => {
    const arrived = new Promise<Socket>((resolve) => accepted.push(resolve))
    const client = new End(connect({ host: '127.0.0.1', port: proxy.port, noDelay: true }))
    const server = new End(await arrived)
    sockets.push(client.socket, server.socket)
    return { client, server }
  }
  return { proxy, open }
}

it('a cut one way holds what goes that way, lets the other way through, and gives up nothing when it is healed', async () => {
  const { proxy, open } = await connected()
  const { client, server } = await open()
  proxy.cut('there')
  client.socket.write('question')
  server.socket.write('news')
  await client.until(() => client.received === 'news')
  expect(server.received).toBe('')
  proxy.heal()
  await server.until(() => server.received === 'question')
})

it('slivers and delays change nothing of what comes, nor its order', async () => {
  const { proxy, open } = await connected()
  const { client, server } = await open()
  proxy.sliver()
  proxy.delay(1)
  const text = Array.from({ length: 300 }, (_, index) => String(index)).join()
  client.socket.write(text)
  client.socket.end('!')
  await server.until(() => server.received === `${text}!`)
  server.socket.end('bye')
  await client.until(() => client.received === 'bye')
})

it('resets a connection that begins with what it refuses, and no other', async () => {
  const { open } = await connected('a peer')
  const [peer, other] = [await open(), await open()]
  peer.client.socket.write('here is a peer')
  other.client.socket.write('here is a client')
  await peer.client.until(() => peer.client.ending === 'reset')
  await peer.server.until(() => peer.server.ending !== 'open')
  await other.server.until(() => other.server.received === 'here is a client')
})

// Under Wine, resetAndDestroy() on an outgoing connection ends it in good order.
it.skipIf(IS_WINE)('a reset is one at both ends', async () => {
  const { proxy, open } = await connected()
  const { client, server } = await open()
  client.socket.write('a')
  await server.until(() => server.received === 'a')
  proxy.reset()
  await Promise.all([client, server].map((end) => end.until(() => end.ending === 'reset')))
})

it.skipIf(IS_WINE)(
  'of a connection that has vanished one end is reset and the other stays open until it is healed, and new ones work',
  async () => {
    const { proxy, open } = await connected()
    const { client, server } = await open()
    client.socket.write('a')
    await server.until(() => server.received === 'a')
    proxy.vanish('back')
    await server.until(() => server.ending === 'reset')
    client.socket.write('into the void')
    const fresh = await open()
    fresh.client.socket.write('b')
    await fresh.server.until(() => fresh.server.received === 'b')
    expect(client.ending).toBe('open')
    proxy.heal()
    await client.until(() => client.ending === 'reset')
  },
)
