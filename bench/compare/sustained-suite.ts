/**
 * The headline figures: writes while a consumer reads and retention deletes, in paired rounds.
 *
 * Each entrant keeps one topic for all rounds of a case. The first round begins only after retention has deleted from it, so every
 * round finds it full. The clusters that wait are left idle rather than stopped by a signal, which would expire their sessions.
 */
import { join } from 'node:path'
import { freeBytes } from '../environment.ts'
import { KafkaTools, type ToolName } from '../generators/kafka-tools.ts'
import { findProgram } from '../generators/open-generator.ts'
import type { ProgramGenerator } from '../generators/program.ts'
import { measureSharedDisk } from '../limits/disk.ts'
import type { Outcome } from '../load/generator.ts'
import { startLoad } from '../load/start-load.ts'
import type { TopicSpec } from '../load/topics.ts'
import { rabbitmq, startRabbitmq } from '../peers/rabbitmq.ts'
import type { RabbitStream } from '../peers/rabbitmq-sustained-load.ts'
import { REPLICAS } from '../peers/system.ts'
import { NO_CONDITIONS, type Case, type Conditions, type Measurement, type Workload } from '../workload.ts'
import { CASE_WARM_UP_SHARE, once, suiteOf, type Arena } from './arena.ts'
import { prepareClusterTls, type ClusterTls } from './cluster-tls.ts'
import { buildEntrants, BULK, findEntrants, type Entrant } from './entrants.ts'
import { ENTRANTS, SUSTAINED_WORKLOAD, SYSTEM, type SystemName } from './names.ts'
import { geometricMean } from '../paired-ratio.ts'
import { PEAK_CASE, SUSTAINED_CASES, type SustainedCase } from './sustained-cases.ts'
import { withTimeline, type Sample } from './timeline.ts'
import { measureOutcome, withDeleted, type TopicCluster, type Write } from './topic-cluster.ts'

/** A topic or stream under load. */
interface Subject {
  measure(durationMs: number): Promise<Measurement>
}

/** An entrant in one case. */
interface Entry extends Pick<Conditions, 'durability' | 'acks'> {
  readonly name: SystemName
  readonly open: () => Promise<Subject>
}

interface Clients {
  readonly franzGo: ProgramGenerator
  readonly tools: KafkaTools
}

const RETENTION_CHECK_MS = 500
/** Segments roll by age, so that slow and fast entrants delete equally often. At 100 MB/s this is about the default size. */
const SEGMENT_MS_MAX = 10_000
/** Keeps the rolls of a topic with many partitions at 20 a second. */
const SEGMENT_MS_PER_PARTITION = 50
/** Before the first round, segments roll this many times as often, because waiting for them measures nothing. */
const FILL_SPEEDUP = 4
const FILL_TURN_MS = 1500
const FILL_MS_MAX = 300_000
const LEAD_IN_MS = 200
/** The run ends if the volume has less space than this. It takes several seconds to write as much. */
const FREE_BYTES_MIN = 4e9
const FREE_CHECK_MS = 500
const TOY = { count: 8, retentionDivisor: 4, singleMs: 2000 } as const

export const sustainedSuite: Workload = {
  name: SUSTAINED_WORKLOAD,
  summary: 'the published figures: beside Kafka and RabbitMQ, while a consumer reads and retention deletes',
  flags: ['--baseline', '--entrants', '--cases', '--seconds', '--warm-up'],
  // A minute of load for each case and entrant. The rounds are even, because their order alternates.
  rounds: { full: 6, toy: 2 },
  ...suiteOf(openCases, { durationMs: { full: 10_000, toy: 1000 }, warmsOwnClient: false }),
}

