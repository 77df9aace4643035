/** Collects the facts that health.ts judges. */
import { keepPreviousData, useQuery } from '@tanstack/react-query'
import type { ClusterDescription } from '../../browser.ts'
import { deadLetterProblem } from '../queues/dead-letter-problem.ts'
import { isDenied } from '../session/errors.ts'
import { READ, useSession } from '../session/session.ts'
import { findProblems } from './health.ts'
import type { Finding } from './health.ts'
import { isUnderReplicated } from './partitions.ts'
import type { PartitionRow } from './partitions.ts'
import { useDisks, useQuorum } from './queries.ts'

const QUEUE_POLL_MS = 10_000

export function useFindings(cluster: ClusterDescription, partitions: readonly PartitionRow[]): Finding[] {
  const { admin } = useSession()
  const quorum = useQuorum()
  const names = [...new Set(partitions.filter(isUnderReplicated).map(({ topic }) => topic))]
  const minimums = useQuery({
    queryKey: ['min-insync-replicas', names],
    enabled: names.length > 0,
    placeholderData: keepPreviousData,
    queryFn: async () => {
      const resources = names.map((name) => ({ type: 'topic' as const, name }))
      const described = await admin.describeConfigs(resources, { ...READ, keys: ['min.insync.replicas'] })
      return new Map(described.map(({ name, configs }) => [name, Number(configs[0]?.value ?? 1)]))
    },
  })
  const queueProblems = useQuery({
    queryKey: ['queue-problems'],
    refetchInterval: QUEUE_POLL_MS,
    queryFn: async () =>
      (await admin.describeQueues(null, READ)).flatMap((queue) => deadLetterProblem(queue) ?? []),
  })
  const findings = findProblems({
    cluster,
    partitions,
    quorum: quorum.isError && !isDenied(quorum.error) ? null : quorum.data,
    disks: useDisks(),
    minInsyncReplicas: minimums.data,
  })
  return [
    ...findings,
    ...(queueProblems.data ?? []).map((message): Finding => ({ status: 'Degraded', message })),
  ]
}
