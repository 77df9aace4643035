/** The targets of the `transactions` workload. */
import { atLeastShare, atMostTimes, below, type Reader, type TargetResult } from './target.ts'

export function findTransactionTargets(get: Reader): TargetResult[] {
  const throughput = (name: string): number | null => get('transactions', name, 'throughput', 'MB/s')
  const p50 = (system: string): number | null => get('transactions', `commit, ${system}`, 'p50', 'µs')
  const peak = get('transactions', '100000 transactional IDs', 'largest RSS peak', 'MB')
  return [
    atLeastShare(
      'committing every 100 ms',
      'idempotent throughput',
      0.9,
      'MB/s',
      throughput('produce, commit every 100 ms'),
      throughput('produce, idempotent'),
    ),
    atMostTimes('transaction commit p50', "Kafka's", 1, 'µs', p50('Millrace'), p50('Apache Kafka')),
    atLeastShare(
      'read_committed',
      'read_uncommitted throughput',
      0.95,
      'MB/s',
      throughput('consume, read_committed'),
      throughput('consume, read_uncommitted'),
    ),
    below('broker RSS peak with 100,000 transactional IDs', 512, 'MB', peak),
  ]
}
