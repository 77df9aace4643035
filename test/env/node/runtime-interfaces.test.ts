/** The undocumented interfaces in docs/development/runtime-interfaces.md: this Node has each, and the product works without it. */
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import { join } from 'node:path'
import { connect, Server } from 'node:tls'
import { pathToFileURL } from 'node:url'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { DetachableRequest } from '../../../src/env/node/detached-exchange.ts'
import { DirectReads } from '../../../src/env/node/direct-reads.ts'
import { ReusedDecoder } from '../../../src/env/node/reused-decoder.ts'
import { SocketWriter } from '../../../src/env/node/socket-writer.ts'
import { createAuthority, issueCertificate } from '../../../src/env/node/tls/local-ca.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { listen, OK, UPGRADE } from './support.ts'

const UNDOCUMENTED =
  /\._[a-z]\w*\b|setFlagsFromString|getOwnPropertySymbols|\.binding\(|shouldKeepAlive|get upgrade\(|\(node:|\.stack\)\.includes|userLimits/
const EVENTS = 'GET /a HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n\r\n'
const streamed = () => ({ ...OK, stream: () => ({ onDrain() {}, onClose() {} }) })

const authority = await createAuthority()
const identity = await issueCertificate(authority, 'CN=broker', { hosts: ['127.0.0.1'] })

/** Replaces a property of a prototype until the test ends. */
function redefine(prototype, name, descriptor) {
  const original = Object.getOwnPropertyDescriptor(prototype, name)
  Object.defineProperty(prototype, name, { configurable: true, ...descriptor })
  onTestFinished(() => {
    if (original === undefined) Reflect.deleteProperty(prototype, name)
    else Object.defineProperty(prototype, name, original)
  })
}

/** @returns Whether a message came back. */
async function echoesOverTls(listenerTls, clientTls = {}) {
  const { listener } = await listen({ tls: listenerTls })
  const socket = connect({ host: '127.0.0.1', port: listener.port, ca: authority.cert, ...clientTls })
  onTestFinished(() => void socket.destroy())
  socket.on('error', () => undefined).write(Uint8Array.of(0, 0, 0, 1, 7))
  return new Promise((resolve) =>
    socket.once('data', () => resolve(true)).once('close', () => resolve(false)),
  )
}

it('the page lists every file that uses one', () => {
  const page = readFileSync(join(REPOSITORY, 'docs/development/runtime-interfaces.md'), 'utf8')
  const files = ['src/env/node', 'src/node', 'cli'].flatMap((folder) =>
    readdirSync(join(REPOSITORY, folder), { recursive: true }).map(
      (name) => `${folder}/${name.replaceAll('\\', '/')}`,
    ),
  )
  const users = files.filter(
    (file) => file.endsWith('.ts') && UNDOCUMENTED.test(readFileSync(join(REPOSITORY, file), 'utf8')),
  )
  expect(users.length).toBeGreaterThan(5)
  expect(users.filter((file) => !page.includes(`\`${file}\``))).toEqual([])
})

it('leaves decoding to the public functions of node:zlib if its streams have no handle', () => {
  const create = vi.fn(() => ({ destroy() {} }))
  const decoder = new ReusedDecoder(create, false)
  expect([1, 2].map(() => decoder.tryDecode(Uint8Array.of(1), 9))).toEqual([null, null])
  expect(create).toHaveBeenCalledOnce()
})

describe('sockets', () => {
  it('stay streams if their handles cannot read into a buffer', () => {
    const socket = new Socket()
    expect([DirectReads.adopt(socket).socket, DirectReads.adoptTls(socket).socket]).toEqual([socket, socket])
    expect(socket.destroyed).toBe(false)
  })

  it('without a write queue are stalled only while their buffered bytes do not change', () => {
    const socket = { writableLength: 9 }
    const writer = new SocketWriter(socket)
    expect([0, 100].map((nowMs) => writer.isStalled(nowMs, 100))).toEqual([false, true])
    socket.writableLength = 8
    expect(writer.isStalled(200, 100)).toBe(false)
  })
})

describe('TLS', () => {
  it('logs the address of a client that leaves during the handshake', async () => {
    const { listener, log } = await listen({ tls: { clientAuth: 'none', credentials: () => identity } })
    connect({ host: '127.0.0.1', port: listener.port }).on('error', () => undefined)
    await expect.poll(() => log.join()).toContain('remote=127.0.0.1:')
  })

  it('finds the TCP socket of a connection without `_parent`', async () => {
    const { emit } = Server.prototype
    redefine(Server.prototype, 'emit', {
      value(event, socket, ...rest) {
        if (event !== 'secureConnection') return emit.call(this, event, socket, ...rest)
        const parent = socket._parent
        socket._parent = null
        const result = emit.call(this, event, socket)
        socket._parent = parent
        return result
      },
    })
    expect(await echoesOverTls({ clientAuth: 'none', credentials: () => identity })).toBe(true)
  })

  it('trusts a certificate that is not a root, and without the interface only roots', async () => {
    const client = await issueCertificate(authority, 'CN=client')
    const trusting = (ca) => {
      const credentials = { ...identity, ca }
      return { clientAuth: 'required', credentials: () => credentials }
    }
    expect(await echoesOverTls(trusting(client.cert), client)).toBe(true)

    const { setSecureContext } = Server.prototype
    redefine(Server.prototype, 'setSecureContext', {
      value(options) {
        setSecureContext.call(this, { ...options, allowPartialTrustChain: false })
        Object.defineProperty(this._sharedCreds.context, 'setAllowPartialTrustChain', { value: undefined })
      },
    })
    expect(await echoesOverTls(trusting(client.cert), client)).toBe(false)
    expect(await echoesOverTls(trusting(authority.cert), client)).toBe(true)
  })
})

describe('HTTP', () => {
  it('serves an event stream without a response object', async () => {
    const writeHead = vi.spyOn(ServerResponse.prototype, 'writeHead')
    onTestFinished(() => writeHead.mockRestore())
    const { ask } = await (await listen({ http: streamed })).open()
    expect(await ask(EVENTS)).toMatch(/^HTTP\/1.1 200 /)
    expect(writeHead).not.toHaveBeenCalled()
  })

  it('serves streams and WebSockets if Node ignores our `upgrade`', async () => {
    redefine(DetachableRequest.prototype, 'upgrade', { value: null, writable: true })
    const { open, log } = await listen({ http: streamed })
    const head = await (await open()).ask(EVENTS)
    expect(head).toMatch(/^HTTP\/1.1 200 /)
    expect(head).not.toMatch(/chunked/)
    expect(await (await open()).ask(`${UPGRADE}\r\n`)).toMatch(/^HTTP\/1.1 101 /)
    expect(log).toEqual([])
  })

  it('closes a connection after a response that does not keep it', async () => {
    const { open, listener } = await listen({ http: () => ({ ...OK, keepsAlive: false }) })
    expect(await (await open()).ask('GET /a HTTP/1.1\r\nHost: a\r\n\r\n')).toContain('Connection: close')
    await expect.poll(() => listener.connectionCount).toBe(0)
  })
})

describe('V8', () => {
  const heap = pathToFileURL(join(REPOSITORY, 'dist/src/env/node/broker-heap.js'))

  it('knows every flag that a broker sets', () => {
    const options = execFileSync(process.execPath, ['--v8-options'], { encoding: 'utf8' })
    const source = readFileSync(join(REPOSITORY, 'src/env/node/broker-heap.ts'), 'utf8')
    const flags = [...source.matchAll(/setFlagsFromString\(.--(?:no-)?([a-z-]+)/g)].map(([, name]) => name)
    expect(flags.length).toBeGreaterThan(3)
    expect(flags.filter((name) => !options.includes(`  --${name} (`))).toEqual([])
  })

  it('may ignore them', () => {
    const program = `
      import v8 from 'node:v8'
      import { syncBuiltinESMExports } from 'node:module'
      v8.setFlagsFromString = () => {}
      syncBuiltinESMExports()
      const { tuneBrokerHeap, readIntoBuffers } = await import('${heap}')
      tuneBrokerHeap()
      readIntoBuffers(2 ** 30)
      setImmediate(() => console.log('runs'))`
    expect(execFileSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' })).toBe(
      'runs\n',
    )
  })
})

it('the watch of a closed pipe does nothing without `process.binding`', () => {
  const closedPipe = pathToFileURL(join(REPOSITORY, 'dist/cli/terminal/closed-pipe.js'))
  const program = `
    const { onReaderGone } = await import('${closedPipe}')
    process.binding = undefined
    onReaderGone(1, () => process.exit(1))()
    console.log('runs')`
  const command = process.platform === 'win32' ? [] : ['sh', '-c', '"$@" | cat', 'sh']
  const [file, ...args] = [...command, process.execPath, '--input-type=module', '-e', program]
  expect(execFileSync(file, args, { encoding: 'utf8' })).toBe('runs\n')
})

it.skipIf(process.platform === 'win32')(
  'the limit on open files comes from a report without /proc, and is otherwise unknown',
  () => {
    const fileLimit = pathToFileURL(join(REPOSITORY, 'dist/src/env/node/file-limit.js'))
    const limitAfter = (change) => {
      const program = `
      import fs from 'node:fs'
      import { syncBuiltinESMExports } from 'node:module'
      const { openFileLimit } = await import('${fileLimit}')
      fs.readFileSync = () => { throw new Error('ENOENT') }
      syncBuiltinESMExports()
      ${change}
      process.stdout.write(String(openFileLimit()))`
      const args = [
        '-c',
        'ulimit -n 200 && exec "$@"',
        'sh',
        process.execPath,
        '--input-type=module',
        '-e',
        program,
      ]
      return execFileSync('sh', args, { encoding: 'utf8' })
    }
    expect([limitAfter(''), limitAfter('process.report.getReport = () => ({})')]).toEqual(['200', 'Infinity'])
  },
)
