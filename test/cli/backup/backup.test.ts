/** `backup` and `restore` between embedded brokers. */
import { randomBytes } from 'node:crypto'
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { encodeRecords } from '../../../src/transfer/backup/record-codec.ts'
import { BackupClient, Producer } from '../../../src/index.ts'
import { sealCrc } from '../../../src/records/batch-builder.ts'
import { startBroker } from '../../../src/testing.ts'
import { runCommand } from '../../support/run-command.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { committed, forge, manifestOf, overridesOf, sha256, withoutOffsets } from './support.ts'

const root = temporaryDirectory('backup')
const PATIENCE = { timeout: 30_000 }
/** The source's default, which the target does not share. */
const INHERITED = { 'retention.ms': '604800000' }
let sourceBroker, targetBroker, source, target

beforeAll(async () => {
  sourceBroker = await startBroker({ settings: { 'log.cleaner.backoff.ms': '100' } })
  targetBroker = await startBroker({ settings: { 'log.retention.hours': '48' } })
  source = sourceBroker.client()
  target = targetBroker.client()
})
afterEach(() => vi.restoreAllMocks())
afterAll(async () => {
  for (const closable of [source, target, sourceBroker, targetBroker]) await closable.close()
})

const run = (broker, words) => runCommand(words.filter(Boolean), '', { MILLRACE_BOOTSTRAP: broker.bootstrap })
const backup = (name, flags = `-t ${name}`) =>
  run(sourceBroker, ['backup', join(root, name), ...flags.split(' ')])
const restore = (name, flags = '') => run(targetBroker, ['restore', join(root, name), ...flags.split(' ')])
const topicNames = async () => (await target.admin().listTopics()).map(({ name }) => name)
const numbered = (count, bytes = 1) =>
  Array.from({ length: count }, (_, index) => ({ value: String(index).padEnd(bytes) }))

async function fill(topic, records, options = {}, producerOptions = {}) {
  await source.admin().createTopics([{ name: topic, ...options }], { ifNotExists: true })
  const producer = source.producer(producerOptions)
  await producer.sendAll(records.map((record) => ({ topic, partition: 0, ...record })))
  await producer.close()
}

async function roundTrip(topic, flags = '') {
  expect(await backup(topic)).toMatchObject({ code: 0 })
  const result = await restore(topic, flags)
  expect(result).toMatchObject({ code: 0 })
  expect(withoutOffsets(await committed(target, topic))).toEqual(
    withoutOffsets(await committed(source, topic)),
  )
  return result
}

/** Commits every offset of partition 0 to a group of its own, and compares the next record after a restore. */
async function expectSamePositions(topic) {
  const [{ endOffset }] = await source.admin().listOffsetRanges([{ topic, partition: 0 }])
  const groupIds = Array.from({ length: endOffset + 2 }, (_, offset) => `${topic}/${offset}`)
  await Promise.all(
    groupIds.map((groupId, offset) =>
      source.admin().alterGroupOffsets(groupId, [{ topic, partition: 0, offset, metadata: `m${offset}` }]),
    ),
  )
  await roundTrip(topic, '--renumber')
  const [before, after] = [await committed(source, topic), await committed(target, topic)]
  const restored = await target.admin().listGroupOffsets(groupIds)
  for (const [offset, { offsets }] of restored.entries()) {
    expect(offsets[0].metadata).toBe(`m${offset}`)
    expect(offsets[0].offset).toBeLessThanOrEqual(after.length)
    expect(after[offsets[0].offset]?.value).toBe(before.find((record) => record.offset >= offset)?.value)
  }
  return after
}

