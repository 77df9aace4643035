/** Tiered topics on one Kafka broker with its `LocalTieredStorage`, and on one Millrace broker with a directory. */
import { setTimeout as pause } from 'node:timers/promises'
import { beforeAll, describe, expect, it } from 'vitest'
import { Client } from '../../../src/index.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { versionsOf } from '../../support/raw-client.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { kafkaMissing, startKafka } from '../kafka/kafka.ts'
import { batch, T0 } from './batches.ts'
import { findDifferences } from './comparison.ts'
import {
  alterConfigs,
  deleteRecords,
  fetch,
  listOffsets,
  produce,
  SET,
  topicResource,
} from './scenarios/requests.ts'
import { configList, LEADER, Session } from './session.ts'

const [LATEST, EARLIEST, MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING] = [
  -1, -2, -3, -4, -5, -6,
]
const SENTINELS = [LATEST, EARLIEST, MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING]
const TIERED = { 'remote.storage.enable': true, 'segment.bytes': 2 ** 20, 'local.retention.bytes': 1 }
/** Each fills a segment. */
const VALUE = 'x'.repeat(600_000)
const TIMES = [10, 20, 90, 40, 50].map((ms) => T0 + ms)

/** See "Tiered storage" in docs/reference/kafka-differences.md. */
const REMOTE_MAX_TIMESTAMP = /^ListOffsets \| \w+: -3 \| .* \| (T0\+50 -> T0\+90|4 -> 2)$/

const SETTINGS = {
  'remote.log.storage.system.enable': 'true',
  'remote.log.manager.task.interval.ms': '100',
  'log.retention.check.interval.ms': '100',
}
const KAFKA_SETTINGS = {
  'log.initial.task.delay.ms': '0',
  'remote.log.storage.manager.class.name': 'org.apache.kafka.server.log.remote.storage.LocalTieredStorage',
  'remote.log.metadata.manager.listener.name': 'PLAINTEXT',
  'rlmm.config.remote.log.metadata.topic.replication.factor': '1',
  'rlmm.config.remote.log.metadata.topic.min.isr': '1',
  'rlmm.config.remote.log.metadata.topic.num.partitions': '1',
}

function awaitOffset(s, topic, timestamp, offset) {
  const request = { replicaId: -1, topics: [{ ...topic, partitions: [{ timestamp }] }] }
  return s.poll(
    'ListOffsets',
    request,
    { node: LEADER },
    ({ topics }) => topics[0].partitions[0].offset === offset,
  )
}

async function listAll(s, label, topic) {
  for (const timestamp of [...SENTINELS, 0, T0 + 15, T0 + 45, T0 + 91]) {
    const name = timestamp > 0 ? `+${timestamp - T0}` : timestamp
    await listOffsets(s, `${label}: ${name}`, topic, timestamp)
  }
}

async function records(s) {
  const topic = await s.createTopic('t', { configs: TIERED })
  await awaitOffset(s, topic, LATEST, 0)
  await listAll(s, 'empty', topic)
  for (const timestamp of TIMES) await produce(s, 'fill', topic, batch([{ value: VALUE, timestamp }]))
  await awaitOffset(s, topic, EARLIEST_LOCAL, 4)
  await listAll(s, 'tiered', topic)
  for (const version of versionsOf('ListOffsets'))
    for (const sentinel of SENTINELS)
      await listOffsets(s, `v${version}: ${sentinel}`, topic, sentinel, { version })
  const oneBatch = { partitionMaxBytes: 1, maxWaitMs: 5000, minBytes: 1 }
  for (const offset of [0, 3, 4, 6])
    for (const isolationLevel of [0, 1])
      await fetch(s, `offset ${offset}, level ${isolationLevel}`, topic, offset, {
        ...oneBatch,
        isolationLevel,
      })
  await deleteRecords(s, 'in the bucket', topic, 2)
  await fetch(s, 'deleted', topic, 1, oneBatch)
  await fetch(s, 'first after the deletion', topic, 2, oneBatch)
  await listAll(s, 'trimmed', topic)
}

const CONFIG_CASES = {
  compacted: { 'cleanup.policy': 'compact' },
  'compacted and deleted': { 'cleanup.policy': 'compact,delete' },
  'local time above the total': { 'retention.ms': 10, 'local.retention.ms': 11 },
  'unlimited local time': { 'retention.ms': 10, 'local.retention.ms': -1 },
  'local size above the total': { 'retention.bytes': 10, 'local.retention.bytes': 11 },
  'unlimited local size': { 'retention.bytes': 10, 'local.retention.bytes': -1 },
  'unlimited total': { 'retention.ms': -1, 'local.retention.ms': 11 },
  'local size of -3': { 'local.retention.bytes': -3 },
  'no uploads, with local retention': { 'remote.log.copy.disable': true },
  'no uploads': { 'remote.log.copy.disable': true, 'local.retention.bytes': -2 },
  disabled: { 'remote.storage.enable': false },
  'disabled and deleted': { 'remote.storage.enable': false, 'remote.log.delete.on.disable': true },
}

async function configs(s) {
  const resource = topicResource(await s.createTopic('c', { configs: TIERED }))
  for (const [label, change] of Object.entries(CONFIG_CASES)) {
    const topic = {
      name: s.name('new'),
      numPartitions: 1,
      replicationFactor: 1,
      configs: configList({ ...TIERED, ...change }),
    }
    await s.compare(label, 'CreateTopics', { topics: [topic], validateOnly: true }, { version: 4 })
    const changes = Object.entries(change).map(([key, value]) => [SET, key, String(value)])
    await alterConfigs(s, label, resource, changes, { validateOnly: true })
  }
}

describe.skipIf(kafkaMissing !== null)('tiered storage responds as in Kafka', { timeout: 300_000 }, () => {
  let addresses

  beforeAll(async () => {
    const settings = { ...SETTINGS, ...KAFKA_SETTINGS, 'rsm.config.dir': temporaryDirectory('kafka-bucket') }
    const kafka = await startKafka({ settings })
    const millrace = await BrokerProcess.start({
      directory: temporaryDirectory('tiered'),
      // Kafka uploads only closed segments, so the only restore point is the one before the tests.
      settings: { ...SETTINGS, 'remote.log.upload.max.delay.ms': '3600000' },
    })
    const client = new Client({ bootstrap: millrace.bootstrap })
    await client
      .admin()
      .createRestorePoint()
      .finally(() => client.close())
    addresses = [kafka.bootstrap, [millrace.bootstrap]]
    return () => millrace.kill()
  }, 300_000)

  it.each(Object.entries({ records, configs }))('for %s', async (_, scenario) => {
    const [kafka, millrace] = addresses.map(
      (bootstrap) =>
        new Session({ bootstrap, controllerId: 1, awaitMetadata: () => pause(50) }, 'controller'),
    )
    await Promise.all([kafka, millrace].map((session) => scenario(session).finally(() => session.close())))
    expect(kafka.steps.length).toBeGreaterThan(20)
    const differences = findDifferences(kafka, millrace).map(({ text }) => text.slice(0, 300))
    expect(differences.filter((text) => !REMOTE_MAX_TIMESTAMP.test(text))).toEqual([])
  })
})
