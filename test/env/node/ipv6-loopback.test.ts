/** A listener on `127.0.0.1` that also serves `::1`, which is what `localhost` means first on macOS and Windows. */
import { once } from 'node:events'
import { connect, createServer, Server } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createAuthority, issueCertificate } from '../../../src/env/node/tls/local-ca.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { withReason } from '../../support/programs.ts'
import { HAS_IPV6_LOOPBACK } from '../../support/systems.ts'
import { listen, OK, PATIENT, UPGRADE } from './support.ts'

const GET = 'GET / HTTP/1.1\r\nHost: localhost\r\n\r\n'
const IPV4 = expect.stringMatching(/^127\.0\.0\.1:\d+$/)

async function listenOnBoth(options = {}) {
  const remotes = []
  const opened = await listen({
    addsIpv6Loopback: true,
    port: (await reservePorts(1))[0],
    accept: ({ remote }) => remotes.push(remote),
    http: ({ remote }) => (remotes.push(remote), OK),
    ...options,
  })
  return { ...opened, remotes, address: { host: '::1', port: opened.listener.port } }
}

function send(socket, text) {
  onTestFinished(() => void socket.destroy())
  socket.on('error', () => undefined).write(text)
  return socket.resume()
}

describe.runIf(HAS_IPV6_LOOPBACK)(withReason('on ::1', HAS_IPV6_LOOPBACK ? null : 'no IPv6'), () => {
  it.each([
    ['Kafka', '\0\0\0\x01a'],
    ['HTTP', GET],
    ['WebSocket', `${UPGRADE}\r\n`],
  ])('a %s client is reported as 127.0.0.1', async (_, request) => {
    const { remotes, address } = await listenOnBoth()
    send(connect(address), request)
    await expect.poll(() => remotes, PATIENT).toEqual([IPV4])
  })

  it('a TLS client is reported as 127.0.0.1', async () => {
    const authority = await createAuthority()
    const credentials = await issueCertificate(authority, 'CN=broker', { hosts: ['::1'] })
    const { remotes, address } = await listenOnBoth({
      tls: { credentials: () => credentials, clientAuth: 'none' },
    })
    send(connectTls({ ...address, ca: authority.cert, checkServerIdentity: () => undefined }), GET)
    await expect.poll(() => remotes, PATIENT).toEqual([IPV4])
  })

  it('a client shares the connection limit of 127.0.0.1', async () => {
    const { open, remotes, address } = await listenOnBoth({ limits: { connectionsPerAddressMax: 1 } })
    await (await open()).ask(GET)
    const socket = send(connect(address), GET)
    await expect.poll(() => socket.destroyed || remotes.length > 1, PATIENT).toBe(true)
    expect(remotes).toHaveLength(1)
  })

  it('a listener that was given that address reports it', async () => {
    const { remotes, address } = await listenOnBoth({ host: '::1', addsIpv6Loopback: false })
    send(connect(address), GET)
    await expect.poll(() => remotes, PATIENT).toEqual([expect.stringMatching(/^\[::1\]:/)])
  })

  it('close() frees the port', async () => {
    const { listener, address } = await listenOnBoth()
    await listener.close()
    await expect(once(connect(address), 'connect')).rejects.toMatchObject({ code: 'ECONNREFUSED' })
  })

  it('another program causes a warning, and 127.0.0.1 is served', async () => {
    const [port] = await reservePorts(1)
    const other = createServer().listen(port, '::1')
    onTestFinished(() => void other.close())
    await once(other, 'listening')
    const { open, log } = await listenOnBoth({ port })
    expect(log).toEqual([expect.stringContaining('network.ipv6_loopback_in_use')])
    expect(await (await open()).ask(GET)).toMatch(/^HTTP\/1.1 200 /)
  })
})

it('without IPv6, 127.0.0.1 is served and nothing is logged', async () => {
  const bind = Server.prototype.listen
  const spy = vi.spyOn(Server.prototype, 'listen').mockImplementation(function (options, ...rest) {
    if (options?.host !== '::1') return bind.call(this, options, ...rest)
    setImmediate(() => this.emit('error', Object.assign(new Error('no IPv6'), { code: 'EAFNOSUPPORT' })))
    return this
  })
  onTestFinished(() => spy.mockRestore())
  const { open, log } = await listenOnBoth()
  expect(spy).toHaveBeenCalledWith(expect.objectContaining({ host: '::1' }), expect.anything())
  expect(await (await open()).ask(GET)).toMatch(/^HTTP\/1.1 200 /)
  expect(log).toEqual([])
})
