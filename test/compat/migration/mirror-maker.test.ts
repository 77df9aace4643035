/** MirrorMaker 2, configured by examples/mm2.properties, moves topics, configs and group offsets from Kafka to Millrace. */
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { Client } from '../../../src/index.ts'
import { CODEC_NAMES } from '../../../src/records/compression/codec.ts'
import { ClusterProcesses } from '../../support/cluster-processes.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { batch, DAY, readBatches, someRecords, T0 } from '../differential/batches.ts'
import { commit, fetch, fetchOffsets, produce, TOPIC } from '../differential/scenarios/requests.ts'
import { configList, Session } from '../differential/session.ts'
import { kafkaMissing, startKafka, startKafkaTool } from '../kafka/kafka.ts'

/** Older than the default retention of seven days. */
const OLD = T0 - 30 * DAY
const PARTITIONS = [0, 1]
const DYNAMIC_TOPIC_CONFIG = 1

const TOPICS = {
  archive: { 'compression.type': 'lz4', 'retention.ms': '-1' },
  recompressed: {
    'compression.type': 'zstd',
    'compression.zstd.level': '5',
    'retention.ms': String(90 * DAY),
    'segment.jitter.ms': '1000',
    'flush.messages': '1000',
  },
  compacted: {
    'cleanup.policy': 'compact',
    'delete.retention.ms': String(365 * DAY),
    'min.cleanable.dirty.ratio': '0.01',
  },
  trimmed: { 'retention.ms': '9223372036854775807' },
  'large.replica': { 'retention.ms': '-1', 'max.message.bytes': '5000000' },
}
const NAMES = Object.keys(TOPICS)

const eventually = (check) => vi.waitFor(check, { timeout: 180_000, interval: 1000 })

/** A cluster, with our client for whole topics and a session for single requests. */
function access(bootstrap) {
  const session = new Session({ bootstrap, controllerId: 1, awaitMetadata() {} }, 'controller', {
    Produce: 12,
    Fetch: 12,
    OffsetCommit: 9,
    OffsetFetch: 9,
  })
  session.prefix = ''
  return { session, client: new Client({ bootstrap: [...bootstrap] }) }
}

async function write({ session }, name, partition, records, codec) {
  // A new topic is not writable at once.
  await eventually(async () => {
    const { responses } = await produce(session, '', { name }, batch(records, { codec }), { partition })
    expect(responses[0].partitionResponses[0].errorCode).toBe(0)
  })
}

/** The records of each partition. */
async function read({ client }, topic) {
  await using consumer = client.consumer({ topics: [topic], from: 'beginning', untilEnd: true })
  const hex = (bytes) => bytes && Buffer.from(bytes).toString('hex')
  const partitions = PARTITIONS.map(() => [])
  for await (const { partition, key, value, timestamp, headers } of consumer)
    partitions[partition].push({
      key: hex(key),
      value: hex(value),
      timestamp,
      headers: headers.map((header) => [header.key, hex(header.value)]),
    })
  return partitions
}

async function overrides({ session }, resourceName) {
  const { results } = await session.send('DescribeConfigs', {
    resources: [{ resourceType: TOPIC, resourceName, configurationKeys: null }],
  })
  const own = results[0].configs.filter(({ configSource }) => configSource === DYNAMIC_TOPIC_CONFIG)
  return Object.fromEntries(own.map(({ name, value }) => [name, value]))
}

async function commitBoth({ session }, groupId, name, offset) {
  for (const partitionIndex of PARTITIONS) {
    await eventually(async () => {
      const { topics } = await commit(session, '', await session.group(groupId), { name }, offset, {
        partitionIndex,
      })
      expect(topics[0].partitions[0].errorCode).toBe(0)
    })
  }
}

async function committed({ session }, groupId, name) {
  const { groups } = await fetchOffsets(session, '', await session.group(groupId), { name })
  return groups[0].topics[0].partitions.map(({ committedOffset }) => committedOffset)
}

/** Writes 101 records to each partition. 21 remain in `compacted` and 71 in `trimmed`. */
async function fill(source) {
  for (const name of NAMES)
    await source.session.createTopic(name, { partitions: PARTITIONS.length, configs: TOPICS[name] })
  for (const name of NAMES) {
    for (const partition of PARTITIONS) {
      for (const [round, codec] of CODEC_NAMES.entries()) {
        const records = Array.from({ length: 20 }, (_, at) => ({
          key: `key ${at}`,
          value: at === round ? null : `${name} ${partition} ${round} ${at}`,
          timestamp: OLD + 1000 * round - at,
          headers: [
            ['codec', codec],
            ['empty', null],
          ],
        }))
        await write(source, name, partition, records, codec)
      }
      // More than segment.ms later, so Kafka rolls the segment and can compact it.
      const value = name === 'large.replica' ? randomBytes(750_000).toString('hex') : 'value'
      await write(source, name, partition, [{ key: 'last', value, timestamp: OLD + 10 * DAY }])
    }
    await commitBoth(source, 'connect-sink', name, 101)
  }

  const partitions = PARTITIONS.map((partitionIndex) => ({ partitionIndex, offset: 30 }))
  await source.session.send('DeleteRecords', { topics: [{ name: 'trimmed', partitions }], timeoutMs: 60_000 })
  await eventually(async () => expect((await read(source, 'compacted')).flat()).toHaveLength(42))
}

