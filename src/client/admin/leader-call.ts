/** Sends an idempotent request to one partition's leader, and retries it across leader changes. */
import type { AdminRequests } from './admin-requests.ts'
import type { AdminOptions } from './admin-types.ts'
import type { ClientError } from '../client-error.ts'
import type { BrokerLink } from '../cluster/broker-link.ts'
import { callLeaders, orThrow } from '../cluster/leader-calls.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'

/**
 * Sends a request to a partition's leader.
 * @param send - Sends the request. It is called again after a retriable error, until the timeout.
 */
export async function callLeader<T>(
  requests: AdminRequests,
  location: TopicPartition,
  attempted: string,
  options: AdminOptions,
  send: (link: BrokerLink, timeoutMs: number) => Promise<T>,
): Promise<T> {
  const { cluster } = requests
  const deadlineMs = cluster.ports.clock.monotonicMs() + requests.timeoutMs(options)
  await requests.discover([location], options)
  const [result] = await callLeaders(cluster, [location], {
    attempted: () => attempted,
    deadlineMs,
    signal: options.signal,
    send: async (link) => [await send(link, cluster.config.requestTimeoutMs)],
  })
  return orThrow(result as T | ClientError)
}
