/** The clusters of the comparisons with other systems: Millrace, Kafka, and optionally another build of Millrace. */
import { join } from 'node:path'
import type { Settings } from '../../src/env/node/launch/cluster-settings.ts'
import { ClusterProcess } from '../cluster-process.ts'
import type { ClientName, Generator } from '../load/generator.ts'
import { findGenerator } from '../generators/open-generator.ts'
import { kafka, startServingKafka } from '../peers/kafka.ts'
import { MIXED_LOAD } from '../warm-up.ts'
import type { Measurement } from '../workload.ts'
import { once, type Arena } from './arena.ts'
import type { ClusterTls } from './cluster-tls.ts'
import { SYSTEM, type SystemName } from './names.ts'
import { TopicCluster, type Servers, type TopicSettings, type Write } from './topic-cluster.ts'

/** A cluster with the settings of its topics. */
export interface Entrant<S extends Servers = Servers> {
  readonly name: SystemName
  readonly settings: TopicSettings
  /** Starts the cluster and warms it up, at the first call. */
  readonly open: () => Promise<TopicCluster<S>>
  /** Null if the client is not installed. Each `role` has its own. */
  readonly findGenerator: (client: ClientName, role?: string) => Generator | null
}

export interface MillraceEntrant extends Entrant<ClusterProcess> {
  /** The `main.js` of the baseline. */
  readonly main: string | undefined
}

export interface Entrants {
  readonly builds: readonly MillraceEntrant[]
  readonly all: readonly Entrant[]
}

export const BULK: Write = {
  recordBytes: 1024,
  compression: 'none',
  producers: 1,
  inFlightBytes: 8 * 2 ** 20,
  ratePerSecond: null,
}

interface WarmUpLoad {
  readonly partitions: number
  readonly load: Write
  readonly reads?: true
  readonly client?: ClientName
}

/** A just-in-time compiler needs to see each path often, which small requests achieve soonest. */
const TLS_WARM_UP: readonly WarmUpLoad[] = [
  { partitions: 3, load: BULK, reads: true },
  { partitions: 3, load: { ...BULK, ratePerSecond: 4000, isFollowed: true } },
]
const WARM_UP: readonly WarmUpLoad[] = [
  ...TLS_WARM_UP,
  { partitions: 16, load: { ...BULK, producers: 32, inFlightBytes: 2 ** 18, isFollowed: true } },
  { partitions: 32, load: { ...BULK, recordBytes: 100 } },
  { partitions: 3, load: { ...BULK, compression: 'lz4', inFlightBytes: 2 ** 18 } },
  { partitions: 3, load: { ...BULK, compression: 'zstd', inFlightBytes: 2 ** 18 } },
]
const OWN_CLIENT_WARM_UP: WarmUpLoad = { partitions: 3, load: BULK, reads: true, client: 'millrace' }
const WARM_UP_TURN_MS = 1500

const DISK: TopicSettings = { durability: 'disk' }
const OS: TopicSettings = { durability: 'os' }
const KAFKA_DEFAULT: TopicSettings = { durability: 'os', configs: {} }
const KAFKA_FLUSH: TopicSettings = { durability: 'disk', configs: { 'flush.messages': 1 } }

/**
 * Starts nothing yet.
 *
 * @param settings - Of every broker.
 * @param roundTripMs - Between the brokers. Clients reach them directly.
 */
