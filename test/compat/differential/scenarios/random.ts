/** Seeded random request sequences, each request in a random version. SEED sets the first seed and SEEDS their number. */
import { Prng } from '../../../../src/env/sim/prng.ts'
import { CODEC_NAMES } from '../../../../src/records/compression/codec.ts'
import { versionsOf } from '../../../support/raw-client.ts'
import { batch, DAY, showTime, T0 } from '../batches.ts'
import { LEADER, TIMEOUT_MS } from '../session.ts'
import * as requests from './requests.ts'

const FIRST_SEED = Number(process.env['SEED'] ?? 1)
const SEED_COUNT = Number(process.env['SEEDS'] ?? 4)
const STEPS = 200

const CONFIG_VALUES = {
  'max.message.bytes': ['5000', '1000000', '-1'],
  'message.timestamp.before.max.ms': [String(DAY), '9223372036854775807'],
  'compression.type': ['producer', 'uncompressed', 'lz4', 'x'],
  'retention.ms': ['-1', String(100 * DAY), '-2'],
}

/** `[weight, API, action]`. An action gets the state of the sequence, and returns after its response. */
const ACTIONS = [
  [12, 'Produce', produce],
  [8, 'Fetch', fetch],
  [5, 'ListOffsets', listOffsets],
  [1, 'DeleteRecords', deleteRecords],
  [1, 'OffsetForLeaderEpoch', ({ s, label, topic, fields }) => requests.epochEnd(s, label, topic, 0, fields)],
  [1, 'Metadata', ({ s, label, topic, fields }) => requests.metadata(s, label, [topic.name], fields)],
  [1, 'CreatePartitions', addPartition],
  [1, 'DeleteTopics', recreateTopic],
  [2, 'IncrementalAlterConfigs', alterConfig],
  [
    1,
    'DescribeConfigs',
    ({ s, label, topic, fields }) =>
      requests.describeConfigs(s, label, requests.topicResource(topic), Object.keys(CONFIG_VALUES), fields),
  ],
  [
    4,
    'OffsetCommit',
    ({ s, label, group, topic, offset, caller, fields }) =>
      requests.commit(s, label, group, topic, offset, { ...caller, ...fields }),
  ],
  [
    3,
    'OffsetFetch',
    ({ s, label, group, topic, fields }) => requests.fetchOffsets(s, label, group, topic, fields),
  ],
  [
    1,
    'OffsetDelete',
    ({ s, label, group, topic, fields }) => requests.deleteOffset(s, label, group, topic, fields.partition),
  ],
  [2, 'JoinGroup', join],
  [3, 'SyncGroup', asCaller],
  [1, 'Heartbeat', asCaller],
  [1, 'LeaveGroup', leave],
  [1, 'DescribeGroups', ({ s, label, group, fields }) => requests.describeGroup(s, label, group, fields)],
  [1, 'ListGroups', ({ s, label, group, fields }) => requests.listGroups(s, label, group, fields)],
  [1, 'DeleteGroups', deleteGroup],
].flatMap(([weight, api, action]) => Array(weight).fill({ api, action }))

const NO_MEMBER = { memberId: '', generationId: -1 }

async function runSequence(s, seed) {
  const random = new Prng(seed, 'differential')
  const topics = [await newTopic(s, 't'), await newTopic(s, 'u')]
  const group = { ...(await s.group('g')), member: NO_MEMBER }
  const { producerId } = await s.send('InitProducerId', { transactionalId: null })
  // Keeps the group from having neither members nor offsets (see `empty-group` in ../deliberate.ts).
  const anchor = await s.createTopic('anchor')
  await requests.commit(s, 'anchor', group, anchor, 0)
  for (let step = 0; step < STEPS; step++) {
    const { api, action } = random.pick(ACTIONS)
    const topic = random.pick(topics)
    const partition = random.pick([0, 0, 0, 0, 1, 2])
    const log = topic.logs[partition]
    const { memberId, generationId } = random.pick([
      group.member,
      group.member,
      NO_MEMBER,
      { ...group.member, generationId: 1 },
    ])
    await action({
      s,
      api,
      random,
      anchor,
      topic,
      log,
      group,
      producerId,
      label: `step ${step}`,
      offset: random.below(log.endOffset + 2),
      caller: { memberId, generationId, generationIdOrMemberEpoch: generationId },
      fields: { version: random.pick(versionsOf(api)), partition, partitionIndex: partition },
    })
  }
}

