/** Makes a worker of `client.queue()` store outcomes, as a worker of `client.jobs` does. */
import type { Cluster } from '../cluster/cluster.ts'
import type { QueueHandler, RunConfig } from '../queue/queue-options.ts'
import { OutcomeSender } from './outcome-sender.ts'
import { QueueFollower } from './queue-follower.ts'

export async function withOutcomes<K, V>(
  cluster: Cluster,
  groupId: string,
  handler: QueueHandler<K, V>,
  run: (parts: Pick<RunConfig<K, V>, 'handler' | 'onSettings'>) => Promise<void>,
): Promise<void> {
  const layout = { groupId, topic: groupId, priorities: [], hasOutcomes: false }
  const follower = new QueueFollower(cluster, layout, () => undefined)
  const sender = new OutcomeSender(cluster, follower)
  const plain: QueueHandler<K, V> = (record, context) =>
    handler(record, {
      get signal() {
        return context.signal
      },
    })
  const storing = sender.wrap(plain)
  try {
    await run({
      handler: (record, context) => (follower.hasOutcomes ? storing : plain)(record, context),
      // The worker reads only the topics that it was given, so it follows no priorities.
      onSettings: ({ outcomes = false }) => follower.follow({ outcomes }),
    })
  } finally {
    follower.close()
    await sender.close()
  }
}