async function openCases(arena: Arena): Promise<Case[]> {
  const { context } = arena
  const franzGo = findProgram(context, 'franz-go')
  if (franzGo === null)
    throw new Error(
      'Cannot run the sustained comparison: franz-go is not installed; run npm run bench -- install-peers',
    )
  watchFreeSpace(arena)
  const clients = { franzGo, tools: new KafkaTools(context) }
  const settings = { 'log.retention.check.interval.ms': String(RETENTION_CHECK_MS) }
  const clustersOf = async (tls?: ClusterTls): Promise<Entrant[]> => [
    ...(await findEntrants(arena, settings, tls)).all,
    ...buildEntrants(arena, null, settings, [SYSTEM.again], tls),
  ]
  const plain = await clustersOf()
  const encrypted = await clustersOf(await prepareClusterTls(join(context.directory, 'tls')))
  const names = [
    ...Object.entries(ENTRANTS).flatMap(([key, name]) => (context.entrants.includes(key) ? [name] : [])),
    SYSTEM.baselineDisk,
    SYSTEM.diskAlone,
  ]
  const openStream = names.includes(SYSTEM.rabbitmq) ? await findRabbitmq(arena) : null
  const whyNoTools = await clients.tools.findObstacle()
  const peak = new PeakRate()
  const needsPeak = context.cases.some((key) => SUSTAINED_CASES[key]!.shareOfPeak !== undefined)
  return [...new Set([...(needsPeak ? [PEAK_CASE] : []), ...context.cases])].flatMap((key) => {
    const plan = context.isToy ? toyOf(SUSTAINED_CASES[key]!) : SUSTAINED_CASES[key]!
    if (plan.tool !== undefined && whyNoTools !== null) {
      context.onAbsent({ system: "Kafka's tools", why: whyNoTools })
      return []
    }
    const entries = names.flatMap((name): Entry[] => {
      // Flushing changes only the writes.
      if (plan.isRead && name === SYSTEM.kafkaFlush) return []
      if (plan.singleMs !== undefined && name !== SYSTEM.disk) return []
      const entrant = (plan.hasTls ? encrypted : plain).find((each) => each.name === name)
      if (entrant !== undefined) {
        const { durability } = entrant.settings
        const open = async (): Promise<Subject> => {
          const subject = await (plan.isRead ? openBacklog : openTopic)(
            arena,
            clients,
            entrant,
            peak.resolve(plan),
          )
          return key === PEAK_CASE ? peak.observe(name, subject) : subject
        }
        return [{ name, durability, acks: 'all', open: once(open) }]
      }
      if (plan.hasTls || plan.shareOfPeak !== undefined) return []
      if (name === SYSTEM.diskAlone && key === PEAK_CASE) {
        const measure = (): Promise<Measurement> =>
          measureSharedDisk(join(context.directory, 'disk-alone'), REPLICAS, context.isToy)
        return [{ name, durability: 'disk', acks: null, open: async () => ({ measure }) }]
      }
      // A stream has one partition, and Kafka's tools cannot drive it.
      if (name !== SYSTEM.rabbitmq || openStream === null || plan.partitions > 1 || plan.tool !== undefined)
        return []
      return [{ name, durability: 'os', acks: 'majority', open: once(() => openStream(key, plan)) }]
    })
    return casesOf(arena, clients, plan, entries, context.interruption.signal)
  })
}

/** The rates of Millrace and Kafka in the rounds of `PEAK_CASE`. */
class PeakRate {
  readonly #bySystem = new Map<SystemName, number[]>([
    [SYSTEM.disk, []],
    [SYSTEM.kafka, []],
  ])

  observe(system: SystemName, subject: Subject): Subject {
    return {
      measure: async (durationMs) => {
        const measurement = await subject.measure(durationMs)
        this.#bySystem.get(system)?.push(measurement.metrics.find(({ name }) => name === 'records')!.value)
        return measurement
      },
    }
  }

  /** Sets the rate of a case with `shareOfPeak`. @throws {Error} If no peak was measured. */
  resolve(plan: SustainedCase): SustainedCase {
    if (plan.shareOfPeak === undefined) return plan
    const peaks = [...this.#bySystem.values()].filter((rates) => rates.length > 0).map(geometricMean)
    if (peaks.length === 0)
      throw new Error(`Cannot set the rate: ${PEAK_CASE} has no result; add millrace or kafka to --entrants`)
    return {
      ...plan,
      load: { ...plan.load, ratePerSecond: Math.ceil(plan.shareOfPeak * Math.min(...peaks)) },
    }
  }
}

