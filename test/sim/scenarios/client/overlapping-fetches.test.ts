/** A consumer with a backlog sends a second fetch from a guessed offset. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { OffsetGuess } from '../../../../src/client/consumer/offset-guess.ts'
import { simulate } from '../../../../src/testing.ts'
import { batch, someRecords } from '../../../compat/differential/batches.ts'

const PARTITION = { topic: 't', partition: 0 }
const FETCH_BYTES = 8192
const ROUND_TRIP_MS = 100
const range = (start, end) => Array.from({ length: end - start }, (_, at) => start + at)

async function start(seed = 1) {
  const world = await simulate({ seed })
  onTestFinished(() => world.close())
  const writer = world.client('writer')
  await world.run(writer.admin().createTopics([{ name: 't', partitions: 1 }]))
  const reader = world.client('reader')
  world.delay(['reader'], ['b1', 'b2', 'b3'], [ROUND_TRIP_MS / 2, ROUND_TRIP_MS / 2])
  const records = (sizes) => sizes.map((size) => ({ ...PARTITION, value: new Uint8Array(size) }))
  return {
    world,
    writer,
    reader,
    records,
    send: (sizes, batchBytesMax = 1000) =>
      world.run(writer.producer({ batchBytesMax }).sendAll(records(sizes))),
    open(options = {}) {
      const consumer = reader.consumer({ partitionBytesMax: FETCH_BYTES, ...options })
      consumer.assign([{ ...PARTITION, from: 0 }])
      return consumer
    },
  }
}

/** `onRecord` returns true to stop. */
async function read(consumer, onRecord) {
  for await (const record of consumer) if (await onRecord(record)) return
}

describe('a consumer with a backlog in one partition', () => {
  it.each([1000, 4000])(
    'reads nearly two fetches in a round trip, with batches of %i bytes',
    async (batchBytes) => {
      const { world, send, open } = await start()
      await send(Array(4000).fill(100), batchBytes)
      const times = []
      await world.run(read(open(), () => times.push(world.clock.elapsedMs) === 4000))
      const bytesPerRoundTrip = (3000 * 110 * ROUND_TRIP_MS) / (times[3500] - times[500])
      expect(bytesPerRoundTrip / FETCH_BYTES).toBeGreaterThan(1.6)
    },
  )

  it('gets every record once, and wastes few round trips, when sizes change abruptly', async () => {
    const { world, send, open } = await start()
    const sizes = range(0, 3000).map((at) => (Math.floor(at / 250) % 2 === 0 ? 10 : 600))
    await send(sizes)
    const [offsets, startMs] = [[], world.clock.elapsedMs]
    await world.run(read(open(), ({ offset }) => offsets.push(offset) === sizes.length))
    expect(offsets).toEqual(range(0, sizes.length))
    // With one fetch at a time, 13 of the large records arrive in a round trip.
    expect((world.clock.elapsedMs - startMs) / ROUND_TRIP_MS).toBeLessThan(1.15 * (1500 / 13))
  })

  it.each([1, 2, 3])('keeps order across seeks, pauses, resets and a new leader: seed %i', async (seed) => {
    const { world, send, open } = await start(seed)
    await send(range(0, 4000).map((at) => 90 + ((at * 7919 * seed) % 21)))
    const consumer = open()
    const { clock } = world.machine('reader')
    const steps = [
      () => consumer.seek(PARTITION, (expected += 150)),
      () => consumer.seek(PARTITION, (expected -= 100)),
      () => (consumer.pause([PARTITION]), clock.after(130 * seed, () => consumer.resume())),
      () => world.reset(['reader'], ['b1', 'b2', 'b3']),
      () => consumer.assign([{ ...PARTITION, from: expected }]),
      () => world.broker(world.leaderOf('t')).kill(),
    ]
    let [expected, count] = [0, 0]
    await world.run(
      read(consumer, ({ offset }) => {
        expect(offset).toBe(expected++)
        if (++count % (450 + 20 * seed) === 0) steps.shift()?.()
        return expected === 4000
      }),
    )
    expect(steps).toEqual([])
  })

  it('skips aborted transactions, and waits at an open one', async () => {
    const { world, writer, records, open } = await start()
    const producer = writer.producer({ transactionalId: 'x', batchBytesMax: 1000 })
    const sizes = range(0, 12).map((at) => 100 + at)
    const isAborted = (size) => size % 3 === 0
    for (const size of sizes) {
      const transaction = producer.transaction(async (tx) => {
        await tx.sendAll(records(Array(170).fill(size)))
        if (isAborted(size)) throw new Error('abort')
      })
      await world.run(transaction.catch((error) => expect(error.message).toBe('abort')))
    }
    await world.run(
      new Promise((resolve) => {
        const hold = async (tx) => (
          resolve(await tx.sendAll(records(Array(500).fill(7)))),
          new Promise(() => undefined)
        )
        producer.transaction(hold).catch(() => undefined)
      }),
    )
    const seen = []
    read(open({ isolation: 'read_committed' }), ({ value }) => void seen.push(value.length)).catch(
      () => undefined,
    )
    await world.clock.advance(10_000)
    expect(seen).toEqual(sizes.flatMap((size) => (isAborted(size) ? [] : Array(170).fill(size))))
  })

  it.each([
    [{}, 3 * FETCH_BYTES],
    [{ prefetchBytesMax: FETCH_BYTES }, 2 * FETCH_BYTES],
  ])('stays within its memory bound when the application stops: %j', async (options, bytesMax) => {
    const { world, reader, send, open } = await start()
    await send(Array(2000).fill(100))
    let bufferedMax = 0
    await world.run(
      read(open(options), async ({ offset }) => {
        if (offset % 450 === 449) await world.machine('reader').clock.sleep(2000)
        bufferedMax = Math.max(bufferedMax, reader.stats().consumer.bufferedBytes)
        return offset === 1999
      }),
    )
    expect(bufferedMax).toBeGreaterThan(0)
    expect(bufferedMax).toBeLessThanOrEqual(bytesMax)
  })

  it('exceeds prefetchBytesMax by one batch at most when batches are larger than a fetch', async () => {
    const { world, reader, send, open } = await start()
    const batchBytes = 5 * FETCH_BYTES
    await send(Array(40).fill(batchBytes))
    let bufferedMax = 0
    await world.run(
      read(open({ prefetchBytesMax: 2 * FETCH_BYTES }), async ({ offset }) => {
        await world.machine('reader').clock.sleep(1000)
        bufferedMax = Math.max(bufferedMax, reader.stats().consumer.bufferedBytes)
        return offset === 39
      }),
    )
    expect(bufferedMax).toBeGreaterThan(batchBytes)
    expect(bufferedMax).toBeLessThanOrEqual(2 * FETCH_BYTES + batchBytes)
  })

  it('waits out a throttle that is longer than the request timeout, with one reconnect and no error', async () => {
    const { world, writer, reader, send, open } = await start()
    await send(Array(3000).fill(100))
    const setQuota = (consumerByteRate) =>
      writer.admin().alterQuotas({ clientId: null }, { consumerByteRate })
    const [offsets, events] = [[], []]
    reader.on('retry', ({ error }) => events.push(error.message))
    reader.on('disconnect', ({ reason }) => events.push(reason))
    const startMs = world.clock.elapsedMs
    await world.run(
      read(open(), ({ offset }) => {
        if (offset === 1000) {
          void setQuota(15)
          world.machine('writer').clock.after(40_000, () => void setQuota(null))
        }
        return offsets.push(offset) === 3000
      }),
      { limitMs: 300_000 },
    )
    expect(events).toEqual(['closed by the client'])
    expect(offsets).toEqual(range(0, 3000))
    expect(world.clock.elapsedMs - startMs).toBeGreaterThan(40_000)
  })

  it('continues at the next leader when the first hangs', async () => {
    const { world, send, open } = await start()
    await send(Array(3000).fill(100))
    const times = []
    await world.run(
      read(open(), ({ offset }) => {
        if (offset === 1000) world.broker(world.leaderOf('t')).pause()
        return times.push(world.clock.elapsedMs) === 3000
      }),
    )
    expect(Math.max(...times.slice(1).map((ms, at) => ms - times[at]))).toBeLessThan(15_000)
  })
})

