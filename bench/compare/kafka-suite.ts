/** Short runs of Millrace with fsync beside Apache Kafka without it: each client's writes and reads alone, processes and failover. */
import { join } from 'node:path'
import { CLIENTS } from '../load/generator.ts'
import { measureSharedDisk, measureSyncs } from '../limits/disk.ts'
import { REPLICAS } from '../peers/system.ts'
import { warmMemory } from '../warm-memory.ts'
import { NO_CONDITIONS, type Case, type Measurement, type Workload } from '../workload.ts'
import { suiteOf, type Arena } from './arena.ts'
import { BULK, findEntrants } from './entrants.ts'
import { failOverCases } from './fail-over.ts'
import { SUITE_WORKLOADS, SYSTEM } from './names.ts'
import { processCases } from './process-cases.ts'
import { nameOf, TopicCases, type Plan } from './topic-cases.ts'
import type { Write } from './topic-cluster.ts'

const systems = [SYSTEM.disk, SYSTEM.kafka, SYSTEM.baselineDisk]
const PACED: Partial<Write> = { ratePerSecond: 2000 }

const partitionsOf = (count: number): string => (count === 1 ? '1 partition' : `${count} partitions`)

function write(what: string, partitions: number, load: Partial<Write> = {}): Plan {
  return { what: `${what}, ${partitionsOf(partitions)}`, systems, partitions, write: { ...BULK, ...load } }
}

function read(partitions: number): Plan {
  const what = `read 1 KiB, ${partitionsOf(partitions)}`
  return { what, section: what, systems, partitions, reads: true }
}

export const kafkaSuite: Workload = {
  name: SUITE_WORKLOADS.kafka,
  summary: 'with fsync beside Kafka without: three clients, one process against two, and failover',
  flags: ['--baseline', '--entrants', '--client', '--seconds', '--warm-up'],
  ...suiteOf(async (arena) => {
    const { builds, all } = await findEntrants(arena)
    const cases = new TopicCases(arena, all)
    const others = CLIENTS.filter((client) => client !== arena.context.client)
    const [bulk, paced] = [write('produce 1 KiB', 1), write('ack at 2,000/s', 1, PACED)]
    const path = join(arena.context.directory, 'disk-alone')
    return [
      ...cases.of(bulk),
      diskCase(arena, bulk, () => measureSharedDisk(path, REPLICAS, arena.context.isToy)),
      ...others.flatMap((client) => cases.of({ ...bulk, client })),
      ...[arena.context.client, ...others].flatMap((client) => cases.of({ ...read(1), client })),
      ...cases.of(read(128)),
      ...cases.of(paced),
      diskCase(arena, paced, () => measureSyncs(path, arena.context.isToy)),
      ...processCases(arena, builds),
      // Last, because a broker that is killed comes back cold.
      ...builds
        .filter(({ settings }) => settings.durability === 'disk')
        .flatMap((build) => failOverCases(arena, build)),
    ]
  }),
}

/** Plain writes and fdatasync on the same volume, in turn with the systems of `plan`. */
function diskCase(arena: Arena, plan: Plan, run: () => Promise<Measurement>): Case {
  const conditions = { ...NO_CONDITIONS, durability: 'disk' as const }
  return arena.caseOf({
    system: SYSTEM.diskAlone,
    what: nameOf(arena, plan),
    conditions,
    open: async () => null,
    run: async () => {
      if (!arena.context.isToy) await warmMemory(arena.context.directory, plan.write!)
      return run()
    },
  })
}
