/** Collects partition sizes and free disk space from a broker, for the balancer. Control plane. */
import type { DiskUsage } from '../../controller/balancer/cluster-plan.ts'
import { roomOf } from '../../placement/disk-room.ts'
import type { DescribeLogDirsResponseInput } from '../../protocol/messages/describe-log-dirs.ts'
import { ChannelError } from '../../rpc/client-channel.ts'
import type { Peers } from '../../rpc/peers.ts'
import { handleDescribeLogDirs } from '../handlers/cluster/describe-log-dirs.ts'
import type { BrokerServices } from '../services.ts'

const TIMEOUT_MS = 5000

/** Resolves with null if the broker does not respond in time, or its disk has failed. */
export async function measureDisk(
  services: BrokerServices,
  peers: Peers | null,
  brokerId: number,
): Promise<DiskUsage | null> {
  const request = { topics: null, brokerId }
  const asked: Promise<DescribeLogDirsResponseInput> =
    brokerId === services.config.nodeId || peers === null
      ? handleDescribeLogDirs(services, request)
      : peers.channel(brokerId, 'offsets').call('DescribeLogDirs', request, { timeoutMs: TIMEOUT_MS })
  let cancel = (): void => undefined
  const timeout = new Promise<null>(
    (resolve) => (cancel = services.clock.after(TIMEOUT_MS, () => resolve(null))),
  )
  try {
    const directory = (await Promise.race([asked, timeout]))?.results[0]
    if (directory?.errorCode !== 0) return null
    const { totalBytes = null, usableBytes = null, spaceState = 'ok', topics } = directory
    const sizes = topics.map(
      ({ name, partitions }) =>
        [name, new Map(partitions.map((one) => [one.partitionIndex, one.partitionSize]))] as const,
    )
    return { roomBytes: roomOf({ totalBytes, usableBytes, spaceState }), sizes: new Map(sizes) }
  } catch (error) {
    if (error instanceof ChannelError) return null
    throw error
  } finally {
    cancel()
  }
}