export async function findEntrants(
  arena: Arena,
  settings: Settings = {},
  tls?: ClusterTls,
  roundTripMs = 0,
): Promise<Entrants> {
  const { context } = arena
  const builds = [
    ...(context.entrants.includes('millrace')
      ? buildEntrants(arena, null, settings, [SYSTEM.disk, SYSTEM.os], tls, roundTripMs)
      : []),
    ...(context.baseline === null
      ? []
      : buildEntrants(
          arena,
          context.baseline,
          settings,
          [SYSTEM.baselineDisk, SYSTEM.baselineOs],
          tls,
          roundTripMs,
        )),
  ]
  if (!context.entrants.some((name) => name.startsWith('kafka'))) return { builds, all: builds }
  const why = await kafka.findObstacle(context)
  if (why !== null) {
    context.onAbsent({ system: kafka.name, why })
    return { builds, all: builds }
  }
  const cluster = enter(arena, SYSTEM.kafka, null, KAFKA_DEFAULT, tls, () =>
    startServingKafka(
      context,
      join(context.directory, `kafka${suffixOf(tls, roundTripMs)}`),
      { ...settings, ...tls?.kafka },
      tls?.ca,
      roundTripMs,
    ),
  )
  const kafkas = [
    { ...cluster, name: SYSTEM.kafka, settings: KAFKA_DEFAULT },
    { ...cluster, name: SYSTEM.kafkaFlush, settings: KAFKA_FLUSH },
  ]
  return { builds, all: [...builds, ...kafkas] }
}

/** One cluster of Millrace, with `disk` topics under the first name and `os` topics under the second. */
export function buildEntrants(
  arena: Arena,
  checkout: string | null,
  settings: Settings,
  names: readonly [disk: SystemName, os?: SystemName],
  tls?: ClusterTls,
  roundTripMs = 0,
): MillraceEntrant[] {
  const { context } = arena
  const main = checkout === null ? undefined : join(checkout, 'dist/cli/main.js')
  const library = checkout === null ? null : join(checkout, 'dist/src/index.js')
  const directory = join(
    context.directory,
    names[0].toLowerCase().replace(' ', '-') + suffixOf(tls, roundTripMs),
  )
  const cluster = enter(arena, names[0], library, DISK, tls, () =>
    ClusterProcess.start(
      context,
      { directory, main, settings: { ...settings, ...tls?.millrace } },
      roundTripMs,
    ),
  )
  return names.map((name, index) => ({ ...cluster, main, name: name!, settings: index === 0 ? DISK : OS }))
}

function suffixOf(tls: ClusterTls | undefined, roundTripMs: number): string {
  return (tls ? '-tls' : '') + (roundTripMs > 0 ? '-distant' : '')
}

function enter<S extends Servers>(
  arena: Arena,
  system: SystemName,
  library: string | null,
  settings: TopicSettings,
  tls: ClusterTls | undefined,
  start: () => Promise<S>,
): Pick<Entrant<S>, 'open' | 'findGenerator'> {
  const generators = new Map<string, Generator | null>()
  const generatorOf = (client: ClientName, role = ''): Generator | null => {
    const key = client + role
    if (!generators.has(key)) generators.set(key, findGenerator(arena.context, client, library))
    return generators.get(key)!
  }
  const started = arena.enter(async () => new TopicCluster(arena.context, await start(), tls?.ca))
  const open = once(async () => {
    const cluster = await started()
    const loads = [...(tls ? TLS_WARM_UP : WARM_UP), ...(arena.warmsOwnClient ? [OWN_CLIENT_WARM_UP] : [])]
    await arena.warmUp({ system, load: tls ? `${MIXED_LOAD}, TLS` : MIXED_LOAD }, async () => {
      const writes: Measurement[] = []
      for (const { partitions, load, reads, client = arena.context.client } of loads) {
        const generator = generatorOf(client) ?? generatorOf('millrace')!
        // Only franz-go can read meanwhile.
        const { isFollowed, ...unfollowed } = load
        const order = isFollowed && client === 'franz-go' && generatorOf(client) !== null ? load : unfollowed
        await cluster.withTopic(settings, partitions, async (spec) => {
          writes.push(
            await cluster.write(generator, spec, order, { leadInMs: 0, durationMs: WARM_UP_TURN_MS }),
          )
          if (reads === true) await (await cluster.prepareRead(generator, spec, 0))()
        })
      }
      return writes
    })
    return cluster
  })
  return { open, findGenerator: generatorOf }
}
