/**
 * A quiet producer's latency beside a busy neighbour, and throughput with distant brokers.
 *
 * In the row `Floor` the neighbour uses a second cluster, so that it shares only the machine. The neighbour's rate is measured too,
 * because starving it would be no answer.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Generator } from '../load/generator.ts'
import { askForMetadata } from '../load/metadata-crowd.ts'
import type { TopicSpec } from '../load/topics.ts'
import { REPLICAS } from '../peers/system.ts'
import { NO_CONDITIONS, type Case, type Measurement, type Workload } from '../workload.ts'
import { once, suiteOf, type Arena } from './arena.ts'
import { BULK, buildEntrants, findEntrants, type Entrant } from './entrants.ts'
import { NEIGHBOUR_RATE, SUITE_WORKLOADS, SYSTEM } from './names.ts'
import { TopicCases } from './topic-cases.ts'
import type { TopicCluster, Write } from './topic-cluster.ts'

const { disk, floor, kafka, baselineDisk } = SYSTEM
const QUIET: Write = { ...BULK, ratePerSecond: 200 }
const ROUND_TRIP_MS = 50
/** The neighbour starts this much before the quiet producer is measured, and ends this much after it. */
const MARGIN_MS = 300
const SIZES = { backlogRecords: 200_000, clients: 300, idleTopics: 20, idlePartitions: 100 }
const TOY_SIZES = { backlogRecords: 2000, clients: 6, idleTopics: 1, idlePartitions: 2 }

interface Site {
  readonly entrant: Entrant
  readonly cluster: TopicCluster
  readonly generator: Generator
  readonly sizes: typeof SIZES
  readonly quiet: TopicSpec
}

/** Prepares the neighbour. The result works for the time, and returns its records or responses per second. */
type Neighbour = (site: Site, durationMs: number) => Promise<() => Promise<number>>

/** The topics of a neighbour, which last for the whole run. */
function keptBySite<T>(create: (site: Site) => Promise<T>): (site: Site) => Promise<T> {
  const kept = new WeakMap<Site, Promise<T>>()
  return (site) => kept.get(site) ?? kept.set(site, create(site)).get(site)!
}

const backlogOf = keptBySite(async ({ entrant, cluster, generator, sizes }) => {
  const spec = await cluster.createTopic(entrant.settings, 16)
  const load = { ...BULK, recordsMax: sizes.backlogRecords }
  await cluster.write(generator, spec, load, { leadInMs: 0, durationMs: 120_000 })
  return spec
})

const idleTopicsOf = keptBySite(async ({ entrant, cluster, sizes }) => {
  for (let count = 0; count < sizes.idleTopics; count++)
    await cluster.createTopic(entrant.settings, sizes.idlePartitions, 1)
})

const rateOf = ({ metrics }: Measurement): number => metrics.find(({ name }) => name === 'records')!.value

const NEIGHBOURS: Readonly<Record<string, Neighbour>> = {
  'a backlog reader': async (site, durationMs) => {
    const read = await site.cluster.prepareRead(site.generator, await backlogOf(site), durationMs)
    return async () => rateOf(await read())
  },
  'a bulk producer': async ({ entrant, cluster, generator }, durationMs) => {
    const spec = await cluster.createTopic(entrant.settings, 16)
    return async () => {
      const written = await cluster.write(generator, spec, BULK, { leadInMs: 0, durationMs })
      await cluster.deleteTopic(spec)
      return rateOf(written)
    }
  },
  '300 clients that ask for 2,000 partitions': async (site, durationMs) => {
    await idleTopicsOf(site)
    return async () => {
      const startMs = performance.now()
      let count = 0
      for (; performance.now() < startMs + durationMs; count += site.sizes.clients)
        await askForMetadata(site.cluster.servers.bootstrap, site.sizes.clients)
      return (1e3 * count) / (performance.now() - startMs)
    }
  },
}

export const neighboursSuite: Workload = {
  name: SUITE_WORKLOADS.neighbours,
  summary: 'beside Kafka: latency next to a busy client, and throughput with distant brokers',
  flags: ['--baseline', '--entrants', '--client', '--seconds', '--warm-up'],
  ...suiteOf(async (arena) => {
    const { all } = await findEntrants(arena)
    const sites = new Map(
      [...all, ...buildEntrants(arena, null, {}, [floor])].map((entrant) => [
        entrant.name,
        { entrant, open: once(() => openSite(arena, entrant)) },
      ]),
    )
    const beside = Object.entries(NEIGHBOURS).flatMap(([name, neighbour]) =>
      [disk, floor, baselineDisk, kafka].flatMap((system) => {
        const [own, other] = [sites.get(system === floor ? disk : system), sites.get(system)]
        if (own === undefined || other === undefined) return []
        const open = async (): Promise<[Site, Site]> => [await own.open(), await other.open()]
        return [caseOf(arena, other.entrant, name, open, neighbour)]
      }),
    )
    const distant = new TopicCases(arena, (await findEntrants(arena, {}, undefined, ROUND_TRIP_MS)).all)
    const far = [1, 16].flatMap((partitions) =>
      distant.of({
        what: `produce with ${ROUND_TRIP_MS} ms between brokers, ${partitions === 1 ? '1 partition' : `${partitions} partitions`}`,
        systems: [disk, baselineDisk, kafka],
        partitions,
        write: BULK,
      }),
    )
    return [...beside, ...far]
  }),
}

async function openSite({ context }: Arena, entrant: Entrant): Promise<Site> {
  const cluster = await entrant.open()
  return {
    entrant,
    cluster,
    generator: entrant.findGenerator(context.client) ?? entrant.findGenerator('millrace')!,
    sizes: context.isToy ? TOY_SIZES : SIZES,
    quiet: await cluster.createTopic(entrant.settings, REPLICAS),
  }
}

function caseOf(
  arena: Arena,
  { name: system, settings }: Entrant,
  name: string,
  open: () => Promise<[Site, Site]>,
  neighbour: Neighbour,
): Case {
  const { durationMs } = arena
  const { recordBytes, ratePerSecond } = QUIET
  return arena.caseOf({
    system,
    what: `ack at ${ratePerSecond}/s beside ${name}`,
    conditions: {
      ...NO_CONDITIONS,
      ...{ durability: settings.durability, acks: 'all', recordBytes, ratePerSecond },
      ...{ replicas: REPLICAS, partitions: REPLICAS, transport: 'TCP' },
    },
    open: async () => {
      const [own, other] = await open()
      return { own, work: await neighbour(other, durationMs + 2 * MARGIN_MS) }
    },
    run: async ({ own: { entrant, cluster, quiet }, work }) => {
      const order = {
        ...QUIET,
        bootstrap: cluster.servers.bootstrap,
        topic: quiet.topic,
        partitions: quiet.partitions,
      }
      // Millrace's own generator runs one writer at a time, so the quiet producer has another.
      const own =
        entrant.findGenerator(arena.context.client, 'quiet') ?? entrant.findGenerator('millrace', 'quiet')!
      const write = await own.prepare({ kind: 'write', ...order, leadInMs: MARGIN_MS, durationMs })
      const [value, { latency, work: done }] = await Promise.all([
        work(),
        sleep(MARGIN_MS).then(() => cluster.measureWrites(quiet, write, { durationMs })),
      ])
      return {
        metrics: [{ name: NEIGHBOUR_RATE, unit: '/s', value, better: 'higher' }],
        work: done,
        ...(latency && { latency }),
      }
    },
  })
}
