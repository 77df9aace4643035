/** The choice between due and new jobs, with generated workloads. `SEED` sets the first seed, and `SEEDS` their number. */
import { expect, it } from 'vitest'
import { Prng } from '../../../../../src/env/sim/prng.ts'
import { RetryError, text } from '../../../../../src/index.ts'
import { seedFromEnv } from '../../../../support/seed.ts'
import { QueueWorld } from '../../../support/queue-world.ts'

const firstSeed = seedFromEnv('fair choice')
const seeds = Array.from({ length: Number(process.env['SEEDS'] ?? 6) }, (_, index) => firstSeed + index)
const NEW_COUNT = 150
/** How late a leader may find a job due: the acknowledgement's way, and a timer. */
const LATE_MS = 50

/**
 * Throttled jobs fail or are postponed each time, and are due again so soon that they alone could keep the worker busy.
 *
 * @returns The starts of jobs from when new ones were added until the last of those had started.
 */
async function play(world, { throttledCount, concurrency, retryOf, partitionOf, onProgress }) {
  const jobsOf = (kind, length) =>
    Array.from({ length }, (_, index) => ({ value: kind, partition: partitionOf(kind, index) }))
  const [starts, dueTimes, seenNew] = [[], new Map(), new Set()]
  const handler = async ({ partition, offset, value }) => {
    const [name, isNew] = [`${partition}@${offset}`, value.startsWith('new')]
    starts.push({ name, isNew, atMs: world.nowMs(), dueMs: dueTimes.get(name) })
    if (isNew) seenNew.add(name)
    await world.mirrors.sleep(10)
    if (isNew) return
    const retry = retryOf()
    dueTimes.set(name, world.nowMs() + retry.afterMs)
    throw new RetryError('HTTP 429', retry)
  }
  await world.send(jobsOf('throttled', throttledCount))
  const queue = world.client.queue({ group: 'q', topics: ['q'], value: text })
  void queue.run(handler, { concurrency, prefetch: 0, onError: () => undefined })
  await world.run(() => dueTimes.size === throttledCount || starts.length > 20 * throttledCount)
  await world.send(jobsOf('new', NEW_COUNT))
  const first = starts.length
  const isOver = () => seenNew.size === NEW_COUNT || starts.length > first + 10 * NEW_COUNT
  await world.run(() => seenNew.size > NEW_COUNT / 3 || isOver())
  await onProgress?.()
  await world.run(isOver)
  const played = starts.slice(first)
  await world.run(queue.close())
  expect([dueTimes.size, seenNew.size], 'Q15: every job starts').toEqual([throttledCount, NEW_COUNT])
  return played
}

/** Each side has a third of every stretch of starts, but for `slack` of them. */
function expectShares(starts, slack) {
  for (const isNew of [true, false]) {
    let [owed, owedMax] = [0, 0]
    for (const start of starts) {
      owed = Math.max(0, owed + 1 / 3 - Number(start.isNew === isNew))
      owedMax = Math.max(owedMax, owed)
    }
    expect(owedMax, `Q15: the share of ${isNew ? 'new' : 'due'} jobs`).toBeLessThanOrEqual(slack)
  }
}

/** The starts of due jobs that jobs of a later due time have overtaken, beyond `slack` of them. */
function findOvertaken(starts, slack) {
  const due = starts.filter(({ dueMs }) => dueMs !== undefined)
  return due.filter(
    (one, index) => due.slice(0, index).filter(({ dueMs }) => dueMs > one.dueMs + LATE_MS).length > slack,
  )
}

it.each(seeds)(
  'Q15: due and new jobs share the deliveries, and due ones go by time, seed %i',
  async (seed) => {
    const random = new Prng(seed, 'fair choice')
    const concurrency = [1, 2, 16][seed % 3]
    const rateLimit = seed % 2 === 0 ? 0 : random.pick([20, 50])
    const world = await QueueWorld.start({
      brokers: 3,
      seed,
      queue: { rateLimit, lockDurationMs: 15_000, deliveryLimit: 10 },
    })
    const fault = random.pick(['none', 'step', 'crash', 'power cut', 'close'])
    const throttledCount = 60 + random.below(100)
    const starts = await play(world, {
      throttledCount,
      concurrency,
      partitionOf: () => 0,
      retryOf: () =>
        random.chance(0.05) ? { afterMs: 0 } : { afterMs: 1 + random.below(40), usesAttempt: false },
      async onProgress() {
        if (fault === 'step') for (const { node } of world.cluster.hosts) node.time.jumpWall(-3_600_000)
        else if (fault !== 'none') await world.cluster.restart(world.cluster.leader('q'), fault)
      },
    })
    // The locks of a lost response or acknowledgement return late, and a new leader does not know since when a job was available.
    const isLossy = fault !== 'none' && fault !== 'step'
    const kept = starts.slice(0, isLossy ? findEnd(starts, 2 * concurrency) : Infinity)
    expectShares(kept, 2 * concurrency)
    expect(findOvertaken(kept, 2 * concurrency).length, 'Q15: by due time').toBeLessThanOrEqual(
      isLossy ? throttledCount : 0,
    )
  },
)

/** The index of the start of a new job after which only `count` more follow. */
function findEnd(starts, count) {
  return starts.flatMap(({ isNew }, index) => (isNew ? [index] : [])).at(-1 - count)
}

it.each([
  ['due', (kind, index) => (kind === 'new' ? 0 : 1 + (index % 4))],
  ['new', (kind, index) => (kind === 'new' ? 1 + (index % 4) : 0)],
])("Q15: the shares hold if most of a broker's partitions have only %s jobs", async (_, partitionOf) => {
  const world = await QueueWorld.start({ queue: { partitions: 5 } })
  const retryOf = () => ({ afterMs: 5, usesAttempt: false })
  expectShares(await play(world, { throttledCount: 100, concurrency: 1, retryOf, partitionOf }), 3)
})
