/** The handle's calls that drain, promote and await a queue, and that list its dead letters. */
import { expect, it, onTestFinished } from 'vitest'
import { RejectError, text } from '../../../../../src/index.ts'
import { simulate } from '../../../../../src/testing.ts'

async function start(queue = {}) {
  const world = await simulate({ brokers: 1, settings: { 'offsets.topic.num.partitions': 1 } })
  onTestFinished(() => world.close())
  const [client, { clock }] = [world.client('app'), world.machine('app')]
  const jobs = client.jobs('jobs', { partitions: 2, priorities: ['high', 'normal'], ...queue })
  const later = () => ({ notBefore: clock.now() + 3_600_000 })
  const counts = () => world.run(jobs.counts().then(({ waiting, delayed }) => [waiting, delayed]))
  return { run: (work) => world.run(work), client, clock, jobs, later, counts }
}

it('drains all priorities, and the delayed jobs only if asked', async () => {
  const { run, jobs, later, counts } = await start()
  expect(await run(jobs.drain())).toBe(0)
  for (const priority of ['high', 'normal'])
    for (const options of [{}, later()]) await run(jobs.add(1, { priority, ...options }))
  expect([await run(jobs.drain()), await counts()]).toEqual([2, [0, 2]])
  await expect(run(jobs.drain({ delayed: 'yes' }))).rejects.toThrow('delayed')
  expect([await run(jobs.drain({ delayed: true })), await counts()]).toEqual([2, [0, 0]])
})

it('promotes a delayed name at any priority, and no other', async () => {
  const { run, jobs, later, counts } = await start()
  await run(jobs.add(1, { name: 'a', priority: 'high', ...later() }))
  await run(jobs.add(1, { name: 'b', ...later() }))
  const results = []
  for (const name of ['a', 'a', 'none']) results.push(await run(jobs.promote(name)))
  expect([results, await counts()]).toEqual([
    [true, false, false],
    [1, 1],
  ])
})

it('promotes several pages of jobs, each once, while they fail again', async () => {
  const { run, jobs, later, counts } = await start({ partitions: 1, retryBackoffMs: 300_000 })
  const count = 1100
  const add = (_, index) => jobs.add(index, { priority: index < 50 ? 'high' : 'normal', ...later() })
  await run(Promise.all(Array.from({ length: count }, add)))
  let runCount = 0
  void jobs.run(() => Promise.reject(new Error(`failure ${++runCount}`)), { onError: () => undefined })
  expect(await run(jobs.promoteAll())).toBe(count)
  await run(jobs.untilIdle({ delayed: false }))
  expect([runCount, await counts()]).toEqual([count, [0, count]])
})

it('is idle only after retries, and the jobs that handlers add', async () => {
  const { run, clock, jobs, later } = await start()
  await run(jobs.untilIdle())
  const done = []
  void jobs.add(0)
  await expect(run(jobs.untilIdle({ timeoutMs: 2000 }))).rejects.toThrow('1 unfinished jobs')
  const handler = async ({ value, deliveryCount }) => {
    if (value === 0 && deliveryCount === 1) throw new Error('busy')
    await clock.sleep(value)
    if (value < 40) await jobs.add(value + 1, { key: String(value), priority: value % 2 ? 'high' : 'normal' })
    done.push(value)
  }
  void jobs.run(handler, { onError: () => undefined })
  await run(jobs.untilIdle())
  expect(done).toHaveLength(41)
  await run(jobs.add(1, later()))
  await run(jobs.untilIdle({ delayed: false }))
  await expect(run(jobs.untilIdle())).rejects.toMatchObject({ code: 'CLIENT_TIMED_OUT' })
})

it('lists dead letters with their values, also beside one that it cannot read', async () => {
  const { run, client, jobs } = await start({ partitions: 1 })
  const raw = client.jobs('jobs', { value: text })
  void raw.run(() => Promise.reject(new RejectError('invalid')), { onError: () => undefined })
  await run(jobs.add({ to: 'ada' }, { name: 'a', priority: 'high' }).then(() => jobs.untilIdle()))
  await run(raw.add('{', { key: 'k' }).then(() => jobs.untilIdle()))
  const letters = await run(jobs.deadLetters())
  expect(letters).toMatchObject([
    {
      value: { to: 'ada' },
      name: 'a',
      key: null,
      priority: 'high',
      error: expect.stringContaining('invalid'),
    },
    { valueError: expect.any(String), name: null, key: 'k', priority: 'normal' },
  ])
  expect(await run(jobs.deadLetters({ after: letters[0] }))).toEqual([letters[1]])
})
