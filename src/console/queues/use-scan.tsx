/** A scan: a long query that delivers its results piece by piece. It shows what it has found so far, and can be cancelled. */
import { Button, Group, Loader } from '@mantine/core'
import { useQuery, type UseQueryResult } from '@tanstack/react-query'
import { useRef, type ReactNode } from 'react'
import { useSession } from '../session/session.ts'

const REPEATED_COUNT_MAX = 2000

export interface Scanned<T> {
  /** The results so far. Null until the first results arrive. */
  readonly found: T | null
  readonly state: 'running' | 'cancelled' | 'done'
}

export interface Scan<T> {
  readonly query: UseQueryResult<Scanned<T>>
  readonly isRunning: boolean
  /** Stops the scan, and keeps the results found so far. */
  readonly cancel: () => void
}

/**
 * Runs a scan. When the scan is repeated, the previous result stays visible until the new scan ends.
 *
 * @param steps - Yields the cumulative result so far.
 * @param repeatMs - Returns the delay before a finished or failed scan is repeated, or false for no repeat.
 * @param isPreview - Whether a dialog acts on the result, which no action may then refresh.
 */
export function useScan<T>(
  queryKey: readonly unknown[],
  steps: (signal: AbortSignal) => AsyncIterable<T>,
  repeatMs: (found: T | null) => number | false,
  isPreview = false,
): Scan<T> {
  const { queries } = useSession()
  const cancellation = useRef<AbortController>(null)
  const query = useQuery<Scanned<T>>({
    queryKey,
    meta: { isPreview },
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

/** Whether a search has read so little that it can be repeated, so that its matches stay up to date. */
export function isCheap(found: { readonly searchedCount: number } | null): boolean {
  return (found?.searchedCount ?? 0) <= REPEATED_COUNT_MAX
}

/** @param children - How far the scan has come. */
export function ScanStatus<T>({
  scan,
  children,
}: {
  readonly scan: Scan<T>
  readonly children: ReactNode
}): ReactNode {
  // Show no status after an error without results, because "Found 0" would look like a real result.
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
