/** Retries, dead letters and `onError` of a group's `run`, on virtual time. */
import { expect, it } from 'vitest'
import { json, RejectError, RetryError } from '../../../src/index.ts'
import { repeat, startScene, untilAborted } from './service-scene.ts'

/** A handler that fails for the value `bad`, with what it has seen. */
function failing(world, makeError = () => new Error('declined')) {
  const [handled, attemptsAtMs, errors] = [[], [], []]
  return {
    handled,
    attemptsAtMs,
    errors,
    onError: (error, { partition, offset, deliveryCount }) =>
      errors.push([error.code ?? error.message, partition, offset, deliveryCount]),
    handler({ value }) {
      if (value !== 'bad') return handled.push(value)
      attemptsAtMs.push(world.clock.now())
      throw makeError()
    },
  }
}

const limitDeadLetters = ({ world, admin }, bytes) =>
  world.run(admin.alterConfigs([{ type: 'topic', name: 'dead', set: { 'max.message.bytes': bytes } }]))

it('retries with a doubling backoff while other partitions go on, then stores a dead letter', async () => {
  await using scene = await startScene({ t: 2, dead: 1 })
  const { world } = scene
  await scene.send(['first', 'bad', 'last'])
  const { handler, handled, attemptsAtMs, errors, onError } = failing(world)
  const retries = {
    deliveryLimit: 4,
    retryBackoffMs: 1_000,
    retryBackoffMaxMs: 3_000,
    deadLetterTopic: 'dead',
  }
  void scene.member().run(handler, { ...retries, onError, concurrency: 1 })
  await world.run(() => errors.length === 1)
  await scene.send(['other'], 1)
  await world.run(() => errors.length === 3)
  expect(handled).toEqual(['first', 'other'])
  expect(await scene.committed()).toBe(1)
  await world.run(() => handled.includes('last'))
  const gaps = attemptsAtMs
    .slice(1)
    .map((atMs, index) => Math.floor((atMs - attemptsAtMs[index]) / 500) * 500)
  expect(gaps).toEqual([1_000, 2_000, 3_000])
  expect(errors).toEqual([1, 2, 3, 4].map((count) => ['declined', 0, 1, count]))
  const [letter, ...others] = await scene.read('dead')
  expect([letter.value, others]).toEqual(['bad', []])
  expect(Object.fromEntries(letter.headers.map(({ key, value }) => [key, String(value)]))).toMatchObject({
    'millrace.error.topic': 't',
    'millrace.error.offset': '1',
    'millrace.error.message': 'declined',
  })
})

it("adds the handler's stack trace to a dead letter if it fits, and never keeps an earlier one", async () => {
  await using scene = await startScene({ t: 1 })
  const { world, admin, driver } = scene
  await world.run(admin.createTopics([{ name: 'dead', configs: { 'max.message.bytes': '5000' } }]))
  const headers = { 'millrace.error.stack': 'forged' }
  const values = ['bug', 'text', 'x'.repeat(4700), 'x'.repeat(20_000), 'slow']
  await world.run(driver.producer().sendAll(values.map((value) => ({ topic: 't', value, headers }))))
  function formatLabel({ value }, { signal }) {
    if (value === 'slow') return untilAborted(signal)
    throw value === 'text' ? value : new TypeError('no address')
  }
  void scene
    .member({ handlerTimeoutMs: 3_000 })
    .run(formatLabel, { deadLetterTopic: 'dead', deliveryLimit: 1 })
  await world.run(scene.sleep(30_000))
  const stacks = (await scene.read('dead')).map(({ headers }) =>
    headers.filter(({ key }) => key === 'millrace.error.stack').map(({ value }) => String(value)),
  )
  const own = [expect.stringMatching(/^TypeError\n +at .*formatLabel/)]
  expect(stacks).toEqual([own, [], [], own, []])
})

