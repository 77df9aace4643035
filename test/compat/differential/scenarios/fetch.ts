/** Reading records and offsets, and deleting records. */
import { batch, showTime, someRecords, T0 } from '../batches.ts'
import { TIMEOUT_MS } from '../session.ts'
import { LONG_MAX, LONG_MIN } from '../wire.ts'
import { deleteRecords, epochEnd, fetch, listOffsets, produce } from './requests.ts'

/** Partition 0 has offsets 0 to 8 in three batches, the newest timestamps in the second. Partition 1 is empty. */
async function filledTopic(s) {
  const topic = await s.createTopic('t', { partitions: 2 })
  await produce(s, 'first batch', topic, batch(someRecords(3)))
  await produce(s, 'second batch', topic, batch(someRecords(3, T0 + 200).reverse(), { codec: 'gzip' }))
  await produce(s, 'third batch', topic, batch(someRecords(3, T0 + 100)))
  return topic
}

async function wrongTargets(s, request, topic) {
  await request(s, 'unknown topic', s.unknownTopic, 0)
  for (const partition of [-1, 2]) await request(s, `partition ${partition}`, topic, 0, { partition })
  await request(s, 'broker without a replica', topic, 0, { node: 2, tcp: true })
  await request(s, 'future leader epoch', topic, 0, { currentLeaderEpoch: 5 })
  await request(s, 'no topics', topic, 0, { topics: [] })
}

async function fetches(s) {
  const topic = await filledTopic(s)
  await wrongTargets(s, fetch, topic)
  for (const offset of [0, 4, 9, 10, -1, LONG_MAX, LONG_MIN])
    await fetch(s, `offset ${offset}`, topic, offset)
  for (const limit of [0, 1, 250]) {
    await fetch(s, `partition limit ${limit}`, topic, 0, { partitionMaxBytes: limit })
    await fetch(s, `response limit ${limit}`, topic, 0, { maxBytes: limit })
  }
  await fetch(s, 'read committed', topic, 0, { isolationLevel: 1 })
  await fetch(s, 'wait expires', topic, 6, { minBytes: 10_000, maxWaitMs: 10 })
  const waiting = fetch(s, 'woken by a write', topic, 0, {
    partition: 1,
    minBytes: 1,
    maxWaitMs: TIMEOUT_MS,
    ignore: ['highWatermark', 'lastStableOffset'],
  })
  await produce(s, 'wakes the fetch', topic, batch(someRecords(1)), { partition: 1 })
  await waiting
  const partitions = [1, 0].map((partition) => ({ partition, partitionMaxBytes: 1 }))
  await fetch(s, 'only the first partition exceeds its limit', topic, 0, {
    topics: [{ ...topic, partitions }],
  })
  await deleteRecords(s, 'inside a batch', topic, 4)
  for (const offset of [3, 4]) await fetch(s, `offset ${offset} after deletion`, topic, offset)
  await produce(s, 'zstd', topic, batch(someRecords(1), { codec: 'zstd' }))
  await fetch(s, s.version('Fetch') < 10 ? 'zstd batch in an old version' : 'zstd batch', topic, 9)
  if (s.version('Fetch') >= 7) await fetchSession(s, topic)
}

async function fetchSession(s, topic) {
  const { sessionId } = await fetch(s, 'session: open', topic, 10, { sessionEpoch: 0, direct: true })
  const next = (label, sessionEpoch, fields) =>
    fetch(s, `session: ${label}`, topic, 0, { sessionId, sessionEpoch, topics: [], direct: true, ...fields })
  await next('no change', 1)
  await produce(s, 'session: write', topic, batch(someRecords(1)))
  await next('new records', 2)
  await next('wrong epoch', 9)
  await next('names and IDs mixed', 3, { version: s.version('Fetch') >= 13 ? 12 : 13 })
  await next('forget the partition', 3, {
    forgottenTopicsData: [{ ...topic, partitions: [0] }],
    topics: [{ ...topic, partitions: [{ partition: 1, partitionMaxBytes: 1000 }] }],
  })
  await next('close', -1)
  await next('closed', 4)
}

async function offsets(s) {
  const topic = await filledTopic(s)
  await wrongTargets(s, listOffsets, topic)
  async function lookUp(state, fields) {
    for (const time of [
      -1,
      -2,
      -3,
      -4,
      -5,
      -6,
      -7,
      0,
      T0 + 1,
      T0 + 101,
      T0 + 202,
      T0 + 203,
      LONG_MAX,
      LONG_MIN,
    ])
      await listOffsets(s, `${state}, time ${showTime(time)}`, topic, time, fields)
  }
  await lookUp('filled')
  await lookUp('empty', { partition: 1 })
  await listOffsets(s, 'read committed', topic, -1, { isolationLevel: 1 })
  await listOffsets(s, 'duplicate partition', topic, 0, {
    topics: [{ ...topic, partitions: [{ timestamp: -1 }, { timestamp: -2 }] }],
  })
  await deleteRecords(s, 'inside a batch', topic, 4)
  await lookUp('partly deleted')
}

async function deletion(s) {
  const topic = await filledTopic(s)
  await wrongTargets(s, deleteRecords, topic)
  await wrongTargets(s, epochEnd, topic)
  for (const partition of [0, 1])
    for (const epoch of [-1, 0, 1]) await epochEnd(s, `epoch ${epoch}`, topic, epoch, { partition })
  for (const offset of [2, 1, 10, -2, LONG_MAX, LONG_MIN, -1, 9]) {
    await deleteRecords(s, `offset ${offset}`, topic, offset)
    await listOffsets(s, `start after offset ${offset}`, topic, -2)
  }
  await produce(s, 'after deleting everything', topic, batch(someRecords(1)))
  for (const policy of ['compact', 'compact,delete']) {
    const compacted = await s.createTopic(policy.replace(',', '-'), { configs: { 'cleanup.policy': policy } })
    await deleteRecords(s, policy, compacted, 0)
  }
}

export const fetchScenarios = [
  { name: 'fetch: records and sessions', apis: ['Fetch'], run: fetches },
  { name: 'fetch: offsets by time', apis: ['ListOffsets'], run: offsets },
  {
    name: 'fetch: deleted records and leader epochs',
    apis: ['DeleteRecords', 'OffsetForLeaderEpoch'],
    run: deletion,
  },
]
