/** The remedies for connections, with real brokers on loopback. Titles name them as index.test.ts describes. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { flagsOf } from '../../src/broker/config/broker-config.ts'
import { createAuthority, issueCertificate } from '../../src/env/node/tls/local-ca.ts'
import { startBroker } from '../../src/index.ts'
import { startBroker as startTestBroker } from '../../src/testing.ts'
import { MAIN } from '../support/broker-process.ts'
import { LineProcess } from '../support/child-process.ts'
import { reservePortRange, reservePorts } from '../support/free-ports.ts'
import { runCommand } from '../support/run-command.ts'
import { HAS_IPV6_LOOPBACK } from '../support/systems.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { OperatedCluster } from './operated-cluster.ts'

/** Linux routes it to this machine, but a listener on 127.0.0.1 does not serve it. */
const OTHER_ADDRESS = '127.0.0.2'
const PATIENT = ['--connect-timeout', '20s']

async function start(settings: object) {
  const lines: string[] = []
  const logTo = (line: string) => void lines.push(line)
  const broker = await startBroker({ flags: flagsOf(settings), ephemeral: true, logFormat: 'json', logTo })
  onTestFinished(() => broker.close())
  return {
    broker,
    port: broker.listeners[0].port,
    logged: (event) => lines.filter((line) => line.includes(`"${event}"`)),
  }
}

function fileWith(content: string): string {
  const path = join(temporaryDirectory('remedy'), 'file')
  writeFileSync(path, content)
  return path
}

async function tlsSettings(authority, hosts: string[]) {
  const { cert, key } = await issueCertificate(authority, 'CN=broker', { hosts })
  return { 'ssl.keystore.location': fileWith(cert), 'ssl.key.location': fileWith(key) }
}

const list = (...flags: string[]) => runCommand(['topic', 'list', ...flags])

it.runIf(process.platform === 'linux')(
  '[Other machines are refused] a secured listener serves another address',
  async () => {
    const [port] = await reservePorts(1)
    const before = await start({ listeners: `any://127.0.0.1:${port}` })
    expect((await list('-b', `${OTHER_ADDRESS}:${port}`)).code).toBe(3)
    await before.broker.close()
    const authority = await createAuthority()
    await start({
      ...(await tlsSettings(authority, [OTHER_ADDRESS])),
      listeners: `SASL_SSL://${OTHER_ADDRESS}:${port}`,
      'sasl.bootstrap.users': 'admin="a long password"',
      'authorizer.class.name': '',
    })
    const login = [
      '--tls-ca',
      fileWith(authority.cert),
      '--username',
      'admin',
      '--password-file',
      fileWith('a long password'),
    ]
    expect(await list('-b', `${OTHER_ADDRESS}:${port}`, ...login, ...PATIENT)).toMatchObject({ code: 0 })
  },
)

it('[millrace reaches no broker, or is not logged in] a saved profile connects it', async () => {
  await using broker = await startTestBroker({ secure: true })
  const environment = { XDG_CONFIG_HOME: temporaryDirectory('profiles') }
  const millrace = (...words) => runCommand(words, '', environment)
  const trust = ['-b', broker.bootstrap, '--tls-ca', fileWith(broker.security.ca), ...PATIENT]
  expect((await millrace('topic', 'list', ...trust)).code).not.toBe(0)
  await millrace(
    'profile',
    'set',
    'prod',
    ...trust,
    '--username',
    'admin',
    '--password-file',
    fileWith(broker.security.password),
  )
  await millrace('profile', 'use', 'prod')
  expect(await millrace('cluster', 'health')).toMatchObject({ code: 0 })
})

it('[A client connects, then tries localhost] advertised.listeners leads it to the broker', async () => {
  const cluster = await OperatedCluster.start([1], { brokers: 1 })
  const restart = async (advertised: string) => {
    await cluster.stop(1)
    await cluster.run(cluster.revive(cluster.host(1), { 'advertised.listeners': `any://${advertised}:9092` }))
  }
  // The simulator has no 0.0.0.0. test/broker/network/listeners.test.ts shows that such a listener advertises this.
  await restart('localhost')
  await expect(cluster.write(['d'], { deliveryTimeoutMs: 35_000 })).rejects.toThrow('Cannot write')
  await restart('b1')
  await cluster.write(['d'])
})

it.runIf(HAS_IPV6_LOOPBACK)(
  'network.ipv6_loopback_in_use: each of the three remedies reaches the broker',
  async () => {
    const [port, otherPort] = await reservePorts(2)
    const program = createServer((socket) => socket.destroy()).listen(port, '::1')
    onTestFinished(() => void program.close())
    await once(program, 'listening')
    const startOn = (number: number) =>
      start({ listeners: `any://127.0.0.1:${number}`, 'listeners.ipv6.loopback.enable': true })
    const beside = await startOn(port)
    expect(beside.logged('network.ipv6_loopback_in_use')).toHaveLength(1)
    expect((await list('-b', `[::1]:${port}`)).code).toBe(3)
    expect((await list('-b', `127.0.0.1:${port}`, ...PATIENT)).code).toBe(0)
    await startOn(otherPort)
    expect((await list('-b', `[::1]:${otherPort}`, ...PATIENT)).code).toBe(0)
    await Promise.all([once(program.close(), 'close'), beside.broker.close()])
    await startOn(port)
    expect((await list('-b', `[::1]:${port}`, ...PATIENT)).code).toBe(0)
  },
)

