/**
 * Stores everything that a release can store, through that release's own client. Each function returns what it wrote, with the offsets,
 * IDs and revisions that were acknowledged. Bytes are given as ISO 8859-1 text.
 *
 * When a feature level stores something new, add it here and to test/e2e/stored-data.slow.test.ts.
 */
import { runSchemaJob } from '../../../src/schemas/run-schema-job.ts'
import { proto3, sourceOf } from '../../schemas/support.ts'
import { until } from '../cluster-processes.ts'
import { DAY_MS, WRITTEN_MS } from './fixture.ts'

const times = (length, make) => Array.from({ length }, (_, index) => make(index))
const bytesOf = (text) => (text === null ? null : Buffer.from(text, 'latin1'))
/** A dead letter keeps the stack trace. */
const withoutPaths = (error) => Object.assign(error, { stack: `${error}\n    at handle (worker.js:1:1)` })
const tiering = (level) => (level >= 3 ? { 'remote.storage.enable': 'true' } : {})

/** @param library - The release's entry point `millrace`. */
export async function storeAll(library, client, level) {
  const topics = await storeRecords(client, level)
  const clusterConfigs = { 'message.max.bytes': '2000000' }
  await client.admin().alterConfigs([{ type: 'broker', name: '', set: clusterConfigs }])
  const offsets = await storeOffsets(client, topics)
  if (level >= 2) topics.push(await storeTransactions(client, level, offsets))
  if (level >= 10) topics.push(await storeFinishedRecords(library, client), await storeDeletedQueue(client))
  return {
    ...{ topics, clusterConfigs, offsets },
    queues: level >= 2 ? await storeQueues(library, client, level) : [],
    namedJobs: level >= 8 ? await storeNamedJobs(library, client) : [],
    ...(level >= 2 ? await storeSecurity(client.admin(), level) : { users: [], acls: [], quotas: [] }),
    schemas: level >= 3 ? await storeSchemas(client.schemas(), level) : [],
    keys: level >= 3 ? await storeKeys(client.keys(), level) : [],
  }
}

export async function createTopic(client, name, partitions = 1, configs = {}) {
  await client.admin().createTopics([{ name, partitions, configs }])
  return { name, partitions, configs, records: [] }
}

/** Sends records through a producer or a transaction, and adds them to `topic.records`. */
export async function send(sender, topic, records) {
  const whole = records.map((record, index) => ({
    ...{ partition: 0, key: null, headers: [], timestamp: WRITTEN_MS + topic.records.length + index },
    ...record,
  }))
  const deliveries = await Promise.all(
    whole.map(({ partition, timestamp, key, value, headers }) =>
      sender.send({
        ...{ topic: topic.name, partition, timestamp, key: bytesOf(key), value: bytesOf(value) },
        headers: Object.fromEntries(headers.map(([name, text]) => [name, bytesOf(text)])),
      }),
    ),
  )
  for (const [index, { offset, timestamp }] of deliveries.entries())
    topic.records.push({ ...whole[index], offset, timestamp })
}

async function storeRecords(client, level) {
  const admin = client.admin()
  await createTopic(client, 'deleted')
  await admin.deleteTopics(['deleted'])

  const orders = await createTopic(client, 'orders', 4, { 'segment.bytes': '1024', 'retention.ms': '-1' })
  for (const compression of ['none', 'gzip', 'snappy', 'lz4', 'zstd']) {
    const headers = [
      ['codec', compression],
      ['binary', '\x00\xff'],
    ]
    const record = (index) => ({
      ...{ partition: index % 4, key: `order-${index}`, headers },
      value: `${compression} ${index} `.repeat(20),
    })
    await send(client.producer({ compression }), orders, times(12, record))
  }
  const producer = client.producer()
  await send(producer, orders, [{ key: '', value: '' }, { value: null }, { value: '\x00\x80\xfe\xff' }])
  await admin.deleteRecords([{ topic: 'orders', partition: 3, before: 4 }])
  orders.records = orders.records.filter(({ partition, offset }) => partition < 3 || offset >= 4)

  // A default retention would delete these records, so a restore must lift it.
  const local = level >= 3 && { 'local.retention.ms': '1' }
  const archive = await createTopic(client, 'archive', 1, {
    'segment.bytes': '1024',
    ...tiering(level),
    ...local,
  })
  for (let index = 0; index < 8; index++)
    await send(producer, archive, [{ value: `${index}`.repeat(400), timestamp: 1000 + index }])

  const state = await createTopic(client, 'state', 1, {
    'cleanup.policy': 'compact',
    'segment.bytes': '1024',
    'min.cleanable.dirty.ratio': '0.01',
    'delete.retention.ms': String(7 * DAY_MS),
  })
  for (const version of ['stale', 'current'])
    for (const key of ['a', 'b', 'c'])
      await send(producer, state, [{ key, value: `${version} ${key}`.repeat(40) }])
  await send(producer, state, [{ key: 'b', value: null }])
  for (const key of ['d', 'e']) await send(producer, state, [{ key, value: key.repeat(900) }])
  for (const one of state.records) one.isStale = one !== state.records.findLast(({ key }) => key === one.key)
  if (level < 5) return [orders, archive, state]

  const once = await createTopic(client, 'once', 1, { 'deduplication.window.ms': String(DAY_MS) })
  await send(producer, once, [{ value: 'paid', headers: [['millrace-deduplication-id', 'payment-1']] }])
  return [orders, archive, state, once]
}

