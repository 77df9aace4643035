/** A start that would be open only because a setting is missing is refused, and starts with the lines that the error gives. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { STANDARD_AUTHORIZER } from '../../../src/broker/config/authorization-settings.ts'
import { flagsOf } from '../../../src/broker/config/broker-config.ts'
import { loadBrokerConfig, startBroker } from '../../../src/index.ts'
import { runCommand } from '../../support/run-command.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const MAP = 'listener.security.protocol.map'
const AUTHORIZER = 'authorizer.class.name'
const SASL = { listeners: 'SASL_PLAINTEXT://127.0.0.1:0' }
const TLS = { listeners: 'SSL://127.0.0.1:0', 'ssl.keystore.location': 'k', 'ssl.truststore.location': 't' }
const CONTROLLER = {
  'controller.listener.names': 'C',
  'controller.quorum.voters': '1@a:9093',
  'node.id': 1,
}

/** Binds nothing. @returns The refusal, or the empty string. */
function refusalOf(settings, variables = {}, kafkaEnvironment = false) {
  const sources = {
    flags: flagsOf(settings),
    environment: new Map(Object.entries(variables)),
    kafkaEnvironment,
  }
  loadBrokerConfig(sources)
  try {
    loadBrokerConfig({ ...sources, checksRefusals: true })
    return ''
  } catch (error) {
    return error.message
  }
}

/** The settings that a refusal offers for starting anyway. */
const offeredIn = (message) => ({
  ...Object.fromEntries(
    Array.from(message.matchAll(/add (listener\S+)=(\S*\w)/g), (match) => match.slice(1)),
  ),
  ...(message.includes(`"${AUTHORIZER}="`) && { [AUTHORIZER]: '' }),
})

it.each([
  ...['0.0.0.0', '0', '[::]', '[0:0::0]', '192.0.2.1', 'broker.example'].map((host) => [
    { listeners: `any://${host}:1` },
    {},
    `${MAP}=any:PLAINTEXT`,
  ]),
  [{ listeners: 'a=kafka://b:1,c=http://b:2,any://127.0.0.1:3' }, {}, `${MAP}=a:PLAINTEXT,c:PLAINTEXT,`],
  [{ listeners: 'a=any://b:1,c=any://b:2', [MAP]: 'a:PLAINTEXT' }, {}, `${MAP}=a:PLAINTEXT,c:PLAINTEXT,`],
  [{ ...SASL, [AUTHORIZER]: '', listeners: `${SASL.listeners},any://b:1` }, {}, 'Cannot listen on any://b:1'],
  [
    { ...CONTROLLER, listeners: 'PLAINTEXT://:1,C://:9093', 'controller.listener.clients.enable': true },
    {},
    'C:PLAINTEXT',
  ],
  [SASL, {}, 'every user would be an administrator'],
  [{ ...SASL, 'super.users': 'User:admin' }, {}, STANDARD_AUTHORIZER],
  [{ ...TLS, 'ssl.client.auth': 'requested', 'super.users': 'User:CN=a' }, {}, 'super.users is set'],
  [{ ...TLS, 'ssl.client.auth': 'required' }, {}, 'listener SSL has logins'],
  [{}, { KAFKA_LISTENERS: 'SASL_SSL://:9092' }, 'only with --kafka-env'],
  [{}, { KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: 'OUT:SSL' }, 'only with --kafka-env'],
  [{}, { KAFKA_AUTHORIZER_CLASS_NAME: STANDARD_AUTHORIZER }, 'only with --kafka-env'],
])('refuses %j %j until it has the line that it gives', (settings, variables, text) => {
  const message = refusalOf(settings, variables)
  expect(message).toContain(text)
  expect(refusalOf({ ...settings, ...offeredIn(message) }, variables)).toBe('')
  if (Object.keys(variables).length === 0) expect(refusalOf(settings, {}, true)).toBe('')
})

it.each([
  ['sasl.bootstrap.users', 'admin="pw"'],
  ['sasl.token.secrets', 's'.repeat(32)],
  ['listener.name.any.plain.sasl.jaas.config', 'a.PlainLoginModule required user_a="pw";'],
  ['sasl.oauthbearer.jwks.endpoint.url', 'https://issuer.example/keys'],
  ['ssl.keystore.location', 'broker.pem'],
])('refuses %s if no listener uses it', (key, value) => {
  expect(refusalOf({ [key]: value })).toContain(`Cannot use ${key}: no listener uses`)
  expect(refusalOf({ [key]: value }, {}, true)).toBe('')
  expect(
    refusalOf({ ...CONTROLLER, 'process.roles': 'controller', listeners: 'C://:9093', [key]: value }),
  ).toBe('')
})

