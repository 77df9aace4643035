/** A password and a client certificate that come from functions, on real brokers. */
import { writeFileSync } from 'node:fs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { flagsOf } from '../../../src/broker/config/broker-config.ts'
import { createAuthority, issueCertificate } from '../../../src/env/node/tls/local-ca.ts'
import { Client, startBroker } from '../../../src/index.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { clientOf, credentials, PASSWORD_MECHANISMS, saslBroker } from './support.ts'

const directory = temporaryDirectory('rotation')
const authority = await createAuthority()
const ca = authority.cert
const alice = await issueCertificate(authority, 'CN=alice')
const bob = await issueCertificate(authority, 'CN=bob')

/** A consumer opens a connection of its own. */
async function readFirst(client) {
  for await (const { value } of client.consumer({ topics: ['t'], from: 'beginning' })) return String(value)
}

async function writeFirst(client) {
  await client.admin().createTopics([{ name: 't', partitions: 1 }])
  await client.producer().send({ topic: 't', value: 'first' })
}

async function tlsBroker() {
  const own = await issueCertificate(authority, 'CN=broker', { hosts: ['127.0.0.1'] })
  writeFileSync(`${directory}/keystore`, own.key + own.cert)
  writeFileSync(`${directory}/ca`, ca)
  const broker = await startBroker({
    flags: flagsOf({
      listeners: 'SSL://127.0.0.1:0',
      'ssl.keystore.location': `${directory}/keystore`,
      'ssl.truststore.location': `${directory}/ca`,
      'ssl.client.auth': 'required',
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:CN=alice',
    }),
    ephemeral: true,
    logTo: () => undefined,
  })
  onTestFinished(() => broker.close({ handsOver: false }))
  return `127.0.0.1:${broker.listeners[0]!.port}`
}

it.each(PASSWORD_MECHANISMS)('opens new connections with the current %s password', async (mechanism) => {
  const { broker, admin, login } = await saslBroker()
  let password = 'old'
  await admin.setUser('carol', { password })
  const getSasl = async () => credentials(mechanism, 'carol', password)
  const client = clientOf(broker.bootstrap, undefined, { getSasl })
  await writeFirst(client)
  await admin.setUser('carol', { password: (password = 'new') })
  await expect(login(credentials(mechanism, 'carol', 'old'))).rejects.toThrow('Cannot authenticate')
  expect(await readFirst(client)).toBe('first')
})

it('renews a session with the current password, on the same connection', async () => {
  const { broker, admin } = await saslBroker({ 'connections.max.reauth.ms': 2000 })
  let password = 'old'
  await admin.setUser('carol', { password })
  const getSasl = vi.fn(() => credentials('PLAIN', 'carol', password))
  const client = clientOf(broker.bootstrap, undefined, { getSasl })
  await client.admin().listTopics()
  await admin.setUser('carol', { password: (password = 'new') })
  const { opened } = client.stats().connections
  await vi.waitFor(() => expect(getSasl.mock.calls.length).toBeGreaterThanOrEqual(3 * opened), 10_000)
  await client.admin().listTopics()
  expect(client.stats().connections.opened).toBe(opened)
})

it('calls getSasl again after it threw, hung or returned something invalid, and never quotes its result', async () => {
  const { broker } = await saslBroker()
  const getSasl = vi
    .fn(() => credentials('PLAIN'))
    .mockRejectedValueOnce(new Error('the vault is sealed'))
    .mockReturnValueOnce(new Promise(() => undefined))
    .mockReturnValueOnce('hunter2')
    .mockReturnValueOnce(credentials('PLAIN', '', 'hunter2'))
  const client = clientOf(broker.bootstrap, undefined, {
    getSasl,
    connectTimeoutMs: 1000,
    bootstrapTimeoutMs: 20_000,
  })
  const messages = []
  client.on('connectError', ({ error }) => messages.push(error.message))
  await client.connect()
  expect(messages).toEqual(
    ['the vault is sealed', 'no result in 1000 ms', 'expected an object', 'expected a username'].map(
      (cause) => expect.stringContaining(`getSasl failed: ${cause}`),
    ),
  )
  expect(messages.join()).not.toContain('hunter2')
})

it('gives up on an error that is not retriable', async () => {
  const { broker, login } = await saslBroker()
  const get = () => Promise.reject(Object.assign(new Error('revoked'), { retriable: false }))
  await expect(login(undefined, { getSasl: get })).rejects.toMatchObject({
    code: 'SASL_AUTHENTICATION_FAILED',
  })
  await expect(
    clientOf(broker.bootstrap, undefined, { getCertificate: get }).connect(),
  ).rejects.toMatchObject({
    code: 'CLIENT_CANNOT_CONNECT',
    retriable: false,
    message: expect.stringContaining('getCertificate failed: revoked'),
  })
})

it('opens new connections with the current certificate', async () => {
  let current = alice
  const client = clientOf(await tlsBroker(), undefined, { tls: { ca }, getCertificate: async () => current })
  await writeFirst(client)
  expect(await readFirst(client)).toBe('first')
  current = bob
  await expect(readFirst(client)).rejects.toMatchObject({ code: 'TOPIC_AUTHORIZATION_FAILED' })
})

it('calls getCertificate again after it returned nothing, or half of a rotation', async () => {
  const getCertificate = vi
    .fn(() => alice)
    .mockReturnValueOnce(undefined)
    .mockReturnValueOnce({ cert: alice.cert, key: bob.key })
  await clientOf(await tlsBroker(), undefined, { tls: { ca }, getCertificate }).connect()
  expect(getCertificate.mock.calls.length).toBeGreaterThanOrEqual(3)
})

it.each([
  { getSasl: 'hunter2' },
  { getSasl: () => credentials('PLAIN'), sasl: credentials('PLAIN') },
  { getCertificate: {} },
  { getCertificate: () => alice, tls: false },
  { getCertificate: () => alice, tls: { cert: 'cert', key: 'key' } },
])('rejects the options %j', (options) => {
  expect(() => new Client({ bootstrap: '127.0.0.1:9092', ...options })).toThrow(
    /^Cannot use get(Sasl|Certificate): expected/,
  )
})