describe('a group with a backlog', () => {
  it.each(['consumer', 'classic'])('handles every record once across rebalances: %s', async (protocol) => {
    const { world, writer } = await start()
    const count = 5000
    await world.run(writer.admin().createTopics([{ name: 'g', partitions: 3 }]))
    const records = range(0, 3 * count).map((at) => ({
      topic: 'g',
      partition: at % 3,
      value: 'x'.repeat(100),
    }))
    await world.run(writer.producer({ batchBytesMax: 1000 }).sendAll(records))
    const seen = [[], [], []]
    const owners = new Set()
    const join = (name) => {
      const options = {
        group: 'g',
        topics: ['g'],
        from: 'beginning',
        protocol,
        partitionBytesMax: FETCH_BYTES,
      }
      const consumer = world.client(name).consumer(options)
      world.delay([name], ['b1', 'b2', 'b3'], [200, 300])
      const running = consumer.run(({ partition, offset }) => {
        seen[partition].push(offset)
        owners.add(`${name} ${partition}`)
      })
      return () => world.run(consumer.close().then(() => running))
    }
    const until = (total) => world.run(() => seen.reduce((sum, { length }) => sum + length, 0) >= total)
    const leave = join('first')
    await until(1500)
    const leaveSecond = join('second')
    await world.run(() => owners.size > 3)
    await leaveSecond()
    join('third')
    await until(10_000)
    await leave()
    await until(3 * count)
    expect(seen).toEqual([0, 1, 2].map(() => range(0, count)))
    expect(owners.size).toBeGreaterThanOrEqual(7)
  })
})

it('does not use the response to a guess from a log that may have diverged', () => {
  const records = Buffer.from(batch(someRecords(4), { baseOffset: 8 }))
  records.writeInt32BE(5, 12) // The leader epoch.
  const continues = (lastFetchedEpoch) =>
    new OffsetGuess().continues(records, { fetchOffset: 8, lastFetchedEpoch })
  expect([4, 5, 6].map(continues)).toEqual([false, true, false])
})

it('does not use the response to a guess if the log diverged among the batches that it repeats', () => {
  const continues = (epochs) => {
    const batches = epochs.map((leaderEpoch, at) =>
      batch(someRecords(4), { baseOffset: 4 * at, leaderEpoch }),
    )
    return new OffsetGuess().continues(Buffer.concat(batches), { fetchOffset: 8, lastFetchedEpoch: 5 })
  }
  expect(continues([5, 7, 7])).toBe(false)
  expect(continues([5, 5, 7])).toBe(true)
})
