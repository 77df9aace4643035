/** A query that takes many steps. It shows what it has found so far, and can be cancelled. */
import { Button, Group, Loader } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import type { UseQueryResult } from '@tanstack/react-query'
import { useRef } from 'react'
import type { ReactNode } from 'react'
import { useSession } from '../session/session.ts'

export interface Scanned<T> {
  /** Null before the first step has ended. */
  readonly found: T | null
  readonly state: 'running' | 'cancelled' | 'done'
}

export interface Scan<T> {
  readonly query: UseQueryResult<Scanned<T>>
  readonly isRunning: boolean
  /** Keeps what was found so far. */
  readonly cancel: () => void
}

/**
 * A repetition replaces the previous result only when it ends.
 *
 * @param steps - Each value replaces the one before.
 * @param repeatMs - When to repeat a scan that is done, or has failed.
 */
export function useScan<T>(
  queryKey: readonly unknown[],
  steps: (signal: AbortSignal) => AsyncIterable<T>,
  repeatMs: (found: T | null) => number | false,
): Scan<T> {
  const { queries } = useSession()
  const cancellation = useRef<AbortController>(null)
  const query = useQuery<Scanned<T>>({
    queryKey,
    gcTime: 0,
    structuralSharing: false,
    refetchOnWindowFocus: false,
    refetchOnReconnect: false,
    refetchInterval: ({ state: { data } }) => data?.state !== 'cancelled' && repeatMs(data?.found ?? null),
    queryFn: async ({ signal }) => {
      const own = new AbortController()
      cancellation.current = own
      const isRepeated = queries.getQueryData<Scanned<T>>(queryKey)?.state === 'done'
      let found: T | null = null
      try {
        for await (found of steps(AbortSignal.any([signal, own.signal])))
          if (!isRepeated && !signal.aborted) queries.setQueryData(queryKey, { found, state: 'running' })
      } catch (error) {
        if (!own.signal.aborted) throw error
        return { found, state: 'cancelled' }
      }
      return { found, state: 'done' }
    },
  })
  return {
    query,
    isRunning: query.isFetching && query.data?.state !== 'done',
    cancel: () => cancellation.current?.abort(),
  }
}

/** @param children - How far the scan has come. */
export function ScanStatus<T>({
  scan,
  children,
}: {
  readonly scan: Scan<T>
  readonly children: ReactNode
}): ReactNode {
  // "Found 0" beside an error would read as a result.
  if (scan.query.isError && !scan.query.data?.found) return null
  return (
    <Group gap="xs" px={16} pb={10} role="status" className="dimmed">
      {scan.isRunning && <Loader size={14} />}
      <span>
        {scan.query.data?.state === 'cancelled' && 'Cancelled. '}
        {children}
      </span>
      {scan.isRunning && (
        <Button size="compact-xs" variant="default" onClick={scan.cancel}>
          Cancel
        </Button>
      )}
    </Group>
  )
}
