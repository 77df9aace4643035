/** The grace of a stop in each loop, and what a failure or a timeout costs other records. On virtual time. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { listGroupOffsets } from '../../../src/client/admin/admin-group-offsets.ts'
import { Admin } from '../../../src/client/admin/admin.ts'
import { ClientError } from '../../../src/client/client-error.ts'
import { ReadyLink } from '../../../src/client/cluster/broker-link.ts'
import { json, RejectError, text } from '../../../src/index.ts'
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

describe.each([
  ['plain run', (member, handler, options) => member.run(handler, options)],
  ['orderByKey', (member, handler, options) => member.run(handler, { ...options, orderByKey: true })],
  ['runBatches', (member, handler, options) => member.runBatches(handler, options)],
])('a stop of %s', (_, run) => {
  it.each([
    ['its signal', {}, 7_000],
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
        const aborted = untilAborted((by === 'close' ? Object.freeze(context) : { ...context }).signal).catch(
          () => undefined,
        )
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
    ['returns within the grace', 6_000, true],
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
    expect(signals.map(({ aborted }) => aborted)).toEqual(takesSignal ? [false] : [])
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

  it('starts no call, and makes no dead letter of a call that then fails', async () => {
    await using scene = await startScene({ t: 1, dead: 1 })
    await scene.sendKeys(['hot'])
    const [stop, errors] = [new AbortController(), []]
    let count = 0
    const handler = async () => {
      count++
      await scene.sleep(3_000)
      stop.abort()
      throw new Error('the pool is closed')
    }
    const options = {
      deliveryLimit: 1,
      deadLetterTopic: 'dead',
      onError: ({ message }) => errors.push(message),
    }
    const running = run(scene.member(), handler, { ...options, signal: stop.signal })
    await scene.world.run(() => count === 1)
    await scene.sendKeys(['hot', 'hot'])
    await scene.world.run(running)
    expect([count, errors, await scene.committed(), await scene.read('dead')]).toEqual([
      1,
      ['the pool is closed'],
      0,
      [],
    ])
  })
})

it.each([false, true])(
  'gives other calls the grace after a failure, and commits only those that end in it (orderByKey: %s)',
  async (orderByKey) => {
    await using scene = await startScene({ t: 3 })
    for (const partition of range(3)) await scene.sendKeys(['a', 'a'], partition)
    const handler = async ({ partition }, { signal }) => {
      await Promise.race([
        scene.sleep([1_000, 3_000, 60_000][partition]),
        untilAborted(signal).catch(() => undefined),
      ])
      if (partition === 0) throw new Error('declined')
    }
    await expect(
      scene.world.run(scene.member().run(handler, { orderByKey }), { limitMs: 12_000 }),
    ).rejects.toThrow('declined')
    expect([await scene.committed(0), await scene.committed(1), await scene.committed(2)]).toEqual([0, 1, 0])
  },
)

it.each([
  ['commits the output of a call that ends in the grace', 3_000, ['0', '1']],
  ['drops the output of a call that returns on its signal', 60_000, ['0']],
])('a stop of transform %s', async (_, durationMs, output) => {
  await using scene = await startScene({ t: 1, out: 1 })
  await scene.sendKeys(['a', 'b', 'c'])
  const [client, stop] = [scene.world.client('a'), new AbortController()]
  const member = scene.member({ commit: 'manual', isolation: 'read_committed' }, client)
  const handler = async ({ offset, value }, { signal }) => {
    if (offset === 1) {
      stop.abort()
      await Promise.race([scene.sleep(durationMs), untilAborted(signal).catch(() => undefined)])
    }
    return { topic: 'out', value }
  }
  await scene.world.run(
    member.transform(client.producer({ transactionalId: 'tx' }), handler, { signal: stop.signal }),
  )
  // The markers reach the replicas after the commit has returned.
  await scene.world.clock.advance(1000)
  expect([(await scene.read('out')).map(({ value }) => value), await scene.committed()]).toEqual([
    output,
    output.length,
  ])
})

async function storedMetadata({ admin }, isStable = true) {
  const requests = Admin.requestsOf(admin)
  const [group] = await listGroupOffsets(
    requests,
    ['g'],
    { partitions: [PARTITION] },
    isStable,
    (text) => text,
  )
  return group.offsets[0].metadata
}

describe('orderByKey', () => {
  it.each(['its signal', 'close', 'a revocation'])(
    'repeats nothing of a full look-ahead after a stop by %s',
    async (by) => {
      await using scene = await startScene({ t: 1, u: 1, dead: 1 }, QUICK_HEARTBEATS)
      await scene.sendKeys(range(12_000).map((index) => (index % 3 === 0 ? 'hot' : `k${index}`)))
      const [member, stop, seen] = [scene.member({ key: text }), new AbortController(), []]
      const handlerOf =
        (hotMs) =>
        async ({ key, offset }) => {
          if (key === 'hot' && hotMs > 0) await scene.sleep(hotMs)
          seen.push(offset)
          if (offset === 10) throw new RejectError('never')
        }
      const options = { orderByKey: true, deadLetterTopic: 'dead', onError() {} }
      void member.run(handlerOf(1_000), { ...options, signal: stop.signal })
      await scene.world.run(() => seen.length > 6_660)
      if (by === 'its signal') stop.abort()
      if (by === 'a revocation') member.subscribe(['u'])
      if (by !== 'close') await scene.world.clock.advance(2_000)
      await scene.world.run(member.close())
      expect(await scene.committed()).toBeLessThan(30)
      void scene.member({ key: text }).run(handlerOf(0), options)
      await scene.world.clock.advance(10_000)
      expect([seen.length, await scene.committed(), (await scene.read('dead')).length]).toEqual([
        12_000, 12_000, 1,
      ])
    },
  )

  it('copies a record that cannot be deserialized only once', async () => {
    await using scene = await startScene({ t: 1, dead: 1 })
    await scene.send(['"slow"', 'not JSON', '"quick"'])
    for (const hang of [untilAborted, () => undefined]) {
      const member = scene.member({ value: json() })
      void member.run(({ offset }, { signal }) => offset === 0 && hang(signal), {
        orderByKey: true,
        deadLetterTopic: 'dead',
      })
      await scene.world.clock.advance(3_000)
      await scene.world.run(member.close())
    }
    expect([await scene.committed(), (await scene.read('dead')).length]).toEqual([3, 1])
  })

  it.each(['consumer', 'classic'])(
    'shows finished records only until a %s member that skips nothing takes the partition',
    async (protocol) => {
      await using scene = await startScene({ t: 1 })
      const stored = () => scene.world.run(storedMetadata(scene))
      const member = scene.member({ from: 'end', key: text, protocol })
      void member.run(({ key }, { signal }) => key === 'hot' && untilAborted(signal), { orderByKey: true })
      await scene.world.clock.advance(3_000)
      await scene.sendKeys(['hot', 'a', 'a'])
      await scene.world.clock.advance(6_000)
      expect([await stored(), await stored()]).toEqual(repeat(expect.stringContaining('finished'), 2))
      await scene.world.run(member.close())
      void scene.member({ commit: 'manual', protocol }).run(never)
      await scene.world.clock.advance(3_000)
      // Release 0.8.0 reads the count only from this exact text.
      expect(await stored()).toBe('millrace.partitions=1')
    },
  )

  it('removes the finished records before a transaction commits an offset', async () => {
    await using scene = await startScene({ t: 1 })
    const member = scene.member({ key: text })
    void member.run(({ key }, { signal }) => key === 'hot' && untilAborted(signal), { orderByKey: true })
    await scene.sendKeys(['hot', 'a', 'a'])
    await scene.world.clock.advance(9_000)
    await scene.world.run(member.close())
    expect(await scene.world.run(storedMetadata(scene))).toContain('finished')
    // While the offset is pending, a fetch cannot remove the list without overwriting that offset.
    const sending = scene.driver.producer({ transactionalId: 'x' }).transaction(async (transaction) => {
      await transaction.sendOffsets('g', [{ ...PARTITION, offset: 1 }])
      expect(await storedMetadata(scene, false)).toBe('')
    })
    await scene.world.run(sending)
    expect(await scene.committed()).toBe(1)
  })

  it.each([0, 1, 2, 3, 5, 8, 13, 21])(
    'removes the finished records before a plain loop that starts %i ms into a join repeats one',
    async (ms) => {
      await using scene = await startScene({ t: 1 })
      const member = scene.member({ key: text })
      void member.run(({ key }, { signal }) => key === 'hot' && untilAborted(signal), { orderByKey: true })
      await scene.sendKeys(['hot', 'a', 'a'])
      await scene.world.clock.advance(9_000)
      await scene.world.run(member.close())
      const next = scene.member({ commit: 'manual' })
      void next.ready()
      await scene.world.clock.advance(ms)
      const seen = []
      void next.run(async () => void seen.push(await storedMetadata(scene)))
      await scene.world.run(() => seen.length > 0)
      expect(seen[0]).toBe('')
    },
  )

  /** Starts a member whose first record in each topic hangs, and waits for its commit. */
  async function listing(scene, topics) {
    const member = scene.member({ topics, key: text })
    const stop = new AbortController()
    const handler = ({ key }, { signal }) => key === 'hot' && untilAborted(signal)
    const running = member.run(handler, { orderByKey: true, signal: stop.signal })
    const records = topics.flatMap((topic) => ['hot', 'a', 'a'].map((key) => ({ topic, key, value: key })))
    await scene.world.run(scene.driver.producer().sendAll(records))
    await scene.world.clock.advance(9_000)
    return { member, stop: () => (stop.abort(), scene.world.run(running)) }
  }

  it("keeps a transaction's offset when a member with finished records closes", async () => {
    await using scene = await startScene({ t: 1 })
    const { member } = await listing(scene, ['t'])
    const producer = scene.driver.producer({ transactionalId: 'x' })
    const offsets = [{ ...PARTITION, offset: 3 }]
    await scene.world.run(producer.transaction((own) => own.sendOffsets(member.groupMetadata(), offsets)))
    await scene.world.run(member.close())
    expect(await scene.committed()).toBe(3)
  })

  it('removes the finished records of one topic although another was deleted', async () => {
    await using scene = await startScene({ t: 1, gone: 1 })
    const { member, stop } = await listing(scene, ['t', 'gone'])
    await stop()
    await scene.world.run(scene.admin.deleteTopics(['gone']))
    const topics = []
    void member.run(({ topic }) => void topics.push(topic)).catch(() => undefined)
    await scene.world.clock.advance(3_000)
    expect(topics).toEqual(repeat('t', 3))
  })

  it('commits without the finished records if the coordinator refuses their size', async () => {
    await using scene = await startScene({ t: 2 }, { settings: { 'offset.metadata.max.bytes': '100' } })
    for (const partition of [0, 1])
      await scene.sendKeys(
        range([5, 900][partition]).map((index) => (index % 2 === 1 ? 'hot' : `k${index}`)),
        partition,
      )
    const member = scene.member({ key: text })
    void member.run(({ key }, { signal }) => key === 'hot' && untilAborted(signal), { orderByKey: true })
    await scene.world.clock.advance(3_000)
    await scene.world.run(member.close())
    expect([
      await scene.committed(0),
      await scene.committed(1),
      scene.events('client.commit_failed'),
    ]).toEqual([1, 1, []])
    const counts = [0, 0]
    void scene.member().run(({ partition }) => counts[partition]++, { orderByKey: true })
    await scene.world.clock.advance(3_000)
    expect(counts).toEqual([2, 899])
  })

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
    expect(count).toBe(2_999)
    expect(await scene.committed()).toBe(3_000)
  })

  it('aborts no newer call with the handler that has timed out, although none has finished', async () => {
    await using scene = await startScene({ t: 1, dead: 1 })
    await scene.sendKeys(['hung'])
    const outcomes = []
    const handler = ({ offset }, { signal }) =>
      offset === 0 ? untilAborted(signal) : scene.sleep(2_500).then(() => outcomes.push(signal.aborted))
    const member = scene.member({ handlerTimeoutMs: 3_000 })
    void member.run(handler, { orderByKey: true, deadLetterTopic: 'dead', deliveryLimit: 1 })
    await scene.world.run(member.ready())
    await scene.world.clock.advance(1_500)
    await scene.sendKeys(['healthy'])
    await scene.world.clock.advance(10_000)
    expect([outcomes, await scene.committed()]).toEqual([[false], 2])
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
    ['offset + 1', ({ offset }) => offset + 1, 40],
    ['its own offset', ({ offset }) => offset, 39],
  ])('passes no unfinished record if each handler commits %s', async (_, offsetOf, lastOffset) => {
    await using scene = await startScene({ t: 1 })
    await scene.sendKeys([...distinctKeys(30), ...repeat('k0', 10)])
    const member = scene.member({ commit: 'manual' })
    const handler = async (record) => {
      await scene.sleep(record.offset === 0 ? 5_000 : 1)
      await member.commit([{ ...PARTITION, offset: offsetOf(record) }])
    }
    void member.run(handler, { orderByKey: true })
    await scene.world.clock.advance(4_000)
    expect(await scene.committed()).toBe(0)
    await scene.world.clock.advance(4_000)
    expect(await scene.committed()).toBe(lastOffset)
  })

  it('keeps what earlier owners have committed if each handler commits offset + 1', async () => {
    await using scene = await startScene({ t: 1 })
    await scene.sendKeys([...repeat('hot', 3), ...distinctKeys(20)])
    const seen = []
    for (const lastOffset of [-1, 0, 2, 2]) {
      const member = scene.member({ commit: 'manual', key: text })
      const handler = async ({ key, offset }, { signal }) => {
        if (key === 'hot' && offset > lastOffset) await untilAborted(signal)
        seen.push(offset)
        await member.commit([{ ...PARTITION, offset: offset + 1 }])
      }
      void member.run(handler, { orderByKey: true })
      await scene.world.clock.advance(3_000)
      await scene.world.run(member.close())
    }
    expect([seen.length, await scene.committed()]).toEqual([23, 23])
  })

  it("does not complete a commit over a transaction's newer offset", async () => {
    await using scene = await startScene({ t: 1 })
    await scene.sendKeys(distinctKeys(3))
    const member = scene.member({ commit: 'manual' })
    void member.run(({ offset }) => offset === 0 && scene.sleep(4_000), { orderByKey: true })
    await scene.world.clock.advance(2_000)
    await scene.world.run(member.commit([{ ...PARTITION, offset: 2 }]))
    const producer = scene.driver.producer({ transactionalId: 'tx' })
    await scene.world.run(
      producer.transaction((tx) => tx.sendOffsets(member.groupMetadata(), [{ ...PARTITION, offset: 3 }])),
    )
    await scene.world.clock.advance(6_000)
    expect(await scene.committed()).toBe(3)
  })

  it("does not repeat an unconfirmed completion over a transaction's newer offset", async () => {
    await using scene = await startScene({ t: 1 })
    await scene.sendKeys(distinctKeys(3))
    const member = scene.member({ commit: 'manual', commitIntervalMs: 20_000 })
    void member.run(({ offset }) => offset === 0 && scene.sleep(4_000), { orderByKey: true })
    await scene.world.clock.advance(2_000)
    await scene.world.run(member.commit([{ ...PARTITION, offset: 2 }]))
    const { request } = ReadyLink.prototype
    const spy = vi.spyOn(ReadyLink.prototype, 'request').mockImplementation(async function (api, ...rest) {
      if (api !== 'OffsetCommit') return request.call(this, api, ...rest)
      throw new ClientError('CLIENT_DISCONNECTED', 'The connection was lost', { retriable: true })
    })
    onTestFinished(() => spy.mockRestore())
    await scene.world.run(() => scene.events('client.commit_failed').length > 0)
    spy.mockRestore()
    const producer = scene.driver.producer({ transactionalId: 'tx' })
    await scene.world.run(
      producer.transaction((tx) => tx.sendOffsets(member.groupMetadata(), [{ ...PARTITION, offset: 3 }])),
    )
    await scene.world.run(member.close())
    expect(await scene.committed()).toBe(3)
  })

  it('passes the only running record only once it has finished, or has failed the run', async () => {
    await using scene = await startScene({ t: 1 })
    await scene.sendKeys(['a'])
    const member = scene.member({ commit: 'manual' })
    const handler = () => scene.sleep(4_000).then(() => Promise.reject(new Error('declined')))
    const running = member.run(handler, { orderByKey: true }).catch(() => undefined)
    await scene.world.clock.advance(2_000)
    await scene.world.run(member.commit([{ ...PARTITION, offset: member.position(PARTITION) }]))
    await scene.world.run(running)
    expect(await scene.committed()).toBe(0)
    await scene.world.run(member.commit([{ ...PARTITION, offset: member.failedRecord.offset + 1 }]))
    expect(await scene.committed()).toBe(1)
  })

  it('lets the next owner skip only what a manual commit has covered', async () => {
    await using scene = await startScene({ t: 1 })
    await scene.sendKeys(distinctKeys(6))
    const [member, seen] = [scene.member({ commit: 'manual' }), []]
    void member.run(({ offset }, { signal }) => offset === 1 && untilAborted(signal), { orderByKey: true })
    await scene.world.clock.advance(3_000)
    await scene.world.run(member.commit([{ ...PARTITION, offset: 4 }]))
    await scene.world.run(member.close())
    void scene.member().run(({ offset }) => seen.push(offset), { orderByKey: true })
    await scene.world.clock.advance(3_000)
    expect(seen).toEqual([1, 4, 5])
  })
})

