/** The size of a tiered topic in the bucket, and what still waits for its upload. */
import type { ReactNode } from 'react'
import { maxOf } from '../../base/arrays.ts'
import type { LogDirDescription } from '../../browser.ts'
import { useLogDirs } from '../cluster/queries.ts'
import { formatBytes, formatDuration, sumOf } from '../ui/format.ts'
import { Stat } from '../ui/text.tsx'

type Remote = NonNullable<LogDirDescription['partitions'][number]['remote']>

/** One entry for each partition whose leader responds. Empty unless the topic is tiered. */
export function useRemote(topic: string): Remote[] {
  const replicas = useLogDirs()?.logDirs.flatMap(({ partitions }) => partitions) ?? []
  // Remove duplicates, because two brokers can report a partition while its leader changes.
  const reported = replicas.flatMap((one) =>
    one.topic === topic && one.remote !== undefined ? [[one.partition, one.remote] as const] : [],
  )
  return [...new Map(reported).values()]
}

export function RemoteStats({
  remote,
  partitionCount,
}: {
  readonly remote: readonly Remote[]
  readonly partitionCount: number
}): ReactNode {
  if (remote.length === 0) return null
  const lagBytes = sumOf(remote.map(({ uploadLagBytes }) => uploadLagBytes))
  const lagMs = maxOf(remote.map(({ uploadLagMs }) => uploadLagMs))
  return (
    <>
      <Stat
        label="Remote size"
        detail={
          remote.length < partitionCount ? `${remote.length} of ${partitionCount} partitions` : undefined
        }
      >
        {formatBytes(sumOf(remote.map(({ sizeBytes }) => sizeBytes)))}
      </Stat>
      <Stat
        label="Upload lag"
        detail={lagBytes === 0 ? 'All uploaded' : `Waiting for ${formatDuration(lagMs)}`}
      >
        {formatBytes(lagBytes)}
      </Stat>
    </>
  )
}
