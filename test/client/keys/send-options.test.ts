/** No condition of a send is dropped, chained sends fail together, and a consumed record can be sent again. */
import { describe, expect, it } from 'vitest'
import { parseJsonRecord } from '../../../cli/records/input-json.ts'
import { json } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { withTopic } from './topic-support.ts'

const CONDITIONAL = { 'conditional.append.enable': 'true' }
const record = (value) => ({ topic: 't', key: 'k', value })

describe('The options of a send', () => {
  it('are honoured or refused in a transaction, and refused as fields of a record', async () => {
    const { run, client, values } = await withTopic(CONDITIONAL)
    const app = client('a')
    const producer = app.producer({ transactionalId: 'bank' })
    for (const [options, message] of [
      [{ expectedOffset: 0 }, 'in a transaction'],
      [{ token: 1 }, 'Set fencing.lock'],
      [{ keyUnchangedSince: 0 }, 'Set key.condition.enable'],
    ]) {
      await expect(run(producer.transaction((tx) => tx.send(record('x'), options)))).rejects.toThrow(message)
      await expect(run(producer.transaction((tx) => tx.sendAll([record('x')], options)))).rejects.toThrow(
        message,
      )
    }
    await expect(run(app.producer().send({ ...record('x'), expectedOffset: 5 }))).rejects.toThrow(
      'it is an option',
    )
    expect(await values()).toEqual([])
  })

  it('are rejected if they are unknown', async () => {
    await using broker = await startBroker({ listens: false })
    await using client = broker.client()
    const producer = client.producer()
    for (const options of [{ expectOffset: 0 }, 0, 7n, '0', true]) {
      const cause = typeof options === 'object' ? "unknown option 'expectOffset'" : 'expected an object'
      await expect(producer.send(record('x'), options)).rejects.toThrow(cause)
      await expect(producer.sendAll([record('x')], options)).rejects.toThrow(cause)
    }
  })
})

describe('Sends at consecutive offsets', () => {
  const chain = (producer, first = record('chained'), options = {}) =>
    Promise.allSettled(
      Array.from({ length: 12 }, (_, expectedOffset) =>
        expectedOffset === 0
          ? producer.send(first, { expectedOffset, ...options })
          : producer.send(record('chained'), { expectedOffset }),
      ),
    )

  it.each(
    [1, 2, 3, 4, 6].flatMap((length) => [
      [length, true],
      [length, false],
    ]),
  )(
    'fail together behind %i foreign records while they wait for buffer space (idempotent: %s)',
    async (length, idempotent) => {
      const { run, client, values, produce } = await withTopic(CONDITIONAL)
      await produce(Array(length).fill([]))
      const results = await run(
        chain(client('a').producer({ batchBytesMax: 1, bufferBytesMax: 300, idempotent })),
      )
      expect(results.map(({ reason }) => reason?.currentOffset)).toEqual(Array(12).fill(length))
      expect(await values()).not.toContain('chained')
    },
  )

  it.each([
    ['cannot be encoded', record({}), {}],
    ['is no record', { topic: 't', messages: [] }, {}],
    ['is aborted', record('chained'), { signal: AbortSignal.abort() }],
  ])('fail together if the first %s, and a later attempt starts afresh', async (_, first, options) => {
    const { run, client, values, produce } = await withTopic(CONDITIONAL)
    await produce([[]])
    const producer = client('a').producer()
    const results = await run(chain(producer, first, options))
    expect(results.filter(({ status }) => status === 'fulfilled')).toEqual([])
    await run(producer.send(record('again'), { expectedOffset: 1 }))
    expect(await values()).toEqual(['raw', 'again'])
  })
})