describe('A restore', () => {
  it('keeps bytes, nulls, headers, timestamps, partitions and configs', async () => {
    const binary = Uint8Array.from({ length: 256 }, (_, byte) => byte)
    const records = [
      {
        key: binary,
        value: binary,
        headers: [
          ['a', binary],
          ['a', null],
          ['', ''],
          ['ü\n', 'x'],
        ],
      },
      { key: null, value: '', timestamp: -1 },
      { key: '', value: null, timestamp: 0, partition: 2 },
    ]
    const configs = { 'retention.ms': '-1', 'segment.bytes': '5000' }
    await fill('__proto__', records, { partitions: 3, configs })
    const { out, err } = await roundTrip('__proto__', '-o json --renumber --compression gzip')
    expect(JSON.parse(out)).toMatchObject([{ topic: '__proto__', partitions: 3, records: 3 }])
    expect(err).toMatch(/Restoring: .*Restored 1 topic, 3 records/s)
    expect(await committed(target, '__proto__')).toHaveLength(3)
    expect(await overridesOf(target, '__proto__')).toEqual(configs)
  })

  it('omits aborted and open transactions and trimmed records, and keeps each group at its next record', async () => {
    const topic = 'transactions'
    await fill(topic, [{ value: 'trimmed' }, { value: 'plain' }])
    await source.admin().deleteRecords([{ topic, partition: 0, before: 1 }])
    const producer = source.producer({ transactionalId: 'writer' })
    for (const [value, end] of [
      ['a', 'abort'],
      ['b', 'commit'],
      ['c', 'abort'],
      ['d', 'commit'],
      ['e', 'abort'],
      ['open'],
    ]) {
      const transaction = await producer.beginTransaction()
      await transaction.send({ topic, value })
      if (end !== undefined) await transaction[end]()
    }
    const restored = await expectSamePositions(topic)
    expect(restored.map(({ value }) => value)).toEqual(['plain', 'b', 'd'])
    await producer.close()
  })

  it('keeps the start offset and configs of a share group', async () => {
    const topic = 'jobs'
    await fill(topic, numbered(5))
    await source.admin().deleteRecords([{ topic, partition: 0, before: 1 }])
    await source.admin().alterQueueOffsets('workers', [{ topic, partition: 0, offset: 3 }])
    const set = { 'errors.deadletterqueue.topic.name': 'dlq.jobs' }
    await source.admin().alterConfigs([{ type: 'group', name: 'workers', set }])
    await backup(topic)
    await target.admin().createTopics([{ name: 'other' }])
    await target.admin().alterGroupOffsets('workers', [{ topic: 'other', partition: 0, offset: 0 }])
    expect((await restore(topic)).err).toContain('it is a classic group here')
    await target.admin().deleteGroups(['workers'])
    expect(await restore(topic, '--renumber')).toMatchObject({ code: 0 })
    expect(await target.admin().describeQueues(['workers'])).toMatchObject([
      { partitions: [{ topic, startOffset: 2 }], settings: { deadLetterTopic: 'dlq.jobs' } },
    ])
  })

  it('closes the gaps of a compacted topic, and keeps tombstones and older records without a key', async () => {
    const topic = 'compacted'
    await fill(topic, [{ value: 'no key' }], {
      configs: { 'segment.bytes': '1024', 'min.cleanable.dirty.ratio': '0' },
    })
    await source.admin().alterConfigs([{ type: 'topic', name: topic, set: { 'cleanup.policy': 'compact' } }])
    await fill(
      topic,
      numbered(12).map((record, index) => ({ ...record, key: index % 4 === 1 ? `k${index}` : 'k' })),
    )
    await fill(topic, [{ key: 'k5', value: null }])
    await fill(topic, [{ key: 'roll', value: 'x'.repeat(1024) }])
    await expect.poll(async () => (await committed(source, topic)).length, PATIENCE).toBe(6)
    await expectSamePositions(topic)
    expect(await overridesOf(target, topic)).toEqual({ ...INHERITED, ...(await overridesOf(source, topic)) })
  })

  it('keeps append times, and a record that fits the topic only when compressed', async () => {
    const configs = { 'message.timestamp.type': 'LogAppendTime', 'max.message.bytes': '20000' }
    await fill('stamped', [{ value: 'x'.repeat(3_000_000) }], { configs }, { compression: 'gzip' })
    await roundTrip('stamped')
    expect(await overridesOf(target, 'stamped')).toEqual({ ...INHERITED, ...configs })
  })

  it('reports a timestamp before 1970, which the producer cannot send', async () => {
    await fill('ancient', numbered(1))
    await backup('ancient')
    const record = { offset: 0, timestamp: -5000, key: null, value: Buffer.from('x'), headers: [] }
    const bytes = gzipSync(encodeRecords([record]))
    writeFileSync(join(root, 'ancient/0-0.records.gz'), bytes)
    forge(join(root, 'ancient'), (manifest) => {
      manifest.version = 1
      Object.assign(manifest.topics[0].partitions[0], { fileBytes: bytes.length, sha256: sha256(bytes) })
    })
    expect((await restore('ancient')).err).toContain('1 record without a timestamp')
    expect(await committed(target, 'ancient')).toMatchObject([{ timestamp: -1, value: 'x' }])
  })

  it('suspends a retention limit that would delete restored records, unless told otherwise', async () => {
    await fill('old', [{ value: 'x', timestamp: Date.UTC(2020, 0, 1) }], {
      configs: { 'retention.bytes': '10' },
    })
    expect((await roundTrip('old')).err).toContain('millrace topic alter old --config retention.ms=604800000')
    expect(await overridesOf(target, 'old')).toEqual({ 'retention.ms': '-1', 'retention.bytes': '-1' })
    await restore('old', '--prefix new. --apply-retention')
    expect(await overridesOf(target, 'new.old')).toEqual({ ...INHERITED, 'retention.bytes': '10' })
  })

  it('applies cluster-wide configs only on request, and adapts to a smaller cluster', async () => {
    const resource = { type: 'broker', name: '' }
    const applied = async () =>
      (await target.admin().describeConfigs([resource]))[0].configs.map(({ value }) => value)
    await source.admin().alterConfigs([{ ...resource, set: { 'log.segment.bytes': '123456' } }])
    await fill('wide', numbered(1))
    await backup('wide')
    await source.admin().alterConfigs([{ ...resource, set: { 'log.segment.bytes': null } }])
    forge(join(root, 'wide'), ({ topics: [topic] }) => {
      topic.replicationFactor = 3
      topic.configs = { 'min.insync.replicas': '2', 'leader.replication.throttled.replicas': '0:7' }
    })
    expect((await restore('wide')).err).toMatch(/needs 3 replicas.*--replication-factor/s)
    expect(await restore('wide', '-r 1 --cluster-configs --dry-run')).toMatchObject({
      code: 0,
      err: expect.stringMatching(/changes the cluster-wide [\w.]+ from its default to \w+/),
    })
    expect(await topicNames()).not.toContain('wide')
    expect((await restore('wide', '-r 1')).err).toContain('Skipping 1 cluster-wide config')
    expect(await overridesOf(target, 'wide')).toEqual({ ...INHERITED, 'min.insync.replicas': '1' })
    expect(await applied()).not.toContain('123456')
    await restore('wide', '--resume --cluster-configs')
    expect(await applied()).toContain('123456')
  })

  it('translates or notes the configs of another product', async () => {
    await fill('foreign', numbered(1))
    await backup('foreign')
    forge(join(root, 'foreign'), ({ topics: [topic] }) => {
      topic.configs = { 'redpanda.remote.write': 'true', 'segment.ms': '-1' }
      topic.inheritedConfigs = { 'delete.retention.ms': '-1', 'compression.type': 'none' }
    })
    expect((await restore('foreign')).err).toContain(
      'lacks the saved redpanda.remote.write, segment.ms, delete.retention.ms=-1',
    )
    expect(await overridesOf(target, 'foreign')).toEqual({ 'delete.retention.ms': '9223372036854775807' })
  })

  it('writes nothing if a topic exists or a group has members', async () => {
    for (const topic of ['free', 'taken']) await fill(topic, numbered(2))
    await source.admin().alterGroupOffsets('busy', [{ topic: 'free', partition: 0, offset: 1 }])
    await backup('taken', '-t free taken')
    await target.admin().createTopics([{ name: 'taken' }])
    expect((await restore('taken')).err).toContain('Cannot restore taken: the topic exists')
    expect((await restore('taken', '--resume')).err).toContain('not a partial restore of this backup')
    const producer = target.producer()
    await producer.sendAll(['a', 'b'].map((value) => ({ topic: 'taken', value })))
    expect((await restore('taken', '--resume')).err).toContain('not a partial restore of this backup')
    const member = target.consumer({ group: 'busy', topics: ['taken'], from: 'beginning' })
    await member.records().next()
    expect((await restore('taken', '-t free')).err).toContain('group "busy": it has members')
    expect(await topicNames()).not.toContain('free')
    expect(await restore('taken', '-t free --no-groups')).toMatchObject({ code: 0 })
    expect(await restore('taken', '-t fre')).toMatchObject({ code: 5 })
    await member.close()
  })

  it('continues after an interruption without losing or repeating a record', async () => {
    await fill('resumed', numbered(30, 50_000), { configs: { 'retention.ms': '99999999' } })
    await source.admin().alterGroupOffsets('resumer', [{ topic: 'resumed', partition: 0, offset: 25 }])
    await backup('resumed')
    const { sendAll } = Producer.prototype
    vi.spyOn(Producer.prototype, 'sendAll').mockImplementationOnce(async function (records, options) {
      await sendAll.call(this, records.slice(0, 3))
      process.emit('SIGHUP', 'SIGHUP')
      return sendAll.call(this, records.slice(3), options)
    })
    expect(await restore('resumed', '--renumber')).toMatchObject({
      code: 130,
      err: expect.stringContaining('--resume'),
    })
    expect(await committed(target, 'resumed')).toHaveLength(3)
    expect(await restore('resumed', '--renumber --resume')).toMatchObject({ code: 0 })
    expect(await committed(target, 'resumed')).toEqual(await committed(source, 'resumed'))
    expect(await overridesOf(target, 'resumed')).toEqual({ 'retention.ms': '99999999' })
    expect(await target.admin().listGroupOffsets(['resumer'])).toMatchObject([{ offsets: [{ offset: 25 }] }])
    expect((await restore('resumed', '--renumber --resume')).err).toContain('Restored 0 topics')
  })

  it('fails if another producer writes to the topic', async () => {
    await fill('shared', numbered(2))
    await backup('shared')
    const { sendAll } = Producer.prototype
    vi.spyOn(Producer.prototype, 'sendAll').mockImplementationOnce(async function (...args) {
      await target.producer().send({ topic: 'shared', value: 'foreign' })
      return sendAll.apply(this, args)
    })
    expect((await restore('shared', '--renumber')).err).toContain('another producer is writing')
  })
})

