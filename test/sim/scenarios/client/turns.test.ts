/**
 * Whatever the other partitions hold, a readable partition's next records reach the application within a round of turns and a fetch,
 * within the memory limit, and without fetching much twice. Each seed draws a backlog beside a live topic, and a way to consume them.
 */
import { expect, it, vi } from 'vitest'
import { Admin } from '../../../../src/client/admin/admin.ts'
import { ClientError } from '../../../../src/client/client-error.ts'
import { ReadyLink } from '../../../../src/client/cluster/broker-link.ts'
import { Cluster } from '../../../../src/client/cluster/cluster.ts'
import { AssignedPartition } from '../../../../src/client/consumer/assigned-partition.ts'
import { FetchedChunk } from '../../../../src/client/consumer/fetched-chunk.ts'
import { ScriptedLog } from '../../../client/scripted-log.ts'
import { range, startScene } from '../../../client/group/service-scene.ts'

const KIB = 1024
const TURN_MS = 100
/** The time for fetches, and for taking memory back. */
const FETCH_MS = 1_500
const [FIRST_SEED, LAST_SEED] = (process.env['TURNS_SEEDS'] ?? '1-24').split('-').map(Number)

/** Each passes the consumer's records to `handle`, in arrays. */
const WAYS = {
  async 'for await'(consumer, handle) {
    for await (const record of consumer) await handle([record])
  },
  async batches(consumer, handle) {
    for await (const { records } of consumer.batches()) await handle(records)
  },
  run: (consumer, handle) => consumer.run((record) => handle([record]), { concurrency: 1 }),
  'run, 4 at once': (consumer, handle) => consumer.run((record) => handle([record]), { concurrency: 4 }),
  orderByKey: (consumer, handle) =>
    consumer.run((record) => handle([record]), { orderByKey: true, concurrency: 2 }),
  runBatches: (consumer, handle) => consumer.runBatches(handle, { recordsMax: 20 }),
}

function draw(seed) {
  let state = Math.imul(seed, 0x9e3779b1)
  const pick = (...values) => {
    state = (Math.imul(state ^ (state >>> 15), 0x2c1b3c6d) + 0x297a2d39) | 0
    return values[(state >>> 12) % values.length]
  }
  const [partitions, batchBytes] = [pick(4, 12, 24, 40), pick(2, 8, 32) * KIB]
  const prefetchBytesMax = Math.ceil(partitions * batchBytes * pick(0.15, 0.4, 0.4, 1.2, 16))
  return {
    seed,
    way: pick(...Object.keys(WAYS)),
    brokers: pick(1, 3),
    partitions,
    batchBytes,
    compression: pick('none', 'none', 'none', 'lz4', 'gzip'),
    prefetchBytesMax,
    partitionBytesMax: pick(Math.ceil(prefetchBytesMax / 16), Math.ceil(prefetchBytesMax / 4), 2048 * KIB),
    handlerMs: pick(20, 50, 150),
    liveEveryMs: pick(50, 400),
    pauses: pick(false, true),
    quota: pick(null, null, null, 8 * KIB),
  }
}

const PARTITION_BYTES = 96 * KIB
const VALUE_BYTES = 500
const RECORD_COUNT = Math.floor(PARTITION_BYTES / VALUE_BYTES)

