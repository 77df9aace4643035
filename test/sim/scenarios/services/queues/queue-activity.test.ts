/** The attempts of a queue and the age of its oldest ready job, in descriptions, metrics and health notes. */
import { expect, it } from 'vitest'
import { findQueueNotes } from '../../../../../src/health/queue-findings.ts'
import { RetryError } from '../../../../../src/index.ts'
import { QueueWorld } from '../../../support/queue-world.ts'
import {
  ACCEPT,
  describeOffsets,
  produce,
  RawMember,
  REJECT,
  RELEASE,
  startShareCluster,
} from '../../../support/raw-share.ts'

const ageOf = async (world) => Math.round((await world.describe()).activity.oldestReadyAgeMs / 10_000) * 10
const notesOf = async (world) => findQueueNotes([await world.describe()]).map(({ message }) => message)

function work(world, handler, options = {}) {
  const queue = world.client.queue({ group: 'q', topics: ['q'] })
  void queue.run(handler, { onError: () => undefined, ...options })
  return queue
}

const afterVirtual = (world, ms) =>
  new Promise((resolve) => world.mirrors.side(world.cluster).clock.after(ms, resolve))

it('counts and times attempts on three brokers, through a change of the leader', async () => {
  const world = await QueueWorld.start({ brokers: 3, queue: { replicationFactor: 3, retryBackoffMs: 100 } })
  await world.send(['a', 'b', { value: 'c', dueMs: world.nowMs() + 15_000 }])
  await world.pass(20_000)
  const queue = work(
    world,
    async ({ offset, deliveryCount }) => {
      await afterVirtual(world, 2000)
      if (offset === 0 && deliveryCount === 1) throw new Error('declined')
    },
    { concurrency: 3 },
  )
  await world.pass(10_000)
  await world.run(queue.close())
  const { activity, coordinator } = await world.describe()
  expect(activity).toMatchObject({ completed: 3, failed: 1, waitCount: 3, runCount: 4, oldestReadyAgeMs: 0 })
  expect(Math.floor(activity.waitMs / 5000) * 5).toBe(20 + 20 + 5)
  expect(Math.floor(activity.runMs / 1000)).toBe(8)

  await world.send(['d'])
  const [{ partitions }] = await world.run(world.admin.describeTopics(['q']))
  const replicas = [1, 2, 3].filter((id) => id !== partitions[0].leader && id !== coordinator).slice(0, 1)
  await world.run(world.admin.alterPartitionReassignments([{ topic: 'q', partition: 0, replicas }]))
  await world.pass(30_000)
  expect((await world.run(world.admin.describeTopics(['q'])))[0].partitions[0].leader).toBe(replicas[0])
  const text = await world.run(world.cluster.host(coordinator).broker.scrapeMetrics())
  expect(text).toMatch(/^millrace_share_oldest_ready_age_seconds\{consumergroup="q",topic="q"\} 3\d\b/m)
  expect(text).toContain('millrace_share_failed_attempts_total{consumergroup="q",topic="q"} 1\n')
  expect(text).toContain(
    'millrace_share_run_duration_seconds_bucket{consumergroup="q",topic="q",le="2.5"} 4\n',
  )
  await world.work()
  expect((await world.describe()).activity).toMatchObject({
    sinceMs: activity.sinceMs,
    completed: 4,
    failed: 1,
  })
})

it('finds the oldest ready job without a worker, behind megabytes of delayed and cancelled jobs', async () => {
  const world = await QueueWorld.start()
  expect(await ageOf(world)).toBe(0)
  await world.send([
    'cancelled',
    ...Array(60).fill({ value: 'x'.repeat(100_000), dueMs: world.nowMs() + 3_600_000 }),
  ])
  await world.send([{ value: 'soon', dueMs: world.nowMs() + 50_000 }, 'also cancelled'])
  for (const offset of [0, 62])
    await world.run(world.admin.cancelJob('q', { topic: 'q', partition: 0, offset }))
  await world.pass(30_000)
  await world.describe()
  expect((await world.describe()).activity.oldestReadyAgeMs).toBe(0)
  await world.pass(60_000)
  expect(await ageOf(world)).toBe(40)
  await world.restart()
  await world.describe()
  expect(await ageOf(world)).toBeGreaterThanOrEqual(40)
})

