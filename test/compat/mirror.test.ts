/**
 * Follows docs/operations/migration.md from Kafka 4.3, with SASL_SSL, ACLs and tiered storage, to three brokers. The mirror's user has
 * only the permissions that docs/operations/mirroring.md lists. Each test continues from the one before.
 */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { Client } from '../../src/index.ts'
import { AUTHORIZER } from '../broker/authorization/support.ts'
import { overridesOf } from '../cli/backup/support.ts'
import { ClusterProcesses } from '../support/cluster-processes.ts'
import { reservePorts } from '../support/free-ports.ts'
import { commandsUnder, millraceJson, startMillrace } from '../support/manual.ts'
import { secureSetup } from '../support/secure-setup.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { batch, DAY, readBatches, T0 } from './differential/batches.ts'
import { fetch, produce } from './differential/scenarios/requests.ts'
import { Session } from './differential/session.ts'
import { kafkaMissing, startKafka, writeProperties } from './kafka/kafka.ts'
import { CODECS } from './support/driver.ts'
import { javaClient } from './support/java-client.ts'

const PATIENTLY = { timeout: 60_000, interval: 500 }
const SUPER_USERS = { ...AUTHORIZER, 'super.users': 'User:ANONYMOUS' }
const PLAIN = 'org.apache.kafka.common.security.plain.PlainLoginModule required'
const EARLIEST_LOCAL = -4
const OLD = T0 - 30 * DAY

const TOPICS = {
  orders: {},
  codecs: { 'retention.ms': '-1' },
  compacted: { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' },
  trimmed: {},
  emptied: {},
  transactional: {},
  appended: { 'message.timestamp.type': 'LogAppendTime' },
  large: { 'max.message.bytes': '5000000' },
  tiered: { 'remote.storage.enable': 'true', 'segment.bytes': '1048576', 'local.retention.bytes': '1' },
  'jobs.replica': {},
  denied: {},
}
const eventually = (check) => vi.waitFor(check, PATIENTLY)
const partitionsOf = (topic) => (topic === 'orders' ? [0, 1, 2] : [0])
const grant = (operation, resourceType, resourceName = '*') => ({
  ...{ principal: 'User:mirror', operation, resourceType, resourceName },
})
const GRANTS = [
  ...[grant('READ', 'TOPIC'), grant('DESCRIBE_CONFIGS', 'TOPIC')],
  ...[grant('DESCRIBE', 'GROUP'), grant('DESCRIBE_CONFIGS', 'GROUP')],
  ...[grant('DESCRIBE', 'CLUSTER', 'kafka-cluster'), grant('DESCRIBE_CONFIGS', 'CLUSTER', 'kafka-cluster')],
]
const DENIAL = { ...grant('READ', 'TOPIC', 'denied'), permission: 'DENY' }

/** A cluster, with our client for whole topics and a session for single requests. */
function access(bootstrap) {
  const versions = { Produce: 12, Fetch: 12, ListOffsets: 8 }
  const session = new Session({ bootstrap, controllerId: 1, awaitMetadata() {} }, 'controller', versions)
  const client = new Client({ bootstrap: [...bootstrap] })
  return { bootstrap, session, client, admin: client.admin() }
}

async function startSource(file) {
  const { caFile, keystoreFile } = await secureSetup(temporaryDirectory('secured'))
  const [secured, open, controller] = (await reservePorts(3)).map((port) => `127.0.0.1:${port}`)
  await startKafka({
    settings: {
      ...SUPER_USERS,
      listeners: `SASL_SSL://${secured},PLAINTEXT://${open},CONTROLLER://${controller}`,
      'controller.quorum.voters': `1@${controller}`,
      'listener.security.protocol.map': 'SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT',
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.location': keystoreFile,
      'sasl.enabled.mechanisms': 'PLAIN',
      'listener.name.sasl_ssl.plain.sasl.jaas.config': `${PLAIN} user_mirror="secret";`,
      'log.cleaner.backoff.ms': '200',
      'log.initial.task.delay.ms': '0',
      'log.retention.check.interval.ms': '200',
      'remote.log.storage.system.enable': 'true',
      'remote.log.manager.task.interval.ms': '200',
      'remote.log.storage.manager.class.name':
        'org.apache.kafka.server.log.remote.storage.LocalTieredStorage',
      'remote.log.metadata.manager.listener.name': 'PLAINTEXT',
      'rlmm.config.remote.log.metadata.topic.replication.factor': '1',
      'rlmm.config.remote.log.metadata.topic.min.isr': '1',
      'rlmm.config.remote.log.metadata.topic.num.partitions': '1',
      'rsm.config.dir': temporaryDirectory('kafka-bucket'),
    },
  })
  writeProperties(file, {
    'bootstrap.servers': secured,
    'security.protocol': 'SASL_SSL',
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.location': caFile,
    'sasl.mechanism': 'PLAIN',
    'sasl.jaas.config': `${PLAIN} username="mirror" password="secret";`,
  })
  return access([open])
}

async function write({ session }, name, records, codec) {
  // A new topic is not writable at once.
  const send = async () => (await produce(session, '', { name }, batch(records, { codec }))).responses[0]
  await eventually(async () => expect(await send()).toMatchObject({ partitionResponses: [{ errorCode: 0 }] }))
}

async function read({ client }, topic) {
  const options = { topics: [topic], from: 'beginning', untilEnd: true, isolation: 'read_committed' }
  await using consumer = client.consumer(options)
  const text = (bytes) => bytes && Buffer.from(bytes).toString('latin1')
  const records = []
  for await (const { partition, offset, key, value, timestamp, headers } of consumer)
    records.push({
      ...{ partition, offset, timestamp, key: text(key), value: text(value) },
      headers: headers.map((header) => [header.key, text(header.value)]),
    })
  return inOrder(records)
}

const inOrder = (records) => records.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset)

