/** Password floods, token revocation, the audit log's bounds, and credentials as people write them. */
import { get } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { CredentialStore } from '../../../src/broker/authentication/credential-store.ts'
import { PasswordQueue } from '../../../src/broker/authentication/password-queue.ts'
import { TokenVerifier } from '../../../src/broker/authentication/token-verifier.ts'
import { flagsOf } from '../../../src/broker/config/broker-config.ts'
import { parseJaasUsers, parseUserList } from '../../../src/base/jaas.ts'
import { loadModule } from '../../../src/base/module-loads.ts'
import { cryptographyOf } from '../../../src/env/crypto.ts'
import { lineLogger } from '../../../src/env/node/node-logger.ts'
import { Simulation } from '../../../src/env/sim/simulation.ts'
import { createToken, loadBrokerConfig, silentLogger, startBroker } from '../../../src/index.ts'
import { AuditLog } from '../../../src/security/audit.ts'
import { signScopedToken } from '../../../src/security/jwt.ts'
import { SCRAM_VARIANTS } from '../../../src/security/sasl/scram.ts'
import { errorsOf, logIn, startSecured } from '../authorization/support.ts'
import { bearer, saslBroker, SECRET } from './support.ts'

const times = (length, make) => Array.from({ length }, (_, index) => make(index))

describe('Password checks', () => {
  async function start() {
    const simulation = new Simulation({ seed: 1 })
    const env = simulation.env('broker')
    const cryptography = { ...cryptographyOf(env), pbkdf2: vi.fn(cryptographyOf(env).pbkdf2) }
    const stored = new Map()
    const run = (promise) => simulation.runUntil(promise, 600_000)
    const store = await run(
      CredentialStore.create({
        cryptography,
        queue: new PasswordQueue(env.clock, 50),
        findStored: (user) => stored.get(user),
        bootstrapUsers: new Map([
          ['alice', 'a'],
          ['bob', 'b'],
        ]),
        listedUsers: new Map([['carol', 'a']]),
        saltSecret: 'salt',
      }),
    )
    cryptography.pbkdf2.mockClear()
    const check = (user, password, host = 'one', { sessionUser } = {}) =>
      store
        .isPasswordValid(user, password, SCRAM_VARIANTS, { host, isAbandoned: () => false, sessionUser })
        .catch((error) => error.message)
    return { simulation, run, check, stored, store, hashes: cryptography.pbkdf2 }
  }

  it('are rate-limited in a flood, which delays no valid login', async () => {
    const { simulation, run, check, hashes } = await start()
    const flood = times(4000, (index) => check(index % 2 === 0 ? 'alice' : `user${index}`, `wrong${index}`))
    await simulation.run(simulation.nowMs + 1000)
    expect(hashes.mock.calls.length).toBeLessThan(110)
    const startMs = simulation.nowMs
    expect(await run(Promise.all([check('bob', 'b'), check('alice', 'a', 'another')]))).toEqual([true, true])
    expect(simulation.nowMs - startMs).toBeLessThan(100)
    expect(await run(flood.at(-1))).toContain('sasl.failed.logins.per.second')
  })

  it.each([
    ['was accepted before', 'alice'],
    ['is listed in JAAS', 'carol'],
  ])('do not reveal the right guess early if it %s', async (_, user) => {
    const { simulation, run, check } = await start()
    const guess = (password, sessionUser) => check(user, password, 'one', { sessionUser })
    expect(await run(guess('a'))).toBe(true)
    const startMs = simulation.nowMs
    times(50, (index) => guess(`wrong${index}`))
    await simulation.run(startMs + 10)
    const right = guess('a')
    expect(await run(guess('a', user))).toBe(true)
    expect(simulation.nowMs - startMs, 'a re-authentication').toBeLessThan(100)
    expect(await run(right)).toBe(true)
    expect(simulation.nowMs - startMs).toBeGreaterThanOrEqual(1000)
  })

  it('let a new password pass clients that repeat the old one', async () => {
    const { simulation, run, check } = await start()
    const startMs = simulation.nowMs
    const stale = times(900, () => check('alice', 'old'))
    await simulation.run(startMs + 10)
    expect(await run(check('alice', 'a'))).toBe(true)
    expect(new Set(await run(Promise.all(stale)))).toEqual(new Set([false]))
    expect(simulation.nowMs - startMs).toBeLessThan(500)
  })

  it('hash a valid password once, until the credential changes', async () => {
    const { run, check, stored, store, hashes } = await start()
    expect(await run(Promise.all(times(20, () => check('alice', 'a'))))).not.toContain(false)
    expect(hashes).toHaveBeenCalledOnce()
    expect(await run(check('alice', 'b'))).toBe(false)
    stored.set('alice', new Map([[SCRAM_VARIANTS[0].code, await run(store.find('bob', SCRAM_VARIANTS[0]))]]))
    expect(await run(Promise.all([check('alice', 'a'), check('alice', 'b')]))).toEqual([false, true])
  })

  it('are skipped on routes that need no login', async () => {
    const lines = []
    const broker = await startBroker({
      ephemeral: true,
      logTo: (line) => lines.push(line),
      flags: flagsOf({ listeners: 'SASL_PLAINTEXT://127.0.0.1:0', 'authorizer.class.name': '' }),
    })
    onTestFinished(() => broker.close())
    const headers = { authorization: `Basic ${btoa('bob:wrong')}` }
    for (const path of ['/healthz', '/readyz', '/other', '/metrics'])
      await (await fetch(`http://127.0.0.1:${broker.listeners[0].port}${path}`, { headers })).text()
    expect(lines.filter((line) => line.includes('audit.login_failed'))).toHaveLength(1)
  })
})

