/** An offset that links to the records from there on. */
import type { ReactNode } from 'react'
import type { TopicPartition } from '../../browser.ts'
import { hrefOf } from '../route.ts'
import { formatCount } from '../ui/format.ts'

export function OffsetLink({
  topic,
  partition,
  offset,
}: TopicPartition & { readonly offset: number | null }): ReactNode {
  if (offset === null) return formatCount(null)
  const query = { from: 'offset', at: String(offset), partition: String(partition) }
  return (
    <a
      href={hrefOf(['topics', topic, 'records'], query)}
      title={`Show ${topic}-${partition} from offset ${offset}`}
    >
      {formatCount(offset)}
    </a>
  )
}