async function storeOffsets(client, topics) {
  const set = times(3, (partition) => ({
    topic: 'orders',
    partition,
    offset: 5 + partition,
    metadata: `at ${partition}`,
  }))
  await client.admin().alterGroupOffsets('billing', set)
  // A group that has had a member stores more than offsets.
  const { length } = topics.find(({ name }) => name === 'archive').records
  const member = client.consumer({ group: 'readers', topics: ['archive'], from: 'beginning' })
  const read = { topic: 'archive', partition: 0, offset: length, metadata: 'all' }
  for await (const { offset } of member) {
    if (offset < length - 1) continue
    await member.commit([read])
    break
  }
  await member.close()
  return { billing: set, readers: [{ topic: 'archive', partition: 0, offset: length }] }
}

/** The group `by-key` commits offset 0, whose record fails, with a list of the two that have finished. */
async function storeFinishedRecords(library, client) {
  const topic = await createTopic(client, 'by-key')
  const records = ['failing', 'done', 'done'].map((key) => ({ key, value: key }))
  await send(client.producer(), topic, records)
  const member = client.consumer({ group: 'by-key', topics: ['by-key'], key: library.text })
  let doneCount = 0
  const handle = ({ key }) => {
    if (key === 'failing') throw new Error('server is down')
    doneCount++
  }
  const retries = { deliveryLimit: 3, retryBackoffMs: DAY_MS, retryBackoffMaxMs: DAY_MS }
  const running = member.run(handle, {
    orderByKey: true,
    concurrency: 3,
    ...retries,
    onError: () => undefined,
  })
  await until('the other key has finished', () => doneCount === 2)
  await member.close()
  await running
  return topic
}

/** The queue `ended` is deleted with two jobs. Its topic was created by hand, so it stays. */
async function storeDeletedQueue(client) {
  const topic = await createTopic(client, 'ended')
  await client.admin().createQueue('ended')
  await send(client.producer(), topic, [{ value: 'deleted' }, { value: 'deleted' }])
  await client.jobs('ended').destroy()
  // The queue has set these.
  topic.configs = { 'deduplication.window.ms': '900000', 'retention.share.groups': '' }
  return topic
}

async function storeTransactions(client, level, offsets) {
  const ledger = await createTopic(client, 'ledger', 2, tiering(level))
  const producer = client.producer({ transactionalId: 'ended' })
  for (const [index, end] of ['commit', 'abort', 'commit', 'abort'].entries()) {
    const transaction = await producer.beginTransaction()
    const record = (partition) => ({ partition, value: `${end} ${index}`, isUncommitted: end === 'abort' })
    await send(transaction, ledger, times(2, record))
    const position = [{ topic: 'orders', partition: 0, offset: index + 1 }]
    await transaction.sendOffsets('transformer', position)
    await transaction[end]()
    if (end === 'commit') offsets.transformer = position
  }
  return ledger
}

/** Begins the transaction `open`, and leaves it open. */
export async function openTransaction(client, ledger) {
  const producer = client.producer({ transactionalId: 'open', transactionTimeoutMs: DAY_MS })
  const transaction = await producer.beginTransaction()
  await send(
    transaction,
    ledger,
    times(2, (partition) => ({ partition, value: 'open', isUncommitted: true })),
  )
  await transaction.sendOffsets('undecided', [{ topic: 'orders', partition: 0, offset: 9 }])
}

