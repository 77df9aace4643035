/**
 * The public calls at ten times a large use. Each test counts the requests that reach the broker, and the memory that
 * the client keeps. The broker is a process of its own, so that its memory does not count.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Client, silentLogger } from '../../src/index.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { heldBytes } from '../support/held-memory.ts'
import { samplesOf } from '../support/metric-samples.ts'

const MB = 1_000_000
const RECORD_COUNT = 1_000_000
const TOPIC_COUNT = 1_000
const CONFIGS = { durability: 'memory' }

let directory
let broker
const connect = () =>
  new Client({ bootstrap: broker.bootstrap, logger: silentLogger, requestTimeoutMs: 170_000 })
const times = (length, create) => Array.from({ length }, (_, n) => create(n))

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'millrace-large-'))
  broker = await BrokerProcess.start({ directory, settings: { 'group.initial.rebalance.delay.ms': '0' } })
})

afterAll(async () => {
  await broker.kill()
  await rm(directory, { recursive: true, force: true })
})

async function countRequests() {
  const counts = {}
  for (const [name, value] of samplesOf(await (await fetch(`http://${broker.bootstrap}/metrics`)).text())) {
    const api = /^millrace_request_duration_seconds_count\{.*api="(\w+)"/.exec(name)?.[1]
    if (api !== undefined) counts[api] = (counts[api] ?? 0) + value
  }
  return counts
}

/**
 * Runs `use` with a new client, and checks it while the client and the result of `use` are still in use.
 *
 * @param requestsMax - By API. Each of these APIs must have been used. The limits leave room for a slow machine's retries.
 */
async function check({ requestsMax, bytesMax }, use) {
  await using client = connect()
  const before = await countRequests()
  const startBytes = heldBytes()
  const kept = await use(client)
  await nextTurn()
  expect(heldBytes() - startBytes, 'retained bytes').toBeLessThan(bytesMax)
  const after = await countRequests()
  for (const [api, countMax] of Object.entries(requestsMax)) {
    expect(after[api] - (before[api] ?? 0), api).toBeGreaterThan(0)
    expect(after[api] - (before[api] ?? 0), api).toBeLessThanOrEqual(countMax)
  }
  return kept
}

/** Starts `run`, and resolves when its handler has been called `count` times. The run continues. */
function handle(count, run) {
  let left = count
  return new Promise((resolve, reject) => run(() => void (--left === 0 && resolve(null))).catch(reject))
}

describe('a million records', () => {
  const reading = { topics: ['records'], from: 'beginning' }
  const value = new Uint8Array(50)

  beforeAll(async () => {
    await using client = connect()
    await client.admin().createTopics([{ name: 'records', partitions: 4, configs: CONFIGS }])
    await check({ requestsMax: { Produce: 2_000, Metadata: 200 }, bytesMax: 20 * MB }, async (other) => {
      const producer = other.producer()
      const recordOf = (n) => ({ topic: 'records', key: `${n % 1_000}`, value })
      for (let sent = 0; sent < RECORD_COUNT; sent += 100_000) {
        await Promise.all(times(50_000, (n) => producer.send(recordOf(n))))
        await producer.sendAll(times(50_000, recordOf))
      }
      return producer
    })
  })

  const limits = { requestsMax: { Fetch: 1_000, Metadata: 200 }, bytesMax: 15 * MB }

  it.each(['records', 'batches'])('%s() of a consumer', (loop) =>
    check(limits, async (client) => {
      const consumer = client.consumer({ ...reading, untilEnd: true })
      let count = 0
      for await (const item of consumer[loop]()) count += item.records?.length ?? 1
      expect(count).toBe(RECORD_COUNT)
      return consumer
    }),
  )

  it('run() of a member', () =>
    check({ ...limits, requestsMax: { ...limits.requestsMax, OffsetCommit: 50 } }, async (client) => {
      const member = client.consumer({ ...reading, group: 'auto' })
      await handle(RECORD_COUNT, (count) => member.run(async () => count()))
      await member.commit()
    }))

  it('run() with manual commits and retries, whose handler caches promises', () =>
    check(limits, async (client) => {
      const member = client.consumer({ ...reading, group: 'manual', commit: 'manual' })
      const cache = []
      const handler =
        (count) =>
        ({ offset }) => {
          if (offset % 1_000 === 0) cache.push(Promise.resolve(offset))
          count()
        }
      await handle(RECORD_COUNT, (count) => member.run(handler(count), { deliveryLimit: 3 }))
      return cache
    }))

  it('a table of 1,000 keys', () =>
    check(limits, async (client) => {
      const table = client.table({ topic: 'records' })
      await table.ready()
      expect(table.size).toBe(1_000)
    }))
})