it.each(range(LAST_SEED - FIRST_SEED + 1).map((index) => draw(FIRST_SEED + index)))(
  'gives every partition its turn: seed $seed',
  async (drawn) => {
    const { seed, way, brokers, partitions, batchBytes, compression, handlerMs, pauses, quota } = drawn
    const { prefetchBytesMax, partitionBytesMax } = drawn
    await using scene = await startScene({ old: partitions, live: brokers }, { seed, brokers })
    const { world, driver } = scene
    const now = () => world.clock.elapsedMs
    const writer = driver.producer({ compression, batchBytesMax: batchBytes })
    for (const partition of range(partitions)) {
      const valueOf = (offset) => `${partition} ${offset} `.padEnd(VALUE_BYTES, 'x')
      await world.run(
        writer.sendAll(range(RECORD_COUNT).map((at) => ({ topic: 'old', partition, value: valueOf(at) }))),
      )
    }
    await scene.read('old')
    const logBytes = driver.stats().consumer.bytes
    const setQuota = (consumerByteRate) =>
      world.run(scene.admin.alterQuotas({ clientId: null }, { consumerByteRate }))
    if (quota !== null) await setQuota(quota)

    const client = world.client('a')
    const consumer = scene.member({ topics: ['old', 'live'], prefetchBytesMax, partitionBytesMax }, client)
    const old = range(partitions).map(() => ({ count: 0, servedAtMs: 0 }))
    const unhandled = new Map()
    const wrong = []
    let [isSlow, heldBytes, failure] = [true, 0, null]
    const handle = (records) => {
      if (isSlow) heldBytes = Math.max(heldBytes, client.stats().consumer.bufferedBytes)
      for (const { topic, partition, offset, value } of records) {
        if (topic === 'live') unhandled.delete(value)
        else if (!value.startsWith(`${partition} ${offset} `)) wrong.push(value)
        else if (offset !== old[partition].count++ && way !== 'orderByKey') wrong.push(value)
        if (topic === 'old') old[partition].servedAtMs = now()
      }
      return isSlow && records.some(({ topic }) => topic === 'old') ? scene.sleep(handlerMs) : undefined
    }
    WAYS[way](consumer, handle).catch((error) => (failure = error))
    await world.run(
      () => old.some(({ count }) => count > 0) && consumer.assignment.length === partitions + brokers,
    )
    for (const one of old) one.servedAtMs = now()

    const roundMs = partitions * (TURN_MS + handlerMs)
    const producer = driver.producer()
    let sentCount = 0
    /** Sends live records for a while, and returns the longest waits. */
    const watch = async (durationMs) => {
      const waits = { liveMs: 0, oldMs: 0 }
      for (const endMs = now() + durationMs; now() < endMs;) {
        const value = String(sentCount++)
        unhandled.set(value, now())
        void producer.send({ topic: 'live', partition: sentCount % brokers, value })
        await world.clock.advance(drawn.liveEveryMs * (quota === null ? 1 : 10))
        waits.liveMs = Math.max(waits.liveMs, now() - Math.min(...unhandled.values()))
        for (const { count, servedAtMs } of old)
          if (count < RECORD_COUNT) waits.oldMs = Math.max(waits.oldMs, now() - servedAtMs)
      }
      return waits
    }
    const check = (actual, what) => expect.soft(actual, `${what} with ${JSON.stringify(drawn)}`)
    // A broker saves up ten seconds of a quota for one response, or sends one larger batch.
    const responseMs = quota === null ? 0 : 1_000 * Math.max(10, batchBytes / quota)
    const liveMsMax = roundMs + FETCH_MS + 2 * responseMs
    const waits = await watch(2 * liveMsMax + 2_000)
    check(waits.liveMs, 'the wait of a live record').toBeLessThan(liveMsMax)
    const storedBatchBytes = (batchBytes * logBytes) / (partitions * PARTITION_BYTES)
    const fits = partitions * storedBatchBytes <= prefetchBytesMax
    // Half of an uncompressed batch is enough for a turn.
    if (
      quota === null &&
      partitions * storedBatchBytes <= (compression === 'none' ? 3 : 1.5) * prefetchBytesMax
    )
      check(waits.oldMs, 'the wait of a backlog').toBeLessThan(roundMs + FETCH_MS)
    if (pauses) {
      consumer.pause(consumer.assignment.filter(({ topic }) => topic === 'old'))
      await watch(FETCH_MS)
      check((await watch(5_000)).liveMs, 'the wait beside a pause').toBeLessThan(FETCH_MS + 2 * responseMs)
      consumer.resume()
    }
    const responseBytes = Math.max(batchBytes, Math.min(partitionBytesMax, PARTITION_BYTES))
    const fetchedBytesMax = 2 * prefetchBytesMax + (2 * brokers + 4) * responseBytes
    const inflatedBytesMax = compression === 'none' ? 0 : prefetchBytesMax + 4 * PARTITION_BYTES
    const lookAheadBytes = ['orderByKey', 'runBatches'].includes(way) ? 2 * prefetchBytesMax : 0
    check(heldBytes, 'the memory').toBeLessThan(fetchedBytesMax + inflatedBytesMax + lookAheadBytes)

    isSlow = false
    if (quota !== null) await setQuota(null)
    await world.run(() => failure !== null || old.every(({ count }) => count >= RECORD_COUNT))
    expect([failure, wrong, old.map(({ count }) => count)]).toEqual([null, [], old.map(() => RECORD_COUNT)])
    const backlogBytes = client.stats().consumer.bytes - 80 * sentCount
    // What was read ahead before the memory ran short may be dropped once, and once more for a pause.
    const droppedBytes = (fits ? 0 : prefetchBytesMax) + (pauses ? Math.min(logBytes, fetchedBytesMax) : 0)
    check(backlogBytes, 'the fetched bytes').toBeLessThan((fits ? 1.1 : 2) * logBytes + droppedBytes)
  },
)

