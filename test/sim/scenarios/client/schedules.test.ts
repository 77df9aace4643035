/** Schedules on simulated clusters: many instances, crashes, downtime and clocks. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { CronTicks } from '../../../../src/client/schedule/cron-ticks.ts'
import { DEDUPLICATION_ID_HEADER, text } from '../../../../src/index.ts'
import { simulate } from '../../../../src/testing.ts'

const START_MS = Date.parse('2030-01-01T00:00:00Z')
const RECORD = { topic: 'jobs', value: 'report' }
const EACH_MINUTE = { cron: '* * * * *' }

async function start({ brokers = 1, seed = 1 } = {}) {
  const world = await simulate({
    brokers,
    seed,
    settings: { 'offsets.topic.num.partitions': 1 },
    startMs: START_MS,
  })
  onTestFinished(() => world.close())
  const client = world.client('operator')
  await world.run(client.admin().createQueue('jobs', { partitions: 2, deduplicationWindowMs: 60_000 }))
  return {
    world,
    client,
    schedule: (name, options = EACH_MINUTE) =>
      world.run(world.machine(name).client().schedule('report', options, RECORD)),
    /** The tick of each job in the topic, in seconds. */
    async ticks() {
      const seconds = []
      void client.queue({ group: 'jobs', topics: ['jobs'] }).run(({ headers }) => {
        const id = text.deserialize(headers.find(({ key }) => key === DEDUPLICATION_ID_HEADER).value)
        seconds.push((Date.parse(id.split('@')[1]) - START_MS) / 1000)
      })
      await world.clock.advance(5000)
      return seconds
    },
  }
}