it('forwards a consumed record with its headers, but without the conditions of its first write', async () => {
  const { run, client } = await withTopic(CONDITIONAL)
  const app = client('a')
  const producer = app.producer()
  const read = async () => {
    const records = []
    for await (const each of app.consumer({ topics: ['t'], from: 'beginning', untilEnd: true }))
      records.push(each)
    return records
  }
  const headers = [
    ['kind', 'order'],
    ['kind', null],
  ]
  await run(producer.send({ ...record('x'), headers }, { expectedOffset: 0 }))
  await run(producer.send((await run(read()))[0]))
  const [original, copy] = await run(read())
  expect(copy).toEqual({ ...original, offset: 1, headers: original.headers.slice(0, 2) })
  const own = [{ key: 'millrace-expected-offset', value: Buffer.from('0') }]
  await expect(run(producer.send({ ...record('x'), headers: own }))).rejects.toMatchObject({
    currentOffset: 2,
  })
})

it('accepts a record that has a field with its condition if the options have it too, as 0.2.0 did', async () => {
  const { run, client, values } = await withTopic(CONDITIONAL)
  const producer = client('a').producer()
  const [first, second] = [0, 1].map((expectedOffset) => ({ ...record('x'), expectedOffset }))
  await run(producer.send(first, { expectedOffset: first.expectedOffset }))
  await run(producer.sendAll([second], { expectedOffset: second.expectedOffset }))
  await expect(run(producer.sendAll([second], { token: 1 }))).rejects.toThrow('it is an option')
  expect(await values()).toEqual(['x', 'x'])
})

describe.each([
  ['expectedOffset', 'millrace-expected-offset', CONDITIONAL],
  ['keyUnchangedSince', 'millrace-key-unchanged-since', { 'key.condition.enable': 'true' }],
])('A copy has no %s', (option, header, configs) => {
  it.each(['consumer', 'queue'])('in the dead-letter topic of a %s', async (kind) => {
    const { cluster, run, client, values, produce } = await withTopic(configs)
    await produce([[]])
    await cluster.createTopic('source', { partitions: 1, configs })
    const app = client('a')
    await run(app.producer().send({ ...record('not JSON'), topic: 'source' }, { [option]: 0 }))
    const options = { topics: ['source'], from: 'beginning', value: json() }
    if (kind === 'consumer')
      await run(
        app
          .consumer({ ...options, untilEnd: true, onDeserializeError: { deadLetterTopic: 't' } })
          .batches()
          .next(),
      )
    else {
      const set = {
        'errors.deadletterqueue.topic.name': 't',
        'errors.deadletterqueue.copy.record.enable': 'true',
        'share.retry.backoff.ms': '0',
      }
      await run(app.admin().alterConfigs([{ type: 'group', name: 'g', set }]))
      void app
        .queue({ topics: ['source'], from: 'beginning', group: 'g' })
        .run(() => Promise.reject(new Error('bad job')))
      await cluster.pass(15_000)
    }
    expect(await values()).toEqual(['raw', 'not JSON'])
  })

  it('if the command produces a line that it has printed', () => {
    const line = { value: 'v', headers: [{ key: header, value: '0' }] }
    const headersOf = (fields) => parseJsonRecord(Buffer.from(JSON.stringify(fields))).headers
    expect([headersOf({ ...line, offset: 0 }).length, headersOf(line).length]).toEqual([0, 1])
  })
})

it('tells a duplicate from a key that the leader cannot check, also within one batch', async () => {
  const { run, client } = await withTopic({ 'key.condition.enable': 'true' })
  const producer = client('a').producer()
  await run(
    producer.sendAll(Array.from({ length: 40_000 }, (_, index) => ({ ...record(''), key: `old-${index}` }))),
  )
  const create = (key) =>
    producer.send({ ...record(''), key }, { keyUnchangedSince: 0 }).catch((error) => error)
  expect(await run(Promise.all(['new-1', 'old-39999', 'new-2'].map(create)))).toMatchObject([
    { isUncertain: true, message: expect.stringContaining('uncertain') },
    { isUncertain: false, message: expect.not.stringContaining('uncertain') },
    { isUncertain: true },
  ])
})