it('polls a quiet topic at most ten times a second beside a slow backlog', async () => {
  await using scene = await startScene({ old: 1, live: 1 })
  for (let count = 0; count < 8; count++)
    await scene.send(
      range(100).map(() => 'x'.repeat(VALUE_BYTES)),
      0,
      'old',
    )
  const options = { topics: ['old', 'live'], from: 'beginning', partitionBytesMax: 64 * KIB }
  const consumer = scene.world.client('a').consumer(options)
  void (async () => {
    for await (const { topic } of consumer) if (topic === 'old') await scene.sleep(100)
  })()
  await scene.world.clock.advance(1000)
  using requests = vi.spyOn(ReadyLink.prototype, 'request')
  await scene.world.clock.advance(5000)
  const count = requests.mock.calls.filter(([api]) => api === 'Fetch').length
  expect(count).toBeGreaterThan(0)
  expect(count).toBeLessThan(60)
})

it.each([0, 1].flatMap((lane) => [100 * KIB, 32 * KIB * KIB].map((bytes) => [lane, bytes])))(
  'reads a backlog beside a quiet topic although connection %i is refused, with a buffer of %i bytes',
  async (lane, prefetchBytesMax) => {
    await using scene = await startScene({ old: 1, live: 1 })
    for (let count = 0; count < 20; count++)
      await scene.send(
        range(100).map(() => 'x'.repeat(VALUE_BYTES)),
        0,
        'old',
      )
    const client = scene.world.client('a')
    const { cluster } = Admin.requestsOf(client.admin())
    const { findLink } = cluster
    vi.spyOn(cluster, 'findLink').mockImplementation((nodeId, purpose) => {
      const link = findLink.call(cluster, nodeId, purpose)
      const refusal = new ClientError('CLIENT_DISCONNECTED', 'connection refused', { retriable: true })
      if (purpose.endsWith(`.${lane}`))
        link.unthrottled = () => scene.sleep(200).then(() => Promise.reject(refusal))
      return link
    })
    const options = {
      topics: ['old', 'live'],
      from: 'beginning',
      prefetchBytesMax,
      partitionBytesMax: 64 * KIB,
    }
    let count = 0
    void (async () => {
      for await (const { records } of client.consumer(options).batches()) {
        count += records.length
        await scene.sleep(50)
      }
    })()
    await scene.world.clock.advance(6000)
    expect(count).toBe(2000)
  },
)