describe('a schedule', () => {
  it.each([Number(process.env.SEED ?? 1)])(
    'J3: sends one job for each tick while instances and brokers crash, seed %i',
    async (seed) => {
      const { world, schedule, ticks } = await start({ brokers: 3, seed })
      const options = { cron: '* * * * * *' }
      const names = ['a', 'b', 'c']
      for (const name of names) await schedule(name, options)
      for (let round = 0; round < 3; round++) {
        const machine = world.machine(names[round % 3])
        // Within a few ms of a tick.
        await world.clock.advance(5000 - (machine.clock.now() % 1000) + 10 * machine.random())
        machine.restart()
        world.broker(1 + (round % 3)).kill()
        await world.clock.advance(4000)
        await world.broker(1 + (round % 3)).restart()
        await world.untilWhole()
        await world.clock.advance(3000)
        await schedule(machine.name, options)
      }
      const seconds = await ticks()
      expect(seconds.length).toBeGreaterThan(30)
      expect(seconds).toEqual(seconds.map((_, at) => seconds[0] + at))
    },
  )

  it.each([
    ['latest', [60, 240, 300]],
    ['skip', [60, 300]],
  ])('after downtime, with missed: %s, sends %j', async (missed, expected) => {
    const { world, schedule, ticks } = await start()
    const first = await schedule('a', { ...EACH_MINUTE, missed })
    expect(first.next()).toEqual(new Date(START_MS + 60_000))
    await world.clock.advance(70_000)
    await world.run(first.close())
    await world.clock.advance(180_000)
    await schedule('b', { ...EACH_MINUTE, missed })
    await world.clock.advance(60_000)
    expect(await ticks()).toEqual(expected)
  })

  it('J3: repeats no tick when an instance starts or resumes after the window', async () => {
    const { world, schedule, ticks } = await start()
    const options = { cron: '1 * * * *' }
    await schedule('a', options)
    await schedule('b', options)
    world.machine('b').pause()
    await world.clock.advance(150_000)
    world.machine('b').resume()
    await schedule('c', options)
    expect(await ticks()).toEqual([60])
  })

  it('sends one early job from a clock that is ten minutes ahead, and misses none', async () => {
    const { world, schedule, ticks } = await start()
    world.machine('ahead').jumpClock(600_000)
    world.machine('behind').jumpClock(-100_000)
    await schedule('ahead')
    await schedule('right')
    await world.clock.advance(70_000)
    await schedule('behind')
    await world.clock.advance(120_000)
    expect((await ticks()).sort((a, b) => a - b)).toEqual([60, 120, 180, 660])
  })

  it('keeps its time when it meets the early job of a wrong clock within the window', async () => {
    const { world, client, schedule, ticks } = await start()
    await world.run(client.admin().createQueue('jobs', { deduplicationWindowMs: 300_000 }))
    for (const name of ['ahead', 'also-ahead']) world.machine(name).jumpClock(120_000)
    for (const name of ['ahead', 'also-ahead', 'right']) await schedule(name)
    await world.clock.advance(310_000)
    expect((await ticks()).sort((a, b) => a - b)).toEqual([60, 120, 180, 240, 300])
  })

  it('is independent of one with the same name for another topic', async () => {
    const { world, client, schedule, ticks } = await start()
    await world.run(client.admin().createQueue('other'))
    await world.run(client.schedule('report', EACH_MINUTE, { topic: 'other', value: '' }))
    await world.clock.advance(1000)
    world.machine('a').jumpClock(-500)
    await schedule('a')
    await world.clock.advance(130_000)
    expect(await ticks()).toEqual([60, 120])
  })

  it('reports an outage, continues after it, and ends with its client', async () => {
    const { world, ticks } = await start()
    const errors = []
    const client = world.client('a')
    await world.run(
      client.schedule('report', { cron: '1,4 * * * *', onError: (error) => errors.push(error) }, RECORD),
    )
    world.broker(1).kill()
    await world.clock.advance(150_000)
    await world.broker(1).restart()
    await world.clock.advance(40_000)
    await world.run(client.close())
    expect(errors.splice(0)).not.toEqual([])
    await world.clock.advance(70_000)
    expect([await ticks(), errors]).toEqual([[60], []])
  })

  it('is listed until it is removed, which stops its instances, and can be started again', async () => {
    const { world, client, schedule, ticks } = await start()
    const list = (options) => world.run(client.listSchedules(options))
    const remove = () => world.run(client.removeSchedule('jobs', 'report'))
    await world.run(client.admin().createQueue('jobs-2'))
    await world.run(client.schedule('a/b', { cron: '@yearly' }, { topic: 'jobs-2', value: '' }))
    const instances = [await schedule('a'), await schedule('b')]
    await world.clock.advance(119_000 - (world.machine('a').clock.now() - START_MS))
    const yearly = { topic: 'jobs-2', name: 'a/b', lastTickMs: null, createdMs: expect.closeTo(START_MS, -5) }
    const report = { topic: 'jobs', name: 'report', lastTickMs: START_MS + 60_000, createdMs: null }
    expect([await list(), await list({ topic: 'jobs' })]).toEqual([[yearly, report], [report]])
    expect([await remove(), await remove(), await list()]).toEqual([true, false, [yearly]])
    await world.clock.advance(130_000)
    expect(instances.map((instance) => instance.next())).toEqual([null, null])
    await schedule('c')
    await world.clock.advance(60_000)
    expect(await ticks()).toEqual([60, 300])
    expect((await world.run(client.keys().get('millrace/schedules/jobs/report'))).ttlMs).toBeUndefined()
  })

  it('is not removed by bad arguments', async () => {
    const { world, client } = await start()
    for (const call of [
      () => client.removeSchedule('jobs/a', 'b'),
      () => client.removeSchedule('jobs'),
      () => client.removeSchedule({ topic: 'jobs', name: 'report' }),
      () => client.listSchedules({ topics: ['jobs'] }),
    ])
      await expect(world.run(call())).rejects.toMatchObject({ code: 'CLIENT_BAD_ARGUMENT' })
    expect(await world.run(client.removeSchedule('jobs', 'unknown'))).toBe(false)
    expect((await world.run(client.keys().list())).entries).toEqual([])
  })

  it('refuses bad input at the start', async () => {
    const { world, client } = await start()
    for (const [options, record, message] of [
      [{ cron: '61 * * * *' }, RECORD, 'Cannot use cron'],
      [{}, RECORD, 'Cannot use cron'],
      [{ cron: '' }, RECORD, 'Cannot use cron'],
      [{ cron: '0 0 30 2 *' }, RECORD, 'no future time'],
      [{ ...EACH_MINUTE, timeZone: 'Mars/Olympus' }, RECORD, 'Cannot use timeZone'],
      [{ ...EACH_MINUTE, timezone: 'UTC' }, RECORD, 'timeZone'],
      [EACH_MINUTE, { ...RECORD, value: {} }, /value is of type object.*JSON.stringify/],
      [EACH_MINUTE, { ...RECORD, key: 7 }, /key is of type number.*JSON.stringify/],
      [EACH_MINUTE, { topic: 'jobs-dead-letters' }, 'deduplication.window.ms'],
      [EACH_MINUTE, { topic: 'missing' }, 'missing'],
    ])
      await expect(world.run(client.schedule('report', options, record))).rejects.toThrow(message)
  })
})

