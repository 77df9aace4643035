/** Polls the description of the cluster. */
import { useQuery, type UseQueryResult } from '@tanstack/react-query'
import type { ClusterDescription } from '../../browser.ts'
import { READ, useSession } from './session.ts'

/** Polls the cluster's description. The page also uses this query's success to tell whether it is connected. */
export function useCluster(): UseQueryResult<ClusterDescription> {
  const { probe } = useSession()
  return useQuery({
    queryKey: ['cluster'],
    queryFn: () => probe.admin().describeCluster(READ),
    staleTime: 1000,
    retryOnMount: false,
  })
}
