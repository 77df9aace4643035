/** The targets of the `keys` workload. */
import { atLeastShare, below, type Reader, type TargetResult } from './target.ts'

export function findKeyTargets(get: Reader): TargetResult[] {
  const ratios = ['1 client', '100 clients'].flatMap((clients) => {
    const rate = (what: string, system = 'Millrace'): number | null =>
      get('keys', `${what}, ${clients}, ${system}`, 'operations', '1/s')
    return [
      ...['compare-and-set', 'lock handover'].map((what) =>
        atLeastShare(`${what}, ${clients}`, "etcd's", 1, '1/s', rate(what), rate(what, 'etcd')),
      ),
      atLeastShare(
        `conditional append, ${clients}`,
        'plain append',
        0.9,
        '1/s',
        rate('conditional append'),
        rate('plain append'),
      ),
    ]
  })
  const peak = get('keys', '10000 leases', 'largest RSS peak', 'MB')
  return [...ratios, below('broker RSS peak with 10,000 leases and 1,000 watchers', 512, 'MB', peak)]
}