/** All entries are opened before the first is measured, so that the first round is paired as closely as the others. */
function casesOf(
  arena: Arena,
  { franzGo, tools }: Clients,
  plan: SustainedCase,
  entries: readonly Entry[],
  signal: AbortSignal,
): Case[] {
  const {
    title,
    partitions,
    singleMs,
    load: { recordBytes, ratePerSecond },
  } = plan
  const shared = {
    ...NO_CONDITIONS,
    recordBytes,
    ratePerSecond,
    partitions,
    replicas: REPLICAS,
    transport: 'TCP',
  } as const
  const abort = async (): Promise<void> => {
    await Promise.all([franzGo.kill(), tools.kill()])
  }
  // An entry that fails reports its error when its own turn comes.
  const openAll = once(async () => {
    for (const { open } of entries) if (!signal.aborted) await open().catch(abort)
  })
  return entries.map(({ name, durability, acks, open }) =>
    arena.caseOf<Subject>({
      system: name,
      what: title,
      conditions: { ...shared, durability, acks },
      singleMs,
      open: async () => {
        await openAll()
        signal.throwIfAborted()
        return open()
      },
      run: (subject) => subject.measure(singleMs ?? arena.durationMs),
      abort,
    }),
  )
}

/** Runs the case's own load until retention has deleted. */
async function fill(arena: Arena, subject: Subject): Promise<void> {
  const startMs = performance.now()
  const turnMs = Math.min(FILL_TURN_MS, arena.durationMs)
  for (let hasDeleted = false; !hasDeleted;) {
    if (performance.now() - startMs > FILL_MS_MAX)
      throw new Error(`Cannot fill the topic: retention deleted nothing in ${FILL_MS_MAX / 1e3} s`)
    const { metrics } = await arena.withDeadline(subject.measure(turnMs))
    hasDeleted ||= metrics.some(({ name, value }) => name === 'deleted' && value > 0)
  }
}

function warmUp(arena: Arena, subject: Subject, system: SystemName, { title }: SustainedCase): Promise<void> {
  const { durationMs, context } = arena
  const turn = async (): Promise<Measurement[]> => [await subject.measure(Math.min(FILL_TURN_MS, durationMs))]
  return arena.warmUp({ system, load: title }, turn, CASE_WARM_UP_SHARE * context.warmUpMs)
}

async function openTopic(
  arena: Arena,
  clients: Clients,
  entrant: Entrant,
  plan: SustainedCase,
): Promise<Subject> {
  const cluster = await entrant.open()
  const { durability, configs: own = { durability } } = entrant.settings
  const segmentMs = Math.ceil(
    Math.max(Math.min(SEGMENT_MS_MAX, arena.durationMs), SEGMENT_MS_PER_PARTITION * plan.partitions),
  )
  const configs = {
    ...own,
    'retention.bytes': Math.ceil(plan.retainedBytes / plan.partitions),
    'segment.ms': Math.ceil(segmentMs / FILL_SPEEDUP),
    'file.delete.delay.ms': 0,
  }
  const spec = await cluster.createTopic({ durability, configs }, plan.partitions)
  arena.atSectionEnd(() => cluster.deleteTopic(spec))
  const subject: Subject = {
    measure: (durationMs) =>
      plan.tool === undefined
        ? cluster.write(clients.franzGo, spec, plan.load, { leadInMs: LEAD_IN_MS, durationMs })
        : measureTool(clients, cluster, spec, plan.tool, plan.load.recordBytes, durationMs),
  }
  await fill(arena, subject)
  // Before the warm-up, or the first rounds would still delete the many small segments.
  await cluster.configure(spec, { 'segment.ms': segmentMs })
  await warmUp(arena, subject, entrant.name, plan)
  if (plan.shareOfPeak !== undefined)
    return { measure: async (durationMs) => withOffered(await subject.measure(durationMs), plan.load) }
  if (plan.singleMs === undefined) return subject
  const sample = async (): Promise<Sample> => ({
    bytes: (await cluster.endOffsets(spec)).reduce((sum, offset) => sum + offset) * plan.load.recordBytes,
    residentBytes: cluster.servers.findResidentSet()?.bytes ?? 0,
  })
  return { measure: (durationMs) => withTimeline(() => subject.measure(durationMs), sample, durationMs) }
}

function withOffered(measurement: Measurement, { ratePerSecond, recordBytes }: Write): Measurement {
  const value = (ratePerSecond! * recordBytes) / 1e6
  return {
    ...measurement,
    metrics: [...measurement.metrics, { name: 'offered', unit: 'MB/s', value, better: 'higher' }],
  }
}

async function openBacklog(
  arena: Arena,
  { franzGo }: Clients,
  entrant: Entrant,
  plan: SustainedCase,
): Promise<Subject> {
  const cluster = await entrant.open()
  const spec = await cluster.createTopic(entrant.settings, plan.partitions)
  arena.atSectionEnd(() => cluster.deleteTopic(spec))
  const load = { ...BULK, recordsMax: plan.retainedBytes / BULK.recordBytes }
  await cluster.write(franzGo, spec, load, { leadInMs: 0, durationMs: FILL_MS_MAX })
  const subject: Subject = {
    measure: async (durationMs) => (await cluster.prepareRead(franzGo, spec, durationMs))(),
  }
  await warmUp(arena, subject, entrant.name, plan)
  return subject
}