async function storeQueues(library, client, level) {
  const store = (name, early, late, settings) =>
    storeQueue(library, client, level, name, early, late, settings)
  const cancelled = level >= 5 ? ['cancelled'] : []
  const early = ['finished', 'rejected', 'retrying', 'finished', 'delayed', 'rejected', ...cancelled]
  const queues = [
    await store('work', level >= 6 ? [...early, 'moved'] : early, ['waiting', ...cancelled, 'waiting']),
  ]
  // Over 5,000 cancellations are packed, and from level 9 so are over 1,000 retries.
  if (level >= 6) {
    const fates = times(5200, (index) => (index % 100 === 0 ? 'waiting' : 'cancelled'))
    queues.push(await store('cancellations', ['finished'], fates, { rateLimit: 100_000 }))
  }
  if (level >= 8)
    queues.push(
      await store(
        'retries',
        times(3000, (index) => (index % 2 ? 'finished' : 'retrying')),
        [],
      ),
    )
  if (level >= 10)
    queues.push(
      await store('limited', ['finished', 'retrying'], ['waiting'], { keyConcurrency: 2, deliveryLimit: 50 }),
    )
  return queues
}

/** A job's value is its fate, and its offset is its index. A worker sees the `early` jobs, and stops before the `late` ones are sent. */
async function storeQueue(library, client, level, name, early, late, more = {}) {
  const admin = client.admin()
  const deadLetterTopic = `${name}-dead`
  await createTopic(client, name, 1, tiering(level))
  await createTopic(client, deadLetterTopic)
  const settings = {
    ...{
      from: 'beginning',
      delays: true,
      deadLetterTopic,
      retryBackoffMs: DAY_MS,
      retryBackoffMaxMs: DAY_MS,
    },
    ...more,
  }
  await admin.configureQueue(name, settings)
  const producer = client.producer()
  const dueMs = WRITTEN_MS + DAY_MS
  const add = (value, isDelayed) =>
    producer.send({ topic: name, value, headers: isDelayed ? { 'millrace-not-before': String(dueMs) } : {} })
  const isDelayed = (fate) => ['delayed', 'cancelled', 'moved'].includes(fate)
  await Promise.all(early.map((fate) => add(fate, isDelayed(fate))))

  let unsettledCount = early.filter((fate) => !isDelayed(fate)).length
  const worker = client.queue({ group: name, topics: [name], value: library.text })
  const handle = ({ value }) => {
    if (value === 'rejected') throw withoutPaths(new library.RejectError('invalid address'))
    if (value === 'retrying') throw withoutPaths(new Error('server is down'))
  }
  const onSettled = (outcome) => void (outcome !== 'unconfirmed' && unsettledCount--)
  const running = worker.run(handle, { concurrency: 64, onError: () => undefined, onSettled })
  await until(`the jobs of ${name} are settled`, () => unsettledCount === 0)
  const rejectedCount = early.filter((fate) => fate === 'rejected').length
  await until('the dead letters are stored', async () => {
    const [{ deadLettered }] = await admin.describeQueues([name])
    return deadLettered === rejectedCount
  })
  await worker.close()
  await running

  await Promise.all(late.map((fate) => add(fate, false)))
  const fates = [...early, ...late]
  const jobsOf = (wanted) =>
    fates.flatMap((fate, offset) => (fate === wanted ? { topic: name, partition: 0, offset } : []))
  if (level >= 6) await admin.cancelJobs(name, jobsOf('cancelled'))
  else for (const job of jobsOf('cancelled')) await admin.cancelJob(name, job)
  const movedMs = dueMs + 60_000
  for (const job of jobsOf('moved')) await admin.rescheduleJob(name, job, movedMs)
  return { name, settings, fates, dueMs, movedMs }
}

async function storeNamedJobs(library, client) {
  const jobs = client.jobs('named', { partitions: 1, outcomes: true, priorities: ['high', 'normal'] })
  const ending = [await jobs.add(21, { name: 'completed' }), await jobs.add(0, { name: 'failed' })]
  const handle = ({ value }) => {
    if (value === 0) throw withoutPaths(new library.RejectError('nothing to double'))
    return value * 2
  }
  const stop = new AbortController()
  const running = jobs.run(handle, { signal: stop.signal, onError: () => undefined })
  await Promise.allSettled(ending.map((job) => job.result()))
  stop.abort()
  await running
  const dueMs = WRITTEN_MS + DAY_MS
  await jobs.add(1, { name: 'delayed', notBefore: dueMs })
  await jobs.add(2, { name: 'urgent', priority: 'high' })
  await jobs.add(3, { name: 'replaced' })
  await jobs.add(4, { name: 'replaced', ifExists: 'replace' })
  await jobs.add(5, { name: 'cancelled' })
  await jobs.cancel('cancelled')
  return [
    { name: 'completed', priority: 'normal', state: 'completed', result: 42 },
    { name: 'failed', priority: 'normal', state: 'failed' },
    { name: 'delayed', priority: 'normal', state: 'delayed', value: 1, dueMs },
    { name: 'urgent', priority: 'high', state: 'waiting', value: 2 },
    { name: 'replaced', priority: 'normal', state: 'waiting', value: 4 },
    { name: 'cancelled', priority: 'normal', state: 'cancelled' },
  ]
}

