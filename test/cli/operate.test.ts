/** Run-time settings, `--command-config` and `--filter`. */
import { writeFileSync } from 'node:fs'
import { afterAll, expect, it } from 'vitest'
import { readCommandConfig } from '../../cli/command-config.ts'
import { startBroker } from '../../src/testing.ts'
import { runCommand } from '../support/run-command.ts'
import { removeTemporaryDirectories, temporaryDirectory } from '../support/temp-directory.ts'
import { useBroker } from './embedded.ts'

const fixture = useBroker()
const { millrace } = fixture
afterAll(removeTemporaryDirectories)

function fileOf(text: string | Buffer): string {
  const path = `${temporaryDirectory('operate')}/file` // A backslash would be an escape in a properties file.
  writeFileSync(path, text)
  return path
}

it('changes settings for the cluster and for one broker, and rejects the others', async () => {
  const key = 'log.cleaner.backoff.ms'
  expect((await millrace(`cluster config -c ${key}=1m`)).out).toBe(`${key}\t60000\tcluster-default\tfalse\n`)
  expect((await millrace(`broker config 1 -c ${key}=2s`)).out).toContain('2000\tbroker')
  expect((await millrace(`broker config 1 --reset ${key}`)).out).toContain('60000\tcluster-default')
  expect((await millrace('cluster config -c balancer.throttle.bytes.per.second=1MiB')).out).toContain(
    '1048576',
  )
  expect((await millrace('cluster config -c log.cleaner.backof.ms=1s')).err).toContain(`Did you mean ${key}?`)
  expect((await millrace('cluster config -c node.id=2')).err).toContain('restart')
  expect((await millrace('broker config 1 -c balancer.continuous.enable=true')).err).toContain(
    'whole cluster',
  )
})

it('filters by key, header and JSON field, and commits past what it skips', async () => {
  const values = [
    '{"id":9007199254740993}',
    'plain',
    '{"id":9007199254740992,"user":{"name":"a=b"}}',
    '{"id":1}',
  ]
  const topic = await fixture.createTopic(
    values.map((value, index) => ({ key: `k${index % 2}`, value, headers: { n: `${index}` } })),
  )
  const offsets = async (line) => (await millrace(`${line} -e -f %o`)).out.replaceAll('\n', '')
  expect(await offsets(`consume ${topic} --filter key=k1`)).toBe('13')
  expect(await offsets(`consume ${topic} --filter key=k1 --filter header.n!=1`)).toBe('3')
  expect(await offsets(`consume ${topic} --filter value.id=9007199254740993`)).toBe('0')
  expect(await offsets(`consume ${topic} --filter value.user.name=a=b`)).toBe('2')
  expect(await offsets(`tail ${topic} -n 1 --filter value~lai`)).toBe('1')
  expect(await offsets(`consume ${topic} -g g -n 1 --filter key=k1`)).toBe('1')
  expect(await offsets(`consume ${topic} -g g --filter key=k1`)).toBe('3')
  expect((await millrace(`consume ${topic} --filter offset=1`)).code).toBe(2)
})

it('connects with the properties of Kafka’s tools', async () => {
  const topic = await fixture.createTopic()
  const path = fileOf(`bootstrap.servers=${fixture.bootstrap}\nrequest.timeout.ms=1`)
  expect((await runCommand(['--command-config', path, 'topic', 'list'])).out).toContain(topic)
  const jaas = String.raw`sasl.jaas.config=a.B required username='u' \
    password="p \\"q";`
  const sasl = 'security.protocol=SASL_PLAINTEXT\nsasl.mechanism='
  expect(await readCommandConfig(fileOf(`${sasl}PLAIN\n${jaas}`))).toMatchObject({
    username: 'u',
    password: 'p "q',
  })
  await expect(readCommandConfig(fileOf(`${sasl}GSSAPI`))).rejects.toThrow('sasl.mechanism must be')
})

const SASL = 'security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n'