describe('A restore at the original offsets', () => {
  const rangesOf = (client, topic) => client.admin().listOffsetRanges([{ topic, partition: 0 }])

  async function batchesOf(client, topic) {
    const backups = new BackupClient(client)
    const { ranges } = await backups.takeCut({ topics: async () => [topic], positions: async () => null })
    const found = []
    for await (const { batches } of backups.readBatches(ranges[0])) found.push(...batches.map(sha256))
    return found
  }

  async function expectIdentical(topic) {
    expect(await committed(target, topic)).toEqual(await committed(source, topic))
    expect(await rangesOf(target, topic)).toEqual(await rangesOf(source, topic))
    expect(await batchesOf(target, topic)).toEqual(await batchesOf(source, topic))
  }

  it('keeps offsets, gaps, codecs, append times and positions', async () => {
    const topic = 'kept'
    const configs = { 'message.timestamp.type': 'LogAppendTime' }
    for (const compression of ['gzip', 'none', 'lz4', 'snappy', 'zstd'])
      await fill(topic, numbered(5, 100), { configs }, { compression })
    const producer = source.producer({ transactionalId: 'keeper' })
    for (const end of ['abort', 'commit', 'abort']) {
      const transaction = await producer.beginTransaction()
      await transaction.send({ topic, value: end })
      await transaction[end]()
    }
    await expect.poll(async () => (await rangesOf(source, topic))[0].endOffset, PATIENCE).toBe(31)
    await source.admin().deleteRecords([{ topic, partition: 0, before: 2 }])
    await source.admin().alterGroupOffsets('keeper', [{ topic, partition: 0, offset: 26 }])
    await backup(topic)
    expect(await restore(topic, '--compression gzip')).toMatchObject({ code: 2 })
    expect(await restore(topic)).toMatchObject({ code: 0 })
    await expectIdentical(topic)
    expect(await target.admin().listGroupOffsets(['keeper'])).toMatchObject([{ offsets: [{ offset: 26 }] }])
    expect(await target.producer().send({ topic, value: 'next' })).toMatchObject({ offset: 31 })
  })

  it('continues after an interruption, and repeats a request without a duplicate', async () => {
    const topic = 'kept.resumed'
    await fill(topic, numbered(30, 50_000), {}, { batchBytesMax: 60_000 })
    await source.admin().deleteRecords([{ topic, partition: 0, before: 3 }])
    await backup(topic)
    const { restoreBatches } = BackupClient.prototype
    vi.spyOn(BackupClient.prototype, 'restoreBatches').mockImplementationOnce(async function (range) {
      await restoreBatches.call(this, { ...range, batches: range.batches.slice(0, 1), endOffset: 4 })
      await restoreBatches.call(this, range)
      process.emit('SIGHUP', 'SIGHUP')
    })
    expect(await restore(topic)).toMatchObject({ code: 130 })
    expect((await restore(topic, '--renumber --resume')).err).toContain('not a partial restore')
    expect(await restore(topic, '--resume')).toMatchObject({ code: 0 })
    await expectIdentical(topic)
    expect((await restore(topic, '--resume')).err).toContain('Restored 0 topics')
  })

  it('fails if another producer writes to the topic', async () => {
    const topic = 'kept.shared'
    await fill(topic, numbered(1))
    await backup(topic)
    const { restoreBatches } = BackupClient.prototype
    vi.spyOn(BackupClient.prototype, 'restoreBatches').mockImplementationOnce(async function (...args) {
      await target.producer().send({ topic, value: 'foreign' })
      return restoreBatches.apply(this, args)
    })
    expect((await restore(topic)).err).toContain('another producer is writing')
  })

  it('fills a gap of more than 2^31 offsets, and rejects batches that do not fit', async () => {
    const topic = 'kept.far'
    await target.admin().createTopics([{ name: topic }])
    const backups = new BackupClient(target)
    const offset = 2 ** 33 + 5
    const record = {
      offset,
      timestamp: Date.UTC(2100, 0, 1),
      key: null,
      value: Buffer.from('far'),
      headers: [],
    }
    const [batch] = await backups.buildBatches([record], 'none')
    const range = {
      topic,
      partition: 0,
      startOffset: 0,
      endOffset: offset + 1,
      logStartOffset: 0,
      batches: [batch],
    }
    const changed = (position, byte) => {
      const copy = batch.with(position, byte)
      sealCrc(copy)
      return { batches: [copy] }
    }
    for (const [change, code] of [
      [{ endOffset: offset }, 'INVALID_RECORD'],
      [{ batches: [batch, batch] }, 'INVALID_RECORD'],
      [{ batches: [batch.with(-2, 0)] }, 'INVALID_RECORD'],
      [{ batches: [batch.subarray(0, -1)] }, 'INVALID_RECORD'],
      [changed(22, 0x10), 'INVALID_RECORD'], // transactional
      [changed(22, 0x20), 'INVALID_RECORD'], // control
      [changed(64, 2), 'INVALID_RECORD'], // a record beyond the last offset
      [{ startOffset: 1 }, 'OFFSET_OUT_OF_RANGE'],
      [{ endOffset: 2 ** 50 }, 'INVALID_REQUEST'],
      [{ logStartOffset: offset + 2 }, 'INVALID_REQUEST'],
    ])
      await expect(backups.restoreBatches({ ...range, ...change })).rejects.toMatchObject({ code })
    await backups.restoreBatches(range)
    expect(await committed(target, topic)).toMatchObject([{ offset, value: 'far' }])
  })
})