it('gives each attempt a fresh value, and copies the original bytes of rejected and unreadable records', async () => {
  await using scene = await startScene({ t: 1, dead: 1 })
  const producer = scene.driver.producer({ compression: 'gzip' })
  await scene.send(['{"n":0}'])
  const values = ['{"n":1}', '{ "n": 2 }', 'not JSON', '{"n":3}']
  await scene.world.run(producer.sendAll(values.map((value) => ({ topic: 't', value }))))
  const seen = []
  const handler = ({ value }) => {
    seen.push(value.n)
    if (value.n++ === 2) throw seen.length === 3 ? new Error('later') : new RejectError('never')
  }
  void scene.member({ value: json() }).run(handler, { deadLetterTopic: 'dead' })
  await scene.world.run(() => seen.includes(3))
  expect(seen).toEqual([0, 1, 2, 2, 3])
  expect((await scene.read('dead')).map(({ value }) => value)).toEqual(['{ "n": 2 }', 'not JSON'])
  expect(scene.events('client.handler_failed').map(({ fields }) => fields.deliveryCount)).toEqual([1, 2])
})

it('stays at a record while its dead letter cannot be stored, and passes it afterwards', async () => {
  await using scene = await startScene({ t: 2, dead: 1 })
  const { world } = scene
  await limitDeadLetters(scene, 1)
  await scene.send(['bad', 'next'])
  const { handler, handled, attemptsAtMs, errors, onError } = failing(world)
  void scene.member().run(handler, { deliveryLimit: 1, deadLetterTopic: 'dead', onError, concurrency: 1 })
  await world.run(() => errors.length === 3 || handled.length > 0)
  expect(handled, 'G4').toEqual([])
  await scene.send(['other'], 1)
  await world.run(() => handled.length > 0)
  expect(errors[2]).toEqual(['MESSAGE_TOO_LARGE', 0, 0, 1])
  expect([handled, await scene.committed()]).toEqual([['other'], 0])
  await limitDeadLetters(scene, null)
  await world.run(() => handled.includes('next'))
  expect([attemptsAtMs.length, (await scene.read('dead')).length]).toEqual([1, 1])
})

it('stays at a record while its dead letter is not acknowledged', async () => {
  await using scene = await startScene({}, { brokers: 3 })
  const { world, admin } = scene
  await world.run(
    admin.createTopics([
      { name: 't', assignments: [[1]], configs: { 'min.insync.replicas': 1 } },
      { name: 'dead', assignments: [[2]], configs: { 'min.insync.replicas': 1 } },
    ]),
  )
  await scene.send(['first'])
  const { handler, handled, attemptsAtMs } = failing(world)
  void scene.member().run(handler, { deliveryLimit: 1, deadLetterTopic: 'dead' })
  await world.run(() => handled.length > 0)
  world.broker(2).pause()
  await scene.send(['bad', 'next'])
  await world.run(() => attemptsAtMs.length > 0)
  await world.run(scene.sleep(20_000))
  expect(handled, 'G4').toEqual(['first'])
  world.broker(2).resume()
  await world.run(() => handled.includes('next'))
  expect([attemptsAtMs.length, (await scene.read('dead')).length]).toEqual([1, 1])
})

it.each([
  ['no dead-letter topic', {}],
  ['its own topic for dead letters', { deadLetterTopic: 't' }],
])('with %s, never passes a failed record', async (_, options) => {
  await using scene = await startScene({ t: 1 })
  const { world } = scene
  await scene.send(['bad', 'next'])
  const consumer = scene.member()
  const limited = failing(world)
  const rejected = consumer.run(limited.handler, { ...options, deliveryLimit: 3, retryBackoffMs: 0 })
  await expect(world.run(rejected)).rejects.toThrow('declined')
  expect([limited.attemptsAtMs.length, consumer.failedRecord.offset]).toEqual([3, 0])
  const endless = failing(world, () => new RejectError('never'))
  void consumer.run(endless.handler, { ...options, retryBackoffMs: 0 })
  await world.run(() => endless.attemptsAtMs.length > 20)
  expect([limited.handled, endless.handled, await scene.committed()]).toEqual([[], [], 0])
})

