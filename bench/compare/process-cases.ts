/**
 * One broker process against two (`start --processes`) on a load that only the broker limits: small requests that are encoded
 * once, to two partitions with one replica, each on its own connection.
 */
import { join } from 'node:path'
import { BrokerChild } from '../../src/env/node/launch/broker-child.ts'
import { loopbackFlags } from '../../src/env/node/launch/local-cluster.ts'
import type { StartedBroker } from '../../src/env/node/launch/started-broker.ts'
import { Client } from '../../src/index.ts'
import { launchOptionsOf, stopChild } from '../broker-process.ts'
import { awaitOffsetRanges } from '../core/offset-ranges.ts'
import type { Outcome } from '../load/generator.ts'
import type { FloodWork } from '../load/flood-load.ts'
import { startLoad } from '../load/start-load.ts'
import { createTopic } from '../load/topics.ts'
import { ProcessGroup } from '../process-group.ts'
import { NO_CONDITIONS, type Case, type Durability, type Measurement } from '../workload.ts'
import { once, type Arena } from './arena.ts'
import type { MillraceEntrant } from './entrants.ts'
import { measureOutcome } from './topic-cluster.ts'

const PARTITIONS = 2
const RECORD_BYTES = 100
/** Of each connection. */
const IN_FLIGHT_MAX = 512
/** This load runs one path, which compiles within seconds. */
const WARM_UP_MS_MAX = 3000
const NEVER = new AbortController().signal

type Measure = (durationMs: number) => Promise<Measurement>

class Machine extends ProcessGroup {
  readonly places: readonly StartedBroker[]

  constructor(place: StartedBroker) {
    super()
    this.places = place.brokers ?? [place]
  }

  get pids(): readonly number[] {
    return this.places.map(({ pid }) => pid)
  }
}

/** The baseline runs one process only, because it may not have the flag. */
export function processCases(arena: Arena, builds: readonly MillraceEntrant[]): Case[] {
  return builds.flatMap(({ name, main, settings: { durability } }) =>
    (main === undefined ? [2, 1] : [1]).map((count) =>
      arena.caseOf<Measure>({
        system: `${name}, ${count === 1 ? '1 process' : `${count} processes`}`,
        what: `broker-bound requests, ${durability}`,
        conditions: {
          ...{ ...NO_CONDITIONS, durability, acks: 'all', recordBytes: RECORD_BYTES, replicas: 1 },
          ...{ inFlightMax: PARTITIONS * IN_FLIGHT_MAX, partitions: PARTITIONS, transport: 'TCP' },
        },
        open: once(() => openMachine(arena, `${name} ${count}`, main, count, durability)),
        run: (measure) => measure(arena.durationMs),
      }),
    ),
  )
}

async function openMachine(
  arena: Arena,
  name: string,
  main: string | undefined,
  count: number,
  durability: Durability,
): Promise<Measure> {
  const { context } = arena
  const child = new BrokerChild({
    ...launchOptionsOf(context, { directory: join(context.directory, name), main }),
    flags: [...loopbackFlags(0), ...(count > 1 ? ['--processes', String(count)] : [])],
  })
  context.onClose(() => stopChild(child))
  arena.atSectionEnd(() => stopChild(child))
  const machine = new Machine(await child.ready)
  const leaders = Array.from({ length: PARTITIONS }, (_, partition) => machine.places[partition % count]!)
  const addresses = leaders.map(({ listeners: [listener] }) => `${listener!.host}:${listener!.port}`)
  const topic = 'flood'
  const client = new Client({ bootstrap: addresses })
  try {
    await createTopic(client, {
      topic,
      partitions: PARTITIONS,
      durability,
      assignments: leaders.map(({ nodeId }) => [nodeId]),
    })
    await awaitOffsetRanges(client, topic, PARTITIONS, NEVER)
  } finally {
    await client.close()
  }
  const load = await startLoad(context, 'flood-load', addresses)
  const measure = async (durationMs: number): Promise<Measurement> => {
    const work: FloodWork = { topic, recordBytes: RECORD_BYTES, inFlightMax: IN_FLIGHT_MAX, durationMs }
    return (await measureOutcome(machine, () => load.call('run', work) as Promise<Outcome>, work)).measurement
  }
  if (context.warmUpMs > 0) await measure(Math.min(context.warmUpMs, WARM_UP_MS_MAX))
  return measure
}
