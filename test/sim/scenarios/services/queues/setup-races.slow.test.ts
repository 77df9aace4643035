/** Setups, workers and deletions of one queue that race, while brokers crash (docs/development/jobs-design.md). */
import { expect, it } from 'vitest'
import { Prng } from '../../../../../src/env/sim/prng.ts'
import { json } from '../../../../../src/index.ts'
import { configsOf, GROUP_RESOURCE } from '../../../../../src/metadata/cluster-image.ts'
import { deleteIdleQueue } from '../../../../../src/transfer/queue-commands.ts'
import { SimCluster } from '../../../support/sim-cluster.ts'

const FIRST_SEED = Number(process.env.SEED ?? 1)
const SEEDS = Array.from({ length: Number(process.env.SEEDS ?? 1) }, (_, at) => FIRST_SEED + at)
const DAY_MS = 86_400_000
const RACE_MS = 30_000
const SETTINGS = { 'offsets.topic.num.partitions': 1, 'default.replication.factor': 3 }

/** The topics that the image lacks for the queue's settings, or the settings that it lacks for its topics. */
function findGap(image) {
  const configs = configsOf(image, { type: GROUP_RESOURCE, name: 'q' })
  const needed = [
    ...(configs.size > 0 ? ['q-dead-letters'] : []),
    ...(configs.get('share.priorities')?.includes('high') ? ['q-priority-high'] : []),
    ...(configs.get('share.outcomes.enable') === 'true' ? ['q-outcomes'] : []),
  ]
  const own = [...image.topicsByName.keys()].filter((name) => name.startsWith('q-'))
  if (configs.size > 0 && configs.get('share.not.before.enable') !== 'true') return 'it lacks delays'
  return String(own.sort()) === String(needed.sort()) ? null : `it has ${own}, and needs ${needed}`
}

it.each(
  SEEDS.flatMap((seed) => [
    [seed, true],
    [seed, false],
  ]),
)(
  'J19, J20: a queue is whole or absent, and no job runs after its end (seed %i, topic stays: %s)',
  async (seed, keepsTopic) => {
    const cluster = await SimCluster.start({
      seed: `races ${seed}`,
      brokers: 3,
      settings: SETTINGS,
      eventsMax: 50_000_000,
    })
    const random = new Prng(`races ${seed} ${keepsTopic}`)
    const pick = (values) => values[random.below(values.length)]
    const clients = ['web', 'web 2', 'worker', 'operator', 'operator 2'].map((name) => cluster.client(name))
    const admin = clients[3].admin()
    const { clock } = cluster.simulation.env('timer')
    const pass = (ms) => new Promise((resolve) => clock.after(ms, resolve))
    if (keepsTopic) await cluster.run(admin.createTopics([{ name: 'q', partitions: 2 }]))
    const faults = new Set()
    /** The jobs that have ended, and those that must run because no deletion that drops jobs can have met them. */
    const [ended, owed] = [new Set(), new Set()]
    const state = { isRacing: true, jobCount: 0, droppingCount: 0, dropCount: 0, deletedCount: 0 }
    const settingsOf = () => pick([{}, { priorities: ['high', 'normal'] }, { outcomes: true }])
    const handler = ({ value }) => {
      if (value === 'tomorrow') faults.add("J19: tomorrow's job ran")
      if (ended.has(value)) faults.add(`J20: job ${value} ran after its end`)
      owed.delete(value)
      ran.add(value)
    }
    const ran = new Set()
    const onSettled = (outcome, { value }) =>
      void (outcome === 'accepted' && value !== 'tomorrow' && ended.add(value))
    const using = async (part, use) => {
      // A race or a crash may fail any call.
      await use(part).catch(() => undefined)
      await part.close()
    }
    const add = (client) =>
      using(client.jobs('q', { ...settingsOf(), deliveryTimeoutMs: 5000 }), async (jobs) => {
        const [value, before] = [state.jobCount++, state.droppingCount > 0 ? -1 : state.dropCount]
        if (random.below(12) === 0) return jobs.add('tomorrow', { notBefore: clock.wallTimeMs() + DAY_MS })
        await jobs.add(value)
        if (before === state.dropCount && !ran.has(value)) owed.add(value)
      })
    const old = clients[2].jobs('q')
    const work = async () => {
      const stop = new AbortController()
      clock.after(random.below(300), () => stop.abort())
      const run = (worker) => worker.run(handler, { signal: stop.signal, onSettled, onError() {} })
      const kind = pick(['old', 'new', 'plain'])
      if (kind === 'old') await run(old).catch(() => undefined)
      else if (kind === 'new') await using(clients[2].jobs('q', settingsOf()), run)
      else await using(clients[2].queue({ group: 'q', topics: ['q'], value: json() }), run)
    }
    const remove = async (client) => {
      const kind = pick(['idle', 'groups', 'destroy', 'destroy'])
      const count = () => state.deletedCount++
      if (kind === 'idle') return deleteIdleQueue(client, 'q', false).then(count, () => undefined)
      state.droppingCount++
      state.dropCount++
      owed.clear()
      if (kind === 'groups')
        await client
          .admin()
          .deleteGroups(['q'])
          .then(count, () => undefined)
      else await using(client.jobs('q'), (jobs) => jobs.destroy().then(count))
      // A call that has failed may still take effect.
      await pass(random.below(100))
      state.droppingCount--
    }
    const crash = async () => {
      await pass(RACE_MS / 3)
      const host = cluster.leader('__consumer_offsets') ?? cluster.host(1)
      cluster.kill(host, 'crash')
      await pass(2000)
      await cluster.revive(host)
    }
    const repeat = async (pauseMs, step) => {
      while (state.isRacing) await pass(random.below(pauseMs)).then(step)
    }
    const actors = Promise.all([
      ...clients.slice(0, 2).map((client) => repeat(200, () => add(client))),
      repeat(400, work),
      ...clients.slice(3).map((client) => repeat(800, () => remove(client))),
      crash(),
    ])
    const endMs = clock.monotonicMs() + RACE_MS
    await cluster.run(() => {
      for (const { broker } of cluster.hosts) {
        const gap = broker === null ? null : findGap(broker.image)
        if (gap !== null) faults.add(`J19: ${gap}`)
      }
      return clock.monotonicMs() >= endMs
    }, 2 * RACE_MS)
    state.isRacing = false
    await cluster.run(actors, 300_000)
    await cluster.untilWhole()
    await cluster.run(Promise.all(Array.from({ length: 5 }, () => add(clients[0]))))
    await cluster.run(deleteIdleQueue(clients[3], 'q', false).catch(() => undefined))
    void old.run(handler, { onSettled })
    await cluster.run(() => owed.size === 0, 60_000).catch(() => undefined)
    await cluster.pass(3000)
    expect([...faults]).toEqual([])
    expect([...owed], 'J20: jobs that never ran').toEqual([])
    expect(Math.min(state.deletedCount, ended.size)).toBeGreaterThan(3)
    const [{ settings }] = await cluster.run(admin.describeQueues(['q']))
    expect(settings).toMatchObject({ delays: true, deadLetterTopic: 'q-dead-letters' })
  },
)