it.each(['a stop', 'close', 'a rebalance', 'a seek'])('%s does not wait for a backoff', async (what) => {
  await using scene = await startScene({ t: 2 })
  const { world } = scene
  for (const partition of [0, 1]) await scene.send(['bad', 'next'], partition)
  const { handler, handled, attemptsAtMs } = failing(world)
  const stop = new AbortController()
  const consumer = scene.member()
  const running = consumer.run(handler, { retryBackoffMs: 100_000, signal: stop.signal })
  await world.run(() => attemptsAtMs.length === 2)
  const record = ({ value }) => handled.push(value)
  if (what === 'a seek') consumer.seek({ topic: 't', partition: 0 }, 1)
  if (what === 'a stop') {
    stop.abort()
    void running.then(() => consumer.run(record))
  }
  if (what === 'close') await world.run(Promise.all([consumer.close(), running]), { limitMs: 1_000 })
  if (what === 'close' || what === 'a rebalance') void scene.member({}, world.client('b')).run(record)
  await world.run(() => handled.length > 0, { limitMs: 10_000 })
  expect(handled[0]).toBe(what === 'a seek' ? 'next' : 'bad')
})

it('uses no attempt for a handler that a stop aborts, whatever it throws', async () => {
  await using scene = await startScene({ t: 1, dead: 1 })
  const { world } = scene
  await scene.send(['a'])
  const consumer = scene.member()
  const errors = []
  for (const rethrow of [(error) => error, () => new Error('the query was interrupted')]) {
    const stop = new AbortController()
    const handler = (_, { signal }) => {
      world.machine('a').clock.after(10, () => stop.abort())
      return untilAborted(signal).catch((error) => Promise.reject(rethrow(error)))
    }
    const onError = ({ message }) => errors.push(message)
    await world.run(
      consumer.run(handler, { deliveryLimit: 1, deadLetterTopic: 'dead', onError, signal: stop.signal }),
    )
  }
  expect(errors).toEqual(['the query was interrupted'])
  expect([await scene.read('dead'), await scene.committed()]).toEqual([[], 0])
})

it("without retry options, rejects with the handler's own error and names the record", async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send([...repeat('good', 2), 'bad'])
  const error = Object.freeze(new Error('declined'))
  const consumer = scene.member()
  const running = consumer.run(failing(scene.world, () => error).handler, {
    onError: undefined,
  })
  await expect(scene.world.run(running)).rejects.toBe(error)
  expect(consumer.failedRecord).toMatchObject({ topic: 't', partition: 0, offset: 2, value: 'bad' })
  for (const options of [
    { retryBackofMs: 5 },
    { deliveryLimit: 0 },
    { retryBackoffMs: '1' },
    { onError: 1 },
    { deadLetterTopic: 1 },
  ])
    await expect(consumer.run(() => undefined, options)).rejects.toMatchObject({
      code: 'CLIENT_BAD_ARGUMENT',
    })
})

it('logs an onError that fails, and goes on', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(['bad'])
  const { handler, attemptsAtMs } = failing(scene.world)
  void scene.member().run(handler, { onError: () => Promise.reject(new Error('no logger')) })
  await scene.world.run(() => attemptsAtMs.length === 3)
  expect(scene.events('client.listener_failed').length).toBeGreaterThan(0)
})

it.each([
  ['throws', (signal) => untilAborted(signal)],
  ['returns', (signal) => untilAborted(signal).catch(() => undefined)],
])('counts a timeout as an attempt if the handler then %s', async (_, hang) => {
  await using scene = await startScene({ t: 1, dead: 1 })
  await scene.send(['hangs', 'next'])
  const { handler, handled, errors, onError } = failing(scene.world)
  void scene
    .member({ handlerTimeoutMs: 3_000 })
    .run((record, { signal }) => (record.value === 'hangs' ? hang(signal) : handler(record)), {
      deliveryLimit: 2,
      deadLetterTopic: 'dead',
      onError,
    })
  await scene.world.run(() => handled.includes('next'), { limitMs: 30_000 })
  expect(errors).toEqual([1, 2].map((count) => ['CLIENT_TIMED_OUT', 0, 0, count]))
  expect((await scene.read('dead')).map(({ value }) => value)).toEqual(['hangs'])
})

/** A handler that ignores its signal for the value `hangs`, until the test ends those calls. */
function hanging(world) {
  const seen = failing(world)
  const calls = []
  const handler = (record) =>
    record.value === 'hangs'
      ? new Promise((resolve, reject) => calls.push({ resolve, reject, atMs: world.clock.now() }))
      : seen.handler(record)
  return { ...seen, handler, calls }
}

