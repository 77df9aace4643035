/** The cases of the comparison with Kafka that write: throughput, latency, and writes beside readers. */
import { Histogram } from '../core/histogram.ts'
import type { Reading } from '../core/meter.ts'
import { IN_FLIGHT_BYTES_DEFAULT } from '../core/writers.ts'
import { skeletonCases } from '../limits/skeleton.ts'
import type { WriteOrder } from '../load/topic-load.ts'
import type { TopicSpec } from '../load/topics.ts'
import { measureUsage, type Measured } from '../usage.ts'
import { warmMemory } from '../warm-memory.ts'
import { NO_CONDITIONS, type Case, type Conditions, type Measurement } from '../workload.ts'
import type { Arena, Entrant } from './arena.ts'
import { REPLICAS } from './contender.ts'
import { caseName, SYSTEM, WHAT, type SystemName } from './names.ts'

const { disk, os, kafka, kafkaFlush, baselineDisk, baselineOs } = SYSTEM
const MIB = 2 ** 20
const KIB = 1024
/** Toy runs shrink every amount, and every count of partitions or clients, to at most this. */
const TOY = { records: 2000, seconds: 0.2, count: 8 } as const

interface WritePlan {
  readonly section: string
  readonly what: string
  readonly systems: readonly SystemName[]
  readonly partitions: number
  readonly order: WriteOrder
  readonly isWebSocket?: true
  /** Touches and frees memory just before the measurement (`warm-memory.ts`). */
  readonly isPretouched?: true
  /** All repetitions write to one topic. */
  readonly keepsTopic?: true
  /** Another process reads a backlog of this many records of the same topic meanwhile. */
  readonly backlogRecords?: number
}

function bulk(mebibytes: number, recordBytes = KIB): WriteOrder {
  return {
    recordBytes,
    records: Math.floor((mebibytes * MIB) / recordBytes),
    warmUpRecords: Math.floor((4 * MIB) / recordBytes),
  }
}

function paced(ratePerSecond: number, seconds: number, recordBytes = KIB): WriteOrder {
  return { recordBytes, ratePerSecond, records: ratePerSecond * seconds, warmUpRecords: ratePerSecond / 2 }
}

export function throughputCases(arena: Arena): Case[] {
  const section = 'Produce'
  const produce = (partitions: number, ...systems: SystemName[]): WritePlan => ({
    section,
    what: WHAT.produce(partitions),
    systems,
    partitions,
    order: bulk(256),
  })
  return casesOf(arena, [
    produce(1, disk, baselineDisk, kafka, os, baselineOs, kafkaFlush),
    produce(16, disk, kafka),
    produce(128, disk, kafka, os),
    {
      section,
      what: 'produce 100 B, 1 partition',
      systems: [disk, baselineDisk],
      partitions: 1,
      order: bulk(128, 100),
    },
  ])
}

/** Apart from throughput: a host that reclaims the memory of deleted files stalls the machine for tens of milliseconds. */
export function latencyCases(arena: Arena): Case[] {
  const section = 'Latency'
  const order = paced(2000, 3)
  const unbatched = { ...paced(1000, 3, 100), producer: { batchBytesMax: 1 } }
  let skeleton: Promise<Case[]> | null = null
  const skeletonCase: Case = {
    name: caseName(SYSTEM.skeleton, WHAT.smallAck),
    section,
    conditions: {
      ...NO_CONDITIONS,
      durability: 'os',
      acks: 'all',
      recordBytes: 100,
      replicas: REPLICAS,
      transport: 'WebSocket',
      ratePerSecond: 1000,
    },
    run: async () => {
      const cases = await (skeleton ??= skeletonCases(arena.context, 'latency'))
      const bare = cases.find(
        ({ conditions }) => conditions.durability === 'os' && conditions.recordBytes === 100,
      )!
      return await arena.measure(null, () => bare.run())
    },
  }
  return [
    ...casesOf(arena, [
      { section, what: WHAT.ack(1), systems: [disk, baselineDisk, kafka, os], partitions: 1, order },
      { section, what: WHAT.ack(128), systems: [disk, kafka], partitions: 128, order },
      {
        section,
        what: WHAT.smallAck,
        systems: [baselineOs, os],
        partitions: 1,
        order: unbatched,
        isWebSocket: true,
      },
    ]),
    ...(arena.select(os).length === 0 ? [] : [skeletonCase]),
  ]
}

/** Creating and deleting these topics takes longer than the measurement. They stay until the end, so these cases must run last. */
export function manyPartitionCases(arena: Arena): Case[] {
  return casesOf(arena, [
    {
      section: 'Many partitions',
      what: WHAT.produce(1280),
      systems: [disk, kafka],
      partitions: 1280,
      order: bulk(128),
      keepsTopic: true,
    },
  ])
}

