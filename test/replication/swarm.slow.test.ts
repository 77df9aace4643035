/**
 * Random lives of replicas: each seed draws which faults there are and how often (docs/development/faults.md F-KILL, F-PWR, F-PAUSE, F-PART,
 * F-NET, F-FULL, F-SLOW), while producers work. After every event the invariants of replication hold; at the end the faults
 * stop, everybody must catch up (S3), be equal (R16), and hold all that was acknowledged, once (R1, P1).
 *
 * SEED=… runs that one first seed; SIM_SEEDS=… says how many, one after the other.
 */
import { describe, expect, it } from 'vitest'
import type { Prng } from '../../src/env/sim/prng.ts'
import { USUAL_LATENCY } from '../../src/env/sim/sim-disk.ts'
import { batchSizeAt, baseOffsetAt, baseSequenceAt, producerIdAt } from '../../src/records/batch-header.ts'
import { seedFromEnv } from '../support/seed.ts'
import { TOPIC } from './support/oracle-controller.ts'
import { CUT_TWICE, ReplicaCluster } from './support/replica-cluster.ts'
import { ReplicaProducer } from './support/replica-producer.ts'

const FIRST_SEED = seedFromEnv('replication swarm')
const SEED_COUNT = Number(process.env['SIM_SEEDS'] ?? '12')
/** Faults happen for so long, in virtual ms. */
const STORM_MS = 6000
/** And then everybody must be whole within this. */
const HEALING_MS = 60_000

type Fault = (cluster: ReplicaCluster, random: Prng, weather: Weather) => void

interface Weather {
  readonly nodes: number
  readonly partitions: readonly (readonly number[])[]
  readonly minIsr: number
  readonly faults: readonly string[]
  readonly everyMs: readonly [number, number]
  readonly controllerLoss: number
  readonly carelessCount: number
  readonly settings: {
    readonly segmentBytes: number
    readonly tailCacheBytes: number
    readonly checkpointMs: number
    readonly replicaLagMsMax: number
    readonly catchUpBytesPerSecond: number
  }
}

function anyOf<T>(random: Prng, items: readonly T[]): T {
  return items[random.below(items.length)]!
}

const FAULTS: Readonly<Record<string, Fault>> = {
  crash: (cluster, random) => die(cluster, random, 'crash'),
  powerCut: (cluster, random) => die(cluster, random, 'power cut'),
  fence: (cluster, random) => cluster.controller.fence(anyOf(random, cluster.nodeIds)),
  pause: (cluster, random) => {
    const node = cluster.node(anyOf(random, cluster.nodeIds))
    if (!node.isUp || node.isPaused) return
    node.pause()
    cluster.simulation.schedule(random.between(10, 1500), 'resume', () => node.resume())
  },
  cut: (cluster, random) => cluster.links.cut(anyOf(random, cluster.nodeIds), anyOf(random, cluster.nodeIds)),
  block: (cluster, random) => {
    cluster.links.block(anyOf(random, cluster.nodeIds), anyOf(random, cluster.nodeIds))
    cluster.simulation.schedule(random.between(50, 1500), 'heal', () => cluster.links.heal())
  },
  slowLinks: (cluster, random) => {
    cluster.links.delayMs = anyOf(random, [
      [0.05, 1],
      [1, 30],
      [0.01, 0.02],
    ] as const)
  },
  slowController: (cluster, random) => {
    cluster.controllerMs = anyOf(random, [
      [0.1, 3],
      [1, 300],
    ] as const)
  },
  hold: (cluster, random) => {
    const id = anyOf(random, cluster.nodeIds)
    cluster.hold(id)
    cluster.simulation.schedule(random.between(50, 2000), 'release', () => cluster.release(id))
  },
  elect: (cluster, random) => {
    const index = random.below(cluster.controller.partitions.length)
    cluster.controller.elect(index, anyOf(random, cluster.controller.partitions[index]!.replicas))
  },
  slowDisk: (cluster, random) => {
    const { disk } = cluster.node(anyOf(random, cluster.nodeIds))
    disk.latency = {
      ...USUAL_LATENCY,
      sync: anyOf(random, [
        [0.1, 2],
        [20, 80],
        [200, 900],
      ] as const),
    }
  },
  fullDisk: (cluster, random) => {
    const { disk } = cluster.node(anyOf(random, cluster.nodeIds))
    disk.freeBytes = random.below(2000)
    cluster.simulation.schedule(random.between(10, 400), 'room', () => (disk.freeBytes = 2 ** 40))
  },
  deleteRecords: (cluster, random) => {
    const index = random.below(cluster.controller.partitions.length)
    const partition = cluster.leader(index)?.partition(index)
    if (partition?.isLeader !== true) return
    const { highWatermark, log } = partition
    const count = highWatermark - log.logStartOffset
    if (count > 0) log.deleteRecordsBefore(highWatermark - random.below(count)).catch(() => undefined)
  },
  reassign: (cluster, random) => {
    const index = random.below(cluster.controller.partitions.length)
    const { replicas } = cluster.controller.partitions[index]!
    const id = anyOf(random, cluster.nodeIds)
    if (!replicas.includes(id)) cluster.controller.reassign(index, [...replicas, id])
    else if (random.chance(0.4)) cluster.controller.takeAwayAndPutBack(index, id)
    else if (replicas.length > 1)
      cluster.controller.reassign(
        index,
        replicas.filter((each) => each !== id),
      )
  },
  recreate: (cluster, random, { partitions }) => {
    if (random.chance(0.15)) cluster.createTopic(partitions)
  },
  minIsr: (cluster, random) =>
    cluster.controller.setConfig('min.insync.replicas', String(1 + random.below(3))),
}

