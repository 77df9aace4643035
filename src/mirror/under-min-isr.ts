/** For a dry run: the target's partitions at which the real run would fail, because too few replicas are in sync. */
import type { TopicPartition } from '../client/cluster/topic-info.ts'
import type { MirrorFinding } from '../health/mirror-status.ts'
import { finding } from './findings.ts'
import { nameOf, type Sides } from './side.ts'

export async function findUnderMinIsr(
  { target, signal }: Omit<Sides, 'source'>,
  partitions: readonly TopicPartition[],
): Promise<MirrorFinding[]> {
  await target.requests.discover(partitions, { signal })
  await target.requests.refresh({ signal })
  const degraded = partitions.flatMap((each) => {
    const info = target.cluster.findPartition(each.topic, each.partition)
    return info !== null && info.isr.length < info.replicas.length ? { ...each, count: info.isr.length } : []
  })
  if (degraded.length === 0) return []
  const resources = Array.from(new Set(degraded.map(({ topic }) => topic)), (name) => ({
    type: 'topic' as const,
    name,
  }))
  const described = await target.admin.describeConfigs(resources, { signal, keys: ['min.insync.replicas'] })
  const minimums = new Map(described.map(({ name, configs }) => [name, Number(configs[0]?.value)]))
  return degraded
    .filter(({ topic, count }) => count < minimums.get(topic)!)
    .map((each) => ({
      ...finding(
        'target-unavailable',
        nameOf(each),
        `Cannot find the end of ${nameOf(each)}: too few replicas are in sync`,
      ),
      remedy: 'Start its replicas, lower its min.insync.replicas or leave it out with --exclude',
    }))
}
