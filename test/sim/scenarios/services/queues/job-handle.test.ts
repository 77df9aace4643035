/** The handle of `client.jobs`: its calls on the whole queue, names across priorities, its timeouts and the deletion of its queue. */
import { describe, expect, it } from 'vitest'
import { RejectError } from '../../../../../src/index.ts'
import { DAY_MS, QueueWorld } from '../../../support/queue-world.ts'

const PRIORITIES = { priorities: ['high', 'normal', 'low'], outcomes: true }
const NONE = { waiting: 0, delayed: 0, running: 0, deadLetters: 0 }

/** A handle of the queue `mail`, which does not exist yet. */
async function start(settings = {}, options = {}) {
  const world = await QueueWorld.start(options)
  const { run } = world
  const open = (own = { ...PRIORITIES, ...settings }, name = 'mail') => world.newClient().jobs(name, own)
  const jobs = open()
  const work = (handler = () => undefined, handle = jobs, runOptions = {}) => {
    const ran = []
    const done = handle.run((job) => (ran.push(job.value), handler(job)), { onError() {}, ...runOptions })
    return Object.assign(ran, { done })
  }
  const failureOf = (promise) =>
    run(
      promise.then(
        () => expect.unreachable(),
        (error) => error,
      ),
    )
  const settingsOf = async (name = 'mail') => (await run(world.admin.describeQueues([name])))[0].settings
  const topics = async () =>
    (await run(world.admin.listTopics())).map(({ name }) => name).filter((name) => !/^q\b/.test(name))
  return { world, run, jobs, open, work, failureOf, settingsOf, topics }
}