async function fill(source, java) {
  const { admin, session } = source
  await admin.createTopics(
    Object.entries(TOPICS).map(([name, configs]) => ({
      name,
      partitions: partitionsOf(name).length,
      configs,
    })),
  )
  for (const [round, codec] of CODECS.entries()) {
    const records = Array.from({ length: 20 }, (_, at) => ({
      key: `key ${at}`,
      value: at === round ? null : `${round} ${at}`,
      headers: [
        ['codec', codec],
        ['empty', null],
      ],
    }))
    const old = records.map((record, at) => ({ ...record, timestamp: OLD + 1000 * round - at }))
    for (const name of ['codecs', 'compacted']) await write(source, name, old, codec)
    for (const name of ['trimmed', 'emptied', 'appended', 'jobs.replica', 'denied'])
      await write(source, name, records, codec)
    await write(source, 'tiered', [{ value: String(round).repeat(600_000) }])
  }
  // More than segment.ms later, so Kafka rolls the segment and can compact it.
  await write(source, 'compacted', [{ key: 'last' }])
  await write(source, 'large', [{ value: randomBytes(750_000).toString('hex') }])
  await admin.deleteRecords([
    { topic: 'trimmed', partition: 0, before: 30 },
    { topic: 'emptied', partition: 0, before: 100 },
  ])
  await java.do('txn_init', { id: 'shop' })
  for (const commit of [true, false, true]) {
    await java.do('txn_send', { topic: 'transactional', records: [{ partition: 0, value: String(commit) }] })
    await java.do('txn_end', { commit })
  }
  await admin.createAcls([...GRANTS, DENIAL])
  await admin.alterQuotas({ user: 'shop' }, { producerByteRate: 1e6 })
  await admin.alterGroupOffsets('connect-sink', [
    { topic: 'trimmed', partition: 0, offset: 42 },
    { topic: 'emptied', partition: 0, offset: 100 },
  ])
  const start = [{ topic: 'jobs.replica', partition: 0, offset: 7 }]
  await eventually(() => admin.alterQueueOffsets('workers', start))

  await eventually(async () => expect(await read(source, 'compacted')).toHaveLength(21))
  const request = { replicaId: -1, topics: [{ name: 'tiered', partitions: [{ timestamp: EARLIEST_LOCAL }] }] }
  const localStart = async () => (await session.send('ListOffsets', request)).topics[0].partitions[0].offset
  await eventually(async () => expect(await localStart()).toBe(4))
}

