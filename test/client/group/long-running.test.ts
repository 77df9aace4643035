/** What a member's handlers leave behind over many records, and a member beside a throttled producer. */
import { getEventListeners } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { runtime } from '../../../src/client/runtime.ts'
import { collectGarbage } from '../../support/held-memory.ts'
import { repeat, startScene } from './service-scene.ts'

it("keeps no record alive through a handler's async context", async () => {
  await using scene = await startScene({ t: 1 })
  const contexts = []
  const records = []
  const handler = (record) => {
    contexts.push(runtime.handlerTurn.get()) // As a cached promise or a timer does.
    records.push(new WeakRef(record))
  }
  void scene.member({ commit: 'manual' }).run(handler, { deliveryLimit: 3 })
  for (let count = 1; count <= 5; count++) {
    await scene.send(['v'])
    await scene.world.run(() => records.length === count)
  }
  await nextTurn()
  collectGarbage()
  expect(records.slice(0, 3).map((one) => one.deref())).toEqual([undefined, undefined, undefined])
  expect(contexts).not.toContain(undefined)
})

it.each([false, true])(
  'gives each call a signal that no stop aborts once the call has ended (orderByKey: %s)',
  async (orderByKey) => {
    await using scene = await startScene({ t: 1 })
    await scene.send(repeat('v', 200))
    const [stop, contexts] = [new AbortController(), []]
    const handler = (record, context) => {
      contexts.push(context)
      if (record.offset % 2 === 0) context.signal.addEventListener('abort', () => undefined)
      return scene.sleep(1)
    }
    const running = scene.member().run(handler, { signal: stop.signal, orderByKey })
    await scene.world.run(() => contexts.length === 200)
    stop.abort()
    await scene.world.run(running)
    await scene.world.clock.advance(20_000)
    const signals = contexts.map(({ signal }) => signal)
    expect([new Set(signals).size, signals.some(({ aborted }) => aborted)]).toEqual([200, false])
    expect(signals.flatMap((signal) => getEventListeners(signal, 'abort'))).toHaveLength(100)
  },
)

it('frees the listeners of a call that has ended, while the run goes on', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(repeat('v', 3))
  const listeners = []
  const handler = (_, { signal }) => {
    const listener = () => undefined
    signal.addEventListener('abort', listener)
    listeners.push(new WeakRef(listener))
  }
  void scene.member().run(handler)
  await scene.world.run(() => listeners.length === 3)
  await collectInTurns()
  expect(listeners.map((one) => one.deref())).toEqual(repeat(undefined, 3))
})

async function collectInTurns() {
  for (let round = 0; round < 2; round++) {
    await nextTurn()
    collectGarbage()
  }
  await nextTurn()
}

it.each(['consumer', 'classic'])(
  'keeps a %s member, a worker and a lock while a producer of their client is over its quota',
  async (protocol) => {
    await using scene = await startScene({ t: 1, jobs: 1, exports: 6 })
    const { world, admin } = scene
    const client = world.client('a', { clientId: 'shop', requestTimeoutMs: 300_000 })
    const producer = client.producer({ deliveryTimeoutMs: 400_000 })
    const burst = (length, size) =>
      Array.from({ length }, (_, n) => ({ topic: 'exports', partition: n % 6, value: new Uint8Array(size) }))
    const consumer = scene.member({ protocol }, client)
    void consumer.run(() => undefined)
    await world.run(Promise.all([consumer.ready(), producer.sendAll(burst(6, 1))]))
    await world.run(admin.alterQuotas({ clientId: 'shop' }, { producerByteRate: 5_000 }))
    await world.run(scene.sleep(1_000))
    let isSent = false
    producer.sendAll(burst(300, 10_000)).then(
      () => (isSent = true),
      () => undefined,
    )
    await world.run(scene.sleep(1_000))
    // These two begin during the throttle, and so must find their coordinators too.
    const worker = client.queue({ group: 'workers', topics: ['jobs'] })
    void worker.run(() => undefined)
    await world.run(worker.ready(), { limitMs: 5_000 })
    await scene.send(['v'])
    await world.run(
      client.lock('l', () => scene.sleep(70_000)),
      { limitMs: 75_000 },
    )
    expect(isSent).toBe(false)
    expect(await scene.committed()).toBe(1)
    expect(scene.events('client.heartbeat_retry').filter(({ level }) => level === 'warn')).toEqual([])
    expect((await world.run(admin.describeGroups(['g'])))[0].members).toHaveLength(1)
  },
)

it.each(['member', 'worker'])('keeps no record alive through the signal of a %s', async (kind) => {
  await using scene = await startScene({ t: 1 })
  const client = scene.world.client('a')
  const reader = kind === 'member' ? scene.member({}, client) : client.queue({ group: 'w', topics: ['t'] })
  const [signals, headers] = [[], []]
  void reader.run((record, { signal }) => {
    signals.push(signal)
    headers.push(new WeakRef(record.headers))
  })
  for (let count = 1; count <= 5; count++) {
    await scene.world.run(client.producer().send({ topic: 't', value: 'v', headers: { a: 'b' } }))
    await scene.world.run(() => headers.length === count)
  }
  await collectInTurns()
  expect(headers.slice(0, 3).map((one) => one.deref())).toEqual(repeat(undefined, 3))
  expect(signals).toHaveLength(5)
})
