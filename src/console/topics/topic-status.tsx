/** The worst state among a topic's partitions. */
import type { ReactNode } from 'react'
import type { TopicDescription } from '../../browser.ts'
import { isUnderReplicated } from '../cluster/partitions.ts'
import { useController } from '../cluster/queries.ts'
import { Status } from '../ui/text.tsx'

export function TopicStatus({ topic: { partitions } }: { readonly topic: TopicDescription }): ReactNode {
  const leaderless = partitions.filter(({ leader }) => leader === null).length
  const short = partitions.filter(isUnderReplicated).length
  if (useController() === 'lost') return <Status tone="neutral">Unknown</Status>
  if (leaderless > 0) return <Status tone="bad">{leaderless} without a leader</Status>
  return short > 0 ? (
    <Status tone="warn">{short} under-replicated</Status>
  ) : (
    <Status tone="good">In sync</Status>
  )
}
