/** A group's `runBatches`, on virtual time. */
import { expect, it } from 'vitest'
import { json, RejectError } from '../../../src/index.ts'
import { range, repeat, startScene, untilAborted } from './service-scene.ts'

const PARTITION = { topic: 't', partition: 0 }
const offsetsOf = (records) => records.map(({ offset }) => offset)
const valuesOf = (records) => records.map(({ value }) => value)

it('fills batches from all partitions, in order, and commits a batch when its handler returns', async () => {
  await using scene = await startScene({ t: 3 })
  for (const partition of range(3)) await scene.send(repeat('x', 70), partition)
  const batches = []
  const handler = (records) => (batches.push(records.splice(0)), scene.sleep(5_000))
  void scene.member().runBatches(handler, { recordsMax: 100, lingerMs: 1_000 })
  await scene.world.run(() => batches.length === 2)
  await scene.world.clock.advance(3_000)
  const committed = async () =>
    (await scene.committed(0)) + (await scene.committed(1)) + (await scene.committed(2))
  expect(await committed()).toBe(100)
  await scene.world.clock.advance(10_000)
  expect([batches.map(({ length }) => length), await committed()]).toEqual([[100, 100, 10], 210])
  for (const partition of range(3))
    expect(offsetsOf(batches.flat().filter((one) => one.partition === partition))).toEqual(range(70))
})

it('waits lingerMs from the first record, also while the previous batch runs', async () => {
  await using scene = await startScene({ t: 1 })
  const { clock } = scene.world
  const [batches, member] = [[], scene.member()]
  const handler = (records) => (batches.push([valuesOf(records), clock.now()]), scene.sleep(3_000))
  void member.runBatches(handler, { lingerMs: 2_000 })
  await scene.world.run(member.ready())
  const startMs = clock.now()
  for (const value of ['a', 'b', 'c']) {
    await scene.send([value])
    await clock.advance(1_200)
  }
  await scene.world.run(() => batches.length === 2)
  expect(batches.map(([values, atMs]) => [values, Math.floor((atMs - startMs) / 500) * 500])).toEqual([
    [['a', 'b'], 2_000],
    [['c'], 5_000],
  ])
})

it('does not linger when the look-ahead is full', async () => {
  await using scene = await startScene({ t: 1 })
  for (let count = 0; count < 30; count++) await scene.send(['x'.repeat(50_000)])
  const sizes = []
  const member = scene.member({ prefetchBytesMax: 500_000, partitionBytesMax: 60_000 })
  void member.runBatches((records) => sizes.push(records.length), { lingerMs: 300_000 })
  await scene.world.clock.advance(10_000)
  expect(sizes).toEqual([10, 10])
})

it.each([
  ['at the limit', () => new Error('declined'), 3],
  ['after a RejectError', () => new RejectError('declined'), 1],
])('splits a failed batch %s, until the failing record is alone', async (_, makeError, attempts) => {
  await using scene = await startScene({ t: 1, dead: 1 })
  await scene.send(range(8).map((n) => JSON.stringify({ n })))
  const calls = []
  const handler = (records) => {
    const numbers = records.map(({ value }) => value.n++)
    calls.push(numbers.join(''))
    if (numbers.includes(2)) throw makeError()
  }
  void scene.member({ value: json() }).runBatches(handler, { deliveryLimit: 3, deadLetterTopic: 'dead' })
  await scene.world.clock.advance(20_000)
  expect(calls).toEqual([
    ...repeat('01234567', attempts),
    '0123',
    '01',
    '23',
    ...repeat('2', attempts),
    '3',
    '4567',
  ])
  expect([valuesOf(await scene.read('dead')), await scene.committed()]).toEqual([['{"n":2}'], 8])
})

