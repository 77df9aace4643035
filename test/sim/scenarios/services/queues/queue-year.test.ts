/** A queue on brokers with default retention, through 400 days. Each week is a few simulated seconds of work, and a leap. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { BackupClient } from '../../../../../src/client/backup/backup-client.ts'
import { Prng } from '../../../../../src/env/sim/prng.ts'
import { DEDUPLICATION_ID_HEADER, RejectError, text } from '../../../../../src/index.ts'
import { RecordState } from '../../../../../src/queue-model/record-ranges.ts'
import { IdTable } from '../../../../../src/services/deduplication/id-table.ts'
import { JobNames } from '../../../../../src/services/queues/partition/job-names.ts'
import { seedFromEnv } from '../../../../support/seed.ts'
import { DAY_MS, QueueWorld } from '../../../support/queue-world.ts'

const WEEK_MS = 7 * DAY_MS
const WEEK_COUNT = 58
/** The epoch began on a Thursday. */
const WEEKLY = { cron: '0 0 * * THU' }
/** Enough for delay spans. */
const REMINDER_COUNT = 2400
/** Reminders, redrives and restarts repeat with this period. */
const CYCLE_WEEKS = 6
const MOVE_WEEK = 31
/** The named jobs of each week. */
const NAME_COUNT = 20

it('J7: runs every job and tick once in 400 days, with restarts and a restore, and its state levels off', async () => {
  const random = new Prng(seedFromEnv('queue year'), 'year')
  const world = await QueueWorld.start({
    settings: { 'offsets.retention.minutes': '10080', 'offsets.retention.check.interval.ms': '2000' },
  })
  const firstTickMs = Math.ceil((world.nowMs() + DAY_MS) / WEEK_MS) * WEEK_MS
  /** The earliest start of each job that must succeed. */
  const expected = new Map()
  const [ran, ticks, sizes, failedOnce] = [[], [], [], new Set()]
  function handle({ value, headers }) {
    if (value === 'tick')
      ticks.push(text.deserialize(headers.find(({ key }) => key === DEDUPLICATION_ID_HEADER).value))
    else if (value.startsWith('fails') && !failedOnce.has(value)) {
      failedOnce.add(value)
      throw new RejectError('declined')
    } else ran.push(world.nowMs() >= expected.get(value) ? value : `${value}, early or unwanted`)
  }

  async function remind(week) {
    const dueMs = world.nowMs() + 20 * DAY_MS
    const values = Array.from({ length: REMINDER_COUNT }, (_, at) => `reminder ${week} ${at}`)
    const ranges = await world.send(values.map((value) => ({ value, dueMs })))
    const firstOffset = Math.min(...ranges.map(({ baseOffset }) => baseOffset))
    const jobs = values.map((value, at) => ({ value, topic: 'q', partition: 0, offset: firstOffset + at }))
    await world.pass(random.pick([0, 300]))
    const kept = new Set(jobs.filter(() => random.chance(0.05)))
    await world.run(
      world.admin.cancelJobs(
        'q',
        jobs.filter((job) => !kept.has(job)),
      ),
    )
    for (const { value } of kept) expected.set(value, dueMs)
    const [sooner, later] = [...kept].slice(-2)
    expected.set(sooner.value, 0).set(later.value, dueMs + WEEK_MS)
    await world.run(world.admin.runJobNow('q', sooner))
    await world.run(world.admin.rescheduleJob('q', later, dueMs + WEEK_MS))
  }

  for (let week = 0; week < WEEK_COUNT; week++) {
    // Every third week no instance runs at the tick, and the next one makes up for it.
    await world.leap(firstTickMs + week * WEEK_MS + (week % 3 === 2 ? 3_600_000 : -4000) - world.nowMs())
    const apps = [world.newClient(), world.newClient()]
    for (const app of apps) {
      await world.run(app.admin().createQueue('q'))
      await world.run(app.schedule('weekly', WEEKLY, { topic: 'q', value: 'tick' }))
      void app
        .queue({ group: 'q', topics: ['q'], value: text })
        .run(handle, { concurrency: 64, onError: () => undefined })
    }
    if (week % CYCLE_WEEKS === 0 && week + CYCLE_WEEKS < WEEK_COUNT) await remind(week)
    // A worker can get the job before its sender gets the response.
    expected.set(`order ${week}`, 0)
    await world.run(world.producer.send({ topic: 'q', value: `order ${week}` }, { id: `order ${week}` }))
    // Dead letters are handled every other week, which is longer than offsets are retained.
    if (week % 2 === 0) {
      await world.send([`fails ${week}`, `fails ${week} for good`])
      expected.set(`fails ${week}`, 0)
      await world.pass(1500)
      const letters = await world.run(world.admin.listDeadLetters('q'))
      const only = letters.filter(({ value }) => text.deserialize(value).endsWith('for good'))
      expect(await world.run(world.admin.discardDeadLetters('q', { only }))).toBe(1)
      expect(await world.run(world.admin.redriveDeadLetters('q'))).toBe(1)
    }
    await world.pass(5000)
    await world.run(Promise.all(apps.map((app) => app.close())))
    sizes.push(await measure(world))
    if (week % CYCLE_WEEKS === 1) await world.restart()
    // By default a restore lifts a retention limit that would delete restored records.
    if (week === MOVE_WEEK) await world.moveByBackup({ applyRetention: true })
  }

  expect(ran.sort()).toEqual([...expected.keys()].sort())
  expect(ticks).toEqual(
    sizes.map((_, week) => `weekly@${new Date(firstTickMs + week * WEEK_MS).toISOString()}`),
  )
  expect(await world.describe()).toMatchObject({ depth: 0, deadLetters: 0, dropped: 0, expired: 0 })
  expectLevel(sizes, ['rangeCount', 'groupCount', 'jobBytes', 'internalBytes'])
  expect(sizes.at(-1).rangeCount).toBe(0)
}, 180_000)