it.each([
  ['a skipped time fires at the change', '30 2 * * *', '2027-03-28', ['01:00']],
  ['so does one of a list', '30 2,14 * * *', '2027-03-28', ['01:00']],
  ['and one of a step', '30 */2 * * *', '2027-03-28', ['01:00', '02:30']],
  ['several skipped times fire once', '*/20 2 * * *', '2027-03-28', ['01:00']],
  ['also with a time at the change', '0,30 1-3 * * *', '2027-03-28', ['00:30', '01:00', '01:30']],
  ['another day is not moved', '30 2,14 * * MON', '2027-03-28', []],
  ['repeated times fire once', '*/20 2 * * *', '2027-10-31', ['00:20', '00:40']],
  ['a repeated time fires once', '30 2 * * *', '2027-10-31', ['00:30']],
  ['so does one of a list', '30 2,14 * * *', '2027-10-31', ['00:30']],
  ['an hourly job keeps its interval in spring', '30 * * * *', '2027-03-28', ['00:30', '01:30', '02:30']],
  ['and in autumn', '30 * * * *', '2027-10-31', ['00:30', '01:30', '02:30']],
])('when the clocks change in Berlin, %s', (_, cron, day, expected) => {
  const ticks = new CronTicks(cron, 'Europe/Berlin')
  const startMs = Date.parse(day)
  // Instances must agree, whenever they start.
  const times = new Set(Array.from({ length: 36 }, (_, at) => ticks.after(startMs + at * 300_000)))
  const found = [...times].filter((timeMs) => timeMs < startMs + 3 * 3_600_000)
  expect(found.map((timeMs) => new Date(timeMs).toISOString().slice(11, 16))).toEqual(expected)
  expect(ticks.findLast(startMs, startMs + 3 * 3_600_000)).toBe(found.at(-1) ?? null)
})

it.each([
  ['at midnight', 'America/Santiago', '15 0,12 * * *', '2027-09-04T20:00Z', '2027-09-05T04:00Z'],
  ['by half an hour', 'Australia/Lord_Howe', '15 2,14 * * *', '2027-10-02T12:00Z', '2027-10-02T15:30Z'],
  ['by two hours', 'Antarctica/Troll', '30 1,2 * * *', '2027-03-27T12:00Z', '2027-03-28T01:00Z'],
  ['by a day', 'Pacific/Apia', '0 9,17 30 * *', '2011-12-01T12:00Z', '2011-12-30T10:00Z'],
])('a tick fires at the change when the clocks go forward %s', (_, timeZone, cron, from, change) => {
  const ticks = new CronTicks(cron, timeZone)
  const changeMs = Date.parse(change)
  expect([ticks.after(Date.parse(from)), ticks.after(changeMs - 1)]).toEqual([changeMs, changeMs])
  expect(ticks.after(changeMs)).toBeGreaterThan(changeMs + 3_600_000)
})
