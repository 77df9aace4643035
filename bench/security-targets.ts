/** The targets of the `security` workload. */
import { atLeastShare, below } from './target.ts'
import type { Reader, TargetResult } from './target.ts'

export function findSecurityTargets(get: Reader): TargetResult[] {
  const compare = (operation: string, metric: string): TargetResult[] => {
    const rate = (name: string): number | null => get('security', name, metric, 'MB/s')
    return [
      atLeastShare(
        `${operation} with SASL and 10,000 ACLs`,
        'an open broker',
        0.95,
        'MB/s',
        rate('SASL'),
        rate('open'),
      ),
      atLeastShare(`${operation} with TLS`, 'Kafka with TLS', 1, 'MB/s', rate('TLS'), rate('Apache Kafka')),
    ]
  }
  return [
    ...compare('produce', 'throughput'),
    ...compare('consume', 'consume throughput'),
    below(
      'RSS peak with 1,000 unauthenticated connections',
      512,
      'MB',
      get('security', 'unauthenticated', 'broker RSS peak', 'MB'),
    ),
  ]
}