describe('Tokens', () => {
  it('are revoked with their user, or on request', async () => {
    const { login, admin } = await saslBroker()
    await admin.setUser('carol', { password: 'p' })
    for (const [user, revoke] of [
      ['carol', () => admin.deleteUser('carol')],
      ['page', () => admin.revokeTokens('page')],
    ]) {
      const token = bearer(await createToken({ secret: SECRET, user, topics: ['t'] }))
      await login(token)
      await revoke()
      await expect(login(token)).rejects.toThrow('has been revoked')
    }
  })

  it('stay revoked on every broker and after a restart, and their sessions end', async () => {
    const settings = {
      'sasl.enabled.mechanisms': 'PLAIN,OAUTHBEARER',
      'sasl.token.secrets': SECRET,
      'metadata.log.max.record.bytes.between.snapshots': '1',
    }
    const { cluster, admin } = await startSecured({ brokers: 3, settings })
    const sign = (user) => {
      const nowMs = cluster.simulation.env('b1').clock.wallTimeMs()
      const scope = { topics: [], groups: [], operations: ['READ'] }
      return signScopedToken(SECRET, user, scope, nowMs, nowMs + 3_600_000)
    }
    // `jose` takes real time, during which no simulated time may pass. The sleep stands for a busy machine.
    const { verify } = TokenVerifier.prototype
    using checks = vi.spyOn(TokenVerifier.prototype, 'verify').mockImplementation(function (token) {
      return loadModule(() => sleep(300).then(() => verify.call(this, token)))
    })
    const connect = async (token) =>
      logIn(await cluster.rawClient(cluster.host(2), 'raw'), { token }, (promise) => cluster.run(promise))
    const token = await sign('page')
    const sessions = [await connect(token), await connect(await sign('other'))]
    await cluster.pass(1000)
    expect(
      errorsOf(await admin('AlterUserScramCredentials', { deletions: [{ name: 'page', mechanism: 120 }] })),
    ).toEqual([])
    await cluster.pass(5000)
    expect(sessions.map(({ raw }) => raw.isClosed)).toEqual([true, false])
    await cluster.restart(cluster.host(2), 'close')
    await cluster.untilWhole()
    await expect(connect(token)).rejects.toThrow()
    await connect(await sign('page'))
    expect(checks).toHaveBeenCalledTimes(4)
  })

  it('need no kid while there are two keys, and an empty key set replaces none', async () => {
    const pairs = await Promise.all(times(3, () => generateKeyPair('ES256')))
    const keys = await Promise.all(pairs.slice(0, 2).map(({ publicKey }) => exportJWK(publicKey)))
    let nowMs = 0
    const clock = { wallTimeMs: () => 0, monotonicMs: () => nowMs, after: (_, task) => task() }
    const readUrl = vi.fn(async () => JSON.stringify({ keys }))
    const flags = flagsOf({
      'sasl.oauthbearer.jwks.endpoint.url': 'file:///keys',
      'sasl.oauthbearer.expected.issuer': 'i',
      'sasl.oauthbearer.expected.audience': 'a',
    })
    const verifier = new TokenVerifier({ clock, logger: silentLogger, readUrl }, loadBrokerConfig({ flags }))
    const verify = async (index, aud = 'a') =>
      verifier.verify(
        await new SignJWT({ sub: 'app', iss: 'i', aud, exp: 100 })
          .setProtectedHeader({ alg: 'ES256' })
          .sign(pairs[index].privateKey),
      )
    for (const index of [0, 1]) expect((await verify(index)).principal.name).toBe('app')
    await expect(verify(1, 'other')).rejects.toThrow('aud claim')
    await expect(verify(2)).rejects.toThrow('trusted key')
    for (const useless of [[], [{ kty: 'RSA', kid: 'pending' }], [{ kty: 'oct', k: 'AA' }]]) {
      readUrl.mockResolvedValue(JSON.stringify({ keys: useless }))
      nowMs += 3_600_000
      await expect(verify(2)).rejects.toThrow('unavailable')
      expect((await verify(1)).principal.name).toBe('app')
    }
  })
})

