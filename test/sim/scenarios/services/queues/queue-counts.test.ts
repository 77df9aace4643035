/** A queue's counts, and redrives on a topic that several queues read. */
import { describe, expect, it } from 'vitest'
import { RejectError, text } from '../../../../../src/index.ts'
import { DAY_MS, QueueWorld } from '../../../support/queue-world.ts'

const NONE = { waiting: 0, delayed: 0, running: 0, deadLetters: 0 }
const values = (count, fields = () => ({})) =>
  Array.from({ length: count }, (_, index) => ({ value: `${index}`, ...fields(index) }))

describe('the counts', () => {
  it('Q14: follow due times and cancellations in an unread backlog, also after a restart', async () => {
    const world = await QueueWorld.start({ brokers: 3, queue: { replicationFactor: 3 } })
    const jobs = world.client.jobs('q')
    const nowMs = world.nowMs()
    const delays = [0, 600_000, DAY_MS]
    await world.send(values(18_000, (index) => ({ dueMs: index % 3 && nowMs + delays[index % 3] })))
    expect(await world.run(jobs.counts()), 'Q14').toEqual({ ...NONE, waiting: 6000, delayed: 12_000 })
    for (const offset of [17_000, 17_001])
      await world.run(world.admin.cancelJob('q', { topic: 'q', partition: 0, offset }))
    expect(await world.describe(), 'Q14').toMatchObject({ depth: 17_998, delayed: 11_999 })
    await world.leap(600_000)
    expect(await world.run(jobs.counts()), 'Q14').toEqual({ ...NONE, waiting: 11_999, delayed: 5999 })
    await world.restart()
    expect(await world.run(jobs.counts()), 'Q14').toEqual({ ...NONE, waiting: 11_999, delayed: 5999 })
  })

  it('Q14: call jobs waiting that a worker has reached, and that became due after it left', async () => {
    const world = await QueueWorld.start()
    const nowMs = world.nowMs()
    await world.send(values(5000, (index) => ({ dueMs: nowMs + (index % 2 ? 600_000 : DAY_MS) })))
    expect(await world.work()).toEqual([])
    await world.pass(70_000)
    expect(await world.describe()).toMatchObject({ depth: 5000, delayed: 5000 })
    await world.leap(600_000)
    expect(await world.describe(), 'Q14').toMatchObject({ depth: 5000, delayed: 2500 })
  })

  it('Q14: include delayed jobs behind an open transaction', async () => {
    const world = await QueueWorld.start()
    const producer = world.newClient().producer({ transactionalId: 't' })
    void producer.transaction((open) =>
      open.send({ topic: 'q', value: 'open' }).then(() => new Promise(() => {})),
    )
    await world.pass(3000)
    await world.send(values(5, () => ({ dueMs: world.nowMs() + DAY_MS })))
    expect(await world.describe(), 'Q14').toMatchObject({ depth: 6, delayed: 5 })
  })

  it('fail or are unknown while a leader is down', async () => {
    const world = await QueueWorld.start({ brokers: 3, queue: { partitions: 3, replicationFactor: 1 } })
    const jobs = world.client.jobs('q')
    await world.run(jobs.counts())
    const { coordinator } = await world.describe()
    const [{ partitions }] = await world.run(world.admin.describeTopics(['q']))
    const { leader, partition } = partitions.find((one) => one.leader !== coordinator)
    await world.send([{ value: 'a', partition }])
    world.cluster.hosts[leader - 1].node.pause()
    await world.pass(30_000)
    const [queue] = await world.run(world.admin.describeQueues(['q'], { timeoutMs: 5000 }))
    expect(queue).toMatchObject({ depth: null, delayed: null })
    const failure = await world.run(jobs.counts({ timeoutMs: 5000 }).catch((error) => error))
    expect(failure.message).toContain("Cannot count the jobs of queue 'q'")
  })

  it('Q14: have only the own dead letters of a shared topic', async () => {
    const world = await QueueWorld.start()
    const [a, b] = ['a', 'b'].map((name) => world.client.jobs(name, { deadLetterTopic: 'q-dead-letters' }))
    for (const [jobs, count] of [
      [a, 3],
      [b, 2],
      [a, 1],
    ])
      for (let index = 0; index < count; index++) await world.run(jobs.add(index))
    for (const jobs of [a, b]) void jobs.run(() => Promise.reject(new RejectError('no')), { onError() {} })
    await world.pass(5000)
    const counts = async () => [
      (await world.run(a.counts())).deadLetters,
      (await world.run(b.counts())).deadLetters,
    ]
    expect(await counts(), 'Q14').toEqual([4, 2])
    const letters = await world.run(world.admin.listDeadLetters('a'))
    await world.run(world.admin.discardDeadLetters('a', { only: [letters.at(-1)] }))
    expect([...(await counts()), (await world.describe()).deadLetters], 'Q14').toEqual([3, 2, 0])
  })
})

