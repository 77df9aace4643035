/** Collects partition sizes and free disk space from a broker, for the balancer. Control plane. */
import { within } from '../../base/wait.ts'
import type { DiskUsage } from '../../controller/balancer/cluster-plan.ts'
import { roomOf } from '../../placement/disk-room.ts'
import { errorCode } from '../../protocol/errors.ts'
import { handleDescribeLogDirs } from '../handlers/cluster/describe-log-dirs.ts'
import type { Calls } from './calls.ts'
import type { PeerCall } from './peer-call.ts'

const TIMEOUT_MS = 5000

export const DESCRIBE_LOG_DIRS: PeerCall<'DescribeLogDirs'> = {
  api: 'DescribeLogDirs',
  connection: 'offsets',
  timeoutMs: TIMEOUT_MS,
  // Respond with a timeout if the disk hangs, so that the reachability probes on the same connection are not delayed.
  handle: async (services, request) =>
    (await within(services.clock, TIMEOUT_MS, handleDescribeLogDirs(services, request))) ?? {
      errorCode: errorCode('REQUEST_TIMED_OUT'),
      results: [],
    },
}

/** Resolves with null if the broker does not respond in time, or its disk has failed. */
export async function measureDisk(calls: Calls, brokerId: number): Promise<DiskUsage | null> {
  const outcome = await calls.toNode(brokerId, DESCRIBE_LOG_DIRS, { topics: null, brokerId })
  const directory = typeof outcome === 'string' ? undefined : outcome.results[0]
  if (directory?.errorCode !== 0) return null
  const sizes = directory.topics.map(
    ({ name, partitions }) =>
      [name, new Map(partitions.map((one) => [one.partitionIndex, one.partitionSize]))] as const,
  )
  return { roomBytes: roomOf(directory), sizes: new Map(sizes) }
}