it('continues with other partitions while a record waits for its retry', async () => {
  await using scene = await startScene({ t: 2, dead: 1 })
  await scene.send(['bad', 'behind'])
  await scene.send(['beside'], 1)
  const handled = []
  const handler = (records) => {
    if (valuesOf(records).includes('bad')) throw records.length > 1 ? new RejectError('no') : new Error('no')
    handled.push(...valuesOf(records))
  }
  const options = { lingerMs: 500, deadLetterTopic: 'dead', deliveryLimit: 2, retryBackoffMs: 60_000 }
  void scene.member().runBatches(handler, options)
  await scene.world.run(() => handled.length === 1)
  await scene.send(['later'])
  await scene.send(['new'], 1)
  await scene.world.clock.advance(10_000)
  expect([handled, await scene.committed(0), await scene.committed(1)]).toEqual([['beside', 'new'], 0, 2])
  await scene.world.run(() => handled.length === 4)
  expect(handled.slice(2)).toEqual(['behind', 'later'])
})

it.each([
  ['without retry options, at the first record of the batch', {}, 0],
  ['without a dead-letter topic, at the failing record', { deliveryLimit: 1 }, 2],
])('rejects %s', async (_, options, offset) => {
  await using scene = await startScene({ t: 1 })
  await scene.send(['a', 'b', 'bad', 'c'])
  const member = scene.member()
  const handler = (records) =>
    valuesOf(records).includes('bad') ? Promise.reject(new Error('no')) : undefined
  await expect(scene.world.run(member.runBatches(handler, options))).rejects.toThrow('no')
  const offsets = [member.failedRecord.offset, member.position(PARTITION), await scene.committed()]
  expect(offsets).toEqual(repeat(offset, 3))
})

it('stops taking further partitions while failed batches fill the memory', async () => {
  await using scene = await startScene({ t: 60 })
  for (const partition of range(60)) await scene.send(repeat('x'.repeat(1_000), 20), partition)
  const client = scene.world.client('a')
  let [isDown, count] = [true, 0]
  const handler = ({ length }) => (isDown ? Promise.reject(new Error('down')) : (count += length))
  const member = scene.member({ prefetchBytesMax: 50_000, partitionBytesMax: 25_000 }, client)
  void member.runBatches(handler, { retryBackoffMaxMs: 1_000, onError() {} })
  await scene.world.clock.advance(30_000)
  expect(client.stats().consumer.bufferedBytes).toBeLessThan(450_000)
  isDown = false
  await scene.world.run(() => count === 1_200)
})

it('leaves paused and sought partitions out of a retry', async () => {
  await using scene = await startScene({ t: 3 })
  for (const partition of range(3)) await scene.send([`${partition}a`, `${partition}b`], partition)
  const [calls, member] = [[], scene.member()]
  const handler = (records) => {
    if (calls.push(valuesOf(records).sort().join(' ')) > 1) return
    member.pause([PARTITION, { topic: 't', partition: 1 }])
    member.seek({ topic: 't', partition: 1 }, 1)
    throw new Error('later')
  }
  void member.runBatches(handler, { lingerMs: 500, retryBackoffMs: 100 })
  await scene.world.clock.advance(10_000)
  member.resume()
  await scene.world.clock.advance(10_000)
  expect(calls).toEqual(['0a 0b 1a 1b 2a 2b', '2a 2b', '0a 0b', '1b'])
})

it('leaves a failed batch to the next owner instead of retrying a part of it', async () => {
  const settings = {
    'group.consumer.min.heartbeat.interval.ms': '100',
    'group.consumer.heartbeat.interval.ms': '100',
  }
  await using scene = await startScene({ t: 1, u: 1 }, { settings })
  await scene.send(['a', 'b', 'c'])
  const events = []
  const member = scene.member({ onRevoked: () => events.push('revoked') })
  const handler = async (records) => {
    if (events.push(valuesOf(records).join('')) === 1) member.subscribe(['u'])
    await scene.sleep(500)
    throw new Error('down')
  }
  void member.runBatches(handler, { retryBackoffMs: 1_000 })
  await scene.world.run(() => events.includes('revoked'))
  expect(events).toEqual(['abc', 'revoked'])
})

it('counts a decompressed batch once if an asynchronous deserializer yields it record by record', async () => {
  await using scene = await startScene({ t: 1 })
  const records = repeat({ topic: 't', value: 'x'.repeat(1_000) }, 200)
  await scene.world.run(scene.driver.producer({ compression: 'gzip' }).sendAll(records))
  let count = 0
  const [sizes, value] = [[], { deserialize: () => scene.sleep(++count) }]
  const member = scene.member({ value, prefetchBytesMax: 1_000_000 })
  void member.runBatches((batch) => sizes.push(batch.length), { lingerMs: 1_000 })
  await scene.world.clock.advance(10_000)
  expect(sizes).toEqual([200])
})