describe('A backup of format 1, written by release 1c2432e', () => {
  const directory = join(import.meta.dirname, '../../golden/backup/format-1')

  it.each([
    ['renumbered.', ['--renumber'], [0, 1, 2, 3], 3],
    ['original.', ['--keep-offsets', '--compression', 'lz4'], [2, 3, 4, 7], 5],
  ])('is restored as %s', async (prefix, flags, offsets, position) => {
    const result = await run(targetBroker, ['restore', directory, '--prefix', prefix, ...flags])
    expect(result).toMatchObject({ code: 0 })
    const records = await committed(target, `${prefix}orders`)
    expect(records.map(({ offset }) => offset)).toEqual(offsets)
    expect(records.map(({ value }) => value)).toEqual(['2', '3', '4', 'commit'])
    expect(records[0]).toMatchObject({ key: 'k', headers: [['h', 'v']], timestamp: 1_700_000_000_000 })
    const [group] = await target.admin().listGroupOffsets(['billing'])
    expect(group.offsets).toContainEqual({
      topic: `${prefix}orders`,
      partition: 0,
      offset: position,
      metadata: 'm',
    })
  })
})

describe('A damaged backup is rejected before anything is written', () => {
  const FILE = '1-0.records.gz'
  const flip = (name, position) => (directory) => {
    const bytes = readFileSync(join(directory, name))
    bytes[(position + bytes.length) % bytes.length] ^= 1
    writeFileSync(join(directory, name), bytes)
  }
  const forged = (change) => (directory) => forge(directory, change)
  const named = (name) => forged(({ topics }) => (topics[1].name = name))

  beforeAll(async () => {
    for (const topic of ['intact', 'harmed']) await fill(topic, [{ value: randomBytes(500) }, { value: 'b' }])
    await backup('original', '-t intact harmed')
  })

  it.each([
    ['a changed record', flip(FILE, 200), 'is damaged'],
    ['a change that gzip ignores', flip(FILE, 5), 'does not match its checksum'],
    ['a truncated file', (directory) => truncateSync(join(directory, FILE), 100), 'it has 100 bytes'],
    ['a missing file', (directory) => rmSync(join(directory, FILE)), 'is missing'],
    ['a changed manifest', flip('manifest.json', 50), 'does not match its checksum'],
    ['changed checksums', flip('SHA256SUMS', -30), 'does not match manifest.json'],
    ['an interrupted backup', (directory) => rmSync(join(directory, 'SHA256SUMS')), 'incomplete'],
    ['a newer format', forged((manifest) => (manifest.version = 7)), 'format version is 7'],
    ['a path as a name', named('../../etc/passwd'), 'the name of a user topic'],
    ['an escape in a name', named('\u001b[2J'), 'the name of a user topic'],
    ['an internal topic', named('__consumer_offsets'), 'the name of a user topic'],
    ['a repeated name', named('intact'), 'distinct names'],
    [
      'a wrong count',
      forged(({ topics }) => (topics[1].partitions[0].recordCount = 1)),
      'does not have 1 records',
    ],
    ['an unknown config', forged(({ topics }) => (topics[1].configs = { '\u001b[2J': '1' })), 'harmed'],
    [
      'a position in no partition',
      forged(({ groups }) =>
        groups.push({
          groupId: 'g',
          offsets: [{ topic: 'harmed', partition: 1, offset: 0, metadata: '' }],
        }),
      ),
      'groups[0].offsets[0].partition',
    ],
    [
      'an invalid delivery state',
      forged(({ groups }) => {
        const ranges = [{ startOffset: 0, endOffset: 2, state: 0, deliveryCount: 1, dueMs: 0 }]
        const delivery = { nextOffset: 1, deadLetteredCount: 0, ranges, spans: [] }
        groups.push({ offsets: [{ topic: 'harmed', partition: 0, offset: 0, metadata: '', delivery }] })
      }),
      'exceed the next offset',
    ],
    [
      'a forged record size',
      (directory) => {
        const bytes = gzipSync(Buffer.from('00000000000000007fffffff', 'hex'))
        writeFileSync(join(directory, FILE), bytes)
        forge(directory, ({ topics }) =>
          Object.assign(topics[1].partitions[0], { fileBytes: bytes.length, sha256: sha256(bytes) }),
        )
      },
      'claims 2147483647 bytes',
    ],
  ])('%s', async (name, damage, message) => {
    cpSync(join(root, 'original'), join(root, name), { recursive: true })
    damage(join(root, name))
    const { code, err } = await restore(name)
    expect(code).not.toBe(0)
    expect(err).toContain(message)
    expect(err).not.toMatch(/\u001b|a bug/u)
    expect(await topicNames()).not.toContain('intact')
  })

  it('and --verify-only needs no cluster', async () => {
    const verify = (name) => runCommand(['restore', join(root, name), '--verify-only'])
    expect(await verify('original')).toMatchObject({
      code: 0,
      err: expect.stringContaining('Verified 2 topics'),
    })
    expect(await verify('nowhere')).toMatchObject({ code: 5 })
  })
})