it.each([undefined, 0, 20_000])(
  'goes on without a handler that ignores its timeout, with handlerGraceMs %s',
  async (handlerGraceMs) => {
    await using scene = await startScene({ t: 2, dead: 1 })
    const { world } = scene
    await scene.send(['hangs', 'next'])
    const { handler, handled, errors, onError, calls } = hanging(world)
    const stop = new AbortController()
    const options = {
      deliveryLimit: 2,
      deadLetterTopic: 'dead',
      onError,
      handlerGraceMs,
      signal: stop.signal,
    }
    const running = scene.member({ handlerTimeoutMs: 3_000 }).run(handler, { ...options, concurrency: 1 })
    await world.run(() => calls.length === 1)
    await scene.send(['other'], 1)
    await world.run(() => handled.length === 2, { limitMs: 90_000 })
    expect(handled).toEqual(['other', 'next'])
    expect(errors).toEqual([1, 2].map((count) => ['CLIENT_TIMED_OUT', 0, 0, count]))
    expect(calls[1].atMs - calls[0].atMs).toBeGreaterThanOrEqual(3_000 + (handlerGraceMs ?? 5_000))
    expect(scene.events('client.handler_abandoned')).toHaveLength(2)

    calls[0].resolve()
    calls[1].reject(new Error('late'))
    await scene.send(['last'])
    await world.run(() => handled.length === 3)
    stop.abort()
    await world.run(running)
    expect([errors.length, await scene.committed()]).toEqual([2, 3])
    expect((await scene.read('dead')).map(({ value }) => value)).toEqual(['hangs'])
  },
)

it('does not wait for an abandoned handler when it closes', async () => {
  await using scene = await startScene({ t: 1, dead: 1 })
  await scene.send(['hangs', 'next'])
  const { handler, handled, onError } = hanging(scene.world)
  const consumer = scene.member({ handlerTimeoutMs: 3_000 })
  void consumer.run(handler, { deliveryLimit: 1, deadLetterTopic: 'dead', onError, drainTimeoutMs: 60_000 })
  await scene.world.run(() => handled.length === 1, { limitMs: 60_000 })
  await scene.world.run(consumer.close(), { limitMs: 5_000 })
  expect(scene.events('client.drain_timeout')).toEqual([])
})

it('leaves its partitions to others while onLost waits for an abandoned handler', async () => {
  await using scene = await startScene({ t: 2 })
  const { world } = scene
  await scene.send(['hangs'])
  const { handler, handled, onError, calls } = hanging(world)
  const lost = {}
  const onLost = () => new Promise((resolve) => (lost.resolve = resolve))
  const stuck = scene.member({ handlerTimeoutMs: 3_000, onLost })
  void stuck.run(handler, { onError, handlerGraceMs: 300 })
  await world.run(() => scene.events('client.handler_abandoned').length === 1)
  void scene.member().run(({ value }) => handled.push(value))
  await world.run(() => world.clock.now() > calls[0].atMs + 20_000)
  for (const partition of [0, 1]) await scene.send(['later'], partition)
  await world.run(() => handled.length === 3, { limitMs: 30_000 })
  lost.resolve()
  await world.run(() => stuck.assignment.length === 1, { limitMs: 30_000 })
})

it('does not commit the record of an abandoned handler that resolves during the retry', async () => {
  await using scene = await startScene({ t: 1 })
  const { world } = scene
  await scene.send(['first', 'hangs', 'next'])
  const { handler, handled, onError, calls } = hanging(world)
  void scene.member({ handlerTimeoutMs: 30_000 }).run(handler, { onError })
  await world.run(() => calls.length === 2, { limitMs: 60_000 })
  calls[0].resolve()
  const endMs = world.clock.now() + 3_000
  await world.run(() => world.clock.now() > endMs)
  expect([handled, await scene.committed()]).toEqual([['first'], 1])
  calls[1].resolve()
  await world.run(() => handled.includes('next'))
})