describe('a redrive', () => {
  /** Queue `q` has rejected the jobs, and queue `other` of the same topic has finished them. */
  async function start(other = {}, count = 3, options = {}) {
    const world = await QueueWorld.start(options)
    await world.run(world.admin.createQueue('other', { topic: 'q', ...other }))
    const work = (group, topic = 'q') => {
      const ran = []
      void world
        .newClient()
        .queue({ group, topics: [topic], value: text })
        .run((job) => void ran.push(job))
      return ran
    }
    const ran = work('other')
    await world.send(values(count, () => ({ key: 'k' })))
    await world.work(5000, { isBad: () => true })
    expect(ran.length).toBe(count)
    return { world, ran, work }
  }

  it.each([
    [{}, {}],
    [{ delays: false }, {}],
    [{ delays: false }, { topicConfigs: { 'compression.type': 'gzip' } }],
    [{ orderByKey: true }, {}],
    [{ rateLimit: 100 }, {}],
  ])('J17: runs in no other queue of the topic (%j, %j)', async (other, queue) => {
    const { world, ran } = await start(other, 3, { queue })
    expect(await world.run(world.admin.redriveDeadLetters('q'))).toBe(3)
    await world.send([{ value: 'new', key: 'k' }])
    expect(await world.work()).toEqual(['0', '1', '2', 'new'])
    expect(
      ran.map(({ value }) => value),
      'J17',
    ).toEqual(['0', '1', '2', 'new'])
    expect((await world.run(world.admin.describeQueues(['other'])))[0].depth).toBe(0)
  })

  it('J17: does not run in a queue that reads a delay span again', async () => {
    const { world, ran } = await start({}, 0)
    const dueMs = world.nowMs() + 60_000
    await world.send([{ value: 'bad', dueMs }])
    await world.run(world.admin.runJobNow('q', { topic: 'q', partition: 0, offset: 0 }))
    await world.work(2000, { isBad: () => true })
    await world.send(values(2100, () => ({ dueMs })))
    await world.run(world.admin.redriveDeadLetters('q'))
    await world.send([{ value: 'last', dueMs }])
    await world.pass(5000)
    await world.restart()
    await world.pass(70_000)
    expect([ran.length, ran.filter(({ value }) => value === 'bad').length], 'J17').toEqual([2102, 1])
  })

  it('J17: reserves no record that has only copied the mark, and none in a chosen topic', async () => {
    const { world, ran, work } = await start({}, 2)
    await world.run(world.admin.redriveDeadLetters('q', { limit: 1 }))
    await world.run(world.admin.createQueue('next', { partitions: 1 }))
    await world.run(world.admin.redriveDeadLetters('q', { topic: 'q' }))
    const [own, next] = [work('q'), work('next', 'next')]
    await world.pass(3000)
    const { headers } = own[0]
    const rebuilt = headers.map(({ key, value }) => [key, value.slice()])
    await world.send([
      { key: 'k', value: '0', headers },
      { key: 'k', value: 'follow-up', headers: rebuilt },
      { topic: 'next', key: 'k', value: '0', headers: rebuilt },
    ])
    await world.pass(3000)
    expect(
      [ran, next].map((some) => some.map(({ value }) => value)),
      'J17',
    ).toEqual([['0', '1', '1', '0', 'follow-up'], ['0']])
  })

  it('J18: sends each job once while other redrives and a discard run', async () => {
    const { world } = await start({}, 50, { brokers: 3 })
    const admins = Array.from({ length: 4 }, () => world.newClient().admin())
    const [discarded, ...counts] = await world.run(
      Promise.all(
        admins.map((admin, index) =>
          index === 0
            ? admin.discardDeadLetters('q', { limit: 5 })
            : admin.redriveDeadLetters('q', { limit: 20 }),
        ),
      ),
    )
    const ran = await world.work()
    const sentCount = counts.reduce((a, b) => a + b)
    expect([discarded + sentCount, ran.length, new Set(ran).size], 'J18').toEqual([50, sentCount, sentCount])
  })
})
