/** The grace of a stop, and what a failure or a timeout costs other records, with `orderByKey` and in `runBatches`. On virtual time. */
import { describe, expect, it } from 'vitest'
import { runtime } from '../../../src/client/runtime.ts'
import { RejectError, text } from '../../../src/index.ts'
import { range, repeat, startScene, untilAborted } from './service-scene.ts'

const PARTITION = { topic: 't', partition: 0 }
const QUICK_HEARTBEATS = {
  settings: {
    'group.consumer.min.heartbeat.interval.ms': '100',
    'group.consumer.heartbeat.interval.ms': '100',
  },
}
const never = () => new Promise(() => undefined)
const distinctKeys = (count) => range(count).map((index) => `k${index}`)
const repeatCounts = (scene) => scene.events('client.records_repeated').map(({ fields }) => fields.count)

describe.each([
  ['orderByKey', (member, handler, options) => member.run(handler, { ...options, orderByKey: true })],
  ['runBatches', (member, handler, options) => member.runBatches(handler, options)],
])('a stop of %s', (_, run) => {
  it.each([
    ['its signal', {}, 10_000],
    ['its signal', { drainTimeoutMs: 60_000 }, 10_000],
    ['its signal', { drainTimeoutMs: 3_000 }, 2_000],
    ['its signal', { drainTimeoutMs: 500 }, 250],
    ['close', {}, 4_000],
    ['close', { drainTimeoutMs: 8_000 }, 7_000],
    ['both', {}, 5_000],
  ])(
    'by %s with %j aborts after %i ms, and commits no call that then returns',
    async (by, options, graceMs) => {
      await using scene = await startScene({ t: 1 })
      await scene.send(['a'])
      const [member, stop, times] = [scene.member(), new AbortController(), []]
      const handler = async (_, context) => {
        const aborted = untilAborted({ ...context }.signal).catch(() => undefined)
        times.push(scene.world.clock.now())
        if (by !== 'close') stop.abort()
        if (by !== 'its signal') void scene.sleep(by === 'both' ? 1_000 : 0).then(() => member.close())
        await aborted
        times.push(scene.world.clock.now())
      }
      await scene.world.run(run(member, handler, { ...options, signal: stop.signal }))
      await scene.world.run(member.close())
      expect(Math.abs(times[1] - times[0] - graceMs)).toBeLessThan(50)
      expect([await scene.committed(), scene.events('client.drain_timeout')]).toEqual([0, []])
      expect(scene.events('client.grace_exceeded')).toHaveLength(1)
    },
  )

  it.each([0, 1_000])(
    'commits a call that ends with the stop, with drainTimeoutMs %i',
    async (drainTimeoutMs) => {
      await using scene = await startScene({ t: 1 })
      await scene.send(['a'])
      const stop = new AbortController()
      const handler = async (_, { signal }) => {
        await scene.sleep(10)
        signal.throwIfAborted()
        stop.abort()
      }
      await scene.world.run(run(scene.member(), handler, { signal: stop.signal, drainTimeoutMs }))
      expect([await scene.committed(), scene.events('client.grace_exceeded')]).toEqual([1, []])
    },
  )

  it.each([
    ['returns within the grace', 9_000, true],
    ['has not taken its signal', 20_000, false],
  ])('commits a call that %s', async (_, durationMs, takesSignal) => {
    await using scene = await startScene({ t: 1 })
    await scene.send(['a'])
    const [stop, signals] = [new AbortController(), []]
    const handler = (_, context) => {
      if (takesSignal) signals.push(context.signal)
      stop.abort('deploy')
      return scene.sleep(durationMs)
    }
    await scene.world.run(run(scene.member(), handler, { signal: stop.signal }))
    expect(await scene.committed()).toBe(1)
    expect(signals.map(({ reason }) => reason)).toEqual(takesSignal ? ['deploy'] : [])
  })

  it("is no failure of a handler that uses the application's own signal", async () => {
    await using scene = await startScene({ t: 1, dead: 1 })
    await scene.send(['a'])
    const [stop, errors] = [new AbortController(), []]
    const handler = () => (void scene.sleep(10).then(() => stop.abort()), untilAborted(stop.signal))
    const retries = { deliveryLimit: 1, deadLetterTopic: 'dead', onError: (error) => errors.push(error) }
    await scene.world.run(run(scene.member(), handler, { ...retries, signal: stop.signal }))
    expect([errors, await scene.committed(), await scene.read('dead')]).toEqual([[], 0, []])
  })
})