function die(cluster: ReplicaCluster, random: Prng, how: 'crash' | 'power cut'): void {
  const id = anyOf(random, cluster.nodeIds)
  if (!cluster.node(id).isUp) return
  cluster.die(id, how)
  if (random.chance(0.6))
    cluster.simulation.schedule(random.between(0, 200), 'fence', () => {
      if (!cluster.node(id).isUp) cluster.controller.fence(id)
    })
  cluster.simulation.schedule(random.between(1, 800), 'restart', () => cluster.restart(id))
}

function draw(random: Prng): Weather {
  const nodes = 3 + random.below(3)
  const ids = Array.from({ length: nodes }, (_, index) => index + 1)
  const partitions = Array.from({ length: 1 + random.below(2) }, () => {
    const shuffled = [...ids]
    for (let index = shuffled.length - 1; index > 0; index--) {
      const other = random.below(index + 1)
      ;[shuffled[index], shuffled[other]] = [shuffled[other]!, shuffled[index]!]
    }
    return shuffled.slice(0, 2 + random.below(2))
  })
  const faults = Object.keys(FAULTS).filter(() => random.chance(0.5))
  return {
    nodes,
    partitions,
    minIsr: 1 + random.below(2),
    faults: faults.length > 0 ? faults : ['powerCut'],
    everyMs: anyOf(random, [
      [5, 60],
      [50, 400],
    ] as const),
    controllerLoss: anyOf(random, [0, 0.1, 0.4]),
    carelessCount: random.below(3),
    settings: {
      segmentBytes: anyOf(random, [600, 5000, 1_000_000]),
      tailCacheBytes: anyOf(random, [0, 1000, 1_000_000]),
      checkpointMs: anyOf(random, [50, 1000]),
      replicaLagMsMax: anyOf(random, [60, 300, 1000]),
      catchUpBytesPerSecond: anyOf(random, [20_000, Infinity]),
    },
  }
}

/** From so many seeds on, all of these must have happened: a swarm that misses them proves nothing about them. */
const SEEDS_FOR_RARE_PATHS = 200
const RARE_PATHS: readonly string[] = [
  ...['shrinks', 'growths', 'fencedProposals', 'overtaken', 'ineligible'],
  ...['lostProposals', 'lostOutcomes', 'lateProposals', 'lateRequests', 'spentEpochs', 'cutsBelowOwnEnd'],
  ...['NOT_ENOUGH_REPLICAS', 'NOT_ENOUGH_REPLICAS_AFTER_APPEND', 'REQUEST_TIMED_OUT', 'KAFKA_STORAGE_ERROR'],
  ...['NOT_LEADER_OR_FOLLOWER of a zombie', 'FENCED_LEADER_EPOCH', 'UNKNOWN_LEADER_EPOCH'],
  ...['FETCH_SESSION_ID_NOT_FOUND', 'INVALID_FETCH_SESSION_EPOCH', 'replication.isr_rejected'],
  ...['replication.log_truncated', CUT_TWICE],
  'replication.log_reset',
]

/** How often each rare path was taken, over all seeds. */
const marks = new Map<string, number>()
function mark(name: string, count: number): void {
  marks.set(name, (marks.get(name) ?? 0) + count)
}