describe('A backup', () => {
  /** Runs `act` after the offset ranges were fixed and before the records are read. */
  function beforeReading(act) {
    const { readBatches: read } = BackupClient.prototype
    vi.spyOn(BackupClient.prototype, 'readBatches').mockImplementationOnce(async function* (...args) {
      await act()
      yield* read.apply(this, args)
    })
  }

  it('takes all user topics by default, and never overwrites', async () => {
    await fill('all', numbered(1))
    await source.admin().alterGroupOffsets('any', [{ topic: 'all', partition: 0, offset: 1 }])
    expect(await backup('all', '')).toMatchObject({ code: 0 })
    const names = (await source.admin().listTopics()).map(({ name }) => name)
    expect(manifestOf(join(root, 'all')).topics.map(({ name }) => name)).toEqual(names)
    const files = readdirSync(join(root, 'all'))
    expect((await backup('all')).err).toContain('not empty')
    expect(readdirSync(join(root, 'all'))).toEqual(files)
    expect((await backup('all/manifest.json', '')).err).toMatch(/Cannot write a backup to .*EEXIST/)
    expect(await backup('__consumer_offsets')).toMatchObject({ code: 2 })
    expect(await backup('missing')).toMatchObject({ code: 5 })
  })

  it('holds what was committed behind an open transaction, with the position that was committed with it', async () => {
    const topics = ['debit', 'credit']
    for (const topic of [...topics, 'requests']) await fill(topic, numbered(topic === 'requests' ? 9 : 0))
    const position = (offset) => [{ topic: 'requests', partition: 0, offset }]
    const [producer, other] = ['transfers', 'unrelated'].map((id) => source.producer({ transactionalId: id }))
    const open = await other.beginTransaction()
    await open.send({ topic: 'credit', value: 'commits later' })
    for (const [index, end] of ['commit', 'abort', 'commit', null].entries()) {
      const transaction = await producer.beginTransaction()
      await transaction.sendAll(topics.map((topic) => ({ topic, value: String(index) })))
      await transaction.sendOffsets('teller', position(index + 1))
      if (end !== null) await transaction[end]()
    }
    beforeReading(() => open.commit())
    expect(await backup('transfers', '-t debit credit requests')).toMatchObject({ code: 0 })
    await restore('transfers')
    for (const topic of topics)
      expect((await committed(target, topic)).map(({ value }) => value)).toEqual(['0', '2'])
    expect(await target.admin().listGroupOffsets(['teller'])).toMatchObject([{ offsets: position(3) }])
    await producer.close()
  })

  it('keeps a value that compaction would remove after the cut', async () => {
    const topic = 'pinned'
    const configs = { 'cleanup.policy': 'compact', 'segment.bytes': '1024', 'min.cleanable.dirty.ratio': '0' }
    const values = async (client, name = topic) =>
      (await committed(client, name)).map(({ value }) => value[0])
    const overwrite = async (name) => {
      for (const letter of 'bcd') await fill(name, [{ key: 'k', value: letter.repeat(1024) }])
    }
    for (const name of [topic, 'unpinned']) await fill(name, [{ key: 'k', value: 'a' }], { configs })
    beforeReading(async () => {
      for (const name of [topic, 'unpinned']) await overwrite(name)
      await expect.poll(() => values(source, 'unpinned'), PATIENCE).toEqual(['c', 'd'])
    })
    await backup(topic)
    await restore(topic)
    expect(await values(target)).toEqual(['a'])
    await expect.poll(() => values(source), PATIENCE).toEqual(['c', 'd'])
  })

  it('starts over if a topic becomes compacted', async () => {
    await fill('turning', [{ key: 'k', value: 'a' }])
    const set = { 'cleanup.policy': 'compact' }
    beforeReading(() => source.admin().alterConfigs([{ type: 'topic', name: 'turning', set }]))
    expect(await backup('turning')).toMatchObject({ code: 0, err: expect.stringContaining('Starting over') })
    expect(manifestOf(join(root, 'turning')).topics[0].configs).toEqual(set)
  })

  it('without a cut, waits for an open transaction and then names it', async () => {
    await fill('waiting', [])
    const producer = source.producer({ transactionalId: 'slow' })
    const transaction = await producer.beginTransaction()
    await transaction.send({ topic: 'waiting', value: 'x' })
    vi.spyOn(BackupClient.prototype, 'takeCut').mockResolvedValue(null)
    const { code, err } = await backup('waiting', '-t waiting --timeout 200ms')
    expect([code, err]).toEqual([1, expect.stringMatching(/that needs Millrace.*transaction of "slow"/s)])
    await transaction.commit()
    await roundTrip('waiting')
    expect(manifestOf(join(root, 'waiting')).isExact).toBe(false)
  })

  it('keeps the configs of a queue that has no worker yet, and replaces none', async () => {
    for (const name of ['mailer', 'tuned', 'unrelated']) {
      await fill(name, numbered(1))
      await source.admin().configureQueue(name, { from: 'beginning' })
    }
    await target.admin().configureQueue('tuned', { deadLetterTopic: 'dlq.tuned' })
    await backup('mails', '-t mailer tuned')
    expect((await restore('mails')).err).toContain('Skipping the configs of group "tuned"')
    expect(await overridesOf(target, 'unrelated', 'group')).toEqual({})
    expect(await overridesOf(target, 'mailer', 'group')).toEqual({ 'share.auto.offset.reset': 'earliest' })
    expect(Object.values(await overridesOf(target, 'tuned', 'group'))).toEqual(['dlq.tuned'])
  })

  it('stops at the offsets of its start, and reports what retention deleted first', async () => {
    const topic = 'moving'
    await fill(topic, numbered(5))
    beforeReading(async () => {
      await fill(topic, [{ value: 'later' }])
      await source.admin().deleteRecords([{ topic, partition: 0, before: 2 }])
    })
    expect((await backup(topic)).err).toContain('2 offsets of moving were deleted')
    await restore(topic)
    expect((await committed(target, topic)).map(({ value }) => value)).toEqual(['2', '3', '4'])
  })

  it('fails if a topic is recreated', async () => {
    await fill('recreated', numbered(2))
    beforeReading(async () => {
      await source.admin().deleteTopics(['recreated'])
      await fill('recreated', numbered(3))
    })
    expect((await backup('recreated')).err).toMatch(/Cannot back up recreated.* during the backup/)
    expect(existsSync(join(root, 'recreated'))).toBe(false)
  })

  it('fails if a partition makes no progress', async () => {
    await fill('stalled', numbered(2))
    const { readBatches } = BackupClient.prototype
    vi.spyOn(BackupClient.prototype, 'readBatches').mockImplementationOnce(function (range, options) {
      return readBatches.call(this, { ...range, endOffset: 3 }, { ...options, timeoutMs: 20 })
    })
    expect(await backup('stalled')).toMatchObject({
      code: 1,
      err: expect.stringContaining('stalled-0: no progress'),
    })
  })

  it('removes its files when it is interrupted, and leaves a directory that it did not create', async () => {
    await fill('interrupted', numbered(2))
    mkdirSync(join(root, 'interrupted'))
    beforeReading(() => process.emit('SIGHUP', 'SIGHUP'))
    expect(await backup('interrupted')).toMatchObject({ code: 130 })
    expect(readdirSync(join(root, 'interrupted'))).toEqual([])
  })
})
