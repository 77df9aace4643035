/** A group's `run` with `orderByKey`, on virtual time. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { FetchedChunk } from '../../../src/client/consumer/fetched-chunk.ts'
import { json, RejectError, text } from '../../../src/index.ts'
import { collectGarbage } from '../../support/held-memory.ts'
import { range, startScene, untilAborted } from './service-scene.ts'

const PARTITION = { topic: 't', partition: 0 }
const QUICK_HEARTBEATS = {
  settings: {
    'group.consumer.min.heartbeat.interval.ms': '100',
    'group.consumer.heartbeat.interval.ms': '100',
  },
}
const never = () => new Promise(() => undefined)
const keys = (count, keyCount) => range(count).map((index) => `k${index % keyCount}`)
const statsOf = (client) => client.stats().consumer.partitions[0]

it.each([
  ['bytes', undefined],
  ['text', text],
  ['long text', { deserialize: (bytes) => String(bytes).padEnd(1_000) }],
  ['objects', { deserialize: (bytes) => ({ id: String(bytes) }) }],
])('runs different keys side by side, and each key in order: keys as %s', async (_, key) => {
  await using scene = await startScene({ t: 1 })
  await scene.sendKeys(keys(600, 20))
  const [running, order] = [new Set(), range(20).map(() => [])]
  let [count, runningMax] = [0, 0]
  const handler = async ({ offset }) => {
    expect(running.has(offset % 20)).toBe(false)
    runningMax = Math.max(runningMax, running.add(offset % 20).size)
    await scene.sleep(1 + ((offset * 7) % 30))
    running.delete(offset % 20)
    order[offset % 20].push(offset)
    count++
  }
  const member = scene.member({ key })
  const run = member.run(handler, { orderByKey: true, concurrency: 15 })
  await scene.world.run(() => count === 600)
  expect(order).toEqual(range(20).map((first) => range(30).map((round) => first + 20 * round)))
  expect(runningMax).toBe(15)
  await scene.world.run(Promise.all([member.close(), run]))
  expect(await scene.committed()).toBe(600)
})

it('keeps a key busy while thousands of others come and go', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.sendKeys(['slow', ...keys(3_000, 3_000), 'slow'])
  const ended = []
  const handler = async ({ offset }) => {
    if (offset === 0) await scene.sleep(10_000)
    ended.push(offset)
  }
  void scene.member().run(handler, { orderByKey: true })
  await scene.world.run(() => ended.length === 3_002)
  expect(ended.slice(-2)).toEqual([0, 3_001])
})

it('decodes the bytes of object keys once, although an asynchronous deserializer yields single records', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.sendKeys(range(100).map((index) => `{"id":${index % 2}}`))
  const decode = vi.spyOn(FetchedChunk.prototype, 'rawRecords')
  onTestFinished(() => decode.mockRestore())
  let [count, runningCount, runningMax, doneCount] = [0, 0, 0, 0]
  const handler = async () => {
    runningMax = Math.max(runningMax, ++runningCount)
    await scene.sleep(10)
    runningCount--
    doneCount++
  }
  const value = { deserialize: () => scene.sleep(++count) }
  void scene.member({ key: json(), value }).run(handler, { orderByKey: true })
  await scene.world.run(() => doneCount === 100)
  expect([runningMax, decode.mock.calls.length]).toEqual([2, 1])
})

it('runs records without a key, and one key of two partitions, side by side', async () => {
  await using scene = await startScene({ t: 2 })
  await scene.sendKeys([null, null, '', '', 'a'])
  await scene.sendKeys(['a', 'a'], 1)
  const started = []
  const handler = ({ partition, offset }) => (started.push(`${partition}@${offset}`), never())
  void scene.member().run(handler, { orderByKey: true })
  await scene.world.clock.advance(5_000)
  expect(started.sort()).toEqual(['0@0', '0@1', '0@2', '0@4', '1@0'])
})

it('holds up only the key of a failing record until the look-ahead is full, and names the record', async () => {
  await using scene = await startScene({ t: 2 })
  await scene.sendKeys(['a', 'b', 'bad', 'bad', ...keys(12_000, 50)])
  const [handled, client] = [[], scene.world.client('a')]
  let isBroken = true
  const handler = ({ partition, offset, key }) => {
    if (key === 'bad' && isBroken) throw new Error('declined')
    handled.push(partition === 0 ? offset : 'other')
  }
  void scene.member({ key: text }, client).run(handler, { orderByKey: true, retryBackoffMaxMs: 1_000 })
  await scene.world.run(() => handled.length > 0)
  await scene.world.clock.advance(3_500)
  expect([handled.length, handled.at(-1), await scene.committed()]).toEqual([10_000, 10_001, 2])
  expect(statsOf(client)).toMatchObject({
    position: 2,
    oldestUnfinished: { offset: 2, deliveryCount: 4 },
  })
  await scene.sendKeys(['a'], 1)
  await scene.world.run(() => handled.includes('other'))
  isBroken = false
  await scene.world.run(() => handled.length === 12_005)
  expect(handled.indexOf(3)).toBeGreaterThan(handled.indexOf(2))
  await scene.world.clock.advance(2_000)
  expect([new Set(handled).size, await scene.committed()]).toEqual([12_005, 12_004])
  expect(statsOf(client)).not.toHaveProperty('oldestUnfinished')
})

it('turns only `concurrency` records at a time into dead letters during an outage', async () => {
  await using scene = await startScene({ t: 1, dead: 1 })
  await scene.sendKeys(keys(1_000, 1_000))
  const attempts = []
  let [isDown, count] = [true, 0]
  const handler = async ({ offset }) => {
    await scene.sleep(5)
    if (!isDown) return count++
    attempts.push(offset)
    throw new Error('down')
  }
  const options = { orderByKey: true, concurrency: 10, deliveryLimit: 3, deadLetterTopic: 'dead' }
  void scene.member().run(handler, options)
  await scene.world.run(() => attempts.length === 40)
  isDown = false
  await scene.world.run(() => count === 990)
  expect(new Set(attempts).size).toBe(20)
  expect((await scene.read('dead')).map(({ value }) => Number(value)).sort()).toEqual(range(10))
})

it('gives each attempt a fresh record without fetching again, and copies the original bytes', async () => {
  await using scene = await startScene({ t: 1, dead: 1 })
  const values = ['{"n":1}', '{ "n": 2 }', 'not JSON', '{"n":3}']
  const producer = scene.driver.producer({ compression: 'gzip' })
  await scene.world.run(producer.sendAll(values.map((value) => ({ topic: 't', key: 'a', value }))))
  const [seen, client] = [[], scene.world.client('a')]
  const handler = (record) => {
    seen.push(record.value.n)
    record.offset = 77
    if (record.value.n++ === 2) throw seen.length === 2 ? new Error('later') : new RejectError('never')
  }
  void scene.member({ value: json() }, client).run(handler, { orderByKey: true, deadLetterTopic: 'dead' })
  await scene.world.run(() => seen.includes(3))
  await scene.world.clock.advance(2_000)
  expect([seen, await scene.committed(), client.stats().consumer.records]).toEqual([[1, 2, 2, 3], 4, 3])
  expect((await scene.read('dead')).map(({ value }) => value).sort()).toEqual(['not JSON', '{ "n": 2 }'])
})

it('keeps the memory of a hot key within prefetchBytesMax', async () => {
  await using scene = await startScene({ t: 1 })
  const producer = scene.driver.producer({ compression: 'gzip' })
  for (let count = 0; count < 100; count++)
    await scene.world.run(producer.send({ topic: 't', key: 'hot', value: 'x'.repeat(200_000) }))
  const client = scene.world.client('a')
  let [count, bytesMax] = [0, 0]
  const handler = async () => {
    await scene.sleep(100)
    bytesMax = Math.max(bytesMax, client.stats().consumer.bufferedBytes)
    count++
  }
  void scene.member({ prefetchBytesMax: 2_000_000 }, client).run(handler, { orderByKey: true })
  await scene.world.run(() => count === 100)
  expect(bytesMax).toBeGreaterThan(2_000_000)
  expect(bytesMax).toBeLessThan(5_000_000)
})

it('serves every partition although hot keys have long queues', async () => {
  await using scene = await startScene({ t: 16 })
  for (const partition of range(16)) await scene.sendKeys(keys(200, 1), partition)
  const counts = range(16).map(() => 0)
  const handler = ({ partition }) => (counts[partition]++, scene.sleep(200))
  void scene.member().run(handler, { orderByKey: true, concurrency: 8 })
  await scene.world.run(() => counts.reduce((sum, count) => sum + count) >= 640)
  // Seven partitions with queues leave one slot to the other nine.
  expect(Math.min(...counts)).toBeGreaterThanOrEqual(8)
})

it.each(['consumer', 'classic'])('repeats nothing after a rebalance of the %s protocol', async (protocol) => {
  await using scene = await startScene({ t: 2 }, QUICK_HEARTBEATS)
  const skewed = range(3_000).map((index) => (index % 30 === 0 ? 'hot' : `k${index}`))
  for (const partition of [0, 1]) await scene.sendKeys(skewed, partition)
  const [names, ids] = [[], new Set()]
  const join = (name) => {
    const handler = async ({ partition, offset, key }) => {
      await scene.world.machine(name).clock.sleep(key === 'hot' ? 100 : 20)
      names.push(name)
      ids.add(`${partition}@${offset}`)
    }
    const options = { protocol, key: text, sessionTimeoutMs: 6_000 }
    void scene.member(options, scene.world.client(name)).run(handler, { orderByKey: true, concurrency: 20 })
  }
  join('a')
  await scene.world.run(() => ids.size > 100)
  join('b')
  await scene.world.run(() => ids.size === 6_000)
  expect([names.includes('b'), names.length]).toEqual([true, 6_000])
})

it.each([
  ['a backlog', () => undefined],
  ['a retry', () => Promise.reject(new Error('declined'))],
])('does not delay a rebalance for %s', async (_, outcome) => {
  await using scene = await startScene({ t: 1, u: 1 }, QUICK_HEARTBEATS)
  await scene.sendKeys([...keys(100, 1), 'other'])
  let revokedAtMs = null
  const member = scene.member({ key: text, onRevoked: () => (revokedAtMs = scene.world.clock.now()) })
  let done = 0
  const handler = async ({ key }) => {
    if (key !== 'other') await Promise.all([scene.sleep(1_000), outcome()])
    done++
  }
  void member.run(handler, { orderByKey: true, retryBackoffMs: 60_000 })
  await scene.world.run(() => done > 0)
  const startMs = scene.world.clock.now()
  member.subscribe(['u'])
  await scene.world.run(() => revokedAtMs !== null)
  expect(revokedAtMs - startMs).toBeLessThan(2_000)
  expect(await scene.committed()).toBe(done - 1)
})

it('does not delay a rebalance for retries if no later record has finished', async () => {
  await using scene = await startScene({ t: 1, u: 1 }, QUICK_HEARTBEATS)
  await scene.sendKeys(['a', 'b', 'c'])
  const events = []
  const member = scene.member({ onRevoked: () => events.push('revoked') })
  const handler = async ({ offset }) => {
    if (events.push(offset) === 1) member.subscribe(['u'])
    await scene.sleep(500)
    throw new Error('down')
  }
  void member.run(handler, { orderByKey: true, retryBackoffMs: 1_000 })
  await scene.world.run(() => events.includes('revoked'))
  expect(events).toEqual([0, 1, 2, 'revoked'])
})

it('starts nothing of a paused partition, and gives its slots to the others', async () => {
  await using scene = await startScene({ t: 2 })
  await scene.sendKeys(['a', 'a', 'b', 'c'])
  const [seen, member] = [[], scene.member()]
  const handler = async ({ partition, offset }) => {
    seen.push(`${partition}@${offset}`)
    await scene.sleep(10)
    if (seen.length > 2) return
    member.pause([PARTITION])
    throw new Error('busy')
  }
  void member.run(handler, { orderByKey: true, concurrency: 2, retryBackoffMs: 60_000 })
  await scene.world.run(() => seen.length === 2)
  await scene.world.clock.advance(100)
  await scene.sendKeys(['a'], 1)
  await scene.world.clock.advance(70_000)
  expect(seen).toEqual(['0@0', '0@2', '1@0'])
  member.resume()
  await scene.world.run(() => seen.length === 7)
  expect(seen.slice(3).sort()).toEqual(['0@0', '0@1', '0@2', '0@3'])
})

it('waits for the running handlers after a seek, and ignores their results', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.sendKeys(['a', 'b', 'b', 'a'])
  const [events, member] = [[], scene.member({ commit: 'manual' })]
  const handler = async ({ offset }) => {
    events.push(offset)
    await scene.sleep(offset === 0 ? 5_000 : 10)
    if (events.length === 2) member.seek(PARTITION, 0)
    if (offset === 0) events.push('ended')
  }
  void member.run(handler, { orderByKey: true })
  await scene.world.run(() => events.length === 5)
  await scene.world.run(member.commit())
  expect([events, await scene.committed()]).toEqual([[0, 1, 'ended', 0, 1], 0])
})

it('continues at the oldest unfinished record after a stop or a failure', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.sendKeys(['a', 'b', 'c', 'b'])
  const [member, stop, seen] = [scene.member(), new AbortController(), []]
  const stopping = ({ offset }, { signal }) => {
    if (offset === 2) void scene.sleep(100).then(() => stop.abort())
    return offset === 1 ? untilAborted(signal) : undefined
  }
  await scene.world.run(member.run(stopping, { orderByKey: true, signal: stop.signal }))
  expect([await scene.committed(), member.position(PARTITION)]).toEqual([1, 1])
  const failing = async ({ offset }) => {
    seen.push(offset)
    await scene.sleep(10 * offset)
    if (offset === 3) throw new Error('declined')
  }
  await expect(scene.world.run(member.run(failing, { orderByKey: true }))).rejects.toThrow('declined')
  expect([seen, member.failedRecord.offset, await scene.committed()]).toEqual([[1, 3], 3, 3])
})

it('finishes the earlier records before it reports one that cannot be deserialized', async () => {
  await using scene = await startScene({ t: 1 })
  const values = ['1', '2', '3', 'not JSON', '4']
  await scene.world.run(
    scene.driver.producer().sendAll(values.map((value) => ({ topic: 't', key: 'a', value }))),
  )
  const run = scene.member({ value: json() }).run(() => scene.sleep(100), { orderByKey: true })
  await expect(scene.world.run(run)).rejects.toMatchObject({ code: 'CLIENT_BAD_FORMAT', offset: 3 })
  expect(await scene.committed()).toBe(3)
})

it('does not commit past an unfinished record when it skips a later one', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(['1', 'not JSON'])
  const member = scene.member({ value: json(), onDeserializeError: 'skip' })
  void member.run(() => scene.sleep(10_000), { orderByKey: true })
  await scene.world.clock.advance(8_000)
  expect(await scene.committed()).toBe(0)
  await scene.world.clock.advance(8_000)
  expect(await scene.committed()).toBe(2)
})

it('counts timeouts as attempts, so that records that always hang become dead letters', async () => {
  await using scene = await startScene({ t: 1, dead: 1 }, QUICK_HEARTBEATS)
  await scene.sendKeys(['a', 'hangs', 'hangs too', 'hangs', 'a'])
  const hung = []
  const handler = ({ offset }) => (offset === 1 || offset === 2 ? (hung.push(offset), never()) : undefined)
  const options = { orderByKey: true, deliveryLimit: 2, deadLetterTopic: 'dead', handlerGraceMs: 1_000 }
  void scene.member({ handlerTimeoutMs: 5_000 }).run(handler, options)
  await scene.world.clock.advance(30_000)
  expect([hung, await scene.committed()]).toEqual([[1, 2, 1, 2], 5])
  expect((await scene.read('dead')).map(({ value }) => value).sort()).toEqual(['1', '2'])
  expect(scene.events('client.handler_timeout')).toHaveLength(2)
})

it('rejoins after more than 100 handlers have hung at once', async () => {
  await using scene = await startScene({ t: 1 }, QUICK_HEARTBEATS)
  await scene.sendKeys(keys(150, 150))
  let count = 0
  const handler = () => (++count <= 150 ? never() : undefined)
  const options = { orderByKey: true, concurrency: 150, handlerGraceMs: 1_000 }
  void scene.member({ handlerTimeoutMs: 5_000 }).run(handler, options)
  await scene.world.clock.advance(30_000)
  expect([count, await scene.committed()]).toEqual([300, 150])
})

it('does not keep the look-ahead in memory for an abandoned handler', async () => {
  await using scene = await startScene({ t: 1 }, QUICK_HEARTBEATS)
  await scene.sendKeys(keys(5_000, 1))
  const values = []
  const value = { deserialize: () => values[values.push(new WeakRef({})) - 1].deref() }
  const member = scene.member({ value, handlerTimeoutMs: 5_000, onLost: () => member.pause() })
  void member.run(never, { orderByKey: true, handlerGraceMs: 1_000 })
  await scene.world.clock.advance(30_000)
  await new Promise((resolve) => setImmediate(resolve))
  collectGarbage()
  // The handler keeps the records that were decoded together with its own.
  expect([values.length, values.filter((one) => one.deref()).length]).toEqual([5_000, 2_000])
})

it('holds a manual commit at an unfinished record, and completes it afterwards', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.sendKeys(['a', 'b', 'c'])
  const member = scene.member({ commit: 'manual' })
  void member.run(({ offset }) => (offset === 1 ? scene.sleep(10_000) : undefined), { orderByKey: true })
  await scene.world.clock.advance(5_000)
  await scene.world.run(member.commit())
  expect(await scene.committed()).toBe(1)
  await scene.world.run(member.commit([{ ...PARTITION, offset: 3 }]))
  expect(await scene.committed()).toBe(1)
  await scene.world.clock.advance(7_000)
  expect(await scene.committed()).toBe(3)
})

it('closes from inside a handler, and waits at most drainTimeoutMs for the others', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.sendKeys(['a', 'b', 'c', 'd'])
  const member = scene.member()
  const handler = async ({ offset }) => {
    await (offset === 2 ? never() : scene.sleep(offset === 3 ? 10 : 500))
    if (offset === 3) await member.close()
  }
  await scene.world.run(member.run(handler, { orderByKey: true, drainTimeoutMs: 2_000 }))
  await scene.world.run(member.close())
  expect([await scene.committed(), scene.events('client.drain_timeout').length]).toEqual([2, 1])
})
