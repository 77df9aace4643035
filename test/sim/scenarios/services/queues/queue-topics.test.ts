/** Every operation on a queue sees all of its topics, and none moves or copies the name of a job. */
import { describe, expect, it, vi } from 'vitest'
import { findQueueNotes, findUntieredTopics } from '../../../../../src/health/queue-findings.ts'
import { RejectError } from '../../../../../src/index.ts'
import { planSteps } from '../../../../../src/transfer/apply/plan.ts'
import { stateCopiers } from '../../../../../src/transfer/state/copiers.ts'
import { DAY_MS, QueueWorld } from '../../../support/queue-world.ts'

const PRIORITIES = ['urgent', 'normal', 'low']
const JOB_TOPICS = ['q', 'q-priority-urgent', 'q-priority-low']
const TOPICS = [...JOB_TOPICS, 'q-outcomes', 'q-dead-letters']
const TIERED = 'remote.storage.enable'
const WINDOW = 'deduplication.window.ms'

/** A queue with a result, a dead letter, and a waiting job of each priority. */
async function start(options = {}) {
  const world = await QueueWorld.start({ queue: { priorities: PRIORITIES, outcomes: true }, ...options })
  const jobs = world.client.jobs('q')
  await world.run(jobs.add('good', { name: 'done', priority: 'low' }))
  await world.run(jobs.add('bad', { priority: 'urgent' }))
  await work(world)
  for (const priority of PRIORITIES) await world.run(jobs.add(priority, { priority }))
  return { world, jobs }
}

async function work(world, onJob = () => undefined) {
  const [ran, stop] = [[], new AbortController()]
  const handler = async (job) => {
    ran.push(job.value)
    await onJob(job)
    if (job.value === 'bad') throw new RejectError('declined')
    return 'result'
  }
  const running = world.client.jobs('q').run(handler, { signal: stop.signal, onError() {} })
  await world.pass(4000)
  stop.abort()
  await world.run(running)
  return ran
}

/** Applies a file that declares the queue. @returns The differences. */
async function apply(world, { partitions, configs = {}, prune = false, ...settings }) {
  const declared = new Map(Object.entries(configs).map(([key, value]) => [key, { path: [], value }]))
  const file = {
    topics: [{ path: [], name: 'q', partitions, replicationFactor: undefined, configs: declared }],
    queues: [{ path: [], name: 'q', topic: 'q', settings }],
    users: null,
    acls: null,
    quotas: null,
  }
  const steps = await world.run(planSteps(world.client, file, { prune }))
  for (const step of steps) await world.run(step.run())
  await world.pass(500)
  return steps.flatMap(({ differences }) => differences)
}

async function configsOf(world) {
  const described = await world.run(
    world.admin.describeConfigs(TOPICS.map((name) => ({ type: 'topic', name }))),
  )
  return new Map(
    described.map(({ name, configs }) => [name, new Map(configs.map((one) => [one.name, one.value]))]),
  )
}

const valuesOf = async (world, key) =>
  Array.from((await configsOf(world)).values(), (configs) => configs.get(key))
const alter = (world, name, set) => world.run(world.admin.alterConfigs([{ type: 'topic', name, set }]))
const grow = (world, name, count) => world.run(world.admin.createPartitions([{ name, count }]))
const countsOf = async (world) =>
  (await world.run(world.admin.describeTopics(JOB_TOPICS))).map(({ partitions }) => partitions.length)