describe('the calls on the whole queue', () => {
  it('each work as the first call', async () => {
    const { run, open, settingsOf } = await start()
    const expected = {
      counts: NONE,
      list: [],
      pause: undefined,
      resume: undefined,
      redrive: 0,
      discard: 0,
      configure: undefined,
    }
    for (const [method, result] of Object.entries(expected)) {
      expect(await run(open(PRIORITIES, method)[method]())).toEqual(result)
      expect(await settingsOf(method)).toMatchObject({ ...PRIORITIES, paused: method === 'pause' })
    }
  })

  it('count and list the jobs of all priorities before any worker has run', async () => {
    const { world, run, jobs } = await start({ partitions: 2 })
    const long = { text: 'x'.repeat(5000) }
    await run(jobs.add(long, { name: 'long', priority: 'high' }))
    await run(jobs.add(2, { key: 'k', priority: 'low', notBefore: world.nowMs() + DAY_MS }))
    await run(world.producer.send({ topic: 'mail', value: '{' }))
    expect(await run(jobs.counts())).toEqual({ ...NONE, waiting: 2, delayed: 1 })
    const first = await run(jobs.list({ limit: 2 }))
    expect([...first, ...(await run(jobs.list({ after: first[1] })))]).toMatchObject([
      { priority: 'normal', name: null, valueError: expect.stringContaining('JSON') },
      { priority: 'high', name: 'long', key: null, state: 'waiting', value: long },
      { priority: 'low', key: 'k', state: 'delayed', value: 2 },
    ])
    expect((await run(jobs.get('long', { priority: 'high', withValue: true }))).value).toEqual(long)
    expect(await run(jobs.get('long', { priority: 'high' }))).not.toHaveProperty('value')
  })

  it('count the delayed jobs of a long unread backlog', async () => {
    const { world, run, jobs } = await start({ partitions: 1 })
    const notBefore = world.nowMs() + DAY_MS
    await run(jobs.add('now'))
    await run(Promise.all(Array.from({ length: 1500 }, () => jobs.add('x'.repeat(2000), { notBefore }))))
    expect(await run(jobs.counts())).toEqual({ ...NONE, waiting: 1, delayed: 1500 })
  })

  it("pause, apply a job's own attempts, redrive and discard", async () => {
    const { world, run, jobs, work } = await start()
    await run(jobs.pause())
    await run(jobs.add('a', { priority: 'low', deliveryLimit: 2, retryBackoffMs: 10 }))
    const ran = work(() => Promise.reject(new Error('down')))
    await world.pass(3000)
    expect(ran.length).toBe(0)
    await run(jobs.resume())
    await world.pass(5000)
    expect([ran.length, await run(jobs.counts())]).toEqual([2, { ...NONE, deadLetters: 1 }])
    expect(await run(jobs.redrive())).toBe(1)
    await world.pass(5000)
    expect([ran.length, await run(jobs.discard()), await run(jobs.counts())]).toEqual([4, 1, NONE])
  })

  it('do not pass attempts on through copied headers', async () => {
    const { world, run, jobs, work } = await start()
    await run(jobs.add('parent', { deliveryLimit: 1 }))
    const ran = work(({ value, headers }) =>
      value === 'parent' ? jobs.add('child', { headers }) : Promise.reject(new Error('down')),
    )
    await world.pass(5000)
    expect(ran.filter((value) => value === 'child').length).toBeGreaterThan(1)
  })

  it('schedule a serialized value until the handle is closed', async () => {
    const { world, run, jobs, open } = await start()
    await run(jobs.schedule('tick', { cron: '*/10 * * * * *' }, { n: 1 }, { priority: 'high' }))
    await world.pass(20_000)
    await run(jobs.close())
    await world.pass(30_000)
    expect(await run(open().list())).toMatchObject(
      Array(2).fill({ priority: 'high', key: 'tick', value: { n: 1 } }),
    )
  })

  it('store settings without removing a priority', async () => {
    const { run, jobs, open, settingsOf } = await start()
    await run(jobs.counts())
    await run(open({ deliveryLimit: 3, priorities: ['normal'], outcomes: false }).configure())
    expect(await settingsOf()).toMatchObject({ ...PRIORITIES, outcomes: false, deliveryLimit: 3 })
    await run(open({ priorities: ['low', 'normal'] }).configure())
    expect((await settingsOf()).priorities).toEqual(['low', 'high', 'normal'])
  })

  it('await a result by name from another process', async () => {
    const { run, jobs, open, work, failureOf } = await start()
    expect(await failureOf(jobs.result('n'))).toMatchObject({ name: 'JobError', state: 'unknown' })
    await run(jobs.add(20, { name: 'n', priority: 'low' }))
    const result = open().result('n', { priority: 'low' })
    work(({ value }) => value + 1)
    expect(await run(result)).toBe(21)
  })

  it('change the concurrency of running workers', async () => {
    const { world, run, jobs, work } = await start()
    await run(Promise.all([1, 2, 3, 4].map((value) => jobs.add(value))))
    const ran = work(() => new Promise(() => undefined), jobs, { concurrency: 1 })
    jobs.setConcurrency(0)
    await world.pass(3000)
    expect(ran.length).toBe(0)
    jobs.setConcurrency(3)
    await world.pass(3000)
    expect(ran.length).toBe(3)
    expect(() => jobs.setConcurrency(-1)).toThrow('concurrency')
  })
})

