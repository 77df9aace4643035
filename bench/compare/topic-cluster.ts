/** A running cluster that speaks Kafka's protocol. It creates the topics of a comparison and checks what the generators report. */
import { Client, silentLogger } from '../../src/index.ts'
import { Histogram } from '../core/histogram.ts'
import { awaitOffsetRanges } from '../core/offset-ranges.ts'
import type { ReadRange } from '../core/readers.ts'
import type { Generator, Order, Outcome, WriteLoad } from '../load/generator.ts'
import { createTopic, deleteTopic, requireInSync, type TopicSpec } from '../load/topics.ts'
import { REPLICAS } from '../peers/system.ts'
import type { ProcessGroup } from '../process-group.ts'
import { measureUsage } from '../usage.ts'
import type { Measurement, Metric, WorkloadContext } from '../workload.ts'

export type TopicSettings = Pick<TopicSpec, 'durability' | 'configs'>
export type Timing = Pick<Order, 'leadInMs' | 'durationMs'>

export type Servers = ProcessGroup & { readonly bootstrap: string }

export interface Write extends WriteLoad {
  /** franz-go only: one consumer reads the records meanwhile. */
  readonly isFollowed?: true
}

const NEVER = new AbortController().signal
const BOOTSTRAP_MS_MAX = 90_000
const LEADER_TRIES_MAX = 4

let topicCount = 0

export class TopicCluster<S extends Servers = Servers> {
  readonly servers: S
  readonly #admin: Client
  readonly #ca: string | undefined

