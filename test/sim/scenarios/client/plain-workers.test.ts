/** Both kinds of worker apply a job's own attempts, and store outcomes. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { simulate } from '../../../../src/testing.ts'

async function start(kind, settings = {}) {
  const world = await simulate({ brokers: 1 })
  onTestFinished(() => world.close())
  const jobs = world.client('operator').jobs('q', { outcomes: true, ...settings })
  await world.run(jobs.configure())
  const client = world.client('worker')
  const worker = kind === 'handle' ? client.jobs('q') : client.queue({ group: 'q', topics: ['q'] })
  return { world, jobs, client, work: (handler) => void worker.run(handler, { onError: () => undefined }) }
}

describe.each(['handle', 'client.queue()'])('a worker of the %s', (kind) => {
  it("follows a job's own limit and backoff", async () => {
    const { world, jobs, work } = await start(kind)
    const job = await world.run(jobs.add(1, { deliveryLimit: 2, retryBackoffMs: 20_000 }))
    const times = []
    work(() => {
      times.push(world.clock.elapsedMs)
      throw new Error('down')
    })
    await expect(world.run(job.result())).rejects.toMatchObject({ state: 'failed', reason: 'down' })
    expect(times).toHaveLength(2)
    expect(times[1] - times[0]).toBeGreaterThan(15_000)
  })

  it('stores the result of each job of a name', async () => {
    const { world, jobs, work } = await start(kind)
    work(({ offset }) => ({ offset }))
    for (const offset of [0, 1]) {
      await world.run(jobs.add(1, { name: 'same' }))
      expect(await world.run(jobs.result('same'))).toEqual({ offset })
    }
  })
})

it('add refuses more than 100 attempts', async () => {
  const { world, jobs } = await start('handle')
  await world.run(jobs.add(1, { deliveryLimit: 100 }))
  await expect(world.run(jobs.add(1, { deliveryLimit: 101 }))).rejects.toThrow(/deliveryLimit.*100/)
})

it('a worker goes on after its leader has lost its last writes', async () => {
  const { world, jobs, client } = await start('handle', { outcomes: false })
  const [broker, ends, ran] = [world.broker(1), [], new Set()]
  await world.run(jobs.add(1))
  const handler = ({ offset, deliveryCount }) =>
    ran.has(offset) || deliveryCount > 1 || (ran.add(offset), new Promise((resolve) => ends.push(resolve)))
  const failures = []
  client
    .jobs('q')
    .run(handler)
    .catch((error) => failures.push(error))
  await world.run(() => ran.size === 1)
  await world.run(
    client.admin().alterConfigs([{ type: 'topic', name: '__consumer_offsets', set: { durability: 'os' } }]),
  )
  await broker.stop()
  await broker.restart()
  await world.clock.advance(3000)
  await world.run(Promise.all(Array.from({ length: 5 }, () => jobs.add(1))))
  await world.run(() => ran.size === 6)
  broker.powerCut({ data: 'lost' })
  await broker.restart()
  await world.clock.advance(5000)
  for (const end of ends) end()
  await world.clock.advance(60_000)
  expect([failures, await world.run(jobs.list())]).toEqual([[], []])
})
