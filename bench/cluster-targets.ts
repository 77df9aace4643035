/**
 * Targets of the cluster workloads, with three replicas and acks all. Those beside Kafka are in `versus/versus-targets.ts`. Where bare
 * replication is the measure, it is that of the same workload, run in the same rounds.
 */
import { SKELETON_BATCH_BYTES, skeletonName } from './limits/skeleton-names.ts'
import { atLeastShare, atMost, atMostTimes, below, type Reader, type TargetResult } from './target.ts'

/** Of the throughput with `os` that `disk` is to have. */
const DISK_SHARE = 0.85
/** Of bare replication. */
const SKELETON_SHARE = 0.5
/** Of reading assigned partitions. */
const GROUP_SHARE = 0.9

/** All targets, in the order in which they are stated. */
export function findClusterTargets(get: Reader): TargetResult[] {
  return [...produceTargets(get), ...failOverTargets(get), ...groupTargets(get)]
}

function produceTargets(get: Reader): TargetResult[] {
  const produced = (name: string) => get('cluster-produce', name, 'throughput', 'MB/s')
  return [
    ...['100 B', '1 KiB'].map((size) =>
      atLeastShare(
        `cluster produce ${size}, disk`,
        'that with os',
        DISK_SHARE,
        'MB/s',
        produced(`${size}, disk`),
        produced(`${size}, os`),
      ),
    ),
    ...(['os', 'disk'] as const).flatMap((durability) => {
      const ceiling = findCeiling(get, durability)
      return ['100 B', '1 KiB'].map((size) =>
        atLeastShare(
          `cluster produce ${size}, ${durability}`,
          'bare replication, the better of its batch sizes',
          SKELETON_SHARE,
          'MB/s',
          produced(`${size}, ${durability}`),
          ceiling,
        ),
      )
    }),
  ]
}

/** The better of its batch sizes, if all were measured. */
function findCeiling(get: Reader, durability: 'os' | 'disk'): number | null {
  const ceilings = SKELETON_BATCH_BYTES.map((bytes) =>
    get('cluster-produce', skeletonName(bytes, durability), 'throughput', 'MB/s'),
  )
  return ceilings.includes(null) ? null : Math.max(...ceilings.map((value) => value!))
}

function failOverTargets(get: Reader): TargetResult[] {
  const shares = [
    ['leader killed', 'a leader', 0.1],
    ['leader and controller killed', 'a leader that is the controller', 0.2],
  ] as const
  return shares.map(([name, victim, share]) => {
    const [pause, timeout] = ['without acks', 'session timeout'].map((metric) =>
      get('fail-over', name, metric, 'ms'),
    )
    return atMostTimes(
      `pause after kill -9 of ${victim}`,
      'the session timeout',
      share,
      'ms',
      pause!,
      timeout!,
    )
  })
}

function groupTargets(get: Reader): TargetResult[] {
  const commitUs = get('groups', '10 groups', 'p99', 'µs')
  const cores = get('groups', '1000 groups', 'busiest broker', 'cores')
  const read = (name: string) => get('cluster-consume', name, 'throughput', 'MB/s')
  return [
    ...['1 KiB', '100 B'].map((size) =>
      atLeastShare(`a group of one reads ${size}`, 'assigned partitions', GROUP_SHARE, 'MB/s', read(`by a group of one, ${size}`), read(size)),
    ),
    atMost('10 members join, 30 partitions: all assigned', 1000, 'ms', get('groups', '10 members join', 'all assigned', 'ms')),
    atMost('a member killed, session time-out 6 s: replaced', 7000, 'ms', get('groups', 'a member killed', 'replaced', 'ms')),
    below('1 000 groups that commit every second: CPU of a broker', 30, '% of a core', cores === null ? null : 100 * cores),
    below('10 groups, 100 commits a second, disk: p99', 10, 'ms', commitUs === null ? null : commitUs / 1e3),
  ] // prettier-ignore
}