describe('the setup', () => {
  it.each(['counts', 'configure'])('ends %s after its timeoutMs', async (method) => {
    const { world, jobs, failureOf } = await start()
    world.cluster.hosts[0].node.pause()
    const startMs = world.nowMs()
    expect(await failureOf(jobs[method]({ timeoutMs: 2000 }))).toMatchObject({ code: 'CLIENT_TIMED_OUT' })
    expect(world.nowMs() - startMs).toBeLessThan(2100)
    world.cluster.hosts[0].node.resume()
  })

  it('counts towards lineTimeoutMs, and the job is not sent later', async () => {
    const { world, run, jobs, failureOf } = await start({ lineTimeoutMs: 2000 })
    const [{ node }] = world.cluster.hosts
    node.pause()
    const startMs = world.nowMs()
    expect(await failureOf(jobs.add(1))).toMatchObject({ code: 'CLIENT_TIMED_OUT' })
    expect(world.nowMs() - startMs).toBeLessThan(2100)
    node.resume()
    await world.pass(5000)
    expect(await run(jobs.counts())).toEqual(NONE)
  })

  it('merges the priorities of simultaneous processes without a pause', async () => {
    const { world, run, open, settingsOf } = await start()
    const startMs = world.nowMs()
    await run(
      Promise.all(
        ['a', 'b', 'c'].map((own) => open({ priorities: [own, 'normal'] }).add(1, { priority: own })),
      ),
    )
    expect((await settingsOf()).priorities.toSorted()).toEqual(['a', 'b', 'c', 'normal'])
    expect(world.nowMs() - startMs).toBeLessThan(500)
  })

  it.each([[['normal']], [['high', 'normal']]])(
    'creates a deleted topic again while a worker of %s runs',
    async (priorities) => {
      const { world, run, jobs, work } = await start({ priorities })
      work(({ value }) => value)
      await run((await run(jobs.add(1))).result())
      await run(world.admin.deleteTopics(['mail']))
      const job = await run(jobs.add(2).catch(() => jobs.add(2)))
      expect(await run(job.result())).toBe(2)
    },
  )
})

describe('names across priorities', () => {
  it('keeps, finds, awaits and cancels a job at another priority', async () => {
    const { run, jobs, work } = await start({}, { brokers: 3 })
    const adds = ['low', 'high'].map((priority) => jobs.add(priority, { name: 'n', priority }))
    expect((await run(Promise.all(adds)))[1]).toMatchObject({ duplicate: true, priority: 'low' })
    expect(await run(jobs.get('n', { withValue: true }))).toMatchObject({ priority: 'low', value: 'low' })
    expect([await run(jobs.cancel('n')), await run(jobs.counts())]).toEqual([true, NONE])
    await run(jobs.add('again', { name: 'n', priority: 'high' }))
    work(({ value }) => value)
    expect(await run(jobs.result('n'))).toBe('again')
  })

  it('keeps the order of adds, and finishes them at close', async () => {
    const { run, jobs, open } = await start({ partitions: 1 }, { brokers: 3 })
    const names = ['a', 'b', 'a', 'c', 'd']
    const adds = names.map((name, index) => jobs.add(index, { name, ifExists: 'replace' }))
    await run(Promise.all([jobs.close(), ...adds]))
    expect((await run(open().list())).map(({ value }) => value)).toEqual([1, 2, 3, 4])
  })

  it('moves a waiting job, and lets a replacement wait for a running one', async () => {
    const { world, run, jobs, work } = await start()
    const replace = (priority) => run(jobs.add(priority, { name: 'n', priority, ifExists: 'replace' }))
    await replace('low')
    expect((await replace('high')).priority).toBe('high')
    let finish
    const finished = new Promise((resolve) => (finish = resolve))
    const ran = work(() => finished)
    await world.pass(3000)
    expect((await replace('normal')).priority).toBe('high')
    await world.pass(3000)
    expect(ran.join()).toBe('high')
    finish()
    await world.pass(3000)
    expect(ran.join()).toBe('high,normal')
  })

  it('loses no job when processes replace a name at the same time', async () => {
    const { run, jobs, open } = await start({}, { brokers: 3 })
    const handles = [jobs, open(), open()]
    await run(Promise.all(handles.map((handle) => handle.counts())))
    for (let round = 0; round < 10; round++) {
      const replace = (handle, index) =>
        handle.add(round, { name: 'n', priority: PRIORITIES.priorities[index], ifExists: 'replace' })
      await run(Promise.all(handles.map(replace)))
      expect(new Set((await run(jobs.list())).map(({ value }) => value))).toEqual(new Set([round]))
    }
  })
})

