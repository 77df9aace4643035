/** No condition of a send is dropped, chained sends fail together, and a consumed record can be sent again. */
import { describe, expect, it } from 'vitest'
import { silentLogger } from '../../../src/index.ts'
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

  it('get one warning if they are unknown', async () => {
    await using broker = await startBroker({ listens: false })
    const warnings = []
    await using client = broker.client({
      logger: { ...silentLogger, warn: (message) => warnings.push(message) },
    })
    const producer = client.producer()
    await producer.send(record('x'), { expectOffset: 0 })
    await producer.sendAll([record('x')], { expectOffset: 0 })
    expect(warnings).toEqual([expect.stringContaining("did you mean 'expectedOffset'?")])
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
