/**
 * Kafka Streams and Connect with hundreds of tasks, under one account and with the broker's default settings. With
 * COMPAT_KAFKA_LIBS they also run on Kafka, to show that the work is ordinary.
 */
import { join } from 'node:path'
import { beforeAll, describe, expect, it, onTestFailed, onTestFinished } from 'vitest'
import { Client } from '../../../src/index.ts'
import { PASSWORD, saslOf } from '../../broker/authorization/support.ts'
import { startDefaultBroker } from '../../limits/workloads.ts'
import { LineProcess } from '../../support/child-process.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { kafkaMissing, startKafka, writeProperties } from '../kafka/kafka.ts'
import { CACHE, installEngine } from './workload.ts'

const PARTITIONS = 200
const VALUES = Array.from({ length: 10 * PARTITIONS }, (_, index) => `value-${index}`)
const PATIENTLY = { timeout: 600_000, interval: 1000 }
const LOGIN = {
  'security.protocol': 'SASL_PLAINTEXT',
  'sasl.mechanism': 'PLAIN',
  'sasl.jaas.config': `org.apache.kafka.common.security.plain.PlainLoginModule required username="app" password="${PASSWORD}";`,
}

const prefixed = (prefixes, properties) =>
  Object.fromEntries(
    prefixes.flatMap((prefix) => Object.entries(properties).map(([key, value]) => [prefix + key, value])),
  )

function startJava(mainClass, properties) {
  const file = join(temporaryDirectory('many-tasks'), 'job.properties')
  writeProperties(file, properties)
  const classPath = ['classes', 'libs/*'].map((part) => join(CACHE, 'streams', part)).join(':')
  const flags = [
    '-Xmx2g',
    '-XX:TieredStopAtLevel=1',
    '-XX:+UseSerialGC',
    '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
  ]
  const jvm = new LineProcess('java', [...flags, '-cp', classPath, mainClass, file])
  onTestFailed(() =>
    console.error(
      jvm.errLines
        .filter((line) => !line.startsWith('\t'))
        .slice(-30)
        .join('\n'),
    ),
  )
  onTestFinished(() => jvm.kill('SIGKILL'))
}

/** Each copies the values of `app-input` to `app-copy.app-input`. */
const JOBS = {
  'Kafka Streams with 400 tasks'(connection) {
    startJava('WideJob', {
      ...connection,
      'application.id': 'app-count',
      'state.dir': temporaryDirectory('streams-state'),
      'processing.guarantee': 'exactly_once_v2',
      'num.stream.threads': 4,
      'commit.interval.ms': 2000,
      'transaction.timeout.ms': 120_000,
    })
  },

  async 'Connect with 200 tasks'(connection) {
    const [port] = await reservePorts(1)
    const converter = 'org.apache.kafka.connect.converters.ByteArrayConverter'
    startJava('org.apache.kafka.connect.cli.ConnectDistributed', {
      ...prefixed(['', 'producer.', 'consumer.', 'admin.'], connection),
      ...prefixed(['config', 'offset', 'status'], { '.storage.replication.factor': 1 }),
      ...Object.fromEntries(
        ['config', 'offset', 'status'].map((name) => [`${name}.storage.topic`, `app-${name}`]),
      ),
      'group.id': 'app-connect',
      listeners: `http://127.0.0.1:${port}`,
      'rest.advertised.host.name': '127.0.0.1',
      'plugin.discovery': 'service_load',
      'key.converter': converter,
      'value.converter': converter,
    })
    const url = `http://127.0.0.1:${port}/connectors/copy`
    const body = JSON.stringify({
      ...prefixed(['source.cluster.', 'target.cluster.'], connection),
      ...prefixed(['sync.topic.acls', 'sync.topic.configs', 'emit.offset-syncs'], { '.enabled': false }),
      'connector.class': 'org.apache.kafka.connect.mirror.MirrorSourceConnector',
      'source.cluster.alias': 'app-copy',
      topics: 'app-input',
      'tasks.max': PARTITIONS,
      'replication.factor': 1,
    })
    const put = () =>
      fetch(`${url}/config`, { method: 'PUT', headers: { 'content-type': 'application/json' }, body })
    await expect.poll(async () => (await put()).ok, PATIENTLY).toBe(true)
    const states = async () => (await (await fetch(`${url}/status`)).json()).tasks.map(({ state }) => state)
    await expect.poll(states, PATIENTLY).toEqual(Array(PARTITIONS).fill('RUNNING'))
  },
}

async function runJob(name, bootstrap, hasAcls) {
  await using client = new Client({ bootstrap, ...(hasAcls ? { sasl: saslOf('app') } : {}) })
  const topics = ['app-input', 'app-copy.app-input'].map((topic) => ({ name: topic, partitions: PARTITIONS }))
  await client.admin().createTopics(topics, { timeoutMs: 120_000 })
  await client
    .producer()
    .sendAll(VALUES.map((value, index) => ({ topic: 'app-input', partition: index % PARTITIONS, value })))
  await JOBS[name]({
    'bootstrap.servers': bootstrap,
    'enable.metrics.push': false,
    ...(hasAcls ? LOGIN : {}),
  })
  const missing = new Set(VALUES)
  for await (const { value } of client.consumer({ topics: ['app-copy.app-input'], from: 'beginning' })) {
    expect(missing.delete(String(value)), String(value)).toBe(true)
    if (missing.size === 0) break
  }
}

beforeAll(() => installEngine('streams'), 900_000)

describe.each(Object.keys(JOBS))('%s', { timeout: 900_000 }, (name) => {
  it.each([false, true])('runs on a heap of 1 GiB, ACLs: %s', async (hasAcls) => {
    const broker = await startDefaultBroker(hasAcls, 1024)
    await runJob(name, broker.bootstrap, hasAcls)
    expect(broker.log.filter((line) => /limit_reached|too_many/.test(line))).toEqual([])
  })

  it.runIf(kafkaMissing === null)('runs on Kafka', async () => {
    const kafka = await startKafka()
    onTestFinished(() => kafka.stop())
    await runJob(name, kafka.bootstrap[0], false)
  })
})