export function mixedCases(arena: Arena): Case[] {
  const section = 'Other loads'
  const systems = [disk, kafka]
  const fanOut = { ...paced(4, 3), consumers: 1000 }
  return casesOf(arena, [
    {
      section,
      what: '100 producers, 16 partitions',
      systems,
      partitions: 16,
      order: { ...bulk(64), producers: 100 },
    },
    {
      section,
      what: 'lz4 JSON, 16 partitions',
      systems,
      partitions: 16,
      order: { ...bulk(128), values: 'json', producer: { compression: 'lz4' } },
    },
    {
      section,
      what: 'backlog read, and ack at 2,000/s, 16 partitions',
      systems,
      partitions: 16,
      order: paced(2000, 2),
      backlogRecords: 128 * KIB,
    },
    {
      section,
      what: 'fan-out to 1,000 consumers at 4/s',
      systems,
      partitions: 1,
      order: fanOut,
      isWebSocket: true,
    },
  ])
}

/** The short burst of the one-partition comparison, with and without its preparation of memory. */
export function burstCases(arena: Arena): Case[] {
  const plan = { section: 'Bursts', systems: [os, kafka], partitions: 1, order: bulk(96) }
  return casesOf(arena, [
    { ...plan, what: '96 MiB, memory pre-touched', isPretouched: true },
    { ...plan, what: '96 MiB' },
  ])
}

function casesOf(arena: Arena, plans: readonly WritePlan[]): Case[] {
  return plans.flatMap((full) => {
    const plan = arena.context.isToy ? toyOf(full) : full
    return arena.select(...plan.systems).map((entrant) => caseOf(arena, entrant, plan))
  })
}

function caseOf(arena: Arena, entrant: Entrant, plan: WritePlan): Case {
  const { name, contender, settings } = entrant
  let kept: TopicSpec | null = null
  const run = async (): Promise<Measurement> => {
    if (plan.keepsTopic !== true)
      return await contender.withTopic(settings, plan.partitions, (spec) =>
        measure(arena, entrant, plan, spec),
      )
    if (kept === null) {
      kept = await contender.createTopic(settings, plan.partitions)
      await arena.settle()
    }
    return await measure(arena, entrant, plan, kept)
  }
  return {
    name: caseName(name, plan.what),
    section: plan.section,
    conditions: conditionsOf(entrant, plan),
    run: () => arena.measure(contender, run),
  }
}

function toyOf(plan: WritePlan): WritePlan {
  const { ratePerSecond, producers = 1, consumers = 0 } = plan.order
  const records = ratePerSecond === undefined ? TOY.records : Math.ceil(ratePerSecond * TOY.seconds)
  return {
    ...plan,
    partitions: Math.min(plan.partitions, TOY.count),
    order: {
      ...plan.order,
      records,
      warmUpRecords: 1,
      producers: Math.min(producers, TOY.count),
      consumers: Math.min(consumers, TOY.count),
    },
    ...(plan.backlogRecords !== undefined && { backlogRecords: TOY.records }),
  }
}

function conditionsOf(
  { name, settings }: Entrant,
  { partitions, order, isWebSocket }: WritePlan,
): Conditions {
  return {
    ...NO_CONDITIONS,
    durability: settings.durability,
    acks: 'all',
    recordBytes: order.recordBytes,
    inFlightBytesMax: order.ratePerSecond === undefined ? IN_FLIGHT_BYTES_DEFAULT : null,
    replicas: REPLICAS,
    partitions,
    transport: isWebSocket === true && name !== kafka ? 'WebSocket' : 'TCP', // Kafka has only TCP.
    ratePerSecond: order.ratePerSecond ?? null,
  }
}

async function measure(
  arena: Arena,
  { contender }: Entrant,
  plan: WritePlan,
  spec: TopicSpec,
): Promise<Measurement> {
  const { servers, bootstrap, url } = await contender.start()
  const order = { ...plan.order, bootstrap: plan.isWebSocket === true ? (url ?? bootstrap) : bootstrap }
  if (plan.backlogRecords !== undefined) {
    await contender.write(spec, { recordBytes: KIB, records: plan.backlogRecords, warmUpRecords: 0 }, (run) =>
      run(),
    )
    await arena.settle()
  }
  return await contender.write(spec, order, async (run) => {
    if (plan.isPretouched === true && !arena.context.isToy)
      await warmMemory(arena.context.directory, NO_CONDITIONS)
    if (order.ratePerSecond === undefined) return await measureThroughput(servers, run)
    if (plan.backlogRecords === undefined) return latencyOf(await run())
    const durationMs = (1e3 * order.records) / order.ratePerSecond
    const [written, read] = await Promise.all([run(), contender.read({ spec, passes: 0, durationMs })])
    return {
      ...latencyOf(written),
      metrics: [
        { name: 'throughput', unit: 'MB/s', value: read.bytes / 1e3 / read.elapsedMs, better: 'higher' },
      ],
    }
  })
}

const workOf = ({ records, bytes }: Pick<Reading, 'records' | 'bytes'>): string =>
  `${records} records of ${bytes} bytes in all`

export function measureThroughput(
  servers: Measured,
  run: () => Promise<Omit<Reading, 'latency' | 'timeline'>>,
): Promise<Measurement> {
  return measureUsage(servers, async () => {
    const reading = await run()
    return { ...reading, work: workOf(reading) }
  })
}

function latencyOf(reading: Reading): Measurement {
  return { metrics: [], latency: Histogram.fromData(reading.latency!), work: workOf(reading) }
}
