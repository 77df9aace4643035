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
  const keyed = (what: string, metric = 'operations', unit = '1/s'): number | null =>
    get('keys', `${what}, 48 clients`, metric, unit)
  const conditional = 'append with a key condition'
  return [
    ...ratios,
    atLeastShare(conditional, 'plain append', 0.8, '1/s', keyed(conditional), keyed('append to 1,000 keys')),
    below('false key conflicts', 1, '%', keyed(conditional, 'false conflicts', '%')),
    below('broker RSS peak with 10,000 leases and 1,000 watchers', 512, 'MB', peak),
  ]
}