  /** @param ca - PEM, if the cluster has TLS. */
  constructor(context: Pick<WorkloadContext, 'onClose'>, servers: S, ca?: string) {
    this.#ca = ca
    this.servers = servers
    this.#admin = new Client({
      bootstrap: servers.bootstrap,
      bootstrapTimeoutMs: BOOTSTRAP_MS_MAX,
      logger: silentLogger,
      ...(ca !== undefined && { tls: { ca } }),
    })
    context.onClose(() => this.#admin.close())
  }

  /** Resolves when every leader responds. */
  async createTopic(settings: TopicSettings, partitions: number, replicas = REPLICAS): Promise<TopicSpec> {
    const spec = { ...settings, topic: `compare-${topicCount++}`, partitions, replicas }
    await createTopic(this.#admin, spec)
    // Brokers can take longer to open a thousand logs than the client retries.
    for (let tries = 1; ; tries++) {
      try {
        await this.#sumOffsets(spec)
        return spec
      } catch (error) {
        if (tries === LEADER_TRIES_MAX) throw error
      }
    }
  }

  configure({ topic }: TopicSpec, set: NonNullable<TopicSpec['configs']>): Promise<void> {
    return this.#admin.admin().alterConfigs([{ type: 'topic', name: topic, set }])
  }

  deleteTopic({ topic }: TopicSpec): Promise<void> {
    return deleteTopic(this.#admin, topic)
  }

  async withTopic<T>(
    settings: TopicSettings,
    partitions: number,
    work: (spec: TopicSpec) => Promise<T>,
  ): Promise<T> {
    const spec = await this.createTopic(settings, partitions)
    try {
      return await work(spec)
    } finally {
      await this.deleteTopic(spec)
    }
  }

  /** @throws {Error} If the topic did not grow by the acknowledged records, or a replica left the ISR. */
  async write(generator: Generator, spec: TopicSpec, load: Write, timing: Timing): Promise<Measurement> {
    const { topic, partitions } = spec
    const { bootstrap } = this.servers
    const follower = load.isFollowed === true ? { followFrom: await this.endOffsets(spec) } : {}
    const order = { ...load, ...timing, ...follower, bootstrap, topic, partitions }
    return this.measureWrites(
      spec,
      await generator.prepare({ kind: 'write', ca: this.#ca, ...order }),
      timing,
    )
  }

  /** Measures `run`, and how many records retention deleted meanwhile. @throws {Error} As `write`. */
  async measureWrites(
    spec: TopicSpec,
    run: () => Promise<Outcome>,
    timing: Pick<Timing, 'durationMs'>,
  ): Promise<Measurement> {
    const before = await this.#sumOffsets(spec)
    const { outcome, measurement } = await measureOutcome(this.servers, run, timing)
    const acknowledged = outcome.records
    const after = await this.#sumOffsets(spec)
    const stored = after.endOffset - before.endOffset
    if (stored !== acknowledged)
      throw new Error(
        `Cannot measure '${spec.topic}': ${acknowledged} records were acknowledged, but ${stored} are stored`,
      )
    await requireInSync(this.#admin, spec)
    return withDeleted(measurement, after.startOffset - before.startOffset)
  }

  async endOffsets({ topic, partitions }: TopicSpec): Promise<number[]> {
    return (await awaitOffsetRanges(this.#admin, topic, partitions, NEVER)).map(({ endOffset }) => endOffset)
  }

  /** Connects and reads the topic once. @returns What measures further reads; it throws if one is incomplete. */
  async prepareRead(
    generator: Generator,
    spec: TopicSpec,
    durationMs: number,
  ): Promise<() => Promise<Measurement>> {
    const { topic, partitions } = spec
    const records = (await this.#sumOffsets(spec)).endOffset
    const order = { bootstrap: this.servers.bootstrap, topic, partitions, records, leadInMs: 0, durationMs }
    const run = await generator.prepare({ kind: 'read', ca: this.#ca, ...order })
    return async () => {
      const { outcome, measurement } = await measureOutcome(this.servers, run, order)
      if (outcome.records % records !== 0)
        throw new Error(
          `Cannot measure '${topic}': ${outcome.records} records were read, expected a multiple of ${records}`,
        )
      return measurement
    }
  }

  async #sumOffsets({ topic, partitions }: TopicSpec): Promise<ReadRange> {
    const ranges = await awaitOffsetRanges(this.#admin, topic, partitions, NEVER)
    const sumOf = (key: keyof ReadRange): number => ranges.reduce((sum, range) => sum + range[key], 0)
    return { startOffset: sumOf('startOffset'), endOffset: sumOf('endOffset') }
  }
}

export function withDeleted(measurement: Measurement, records: number): Measurement {
  const deleted: Metric = { name: 'deleted', unit: 'records', value: records, better: 'higher' }
  return { ...measurement, metrics: [...measurement.metrics, deleted] }
}

/** Rates, latency, and the CPU and memory of the brokers while `run` runs. */
export async function measureOutcome(
  servers: ProcessGroup,
  run: () => Promise<Outcome>,
  { durationMs }: Pick<Timing, 'durationMs'>,
): Promise<{ outcome: Outcome; measurement: Measurement }> {
  const beforeMs = servers.findCpuMsOfEach()
  const userBeforeMs = servers.findUserCpuMs()
  const running = run()
  const { metrics, work } = await measureUsage(servers, async () => ({
    ...(await running),
    work: `${durationMs} ms`,
  }))
  const outcome = await running
  const userAfterMs = servers.findUserCpuMs()
  const more: Metric[] = [{ name: 'load', unit: 's', value: outcome.elapsedMs / 1e3, better: 'higher' }]
  if (userBeforeMs !== null && userAfterMs !== null) {
    const value = (1e3 * (userAfterMs - userBeforeMs)) / outcome.records
    more.push({ name: 'brokers user CPU', unit: 's/M records', value, better: 'lower' })
  }
  // The busiest first, because leadership differs between repetitions.
  const each = (servers.findCpuMsOfEach() ?? [])
    .map((afterMs, index) => (1e3 * (afterMs - beforeMs![index]!)) / outcome.records)
    .sort((a, b) => b - a)
    .map((value, index): Metric => ({
      name: `process ${index + 1} CPU`,
      unit: 's/M records',
      value,
      better: 'lower',
    }))
  const latency = outcome.latency === null ? {} : { latency: Histogram.fromData(outcome.latency) }
  return { outcome, measurement: { metrics: [...metrics, ...more, ...each], work, ...latency } }
}
