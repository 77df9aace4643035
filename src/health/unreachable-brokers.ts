/** The health finding about brokers that are not fenced, but that other brokers or the caller cannot reach. */
import type { BrokerDescription, LogDirDescription, TopicDescription } from '../client.ts'
import type { Finding } from './finding.ts'

/** @param unresponsiveIds - The brokers that did not respond to the caller. */
export function findUnreachableBrokers(
  brokers: readonly BrokerDescription[],
  topics: readonly TopicDescription[],
  logDirs: readonly Pick<LogDirDescription, 'brokerId' | 'unreachableBrokers'>[],
  unresponsiveIds: readonly number[],
): Finding[] {
  return brokers.flatMap(({ id, host, port, isFenced }): Finding[] => {
    const sources = [
      ...logDirs.flatMap(({ brokerId, unreachableBrokers = [] }) =>
        unreachableBrokers.includes(id) ? [`broker ${brokerId}`] : [],
      ),
      ...(unresponsiveIds.includes(id) ? ['this client'] : []),
    ]
    if (isFenced || sources.length === 0) return []
    const led = topics.flatMap(({ name, partitions }) =>
      partitions.flatMap(({ partition, leader }) => (leader === id ? [`${name}-${partition}`] : [])),
    )
    const leads = led.length === 1 ? `; it leads ${led[0]!}` : `; it leads ${led.length} partitions`
    return [
      {
        status: 'degraded',
        name: 'broker-unreachable',
        message: `Cannot reach broker ${id} (${host}:${port}) from ${sources.join(', ')}, although it is not fenced${led.length === 0 ? '' : leads}`,
        advice:
          'Check that it runs, its advertised.listeners, and the firewall. Stopping it moves its leaderships to other brokers',
        partitions: led,
      },
    ]
  })
}
