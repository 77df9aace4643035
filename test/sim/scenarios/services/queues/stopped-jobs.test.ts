/** `cancel(name, { running: true })` on simulated clusters. */
import { expect, it, onTestFinished } from 'vitest'
import { RejectError, RetryError } from '../../../../../src/index.ts'
import { simulate } from '../../../../../src/testing.ts'

const NEVER = new Promise(() => undefined)
const aborted = (signal) => new Promise((resolve) => signal.addEventListener('abort', resolve))

async function start(handler, { brokers = 1, handlerTimeoutMs, ...settings } = {}) {
  const world = await simulate({ brokers })
  onTestFinished(() => world.close())
  const options = { partitions: 1, outcomes: true, retryBackoffMs: 0, ...settings }
  const jobs = world.client('app').jobs('q', options)
  const starts = []
  const handles = []
  const work = (name) => {
    const handle = world.client(name).jobs('q', options)
    handles.push(handle)
    void handle.run(
      (job, context) => (starts.push(job.value), handler(job, context, world.machine(name).clock)),
      {
        concurrency: 1,
        handlerTimeoutMs,
        onError: () => undefined,
      },
    )
  }
  await world.run(jobs.add('first', { name: 'import' }))
  work('worker')
  await world.run(() => starts.length === 1)
  return {
    world,
    jobs,
    starts,
    handles,
    work,
    stop: () => world.run(jobs.cancel('import', { running: true })),
    state: async () => (await world.run(jobs.get('import'))).state,
    async expectEnd(state) {
      await world.clock.advance(40_000)
      expect((await world.run(jobs.get('import'))).state).toBe(state)
      expect(await world.run(jobs.counts())).toEqual({ waiting: 0, delayed: 0, running: 0, deadLetters: 0 })
    },
  }
}

const ENDINGS = {
  returns: () => 'partial',
  throws: () => Promise.reject(new Error('aborted')),
  rejects: () => Promise.reject(new RejectError('aborted')),
  postpones: () => Promise.reject(new RetryError('later', { usesAttempt: false })),
}

it.each(Object.keys(ENDINGS).flatMap((ending) => [1, 3].map((deliveryLimit) => [ending, deliveryLimit])))(
  'J22: a stopped job whose handler %s ends as cancelled, with a limit of %i',
  async (ending, deliveryLimit) => {
    let isAborted = false
    const { world, jobs, starts, stop, state, expectEnd } = await start(
      async (_, { signal }, clock) => {
        await aborted(signal)
        isAborted = true
        await clock.sleep(15_000)
        return ENDINGS[ending]()
      },
      { deliveryLimit, handlerTimeoutMs: deliveryLimit === 1 ? 5000 : undefined },
    )
    await expect(world.run(jobs.cancel('import'))).rejects.toMatchObject({ code: 'INVALID_RECORD_STATE' })
    const result = jobs.result('import').catch((error) => error.state)
    expect(await stop()).toBe(true)
    await world.run(() => isAborted, { limitMs: 2000 })
    await world.clock.advance(12_000)
    await world.run(jobs.add('second', { name: 'import' }))
    expect(await state()).toBe('running')
    expect(await world.run(result)).toBe('cancelled')
    await expectEnd('cancelled')
    expect(starts).toEqual(['first'])
  },
)

it.each([undefined, 5000])(
  'a stopped job that hangs does not hold up a stop, with a timeout of %s',
  async (handlerTimeoutMs) => {
    const { world, handles, stop, expectEnd } = await start(() => NEVER, { handlerTimeoutMs })
    await stop()
    await world.clock.advance(8000)
    await world.run(handles[0].close(), { limitMs: 31_000 })
    await expectEnd('cancelled')
  },
)

it('a handler that never takes its signal completes', async () => {
  const { stop, expectEnd } = await start((_, __, clock) => clock.sleep(5000))
  await stop()
  await expectEnd('completed')
})

it.each(['worker', 'leader'])('J22: a stopped job is not retried after a crash of its %s', async (victim) => {
  const { world, starts, stop, work, expectEnd } = await start((_, { signal }) => aborted(signal), {
    brokers: 3,
  })
  world.machine('worker').pause()
  await stop()
  if (victim === 'worker') world.machine('worker').kill()
  else {
    world.broker(world.leaderOf('q')).kill()
    world.machine('worker').resume()
  }
  work('other')
  await expectEnd('cancelled')
  expect(starts).toEqual(['first'])
})

it('stops a replaced job that still runs, and its replacement', async () => {
  const { world, jobs, starts, stop, expectEnd } = await start(({ value }, { signal }) =>
    value === 'first' ? aborted(signal) : NEVER,
  )
  await world.run(jobs.add('second', { name: 'import', ifExists: 'replace' }))
  expect(await stop()).toBe(true)
  await expectEnd('cancelled')
  expect(starts).toEqual(['first'])
})