it.each([
  ['a retry', new Error('declined'), 1],
  ['a postponed job', new RetryError('later', { afterMs: 20_000, usesAttempt: false }), 0],
])('lets %s wait from the end of its delay', async (_, error, failed) => {
  const world = await QueueWorld.start({ queue: { retryBackoffMs: 20_000, retryJitterPercent: 0 } })
  await world.send(['a'])
  await world.pass(100_000)
  const queue = work(world, () => Promise.reject(error))
  await world.pass(2000)
  await world.run(queue.close())
  expect(await ageOf(world)).toBe(0)
  await world.pass(48_000)
  expect(await ageOf(world)).toBe(30)
  await world.work()
  const { activity } = await world.describe()
  expect(activity).toMatchObject({ completed: 1, failed, waitCount: 1 })
  expect(Math.round(activity.waitMs / 10_000) * 10).toBe(failed === 1 ? 100 : 30)
})

it('lets a moved job wait from its new time', async () => {
  const world = await QueueWorld.start()
  await world.send(['a'])
  await world.pass(100_000)
  await world.run(
    world.admin.rescheduleJob('q', { topic: 'q', partition: 0, offset: 0 }, world.nowMs() + 10_000),
  )
  await world.pass(30_000)
  expect(await ageOf(world)).toBe(20)
  await world.work()
  expect(Math.round((await world.describe()).activity.waitMs / 10_000)).toBe(2)
})

it('notes ready jobs behind hung workers, unless the queue is paused', async () => {
  const world = await QueueWorld.start()
  await world.send(Array(8).fill('hangs'))
  work(world, () => new Promise(() => undefined), { concurrency: 8 })
  await world.pass(180_000)
  expect(await notesOf(world)).toEqual([])
  await world.send(Array(290).fill('waits'))
  await world.pass(60_000)
  expect(await notesOf(world)).toEqual([])
  await world.pass(70_000)
  expect(await notesOf(world)).toEqual(['Queue q has 290 ready jobs, but none has ended for 5 minutes'])
  await world.run(world.admin.pauseQueue('q'))
  expect(await notesOf(world)).toEqual(['Queue q is paused, with 298 jobs unfinished'])
})

it('reports the age of each priority of a queue that no worker has ever read', async () => {
  const world = await QueueWorld.start({
    brokers: 3,
    queue: { partitions: 3, priorities: ['urgent', 'normal'] },
  })
  expect((await world.describe()).activity.oldestReadyAgeMs).toBe(0)
  await world.send([{ value: 'a', partition: 2 }])
  await world.pass(20_000)
  await world.send([{ value: 'b', topic: 'q-priority-urgent', partition: 1 }])
  await world.pass(30_000)
  expect(await ageOf(world)).toBe(50)
  const text = await world.run(
    world.cluster.host((await world.describe()).coordinator).broker.scrapeMetrics(),
  )
  expect(text).toMatch(/_age_seconds\{consumergroup="q",topic="q"\} 5\d\b/)
  expect(text).toMatch(/_age_seconds\{consumergroup="q",topic="q-priority-urgent"\} 3\d\b/)
})

it("counts the attempts of a consumer that uses only Kafka's fields, including a lock that expires", async () => {
  const cluster = await startShareCluster()
  await produce(cluster, 5)
  const member = await RawMember.join(cluster, 'a')
  await member.fetch()
  await member.acknowledge([
    [0, 1, ACCEPT],
    [2, 2, RELEASE],
    [3, 3, REJECT],
  ])
  expect((await describeOffsets(cluster)).activity).toMatchObject({ completed: 2, failed: 2, runCount: 4 })
  await cluster.pass(31_000)
  expect((await describeOffsets(cluster)).activity).toMatchObject({ completed: 2, failed: 3, runCount: 5 })
})
