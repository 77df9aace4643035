/** Produce requests, the validation of records, and idempotence. */
import { CODEC_NAMES } from '../../../../src/records/compression/codec.ts'
import {
  batch,
  CONTROL,
  DAY,
  DELETE_HORIZON,
  LOG_APPEND_TIME,
  someRecords,
  T0,
  TRANSACTIONAL,
} from '../batches.ts'
import { LEADER } from '../session.ts'
import { fetch, listOffsets, produce } from './requests.ts'

const THREE = someRecords(3)
const at = (...timestamps) => timestamps.map((timestamp) => ({ timestamp }))
const append = (bytes) => Buffer.concat([bytes, Buffer.of(1, 2, 3)])

async function requests(s) {
  const topic = await s.createTopic('t', {
    partitions: 2,
    configs: { 'cleanup.policy': 'compact', 'max.message.bytes': 1000 },
  })
  const records = batch(THREE)
  for (const codec of CODEC_NAMES) await produce(s, codec, topic, batch(THREE, { codec }))
  for (const acks of [0, 1, 2, -2]) await produce(s, `acks ${acks}`, topic, records, { acks })
  for (const partition of [-1, 2]) await produce(s, `partition ${partition}`, topic, records, { partition })
  await produce(s, 'unknown topic', s.unknownTopic, records)
  await produce(s, 'invalid topic name', { ...s.unknownTopic, name: 'a b' }, records)
  await produce(s, 'offsets topic', { ...s.unknownTopic, name: '__consumer_offsets' }, records)
  await produce(s, 'broker without a replica', topic, records, { node: 2, tcp: true })
  await produce(s, 'null key', topic, batch([{}, { key: null }, {}]))
  await produce(s, 'future timestamp', topic, batch(at(T0, T0 + DAY)))
  await produce(s, 'too large', topic, batch([{ value: 'x'.repeat(1000) }]))
  await produce(
    s,
    'small only when compressed',
    topic,
    batch([{ value: 'x'.repeat(5000) }], { codec: 'gzip' }),
  )
  await produce(s, 'no topics', topic, records, { topicData: [] })
  const partitionData = [records, batch(THREE, { crc: 1 }), records].map((each, index) => ({
    index,
    records: each,
  }))
  await produce(s, 'partly valid', topic, records, { topicData: [{ ...topic, partitionData }] })
  await fetch(s, 'stored', topic, 0)
}

/** By label: records and batch options. */
const BATCHES = {
  'null and empty fields': [
    [
      { key: null, value: null },
      {
        key: '',
        value: '',
        headers: [
          ['', null],
          ['h', ''],
          ['h', 'ü'],
        ],
      },
    ],
  ],
  'null header key': [[{ headers: [[null, 'x']] }]],
  'record attributes': [[{ attributes: 1 }]],
  'padded record': [[{ padding: 2 }]],
  'no records': [[]],
  'wrong CRC': [THREE, { crc: 1 }],
  'count too high': [THREE, { count: 4, lastOffsetDelta: 3 }],
  'count too low': [THREE, { count: 2, lastOffsetDelta: 1 }],
  'negative count': [THREE, { count: -1 }],
  'wrong last offset delta': [THREE, { lastOffsetDelta: 5 }],
  'wrong offset deltas': [[{}, { offsetDelta: 0 }, { offsetDelta: 7 }]],
  'base offset 5': [THREE, { baseOffset: 5 }],
  'leader epoch 5': [THREE, { leaderEpoch: 5 }],
  'truncated record': [THREE, { editRecords: (bytes) => bytes.subarray(0, -2) }],
  'bytes after the records': [THREE, { editRecords: append }],
  'garbage payload': [THREE, { editPayload: () => Buffer.alloc(40, 0x7f) }],
  'unset max timestamp': [THREE, { maxTimestamp: -1 }],
  'max timestamp too low': [at(T0, T0 - 10 * DAY), { maxTimestamp: T0 - 10 * DAY }],
  'max timestamp too high': [THREE, { maxTimestamp: T0 + 10 * DAY }],
  'no timestamps': [at(-1, -1)],
  'negative timestamp': [at(-5)],
  'timestamp 2^63-1': [at(2n ** 63n - 1n)],
  'log append time flag': [THREE, { attributes: LOG_APPEND_TIME }],
  'control flag': [THREE, { attributes: CONTROL }],
  'transactional flag': [THREE, { attributes: TRANSACTIONAL }],
  'delete horizon flag': [THREE, { attributes: DELETE_HORIZON }],
  'producer ID without a sequence': [THREE, { producerId: 900_000, producerEpoch: 0 }],
}

/** Each case has a partition of its own, so that one difference does not shift the offsets of the others. */
async function produceEach(s, cases) {
  const topic = await s.createTopic('t', { partitions: cases.length })
  for (const [partition, [label, records]] of cases.entries()) {
    await produce(s, label, topic, records, { partition })
    await fetch(s, label, topic, 0, { partition, ignore: ['lastStableOffset'] })
  }
}

function validation(codec) {
  const cases = Object.entries(BATCHES).map(([label, [records, options]]) => [
    `${label} (${codec})`,
    batch(records, { codec, ...options }),
  ])
  return { name: `produce: validation with codec ${codec}`, apis: [], run: (s) => produceEach(s, cases) }
}

