/** Keeps the transaction outcomes of the listed records up to date. A final outcome is read only once. */
import { useQuery, type UseQueryResult } from '@tanstack/react-query'
import { useEffect, useId } from 'react'
import type { ConsumerRecord } from '../../browser.ts'
import { useSession } from '../session/session.ts'
import { findOutcomes, placeKey, type Outcome } from './outcomes.ts'

type Outcomes = ReadonlyMap<string, Outcome>

export function useOutcomes(records: readonly ConsumerRecord[]): UseQueryResult<Outcomes> {
  const { client, queries } = useSession()
  const queryKey = ['outcomes', useId()]
  const query = useQuery({
    queryKey,
    enabled: records.length > 0,
    gcTime: 0,
    queryFn: async ({ signal }): Promise<Outcomes> => {
      const previous = queries.getQueryData<Outcomes>(queryKey)
      const undecided = records.filter(
        (record) => (previous?.get(placeKey(record)) ?? 'unstable') === 'unstable',
      )
      const found = undecided.length === 0 ? undefined : await findOutcomes(client, undecided, signal)
      return new Map(
        records.map(placeKey).flatMap((key) => {
          const outcome = found?.get(key) ?? previous?.get(key)
          return outcome === undefined ? [] : [[key, outcome] as const]
        }),
      )
    },
  })
  const { refetch } = query
  const isEmpty = records.length === 0
  useEffect(() => {
    if (!isEmpty) void refetch({ cancelRefetch: false })
  }, [isEmpty, refetch])
  return query
}