it('J7: with names, replacements, priorities and outcomes, its state and its memory level off', async () => {
  const queue = { priorities: ['urgent', 'normal'], outcomes: true }
  const world = await QueueWorld.start({ queue, settings: { 'offsets.retention.check.interval.ms': '2000' } })
  const [loads, finds] = [vi.spyOn(JobNames.prototype, 'load'), vi.spyOn(IdTable.prototype, 'findNewest')]
  onTestFinished(() => [loads, finds].forEach((spy) => spy.mockRestore()))
  const [expected, ran, sizes] = [[], [], []]

  for (let week = 0; week < WEEK_COUNT; week++) {
    await world.leap(WEEK_MS)
    const app = world.newClient()
    const jobs = app.jobs('q')
    const notBefore = world.nowMs() + 10 * DAY_MS
    // No name returns in a later week, except that of the lease, which is always renewed before it is due.
    const names = Array.from({ length: NAME_COUNT }, (_, at) => `report ${week} ${at}`)
    const optionsOf = (at) => ({ name: names[at], priority: queue.priorities[at % 2] })
    const addAll = (valueOf, options) =>
      world.run(
        Promise.all(names.map((name, at) => jobs.add(valueOf(name), { ...optionsOf(at), ...options }))),
      )
    const replaced = await addAll(() => 'replaced', { notBefore })
    await addAll((name) => name, { ifExists: 'replace' })
    await world.run(jobs.add(`lease ${week}`, { name: 'lease', ifExists: 'replace', notBefore }))
    await world.run(jobs.add('cancelled', { name: `timeout ${week}`, notBefore }))
    expect(await world.run(jobs.cancel(`timeout ${week}`))).toBe(true)
    const { markCount } = await measure(world)
    expected.push(...names)
    const handle = async ({ value }, { progress }) => (ran.push(value), await progress(50), value)
    void jobs.run(handle, { concurrency: 64 })
    expect(await world.run(Promise.all(replaced.map((job) => job.result())))).toEqual(names)
    if (week > 0) expect(await world.run(jobs.get(`report ${week - 1} 1`))).toBeNull()
    expect(await world.run(jobs.get(names[1]))).toMatchObject({ state: 'completed', result: names[1] })
    const [{ baseOffset: endOffset }] = await world.send([{ topic: 'q-outcomes', value: 'end' }])
    const memory = {
      nameCount: [...new Set(loads.mock.contexts)].reduce((sum, { count }) => sum + count, 0),
      indexedCount: endOffset - finds.mock.contexts.at(-1).first.offset,
    }
    for (const spy of [loads, finds]) spy.mockClear()
    await world.run(app.close())
    sizes.push({ ...(await measure(world)), ...memory, markCount })
    // Memory must level off without them, so the restarts end early.
    if (week < MOVE_WEEK && week % CYCLE_WEEKS === 1) await world.restart()
    if (week === MOVE_WEEK) await world.moveByBackup({ applyRetention: true })
  }

  expect(ran.sort()).toEqual(expected.sort())
  expect(await world.describe()).toMatchObject({ depth: 1, deadLetters: 0, dropped: 0, expired: 0 })
  expect(await world.run(world.client.jobs('q').get('lease'))).toMatchObject({ state: 'delayed' })
  expectLevel(sizes, [
    'rangeCount',
    'markCount',
    'nameCount',
    'indexedCount',
    'jobBytes',
    'outcomeBytes',
    'internalBytes',
  ])
}, 180_000)

function expectLevel(sizes, names) {
  for (const name of names) {
    const peak = (startWeek, endWeek) =>
      Math.max(...sizes.slice(startWeek, endWeek).map((size) => size[name]))
    const early = peak(0, 2 * CYCLE_WEEKS)
    expect(early, name).toBeGreaterThan(0)
    // A compacted log may double before it is cleaned again (min.cleanable.dirty.ratio), and the early weeks can miss that peak.
    const factor = name === 'internalBytes' ? 2 : 1.5
    expect(peak(2 * CYCLE_WEEKS, WEEK_COUNT), name).toBeLessThanOrEqual(factor * early)
  }
}

/** All that the queue keeps, except its dead letters, which stay until they are trimmed. */
async function measure(world) {
  const { admin, client } = world
  const [{ offsets }] = await world.run(new BackupClient(client).readPositions('share', {}))
  const ranges = offsets.flatMap(({ delivery }) => delivery?.ranges ?? [])
  const spans = offsets.flatMap(({ delivery }) => delivery?.spans ?? [])
  const [{ partitions }] = await world.run(admin.describeLogDirs())
  const bytesOf = (isCounted) =>
    partitions.reduce((sum, { topic, sizeBytes }) => sum + (isCounted(topic) ? sizeBytes : 0), 0)
  return {
    rangeCount: ranges.length + spans.length,
    markCount: ranges.filter(({ state }) => state === RecordState.CANCELLED).length,
    groupCount: (await world.run(admin.listGroups())).length,
    jobBytes: bytesOf((topic) => topic === 'q' || topic === 'q-priority-urgent'),
    outcomeBytes: bytesOf((topic) => topic === 'q-outcomes'),
    internalBytes: bytesOf((topic) => topic.startsWith('__')),
  }
}
