/** Stores a worker's `from` option in its group's settings, from which brokers take a new partition's start offset. */
import { alterConfigs } from '../admin/admin-configs.ts'
import { AdminRequests } from '../admin/admin-requests.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { groupConfigsOf } from '../queue-settings.ts'
import type { QueueConfig } from './queue-options.ts'

/** Does nothing if the worker has no `from`. @throws {ClientError} As `alterConfigs`. */
export async function storeStart(
  cluster: Cluster,
  { group, from }: Pick<QueueConfig<never, never>, 'group' | 'from'>,
  signal: AbortSignal,
): Promise<void> {
  if (from === null) return
  const change = { type: 'group', name: group, set: groupConfigsOf({ from }) } as const
  await alterConfigs(new AdminRequests(cluster), [change], { signal })
}