it.each([24, 48])('keeps its connections while %i backlogs end one by one', async (partitions) => {
  await using scene = await startScene({ old: partitions })
  const writer = scene.driver.producer({ batchBytesMax: 2 * KIB })
  const records = range(partitions).flatMap((partition) =>
    range(4 + 4 * partition).map(() => ({ topic: 'old', partition, value: 'x'.repeat(VALUE_BYTES) })),
  )
  await scene.world.run(writer.sendAll(records))
  using closings = vi.spyOn(Cluster.prototype, 'closeLink')
  const options = { group: 'g', topics: ['old'], from: 'beginning', prefetchBytesMax: partitions * KIB }
  const consumer = scene.world.client('a').consumer(options)
  let count = 0
  void consumer.run(() => scene.sleep(5).then(() => void count++))
  for (let step = 0; step < 600 && count < records.length; step++) await scene.world.clock.advance(100)
  expect(count).toBe(records.length)
  expect(closings.mock.calls.length).toBeLessThan(40)
})

it.each([0, 1, 2, 3, 4, 5])('reads on if brief fetch %i of a backlog gets no response', async (skipped) => {
  await using scene = await startScene({ old: 24, live: 1 })
  const writer = scene.driver.producer({ batchBytesMax: 2 * KIB })
  const records = range(24).flatMap((partition) =>
    range(20 + 8 * partition).map(() => ({ topic: 'old', partition, value: 'x'.repeat(VALUE_BYTES) })),
  )
  await scene.world.run(writer.sendAll(records))
  const options = { group: 'g', topics: ['old', 'live'], from: 'beginning', prefetchBytesMax: 48 * KIB }
  const consumer = scene.world.client('a').consumer(options)
  const counts = { old: 0, live: 0 }
  void consumer.run(({ topic }) => scene.sleep(2).then(() => void counts[topic]++))
  await scene.world.run(() => counts.old > 300)

  const { request } = ReadyLink.prototype
  let [silent, seen] = [null, 0]
  using requests = vi.spyOn(ReadyLink.prototype, 'request').mockImplementation(function (api, body, ...rest) {
    const isBrief = api === 'Fetch' && body.maxWaitMs <= 100
    const isOfBacklog = isBrief && body.topics.length === 1 && body.topics[0].partitions[0].fetchOffset > 0
    if (isOfBacklog && seen++ === skipped) silent = { link: this }
    return this === silent?.link ? new Promise(() => {}) : request.call(this, api, body, ...rest)
  })
  await scene.world.run(() => silent !== null)
  await scene.world.clock.advance(1000)
  await scene.send(['now'], 0, 'live')
  await scene.world.clock.advance(1000)
  expect(requests).toHaveBeenCalled()
  expect(counts.live).toBe(1)
})

it.each(['is paused at a bad record', 'has a deserializer that hangs'])(
  'gives a large batch its turn beside a backlog that %s',
  async (fault) => {
    await using scene = await startScene({ old: 24, live: 1 })
    const batch = range(16).map(() => 'x'.repeat(VALUE_BYTES))
    for (const partition of range(24)) await scene.send(batch, partition, 'old')
    const deserialize = (bytes) => {
      if (bytes[0] === 'y'.charCodeAt(0)) return 'live'
      if (fault.includes('hangs')) return new Promise(() => undefined)
      throw new Error('bad')
    }
    const options = { topics: ['old', 'live'], from: 'beginning', prefetchBytesMax: 32 * KIB }
    const consumer = scene.world.client('a').consumer({ ...options, value: { deserialize } })
    const seen = []
    void (async () => {
      for (;;) {
        try {
          for await (const { value } of consumer) seen.push(value)
          return
        } catch ({ topic, partition }) {
          consumer.pause([{ topic, partition }])
        }
      }
    })()
    await scene.world.clock.advance(5000)
    await scene.send(
      range(16).map(() => 'y'.repeat(VALUE_BYTES)),
      0,
      'live',
    )
    await scene.world.clock.advance(30_000)
    expect(seen).toHaveLength(16)
  },
)

