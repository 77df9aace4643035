/**
 * Every method of the queue handle and of `Admin`, through the library and through the command, at a usual size and at ten times
 * that, on one broker and on three. The cases of a row are neighbours in the report, which shows what grows faster than its job.
 */
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { BrokerProcess } from '../broker-process.ts'
import { CLUSTER_SIZE, ClusterProcess } from '../cluster-process.ts'
import type { CallCost, CallWork } from '../load/call-load.ts'
import { SCENES } from '../load/call-scenes.ts'
import { startLoad } from '../load/start-load.ts'
import type { Worker } from '../worker.ts'
import { NO_CONDITIONS, type Case, type Metric, type Workload, type WorkloadContext } from '../workload.ts'

const FACTORS = [1, 10]
const TOY_FACTOR = 0.1
/** ACLs are stored and checked, and none is needed. */
const SETTINGS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'cluster.secret': randomUUID(),
  'super.users': 'User:ANONYMOUS',
}

export const calls: Workload = {
  name: 'calls',
  summary: 'the cost of each call of the queue handle, of Admin and of the command, at two sizes',
  flags: [],
  warmsItself: true,
  rounds: { full: 1, toy: 1 },
  open: async (context) => {
    const cases: Case[] = []
    for (const brokerCount of context.isToy ? [1] : [1, CLUSTER_SIZE]) {
      // A cluster starts with its first case, so that `--only` can leave it out.
      let load: Promise<Worker> | undefined
      const brokers = brokerCount === 1 ? '1 broker' : `${brokerCount} brokers`
      for (const [scene, { size: usual, rows }] of Object.entries(SCENES))
        for (const [row, { call, command }] of Object.entries(rows))
          for (const way of ['library', 'command'] as const)
            for (const factor of context.isToy ? [TOY_FACTOR] : FACTORS) {
              if ((way === 'library' ? call : command) === undefined) continue
              const work: CallWork = { scene, row, way, size: Math.ceil(usual * factor) }
              const section = `${work.size} ${scene}, ${brokers}`
              cases.push({
                name: `${row}, ${section}, ${way}`,
                section,
                conditions: { ...NO_CONDITIONS, durability: 'disk', replicas: brokerCount, transport: 'TCP' },
                run: async () => {
                  const worker = await (load ??= start(context, brokerCount))
                  return {
                    work: section,
                    metrics: metricsOf((await worker.call('measure', work)) as CallCost),
                  }
                },
              })
            }
    }
    return cases
  },
}

async function start(context: WorkloadContext, brokerCount: number): Promise<Worker> {
  const options = { directory: join(context.directory, `brokers-${brokerCount}`), settings: SETTINGS }
  const brokers =
    brokerCount === 1
      ? [await BrokerProcess.start(context, options)]
      : (await ClusterProcess.start(context, options)).brokers
  return startLoad(context, 'call-load', {
    bootstrap: brokers.map(({ bootstrap }) => bootstrap).join(','),
    pids: brokers.map(({ pid }) => pid),
  })
}

function metricsOf({ cpuMs, elapsedMs, readBytes, requestCount }: CallCost): Metric[] {
  const metrics = [
    { name: 'CPU', unit: 'ms', value: cpuMs },
    { name: 'elapsed', unit: 'ms', value: elapsedMs },
    { name: 'read', unit: 'kB', value: readBytes / 1000 },
    { name: 'requests', unit: 'requests', value: requestCount },
  ]
  return metrics.map((metric) => ({ ...metric, better: 'lower' }))
}
