/** Turns the plans of the kafka and neighbours suites into cases, one for each system. */
import type { ClientName, Generator } from '../load/generator.ts'
import type { TopicSpec } from '../load/topics.ts'
import { REPLICAS } from '../peers/system.ts'
import { warmMemory } from '../warm-memory.ts'
import { NO_CONDITIONS, type Case, type Conditions, type Measurement } from '../workload.ts'
import type { Arena } from './arena.ts'
import { BULK, type Entrant } from './entrants.ts'
import type { SystemName } from './names.ts'
import type { TopicCluster, Write } from './topic-cluster.ts'

/** It has either `write` or `reads`. */
export interface Plan {
  /** The client's name is appended. */
  readonly what: string
  readonly systems: readonly SystemName[]
  readonly partitions: number
  /** Default: that of `--client`. */
  readonly client?: ClientName
  readonly write?: Write
  /** Reads a backlog from the page cache. */
  readonly reads?: true
  /** Plans of one section take turns, and share their topics. */
  readonly section?: string
}

/** More than a broker's tail cache. */
const BACKLOG_BYTES = 256 * 2 ** 20
const FILL_MS_MAX = 120_000
const LEAD_IN_MS = 300
/** Creating and deleting a topic with this many partitions takes longer than a run, so all repetitions use one. */
const KEPT_PARTITIONS_MIN = 128
/** Toy runs have at most this many partitions and clients, and a backlog of this many bytes. */
const TOY = { count: 8, backlogBytes: 2 ** 21, leadInMs: 50 } as const

export const nameOf = (arena: Arena, { what, client = arena.context.client }: Plan): string =>
  `${what}, ${client === 'millrace' ? 'own client' : client}`

export class TopicCases {
  readonly #arena: Arena
  readonly #entrants: readonly Entrant[]
  /** The topics that last until the end of the section. */
  readonly #kept = new Map<Entrant, Promise<TopicSpec>>()

  constructor(arena: Arena, entrants: readonly Entrant[]) {
    this.#arena = arena
    this.#entrants = entrants
  }

  of(plan: Plan): Case[] {
    const { context } = this.#arena
    const client = plan.client ?? context.client
    return plan.systems.flatMap((name) => {
      const entrant = this.#entrants.find((each) => each.name === name)
      if (entrant === undefined) return []
      const generator = entrant.findGenerator(client)
      if (generator !== null) return [this.#caseOf(entrant, generator, context.isToy ? toyOf(plan) : plan)]
      context.onAbsent({ system: client, why: 'it is not installed: npm run bench -- install-peers' })
      return []
    })
  }

  #caseOf(entrant: Entrant, generator: Generator, plan: Plan): Case {
    const keepsTopic = plan.reads === true || plan.partitions >= KEPT_PARTITIONS_MIN
    return this.#arena.caseOf({
      system: entrant.name,
      what: nameOf(this.#arena, plan),
      section: plan.section,
      conditions: conditionsOf(entrant, plan),
      open: async () => {
        const cluster = await entrant.open()
        return { cluster, kept: keepsTopic ? await this.#keptTopic(entrant, cluster, plan) : null }
      },
      run: ({ cluster, kept }) => {
        const run = (spec: TopicSpec): Promise<Measurement> => this.#measure(cluster, generator, spec, plan)
        return kept === null ? cluster.withTopic(entrant.settings, plan.partitions, run) : run(kept)
      },
      abort: () => generator.kill(),
    })
  }

  async #measure(
    cluster: TopicCluster,
    generator: Generator,
    spec: TopicSpec,
    plan: Plan,
  ): Promise<Measurement> {
    const { durationMs } = this.#arena
    const { isToy, directory } = this.#arena.context
    const leadInMs = isToy ? TOY.leadInMs : LEAD_IN_MS
    if (plan.write === undefined) return (await cluster.prepareRead(generator, spec, durationMs))()
    if (!isToy) await warmMemory(directory, plan.write)
    return cluster.write(generator, spec, plan.write, { leadInMs, durationMs })
  }

  #keptTopic(entrant: Entrant, cluster: TopicCluster, { partitions, reads }: Plan): Promise<TopicSpec> {
    const create = async (): Promise<TopicSpec> => {
      this.#arena.atSectionEnd(async () => void this.#kept.delete(entrant))
      const spec = await cluster.createTopic(entrant.settings, partitions)
      this.#arena.atSectionEnd(() => cluster.deleteTopic(spec))
      if (reads === true) await this.#fill(entrant, cluster, spec)
      return spec
    }
    if (!this.#kept.has(entrant)) this.#kept.set(entrant, create())
    return this.#kept.get(entrant)!
  }

  /** The producer decides the size of the batches that are read, so every reader gets the same one. */
  async #fill(entrant: Entrant, cluster: TopicCluster, spec: TopicSpec): Promise<void> {
    const { context } = this.#arena
    const generator = entrant.findGenerator(context.client) ?? entrant.findGenerator('millrace')!
    const records = (context.isToy ? TOY.backlogBytes : BACKLOG_BYTES) / BULK.recordBytes
    await cluster.write(
      generator,
      spec,
      { ...BULK, recordsMax: records },
      { leadInMs: 0, durationMs: FILL_MS_MAX },
    )
  }
}

function toyOf(plan: Plan): Plan {
  const { partitions, write } = plan
  const toy = { ...plan, partitions: Math.min(partitions, TOY.count) }
  if (write === undefined) return toy
  return { ...toy, write: { ...write, producers: Math.min(write.producers, TOY.count) } }
}

function conditionsOf({ settings }: Entrant, { partitions, write }: Plan): Conditions {
  return {
    ...NO_CONDITIONS,
    durability: settings.durability,
    acks: write === undefined ? null : 'all',
    recordBytes: (write ?? BULK).recordBytes,
    inFlightBytesMax: write?.ratePerSecond === null ? write.inFlightBytes : null,
    replicas: REPLICAS,
    partitions,
    transport: 'TCP',
    ratePerSecond: write?.ratePerSecond ?? null,
  }
}