describe('a queue with three priorities, outcomes and dead letters', () => {
  it.each(['createQueue', 'apply'])(
    'is tiered as a whole by %s, and health notes the rest until then',
    async (way) => {
      const { world } = await start({ hasBuckets: true })
      const notes = async () => findUntieredTopics([await world.describe()], await configsOf(world))
      expect(await notes()).toEqual([])
      // The local retention exceeds the whole retention of outcomes.
      await alter(world, 'q', { [TIERED]: true, 'local.retention.ms': 2 * DAY_MS })
      expect((await notes())[0].message).toContain(TOPICS.slice(1).join(', '))
      await (way === 'apply' ? apply(world, {}) : world.run(world.admin.createQueue('q')))
      expect(await valuesOf(world, TIERED)).toEqual(Array(5).fill('true'))
      expect(await notes()).toEqual([])
      expect(await apply(world, {})).toEqual([])
    },
  )

  it('is extended, configured and pruned as a whole by apply', async () => {
    const { world } = await start()
    const file = { partitions: 3, configs: { [WINDOW]: '0', 'retention.bytes': '1000000000' } }
    await apply(world, file)
    expect(await countsOf(world)).toEqual([3, 3, 3])
    expect((await world.describe()).partitions).toHaveLength(9)
    expect(await apply(world, file)).toEqual([])
    await apply(world, { prune: true })
    expect(await valuesOf(world, 'retention.bytes')).toEqual(Array(5).fill('-1'))
    expect(await work(world)).toEqual(PRIORITIES)
  })

  it("keeps a priority's own config in apply, while the other priorities follow", async () => {
    const { world } = await start()
    const key = 'max.message.bytes'
    const values = async () => (await valuesOf(world, key)).slice(0, 3)
    const [fallback] = await values()
    await apply(world, { configs: { [key]: '100000' } })
    await alter(world, 'q-priority-low', { [key]: 900_000 })
    expect(await apply(world, { configs: { [key]: '100000' } })).toEqual([])
    await apply(world, { partitions: 2, configs: { [key]: '200000', [WINDOW]: '0' } })
    expect(await values()).toEqual(['200000', '200000', '900000'])
    expect(await countsOf(world)).toEqual([2, 2, 2])
    await apply(world, { prune: true })
    expect(await values()).toEqual([fallback, fallback, '900000'])
  })

  it('still accepts a file whose priorities cannot catch up with its partitions', async () => {
    const { world } = await start()
    await alter(world, 'q', { [WINDOW]: 0 })
    await grow(world, 'q', 2)
    expect(await apply(world, { partitions: 2 })).toEqual([])
    await apply(world, { partitions: 2, configs: { [WINDOW]: '0' } })
    expect(await countsOf(world)).toEqual([2, 2, 2])
  })

  it('keeps a priority until its jobs have finished', async () => {
    const { world } = await start()
    const renamed = { priorities: ['high', 'normal', 'low'] }
    for (const removal of [
      () => apply(world, renamed),
      () => world.run(world.admin.configureQueue('q', renamed)),
    ])
      await expect(removal()).rejects.toThrow('priority urgent has 1 unfinished job')
    await apply(world, { priorities: PRIORITIES.toReversed() })
    await work(world)
    await apply(world, renamed)
    expect((await world.describe()).settings).toMatchObject(renamed)
  })

  it('is named by its main topic in the advice on lost jobs', async () => {
    const { world } = await start({ queue: { priorities: PRIORITIES, deadLetterTopic: null } })
    expect(findQueueNotes([await world.describe()])[0].advice).toContain('queue create q --topic q --dead')
  })

  it('returns from a backup', async () => {
    const { world } = await start()
    await world.moveByBackup()
    expect(await world.describe()).toMatchObject({ depth: 3, deadLetters: 1 })
    expect(await world.run(world.client.jobs('q').get('done', { priority: 'low' }))).toMatchObject({
      result: 'result',
    })
    expect(await work(world)).toEqual(PRIORITIES)
  })

  it('is copied by a mirror, also after it has grown', async () => {
    const { world } = await start()
    world.mirrors.follow(undefined, undefined, { stateCopiers: () => stateCopiers({ skip: [] }) })
    await apply(world, { partitions: 2, configs: { [WINDOW]: '0' } })
    await world.pass(25_000)
    const { client, admin } = world.mirrors.side(world.mirrors.west)
    expect(await world.run(admin.describeQueues(['q']))).toMatchObject([
      { depth: 3, deadLetters: 1, settings: { priorities: PRIORITIES } },
    ])
    expect(await world.run(client.jobs('q').get('done', { priority: 'low' }))).toMatchObject({
      result: 'result',
    })
  })
})

describe('a queue that apply has created', () => {
  it.each([
    ['is destroyed with its topic', ['queues', 0], []],
    ['keeps a topic that the file lists separately', ['topics', 0], ['new']],
  ])('%s', async (_, path, kept) => {
    const world = await QueueWorld.start()
    const file = {
      topics: [{ path, name: 'new', configs: new Map() }],
      queues: [{ path: ['queues', 0], name: 'new', topic: 'new', settings: {} }],
      users: null,
      acls: null,
      quotas: null,
    }
    const plan = () => world.run(planSteps(world.client, file, { prune: true }))
    for (const step of await plan()) await world.run(step.run())
    expect(await plan()).toEqual([])
    const { keptTopics } = await world.run(world.client.jobs('new').destroy())
    expect(keptTopics.map(({ topic }) => topic)).toEqual(kept)
  })
})

