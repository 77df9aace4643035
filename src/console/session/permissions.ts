/** What the signed-in user may do. It only decides what the page offers; the brokers enforce it. */
import { keepPreviousData, useQuery } from '@tanstack/react-query'
import type { PermissionQuery } from '../../browser.ts'
import { READ, useSession } from './session.ts'

type Operation = PermissionQuery['operation']

/** One permission, or a list of which any one is enough. */
export type Need = PermissionQuery | readonly PermissionQuery[]

const PERMISSION_POLL_MS = 15_000

export function onCluster(operation: Operation): PermissionQuery {
  return { operation, resourceType: 'CLUSTER' }
}

/** Without a name, any topic. */
export function onTopic(operation: Operation, resourceName?: string): PermissionQuery {
  return { operation, resourceType: 'TOPIC', resourceName }
}

export function onGroup(operation: Operation, resourceName: string): PermissionQuery {
  return { operation, resourceType: 'GROUP', resourceName }
}

/** Whether the user has all the needed permissions. False while that is loading, and true if the check itself fails. */
export function useMay(needs: readonly Need[]): boolean {
  const { admin } = useSession()
  const { data, errorUpdateCount } = useQuery({
    queryKey: ['permissions', needs],
    staleTime: PERMISSION_POLL_MS,
    refetchInterval: PERMISSION_POLL_MS,
    placeholderData: keepPreviousData,
    queryFn: async () => {
      const queries = needs.flat()
      const results = await admin.checkPermissions(queries, READ)
      const granted = new Set(queries.filter((_, index) => results[index]))
      return needs.every((need) => [need].flat().some((query) => granted.has(query)))
    },
  })
  return data ?? errorUpdateCount > 0
}