async function storeSecurity(admin, level) {
  const users = ['alice', 'bob'].map((name) => ({ name, password: `password of ${name}` }))
  for (const { name, password } of [...users, { name: 'gone', password: 'gone' }])
    await admin.setUser(name, { password })
  await admin.deleteUser('gone')
  const acl = {
    host: '*',
    operation: 'READ',
    permission: 'ALLOW',
    resourceType: 'TOPIC',
    patternType: 'LITERAL',
  }
  const acls = [
    { ...acl, principal: 'User:alice', resourceName: 'orders' },
    { ...acl, principal: 'User:bob', resourceName: 'led', patternType: 'PREFIXED', permission: 'DENY' },
    { ...acl, principal: 'User:Zoë', resourceName: 'billing', resourceType: 'GROUP', host: '192.0.2.1' },
  ]
  await admin.createAcls(acls)
  const quotas = [
    { entity: { user: 'alice' }, limits: { producerByteRate: 1000, requestPercentage: 12.5 } },
    { entity: { user: 'bob', clientId: 'reports' }, limits: { consumerByteRate: 2000 } },
    ...(level >= 5 ? [{ entity: { ip: '192.0.2.1' }, limits: { connectionCreationRate: 30 } }] : []),
  ]
  for (const { entity, limits } of quotas) await admin.alterQuotas(entity, limits)
  return { users, acls, quotas }
}

/** Level 4 has changed which of these count as equal, and how the messages of `nested` are numbered. */
async function storeSchemas(registry, level) {
  const withOptions = (name) =>
    proto3(`import "google/protobuf/descriptor.proto"; enum L { NONE = 0; } message P { string s = 1; L l = 2; float f = 3; }
      extend google.protobuf.MessageOptions { P p = 50001; } message ${name} { option (p) = { s: "a" f: 0.1 }; }`)
  const descriptor = await runSchemaJob({ kind: 'serialize', source: sourceOf('PROTOBUF', withOptions('B')) })
  const nested =
    'message A { map<string, string> m = 1; message B { string b = 1; } message C { string c = 1; } }'
  const record = (...fields) => `{"type":"record","name":"R","fields":[${fields.join()}]}`
  const field = '{"name":"a","type":"double","default":1.0000000000000000001}'
  const definitions = [
    { subject: 'nested', type: 'PROTOBUF', schema: proto3(nested) },
    { subject: 'options', type: 'PROTOBUF', schema: withOptions('A') },
    { subject: 'descriptor', type: 'PROTOBUF', schema: descriptor.result },
    { subject: 'numbers', type: 'JSON', schema: '{"maximum":0.1234567890123456789,"minimum":0.0}' },
    { subject: 'dynamic', type: 'JSON', schema: '{"$dynamicAnchor":"a","items":{"$dynamicRef":"#a"}}' },
    { subject: 'record', type: 'AVRO', schema: record(field) },
    {
      subject: 'record',
      type: 'AVRO',
      schema: record(field, '{"name":"b","type":"int","default":0}'),
      version: 2,
    },
    {
      subject: 'user',
      type: 'AVRO',
      schema: '["null","R"]',
      references: [{ name: 'R', subject: 'record', version: 1 }],
    },
  ]
  if (level >= 4)
    definitions.push(
      { subject: ':.eu:number', type: 'AVRO', schema: '"int"' },
      { subject: 'owned', type: 'AVRO', schema: '"long"', metadata: { properties: { owner: 'a' } } },
    )
  const stored = []
  for (const { subject, version = 1, ...definition } of definitions)
    stored.push({ subject, version, definition, id: await registry.register(subject, definition) })
  await registry.setSettings('record', { compatibility: 'FULL' })
  await registry.register('deleted', { schema: '"boolean"' })
  await registry.delete('deleted')
  return stored
}

async function storeKeys(keys, level) {
  await keys.put('app/mode', 'overwritten')
  await keys.put('app/deleted', 'deleted')
  await keys.delete('app/deleted')
  const entries = [
    { key: 'app/limit', value: '\x00\xff' },
    { key: 'app/mode', value: 'live' },
    ...(level >= 4 ? [{ key: 'app/session', value: 'expires', ttlMs: DAY_MS }] : []),
  ]
  for (const entry of entries)
    entry.revision = await keys.put(entry.key, bytesOf(entry.value), entry.ttlMs && { ttlMs: entry.ttlMs })
  return entries
}
