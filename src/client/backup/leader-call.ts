/** Repeats a harmless request at the leader of one partition, through leader changes. */
import { backoffMs } from '../../base/backoff.ts'
import type { AdminRequests } from '../admin/admin-requests.ts'
import type { AdminOptions } from '../admin/admin-types.ts'
import { abortable, pause } from '../backoff.ts'
import { ClientError } from '../client-error.ts'
import type { BrokerLink } from '../cluster/broker-link.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'

/** @param send - Is called again after a retriable error, until the timeout. */
export async function callLeader<T>(
  requests: AdminRequests,
  { topic, partition }: TopicPartition,
  attempted: string,
  options: AdminOptions,
  send: (link: BrokerLink, timeoutMs: number) => Promise<T>,
): Promise<T> {
  const { cluster } = requests
  const { clock, random } = cluster.ports
  const deadlineMs = clock.monotonicMs() + requests.timeoutMs(options)
  for (let attempt = 1; ; attempt++) {
    await requests.discover([{ topic, partition }], options)
    const link = cluster.findLeaderLink(topic, partition, 'requests')
    try {
      if (link !== null) return await send(link, cluster.config.requestTimeoutMs)
      throw (
        cluster.findDenial(topic) ??
        new ClientError('LEADER_NOT_AVAILABLE', `${attempted}: it has no leader`, { retriable: true })
      )
    } catch (error) {
      if (!(error instanceof ClientError && error.retriable) || clock.monotonicMs() >= deadlineMs) throw error
    }
    await pause(clock, backoffMs(cluster.config.backoff, attempt, random), attempted, options.signal)
    // A failure shows in the next attempt.
    await abortable(cluster.refresh(link), attempted, options.signal).catch(() => undefined)
  }
}
