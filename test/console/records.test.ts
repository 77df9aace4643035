/** The console's record readers, against a broker. */
import { expect, it, onTestFinished } from 'vitest'
import { KEPT_BYTES_MAX } from '../../src/console/records/kept-records.ts'
import { locate, PAGE_RECORDS_MAX, readPage } from '../../src/console/records/record-page.ts'
import { searchOf } from '../../src/console/records/search.ts'
import { Tail, TAIL_RECORDS_MAX } from '../../src/console/records/tail.ts'
import { Prng } from '../../src/env/sim/prng.ts'
import { Client } from '../../src/index.ts'
import { startBroker } from '../../src/testing.ts'

const SEED = process.env.SEED ?? 'console'
const PATIENCE = { timeout: 60_000 }

async function setUp(filter = '') {
  const broker = await startBroker()
  const client = new Client({ bootstrap: broker.url })
  onTestFinished(async () => {
    await client.close()
    await broker.close()
  })
  await client.admin().createTopics([{ name: 't', partitions: 3, configs: { 'retention.ms': -1 } }])
  return {
    client,
    selection: {
      topic: 't',
      partitions: [0, 1, 2],
      search: searchOf('text', '', filter, 'auto'),
      isolation: 'read_uncommitted',
    },
  }
}

async function readAllPages(client, selection) {
  const { signal } = new AbortController()
  const pages = []
  let { positions } = await locate(client, selection, { offset: 0 }, signal)
  while (positions.length > 0) {
    const page = await readPage(client, selection, positions, { signal, onProgress: () => undefined })
    pages.push(page.records)
    positions = page.next
  }
  return pages
}

it.each(['', '7'])(
  `pages show every record that matches %j once, whatever the timestamps (SEED=${SEED})`,
  async (filter) => {
    const { client, selection } = await setUp(filter)
    const random = new Prng(SEED, 'pages')
    const sent = Array.from({ length: 1500 }, (_, index) => ({
      topic: 't',
      partition: random.below(3),
      value: String(index),
      timestamp: index + random.below(300),
    }))
    await client.producer({ batchBytesMax: 1024 }).sendAll(sent)
    const pages = await readAllPages(client, selection)
    expect(pages.slice(0, -1).map((page) => page.length)).toEqual(pages.slice(1).map(() => PAGE_RECORDS_MAX))
    for (const partition of selection.partitions) {
      const shown = pages.flat().filter((record) => record.partition === partition)
      const expected = sent.filter(
        (record) => record.partition === partition && record.value.includes(filter),
      )
      expect(shown.map(({ value }) => String(Buffer.from(value)))).toEqual(expected.map(({ value }) => value))
    }
  },
)

it('pages merge partitions by time and end at the byte limit', async () => {
  const { client, selection } = await setUp()
  const value = new Uint8Array(KEPT_BYTES_MAX / 20)
  const times = Array.from({ length: 24 }, (_, index) => index)
  await client
    .producer()
    .sendAll(times.map((timestamp) => ({ topic: 't', partition: timestamp % 3, value, timestamp })))
  const pages = await readAllPages(client, selection)
  expect(pages.map((page) => page.map(({ timestamp }) => timestamp))).toEqual([
    times.slice(0, 19),
    times.slice(19),
  ])
})

it('a tail keeps copies of the newest records, and misses none during a pause', async () => {
  const { client, selection } = await setUp()
  const tail = new Tail(client, selection)
  const send = (count) =>
    client
      .producer()
      .sendAll(
        Array.from({ length: count }, () => ({ topic: 't', partition: 0, value: 'abc', timestamp: 1 })),
      )
  const runUntil = async (readCount) => {
    const stop = new AbortController()
    const running = tail.run(stop.signal)
    await expect.poll(() => tail.take().readCount, PATIENCE).toBe(readCount)
    stop.abort()
    await expect(running).rejects.toMatchObject({ code: 'CLIENT_ABORTED' })
  }
  await send(10)
  await runUntil(10)
  await send(3000)
  await runUntil(3010)
  const { records } = tail.take()
  expect(records.map(({ offset }) => offset)).toEqual(
    Array.from({ length: TAIL_RECORDS_MAX }, (_, index) => 3009 - index),
  )
  expect(records[0].value.buffer.byteLength).toBe(3)
})

it('a tail keeps the newest record on top of a partition that is read later, but not one from the future', async () => {
  const { client, selection } = await setUp()
  const tail = new Tail(client, selection)
  const stop = new AbortController()
  onTestFinished(() => stop.abort())
  tail.run(stop.signal).catch(() => undefined)
  await expect.poll(() => tail.take().hasStarted, PATIENCE).toBe(true)
  const topAfter = async (partition, timestamp, count) => {
    const { readCount } = tail.take()
    const record = { topic: 't', partition, value: '', timestamp }
    await client.producer().sendAll(Array.from({ length: count }, () => record))
    await expect.poll(() => tail.take().readCount, PATIENCE).toBe(readCount + count)
    return tail.take().records[0].timestamp
  }
  expect(await topAfter(0, 900_000, 1)).toBe(900_000)
  expect(await topAfter(0, 5000, 1)).toBe(5000)
  expect(await topAfter(1, 4000, 2 * TAIL_RECORDS_MAX)).toBe(5000)
})

it('the tail awaits its backlog until the existing records have arrived', async () => {
  const { client, selection } = await setUp()
  await client.producer().send({ topic: 't', partition: 1, value: 'a' })
  const stop = new AbortController()
  const views = []
  // The tail creates its consumer when it knows the offsets, and has no record yet.
  const observed = {
    admin: () => client.admin(),
    consumer: (options) => (views.push(tail.take()), client.consumer(options)),
  }
  const tail = new Tail(observed, selection)
  const running = tail.run(stop.signal).catch(() => undefined)
  await expect.poll(() => tail.take(), PATIENCE).toMatchObject({ readCount: 1, awaitsBacklog: false })
  expect(views).toMatchObject([{ hasStarted: true, awaitsBacklog: true }])
  stop.abort()
  await running
})