function startMirrorMaker(kafka, millrace) {
  const text = readFileSync(new URL('../../../examples/mm2.properties', import.meta.url), 'utf8')
  const file = join(temporaryDirectory('mirror-maker'), 'mm2.properties')
  const lines = text.split('\n').filter((line) => !line.includes('bootstrap.servers'))
  writeFileSync(
    file,
    [
      ...lines,
      `kafka.bootstrap.servers=${kafka.bootstrap}`,
      `millrace.bootstrap.servers=${millrace.bootstrap}`,
    ].join('\n'),
  )
  return startKafkaTool('connect-mirror-maker', [file])
}

describe.skipIf(kafkaMissing !== null)(
  'MirrorMaker 2 from Kafka to three brokers',
  { timeout: 400_000 },
  () => {
    const counts = { archive: 101, recompressed: 101, compacted: 21, trimmed: 71, 'large.replica': 101 }
    let millrace
    let mirrorMaker
    let source
    let target

    beforeAll(async () => {
      const kafka = await startKafka({ settings: { 'log.cleaner.backoff.ms': '200' } })
      source = access(kafka.bootstrap)
      await fill(source)
      millrace = await ClusterProcesses.start({
        directory: temporaryDirectory('migration'),
        settings: {
          'auto.create.topics.enable': 'false',
          'log.retention.check.interval.ms': '500',
          'offsets.topic.num.partitions': '3',
          'broker.session.timeout.ms': '20000',
          'controller.quorum.fetch.timeout.ms': '5000',
          'replica.lag.time.max.ms': '30000',
        },
      })
      target = access(millrace.bootstrap)
      mirrorMaker = startMirrorMaker(kafka, millrace)
      return () => Promise.all([source.client.close(), target.client.close()])
    }, 400_000)

    afterEach(({ task }) => {
      if (task.result.state === 'fail') console.error(mirrorMaker.errLines.slice(-40).join('\n'))
    })

    async function expectSameRecords(name) {
      const expected = await read(source, name)
      expect(expected.map(({ length }) => length)).toEqual([counts[name], counts[name]])
      await eventually(async () => expect(await read(target, name)).toEqual(expected))
    }

    it('creates the topics with their configs', async () => {
      for (const name of NAMES)
        await eventually(async () => expect(await overrides(target, name)).toMatchObject(TOPICS[name]))
    })

    it('copies every record', async () => {
      for (const name of NAMES) await expectSameRecords(name)
    })

    it('stores three replicas in the codec of the topic', async () => {
      const { topics } = await target.session.send('Metadata', { topics: [{ name: 'recompressed' }] })
      const { leaderId, replicaNodes } = topics[0].partitions[0]
      const { responses } = await fetch(target.session, '', { topic: 'recompressed' }, 0, { node: leaderId })
      const codecs = readBatches(responses[0].partitions[0].records).map(
        ({ attributes }) => CODEC_NAMES[attributes],
      )
      expect(replicaNodes).toHaveLength(3)
      expect(new Set(codecs)).toEqual(new Set(['zstd']))
    })

    it('translates the offsets of a group that has caught up', async () => {
      for (const name of NAMES)
        await eventually(async () =>
          expect(await committed(target, 'connect-sink', name)).toEqual([counts[name], counts[name]]),
        )
    })

    it('follows later records, config changes and a lagging group', async () => {
      const change = { 'max.message.bytes': '2000000' }
      await source.session.send('IncrementalAlterConfigs', {
        resources: [{ resourceType: TOPIC, resourceName: 'trimmed', configs: configList(change) }],
      })
      for (const partition of PARTITIONS) await write(source, 'trimmed', partition, someRecords(5))
      await commitBoth(source, 'lagging', 'trimmed', 103)
      counts.trimmed += 5

      await expectSameRecords('trimmed')
      await eventually(async () => expect(await committed(target, 'lagging', 'trimmed')).not.toContain(-1))
      // MirrorMaker keeps fewer offset pairs for older records, and rounds down.
      for (const offset of await committed(target, 'lagging', 'trimmed'))
        expect(offset).toBeLessThanOrEqual(103 - 30)
      await commitBoth(source, 'lagging', 'trimmed', 106)
      await eventually(async () =>
        expect(await overrides(target, 'trimmed')).toMatchObject({ ...TOPICS.trimmed, ...change }),
      )
      await eventually(async () => expect(await committed(target, 'lagging', 'trimmed')).toEqual([76, 76]))
    })

    it('keeps everything after retention has run and a broker has stopped', async () => {
      await mirrorMaker.kill('SIGKILL')
      // Equally old records under default retention show when each broker has applied retention.
      for (const node of millrace.nodeIds) {
        const topic = await target.session.createTopic(`expiring-${node}`, { replicas: [node] })
        await produce(target.session, '', topic, batch([{ timestamp: OLD }]), { node })
        await eventually(async () => {
          const { responses } = await fetch(target.session, '', topic, 1, { node })
          expect(responses[0].partitions[0].logStartOffset).toBe(1)
        })
      }
      await millrace.broker(3).stop()

      for (const name of NAMES) await expectSameRecords(name)
      await eventually(async () =>
        expect(await committed(target, 'connect-sink', 'compacted')).toEqual([21, 21]),
      )
      expect(millrace.errors).toEqual([])
      const { topics } = await source.session.send('Metadata', { topics: null })
      expect(topics.map(({ name }) => name).sort()).toEqual(['__consumer_offsets', ...NAMES].sort())
    })
  },
)
