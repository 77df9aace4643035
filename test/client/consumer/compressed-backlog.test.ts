/** The memory of a consumer whose backlog is far larger after decompression. */
import { describe, expect, it } from 'vitest'
import { FetchedChunk } from '../../../src/client/consumer/fetched-chunk.ts'
import { CodecSet, loadCodec } from '../../../src/records/compression/codec-set.ts'
import { range, repeat, startScene } from '../group/service-scene.ts'
import { ScriptedBroker } from '../scripted-broker.ts'
import { logRules, ScriptedLog } from '../scripted-log.ts'

const MIB = 2 ** 20
const BACKLOG = 160

/** Every partition but the last has a backlog of 4 MB in batches of 250 kB. The last has one record. */
async function start(partitionCount) {
  const codec = await loadCodec('lz4')
  const [batch] = new ScriptedLog().append(Array(10).fill('a'.repeat(25_000)), { codec }).batches
  const logs = Array.from({ length: partitionCount - 1 }, () => new ScriptedLog())
  for (const log of logs) while (log.endOffset < BACKLOG) log.appendBatch(batch.slice())
  logs.push(new ScriptedLog().append(['a'.repeat(1_000)], { codec }))
  const broker = new ScriptedBroker(
    logRules(logs, () => undefined),
    partitionCount,
  )
  await broker.listen()
  const client = broker.client()
  const options = { topics: ['t'], from: 0, untilEnd: true, prefetchBytesMax: 8 * MIB }
  return { broker, client, consumer: client.consumer(options) }
}

it('decompresses about 1 MiB at a time, and reports it', async () => {
  const { broker, client, consumer } = await start(2)
  const loop = consumer.records()
  let record
  do record = (await broker.settled(loop.next())).value
  while (record.partition !== 0)
  await loop.return()
  expect(client.stats().consumer.bufferedBytes).toSatisfy((bytes) => bytes > MIB && bytes < 1.5 * MIB)
})

it('keeps the batches of many partitions within the limit, and still delivers all records', async () => {
  const { broker, client, consumer } = await start(21)
  const { clock } = broker.simulation.env('client')
  const counts = Array(21).fill(0)
  let [bytesMax, count, quietAt] = [0, 0, 0]
  const reading = async () => {
    for await (const { partition, offset } of consumer) {
      expect(offset).toBe(counts[partition]++)
      if (partition === 20) quietAt = count
      count++
      bytesMax = Math.max(bytesMax, client.stats().consumer.bufferedBytes)
      await new Promise((resolve) => clock.after(60, resolve))
    }
  }
  await broker.settled(reading())
  expect(counts).toEqual([...Array(20).fill(BACKLOG), 1])
  expect(bytesMax).toSatisfy((bytes) => bytes > 3 * MIB && bytes < 10 * MIB)
  expect(quietAt).toBeLessThan(100)
})

it.each([
  { partitionCount: 48, stepMs: 20, recordCount: 1_000, size: 1_000 },
  { partitionCount: 200, stepMs: 100, recordCount: 3_000, size: 100 },
  { partitionCount: 24, stepMs: 100, recordCount: 4, size: 250_000 },
])(
  'gives each of $partitionCount partitions a turn in every round of a slow loop, within the limit',
  async ({ partitionCount, stepMs, recordCount, size }) => {
    const codec = await loadCodec('lz4')
    const [batch] = new ScriptedLog().append(Array(recordCount).fill('a'.repeat(size)), { codec }).batches
    const logs = Array.from({ length: partitionCount }, () => new ScriptedLog())
    for (const log of logs) for (let count = 0; count < 2; count++) log.appendBatch(batch.slice())
    const broker = new ScriptedBroker(
      logRules(logs, () => undefined),
      partitionCount,
    )
    await broker.listen()
    const client = broker.client()
    const { clock } = broker.simulation.env('client')
    const roundMs = partitionCount * 100
    const counts = Array(partitionCount).fill(0)
    const servedAtMs = Array(partitionCount).fill(clock.monotonicMs())
    const endMs = clock.monotonicMs() + 4 * roundMs
    let [bytesMax, waitMsMax] = [0, 0]
    const reading = async () => {
      for await (const { partition, offset, value } of client.consumer({
        topics: ['t'],
        from: 0,
        prefetchBytesMax: 8 * MIB,
      })) {
        expect([offset, value.length]).toEqual([counts[partition]++, size])
        const nowMs = clock.monotonicMs()
        waitMsMax = Math.max(waitMsMax, nowMs - Math.min(...servedAtMs))
        servedAtMs[partition] = nowMs
        bytesMax = Math.max(bytesMax, client.stats().consumer.bufferedBytes)
        if (nowMs > endMs) return
        await new Promise((resolve) => clock.after(stepMs, resolve))
      }
    }
    await broker.settled(reading())
    expect(waitMsMax).toBeLessThan(2.1 * roundMs)
    expect(bytesMax).toBeLessThan(2 * 8 * MIB)
  },
)