it('a transaction and a transform of 100,000 records', () =>
  check({ requestsMax: { Produce: 2_000, EndTxn: 1_000 }, bytesMax: 20 * MB }, async (client) => {
    await client
      .admin()
      .createTopics(['in', 'out'].map((name) => ({ name, partitions: 2, configs: CONFIGS })))
    const producer = client.producer({ transactionalId: 'large' })
    await producer.transaction((tx) => tx.sendAll(times(100_000, (n) => ({ topic: 'in', value: `${n}` }))))
    const options = { topics: ['in'], from: 'beginning', commit: 'manual', isolation: 'read_committed' }
    const member = client.consumer({ ...options, group: 'transform' })
    const stop = new AbortController()
    let count = 0
    const handler = ({ value }) => {
      if (++count === 100_000) stop.abort()
      return { topic: 'out', value }
    }
    await member.transform(producer, handler, { signal: stop.signal })
  }))

it('a queue of 100,000 jobs', () =>
  check({ requestsMax: { ShareFetch: 5_000, Metadata: 200 }, bytesMax: 15 * MB }, async (client) => {
    await client.admin().createTopics([{ name: 'jobs', partitions: 2, configs: CONFIGS }])
    await client.producer().sendAll(times(100_000, (n) => ({ topic: 'jobs', value: `${n}` })))
    const queue = client.queue({ group: 'workers', topics: ['jobs'], from: 'beginning' })
    await handle(100_000, (count) => queue.run(count, { concurrency: 200 }))
  }))

it('10,000 keys with a watch, and 1,000 locks', () =>
  check({ requestsMax: { ChangeKeys: 13_000, FindCoordinator: 200 }, bytesMax: 15 * MB }, async (client) => {
    const keys = client.keys()
    for (let first = 0; first < 10_000; first += 500)
      await Promise.all(times(500, (n) => keys.put(`large/${first + n}`, 'v')))
    expect((await keys.list('large/')).entries).toHaveLength(10_000)
    let count = 0
    for await (const _ of keys.watch('large/', { afterRevision: 0 })) if (++count === 10_000) break
    for (let first = 0; first < 1_000; first += 100)
      await Promise.all(times(100, (n) => client.lock(`lock-${first + n}`, () => undefined)))
  }))

describe('1,000 topics', () => {
  const names = times(TOPIC_COUNT, (n) => `tenant-${n}`)
  const bytesMax = 30 * MB

  beforeAll(async () => {
    await check({ requestsMax: { CreateTopics: 10 }, bytesMax }, (client) =>
      client.admin().createTopics(names.map((name) => ({ name, partitions: 1, configs: CONFIGS }))),
    )
    await check({ requestsMax: { Metadata: 200, Produce: TOPIC_COUNT }, bytesMax }, (client) =>
      client.producer().sendAll(names.map((topic) => ({ topic, value: 'x' }))),
    )
  })

  it.each([
    ['a consumer', { topics: names }],
    ['a consumer with a pattern', { topics: /^tenant-/ }],
    ['a member with a pattern', { topics: /^tenant-/, group: 'pattern' }],
    ['a classic member', { topics: names, group: 'classic', protocol: 'classic' }],
  ])('%s', (_, options) =>
    check({ requestsMax: { Metadata: 200, ListOffsets: 10, Fetch: 500 }, bytesMax }, async (client) => {
      const consumer = client.consumer({ ...options, from: 'beginning' })
      const seen = new Set()
      for await (const { topic } of consumer) if (seen.add(topic).size === TOPIC_COUNT) break
      return consumer
    }),
  )

  it('the calls of an admin', () =>
    check({ requestsMax: { Metadata: 200, ListOffsets: 10 }, bytesMax }, async (client) => {
      const admin = client.admin()
      expect(await admin.describeTopics(names)).toHaveLength(TOPIC_COUNT)
      expect(await admin.listOffsetRanges(names.map((topic) => ({ topic, partition: 0 })))).toHaveLength(
        TOPIC_COUNT,
      )
    }))
})