async function newTopic(s, shortName) {
  const logs = Array.from({ length: 3 }, () => ({
    endOffset: 0,
    producerEpoch: 0,
    sequence: 0,
    lastBatch: null,
  }))
  return { ...(await s.createTopic(shortName, { partitions: 2 })), shortName, logs }
}

async function produce({ s, label, random, topic, log, producerId, fields }) {
  if (random.chance(0.1) && log.lastBatch !== null)
    return requests.produce(s, `${label} repeated`, topic, log.lastBatch, fields)
  const records = Array.from({ length: 1 + random.below(4) }, () => ({
    key: random.pick([null, '', 'a', 'b']),
    value: random.chance(0.05) ? 'x'.repeat(6000) : random.pick([null, '', label]),
    timestamp: random.chance(0.05) ? T0 + random.pick([-2, 2]) * DAY : T0 + random.below(100),
    headers: random.pick([[], [['h', label]]]),
  }))
  const { producerEpoch, sequence } = log
  const next = { producerId, producerEpoch, sequence }
  const gap = { ...next, sequence: 2 * sequence }
  const bumped = { producerId, producerEpoch: producerEpoch + 1, sequence: 0 }
  const producer = random.pick([{}, {}, next, next, next, gap, bumped])
  const codec = random.pick(CODEC_NAMES)
  log.lastBatch = batch(records, { ...producer, codec })
  const { responses } = await requests.produce(s, `${label} ${codec}`, topic, log.lastBatch, fields)
  const { errorCode, baseOffset } = responses[0].partitionResponses[0]
  if (errorCode !== 0) return
  log.endOffset = baseOffset + records.length
  if ('sequence' in producer) Object.assign(log, producer, { sequence: producer.sequence + records.length })
}

function fetch({ s, label, topic, offset, fields }) {
  return requests.fetch(s, `${label} offset ${offset}`, topic, offset, fields)
}

function deleteRecords({ s, label, topic, log, offset, fields }) {
  log.isTrimmed = true
  return requests.deleteRecords(s, `${label} offset ${offset}`, topic, offset, fields)
}

function listOffsets({ s, label, random, topic, log, fields }) {
  // Avoids `deleted-max-timestamp` in ../deliberate.ts.
  const special = log.isTrimmed ? [-1, -2, 0] : [-1, -2, -3, 0]
  const time = random.chance(0.5) ? random.pick(special) : T0 + random.below(100)
  return requests.listOffsets(s, `${label} time ${showTime(time)}`, topic, time, fields)
}

function addPartition({ s, api, label, topic, fields }) {
  const topics = [{ ...topic, count: 3, assignments: [{ brokerIds: [LEADER] }] }]
  return s.compare(label, api, { topics, timeoutMs: TIMEOUT_MS }, fields)
}

async function recreateTopic({ s, api, label, topic, fields }) {
  const { name } = topic
  await s.compare(label, api, { topics: [{ name }], topicNames: [name], timeoutMs: TIMEOUT_MS }, fields)
  Object.assign(topic, await newTopic(s, topic.shortName))
}

function alterConfig({ s, label, random, topic, fields }) {
  const [key, values] = random.pick(Object.entries(CONFIG_VALUES))
  const change = random.chance(0.2) ? [requests.DELETE, key] : [requests.SET, key, random.pick(values)]
  return requests.alterConfigs(s, `${label} ${change}`, requests.topicResource(topic), [change], fields)
}

/** The group has at most one member, so no request waits for another. */
async function join({ s, label, group, fields }) {
  const { memberId, generationId } = await requests.joinNew(s, label, group, { ...group.member, ...fields })
  group.member = { memberId, generationId }
}

async function leave({ s, label, group, fields }) {
  await requests.leave(s, label, group, { ...group.member, ...fields })
  group.member = NO_MEMBER
}

async function deleteGroup({ s, label, group, anchor, fields }) {
  await requests.deleteGroup(s, label, group, fields)
  await requests.commit(s, label, group, anchor, 0)
}

function asCaller({ s, api, label, group, caller, fields }) {
  const assignments = [{ ...caller, assignment: Buffer.from(label) }]
  return requests.toCoordinator(s, label, api, group, {
    protocolType: 'consumer',
    protocolName: 'range',
    assignments,
    ...caller,
    ...fields,
  })
}

export const randomScenarios = Array.from({ length: SEED_COUNT }, (_, at) => ({
  name: `random: SEED=${FIRST_SEED + at}`,
  apis: [],
  run: (s) => runSequence(s, FIRST_SEED + at),
}))
