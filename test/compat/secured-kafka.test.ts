/** The same expectations for Kafka and Millrace: our client over SASL_SSL, and the error codes of the SASL and SCRAM APIs. */
import { UnsecuredJWT } from 'jose'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { flagsOf } from '../../src/broker/config/broker-config.ts'
import { nodeEnv } from '../../src/env/node/index.ts'
import { createToken, startBroker } from '../../src/index.ts'
import { errorByCode } from '../../src/protocol/errors.ts'
import {
  bearer,
  clientOf,
  credentials,
  PASSWORD_MECHANISMS,
  SASL_SETTINGS,
  SECRET,
} from '../broker/authentication/support.ts'
import { reservePorts } from '../support/free-ports.ts'
import { RawClient } from '../support/raw-client.ts'
import { secureSetup } from '../support/secure-setup.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { kafkaMissing, startKafka } from './kafka/kafka.ts'

const MODULES = 'org.apache.kafka.common.security'
const nameOf = ({ errorCode }) => errorByCode(errorCode).name

describe.skipIf(kafkaMissing !== null).each(['Kafka', 'Millrace'])('%s with SASL_SSL', (system) => {
  let secured, open, tls, stop

  beforeAll(async () => {
    const { ca, keystoreFile } = await secureSetup(temporaryDirectory('secured'))
    const addresses = (await reservePorts(3)).map((port) => `127.0.0.1:${port}`)
    secured = addresses[0]
    open = addresses[1]
    tls = { ca }
    const settings = {
      listeners: `SASL_SSL://${secured},PLAINTEXT://${open}`,
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.location': keystoreFile,
      'sasl.enabled.mechanisms': SASL_SETTINGS['sasl.enabled.mechanisms'],
      'connections.max.reauth.ms': '5000',
      'listener.name.sasl_ssl.plain.sasl.jaas.config': `${MODULES}.plain.PlainLoginModule required user_admin="admin-password" user_bob="bob-password";`,
      'listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config': `${MODULES}.scram.ScramLoginModule required;`,
      'listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config': `${MODULES}.scram.ScramLoginModule required;`,
      'listener.name.sasl_ssl.oauthbearer.sasl.jaas.config': `${MODULES}.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";`,
    }
    if (system === 'Kafka') {
      const kafka = await startKafka({
        settings: {
          ...settings,
          listeners: `${settings.listeners},CONTROLLER://${addresses[2]}`,
          'controller.quorum.voters': `1@${addresses[2]}`,
          'listener.security.protocol.map': 'SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT',
        },
      })
      stop = () => kafka.stop()
    } else {
      const broker = await startBroker({
        logLevel: 'error',
        ephemeral: true,
        flags: flagsOf({ 'authorizer.class.name': '', ...settings, 'sasl.token.secrets': SECRET }),
      })
      stop = () => broker.close()
    }
  }, 180_000)
  afterAll(() => stop?.())

  const login = (sasl) => clientOf(secured, sasl, { tls }).connect()
  const token = () =>
    system === 'Kafka'
      ? new UnsecuredJWT({ sub: 'app' }).setExpirationTime('10m').encode()
      : createToken({ secret: SECRET, user: 'app', topics: [{ prefix: '' }], operations: ['READ', 'WRITE'] })

  async function connect(address) {
    const options = {
      timeoutMs: 30_000,
      messageBytesMax: 2 ** 20,
      sendHighWaterBytes: 2 ** 20,
      tls: address === secured ? tls : undefined,
    }
    const raw = new RawClient(await nodeEnv().network.connect(`tcp://${address}`, options))
    onTestFinished(() => raw.close())
    return raw
  }

  it('serves our client with every mechanism for longer than a session', async () => {
    const admin = clientOf(open).admin()
    await admin.setUser('admin', { password: 'admin-password' })
    await vi.waitFor(() => login(credentials('SCRAM-SHA-512')), 30_000)
    expect(await admin.listUsers()).toMatchObject([{ name: 'admin', credentials: { length: 2 } }])
    await Promise.all(
      [...PASSWORD_MECHANISMS.map((name) => credentials(name)), bearer(token)].map(async (sasl) => {
        const topic = sasl.mechanism
        await admin.createTopics([{ name: topic, partitions: 1 }])
        const logger = { debug() {}, info() {}, warn: vi.fn(), error() {} }
        const client = clientOf(secured, sasl, { tls, logger })
        const producer = client.producer()
        let expected = 0
        await producer.send({ topic, value: 'v' })
        for await (const { offset } of client.consumer({ topics: [topic], from: 'beginning' })) {
          expect(offset).toBe(expected++)
          if (offset === 30) break
          await new Promise((resolve) => setTimeout(resolve, 200))
          await producer.send({ topic, value: 'v' })
        }
        expect(logger.warn.mock.calls.map(([, { event }]) => event)).not.toContain(
          'client.reauthentication_failed',
        )
      }),
    )
  })

  it('rejects wrong and missing credentials', async () => {
    for (const sasl of [
      ...PASSWORD_MECHANISMS.map((name) => credentials(name, 'admin', 'wrong')),
      bearer('a.b.c'),
      undefined,
    ])
      await expect
        .soft(login(sasl), sasl?.mechanism)
        .rejects.toMatchObject({ code: 'SASL_AUTHENTICATION_FAILED' })
    await expect(clientOf(open, credentials('PLAIN')).connect()).rejects.toThrow('does not use SASL')
  })

  // A step in upper case is a handshake; any other is the PLAIN message of that user.
  it.each([
    ['NTLM', 'UNSUPPORTED_SASL_MECHANISM'],
    ['admin', 'closed'],
    ['PLAIN PLAIN', 'ILLEGAL_SASL_STATE'],
    ['PLAIN admin admin', 'ILLEGAL_SASL_STATE'],
    ['PLAIN admin PLAIN admin', 'NONE'],
    ['PLAIN admin PLAIN bob', 'SASL_AUTHENTICATION_FAILED'],
  ])('responds to %s with %s', async (steps, expected) => {
    const raw = await connect(secured)
    await raw.call('ApiVersions', 0, {})
    let outcome
    for (const step of steps.split(' ')) {
      const response = /^[A-Z]/.test(step)
        ? raw.call('SaslHandshake', 1, { mechanism: step })
        : raw.call('SaslAuthenticate', 2, { authBytes: Buffer.from(`\0${step}\0${step}-password`) })
      outcome = await response.then(nameOf, () => 'closed')
    }
    expect(outcome).toBe(expected)
  })

  it('validates SCRAM credentials (X7)', async () => {
    const raw = await connect(open)
    const byUser = ({ results }) => Object.fromEntries(results.map((result) => [result.user, nameOf(result)]))
    const user = (name, fields = {}) => ({
      name,
      mechanism: 1,
      iterations: 4096,
      salt: Buffer.from('salt'),
      saltedPassword: Buffer.alloc(32, 1),
      ...fields,
    })
    const altered = await raw.call('AlterUserScramCredentials', 0, {
      deletions: [{ name: 'missing', mechanism: 1 }],
      upsertions: [
        user('valid'),
        user(''),
        user('few', { iterations: 1 }),
        user('many', { iterations: 16_385 }),
        user('unknown', { mechanism: 3 }),
        user('twice'),
        user('twice', { mechanism: 2 }),
      ],
    })
    expect(byUser(altered)).toEqual({
      valid: 'NONE',
      missing: 'RESOURCE_NOT_FOUND',
      '': 'UNACCEPTABLE_CREDENTIAL',
      few: 'UNACCEPTABLE_CREDENTIAL',
      many: 'UNACCEPTABLE_CREDENTIAL',
      unknown: 'UNSUPPORTED_SASL_MECHANISM',
      twice: 'DUPLICATE_RESOURCE',
    })
    const described = await raw.call('DescribeUserScramCredentials', 0, {
      users: ['few', 'valid', 'valid'].map((name) => ({ name })),
    })
    expect(byUser(described)).toEqual({ few: 'RESOURCE_NOT_FOUND', valid: 'DUPLICATE_RESOURCE' })
  })
})
