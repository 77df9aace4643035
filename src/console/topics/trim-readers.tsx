/** Names the groups and queues that have not finished the records that a trim would delete. */
import { Alert } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import type { RecordDeletion } from '../../browser.ts'
import { useSession } from '../session/session.ts'
import { visible } from '../ui/format.ts'
import { readListing } from '../ui/listing.tsx'
import { readConsumers } from './consumers-panel.tsx'

interface Props {
  readonly topic: string
  readonly trims: readonly (RecordDeletion & { readonly before: number })[]
}

export function TrimReaders({ topic, trims }: Props): ReactNode {
  const { admin } = useSession()
  const { data, isError } = useQuery({
    queryKey: ['consumers', topic],
    queryFn: () => readListing((options) => readConsumers(admin, topic, options)),
  })
  const ends = new Map(trims.map(({ partition, before }) => [partition, before]))
  const behind = (data?.rows ?? []).filter(({ positions }) =>
    positions.some(({ partition, offset }) => offset < (ends.get(partition) ?? 0)),
  )
  if (behind.length === 0 && !isError) return null
  return (
    <Alert color="yellow" className="wrapping">
      {isError
        ? 'Cannot tell which groups have not read these records.'
        : `Not finished with these records: ${visible(behind.map(({ groupId }) => groupId).join(', '))}.`}
    </Alert>
  )
}
