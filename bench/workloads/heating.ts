/**
 * Warms up a cluster before anything counts: every broker leads and follows, on topics that come and go.
 *
 * An engine that compiles as it runs takes thousands of calls until it has, and drops what it compiled when a broker that has only
 * ever followed first leads. A case that measures two seconds of that measures the compiler: cold brokers write a third less, and a
 * process that runs for months is warm. What loads them is warmed up by the round that does not count.
 */
import { CLUSTER_SIZE, ClusterProcess } from '../cluster-process.ts'
import { UNBATCHED, type ProducerSpec } from '../load/client-load.ts'
import { startLoad } from '../load/start-load.ts'
import type { WorkloadContext } from '../workload.ts'

const TOPICS = 6
/** Small requests: what compiles code is how often it is called, not how many bytes it moves. */
const WORK = { records: 40_000, inFlightMax: 256 }

/** Starts three brokers and, unless sizes are toys, warms them up: some eight seconds. */
export async function startHeatedCluster(
  context: WorkloadContext,
  directory: string,
): Promise<ClusterProcess> {
  const cluster = await ClusterProcess.start(context, { directory })
  if (context.isToy) return cluster
  const load = await startLoad(context, 'client-load', cluster.url)
  for (let index = 0; index < TOPICS; index++) {
    // As many partitions as brokers: each leads one of them.
    const spec = { topic: `heating-${index}`, partitions: CLUSTER_SIZE, durability: 'os' as const, replicas: CLUSTER_SIZE } // prettier-ignore
    const producer = { ...UNBATCHED, idempotent: false, inFlightMax: WORK.inFlightMax }
    await load.call('prepare', { ...spec, recordBytes: 100, producer } satisfies ProducerSpec)
    await load.call('run', WORK)
    await load.call('remove')
  }
  await load.stop()
  return cluster
}
