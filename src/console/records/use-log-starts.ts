/** Polls where a topic's partitions start, so that deleted records leave a list. */
import { useQuery } from '@tanstack/react-query'
import type { ConsumerRecord } from '../../browser.ts'
import { READ, useSession } from '../session/session.ts'
import type { RecordSelection } from './kept-records.ts'

export interface LogStarts {
  /** 0 while it is unknown. */
  readonly startOf: (partition: number) => number
  readonly exists: (record: ConsumerRecord) => boolean
}

export function useLogStarts({ topic, partitions }: RecordSelection): LogStarts {
  const { admin } = useSession()
  const { data } = useQuery({
    queryKey: ['log-starts', topic, partitions],
    gcTime: 0,
    queryFn: () =>
      admin.listOffsetRanges(
        partitions.map((partition) => ({ topic, partition })),
        READ,
      ),
  })
  const starts = new Map(data?.map(({ partition, startOffset }) => [partition, startOffset]))
  const startOf = (partition: number): number => starts.get(partition) ?? 0
  return { startOf, exists: ({ partition, offset }) => offset >= startOf(partition) }
}