it('resets a partition whose dropped records follow a gap, and are gone', async () => {
  await using scene = await startScene({ old: 1, live: 8 })
  const { world, driver, admin } = scene
  const values = (count) => range(count).map(() => 'x'.repeat(1000))
  const producer = driver.producer({ transactionalId: 't' })
  for (let count = 0; count < 40; count++)
    await world.run(
      producer.transaction((own) => own.sendAll(values(10).map((value) => ({ topic: 'old', value })))),
    )
  const options = {
    topics: ['old', 'live'],
    from: 'beginning',
    prefetchBytesMax: 250_000,
    onOutOfRange: 'beginning',
  }
  const consumer = world.client('a').consumer(options)
  await world.run(consumer.ready())
  await world.clock.advance(1500)
  const offsets = []
  void (async () => {
    for await (const record of consumer) {
      if (record.topic === 'live') await scene.sleep(1)
      else if (offsets.push(record.offset) === 10) consumer.pause([record])
    }
  })()
  await world.run(() => offsets.length === 10)
  for (const partition of range(8)) await scene.send(values(300), partition, 'live')
  await world.clock.advance(5000)
  await world.run(admin.deleteRecords([{ topic: 'old', partition: 0, before: 330 }]))
  consumer.resume()
  await world.clock.advance(10_000)
  expect([offsets[10], offsets.at(-1)]).toEqual([330, 438])
})

it('writes one dead letter for a bad record that is dropped during a pause', async () => {
  await using scene = await startScene({ old: 1, live: 8, dead: 1 })
  const { world } = scene
  const values = (count) => range(count).map(() => 'x'.repeat(1000))
  await scene.send(['bad', ...values(400)], 0, 'old')
  const client = world.client('a')
  const consumer = client.consumer({
    topics: ['old', 'live'],
    from: 'beginning',
    prefetchBytesMax: 250_000,
    onDeserializeError: { deadLetterTopic: 'dead' },
    value: { deserialize: (bytes) => (bytes.length === 1000 ? '' : JSON.parse('bad')) },
  })
  let reports = 0
  client.on('deserializeError', ({ record }) => reports++ === 0 && consumer.pause([record]))
  let oldCount = 0
  void (async () => {
    for await (const { topic } of consumer)
      if (topic === 'live') await scene.sleep(1)
      else oldCount++
  })()
  await world.run(() => reports === 1)
  for (const partition of range(8)) await scene.send(values(300), partition, 'live')
  await world.clock.advance(5000)
  consumer.resume()
  await world.run(() => oldCount === 400)
  const letters = []
  await world.run(
    (async () => {
      for await (const letter of client.consumer({ topics: ['dead'], from: 'beginning', untilEnd: true }))
        letters.push(letter.value)
    })(),
  )
  expect(letters).toHaveLength(1)
})

it.each([4000, 7000, 20_000])('goes on as soon as a deserializer has hung for %i ms', async (outageMs) => {
  await using scene = await startScene({ old: 24 })
  const { world } = scene
  const batch = range(16).map(() => 'x'.repeat(VALUE_BYTES))
  for (const partition of range(24)) await scene.send(batch, partition, 'old')
  const outage = scene.sleep(outageMs)
  const value = { deserialize: () => outage.then(() => '') }
  const options = { topics: ['old'], from: 'beginning', prefetchBytesMax: 32 * KIB, value }
  const offsets = []
  void (async () => {
    for await (const { offset } of world.client('a').consumer(options)) offsets.push(offset)
  })()
  await world.clock.advance(outageMs + 3000)
  expect(offsets).toHaveLength(24 * 16)
})

it.each([
  [0, false],
  [10_000, true],
])('keeps an error behind the buffered records if %i bytes of them stay: %s', (bytes, isKept) => {
  const log = new ScriptedLog().append(['a', 'b'])
  const partition = new AssignedPartition({ topic: 't', partition: 0 }, 0)
  const chunk = new FetchedChunk('t', 0, log.batches[0], 0, 2, null)
  partition.chunks.push(chunk)
  Object.assign(partition, { bufferedBytes: chunk.size, fetchOffset: 2, error: new Error('corrupt') })
  partition.dropBeyond(bytes)
  expect([partition.fetchOffset, partition.error !== null]).toEqual([isKept ? 2 : 0, isKept])
})