describe('names', () => {
  it.each([1, 3])(
    'block new partitions on %i brokers until their jobs end, and older handles follow',
    async (brokers) => {
      const { world, jobs } = await start({ brokers })
      const names = ['a', 'b', 'c', 'd', 'e', 'f']
      for (const topic of JOB_TOPICS) await alter(world, topic, { [WINDOW]: 0 })
      await world.run(jobs.add('named', { name: 'n', priority: 'low', notBefore: world.nowMs() + DAY_MS }))
      await world.restart()
      await expect(apply(world, { partitions: 4 })).rejects.toThrow('unfinished jobs with names')
      await expect(grow(world, 'q-priority-low', 4)).rejects.toMatchObject({ code: 'POLICY_VIOLATION' })
      await expect(grow(world, 'q-priority-low', 1)).rejects.toMatchObject({ code: 'INVALID_PARTITIONS' })
      expect(await countsOf(world)).toEqual([1, 1, 1])
      const [adder, reader] = [world.newClient().jobs('q'), world.newClient().jobs('q')]
      await world.run(adder.add('named', { name: 'early' }))
      expect(await world.run(reader.cancel('early'))).toBe(true)
      await world.run(jobs.cancel('n', { priority: 'low' }))
      await apply(world, { partitions: 4 })
      const added = await world.run(Promise.all(names.map((name) => adder.add(name, { name }))))
      expect(new Set(added.map(({ partition }) => partition)).size).toBeGreaterThan(1)
      for (const name of names) expect(await world.run(reader.cancel(name))).toBe(true)
    },
  )

  it('do not block a large queue without names, also while a broker is down', async () => {
    const world = await QueueWorld.start({ brokers: 3, queue: { partitions: 60, deduplicationWindowMs: 0 } })
    await world.send(Array.from({ length: 600 }, (_, at) => ({ value: 'job', partition: at % 60 })))
    world.cluster.host(3).node.pause()
    await world.pass(20_000)
    await grow(world, 'q', 61)
    expect(await world.run(world.admin.describeTopics(['q']))).toHaveProperty('0.partitions.length', 61)
  })

  it('may be in a partition without a leader, so the refusal names it, and ends when it has one', async () => {
    const world = await QueueWorld.start({ brokers: 3 })
    const topicConfigs = { 'min.insync.replicas': 1 }
    const queue = { partitions: 3, replicationFactor: 1, deduplicationWindowMs: 0, topicConfigs }
    await world.run(world.admin.createQueue('r', queue))
    const [{ partitions }] = await world.run(world.admin.describeTopics(['r']))
    const index = partitions.findIndex(({ replicas }) => replicas[0] === 3)
    world.cluster.host(3).node.pause()
    await world.pass(20_000)
    await expect(grow(world, 'r', 6)).rejects.toThrow(
      `partition ${index} has no leader, and may hold unfinished jobs with names, which would move to other partitions. Start a broker that has a replica of it (3)`,
    )
    world.cluster.host(3).node.resume()
    await world.pass(20_000)
    await grow(world, 'r', 6)
  })

  it('and IDs are not copied with the headers of a job', async () => {
    const { world, jobs } = await start()
    await world.run(
      jobs.add('parent', { name: 'n', id: 'i', ifExists: 'replace', headers: { tenant: 'ada' } }),
    )
    const tenants = []
    await work(world, async ({ value, headers }) => {
      const pairs = headers.map(({ key, value }) => [key, value])
      if (value === 'child') tenants.push(headers.map(({ key }) => key))
      if (value !== 'parent') return
      for (const copy of [pairs, pairs, Object.fromEntries(pairs), headers])
        await jobs.add('child', { headers: copy })
    })
    expect(tenants).toEqual(Array(4).fill(['tenant']))
  })
})

describe.each(['2030-01-01T00:00:00Z', '1900000000', '60000', '1.9e12', ''])(
  'a job that is due at %j',
  (time) => {
    const add = (world) =>
      world.run(world.client.jobs('q').add('later', { headers: { 'millrace-not-before': time } }))

    it('becomes a dead letter instead of running early, and runs after a redrive', async () => {
      const world = await QueueWorld.start()
      await add(world)
      expect(await work(world)).toEqual([])
      const jobs = world.client.jobs('q')
      expect(JSON.stringify(await world.run(jobs.deadLetters()))).toContain('Cannot delay')
      await world.run(jobs.redrive())
      expect(await work(world)).toEqual(['later'])
    })

    it.each([{ delays: false }, { deadLetterTopic: '' }])('runs in a queue with %j', async (queue) => {
      const world = await QueueWorld.start({ queue })
      await add(world)
      expect(await work(world)).toEqual(['later'])
    })
  },
)

it.each([true, false])(
  'a job that runs early is logged only if the queue ignores delays (delays: %s)',
  async (delays) => {
    const world = await QueueWorld.start({ queue: { delays } })
    const warn = vi.spyOn(world.mirrors.side(world.cluster).requests.cluster.ports.logger, 'warn')
    const job = await world.run(world.client.jobs('q').add('later', { notBefore: world.nowMs() + DAY_MS }))
    if (delays) await world.run(world.admin.runJobNow('q', job))
    expect(await work(world)).toEqual(['later'])
    expect(warn.mock.calls.some(([, { event }]) => event === 'client.delay_ignored')).toBe(!delays)
  },
)
