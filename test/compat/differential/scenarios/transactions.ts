/** Transactions in both protocols, their offsets, and the APIs that tools use. */
import { errorCode } from '../../../../src/protocol/errors.ts'
import { batch, someRecords, TRANSACTIONAL } from '../batches.ts'
import { LEADER } from '../session.ts'
import {
  commit,
  deleteGroup,
  deleteOffset,
  fetch,
  fetchOffsets,
  joinNew,
  listOffsets,
  produce,
} from './requests.ts'

const TIMEOUT = { transactionTimeoutMs: 600_000 }
const READ_COMMITTED = { isolationLevel: 1 }
/** The last version of Produce that does not add its partition to the transaction. */
const VERIFIED_PRODUCE = { version: 11 }

/** One transactional id. It adopts each producer id and epoch that it is given. */
async function startProducer(s) {
  const transactionalId = s.name('id')
  const { coordinators } = await s.send('FindCoordinator', { keyType: 1, coordinatorKeys: [transactionalId] })
  const node = coordinators[0].nodeId
  const identity = { transactionalId, producerId: -1, producerEpoch: -1 }
  const described = { transactionalIds: [transactionalId] }

  async function call(label, api, fields) {
    const response = await s.compare(label, api, { ...identity, ...fields }, { node, ...fields })
    const { producerId, producerEpoch } = response
    if (response.errorCode === 0 && producerId >= 0) Object.assign(identity, { producerId, producerEpoch })
    // Markers are written after the response.
    if (api === 'EndTxn' || response.errorCode === errorCode('CONCURRENT_TRANSACTIONS'))
      await s.poll(
        'DescribeTransactions',
        described,
        { node },
        ({ transactionStates: [state] }) => !state.transactionState.startsWith('Prepare'),
      )
    return response
  }

  const producer = {
    identity,
    node,
    call,
    init: (label, fields) =>
      call(label, 'InitProducerId', { ...TIMEOUT, producerId: -1, producerEpoch: -1, ...fields }),
    end: (label, committed, fields) => call(label, 'EndTxn', { committed, ...fields }),
    describe: (label, fields) => call(label, 'DescribeTransactions', { ...described, ...fields }),
    add(label, topic, partitions, fields) {
      const transaction = { ...identity, topics: [{ ...topic, partitions }], ...fields }
      return call(label, 'AddPartitionsToTxn', {
        transactions: [transaction],
        v3AndBelowTransactionalId: transaction.transactionalId,
        v3AndBelowProducerId: transaction.producerId,
        v3AndBelowProducerEpoch: transaction.producerEpoch,
        v3AndBelowTopics: transaction.topics,
      })
    },
    write(label, topic, fields) {
      const records = batch(someRecords(2), {
        ...identity,
        sequence: 0,
        attributes: TRANSACTIONAL,
        ...fields,
      })
      return produce(s, label, topic, records, { transactionalId, ...fields })
    },
  }
  await producer.add('unknown ID', await s.createTopic('other'), [0])
  await producer.end('unknown ID', true)
  await producer.describe('unknown ID')
  await producer.init('first instance')
  return producer
}

async function coordinator(s) {
  const topic = await s.createTopic('t', { partitions: 2 })
  const p = await startProducer(s)
  for (const transactionTimeoutMs of [-1, 0, 900_001])
    await p.init(`timeout ${transactionTimeoutMs}`, { transactionTimeoutMs })
  await p.init('wrong broker', { node: (p.node % 3) + 1, tcp: true })
  const first = { ...p.identity }
  await p.init('epoch bump', first)
  await p.init('epoch bump, repeated', first)
  await p.init('second instance')
  await p.init('fenced instance', first)
  await p.describe('empty')
  await p.end('commit without a transaction', true)
  await p.end('abort without a transaction', false)
  await p.add('unknown partition', topic, [0, 7])
  for (const [label, fields] of Object.entries({
    'old epoch': first,
    'future epoch': { producerEpoch: 99 },
    'other producer ID': { producerId: 987_654_321 },
  })) {
    await p.add(label, topic, [0], fields)
    await p.call(label, 'AddOffsetsToTxn', { groupId: 'g', ...fields })
    await p.end(label, true, fields)
  }
  await p.end('empty ID', true, { transactionalId: '' })
  for (const committed of [true, false]) {
    const during = { ...p.identity }
    await p.add('valid', topic, [0])
    await p.add('verify only', topic, [0, 1], { verifyOnly: true })
    await p.call('valid', 'AddOffsetsToTxn', { groupId: 'g' })
    await p.describe('open')
    await p.end('valid', committed)
    await p.end('repeated', committed, during)
    await p.end('opposite decision', !committed, during)
    await p.describe('ended')
  }
  await p.add('before a takeover', topic, [0])
  const zombie = { ...p.identity }
  await p.init('open transaction')
  await p.describe('aborted by a takeover')
  await p.end('commit during a takeover', true, zombie)
  await p.init('after the abort')
  await p.end('commit after a takeover', true, zombie)
  await p.add('after a takeover', topic, [0])
  await p.init('fenced instance, open transaction', zombie)
}

