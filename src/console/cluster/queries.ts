/** Polls the cluster's state. The queries are separate, so that one that waits for a dead broker delays no other. */
import { useQuery, type UseQueryResult } from '@tanstack/react-query'
import type { LogDirDescription, QuorumDescription, TopicDescription } from '../../browser.ts'
import { isDenied } from '../errors.ts'
import { DENIED_POLL_MS, READ, useSession } from '../session/session.ts'
import { sumOf } from '../ui/format.ts'
import { nextUsage, type Usage } from './usage.ts'
import { useCluster } from '../session/use-cluster.ts'
import { useMemo } from 'react'
import { describeDisks, type DiskFacts } from '../../health/disk-findings.ts'

export interface Disk {
  readonly totalBytes: number | null
  readonly usableBytes: number | null
  readonly logBytes: number | null
  readonly build?: LogDirDescription['build']
  readonly spaceState?: LogDirDescription['spaceState']
}

const DISK_POLL_MS = 10_000

export function useTopics(): UseQueryResult<TopicDescription[]> {
  const { admin } = useSession()
  return useQuery({ queryKey: ['topics'], queryFn: () => admin.describeTopics(null, READ) })
}

export function useQuorum(): UseQueryResult<QuorumDescription> {
  const { controllerProbe } = useSession()
  return useQuery({
    queryKey: ['quorum'],
    queryFn: () => controllerProbe.admin().describeQuorum(READ),
    staleTime: 1000,
    retryOnMount: false,
  })
}

/** Only a controller notices that a broker is down. Without one, the others keep reporting what they last knew. */
export function useController(): 'active' | 'lost' | 'unknown' {
  const cluster = useCluster().data
  const { isSuccess, error, errorUpdatedAt, dataUpdatedAt } = useQuorum()
  const isHidden = useIsClusterHiddenQuery().data
  // A query without data clears its error during each new attempt, but not the error's time.
  const hasFailed = errorUpdatedAt > dataUpdatedAt && isHidden === false && !isDenied(error)
  if (cluster?.controllerId === null || hasFailed) return 'lost'
  return isSuccess ? 'active' : 'unknown'
}

/** The disk usage of each broker, by broker ID. */
export function useDisks(): ReadonlyMap<number, Disk> | undefined {
  const logDirs = useLogDirs()?.logDirs
  return useMemo(() => logDirs && new Map(logDirs.map((one) => [one.brokerId, diskOf(one)])), [logDirs])
}

/** The brokers' log directories. Brokers that do not respond or that deny the request are omitted. */
export function useLogDirs(): DiskFacts | undefined {
  return useLogDirsQuery().data
}

export function useLogDirsQuery(): UseQueryResult<DiskFacts> {
  const { admin } = useSession()
  const ids =
    useCluster()
      .data?.brokers.filter(({ isFenced }) => !isFenced)
      .map(({ id }) => id) ?? []
  return useQuery({
    queryKey: ['disks', ids],
    enabled: !useIsClusterHidden(),
    refetchInterval: DISK_POLL_MS,
    queryFn: () => describeDisks(admin, ids, READ),
  })
}

/** @param scope - A cache key for this set of topics. Rates are computed between successive samples with the same scope. */
export function useUsage(
  scope: string,
  topics: readonly TopicDescription[] | undefined,
): UseQueryResult<Usage> {
  const { admin, queries } = useSession()
  const isHidden = useIsClusterHidden()
  const queryKey = ['usage', scope]
  return useQuery({
    queryKey,
    enabled: topics !== undefined,
    structuralSharing: false,
    queryFn: async () => {
      const led = topics!.flatMap(({ name, partitions }) =>
        partitions
          .filter(({ leader }) => leader !== null)
          .map(({ partition }) => ({ topic: name, partition })),
      )
      // Read the leaders' offsets before the replicas' lags. A replica that then reports no lag is known to have reached these
      // offsets, even if its broker dies afterwards.
      const ranges = await admin.listOffsetRanges(led, READ)
      const timeMs = Date.now()
      const replicas = isHidden ? [] : await admin.describeReplicas(topics!, READ)
      return nextUsage(queries.getQueryData<Usage>(queryKey), { topics: topics!, ranges, replicas, timeMs })
    },
  })
}

/**
 * Whether the user lacks DESCRIBE on the cluster, which reading log sizes and replica lags requires. It is checked separately,
 * because those reads report a denial only as unknown values.
 */
export function useIsClusterHidden(): boolean {
  return useIsClusterHiddenQuery().data === true
}

function useIsClusterHiddenQuery(): UseQueryResult<boolean> {
  const { controllerProbe } = useSession()
  return useQuery({
    queryKey: ['is-cluster-hidden'],
    queryFn: () =>
      controllerProbe
        .admin()
        .describeQuorum(READ)
        .then(() => false, isDenied),
    staleTime: DENIED_POLL_MS,
    refetchInterval: DENIED_POLL_MS,
  })
}

function diskOf({ totalBytes, usableBytes, partitions, spaceState, build }: LogDirDescription): Disk {
  return {
    totalBytes,
    usableBytes,
    spaceState,
    build,
    logBytes: sumOf(partitions.map(({ sizeBytes }) => sizeBytes)) ?? 0,
  }
}