describe('orderByKey', () => {
  it('ends the grace at once when a handler fails', async () => {
    await using scene = await startScene({ t: 1 })
    await scene.sendKeys(['a', 'b'])
    const stop = new AbortController()
    const handler = async ({ offset }, { signal }) => {
      if (offset === 0) return untilAborted(signal)
      stop.abort()
      await scene.sleep(100)
      throw new Error('declined')
    }
    const running = scene.member().run(handler, { orderByKey: true, signal: stop.signal })
    await scene.world.run(() => stop.signal.aborted)
    await expect(scene.world.run(running, { limitMs: 1_000 })).rejects.toThrow('declined')
  })

  it.each([
    ['returns', () => undefined, 0],
    [
      'returns through async wrappers',
      async () => {
        for (const index of range(50)) await index
      },
      0,
    ],
    ['fails without retry options', () => Promise.reject(new Error('the pool is closed')), 1],
  ])(
    'leaves a record unfinished if its call begins in the grace and %s at once',
    async (_, skip, logCount) => {
      await using scene = await startScene({ t: 1 })
      await scene.sendKeys([...repeat('hot', 20), 'cold'])
      const stop = new AbortController()
      const handler = ({ offset }) => {
        if (stop.signal.aborted) return skip()
        return scene.sleep(offset === 20 ? 250 : 100).then(() => offset === 20 && stop.abort())
      }
      await scene.world.run(scene.member().run(handler, { orderByKey: true, signal: stop.signal }))
      expect([await scene.committed(), repeatCounts(scene)]).toEqual([3, [logCount === 0 ? 18 : 1]])
      expect(scene.events('client.handler_failed')).toHaveLength(logCount)
    },
  )

  it('does not commit the skipped records of one partition because the calls of another one work', async () => {
    await using scene = await startScene({ t: 2 })
    const keys = [...repeat('hot', 20), 'cold']
    const records = [0, 1].flatMap((partition) =>
      keys.map((key) => ({ topic: 't', partition, key: key + partition, value: key })),
    )
    await scene.world.run(scene.driver.producer().sendAll(records))
    const stop = new AbortController()
    const handler = ({ partition, offset }) => {
      if (partition === 0 && stop.signal.aborted) return undefined
      if (partition === 0 && offset === 2) return scene.sleep(500)
      return scene.sleep(offset === 20 ? 250 : 100).then(() => offset === 20 && stop.abort())
    }
    await scene.world.run(scene.member().run(handler, { orderByKey: true, signal: stop.signal }))
    expect([await scene.committed(0), await scene.committed(1)]).toEqual([3, 21])
  })

  it('fills gaps for a handler that returns at once for most records', async () => {
    await using scene = await startScene({ t: 1 })
    await scene.sendKeys([...repeat('hot', 20), 'cold'])
    const stop = new AbortController()
    const handler = ({ offset }) => {
      if (offset === 20) return scene.sleep(50).then(() => stop.abort())
      return offset % 6 === 0 ? scene.sleep(100) : undefined
    }
    await scene.world.run(scene.member().run(handler, { orderByKey: true, signal: stop.signal }))
    expect([await scene.committed(), repeatCounts(scene)]).toEqual([21, []])
  })

  it.each(['its signal', 'close'])(
    'fills gaps, with retries and dead letters, at a stop by %s',
    async (by) => {
      await using scene = await startScene({ t: 1, dead: 1 })
      await scene.sendKeys([...repeat('hot', 20), 'cold', 'cold'])
      const [member, stop, seen] = [scene.member(), new AbortController(), []]
      const handler = async ({ offset }) => {
        seen.push(offset)
        await scene.sleep(50)
        if (offset === 20 && by === 'close') void scene.sleep(0).then(() => member.close())
        else if (offset === 20) void scene.sleep(0).then(() => stop.abort())
        if (offset === 5 && seen.indexOf(5) === seen.length - 1) throw new Error('later')
        if (offset === 10 || offset === 21) throw new RejectError('never')
      }
      const options = { orderByKey: true, deadLetterTopic: 'dead', signal: stop.signal }
      await scene.world.run(member.run(handler, options))
      await scene.world.run(member.close())
      const dead = (await scene.read('dead')).map(({ value }) => value)
      expect([await scene.committed(), seen.length, dead, repeatCounts(scene)]).toEqual([
        22,
        23,
        ['21', '10'],
        [],
      ])
    },
  )

  it.each(['a stop', 'a revocation'])(
    'warns once of the records that %s leaves to be repeated',
    async (ending) => {
      await using scene = await startScene({ t: 2, u: 1 }, QUICK_HEARTBEATS)
      for (const partition of [0, 1])
        await scene.sendKeys([...repeat('hot', 50), ...distinctKeys(30)], partition)
      const [member, stop] = [scene.member({ key: text }), new AbortController()]
      let coldCount = 0
      const handler = ({ key }) => (key === 'hot' ? scene.sleep(1_000) : void coldCount++)
      void member.run(handler, { orderByKey: true, signal: stop.signal })
      await scene.world.run(() => coldCount === 60)
      if (ending === 'a stop') stop.abort()
      else member.subscribe(['u'])
      await scene.world.clock.advance(15_000)
      await scene.world.run(member.close())
      expect(repeatCounts(scene)).toEqual([60])
    },
  )

  it.each([
    ['honours', untilAborted],
    ['ignores', never],
  ])('repeats no finished record for a hung handler that %s its signal', async (_, hang) => {
    await using scene = await startScene({ t: 2, dead: 1 }, QUICK_HEARTBEATS)
    for (const partition of [0, 1]) await scene.sendKeys(distinctKeys(200), partition)
    const counts = { hung: 0, good: 0, lost: 0 }
    const handler = async ({ partition, offset }, { signal }) => {
      if (partition === 0 && offset === 0) return (counts.hung++, hang(signal))
      await scene.sleep(1)
      counts.good++
    }
    const member = scene.member({ handlerTimeoutMs: 2_000, onLost: () => counts.lost++ })
    void member.run(handler, { orderByKey: true, deadLetterTopic: 'dead', deliveryLimit: 4 })
    await scene.world.clock.advance(60_000)
    expect(counts).toEqual({ hung: 4, good: 399, lost: 0 })
    expect([(await scene.read('dead')).length, await scene.committed()]).toEqual([1, 200])
  })

  it('aborts no later call with the handler that has timed out', async () => {
    await using scene = await startScene({ t: 1, dead: 1 })
    await scene.sendKeys(distinctKeys(3_000))
    let count = 0
    const handler = ({ offset }, { signal }) =>
      offset === 0 ? untilAborted(signal) : scene.sleep(30).then(() => count++)
    const options = { orderByKey: true, concurrency: 20, deadLetterTopic: 'dead', retryBackoffMaxMs: 10 }
    void scene.member({ handlerTimeoutMs: 1_000 }).run(handler, options)
    await scene.world.clock.advance(20_000)
    // Without a source for each signal, as on Node 24.16, the calls of a partition share their abort.
    expect(count).toBe(runtime.signalListeners?.countFollowers ? 2_999 : Math.max(count, 2_999))
    expect(await scene.committed()).toBe(3_000)
  })

  it.each([
    ['every call fails', () => true, []],
    ['single records fail', (offset) => [1, 14, 15].includes(offset), ['1', '14', '15']],
    ['every second call fails', (offset) => offset % 4 < 2, []],
  ])('makes dead letters in a grace only while other calls succeed: %s', async (_, fails, dead) => {
    await using scene = await startScene({ t: 1, dead: 1 })
    await scene.sendKeys([...range(20).map((index) => `k${index % 2}`), 'last'])
    const stop = new AbortController()
    const handler = async ({ offset }) => {
      if (offset === 20) return stop.abort()
      await scene.sleep(offset === 1 ? 5 : 10)
      if (fails(offset)) throw new Error('the pool is closed')
    }
    const options = { orderByKey: true, deliveryLimit: 1, deadLetterTopic: 'dead', signal: stop.signal }
    await scene.world.run(scene.member().run(handler, options))
    expect((await scene.read('dead')).map(({ value }) => value).sort()).toEqual(dead)
    expect(await scene.committed()).toBe(dead.length === 0 ? 0 : 21)
  })

  it('lets an offset reset pass a record that fails forever', async () => {
    await using scene = await startScene({ t: 1 })
    await scene.sendKeys(['bad', 'good'])
    const [member, seen] = [scene.member({ onOutOfRange: 'beginning' }), []]
    const handler = ({ offset }) => (offset === 0 ? Promise.reject(new Error('no')) : seen.push(offset))
    void member.run(handler, { orderByKey: true, onError() {} })
    await scene.world.run(() => seen.length === 1)
    member.pause()
    await scene.world.clock.advance(2_000)
    await scene.sendKeys(['trimmed', 'later'])
    await scene.world.run(scene.admin.deleteRecords([{ ...PARTITION, before: 3 }]))
    member.resume()
    await scene.world.clock.advance(10_000)
    expect(seen).toEqual([1, 3])
  })

  it('frees the slots of failed records when their partition is paused', async () => {
    await using scene = await startScene({ t: 2 })
    await scene.sendKeys(distinctKeys(20))
    const member = scene.member()
    let count = 0
    const handler = ({ partition }) => (partition === 0 ? Promise.reject(new Error('down')) : count++)
    void member.run(handler, { orderByKey: true, retryBackoffMs: 60_000, onError() {} })
    await scene.world.clock.advance(3_000)
    await scene.sendKeys(distinctKeys(20), 1)
    await scene.world.clock.advance(3_000)
    expect(count).toBe(0)
    member.pause([PARTITION])
    await scene.world.clock.advance(100)
    expect(count).toBe(20)
  })

  it.each([
    [distinctKeys(5), 1],
    [repeat('one key', 5), 0],
  ])('warns once if a commit of offset + 1 passes an unfinished record: %j', async (keys, count) => {
    await using scene = await startScene({ t: 1 })
    await scene.sendKeys(keys)
    const member = scene.member({ commit: 'manual' })
    const handler = async ({ offset }) => {
      await scene.sleep(offset === 0 ? 1_000 : 1)
      await member.commit([{ ...PARTITION, offset: offset + 1 }])
    }
    void member.run(handler, { orderByKey: true })
    await scene.world.clock.advance(5_000)
    const messages = scene.events('client.unsafe_commit').map(({ message }) => message)
    expect(messages).toEqual(repeat(expect.stringContaining('commit() without arguments'), count))
  })
})