async function writes(s) {
  const topic = await s.createTopic('t', { partitions: 2 })
  const p = await startProducer(s)
  const bumpsEpoch = s.version('Produce') > VERIFIED_PRODUCE.version
  const end = { version: bumpsEpoch ? 5 : 4 }
  await p.init('second instance')
  await p.write('old epoch', topic, { producerEpoch: 0 })
  await p.write('other producer ID', topic, { producerId: 987_654_321 })
  await p.write('partition not added', topic, { partition: 1 })
  await p.add('valid', topic, [0])
  await p.write('first write', topic)
  await p.write('duplicate', topic)
  await p.write('plain batch inside a transaction', topic, { sequence: 2, attributes: 0 })
  await listOffsets(s, 'open transaction', topic, -1, READ_COMMITTED)
  const aborted = { ...p.identity }
  await p.end('abort', false, end)
  await p.write('late write', topic, { ...aborted, sequence: 2 })
  await p.add('next transaction', topic, [0])
  await p.write('next transaction', topic, { sequence: bumpsEpoch ? 0 : 2 })
  await p.end('commit', true, end)
  await fetch(s, 'aborted and committed', topic, 0, READ_COMMITTED)
  await p.add('last transaction', topic, [1])
  await p.write('transactional with acks=1', topic, { partition: 1, acks: 1 })
}

async function offsets(s) {
  const topic = await s.createTopic('t', { partitions: 2 })
  const group = await s.group('g')
  const p = await startProducer(s)
  const read = (label, requireStable = true) => fetchOffsets(s, label, group, topic, { requireStable })
  const send = (label, committedOffset, fields) =>
    p.call(label, 'TxnOffsetCommit', {
      ...group,
      topics: [{ ...topic, partitions: [{ committedOffset, ...fields }] }],
      ...fields,
    })
  async function begin(offset) {
    await p.call('valid', 'AddOffsetsToTxn', { groupId: group.groupId })
    await send('valid', offset)
  }
  await send('generation of an unknown group', 1, { generationId: 3, memberId: 'm' })
  await send('group not added', 1)
  await begin(5)
  await send('unknown partition', 1, { partitionIndex: 7 })
  await send('large metadata', 1, { committedMetadata: 'x'.repeat(5000) })
  await send('future epoch', 1, { producerEpoch: 9 })
  await read('pending')
  await read('pending, not stable', false)
  await p.end('commit', true)
  await read('committed')
  await send('old epoch', 1, { producerEpoch: 0 })
  await begin(6)
  await fetchOffsets(s, 'pending, all topics', group, null, { requireStable: true })
  await p.end('abort', false)
  await read('aborted')
  for (const [label, interfere] of Object.entries({
    'later plain commit': () => commit(s, 'while pending', group, topic, 8),
    'deleted offset': () => deleteOffset(s, 'while pending', group, topic),
    'deleted group': () => deleteGroup(s, 'while pending', group),
  })) {
    await begin(7)
    await interfere()
    await read(`${label}, pending`)
    await p.end('commit', true)
    await read(label)
  }
  const { memberId, generationId } = await joinNew(s, 'member', group)
  await begin(9)
  await send('member', 9, { memberId, generationId })
  await send('other generation', 9, { memberId, generationId: generationId + 1 })
  await send('unknown member', 9, { memberId: 'm', generationId })
  await p.end('abort', false)
}

async function tools(s) {
  const topic = await s.createTopic('t')
  const p = await startProducer(s)
  await p.add('valid', topic, [0])
  await p.write('valid', topic, VERIFIED_PRODUCE)
  for (const [label, fields] of Object.entries({
    'no filter': {},
    states: { stateFilters: ['Ongoing', 'Dead', 'ongoing'] },
    'other state': { stateFilters: ['Empty'] },
    producer: { producerIdFilters: [p.identity.producerId] },
    'other producer': { producerIdFilters: [987_654_321] },
    'long duration': { durationFilter: 3_600_000 },
    pattern: { transactionalIdPattern: '.*-id' },
    'partial match': { transactionalIdPattern: 'id' },
    'invalid pattern': { transactionalIdPattern: '(' },
  }))
    await p.call(label, 'ListTransactions', { direct: true, ...fields })
  const topics = [
    { ...topic, partitionIndexes: [0, 7] },
    { ...s.unknownTopic, partitionIndexes: [0] },
  ]
  const describe = (label) => s.compare(label, 'DescribeProducers', { topics }, { node: LEADER })
  const abort = (label, fields) =>
    s.compare(
      label,
      'WriteTxnMarkers',
      { markers: [{ ...p.identity, topics, coordinatorEpoch: 5, ...fields }] },
      { node: LEADER },
    )
  await describe('open transaction')
  await abort('valid', { producerEpoch: 1, transactionVersion: 2 })
  await abort('repeated', { producerEpoch: 1, transactionVersion: 2 })
  await abort('old producer epoch')
  await abort('old coordinator epoch', { producerEpoch: 1, coordinatorEpoch: 4 })
  await describe('aborted')
  await listOffsets(s, 'aborted', topic, -1, READ_COMMITTED)
}

export const transactionScenarios = [
  {
    name: 'transactions: coordinator',
    apis: ['InitProducerId', 'AddPartitionsToTxn', 'AddOffsetsToTxn', 'EndTxn', 'DescribeTransactions'],
    run: coordinator,
  },
  { name: 'transactions: writes', apis: ['Produce'], run: writes },
  { name: 'transactions: offsets', apis: ['TxnOffsetCommit'], run: offsets },
  {
    name: 'transactions: tools',
    apis: ['ListTransactions', 'DescribeProducers', 'WriteTxnMarkers'],
    run: tools,
  },
]
