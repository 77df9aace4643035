/** PLAIN, SCRAM and user management on a real broker. */
import { connect } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { expect, it } from 'vitest'
import { encodeRequest } from '../../../src/protocol/frame.ts'
import { createToken } from '../../../src/index.ts'
import { bearer, clientOf, credentials, PASSWORD_MECHANISMS, saslBroker, SECRET } from './support.ts'

const DENIED = { code: 'SASL_AUTHENTICATION_FAILED', retriable: false }

it.each(PASSWORD_MECHANISMS)(
  '%s works over TCP and WebSocket, and lifts the size limit',
  async (mechanism) => {
    const { broker, admin } = await saslBroker()
    await admin.createTopics([{ name: 't', partitions: 1 }])
    await admin.setUser('zoë,=2C', { password: 'pä ss,=' })
    for (const [offset, scheme] of ['tcp', 'ws'].entries()) {
      const client = clientOf(`${scheme}://${broker.bootstrap}`, credentials(mechanism, 'zoë,=2C', 'pä ss,='))
      expect(await client.producer().send({ topic: 't', value: 'x'.repeat(200_000) })).toMatchObject({
        offset,
      })
    }
  },
)

it.each(PASSWORD_MECHANISMS)(
  '%s reports a wrong password and an unknown user alike, without retrying',
  async (mechanism) => {
    const { broker } = await saslBroker()
    for (const user of ['admin', 'unknown']) {
      const client = clientOf(broker.bootstrap, credentials(mechanism, user, 'wrong'))
      await expect(client.connect()).rejects.toMatchObject({
        ...DENIED,
        message: `Cannot authenticate to ${broker.bootstrap} with ${mechanism}: invalid user name or password (SASL_AUTHENTICATION_FAILED)`,
      })
      expect(client.stats().connections.failed).toBe(1)
    }
  },
)

it('names the cause when client and listener disagree about SASL', async () => {
  const { broker, login } = await saslBroker({ 'listener.name.any.sasl.enabled.mechanisms': 'SCRAM-SHA-512' })
  await expect(login(undefined, { bootstrapTimeoutMs: 0 })).rejects.toThrow('requires SASL (SCRAM-SHA-512)')
  await expect(login(credentials('PLAIN'))).rejects.toThrow('the listener offers SCRAM-SHA-512')
  await expect(clientOf(broker.url, credentials('PLAIN')).connect()).rejects.toThrow('does not use SASL')
})

it('lets a stored credential replace the bootstrap password for every mechanism', async () => {
  const { login, admin } = await saslBroker()
  for (const mechanism of PASSWORD_MECHANISMS) await login(credentials(mechanism))
  await admin.setUser('admin', { password: 'new', mechanism: 'SCRAM-SHA-512', iterations: 5000 })
  for (const mechanism of PASSWORD_MECHANISMS)
    await expect(login(credentials(mechanism))).rejects.toMatchObject(DENIED)
  await login(credentials('PLAIN', 'admin', 'new'))
  expect(await admin.listUsers()).toEqual([
    { name: 'admin', credentials: [{ mechanism: 'SCRAM-SHA-512', iterations: 5000 }] },
  ])
  await admin.deleteUser('admin')
  await expect(login(credentials('SCRAM-SHA-512', 'admin', 'new'))).rejects.toMatchObject(DENIED)
  await expect(admin.deleteUser('admin')).rejects.toMatchObject({ code: 'RESOURCE_NOT_FOUND' })
})

it('admits only the JAAS users to a PLAIN-only listener that has some', async () => {
  const { login, admin } = await saslBroker({
    'sasl.enabled.mechanisms': 'PLAIN',
    'listener.name.any.plain.sasl.jaas.config': String.raw`org.apache.kafka.common.security.plain.PlainLoginModule required username="x" user_carol="a \"b\";";`,
  })
  await admin.setUser('dave', { password: 'dave-password' })
  await login(credentials('PLAIN', 'carol', 'a "b";'))
  for (const user of ['carol', 'dave'])
    await expect(login(credentials('PLAIN', user))).rejects.toMatchObject(DENIED)
})

it.each([
  [{ 'sasl.bootstrap.users': 'admin:hunter2' }, 'name="password"'],
  [{ 'listener.name.any.plain.sasl.jaas.config': 'user_a="hunter2"' }, 'one JAAS entry'],
  [{ 'sasl.token.secrets': 'hunter2' }, 'at least 32'],
  [{ 'sasl.token.secrets': '' }, 'OAUTHBEARER requires'],
  [{ 'sasl.oauthbearer.jwks.endpoint.url': 'file:///keys.json' }, 'expected.issuer'],
  [{ 'sasl.enabled.mechanisms': 'GSSAPI' }, 'no supported mechanism'],
])('does not start with %j', async (settings, cause) => {
  const { message } = await saslBroker(settings).catch((error) => error)
  expect(message).toContain(cause)
  expect(message).not.toContain('hunter2')
})

it.each([
  { sasl: 'admin:hunter2' },
  { sasl: credentials('GSSAPI') },
  { sasl: credentials('PLAIN', 'admin', 'hunter2\0') },
  { sasl: bearer('Bearer hunter2') },
  { tls: 'hunter2' },
  { tls: { key: 'hunter2' } },
  { tls: { verifyHostname: 0 } },
  { tls: { checkServerIdentity: 'hunter2' } },
])('rejects the client options %j without quoting them', (options) => {
  expect(() => clientOf('in-process://unused', undefined, options)).toThrow(
    /^Cannot use (sasl|tls)(?!.*hunter2)/,
  )
})

it("accepts kafkajs's spelling of the mechanisms", async () => {
  const { login } = await saslBroker()
  const token = await createToken({ secret: SECRET, user: 'page', topics: ['t'] })
  const logins = ['plain', 'scram-sha-256', 'scram-sha-512'].map((name) => credentials(name))
  for (const sasl of [...logins, { mechanism: 'oauthbearer', token }])
    await expect(login(sasl)).resolves.toBeUndefined()
})

it('confirms a bare PLAIN message with an empty frame', async () => {
  const { broker } = await saslBroker()
  const [host, port] = broker.bootstrap.split(':')
  const socket = connect(Number(port), host)
  const handshake = Buffer.concat(encodeRequest('SaslHandshake', 0, 1, null, { mechanism: 'PLAIN' }))
  // The second handshake is illegal, and makes the broker close the connection.
  for (const frame of [handshake, Buffer.from('\0bob\0bob-password'), handshake])
    socket.write(Buffer.concat([Buffer.of(0, 0, 0, frame.length), frame]))
  const received = await buffer(socket)
  expect(received.readInt32BE(4 + received.readInt32BE(0))).toBe(0)
})

it('authenticates HTTP requests', async () => {
  const { broker } = await saslBroker()
  const token = await createToken({ secret: SECRET, user: 'page', topics: ['t'] })
  for (const [authorization, status] of [
    [`Basic ${btoa('bob:bob-password')}`, 200],
    [`Basic ${btoa('bob:wrong')}`, 401],
    [`Basic ${btoa('unknown:')}`, 401],
    ['Basic !', 401],
    ['Bearer a.b.c', 401],
    [`Bearer ${token}`, 403],
  ]) {
    const response = await fetch(`http://${broker.bootstrap}/metrics`, {
      method: 'HEAD',
      headers: { authorization },
    })
    expect(response.status, authorization).toBe(status)
  }
})
