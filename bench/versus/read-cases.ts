/** The cases of the comparison with Kafka that read one partition from the page cache. Each fills its topic once. */
import { join } from 'node:path'
import { connectLibrdkafka, findLibrdkafkaObstacle, LIBRDKAFKA } from '../peers/librdkafka.ts'
import { rabbitmq } from '../peers/rabbitmq.ts'
import type { PeerLoad, PeerWork } from '../peers/system.ts'
import type { Absence } from '../report.ts'
import type { Measured } from '../usage.ts'
import { NO_CONDITIONS, type Case, type Measurement } from '../workload.ts'
import type { Arena, Entrant } from './arena.ts'
import { REPLICAS, type Contender } from './contender.ts'
import { caseName, SYSTEM, WHAT, type SystemName } from './names.ts'
import { measureThroughput } from './write-cases.ts'

const RECORD_BYTES = 1024
/** 192 MiB: more than a broker's tail cache. */
const FULL = { records: 192 * 1024, passes: 4 } as const
const TOY = { records: 2048, passes: 1 } as const

/** Fills the topic, and returns what measures one repetition. */
type Opener = (work: PeerWork, passes: number) => Promise<() => Promise<Measurement>>

export async function readCases(
  arena: Arena,
  wantsRabbitmq: boolean,
  onAbsent: (absence: Absence) => void,
): Promise<Case[]> {
  const cases = arena
    .select(SYSTEM.disk, SYSTEM.baselineDisk, SYSTEM.kafka)
    .map((entrant) => caseOf(arena, entrant.name, WHAT.consume, entrant.contender, ownClient(entrant)))

  const noLibrdkafka = findLibrdkafkaObstacle(arena.context)
  if (noLibrdkafka !== null) onAbsent({ system: LIBRDKAFKA, why: noLibrdkafka })
  for (const { name, contender, settings } of noLibrdkafka === null
    ? arena.select(SYSTEM.disk, SYSTEM.kafka)
    : []) {
    const open = peerClient(async () => {
      const { servers, bootstrap } = await contender.start()
      return {
        servers,
        load: await connectLibrdkafka(
          arena.context,
          bootstrap,
          settings.configs ?? { durability: settings.durability },
        ),
      }
    })
    cases.push(caseOf(arena, name, WHAT.consumeByLibrdkafka, contender, open))
  }

  if (!wantsRabbitmq) return cases
  const context = { ...arena.context, durability: 'os' as const }
  const noRabbitmq = await rabbitmq.findObstacle(context)
  if (noRabbitmq !== null) {
    onAbsent({ system: rabbitmq.name, why: noRabbitmq })
    return cases
  }
  const open = peerClient(async () => {
    const running = await rabbitmq.start(context, join(context.directory, 'rabbitmq'))
    return { servers: running.servers, load: await running.connect('') }
  })
  return [...cases, caseOf(arena, SYSTEM.rabbitmq, WHAT.consume, null, open)]
}

function caseOf(
  arena: Arena,
  system: SystemName,
  what: string,
  contender: Contender | null,
  open: Opener,
): Case {
  const { records, passes } = arena.context.isToy ? TOY : FULL
  let repeat: (() => Promise<Measurement>) | null = null
  return {
    name: caseName(system, what),
    section: 'Consume',
    conditions: {
      ...NO_CONDITIONS,
      recordBytes: RECORD_BYTES,
      replicas: REPLICAS,
      partitions: 1,
      transport: 'TCP',
    },
    run: async () => {
      if (repeat === null) {
        await arena.measure(contender, async () => {
          repeat = await open({ recordBytes: RECORD_BYTES, records }, passes)
          return await repeat() // A warm-up, which does not count.
        })
      }
      return await arena.measure(contender, repeat!)
    },
  }
}

function ownClient({ contender, settings }: Entrant): Opener {
  return async (work, passes) => {
    const { servers } = await contender.start()
    const spec = await contender.createTopic(settings, 1)
    await contender.write(spec, { ...work, warmUpRecords: 0 }, (run) => run())
    return () => measureThroughput(servers, () => contender.read({ spec, passes, durationMs: 0 }))
  }
}

function peerClient(connect: () => Promise<{ servers: Measured; load: PeerLoad }>): Opener {
  return async (work, passes) => {
    const { servers, load } = await connect()
    await load.prepare('versus-consume')
    await load.produce(work)
    return () =>
      measureThroughput(servers, async () => {
        const total = { records: 0, bytes: 0, elapsedMs: 0, cpuMs: 0 }
        for (let pass = 0; pass < passes; pass++) {
          const result = await load.consume(work)
          for (const name of ['records', 'bytes', 'elapsedMs', 'cpuMs'] as const) total[name] += result[name]
        }
        return total
      })
  }
}