describe('runBatches on 12 partitions', () => {
  async function start(handler) {
    const scene = await startScene({ t: 12, dead: 1 }, QUICK_HEARTBEATS)
    for (const partition of range(12))
      await scene.send(partition === 5 ? ['good', 'bad'] : ['good'], partition)
    const member = scene.member({ handlerTimeoutMs: 5_000 })
    void member.runBatches(handler, { lingerMs: 200, deadLetterTopic: 'dead', onError() {} })
    return scene
  }

  it.each([
    ['throws', () => Promise.reject(new Error('too long')), 3, 3_000],
    ['hangs', untilAborted, 2, 13_000],
  ])('continues with the others if one record %s', async (_, fail, failuresMax, limitMs) => {
    let [failureCount, healthyCount] = [0, 0]
    await using scene = await start((records, { signal }) => {
      if (records.some(({ value }) => value === 'bad')) return (failureCount++, fail(signal))
      healthyCount += records.filter(({ partition }) => partition !== 5).length
    })
    await scene.world.run(() => healthyCount === 11, { limitMs })
    expect(failureCount).toBeLessThanOrEqual(failuresMax)
    await scene.world.clock.advance(1_100_000)
    expect([(await scene.read('dead')).map(({ value }) => value), await scene.committed(5)]).toEqual([
      ['bad'],
      2,
    ])
  })

  it('continues with the others while slow retries are always due', async () => {
    await using scene = await startScene({ t: 12 })
    for (const partition of range(12)) await scene.send([partition < 3 ? 'bad' : 'good'], partition)
    let count = 0
    const handler = async (records) => {
      await scene.sleep(300)
      if (records.some(({ value }) => value === 'bad')) throw new Error('too long')
      count += records.length
    }
    void scene.member().runBatches(handler, { lingerMs: 200, retryBackoffMaxMs: 200, onError() {} })
    await scene.world.run(() => count === 9, { limitMs: 10_000 })
    await scene.send(['good'], 11)
    await scene.world.run(() => count === 10, { limitMs: 2_000 })
    expect(await scene.committed(0)).toBe(0)
  })

  it('makes no dead letter in an outage before the batch and the record have used all attempts', async () => {
    await using scene = await start(() => Promise.reject(new Error('down')))
    await scene.world.clock.advance(2 * 511_000)
    expect(await scene.read('dead')).toEqual([])
    await scene.world.clock.advance(5_000)
    expect(await scene.read('dead')).toHaveLength(12)
  })
})