describe.skipIf(kafkaMissing !== null || javaClient.missing !== null)(
  'millrace mirror from Kafka to three brokers',
  { timeout: 300_000 },
  () => {
    /** The Java producer's acknowledged records. */
    const produced = []
    /** What each Java group has processed, at either cluster. */
    const consumed = { classic: [], consumer: [] }
    let source, target, millrace, mirror, producer, consumers, stopLoad
    let status, verify, dryRun, switchOver

    async function produceRound(java, codec) {
      const records = Array.from({ length: 30 }, (_, at) => ({
        partition: at % 3,
        value: `order ${produced.length + at}`,
      }))
      const offsets = await java.do('produce', { topic: 'orders', codec, idempotent: true, records })
      expect(offsets).not.toContain(null)
      produced.push(...records.map((record, at) => ({ ...record, offset: offsets[at] })))
    }

    function startLoad() {
      let isRunning = true
      const load = (async () => {
        for (let round = 0; isRunning; round++, await pause(50))
          await produceRound(producer, CODECS[round % CODECS.length])
      })()
      return () => ((isRunning = false), load)
    }

    const openConsumers = ({ bootstrap }) =>
      Object.keys(consumed).map((protocol) => ({ protocol, java: javaClient.open({ bootstrap, protocol }) }))
    const eachConsumer = (work) => Promise.all(consumers.map(work))
    const joinGroups = () =>
      eachConsumer(({ protocol, java }) => java.do('join', { group: protocol, topic: 'orders' }))
    const consume = (countOf) =>
      eachConsumer(async ({ protocol, java }) => {
        const count = countOf(consumed[protocol])
        const records = await java.do('take', { count, ms: 60_000 })
        expect(records).toHaveLength(count)
        consumed[protocol].push(...records)
        await java.do('commit', {})
      })
    const errorsOf = ({ findings = [] }) =>
      findings.filter(({ severity }) => severity === 'error').map(({ code, subject }) => `${code} ${subject}`)

    async function expectRefusal(code) {
      const { code: exitCode, err } = await millraceJson(switchOver)
      expect([exitCode, new Set(err.match(/(?<= \[)[a-z-]+(?=\]: )/g))], err).toEqual([1, new Set([code])])
      await expect(target.client.producer().send({ topic: 'orders', value: 'early' })).rejects.toMatchObject({
        code: 'POLICY_VIOLATION',
      })
    }

    beforeAll(async () => {
      const file = join(temporaryDirectory('mirror'), 'kafka.properties')
      source = await startSource(file)
      producer = javaClient.open({ bootstrap: source.bootstrap, protocol: 'classic' })
      await fill(source, producer)
      millrace = await ClusterProcesses.start({
        directory: temporaryDirectory('migration'),
        settings: {
          ...SUPER_USERS,
          'cluster.secret': 'what the brokers of this test share',
          'log.retention.check.interval.ms': '500',
          'offsets.topic.num.partitions': '3',
          'broker.session.timeout.ms': '20000',
          'controller.quorum.fetch.timeout.ms': '5000',
          'replica.lag.time.max.ms': '30000',
        },
      })
      target = access(millrace.bootstrap)
      const words = { 'kafka.properties': file, 'millrace-1:9092': millrace.bootstrap[0] }
      const [run, ...rest] = ['2. Copy', '3. Switch'].flatMap((heading) =>
        commandsUnder('operations/migration.md', heading, words),
      )
      ;[status, verify, dryRun, switchOver] = rest
      stopLoad = startLoad()
      mirror = startMillrace(run)
      return () => Promise.all([source.client.close(), target.client.close()])
    }, 400_000)

    afterEach(({ task }) => {
      if (task.result.state === 'fail') console.error(mirror.errLines.slice(-40).join('\n'))
    })

    it('names a denied topic, and copies it once it is allowed', async () => {
      const errors = async () => errorsOf(await millraceJson(status))
      await expect.poll(errors, PATIENTLY).toEqual(['source-denied denied-0'])
      await expect.poll(async () => (await read(target, 'orders')).length, PATIENTLY).toBeGreaterThan(0)
      await source.admin.deleteAcls([DENIAL])
      await expect.poll(errors, PATIENTLY).toEqual([])
    })

    it.each([
      ['codecs', 100],
      ['compacted', 21],
      ['trimmed', 70],
      ['emptied', 0],
      ['transactional', 2],
      ['appended', 100],
      ['large', 1],
      ['tiered', 5],
      ['jobs.replica', 100],
      ['denied', 100],
    ])('copies %s with its offsets, timestamps and headers', async (topic, count) => {
      const expected = await read(source, topic)
      expect(expected).toHaveLength(count)
      await expect.poll(() => read(target, topic), PATIENTLY).toEqual(expected)
      const bounds = ({ admin }) =>
        Promise.all(
          ['earliest', 'latest'].map(
            async (at) => (await admin.listOffsets([{ topic, partition: 0, at }]))[0].offset,
          ),
        )
      await expect.poll(() => bounds(target), PATIENTLY).toEqual(await bounds(source))
      if (topic !== 'tiered') expect(await overridesOf(target.client, topic)).toMatchObject(TOPICS[topic])
    })

    it('keeps the compression, and leaves out Kafka’s own topics', async () => {
      const { topics } = await target.session.send('Metadata', { topics: [{ name: 'codecs' }] })
      const node = topics[0].partitions[0].leaderId
      const { responses } = await fetch(target.session, '', { topic: 'codecs' }, 0, { node })
      expect(readBatches(responses[0].partitions[0].records).map(({ attributes }) => attributes)).toEqual([
        0, 1, 2, 3, 4,
      ])
      const names = (await target.admin.listTopics()).map(({ name }) => name)
      expect(names.sort()).toEqual(Object.keys(TOPICS).sort())
    })

    it('copies positions, ACLs and quotas, and verifies the copy under load', async () => {
      for (const describeState of [
        (admin) => admin.listGroupOffsets(['connect-sink']).then(([{ offsets }]) => new Set(offsets)),
        (admin) => admin.describeQueues(['workers']).then(([{ partitions }]) => partitions[0].startOffset),
        (admin) => admin.describeAcls().then((acls) => new Set(acls)),
        (admin) => admin.describeQuotas(),
      ])
        await expect
          .poll(() => describeState(target.admin), PATIENTLY)
          .toEqual(await describeState(source.admin))
      const report = await millraceJson(verify)
      expect([report.code, errorsOf(report)], report.err).toEqual([0, []])
      expect(report.partitions.map(({ isEqual }) => isEqual)).toEqual(Array(13).fill(true))
    })

    it('refuses the switch while records are written', () => expectRefusal('writers-active'))

    it('refuses the switch while a group has members', async () => {
      consumers = openConsumers(source)
      await joinGroups()
      await consume(() => 100)
      await stopLoad()
      await expectRefusal('group-active')
      await consume(() => 50)
      await eachConsumer(({ java }) => java.end())
    })

    it('refuses the switch while a transaction is open', async () => {
      await producer.do('txn_send', { topic: 'transactional', records: [{ partition: 0, value: 'open' }] })
      await expectRefusal('open-transaction')
      await producer.do('txn_end', { commit: true })
    })

    it('switches, and Java clients continue with no gap and no repeat', async () => {
      await expect.poll(() => millraceJson(dryRun), PATIENTLY).toMatchObject({ code: 0, isOpen: false })
      await produceRound(producer, 'lz4')
      const report = await millraceJson(switchOver)
      expect([report.code, errorsOf(report)], report.err).toEqual([0, []])
      expect(report).toMatchObject({ isOpen: true, makesSourceReadOnly: false })

      const moved = javaClient.open({ bootstrap: target.bootstrap, protocol: 'classic' })
      await produceRound(moved, 'zstd')
      await moved.do('txn_init', { id: 'shop' })
      await moved.do('txn_send', { topic: 'transactional', records: [{ partition: 0, value: 'moved' }] })
      await moved.do('txn_end', { commit: true })
      await moved.end()
      consumers = openConsumers(target)
      await joinGroups()
      await consume(({ length }) => produced.length - length)
      await eachConsumer(({ java }) => java.end())
      for (const records of Object.values(consumed)) expect(inOrder(records)).toEqual(inOrder(produced))
      const values = (await read(target, 'transactional')).map(({ value }) => value)
      expect(values).toEqual(['true', 'true', 'open', 'moved'])
    })

    it('reports a late write, and does not copy it', async () => {
      await write(source, 'trimmed', [{ value: 'late' }])
      await expect
        .poll(async () => errorsOf(await millraceJson(status)), PATIENTLY)
        .toEqual(['late-write trimmed-0'])
      expect(await read(target, 'trimmed')).toHaveLength(70)
      expect((await mirror.kill('SIGINT')).code).toBe(0)
      expect(millrace.errors).toEqual([])
    })
  },
)