it.each([
  [{ 'ssl.client.auht': 'required' }, {}],
  [{ 'listener.name.SLL.ssl.client.auth': 'required' }, {}],
  [{ 'ssl.clientauth': 'Required' }, {}],
  [{ 'listener.name.sll.ssl.client.auth': 'required', 'ssl.client.auth': 'none' }, {}],
  [{ 'listener.name.ssl.ssl.client.aut': 'required' }, {}],
  [{}, { MILLRACE_LISTENER_NAME_MY_TLS_SSL_CLIENT_AUTH: 'required' }],
  [{}, { KAFKA_SSL_CLIENT_AUTH: 'required' }],
])('refuses the ignored demand for client certificates %j %j', (settings, variables) => {
  const refusal = (more) => refusalOf({ ...TLS, [AUTHORIZER]: '', ...settings, ...more }, variables)
  expect(refusal({})).toContain('listener SSL would admit clients without a certificate')
  expect(refusal({ 'listener.name.ssl.ssl.client.auth': 'none' })).toBe('')
  expect(refusal({ 'ssl.client.auth': 'required' })).toBe('')
  expect(refusal({ [AUTHORIZER]: STANDARD_AUTHORIZER })).toBe('')
})

it.each([
  ['cluster.secret', 'replace-this-by-a-long-random-secret'],
  ['cluster.secret.accepted', 'replace-this-by-a-long-random-secret'],
  ['sasl.bootstrap.users', 'ops="pw" admin="replace-this-password"'],
])('refuses the manual’s placeholder in %s', (key, value) => {
  for (const kafkaEnvironment of [false, true])
    expect(refusalOf({ ...SASL, [AUTHORIZER]: '', [key]: value }, {}, kafkaEnvironment)).toContain(
      'placeholder',
    )
})

it.each([
  [{}, {}],
  ...['localhost', '127.1', '127.0.0.2', '[::1]'].map((host) => [{ listeners: `any://${host}:1` }, {}]),
  [{ ...CONTROLLER, listeners: 'PLAINTEXT://:9092,C://:9093' }, {}],
  [{ ...TLS, listeners: 'SSL://:9092' }, {}],
  [{ 'sasl.enabled.mechanisms': 'PLAIN', 'sasl.bootstrap.users': '', 'ssl.truststore.location': 't' }, {}],
  [SASL, { MILLRACE_AUTHORIZER_CLASS_NAME: '' }],
  [
    {
      ...TLS,
      listeners: 'SSL://:9092,IN://:9093',
      [MAP]: 'IN:SSL',
      [AUTHORIZER]: '',
      'listener.name.IN.ssl.client.auth': 'required',
    },
    {},
  ],
  [{}, { KAFKA_LISTENERS: 'PLAINTEXT://:9092', KAFKA_SSL_TRUSTSTORE_LOCATION: 'of-a-client' }],
])('needs nothing more for %j %j', (settings, variables) => {
  expect(refusalOf(settings, variables)).toBe('')
})

it.each([[[]], [['--brokers=2']], [['--processes=2']]])(
  'refuses a secured directory without --secure: %j',
  async (flags) => {
    const directory = temporaryDirectory('secured')
    mkdirSync(join(directory, 'security'))
    writeFileSync(join(directory, 'security/secrets.json'), '{}')
    const { code, err } = await runCommand(['start', '-p', '0', '-d', directory, ...flags])
    expect([code, err]).toEqual([2, expect.stringContaining('Pass --secure again')])
    const settings = { listeners: 'any://127.0.0.1:0', 'log.dir': directory, ...offeredIn(err) }
    await using broker = await startBroker({ flags: flagsOf(settings), logLevel: 'silent' })
    expect(broker.unreadiness()).toEqual([])
  },
)

it('ignores stored ACLs only if that is written out', async () => {
  const base = { listeners: 'any://127.0.0.1:0', 'log.dir': temporaryDirectory('acls') }
  const start = (settings, options = {}) =>
    startBroker({ flags: flagsOf({ ...base, ...settings }), logLevel: 'silent', ...options })
  {
    await using broker = await start({ [AUTHORIZER]: STANDARD_AUTHORIZER, 'super.users': 'User:ANONYMOUS' })
    const flags = ['--user', 'shop', '--topic', 'a', '--operation', 'read']
    const added = await runCommand(['acl', 'add', ...flags, '-b', `127.0.0.1:${broker.listeners[0].port}`])
    expect(added.code).toBe(0)
  }
  const error = await start({}).catch((refusal) => refusal)
  expect(error).toMatchObject({ code: 'CONFIG_INVALID', message: expect.stringContaining('has ACLs') })
  await (await start(offeredIn(error.message))).close()
  await (await start({}, { kafkaEnvironment: true })).close()
})
