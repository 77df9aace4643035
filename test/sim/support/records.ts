/** Writing and reading numbered records in scenario tests. */
import { readAll } from './cluster-clients.ts'
import type { SimCluster } from './sim-cluster.ts'

export function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index}`)
}

/** Sends records to partition 0, each after the last is acknowledged. */
export async function sendEach(cluster: SimCluster, topic: string, ids: readonly string[]): Promise<void> {
  const client = cluster.client('sender')
  const producer = client.producer()
  for (const id of ids) await cluster.run(producer.send({ topic, partition: 0, value: `${id}|` }))
  await cluster.run(client.close())
}

export async function readIds(cluster: SimCluster, topic: string): Promise<string[]> {
  const [log] = await cluster.run(readAll(cluster, [{ topic, partition: 0 }]))
  return log!.records.map(({ id }) => id)
}