it('keeps the batches of a loop large when the decompressed batches of all partitions do not fit', async () => {
  const codec = await loadCodec('lz4')
  const [batch] = new ScriptedLog().append(Array(6_000).fill('a'.repeat(100)), { codec }).batches
  const logs = range(40).map(() => new ScriptedLog())
  for (const log of logs) log.appendBatch(batch.slice())
  const broker = new ScriptedBroker(
    logRules(logs, () => undefined),
    40,
  )
  await broker.listen()
  const { clock } = broker.simulation.env('client')
  const consumer = broker
    .client()
    .consumer({ topics: ['t'], from: 0, untilEnd: true, prefetchBytesMax: 4 * MIB })
  const counts = repeat(0, 40)
  let callCount = 0
  const reading = async () => {
    for await (const { partition, records } of consumer.batches()) {
      expect(records[0].offset).toBe(counts[partition])
      counts[partition] += records.length
      callCount++
      await new Promise((resolve) => clock.after(100, resolve))
    }
  }
  await broker.settled(reading())
  expect(counts).toEqual(repeat(6_000, 40))
  expect(callCount).toBeLessThan(40 * 3.2)
})

it('drops and fetches again the records of large batches without showing aborted ones', async () => {
  await using scene = await startScene({ t: 12 })
  const producer = scene.driver.producer({ transactionalId: 'x' })
  for (const name of ['first', 'aborted', 'last']) {
    const records = range(12 * 40).map((at) => ({
      topic: 't',
      partition: at % 12,
      value: `${name} ${Math.floor(at / 12)}`.padEnd(200),
    }))
    const writing = producer.transaction(async (transaction) => {
      await transaction.sendAll(records)
      if (name === 'aborted') throw new Error(name)
    })
    await scene.world.run(writing.catch((error) => expect(error.message).toBe('aborted')))
  }
  const client = scene.world.client('a')
  const seen = range(12).map(() => [])
  await scene.world.run(async () => {
    const options = { topics: ['t'], untilEnd: true, prefetchBytesMax: 40_000 }
    for await (const { partition, value } of client.consumer(options)) {
      seen[partition].push(String(value).trim())
      await scene.sleep(50)
    }
  })
  expect(seen).toEqual(
    repeat(
      ['first', 'last'].flatMap((name) => range(40).map((at) => `${name} ${at}`)),
      12,
    ),
  )
  expect(client.stats().consumer.bytes).toBeGreaterThan(1.1 * 12 * 120 * 210)
})

it('serves a partition with a backlog although one fetch has exceeded a small budget', async () => {
  await using scene = await startScene({ t: 20 })
  const producer = scene.driver.producer({ batchBytesMax: 1_100 })
  const records = range(20).flatMap((partition) =>
    repeat({ topic: 't', partition, value: 'a'.repeat(1_000) }, partition === 10 ? 300 : 95),
  )
  await scene.world.run(producer.sendAll(records))
  const options = { topics: ['t'], from: 0, prefetchBytesMax: 1_000, partitionBytesMax: 100_000 }
  const counts = repeat(0, 20)
  await scene.world.run(async () => {
    let count = 0
    for await (const { partition } of scene.world.client('a').consumer(options)) {
      counts[partition]++
      if (++count === 200) return
      await scene.sleep(100)
    }
  })
  expect(Math.min(...counts)).toBeGreaterThan(3)
})