describe('destroy', () => {
  it('leaves nothing of the queue, and the handle starts a new one', async () => {
    const { world, run, jobs, work, settingsOf, topics } = await start({ deliveryLimit: 2 })
    await run(jobs.add('old', { priority: 'low' }))
    await run(jobs.schedule('tick', { cron: '@daily' }, 1))
    const { done } = work(() => Promise.reject(new RejectError('bad')))
    await world.pass(3000)
    expect(await run(jobs.discard())).toBe(1)
    await run(world.admin.configureQueue('mail', { paused: true, priorities: ['high', 'normal'] }))
    const before = await topics()
    expect([before.length, await run(jobs.destroy()), await topics()]).toEqual([
      5,
      { deletedTopics: before, keptTopics: [] },
      [],
    ])
    await run(done)
    expect((await run(world.admin.listGroups())).map(({ groupId }) => groupId)).toEqual(['q'])
    expect(await run(world.client.listSchedules())).toEqual([])
    expect(await run(jobs.destroy())).toEqual({ deletedTopics: [], keptTopics: [] })
    await run(jobs.add('new'))
    const ran = work()
    await world.pass(3000)
    expect([ran.join(), (await settingsOf()).paused]).toEqual(['new', false])
  })

  it('keeps a job that is added after the call, before it has resolved', async () => {
    const { run, jobs } = await start()
    await run(jobs.add('old'))
    await run(Promise.all([jobs.add('earlier'), jobs.destroy(), jobs.add('later')]))
    expect((await run(jobs.list())).map(({ value }) => value)).toEqual(['later'])
  })

  it('rejects an empty name, which equals the mark of every unmarked topic', async () => {
    const { open, failureOf } = await start()
    expect(await failureOf(open({}, '').destroy())).toMatchObject({ code: 'CLIENT_BAD_ARGUMENT' })
  })

  it('deletes nothing while another worker runs', async () => {
    const { world, jobs, open, work, failureOf, topics } = await start()
    work(undefined, open())
    await world.pass(3000)
    expect([(await failureOf(jobs.destroy())).code, (await topics()).length]).toEqual(['NON_EMPTY_GROUP', 5])
  })

  it('keeps and lists the topics that it did not create, or that others use', async () => {
    const { world, run, jobs, open, topics } = await start()
    const { admin } = world
    await run(admin.createTopics([{ name: 'mail' }]))
    await run(jobs.counts())
    await run(open({ deadLetterTopic: 'mail-dead-letters' }, 'other').counts())
    await run(admin.alterGroupOffsets('audit', [{ topic: 'mail-outcomes', partition: 0, offset: 0 }]))
    await run(admin.deleteTopics(['mail-priority-low']))
    await run(admin.createTopics([{ name: 'mail-priority-low' }]))
    const { deletedTopics, keptTopics } = await run(jobs.destroy())
    expect(deletedTopics).toEqual(['mail-priority-high'])
    expect(keptTopics.map(({ command, reason }) => `${command}: ${reason}`)).toEqual([
      "millrace topic delete mail: it is not marked as the queue's own",
      expect.stringMatching(/delete mail-dead-letters: group .other. uses it/),
      expect.stringMatching(/delete mail-outcomes: group .audit. uses it/),
      "millrace topic delete mail-priority-low: it is not marked as the queue's own",
    ])
    expect(await topics()).toEqual([...keptTopics.map(({ topic }) => topic), 'other'])
  })

  it('finds the topics of a queue whose group is gone', async () => {
    const { world, run, jobs, open, topics } = await start({ topic: 'letters' })
    await run(jobs.counts())
    await run(jobs.close())
    await run(world.admin.deleteGroups(['mail']))
    await run(open({}).destroy())
    expect(await topics()).toEqual([])
  })

  it('keeps the topics of a restored queue', async () => {
    const { world, run } = await start()
    await world.moveByBackup()
    const { deletedTopics, keptTopics } = await run(world.client.jobs('q').destroy())
    expect([deletedTopics, keptTopics.map(({ topic }) => topic)]).toEqual([[], ['q', 'q-dead-letters']])
  })
})
