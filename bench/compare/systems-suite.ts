/**
 * Systems side by side, in one run: same replication, durability, sizes, rates and amounts of work, one partition, over
 * TCP on this machine's loopback.
 *
 * Invariants: what systems are compared in differs in nothing but who acknowledges (told beside the figures, and never
 * weaker for Millrace), or the comparison is refused; all systems do the same work, or the run fails.
 */
import { join } from 'node:path'
import { formatBytes, formatNumber } from '../core/format.ts'
import { Histogram } from '../core/histogram.ts'
import { kafka } from '../peers/kafka.ts'
import { millrace } from '../peers/millrace.ts'
import { nats } from '../peers/nats.ts'
import { rabbitmq } from '../peers/rabbitmq.ts'
import { redis } from '../peers/redis.ts'
import {
  CHUNK_BYTES,
  ENCODED_ONCE,
  isWanted,
  REPLICAS,
  type PeerLoad,
  type PeerWork,
  type System,
} from '../peers/system.ts'
import { measureUsage, type Measured } from '../usage.ts'
import { warmMemory } from '../warm-memory.ts'
import { NO_CONDITIONS, type Case, type Measurement, type Workload } from '../workload.ts'
import { once, suiteOf, type Arena, type CompareOptions } from './arena.ts'

/** Millrace first: the others are held against it. */
export const SYSTEMS: readonly System[] = [millrace, kafka, rabbitmq, nats, redis]

const RECORD_BYTES = [100, 1024] as const
/** Megabytes of values per repetition; each is written three times. */
const CHUNKS = 96
const TOY_CHUNKS = 2
const WARM_UP_CHUNKS = 32
const RATES = [
  { recordBytes: 100, ratePerSecond: 1000 },
  { recordBytes: 1024, ratePerSecond: 5000 },
] as const
const SECONDS = 4
const TOY_SECONDS = 0.3

/** A thing that is measured of every system, under the same name. */
interface Kind {
  readonly name: string
  readonly work: PeerWork
  readonly ratePerSecond: number | null
  measure(servers: Measured, load: PeerLoad): Promise<Measurement>
}

export function systemsSuite(options: CompareOptions): Workload {
  return suiteOf('systems', options, async (arena) => {
    const works = new Map<string, string>()
    const cases: Case[] = []
    for (const system of SYSTEMS.filter((each) => isWanted(each, options.wanted))) {
      const why = await system.findObstacle(arena.context)
      if (why === null) cases.push(...casesOf(arena, system, works))
      else options.onAbsent({ system: system.name, why })
    }
    return cases
  })
}

function kindsOf(isToy: boolean): Kind[] {
  const chunks = isToy ? TOY_CHUNKS : CHUNKS
  const throughput = RECORD_BYTES.flatMap((recordBytes): Kind[] => {
    const work = { recordBytes, records: chunks * Math.floor(CHUNK_BYTES / recordBytes) }
    const size = formatBytes(recordBytes)
    return [
      {
        name: `produce ${size}`,
        work,
        ratePerSecond: null,
        measure: (servers, load) => measureUsage(servers, () => load.produce(work)),
      },
      {
        name: `consume ${size}`,
        work,
        ratePerSecond: null,
        measure: async (servers, load) => {
          await load.produce(work)
          return await measureUsage(servers, () => load.consume(work))
        },
      },
    ]
  })
  const latency = RATES.map(({ recordBytes, ratePerSecond }): Kind => {
    const work = { recordBytes, records: ratePerSecond * (isToy ? TOY_SECONDS : SECONDS) }
    return {
      name: `acknowledged, ${formatBytes(recordBytes)} at ${formatNumber(ratePerSecond)}/s`,
      work,
      ratePerSecond,
      measure: async (_, load) => {
        const result = await load.openLoop({ ...work, ratePerSecond })
        const lateness = Histogram.fromData(result.lateness)
        const histogram = Histogram.fromData(result.latency)
        return {
          metrics: [
            {
              name: 'generator late, p99',
              unit: 'µs',
              value: lateness.percentile(99) / 1e3,
              better: 'lower',
            },
          ],
          latency: histogram,
          work: `${histogram.count} records of ${recordBytes} bytes acknowledged`,
        }
      },
    }
  })
  return [...throughput, ...latency]
}

let streamCount = 0

/** @param works - What the first system did in each kind of case. */
function casesOf(arena: Arena, system: System, works: Map<string, string>): Case[] {
  const { context, options } = arena
  const start = arena.enter(async () => {
    const running = await system.start(context, join(context.directory, `system-${SYSTEMS.indexOf(system)}`))
    context.onClose(() => running.stop())
    return running
  })
  return system.clients.flatMap((client) => {
    const name = client === '' ? system.name : `${system.name} by ${client}`
    const open = once(async () => {
      const running = await start()
      const load = await running.connect(client)
      // Clients compile as they run, too, so they share the time.
      await arena.warmUp((turn) => warmUp(load, turn), options.warmUpMs / system.clients.length)
      return { servers: running.servers, load }
    })
    const kinds = kindsOf(context.isToy).filter(
      (kind) => client !== ENCODED_ONCE || kind.name.startsWith('produce'),
    )
    return kinds.map((kind) =>
      arena.caseOf({
        system: name,
        what: kind.name,
        conditions: {
          ...NO_CONDITIONS,
          durability: context.durability,
          acks: system.acks,
          recordBytes: kind.work.recordBytes,
          replicas: REPLICAS,
          partitions: 1,
          transport: 'TCP',
          ratePerSecond: kind.ratePerSecond,
        },
        open,
        run: async ({ servers, load }) => {
          if (!context.isToy) await warmMemory(context.directory, kind)
          const measurement = await onNewStream(load, () => kind.measure(servers, load))
          const work = works.get(kind.name) ?? measurement.work
          works.set(kind.name, work)
          if (work !== measurement.work)
            throw new Error(
              `Cannot compare ${kind.name}: ${name} did other work: ${measurement.work}, expected ${work}`,
            )
          return measurement
        },
      }),
    )
  })
}

/** Each turn uses a new stream, so that every server leads some. */
function warmUp(load: PeerLoad, turn: number): Promise<void> {
  const recordBytes = RECORD_BYTES[turn % RECORD_BYTES.length]!
  const work = { recordBytes, records: WARM_UP_CHUNKS * Math.floor(CHUNK_BYTES / recordBytes) }
  return onNewStream(load, async () => {
    await load.produce(work)
    await load.consume(work)
  })
}

async function onNewStream<T>(load: PeerLoad, work: () => Promise<T>): Promise<T> {
  await load.prepare(`compare-${streamCount++}`)
  const result = await work()
  await load.remove()
  return result
}