describe('a member whose buffer a paused partition has filled', () => {
  async function start(scene) {
    await scene.send(repeat('a'.repeat(1_000), 200))
    const client = scene.world.client('a')
    const member = scene.member({ prefetchBytesMax: 50_000 }, client)
    const seen = { connects: 0, records: 0 }
    client.on('connect', () => seen.connects++)
    void member.run(({ partition }) => {
      if (partition === 0) member.pause([{ topic: 't', partition }])
      else seen.records++
    })
    await scene.world.clock.advance(3_000)
    seen.connects = 0
    return seen
  }

  it('keeps its connections while other partitions get single records', async () => {
    await using scene = await startScene({ t: 9 })
    const seen = await start(scene)
    for (const index of range(80)) {
      await scene.send(['live'], 1 + (index % 8))
      await scene.world.clock.advance(70)
    }
    await scene.world.clock.advance(300)
    expect(seen.records).toBe(80)
    expect(seen.connects).toBeLessThan(3)
  })

  it('reads the backlog of another partition without waiting for the polls of idle ones', async () => {
    await using scene = await startScene({ t: 9 })
    const seen = await start(scene)
    // These records divide the idle partitions between both connections.
    for (const partition of [2, 3, 4]) {
      await scene.send(['live'], partition)
      await scene.world.clock.advance(70)
    }
    const producer = scene.driver.producer({ batchBytesMax: 1_100 })
    await scene.world.run(
      producer.sendAll(repeat({ topic: 't', partition: 1, value: 'a'.repeat(1_000) }, 200)),
    )
    await scene.world.clock.advance(2_000)
    expect(seen.records).toBe(203)
  })
})

it('ends a long poll for a resumed partition, also if each fetch is limited to one batch', async () => {
  await using scene = await startScene({ t: 3 })
  const options = { topics: ['t'], from: 0, partitionBytesMax: 1, maxWaitMs: 20_000 }
  const consumer = scene.world.client('a').consumer(options)
  const seen = []
  void (async () => {
    for await (const { partition } of consumer) {
      seen.push(partition)
      if (partition === 2) consumer.pause([{ topic: 't', partition }])
    }
  })()
  for (const partition of [2, 0, 1, 0, 2]) {
    await scene.send(['live'], partition)
    await scene.world.clock.advance(200)
  }
  expect(seen).toEqual([2, 0, 1, 0])
  consumer.resume([{ topic: 't', partition: 2 }])
  await scene.world.clock.advance(200)
  expect(seen).toHaveLength(5)
})

it.each([1, 500, 3_000, 20_000])(
  'returns each record once if only %i bytes may be kept',
  async (bytesMax) => {
    const codecs = new CodecSet()
    await codecs.load('lz4')
    const codec = await loadCodec('lz4')
    const values = Array.from({ length: 300 }, (_, index) => String(index).padEnd(index % 90))
    const log = new ScriptedLog()
    for (let at = 0; at < 300; at += 100) log.append(values.slice(at, at + 100), { codec })
    const chunk = new FetchedChunk('t', 0, Buffer.concat(log.batches), 7, log.endOffset, null)
    const options = { deserializeKey: (key) => key, deserializeValue: (value) => value, checksCrc: true }
    const found = []
    while (!chunk.isRead) {
      const records = chunk.read(options, codecs, Infinity, bytesMax)
      const keptBytes = [...new Set(records.map(({ value }) => value.buffer))].map((one) => one.byteLength)
      if (bytesMax < 4_000) expect(keptBytes.reduce((a, b) => a + b)).toBeLessThan(bytesMax + 100)
      for (const { value } of records) found.push(Buffer.from(value).toString())
      expect(chunk.nextOffset).toBe(7 + found.length)
    }
    expect(found).toEqual(values.slice(7))
  },
)

it.each([
  { batchCount: 20, recordCount: 300, parts: [1_800, 1_800, 1_800, 600] },
  { batchCount: 2, recordCount: 2_500, parts: [2_000, 500, 2_000, 500] },
])(
  'splits a compressed batch of $recordCount records only if it exceeds a part',
  async ({ batchCount, recordCount, parts }) => {
    const codecs = new CodecSet()
    await codecs.load('lz4')
    const codec = await loadCodec('lz4')
    const log = new ScriptedLog()
    for (let index = 0; index < batchCount; index++) log.append(Array(recordCount).fill('a'), { codec })
    const chunk = new FetchedChunk('t', 0, Buffer.concat(log.batches), 0, log.endOffset, null)
    const options = { deserializeKey: (key) => key, deserializeValue: (value) => value, checksCrc: true }
    const counts = []
    while (!chunk.isRead) counts.push(chunk.read(options, codecs).length)
    expect(counts).toEqual(parts)
  },
)
