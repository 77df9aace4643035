/** The authentication state machine and the client's use of it, in virtual time. */
import { afterEach, describe, expect, it, vi } from 'vitest'
import { Authenticator } from '../../../../src/broker/authentication/authenticator.ts'
import { clientApiList } from '../../../../src/protocol/apis.ts'
import { errorByCode } from '../../../../src/protocol/errors.ts'
import { scramClient } from '../../../../src/security/sasl/client-mechanisms.ts'
import { toBytes, toText } from '../../../../src/security/sasl/mechanism.ts'
import { bearer, credentials, SASL_SETTINGS } from '../../../broker/authentication/support.ts'
import { formatSaid, SimCluster } from '../../support/sim-cluster.ts'

const METADATA = { topics: [] }
const SESSION = { 'connections.max.reauth.ms': '4000' }

afterEach(() => vi.restoreAllMocks())

async function start(settings = {}, options = {}) {
  const cluster = await SimCluster.start({
    brokers: 1,
    settings: {
      ...SASL_SETTINGS,
      'default.replication.factor': '1',
      'min.insync.replicas': '1',
      'offsets.topic.num.partitions': '1',
      ...settings,
    },
    ...options,
  })
  const root = cluster.client('root', { sasl: credentials('PLAIN') })
  await cluster.run(root.admin().createTopics([{ name: 't', partitions: 1 }]))
  const connect = async (host = 1) => {
    const raw = await cluster.rawClient(cluster.host(host))
    const call = (api, version, body) => cluster.run(raw.call(api, version, body))
    const outcome = (api, version, body) =>
      cluster.run(
        raw.call(api, version, body).then(
          ({ errorCode }) => errorByCode(errorCode).name,
          () => 'closed',
        ),
      )
    const handshake = (mechanism = 'PLAIN', version = 1) => outcome('SaslHandshake', version, { mechanism })
    const send = (text) => outcome('SaslAuthenticate', 2, { authBytes: toBytes(text) })
    const login = (user) => handshake().then(() => send(`\0${user}\0${user}-password`))
    return { raw, call, outcome, handshake, send, login, metadata: () => outcome('Metadata', 12, METADATA) }
  }
  return { cluster, connect, root, admin: root.admin() }
}

/** `jose` cannot run in virtual time, so a token here is its own expiry time. */
function fakeTokens(cluster) {
  vi.spyOn(Authenticator.prototype, 'verifyToken').mockImplementation(async (token) => ({
    principal: { name: 'page', scope: { topics: ['t'], groups: [], operations: ['READ'] } },
    expiresAtMs: Number(token),
  }))
  return (lifetimeMs) => String(cluster.host(1).node.env.clock.wallTimeMs() + lifetimeMs)
}

