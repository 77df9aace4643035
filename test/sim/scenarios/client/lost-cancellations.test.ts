/** `cancelJobs` reports what it has done, although a response is lost. */
import { expect, it, onTestFinished } from 'vitest'
import { simulate } from '../../../../src/testing.ts'

it.each([1, 2, 3, 4, 5, 6])('counts the same as without the loss; seed %i', async (seed) => {
  const world = await simulate({ brokers: 3, seed })
  onTestFinished(() => world.close())
  const [operator, caller] = [world.client('operator'), world.client('caller').admin()]
  const jobs = operator.jobs('q', { partitions: 1 })
  const added = await world.run(Promise.all(Array.from({ length: 50 }, () => jobs.add(1))))
  const all = added.map(({ topic, partition, offset }) => ({ topic, partition, offset }))
  let state = seed
  const gone = all.slice(2).filter(() => (state = (state * 48_271) % 2_147_483_647) % 6 < seed - 1)
  let runningCount = 0
  void world
    .client('worker')
    .jobs('q')
    .run(() => (runningCount++, new Promise(() => undefined)), { concurrency: 2, prefetch: 0 })
  await world.run(() => runningCount === 2)
  await world.run(operator.admin().cancelJobs('q', gone))
  await world.run(caller.listJobs('q'))
  const leaderId = world.leaderOf('q')
  world.cut([`b${leaderId}`], ['caller'])
  const cancelling = caller.cancelJobs('q', all)
  await world.clock.advance(500)
  expect(await world.run(jobs.list())).toHaveLength(2)
  world.reset([`b${leaderId}`], ['caller'])
  world.heal()
  if (seed % 2 === 0) world.broker(leaderId).kill()
  expect(await world.run(cancelling)).toEqual({
    cancelledCount: 48 - gone.length,
    missing: gone,
    started: all.slice(0, 2),
  })
})