describe('The audit log', () => {
  it('logs or counts every event, in a bounded number of lines', async () => {
    const simulation = new Simulation({ seed: 1 })
    const lines = []
    const log = (_, fields) => lines.push(fields)
    const audit = new AuditLog({ clock: simulation.env('broker').clock, logger: { info: log, warn: log } })
    for (let index = 0; index < 5000; index++) audit.write('denied', { principal: `User:noisy${index % 20}` })
    audit.write('denied', { principal: 'User:quiet' })
    for (let index = 0; index < 5000; index++)
      audit.write('change', { principal: 'User:quiet', result: 'INVALID_CONFIG' })
    audit.write('change', { principal: 'User:quiet', result: 'NONE' })
    for (let index = 0; index < 20_000; index++) audit.write('login_failed', { host: `host${index}` })
    await simulation.run(2000)
    expect(lines).toContainEqual({ event: 'audit.denied', principal: 'User:quiet' })
    expect(lines).toContainEqual({ event: 'audit.change', principal: 'User:quiet', result: 'NONE' })
    expect(lines.reduce((sum, { count = 1 }) => sum + count, 0)).toBe(30_002)
    expect(lines.length).toBeLessThan(2100)
  })

  it('ignores a root level that was lowered at run time', () => {
    const lines = []
    const logger = lineLogger('info', (line) => lines.push(line))
    logger.levels.set('root', 'OFF')
    for (const event of ['audit.change', 'broker.started']) logger.info('text', { event })
    expect(lines).toEqual([expect.stringContaining('audit.change')])
  })
})

it.each([
  ['other.test', { 'user-agent': 'Mozilla/5.0' }, 421],
  ['other.test', { 'user-agent': 'Prometheus/3.0', 'accept-language': '*' }, 421],
  ['millrace.prod.svc', { 'user-agent': 'Prometheus/3.0' }, 200],
  ['millrace.prod.svc', { 'user-agent': 'node', 'accept-language': '*', 'sec-fetch-mode': 'cors' }, 200],
  ['allowed.test', { 'user-agent': 'Mozilla/5.0' }, 200],
  ['localhost', { 'user-agent': 'Mozilla/5.0' }, 200],
])(
  'An unsecured broker answers probes under Host %s with %j, and /metrics with %i',
  async (host, headers, status) => {
    const flags = flagsOf({ listeners: 'any://127.0.0.1:0', 'websocket.hosts': 'allowed.test' })
    const broker = await startBroker({ flags, ephemeral: true, logLevel: 'silent' })
    onTestFinished(() => broker.close())
    for (const path of ['/metrics', '/readyz', '/healthz']) {
      const response = await new Promise((resolve) =>
        get(
          `http://127.0.0.1:${broker.listeners[0].port}${path}`,
          { headers: { host, ...headers } },
          resolve,
        ),
      )
      expect(response.resume().statusCode, path).toBe(path === '/metrics' ? status : 200)
    }
  },
)

it.each([
  ['user_a="a" /* user_c="c"; */;', { a: 'a' }],
  ['user_a="a"; // rotated', { a: 'a' }],
  ['user_a="a"\n//user_b="b" user_c="c"\n;', { a: 'a' }],
  ['user_a="a"\n/user_b="b" user_c="c"\n;', { a: 'a' }],
  ['user_a=a// user_c=c\n;', { a: 'a' }],
  ['user_a="a//b/*c*/" user_b=x/y;', { a: 'a//b/*c*/', b: 'x/y' }],
  [String.raw`user_a="\t\101\\\"\q";`, { a: '\tA\\"q' }],
  ['user_a="a" //user_b="b" user_c="c";', undefined],
  ['user_a="a" /* user_c="c";', undefined],
  ['user_a=; user_c="c";', undefined],
])('JAAS options %j define %j', (options, expected) => {
  const users = parseJaasUsers(`/* users */ PlainLoginModule required ${options}`)
  expect(users && Object.fromEntries(users)).toEqual(expected)
})

it('sasl.bootstrap.users skips comments, and keeps slashes and backslashes as they were read before', () => {
  expect(Object.fromEntries(parseUserList(String.raw`a=//x b="\n" //c="c" d="d"`))).toEqual({
    a: '//x',
    b: 'n',
  })
})

it.each([
  `sasl.token.secrets=${SECRET},\n  hunter2`,
  `cluster.secret=${SECRET}\nhunter2==`,
  `node.id=1\nhunter2${'b'.repeat(30)}==`,
  'sasl.oauthbearer.jwks.endpoint.url=https://user:hunter2@keys.example/jwks',
  'sasl.oauthbearer.jwks.endpoint.url=https://user:a/hunter2@b@keys.example/jwks',
])('The error for %j names the line, but not the secret', (text) => {
  expect(() => loadBrokerConfig({ file: { path: 'broker.properties', text } })).toThrow(
    /^(?![^]*hunter2)[^]*broker\.properties:\d/,
  )
})
