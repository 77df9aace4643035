/** How long it takes to restart every broker in turn, each time until all replicas are in sync again. */
import { Client } from '../../src/index.ts'
import { CLUSTER_SIZE } from '../cluster-process.ts'
import type { ClusterProcess } from '../cluster-process.ts'
import { awaitInSync, createTopic, deleteTopic } from '../load/topics.ts'
import type { TopicSpec } from '../load/topics.ts'
import type { Measurement, WorkloadContext } from '../workload.ts'

const PARTITIONS = 128
const TOY_PARTITIONS = 4

let topicCount = 0

export async function measureRollingRestart(
  { isToy }: WorkloadContext,
  cluster: ClusterProcess,
): Promise<Measurement> {
  const topic = `rolling-restart-${topicCount++}`
  const partitions = isToy ? TOY_PARTITIONS : PARTITIONS
  const spec: TopicSpec = { topic, partitions, durability: 'disk', replicas: CLUSTER_SIZE }
  const client = new Client({ bootstrap: cluster.bootstrap })
  try {
    await createTopic(client, spec)
    const producer = client.producer()
    const records = Array.from({ length: partitions }, (_, partition) => ({ topic, partition, value: 'x' }))
    await producer.sendAll(records)
    const startMs = performance.now()
    for (let nodeId = 1; nodeId <= CLUSTER_SIZE; nodeId++) {
      await cluster.get(nodeId).stop()
      await producer.sendAll(records)
      await cluster.restart(nodeId)
      await awaitInSync(client, spec)
    }
    const value = performance.now() - startMs
    await deleteTopic(client, topic)
    return {
      metrics: [{ name: 'rolling restart', unit: 'ms', value, better: 'lower' }],
      work: `${CLUSTER_SIZE} restarts, with a write to each of ${partitions} partitions during each`,
    }
  } finally {
    await client.close()
  }
}