it.each([
  ['metadata.broker.list=a:1,b:2', { bootstrap: 'a:1,b:2' }],
  ['bootstrap.servers=a:1\nmetadata.broker.list=b:2', { bootstrap: 'b:2' }],
  ['bootstrap.servers=SASL_PLAINTEXT://a:1, ssl://b:2,wss://c/x', { bootstrap: 'a:1,b:2,wss://c/x' }],
  [
    `${SASL}sasl.jaas.config=a.B required username="u" password="new" /* password="old" */;`,
    { password: 'new' },
  ],
  [
    `${SASL}sasl.jaas.config=a.B required username="u" password="new"; // password="old"`,
    { password: 'new' },
  ],
  [`${SASL}sasl.jaas.config=a.B required username="u" password="p"`, { password: 'p' }],
  [SASL + String.raw`sasl.jaas.config=a.B required password="a\\\\b\\tc";`, { password: 'a\\b\tc' }],
  [`${SASL}sasl.password=a\\users\\\r\nsasl.username=D\\tom`, { username: 'D\\tom', password: 'a\\users\\' }],
  [SASL + String.raw`sasl.password=a\\b`, { password: 'a\\b' }],
  [`${SASL}sasl.username=u\nbootstrap.servers=a:1,\\\n  b:2`, { bootstrap: 'a:1,b:2' }],
  [`${SASL}sasl.password=a\\=b\nbootstrap.servers=a\\:1`, { bootstrap: 'a:1', password: 'a=b' }],
  [`${SASL}zookeeper.connect=localhost:2181\nschema.registry.host=https://a:8081`, { bootstrap: undefined }],
  [`${SASL}broker.version.fallback=0.10.0\nsecurity.inter.broker.protocol=SSL`, { bootstrap: undefined }],
  ['[producer]\nbootstrap.servers=a:1\n[consumer]\nbootstrap.servers=a:1', { bootstrap: 'a:1' }],
])('reads %j as its own tool does', async (text, expected) => {
  expect(await readCommandConfig(fileOf(text))).toMatchObject(expected)
})

it.each([
  '{"bootstrap.servers": "a:1"}',
  '{\n  "brokers": ["a:1"]\n}',
  'client.id=cleanup',
  ...[
    'kafka.bootstrap.servers=a:1',
    'bootstrap.server=a',
    'kafka.hosts=a:9092',
    'export BOOTSTRAP_SERVERS=a:1',
    '-X metadata.broker.list=a:1',
    '-b a:9092',
  ].map((line) => `security.protocol=PLAINTEXT\n${line}`),
])('does not use the default cluster in place of %j', async (text) => {
  const topic = await fixture.createTopic()
  const flags = ['--command-config', fileOf(text), 'topic']
  const environment = { MILLRACE_BOOTSTRAP: String(fixture.bootstrap) }
  expect(await runCommand([...flags, 'delete', topic], '', environment)).toMatchObject({
    code: 2,
    err: expect.stringContaining('names no broker'),
  })
  expect((await runCommand([...flags, 'list', '-b', String(fixture.bootstrap)])).out).toContain(topic)
})

it('does not choose among the clusters of a file with sections', async () => {
  const file = fileOf('[staging]\nbootstrap.servers=a:1\n[production]\nbootstrap.servers=b:2')
  await expect(readCommandConfig(file)).rejects.toThrow('its sections name different brokers')
  await expect(readCommandConfig(file, true)).resolves.toBeDefined()
})

it('trusts the stores that the properties name, and no others', async () => {
  const broker = await startBroker({ secure: true })
  try {
    const { ca, username, password } = broker.security
    const list = (ssl) => {
      const sasl = `sasl.mechanism=PLAIN\nsasl.username=${username}\nsasl.password=${password}`
      const path = fileOf(
        `bootstrap.servers=${broker.bootstrap}\nsecurity.protocol=SASL_SSL\n${sasl}\n${ssl}`,
      )
      return runCommand(['--command-config', path, 'topic', 'list'])
    }
    for (const ssl of [
      `ssl.truststore.type=PEM\nssl.truststore.location=${fileOf(ca)}`,
      `ssl.ca.location=${fileOf(ca)}`,
      `ssl.truststore.certificates=${ca.trim().replaceAll('\n', ' \\\n')}`,
    ])
      expect(await list(ssl), ssl).toMatchObject({ code: 0 })
    expect((await list('')).err).toMatch(/certificate/)
    expect((await list(`ssl.truststore.location=${fileOf('text')}`)).err).toContain('found no certificate')
  } finally {
    await broker.close()
  }
})

it.each([
  ['{', 'not JSON'],
  ['{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,1]}]}', 'each once'],
  [
    '{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1],"log_dirs":["/x"]}]}',
    'one data directory',
  ],
  ['{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1]}]}', 'no partition'],
])('rejects the plan %s', async (plan, reason) => {
  expect((await millrace(`cluster reassign ${fileOf(plan)}`)).err).toContain(reason)
})