function framing(s) {
  const valid = batch(THREE)
  return produceEach(s, [
    // Null records cannot be compared: Kafka never responds.
    ['zero bytes', Buffer.alloc(0)],
    ['partial header', valid.subarray(0, 30)],
    ['partial batch', valid.subarray(0, -1)],
    ['bytes after the batch', append(valid)],
    ['two batches', Buffer.concat([valid, valid])],
    ['negative length', batch(THREE, { length: -1 })],
    ['unknown codec', batch(THREE, { attributes: 5 })],
    ...[1, 3].map((magic) => [`magic ${magic}`, batch(THREE, { magic })]),
  ])
}

async function topicRules(s) {
  const bounds = { 'message.timestamp.before.max.ms': DAY, 'message.timestamp.after.max.ms': DAY }
  const bounded = await s.createTopic('bounded', {
    configs: { ...bounds, 'cleanup.policy': 'compact,delete' },
  })
  const stamped = await s.createTopic('stamped', {
    configs: { ...bounds, 'message.timestamp.type': 'LogAppendTime' },
  })
  const cases = {
    'within bounds': at(T0, T0 + DAY / 2),
    'too old and too new': at(T0, T0 - 2 * DAY, T0, T0 + 2 * DAY),
    'no timestamp': at(-1),
    'null keys': [{ key: null }, {}, { key: null }],
    'null key and too old': [{ key: null }, { timestamp: 5 }],
    'null key and too old in one record': [{ key: null, timestamp: 5 }],
  }
  for (const topic of [bounded, stamped]) {
    for (const codec of ['none', 'lz4'])
      for (const [label, records] of Object.entries(cases))
        await produce(s, `${label} (${codec})`, topic, batch(records, { codec }))
    await fetch(s, 'stored', topic, 0)
    await listOffsets(s, 'by time', topic, T0 + 1)
  }
  const small = await s.createTopic('small', {
    configs: { 'segment.bytes': 2 ** 20, 'max.message.bytes': 2 ** 21 },
  })
  await produce(s, 'larger than a segment', small, batch([{ value: 'x'.repeat(2 ** 20) }]))
}

async function recompression(s) {
  for (const target of ['uncompressed', ...CODEC_NAMES.slice(1)]) {
    const topic = await s.createTopic(target, {
      configs: { 'compression.type': target, 'max.message.bytes': 2000 },
    })
    for (const codec of CODEC_NAMES) await produce(s, `from ${codec}`, topic, batch(THREE, { codec }))
    for (const codec of ['none', 'gzip'])
      await produce(s, `large from ${codec}`, topic, batch([{ value: 'x'.repeat(5000) }], { codec }))
    await fetch(s, 'recompressed', topic, 0)
    await fetch(s, 'version without zstd', topic, 0, { version: 9 })
  }
}

async function producerIds(s) {
  const init = (label, fields) => s.compare(label, 'InitProducerId', { transactionalId: null, ...fields })
  const { producerId } = await init('new')
  await init('existing', { producerId, producerEpoch: 0 })
  await init('ID without an epoch', { producerId })
  await init('epoch without an ID', { producerEpoch: 0 })
  await init('empty transactional ID', { transactionalId: '' })
}

async function idempotence(s) {
  const topic = await s.createTopic('t', { partitions: 3 })
  const { producerId } = await s.send('InitProducerId', { transactionalId: null }, { node: LEADER })
  const send = (label, producerEpoch, sequence, count = 2, partition = 0) =>
    produce(s, label, topic, batch(someRecords(count), { producerId, producerEpoch, sequence }), {
      partition,
    })
  await send('first', 0, 0)
  await send('duplicate', 0, 0)
  await send('overlap', 0, 1)
  await send('same start and another length', 0, 0, 1)
  await send('gap', 0, 5)
  for (const sequence of [2, 4, 6, 8, 10]) await send(`sequence ${sequence}`, 0, sequence)
  await send('duplicate of the fifth last', 0, 2)
  await send('duplicate of the sixth last', 0, 0)
  await send('new epoch, not from 0', 1, 12)
  await send('new epoch', 1, 0)
  await send('old epoch', 0, 12)
  await send('negative epoch', -1, 2)
  await fetch(s, 'stored', topic, 0)
  await send('unknown producer on an empty partition, not from 0', 0, 7, 2, 1)
  await produce(s, 'another producer', topic, batch(THREE), { partition: 2 })
  await send('unknown producer, not from 0', 0, 2 ** 31 - 2, 3, 2)
  await send('wrapped sequence', 0, 1, 1, 2)
}

export const produceScenarios = [
  { name: 'produce: requests', apis: ['Produce'], run: requests },
  ...CODEC_NAMES.map(validation),
  { name: 'produce: batch framing', apis: [], run: framing },
  { name: 'produce: topic rules', apis: [], run: topicRules },
  { name: 'produce: compression.type', apis: [], run: recompression },
  { name: 'produce: producer IDs', apis: ['InitProducerId'], run: producerIds },
  { name: 'produce: idempotence', apis: [], run: idempotence },
]