async function runSeed(seed: number): Promise<string> {
  const weather = draw(
    new ReplicaCluster({ seed, nodes: 1, partitions: [], minIsr: 1 }).simulation.stream('weather'),
  )
  try {
    const cluster = await ReplicaCluster.start({ seed, ...weather })
    const random = cluster.simulation.stream('nemesis')
    const producers = [...weather.partitions.keys()].flatMap((index) => [
      new ReplicaProducer(cluster, 10 * index + 1, index, false),
      new ReplicaProducer(cluster, 10 * index + 2, index, false),
    ])
    for (let count = 0; count < weather.carelessCount; count++)
      producers.push(new ReplicaProducer(cluster, 100 + count, 0, true))
    const endMs = cluster.simulation.nowMs + STORM_MS
    while (cluster.simulation.nowMs < endMs) {
      await cluster.pass(random.between(...weather.everyMs))
      FAULTS[anyOf(random, weather.faults)]!(cluster, random, weather)
    }
    await heal(cluster, producers)
    await judge(cluster, producers)
    note(cluster, producers)
    return cluster.simulation.trace.hash
  } catch (error) {
    throw new Error(`SEED=${seed} SIM_SEEDS=1 fails in ${JSON.stringify(weather)}`, { cause: error })
  }
}

/** S3: no more faults; everybody comes back, catches up and is in sync within a bound. */
async function heal(cluster: ReplicaCluster, producers: readonly ReplicaProducer[]): Promise<void> {
  cluster.links.heal()
  cluster.links.delayMs = [0.05, 1]
  cluster.controllerMs = [0.1, 3]
  cluster.controller.setConfig('min.insync.replicas', '1')
  for (const id of cluster.nodeIds) {
    const node = cluster.node(id)
    node.disk.freeBytes = 2 ** 40
    node.disk.latency = USUAL_LATENCY
    node.resume()
    cluster.release(id)
    // A log that found no room while it was cut is out of service until the next start.
    if ([...(cluster.life(id)?.registry.offline() ?? [])].length > 0) cluster.die(id, 'crash')
    cluster.restart(id)
  }
  for (const producer of producers) producer.stop()
  try {
    await cluster.until(() => producers.every(({ isWaiting }) => !isWaiting), HEALING_MS)
    // What is still on its way from a producer that has given up arrives.
    await cluster.pass(2000)
    await cluster.until(() => cluster.isWhole(), HEALING_MS)
  } catch (error) {
    throw new Error(
      `S3: not whole after healing\n${cluster.describe()}\n${producers.map((producer) => producer.describe()).join('\n')}`,
      { cause: error },
    )
  }
}

/** R1, R16, P1: replicas are equal, and hold each acknowledged batch once, where it was acknowledged. */
async function judge(cluster: ReplicaCluster, producers: readonly ReplicaProducer[]): Promise<void> {
  await cluster.simulation.runUntil(cluster.invariants.checkEqual())
  const acked = producers.flatMap((producer) => producer.acked)
  for (const index of cluster.controller.partitions.keys()) {
    const { log } = cluster.leader(index)!.partition(index)!
    const found = new Map<string, number>()
    for (let offset = log.logStartOffset; offset < log.logEndOffset;) {
      const reading = log.read(offset, Infinity, 2 ** 20, true)
      const slice = reading instanceof Promise ? await cluster.simulation.runUntil(reading) : reading
      const bytes = Buffer.concat(slice.chunks)
      for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) {
        if (producerIdAt(bytes, at) === -1) continue
        const key = `${producerIdAt(bytes, at)} ${baseSequenceAt(bytes, at)}`
        expect(found.has(key), `P1: batch ${key} is there once`).toBe(false)
        found.set(key, baseOffsetAt(bytes, at))
      }
      offset = slice.endOffset
    }
    for (const each of acked) {
      if (each.index !== index || each.topicId !== cluster.controller.topicId) continue
      if (each.baseOffset < log.logStartOffset) continue
      const key = `${each.producerId} ${each.sequence}`
      expect(found.get(key), `R1: acknowledged batch ${key} of ${TOPIC}-${index}`).toBe(each.baseOffset)
    }
  }
}

function note(cluster: ReplicaCluster, producers: readonly ReplicaProducer[]): void {
  const { counts } = cluster.controller
  for (const [name, count] of Object.entries({ ...counts, ...cluster.counts, ...cluster.links.counts }))
    mark(name, count)
  for (const [name, count] of Object.entries(cluster.invariants.counts)) mark(name, count)
  for (const { outcomes } of producers) for (const [name, count] of outcomes) mark(name, count)
  for (const [message, count] of cluster.said) mark(message, count)
}

describe('Replicas in any weather', () => {
  it(`keep their promises (R1-R4, R6, R7, R9, R11-R14, R16, P1, S3): ${SEED_COUNT} seeds`, async () => {
    for (let index = 0; index < SEED_COUNT; index++) {
      await runSeed(FIRST_SEED + index)
    }
    if (SEED_COUNT < SEEDS_FOR_RARE_PATHS) return
    expect(RARE_PATHS.filter((name) => (marks.get(name) ?? 0) === 0)).toEqual([])
  }, 3_600_000)

  it('S7: do the same with the same seed', async () => {
    expect(await runSeed(FIRST_SEED)).toBe(await runSeed(FIRST_SEED))
  })
})