describe('a SASL listener', () => {
  it('A1: serves no request before, during or after a failed login (X6)', async () => {
    const { cluster, connect } = await start()
    expect(await (await connect()).metadata()).toBe('closed')
    for (const { key, name } of clientApiList.filter(({ name }) => name !== 'ApiVersions')) {
      const { raw } = await connect()
      raw.send(Uint8Array.of(key >> 8, key, 0, 0))
      await cluster.run(raw.closed, 1000)
      expect(cluster.said.at(-1).fields.reason, name).toContain(`API key ${key} before authentication`)
    }
    const during = await connect()
    await during.handshake()
    expect(await during.metadata()).toBe('closed')

    const { raw, handshake } = await connect()
    await handshake()
    raw.tell('SaslAuthenticate', 2, { authBytes: toBytes('\0admin\0wrong') })
    raw.tell('SaslAuthenticate', 2, { authBytes: toBytes('\0admin\0admin-password') })
    raw.tell('Metadata', 12, METADATA)
    await cluster.run(raw.closed, 1000)
    expect(raw.unreadCount).toBe(1)
  })

  it('A1: ends a session that is not renewed', async () => {
    const { cluster, connect } = await start(SESSION)
    const { login, metadata } = await connect()
    await login('admin')
    await cluster.pass(5000)
    await login('admin')
    await cluster.pass(3900)
    expect(await metadata()).toBe('NONE')
    await cluster.pass(100)
    expect(await metadata()).toBe('closed')
  })

  it('A1: closes a connection when its scoped token expires', async () => {
    const { cluster, connect } = await start()
    const { raw, handshake, send } = await connect()
    await handshake('OAUTHBEARER')
    await send(`n,,\x01auth=Bearer ${fakeTokens(cluster)(20_000)}\x01\x01`)
    await cluster.pass(19_900)
    expect(raw.isClosed).toBe(false)
    await cluster.pass(200)
    expect(raw.isClosed).toBe(true)
  })

  it('A2: rejects another user, mechanism or authorization ID, and a second handshake (X6)', async () => {
    const { connect } = await start()
    for (const [first, second, error] of [
      [(c) => c.login('bob'), (c) => c.login('admin'), 'SASL_AUTHENTICATION_FAILED'],
      [(c) => c.login('bob'), (c) => c.handshake('SCRAM-SHA-256'), 'ILLEGAL_SASL_STATE'],
      [(c) => c.login('bob'), (c) => c.handshake('PLAIN', 0), 'ILLEGAL_SASL_STATE'],
      [(c) => c.handshake(), (c) => c.handshake(), 'ILLEGAL_SASL_STATE'],
      [(c) => c.handshake(), (c) => c.send('admin\0bob\0bob-password'), 'SASL_AUTHENTICATION_FAILED'],
      [
        (c) => c.handshake('SCRAM-SHA-256'),
        (c) => c.send('n,a=admin,n=bob,r=x'),
        'SASL_AUTHENTICATION_FAILED',
      ],
    ]) {
      const connection = await connect()
      expect([await first(connection), await second(connection), await connection.metadata()]).toEqual([
        'NONE',
        error,
        'closed',
      ])
    }
  })

  it('A3: bounds the time, size and number of requests before a login', async () => {
    const { cluster, connect } = await start()
    const slow = await connect()
    await slow.handshake()
    const large = await connect()
    expect(
      await large.outcome('ApiVersions', 3, {
        clientSoftwareName: 'x'.repeat(20_000),
        clientSoftwareVersion: 'x'.repeat(20_000),
      }),
    ).toBe('closed')
    const chatty = await connect()
    for (const expected of ['NONE', 'NONE', 'NONE', 'NONE', 'closed'])
      expect(await chatty.outcome('ApiVersions', 0, {})).toBe(expected)
    expect(slow.raw.isClosed).toBe(false)
    await cluster.pass(10_000)
    expect(slow.raw.isClosed).toBe(true)
  })

  it('accepts bare messages after SaslHandshake v0', async () => {
    const { cluster, connect } = await start()
    const { cryptography } = cluster.simulation.env('raw')
    const mechanism = scramClient(cryptography, 'SHA-256', credentials('SCRAM-SHA-256'), 'nonce')
    const { raw, handshake, metadata } = await connect()
    await handshake('SCRAM-SHA-256', 0)
    await cluster.run(
      mechanism((message) => {
        raw.send(message)
        return raw.receive()
      }),
    )
    expect(await metadata()).toBe('NONE')
  })

  it('X7: treats an unknown user like a known one, on every broker, and logs no password', async () => {
    const { cluster, connect, admin } = await start({}, { brokers: 2 })
    await cluster.run(admin.setUser('known', { password: 'known-password', mechanism: 'SCRAM-SHA-256' }))
    const nonces = new Set()
    for (const user of ['known', 'unknown']) {
      const salts = new Set()
      for (const host of [1, 2]) {
        const { handshake, call } = await connect(host)
        await handshake('SCRAM-SHA-256')
        const { authBytes } = await call('SaslAuthenticate', 2, { authBytes: toBytes(`n,,n=${user},r=x`) })
        const [, nonce, salt] = /^r=(.+),s=(.+),i=4096$/.exec(toText(authBytes))
        nonces.add(nonce)
        salts.add(atob(salt))
      }
      expect([...salts]).toEqual([expect.stringMatching(/^[a-z0-9]{25}$/)])
      const { handshake, send } = await connect()
      await handshake()
      const hashes = vi.spyOn(cluster.host(1).node.env.cryptography, 'pbkdf2').mockClear()
      const startMs = cluster.simulation.nowMs
      await send(`\0${user}\0wrong-password`)
      expect(cluster.simulation.nowMs - startMs).toBeCloseTo(100, -1)
      expect(hashes).toHaveBeenCalledOnce()
    }
    expect(nonces.size).toBe(4)
    const failures = cluster.said.filter(({ fields }) => fields.event === 'audit.login_failed')
    expect(failures.map(({ fields }) => fields.principal)).toEqual(['User:known', 'User:unknown'])
    expect(cluster.said.map(formatSaid).join()).not.toContain('-password')
  })
})