it('abandons the handlers of several partitions that began to hang at different times', async () => {
  await using scene = await startScene({ t: 3, dead: 1 })
  const { world } = scene
  const { handler, handled, onError, calls } = hanging(world)
  const options = { deliveryLimit: 1, deadLetterTopic: 'dead', onError }
  void scene.member({ handlerTimeoutMs: 20_000 }).run(handler, options)
  for (const partition of [0, 1, 2]) {
    await scene.send(['hangs', `after ${partition}`], partition)
    await world.run(() => calls.length > partition && world.clock.now() > calls[partition].atMs + 6_000)
  }
  await world.run(() => handled.length === 3, { limitMs: 200_000 })
  expect(await scene.read('dead')).toHaveLength(3)
})

it.each([
  ['without retries', {}, 1],
  ['with handlerGraceMs: Infinity', { retryBackoffMs: 0, handlerGraceMs: Infinity }, 1],
  ['beyond 100 abandoned handlers', { retryBackoffMs: 0, handlerGraceMs: 0 }, 101],
])('waits for a hung handler %s', async (_, options, count) => {
  await using scene = await startScene({ t: 1 })
  const { world } = scene
  await scene.send(['hangs', 'next'])
  const { handler, calls } = hanging(world)
  void scene.member({ handlerTimeoutMs: 1_000 }).run(handler, options)
  await world.run(() => calls.length > 0 && world.clock.now() > calls.at(-1).atMs + 20_000, {
    limitMs: 600_000,
  })
  expect(calls).toHaveLength(count)
  calls[0].resolve()
  await world.run(() => calls.length > count)
})

it('holds only the partition of an unreadable record whose copy fails', async () => {
  await using scene = await startScene({ t: 2, dead: 1 })
  const { world } = scene
  await limitDeadLetters(scene, 1)
  await scene.send(['not JSON', '1'])
  const seen = []
  void scene.member({ value: json() }).run(({ value }) => seen.push(value), { deadLetterTopic: 'dead' })
  await world.run(() => scene.events('client.dead_letter_failed').length === 2)
  await scene.send(['2'], 1)
  await world.run(() => seen.length === 1)
  expect([seen, await scene.committed()]).toEqual([[2], 0])
  await limitDeadLetters(scene, null)
  await world.run(() => seen.length === 2)
  expect(await scene.read('dead')).toHaveLength(1)
})

it('compresses the dead letter of a record that fits only when compressed', async () => {
  await using scene = await startScene({ t: 1, dead: 1 }, { settings: { 'message.max.bytes': '10000' } })
  const value = 'x'.repeat(50_000)
  await scene.world.run(scene.driver.producer({ compression: 'gzip' }).send({ topic: 't', value }))
  await scene.send(['next'])
  const seen = []
  void scene
    .member()
    .run(({ offset }) => (offset === 0 ? Promise.reject(new RejectError('no')) : seen.push(offset)), {
      deadLetterTopic: 'dead',
    })
  await scene.world.run(() => seen.length === 1, { limitMs: 20_000 })
  expect((await scene.read('dead')).map((letter) => letter.value)).toEqual([value])
})

it("retries after its own backoff, and not after a RetryError's delay", async () => {
  await using scene = await startScene({ t: 1, dead: 1 })
  await scene.world.run(scene.driver.producer().send({ topic: 't', value: 'a' }))
  let attemptCount = 0
  const handler = () => {
    attemptCount++
    throw new RetryError('busy', { afterMs: 3_600_000 })
  }
  void scene.member().run(handler, { deadLetterTopic: 'dead', deliveryLimit: 3 })
  await scene.world.clock.advance(30_000)
  expect([attemptCount, (await scene.read('dead')).length]).toEqual([3, 1])
})

it('keeps a partition in a rebalance until a handler from before a seek has ended', async () => {
  await using scene = await startScene({ t: 2 })
  const { world } = scene
  for (const partition of [0, 1]) await scene.send(['a'], partition)
  const consumer = scene.member()
  const [running, overlaps] = [new Set(), []]
  const slow = async ({ partition }) => {
    running.add(partition)
    await scene.sleep(20_000)
    running.delete(partition)
  }
  void consumer.run(slow, { concurrency: 2 })
  await world.run(() => running.size === 2)
  for (const partition of [0, 1]) consumer.seek({ topic: 't', partition }, 0)
  void scene.member({}, world.client('b')).run(({ partition }) => overlaps.push(running.has(partition)))
  await world.run(() => overlaps.length > 0)
  expect(overlaps).toEqual([false])
})