/** `kafka-e2e-latency` has its own consumer. franz-go reads beside the other tool. */
async function measureTool(
  { franzGo, tools }: Clients,
  cluster: TopicCluster,
  spec: TopicSpec,
  tool: ToolName,
  recordBytes: number,
  durationMs: number,
): Promise<Measurement> {
  const target = { bootstrap: cluster.servers.bootstrap, topic: spec.topic }
  const followFrom = await cluster.endOffsets(spec)
  const awaitRead =
    tool === 'EndToEndLatency' ? null : await franzGo.prepare({ kind: 'follow', ...target, followFrom })
  let meanMs = 0
  const run = async (): Promise<Outcome> => {
    const { records, elapsedMs } = await tools.run({ tool, ...target, recordBytes }, durationMs)
    meanMs = elapsedMs / records
    const read = await awaitRead?.(records)
    return {
      records,
      elapsedMs,
      bytes: records * recordBytes,
      cpuMs: read?.cpuMs ?? 0,
      latency: read?.latency ?? null,
    }
  }
  const measurement = await cluster.measureWrites(spec, run, { durationMs })
  // The CPU time of the JVM is not measured.
  const metrics = measurement.metrics.filter(({ name }) => !name.startsWith('client'))
  if (awaitRead === null) metrics.push({ name: 'mean', unit: 'µs', value: 1e3 * meanMs, better: 'lower' })
  return { ...measurement, metrics }
}

/** Starts nothing yet. @returns What opens a stream; null if RabbitMQ is not installed. */
async function findRabbitmq(
  arena: Arena,
): Promise<((stream: string, plan: SustainedCase) => Promise<Subject>) | null> {
  const { context } = arena
  const why = await rabbitmq.findObstacle({ ...context, durability: 'os' })
  if (why !== null) {
    context.onAbsent({ system: rabbitmq.name, why })
    return null
  }
  return async (stream, plan) => {
    const { retainedBytes, load } = plan
    // Erlang compiles its code as it loads it, so the nodes start for each case, and need no long warm-up.
    const running = await arena.enter(() =>
      startRabbitmq(context, join(context.directory, `rabbitmq-${stream}`)),
    )()
    const parameters: RabbitStream = { port: running.port, stream, retainedBytes, load }
    const worker = await startLoad(context, 'rabbitmq-sustained-load', parameters)
    arena.atSectionEnd(() => worker.call('remove') as Promise<void>)
    arena.atSectionEnd(() => worker.stop())
    arena.atSectionEnd(() => running.stop())
    const firstOffset = (): Promise<number> => worker.call('firstOffset') as Promise<number>
    const subject: Subject = {
      measure: async (durationMs) => {
        const before = await firstOffset()
        const run = (): Promise<Outcome> => worker.call('run', durationMs) as Promise<Outcome>
        const { measurement } = await measureOutcome(running.servers, run, { durationMs })
        return withDeleted(measurement, (await firstOffset()) - before)
      },
    }
    await fill(arena, subject)
    await warmUp(arena, subject, SYSTEM.rabbitmq, plan)
    return subject
  }
}

/** Retention bounds the data, unless it fails or falls behind. */
function watchFreeSpace({ context }: Arena): void {
  const timer = setInterval(() => {
    if (freeBytes(context.directory) < FREE_BYTES_MIN)
      context.interruption.abort(
        new Error(
          `Cannot continue the benchmark: less than ${FREE_BYTES_MIN / 1e9} GB are free in ${context.directory}; choose another --data-dir`,
        ),
      )
  }, FREE_CHECK_MS)
  context.onClose(() => clearInterval(timer))
}

function toyOf(plan: SustainedCase): SustainedCase {
  const { partitions, load, retainedBytes } = plan
  return {
    ...plan,
    partitions: Math.min(partitions, TOY.count),
    load: { ...load, producers: Math.min(load.producers, TOY.count) },
    retainedBytes: retainedBytes / TOY.retentionDivisor,
    ...(plan.singleMs !== undefined && { singleMs: TOY.singleMs }),
  }
}