describe('the client', () => {
  /** Writes 200 records in 20 s while a group member reads them, and checks that each arrives once and in order. */
  async function stream(cluster, client, fault = async () => {}) {
    const values = Array.from({ length: 200 }, (_, index) => String(index))
    const producer = client.producer()
    const read = []
    const reading = (async () => {
      for await (const { value } of client.consumer({ group: 'g', topics: ['t'], from: 'beginning' }))
        if (read.push(toText(value)) === values.length) break
    })()
    const sends = []
    for (const [index, value] of values.entries()) {
      sends.push(producer.send({ topic: 't', value }))
      await fault(index)
      await cluster.pass(100)
    }
    await cluster.run(Promise.all([reading, ...sends]))
    expect(read).toEqual(values)
  }

  it('A1: re-authenticates under load without a disconnect', async () => {
    const { cluster } = await start(SESSION)
    const client = cluster.client('app', { sasl: credentials('SCRAM-SHA-256', 'bob') })
    cluster.simulation.network.delay('app', 'b1', [20, 60])
    await stream(cluster, client)
    const events = cluster.said
      .map(({ fields }) => fields)
      .filter(({ principal }) => principal === 'User:bob')
    expect(events.filter(({ event }) => event !== 'audit.login')).toEqual([])
    expect(events.filter(({ isReauthentication }) => isReauthentication).length).toBeGreaterThan(10)
  })

  it.each([1, 2])('loses nothing when resets and power cuts interrupt logins (seed %i)', async (seed) => {
    const { cluster, admin } = await start(
      { ...SESSION, 'default.replication.factor': '3', 'min.insync.replicas': '2' },
      { brokers: 3, seed },
    )
    await cluster.run(admin.setUser('app', { password: 'app-password', mechanism: 'SCRAM-SHA-256' }))
    const random = cluster.simulation.stream('faults')
    const client = cluster.client('app', { sasl: credentials('SCRAM-SHA-256', 'app') })
    for (const { name } of cluster.hosts) cluster.simulation.network.delay('app', name, [5, 60])
    await stream(cluster, client, async (index) => {
      if (index % 70 === 69) await cluster.restart(cluster.leader('t'), 'power cut')
      if (random.chance(0.1)) cluster.simulation.network.reset('app', random.pick(cluster.hosts).name)
    })
  })

  it('renews a token on the same connection, although the token function fails once', async () => {
    const { cluster } = await start()
    const mint = fakeTokens(cluster)
    let count = 0
    const token = () => (++count === 2 ? Promise.reject(new Error('offline')) : mint(20_000))
    const client = cluster.client('page', { sasl: bearer(token) })
    await cluster.run(client.connect())
    await cluster.pass(50_000)
    expect(count).toBe(5)
    expect(client.stats().connections).toMatchObject({ open: 1, opened: 1 })
  })

  it('fails every loop after its password has changed, and recovers when it is restored', async () => {
    const { cluster, admin } = await start(SESSION)
    const client = cluster.client('app', { sasl: credentials('PLAIN', 'bob') })
    const producer = client.producer()
    const send = () => producer.send({ topic: 't', value: 'v' })
    const codeOf = (promise) => promise.catch((error) => error.code)
    await cluster.run(send())
    const loops = [{ topics: ['t'] }, { topics: ['t'], group: 'g' }, { topics: [/none/] }].map((options) =>
      codeOf(drain(client.consumer(options))),
    )
    await cluster.pass(1000)
    await cluster.run(admin.setUser('bob', { password: 'other', mechanism: 'SCRAM-SHA-256' }))
    await cluster.pass(5000)
    const calls = [
      send(),
      client.producer().send({ topic: 't', value: 'v' }),
      client.admin().listTopics(),
      client.admin().deleteTopics(['t']),
    ].map(codeOf)
    expect(await cluster.run(Promise.all([...loops, ...calls]), 30_000)).toEqual(
      Array(7).fill('SASL_AUTHENTICATION_FAILED'),
    )
    await cluster.pass(40_000)
    const { failed } = client.stats().connections
    await cluster.pass(30_000)
    expect(client.stats().connections.failed).toBe(failed)
    await cluster.run(admin.setUser('bob', { password: 'bob-password' }))
    expect(await cluster.run(send())).toMatchObject({ offset: 1 })
  })

  it.each(['a request', 'a metadata refresh'])(
    'fails promptly when %s finds that its ACL was deleted',
    async (trigger) => {
      const { cluster, admin } = await start({
        'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
        'super.users': 'User:admin',
      })
      const acl = { principal: 'User:bob', operation: 'ALL', resourceType: 'TOPIC', resourceName: 't' }
      await cluster.run(admin.createAcls([acl, { ...acl, resourceType: 'GROUP', resourceName: 'g' }]))
      const client = cluster.client('app', { sasl: credentials('PLAIN', 'bob') })
      const producer = client.producer()
      const send = () => producer.send({ topic: 't', value: 'v' })
      await cluster.run(send())
      const loops = [{}, { group: 'g' }].map((options) =>
        drain(client.consumer({ topics: ['t'], ...options })).catch(({ code }) => code),
      )
      await cluster.pass(1000)
      await cluster.run(admin.deleteAcls([acl]))
      if (trigger !== 'a request')
        await cluster.run(
          client
            .producer()
            .send({ topic: 'other', value: 'v' })
            .catch(() => null),
        )
      const codes = await cluster.run(Promise.all([...loops, send().catch(({ code }) => code)]), 3000)
      expect(codes).toEqual(Array(3).fill('TOPIC_AUTHORIZATION_FAILED'))
    },
  )
})

async function drain(consumer) {
  for await (const record of consumer) void record
}
