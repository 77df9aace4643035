/** Stored schedules in backups and mirrors. */
import { expect, it } from 'vitest'
import { backUp } from '../../../../src/transfer/backup/back-up.ts'
import { BackupReader } from '../../../../src/transfer/backup/backup-reader.ts'
import { restore } from '../../../../src/transfer/backup/restore.ts'
import { copiers, CopyWorld, memoryDirectory } from '../../support/copy-world.ts'
import { NEVER, ROUND_MS } from '../../support/mirror-steps.ts'

const EVERY_MS = 5000

async function start() {
  const world = await CopyWorld.filled()
  const jobsOf = (cluster) => world.client(cluster).jobs('reports', { topic: 'report-jobs' })
  const set = (cluster, value) =>
    world.run(jobsOf(cluster).setSchedule('daily', { everyMs: EVERY_MS }, value))
  await set(world.east, 'first')
  return {
    world,
    set,
    follow: (options = {}) => world.follow(world.east, world.west, { stateCopiers: copiers, ...options }),
    command: (name, from, to) => world.command(name, from, to, { stateCopiers: copiers() }),
    remove: (cluster) => world.run(jobsOf(cluster).removeSchedule('daily')),
    values: async (cluster) => (await world.run(jobsOf(cluster).listSchedules())).map(({ value }) => value),
    /** Runs a worker for some ticks, and returns their IDs. */
    async work(cluster) {
      const [jobs, ids] = [jobsOf(cluster), []]
      void jobs.run(
        ({ headers }) => void ids.push(String(headers.find(({ key }) => key.endsWith('-id')).value)),
      )
      await world.pass(4 * EVERY_MS)
      await world.run(jobs.close())
      return ids
    },
  }
}

it('ticks in a restored cluster', async () => {
  const { world, work } = await start()
  const directory = memoryDirectory()
  await world.run(backUp(world.reporter, world.client(world.east), directory, { groups: true }, NEVER))
  const reader = await world.run(BackupReader.open(directory))
  const options = { groups: true, compression: 'none' }
  await world.run(
    restore(world.reporter, world.client(world.west), reader, reader.manifest.topics, options, NEVER),
  )
  expect((await work(world.west)).length).toBeGreaterThan(2)
})

it('J3: goes on after a failover, and repeats no tick that was copied', async () => {
  const { world, follow, command, work } = await start()
  const mirror = follow()
  const before = await work(world.east)
  await world.pass(3 * ROUND_MS)
  await mirror.stop()
  await command('failover', world.east, world.west)
  const after = await work(world.west)
  expect([before.length > 2, after.length > 2, after.filter((id) => before.includes(id))]).toEqual([
    true,
    true,
    [],
  ])
})

it("is mirrored with its queue's topic", async () => {
  const { world, follow } = await start()
  follow({ filter: { topics: ['report-jobs'], excluded: [] } })
  await world.pass(2 * ROUND_MS)
  expect(await world.run(world.client(world.west).listSchedules())).toMatchObject([{ topic: 'reports' }])
})

it.each([[['second']], [[]]])(
  'J31: returns as %j after a failover, although the old cluster has ticked later',
  async (expected) => {
    const { world, set, remove, values, follow, command, work } = await start()
    const mirror = follow()
    await world.pass(2 * ROUND_MS)
    await mirror.stop()
    await command('failover', world.east, world.west)
    await (expected.length === 0 ? remove(world.west) : set(world.west, 'second'))
    await work(world.east)
    await world.command('return', world.west, world.east, { stateCopiers: copiers(), truncate: true })
    await command('switch', world.west, world.east)
    expect(await values(world.east)).toEqual(expected)
  },
)
