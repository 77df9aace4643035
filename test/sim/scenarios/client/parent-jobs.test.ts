/** Jobs that await other jobs during a stop, last attempts, and postponements in a trace. */
import { tracingChannel } from 'node:diagnostics_channel'
import { expect, it, onTestFinished } from 'vitest'
import { RetryError } from '../../../../src/index.ts'
import { simulate } from '../../../../src/testing.ts'

async function start(settings = {}) {
  const world = await simulate({ brokers: 1 })
  onTestFinished(() => world.close())
  const open = (name) => {
    const client = world.client(name)
    const parents = client.jobs('parents', { outcomes: true, deliveryLimit: 2, ...settings })
    return {
      client,
      parents,
      children: client.jobs('children', { outcomes: true, deduplicationWindowMs: 10_000 }),
    }
  }
  return { world, open, pass: (ms) => world.machine('operator').clock.sleep(ms) }
}

it.each([
  { catches: false, closes: 'client', options: {}, settings: {} },
  { catches: true, closes: 'client', options: { drainTimeoutMs: Infinity }, settings: {} },
  { catches: true, closes: 'client', options: {}, settings: { orderByKey: true } },
  { catches: false, closes: 'client', options: { drainTimeoutMs: 500 }, settings: {} },
  { catches: false, closes: 'handles', options: {}, settings: {} },
])(
  'a stop returns a parent uncounted, and no child repeats: %j',
  async ({ catches, closes, options, settings }) => {
    const { world, open, pass } = await start(settings)
    const [done, attempts, errors] = [[], [], []]
    const deploy = (name) => {
      const { client, parents, children } = open(name)
      void children.run(({ value }) => pass(200).then(() => (done.push(value), 1)), { concurrency: 1 })
      const handler = async ({ offset, deliveryCount }, { signal }) => {
        attempts.push(deliveryCount)
        const results = Array.from({ length: 20 }, async (_, index) => {
          const name = `${offset}:${index}`
          if ((await children.get(name)) === null) await children.add(index, { name, id: name })
          return children.result(name, { signal })
        })
        const counting = Promise.all(results).then(({ length }) => length)
        return catches ? counting.catch(() => 'caught') : counting
      }
      void parents.run(handler, { ...options, onError: (error) => errors.push(error) })
      return () => (closes === 'client' ? client.close() : Promise.all([parents.close(), children.close()]))
    }
    const job = await world.run(open('operator').parents.add(1, { key: 'a' }))
    for (const count of [3, 8, 13]) {
      const close = deploy(`until-${count}`)
      await world.run(() => done.length >= count)
      await world.run(close(), { limitMs: 4000 })
      await world.clock.advance(30_000)
    }
    deploy('last')
    expect(await world.run(job.result())).toBe(20)
    expect([attempts, errors, done.length, new Set(done).size]).toEqual([[1, 1, 1, 1], [], 20, 20])
  },
)

it('a stop returns a parent that begins to wait late, and lets one finish whose wait has ended', async () => {
  const { world, open, pass } = await start()
  const [operator, { client, parents, children }] = [open('operator'), open('worker')]
  void operator.children.run(({ value }) => pass(value))
  const started = []
  void parents.run(async ({ value: [beforeMs, childMs, afterMs] }, { signal }) => {
    started.push(signal)
    await pass(beforeMs)
    await (await children.add(childMs)).result({ signal })
    await pass(afterMs)
  })
  await world.run(
    Promise.all([operator.parents.add([5000, 20_000, 0]), operator.parents.add([0, 1000, 6000])]),
  )
  await world.run(() => started.length === 2)
  await world.run(client.close(), { limitMs: 8000 })
  expect(started.map(({ aborted }) => aborted)).toEqual([true, false])
  expect(await world.run(operator.parents.list())).toMatchObject([{ offset: 0, deliveryCount: 0 }])
})

it.each([
  [{}, [false, false, true]],
  [{ deliveryLimit: 1 }, [true]],
  [{ deliveryLimit: 2 }, [false, true]],
])('isLastAttempt of a job with %j in a queue with three attempts', async (options, expected) => {
  const { world, open } = await start({ deliveryLimit: 3 })
  const job = await world.run(open('operator').parents.add(1, options))
  const seen = []
  const handler = ({ isLastAttempt }) => Promise.reject(new Error(`${seen.push(isLastAttempt)}`))
  const queue = world.client('worker').queue({ group: 'parents', topics: ['parents'] })
  void queue.run(handler, { onError: () => undefined })
  await expect(world.run(job.result())).rejects.toMatchObject({ state: 'failed' })
  expect(seen).toEqual(expected)
})

it('a postponement is no error in a trace, unlike a retry', async () => {
  const { world, open } = await start()
  const errors = []
  const { error: channel } = tracingChannel('millrace:process')
  const listener = ({ error }) => void errors.push(error.message)
  channel.subscribe(listener)
  onTestFinished(() => void channel.unsubscribe(listener))
  const { parents } = open('worker')
  const thrown = [new RetryError('later', { usesAttempt: false }), new RetryError('failed')]
  void parents.run(
    ({ deliveryCount }) => (thrown.length > 0 ? Promise.reject(thrown.shift()) : deliveryCount),
    {
      onError: () => undefined,
    },
  )
  const job = await world.run(parents.add(1))
  expect([await world.run(job.result()), errors]).toEqual([2, ['failed']])
})
