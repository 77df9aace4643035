/** TLS and SASL with other clients, on one broker whose users and ACLs are created by Kafka's tools. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { OAuth2Server } from 'oauth2-mock-server'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { Client } from '../../src/index.ts'
import { MAIN } from '../support/broker-process.ts'
import { LineProcess } from '../support/child-process.ts'
import { until } from '../support/cluster-processes.ts'
import { reservePorts } from '../support/free-ports.ts'
import { secureSetup } from '../support/secure-setup.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { KafkajsDriver } from './drivers/kafkajs.ts'
import { kafkaMissing, runKafkaTool, writeProperties } from './kafka/kafka.ts'
import { cell } from './support/cell.ts'
import { goClient } from './support/go-client.ts'
import { readValues } from './support/inspect.ts'
import { javaClient } from './support/java-client.ts'
import { librdkafkaClient } from './support/librdkafka-client.ts'

const CLIENTS = [
  { name: 'Java client', ...javaClient },
  { name: 'librdkafka', ...librdkafkaClient() },
  { name: 'franz-go', ...goClient('franz') },
  { name: 'kafkajs', missing: null, open: (settings) => new KafkajsDriver(settings) },
]
const LISTENERS = { any: 'SASL_SSL', tls: 'SSL', mtls: 'SSL', reauth: 'SASL_PLAINTEXT' }
const PASSWORDS = { PLAIN: 'plain-secret', 'SCRAM-SHA-256': 'secret-256', 'SCRAM-SHA-512': 'secret-512' }
const CLAIMS = { sub: 'alice', aud: 'millrace' }
const PLAIN_MODULE = 'org.apache.kafka.common.security.plain.PlainLoginModule required'

describe.skipIf(kafkaMissing !== null)('a secured broker', { timeout: 120_000 }, () => {
  const directory = temporaryDirectory('compat-security')
  const identityFile = join(directory, 'alice.pem')
  const adminFile = join(directory, 'admin.properties')
  const provider = new OAuth2Server()
  let addresses, broker, ours, caFile, providerUrl
  let topicCount = 0

  beforeAll(async () => {
    await provider.issuer.keys.generate('RS256')
    provider.service.on('beforeTokenSigning', ({ payload }) => Object.assign(payload, CLAIMS))
    await provider.start(0, '127.0.0.1')
    providerUrl = `http://127.0.0.1:${provider.address().port}`

    const setup = await secureSetup(directory)
    const { ca, username, password } = setup
    caFile = setup.caFile
    const { key, cert } = await setup.issueCertificate('CN=alice')
    writeFileSync(identityFile, `${key}\n${cert}`)
    const names = Object.keys(LISTENERS)
    const ports = await reservePorts(names.length)
    addresses = Object.fromEntries(names.map((name, index) => [name, `127.0.0.1:${ports[index]}`]))
    const brokerFile = join(directory, 'broker.properties')
    writeProperties(brokerFile, {
      ...setup.settings,
      'log.dirs': join(directory, 'data'),
      listeners: names.map((name) => `${name.toUpperCase()}://${addresses[name]}`).join(),
      'listener.security.protocol.map': names
        .map((name) => `${name.toUpperCase()}:${LISTENERS[name]}`)
        .join(),
      'listener.name.mtls.ssl.client.auth': 'required',
      'ssl.principal.mapping.rules': 'RULE:^CN=(.*)$/$1/',
      'listener.name.reauth.connections.max.reauth.ms': 3000,
      'listener.name.any.plain.sasl.jaas.config': `${PLAIN_MODULE} user_alice="${PASSWORDS.PLAIN}";`,
      'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER',
      'sasl.oauthbearer.jwks.endpoint.url': `${providerUrl}/jwks`,
      'sasl.oauthbearer.expected.issuer': provider.issuer.url,
      'sasl.oauthbearer.expected.audience': CLAIMS.aud,
      'group.initial.rebalance.delay.ms': 0,
      'offsets.topic.num.partitions': 1,
    })
    broker = new LineProcess(process.execPath, [MAIN, 'start', '--config', brokerFile, '--output', 'json'])
    await broker.line()
    ours = new Client({
      bootstrap: addresses.any,
      tls: { ca },
      sasl: { mechanism: 'PLAIN', username, password },
    })

    writeProperties(adminFile, {
      'security.protocol': 'SASL_SSL',
      'ssl.truststore.type': 'PEM',
      'ssl.truststore.location': caFile,
      'sasl.mechanism': 'PLAIN',
      'sasl.jaas.config': `${PLAIN_MODULE} username="${username}" password="${password}";`,
    })
    await configs(
      `--alter --add-config SCRAM-SHA-256=[iterations=8192,password=${PASSWORDS['SCRAM-SHA-256']}]`,
    )
    await configs(`--alter --add-config SCRAM-SHA-512=[password=${PASSWORDS['SCRAM-SHA-512']}]`)
    for (const user of ['alice', 'ANONYMOUS']) {
      const resources = `--topic ${user}- --group reader- --resource-pattern-type prefixed`
      await tool(
        'org.apache.kafka.tools.AclCommand',
        `--add --allow-principal User:${user} --producer --consumer ${resources}`,
      )
    }
  }, 240_000)
  afterAll(async () => {
    await ours?.close()
    await broker?.kill('SIGKILL')
    await provider.stop()
  })

  async function tool(name, flags) {
    const connection = ['--bootstrap-server', addresses.any, '--command-config', adminFile]
    const { code, out, err } = await runKafkaTool(name, [...connection, ...flags.split(' ')])
    expect(code, `${out}${err}`).toBe(0)
    return out
  }

  const reauthentications = () =>
    broker.errLines.filter((line) => /isReauthentication\W+true/.test(line)).length
  const configs = (flags) => tool('kafka-configs', `--user alice ${flags}`)
  const login = (mechanism, password = PASSWORDS[mechanism]) => ({
    address: addresses.any,
    caFile,
    mechanism,
    username: 'alice',
    password,
  })

  /** Only this user and the administrator may use the topic. */
  async function createTopic(user) {
    const name = `${user}-${++topicCount}`
    await ours.admin().createTopics([{ name, partitions: 1 }])
    return name
  }

  for (const client of CLIENTS) {
    describe(client.name, () => {
      let driver

      beforeAll(() => {
        driver = client.open({ bootstrap: [addresses.any], protocol: 'classic' })
      })
      afterAll(() => driver?.end())
      afterEach(({ task }) => {
        if (task.result?.state === 'fail')
          console.error([...driver.log.slice(-10), ...broker.errLines.slice(-10)].join('\n'))
      })

      const produce = (topic, value) =>
        driver.do('produce', { topic, codec: 'none', idempotent: true, records: [{ partition: 0, value }] })

      async function expectAccess(user, security) {
        const topic = await createTopic(user)
        // Spans many TLS records, and exceeds the frame limit that applies before authentication.
        const value = topic.padEnd(600_000, '.')
        await driver.do('secure', { security })

        expect(await produce(topic, value)).toEqual([0])
        const read = await driver.do('read', { topic, partition: 0, from: { offset: 0 }, count: 1 })
        expect(read.map((record) => record.value === value)).toEqual([true])
      }

      cell(client, 'TLS', () => expectAccess('ANONYMOUS', { address: addresses.tls, caFile }))
      cell(client, 'mTLS', () => expectAccess('alice', { address: addresses.mtls, caFile, identityFile }))
      for (const mechanism of Object.keys(PASSWORDS))
        cell(client, mechanism, () => expectAccess('alice', login(mechanism)))

      cell(client, 'OAUTHBEARER', async () => {
        const token = await provider.issuer.buildToken({
          scopesOrTransform: (_, payload) => Object.assign(payload, CLAIMS),
        })
        await expectAccess('alice', {
          ...login('OAUTHBEARER', 'client-secret'),
          token,
          tokenUrl: `${providerUrl}/token`,
        })
      })

      cell(client, 're-authentication', async () => {
        const topic = await createTopic('alice')
        await driver.do('secure', {
          security: { ...login('SCRAM-SHA-256'), address: addresses.reauth, caFile: undefined },
        })
        const values = []
        const before = reauthentications()

        await until('the client has re-authenticated twice', async () => {
          values.push(`value-${values.length}`)
          await produce(topic, values.at(-1))
          await pause(50)
          return reauthentications() >= before + 2
        })

        expect(await readValues(ours, topic)).toEqual(values)
      })

      cell(client, 'wrong password', async () => {
        for (const mechanism of Object.keys(PASSWORDS)) {
          await driver.do('secure', { security: login(mechanism, 'wrong') })
          await expect(driver.do('connect', {}), mechanism).rejects.toThrow(
            /authentication.failed|SaslAuthenticationException|_AUTHENTICATION/i,
          )
        }
      })
    })
  }

  it('denies an anonymous client the topics of a user', async () => {
    const topic = await createTopic('alice')
    const driver = new KafkajsDriver({ bootstrap: [addresses.tls] })
    await driver.do('secure', { security: { address: addresses.tls, caFile } })
    const offsets = await driver.do('produce', {
      topic,
      codec: 'none',
      idempotent: false,
      records: [{ partition: 0, value: 'x' }],
    })
    await driver.end()

    expect(offsets).toEqual([null])
    expect(driver.log.join()).toContain('Topic authorization failed')
  })

  // Last, because it deletes a credential that the other tests use.
  it('kafka-configs describes and deletes SCRAM credentials', async () => {
    const described = await configs('--describe')
    expect(described).toContain('SCRAM-SHA-256=iterations=8192')
    expect(described).toContain('SCRAM-SHA-512=iterations=4096')

    await configs('--alter --delete-config SCRAM-SHA-512')

    const driver = new KafkajsDriver({ bootstrap: [addresses.any] })
    await driver.do('secure', { security: login('SCRAM-SHA-512') })
    await expect(driver.do('connect', {})).rejects.toThrow(/authentication failed/i)
    await driver.do('secure', { security: login('SCRAM-SHA-256') })
    expect((await driver.do('connect', {})).brokers).toHaveLength(1)
    await driver.end()
  })
})