it('[A browser gets HTTP 421 or no WebSocket] allowing its host name and origin lets it in', async () => {
  const statusWith = async (settings: object) => {
    const { port } = await start({ listeners: 'any://127.0.0.1:0', ...settings })
    const headers = {
      host: 'log.example.com',
      origin: 'https://app.example.com',
      connection: 'Upgrade',
      upgrade: 'websocket',
      'sec-websocket-protocol': 'kafka',
      'sec-websocket-version': '13',
      'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
    }
    const request = get({
      host: '127.0.0.1',
      port,
      headers,
      agent: false,
      signal: AbortSignal.timeout(20_000),
    })
    const [response] = await Promise.race([once(request, 'response'), once(request, 'upgrade')])
    response.socket.destroy()
    return response.statusCode
  }
  const host = { 'websocket.hosts': 'log.example.com' }
  const origin = { 'websocket.origins': 'https://app.example.com' }
  expect([
    await statusWith(origin),
    await statusWith(host),
    await statusWith({ ...host, ...origin }),
  ]).toEqual([421, 403, 101])
})

it('[A TLS handshake fails] each error names a remedy that works', async () => {
  const authority = await createAuthority()
  const addressFor = async (hosts: string[], more = {}) => {
    const started = await start({
      listeners: 'SSL://127.0.0.1:0',
      ...(await tlsSettings(authority, hosts)),
      ...more,
    })
    return { ...started, flags: ['-b', `127.0.0.1:${started.port}`, ...PATIENT] }
  }
  const trust = ['--tls-ca', fileWith(authority.cert)]
  expect((await list(...(await addressFor(['log.example.com'])).flags, ...trust)).err).toContain(
    'another host name',
  )
  const { flags } = await addressFor(['127.0.0.1'])
  expect((await list(...flags)).err).toContain('requires TLS')
  expect((await list(...flags, '--tls')).err).toContain('not signed by a trusted CA')
  expect((await list(...flags, ...trust)).code).toBe(0)

  const strict = await addressFor(['127.0.0.1'], {
    'ssl.client.auth': 'required',
    'authorizer.class.name': '',
    'ssl.truststore.location': trust[1],
  })
  const listAs = async (issuer) => {
    const { cert, key } = await issueCertificate(issuer, 'CN=shop', {})
    return list(...strict.flags, ...trust, '--tls-cert', fileWith(cert), '--tls-key', fileWith(key))
  }
  expect((await listAs(await createAuthority())).code).not.toBe(0)
  expect(strict.logged('tls.handshake_failed')).not.toEqual([])
  expect((await listAs(authority)).code).toBe(0)
})

it('[TOPIC_AUTHORIZATION_FAILED] the audit log names the operation to allow', async () => {
  const { port, logged } = await start({
    listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
    'sasl.bootstrap.users': 'admin="the first password" shop="the second password"',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:admin',
  })
  const as =
    (username, password) =>
    (line, input = '') =>
      runCommand([...line.split(' '), '-b', `127.0.0.1:${port}`, '--username', username, ...PATIENT], input, {
        MILLRACE_PASSWORD: password,
      })
  const [admin, shop] = [as('admin', 'the first password'), as('shop', 'the second password')]
  await admin('topic create orders')
  await admin('acl add --user shop --topic orders --operation describe')
  await admin('acl add --user shop --topic other --operation write')
  expect((await shop('produce orders', 'a\n')).err).toContain('TOPIC_AUTHORIZATION_FAILED')
  const denied = logged('audit.denied')
    .map((line) => JSON.parse(line))
    .findLast((line) => JSON.stringify(line).includes('orders'))
  await admin(`acl add --user shop --topic orders --operation ${denied.operation}`)
  expect((await shop('produce orders', 'a\n')).code).toBe(0)
})

it('[One of several processes keeps restarting] it stays up once the port that its log names is free', async () => {
  const port = await reservePortRange(2)
  const flags = [
    '--processes',
    '2',
    '-d',
    temporaryDirectory('processes'),
    '-o',
    'json',
    `--set=listeners=any://127.0.0.1:${port}`,
  ]
  const supervisor = new LineProcess(process.execPath, [MAIN, 'start', ...flags])
  onTestFinished(async () => void (await supervisor.kill('SIGTERM')))
  const { brokers } = JSON.parse(await supervisor.line())
  const program = createServer()
  onTestFinished(() => void program.close())
  // The supervisor must not restart the process before the other program has its port.
  process.kill(supervisor.pid, 'SIGSTOP')
  try {
    process.kill(brokers[1].pid, 'SIGKILL')
    await vi.waitFor(() => once(program.listen(port + 1, '127.0.0.1'), 'listening'), { timeout: 60_000 })
  } finally {
    process.kill(supervisor.pid, 'SIGCONT')
  }
  await supervisor.errLine((line) => line.includes(`${port + 1}`) && line.includes('the address is in use'))
  program.close()
  const health = ['cluster', 'health', '-b', `127.0.0.1:${port + 1}`]
  await expect.poll(async () => (await runCommand(health)).code, { timeout: 60_000, interval: 500 }).toBe(0)
})
