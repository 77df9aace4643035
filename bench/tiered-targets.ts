/** The targets of the `tiered` workload. */
import { atLeastShare, atMost, atMostTimes, type Reader, type TargetResult } from './target.ts'

export function findTieredTargets(get: Reader): TargetResult[] {
  const rate = (name: string): number | null => get('tiered', name, 'throughput', 'MB/s')
  const memory = (count: number): number | null => get('tiered', `${count} remote`, 'broker RSS', 'MB')
  const [uploading, plain] = [rate('produce with uploads'), rate('produce without uploads')]
  return [
    atLeastShare('producing with uploads', 'that without', 0.8, 'MB/s', uploading, plain),
    atLeastShare('a cold read', 'ranged GETs', 0.7, 'MB/s', rate('cold read'), rate('ranged GETs, 4')),
    atMost('data that a replaced broker copies', 20, '%', get('tiered', 'replace', 'copied', '%')),
    atMostTimes(
      'memory with 100,000 remote segments',
      'that with 10,000',
      1.5,
      'MB',
      memory(100_000),
      memory(10_000),
    ),
  ]
}