describe.each([
  ['plain run', (member, handler) => member.run(handler)],
  ['orderByKey', (member, handler) => member.run(handler, { orderByKey: true })],
  ['runBatches', (member, handler) => member.runBatches((records) => handler(records.at(-1)))],
  [
    'for await',
    async (member, handler) => {
      for await (const record of member) await handler(record)
    },
  ],
])('a commit of offset + 1 in %s', (loop, run) => {
  it.each(['read_committed', 'read_uncommitted'])(
    'passes the last marker, and keeps its metadata: %s',
    async (isolation) => {
      await using scene = await startScene({ t: 1 })
      const member = scene.member({ commit: 'manual', isolation })
      const stored = []
      void run(member, async ({ offset }) => {
        await member.commit([{ ...PARTITION, offset: offset + 1, metadata: 'mine' }])
        stored.push((await member.committed())[0].offset)
      })
      const transaction = await scene.world.run(
        scene.driver.producer({ transactionalId: 'tx' }).beginTransaction(),
      )
      await scene.world.run(transaction.send({ topic: 't', value: 'v' }))
      await scene.world.clock.advance(3_000)
      await scene.world.run(transaction.commit())
      await scene.world.clock.advance(3_000)
      expect(stored).toEqual([loop === 'orderByKey' ? 0 : isolation === 'read_committed' ? 2 : 1])
      expect(await scene.world.run(member.committed()), 'G13').toEqual([
        { ...PARTITION, offset: 2, metadata: 'mine' },
      ])
    },
  )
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
