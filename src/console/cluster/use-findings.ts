/** Polls the facts that the health rules need. A fact that the user may not see produces no finding. */
import { keepPreviousData, useQuery } from '@tanstack/react-query'
import type { ClusterDescription, TopicDescription } from '../../browser.ts'
import { assessHealth } from '../../health/assess-health.ts'
import type { Finding } from '../../health/finding.ts'
import { findStuckTransactions, STATE_TOPIC } from '../../health/stuck-transactions.ts'
import { isDenied } from '../errors.ts'
import { READ, useSession } from '../session/session.ts'
import { isUnderReplicated } from './partitions.ts'
import { useLogDirs, useQuorum } from './queries.ts'

const QUEUE_POLL_MS = 10_000
/** This check describes the producers of every partition. */
const TRANSACTION_POLL_MS = 60_000

export function useFindings(
  cluster: ClusterDescription,
  topics: readonly TopicDescription[],
): readonly Finding[] {
  const { admin } = useSession()
  const quorum = useQuorum()
  const names = topics.filter(({ partitions }) => partitions.some(isUnderReplicated)).map(({ name }) => name)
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
  const reassignments = useQuery({
    queryKey: ['health-reassignments'],
    enabled: names.length > 0,
    queryFn: () => admin.listPartitionReassignments(null, READ),
  })
  const balance = useQuery({
    queryKey: ['balance'],
    enabled: names.length > 0,
    queryFn: () => admin.describeBalance(READ),
  })
  const queues = useQuery({
    queryKey: ['health-queues'],
    refetchInterval: QUEUE_POLL_MS,
    queryFn: () => admin.describeQueues(null, READ),
  })
  const stuckTransactions = useQuery({
    queryKey: ['health-transactions'],
    enabled: topics.some(({ name }) => name === STATE_TOPIC),
    refetchInterval: TRANSACTION_POLL_MS,
    queryFn: () => findStuckTransactions(admin, topics, Date.now(), READ),
  })
  const hasNoController = cluster.controllerId === null || (quorum.isError && !isDenied(quorum.error))
  return assessHealth({
    cluster,
    topics,
    quorum: hasNoController ? null : quorum.data,
    minInsyncReplicas: minimums.data ?? new Map(),
    reassignments: names.length > 0 ? (reassignments.data ?? []) : [],
    balancerMoves: balance.data?.moves,
    ...(useLogDirs() ?? { logDirs: [] }),
    queues: queues.data,
    stuckTransactions: stuckTransactions.data,
  }).findings
}
