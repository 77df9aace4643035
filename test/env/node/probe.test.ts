import { expect, it, onTestFinished } from 'vitest'
import { nodeEnv } from '../../../src/env/node/index.ts'
import { createAuthority, issueCertificate } from '../../../src/env/node/tls/local-ca.ts'
import { IS_WINE } from '../../support/systems.ts'

const { network } = nodeEnv()
const SIZES = { messageBytesMax: 2 ** 20, sendHighWaterBytes: 2 ** 20 }
const TIMES = { handshakeMs: 60_000, idleMs: 60_000, messageMs: 60_000, sendStallMs: 60_000 }

// Under Wine, a socket that is destroyed during a write sends no reset.
it.skipIf(IS_WINE).each([
  ['tcp', false],
  ['tcp', true],
  ['ws', false],
  ['ws', true],
])(
  'a probe finds a close behind unread messages, and changes no message: %s, TLS %s',
  async (scheme, usesTls) => {
    const authority = await createAuthority()
    const credentials = await issueCertificate(authority, 'CN=node', { hosts: ['127.0.0.1'] })
    let onAccepted
    const accepted = new Promise((resolve) => (onAccepted = resolve))
    const listener = await network.listen(
      {
        host: '127.0.0.1',
        port: 0,
        protocols: ['kafka', 'websocket'],
        origins: [],
        limits: { ...SIZES, ...TIMES, connectionsMax: 10, connectionsPerAddressMax: 10 },
        tls: usesTls ? { credentials: () => credentials, clientAuth: 'none' } : undefined,
      },
      (connection) => (connection.pause(), onAccepted(connection)),
    )
    onTestFinished(() => listener.close())
    const tls = usesTls ? { ca: authority.cert } : undefined
    const client = await network.connect(`${scheme}://127.0.0.1:${listener.port}`, {
      ...SIZES,
      timeoutMs: 60_000,
      tls,
    })
    for (let count = 0; count < 20; count++) client.send([new Uint8Array(2 ** 20)])
    const server = await accepted
    const probe = () =>
      new Promise((resolve) => {
        server.onClose = () => resolve('closed')
        server.probe(() => resolve('present'))
      })

    expect(await probe()).toBe('present')
    server.send([Uint8Array.of(1, 2, 3)])
    expect([...(await new Promise((resolve) => (client.onMessage = resolve)))]).toEqual([1, 2, 3])

    client.close('timed out')
    await new Promise((resolve) => (client.onClose = resolve))
    expect(await probe()).toBe('closed')
  },
)