it('halves a batch that times out, until the record that hangs is a dead letter', async () => {
  await using scene = await startScene({ t: 1, dead: 1 })
  await scene.send(range(8).map(String))
  const calls = []
  const handler = (records) => {
    calls.push(valuesOf(records).join(''))
    return valuesOf(records).includes('2') ? new Promise(() => undefined) : undefined
  }
  const options = { deliveryLimit: 2, deadLetterTopic: 'dead', handlerGraceMs: 100 }
  void scene.member({ handlerTimeoutMs: 3_000 }).runBatches(handler, options)
  await scene.world.clock.advance(60_000)
  expect(calls).toEqual(['01234567', '0123', '01', '23', '2', '2', '34567'])
  expect([valuesOf(await scene.read('dead')), await scene.committed()]).toEqual([['2'], 8])
})

it.each([0, 1, 2, 3])(
  'lets healthy partitions finish although partition %i hangs with a full batch',
  async (bad) => {
    await using scene = await startScene({ t: 4, dead: 1 })
    for (const partition of range(4)) await scene.send(range(64).map(String), partition)
    const healthy = new Set()
    let hangCount = 0
    const handler = (records, { signal }) => {
      if (records.some(({ partition, offset }) => partition === bad && offset === 0)) {
        hangCount++
        return untilAborted(signal)
      }
      for (const { partition, offset } of records)
        if (partition !== bad) healthy.add(`${partition} ${offset}`)
      return undefined
    }
    void scene
      .member({ handlerTimeoutMs: 10_000 })
      .runBatches(handler, { recordsMax: 64, deadLetterTopic: 'dead' })
    await scene.world.run(() => healthy.size === 3 * 64)
    expect(hangCount).toBeLessThanOrEqual(2)
  },
)

it('continues a partition within seconds of its first timeout, beside steady traffic', async () => {
  await using scene = await startScene({ t: 2 })
  await scene.send(['row'])
  const calledAtMs = []
  const handler = (records, { signal }) => {
    if (records.every(({ partition }) => partition === 1)) return undefined
    return calledAtMs.push(scene.world.clock.elapsedMs) === 1 ? untilAborted(signal) : undefined
  }
  void scene.member({ handlerTimeoutMs: 12_000 }).runBatches(handler, { retryBackoffMs: 100 })
  await scene.world.run(() => calledAtMs.length === 1)
  while (calledAtMs.length === 1) {
    await scene.send(['row'], 1)
    await scene.world.clock.advance(200)
  }
  expect(calledAtMs[1] - calledAtMs[0]).toBeLessThan(12_000 + 4_000)
})

it('leaves the records that it has collected to the next loop', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(range(6).map(String))
  const [member, stop, positions] = [scene.member(), new AbortController(), []]
  const handler = async () => {
    await scene.sleep(1_000)
    positions.push(member.position(PARTITION))
    stop.abort()
  }
  await scene.world.run(member.runBatches(handler, { recordsMax: 2, signal: stop.signal }))
  const { value } = await scene.world.run(member.records().next())
  expect([positions, value.offset, await scene.committed()]).toEqual([[2], 2, 2])
})

it('delivers the records before one that cannot be deserialized, without lingering', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(['1', '2', 'not JSON', '3'])
  const batches = []
  const run = scene
    .member({ value: json() })
    .runBatches((one) => batches.push(valuesOf(one)), { lingerMs: 900_000 })
  await expect(scene.world.run(run)).rejects.toMatchObject({ code: 'CLIENT_BAD_FORMAT', offset: 2 })
  expect([batches, await scene.committed()]).toEqual([[[1, 2]], 2])
})

it.each([
  [[null], 'Cannot run null: expected a function that handles an array of records'],
  [[() => undefined, { recordsMax: 0 }], 'recordsMax'],
  [[() => undefined, { lingerMs: -1 }], 'lingerMs'],
])('refuses %j', async (args, message) => {
  await using scene = await startScene({ t: 1 })
  await expect(scene.member().runBatches(...args)).rejects.toThrow(message)
})
