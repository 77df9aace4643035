/** What a member's handlers leave behind over many records, and a member beside a throttled producer. */
import { getEventListeners } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { PartitionSignal } from '../../../src/client/group/handover/partition-signal.ts'
import { runtime } from '../../../src/client/runtime.ts'
import { collectGarbage, heldBytes } from '../../support/held-memory.ts'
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

it('spreads the listeners of handlers over several signals, and aborts all that are still in use', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(repeat('v', 2_000))
  const stop = new AbortController()
  const kept = []
  let [handled, listenersMax, abortedCount] = [0, 0, 0]
  const handler = async ({ offset }, { signal }) => {
    if (offset < 1_000) signal.addEventListener('abort', () => abortedCount++)
    else if (offset === 1_500) kept.push(signal)
    listenersMax = Math.max(listenersMax, getEventListeners(signal, 'abort').length)
    await scene.sleep(1)
    handled++
  }
  const running = scene.member().run(handler, { signal: stop.signal })
  await scene.world.run(() => handled === 2_000)
  expect(listenersMax).toBeLessThan(200)
  await nextTurn()
  collectGarbage()
  stop.abort()
  await scene.world.run(running)
  expect(abortedCount).toBe(1_000)
  expect(kept[0].aborted).toBe(true)
})

it('aborts every listener and combined signal of a replaced signal, whenever they were added', async () => {
  await using scene = await startScene({ t: 1 })
  await scene.send(repeat('v', 16_000))
  const stop = new AbortController()
  const [polled, late] = [[], []]
  const counts = { handled: 0, listener: 0, combined: 0, late: 0 }
  const handler = async ({ offset }, { signal }) => {
    if (offset % 100 === 50) {
      const combined = () => AbortSignal.any([signal, new AbortController().signal])
      if (offset < 11_000) signal.addEventListener('abort', () => counts.listener++)
      else if (offset < 12_000) combined().addEventListener('abort', () => counts.combined++)
      else if (offset < 13_000) polled.push(combined())
      else if (offset < 14_000) late.push(signal)
      await scene.sleep(60)
    }
    counts.handled++
  }
  const running = scene.member().run(handler, { signal: stop.signal })
  await scene.world.run(() => counts.handled === 16_000)
  for (const signal of late.splice(0)) signal.addEventListener('abort', () => counts.late++)
  await collectInTurns()
  stop.abort()
  await scene.world.run(running)
  expect(counts).toEqual({ handled: 16_000, listener: 110, combined: 10, late: 10 })
  expect(polled.map(({ aborted }) => aborted)).toEqual(repeat(true, 10))
})

it('forgets the replaced signals to which nothing is attached any more', async () => {
  const source = new PartitionSignal(1)
  const use = async (count) => {
    for (let index = 1; index <= count; index++) {
      AbortSignal.any([source.next(Infinity)])
      if (index % 10_000 === 0) await collectInTurns()
    }
    return heldBytes()
  }
  const before = await use(30_000)
  expect((await use(60_000)) - before).toBeLessThan(2_000_000)
  source.abort('stop')
  expect(source.next(Infinity).reason).toBe('stop')
})

it('keeps a signal aborted after its run, and frees its listeners', async () => {
  await using scene = await startScene({ t: 2 })
  for (const partition of [0, 1]) await scene.send(['v'], partition)
  const [stop, polled, listeners] = [new AbortController(), [], []]
  const handler = ({ partition }, { signal }) => {
    if (partition === 0) return polled.push(signal)
    const listener = () => undefined
    signal.addEventListener('abort', listener)
    listeners.push(new WeakRef(listener))
  }
  const member = scene.member()
  void member.run(handler, { signal: stop.signal })
  await scene.world.run(() => polled.length + listeners.length === 2)
  await scene.world.run(member.close())
  await scene.world.clock.advance(60_000)
  await collectInTurns()
  expect([polled[0].aborted, listeners[0].deref()]).toEqual([true, undefined])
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
