/** The list of queues (share groups). */
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import type { QueueDescription } from '../../browser.ts'
import { useSession } from '../session/session.ts'
import { DataTable, nameColumn, numberColumn, type Column } from '../ui/data-table.tsx'
import { FilterInput, useFilter } from '../ui/filter-input.tsx'
import { GapAlert, readListing } from '../ui/listing.tsx'
import { Empty, Loaded, Page } from '../ui/states.tsx'
import { QueueBadge, Status } from '../ui/text.tsx'
import { countLostJobs, findDeadLetterFailures } from '../../health/queue-findings.ts'

const COLUMNS: readonly Column<QueueDescription>[] = [
  nameColumn('Queue', ({ groupId }) => groupId, 'queues'),
  {
    title: 'State',
    width: 'minmax(170px, 1fr)',
    cell: (queue) =>
      findDeadLetterFailures([queue]).length === 0 ? (
        <QueueBadge state={queue.state} isPaused={queue.settings.paused === true} />
      ) : (
        <Status tone="warn">Cannot dead-letter</Status>
      ),
  },
  nameColumn('Topics', topicsOf),
  numberColumn('Workers', ({ members }) => members.length),
  numberColumn('Depth', ({ depth }) => depth),
  numberColumn('In flight', ({ inFlight }) => inFlight),
  numberColumn('Delayed', ({ delayed }) => delayed),
  numberColumn('Dead letters', ({ deadLetters }) => deadLetters),
  numberColumn('Lost', countLostJobs),
]

export function QueuesPage(): ReactNode {
  const { admin } = useSession()
  const query = useQuery({
    queryKey: ['queues', 'listing'],
    queryFn: () => readListing((options) => admin.describeQueues(null, options)),
  })
  const matches = useFilter()
  return (
    <Page title="Queues" actions={<FilterInput label="Filter queues or topics" />}>
      <GapAlert gap={query.data?.gap} />
      <div className="panel">
        <Loaded query={query}>
          {({ rows: queues }) => (
            <DataTable
              label="Queues"
              firstOnPhone={['Queue', 'Depth', 'State']}
              rows={queues.filter((queue) => matches(queue.groupId, topicsOf(queue)))}
              columns={COLUMNS}
              keyOf={({ groupId }) => groupId}
              empty={
                queues.length > 0 ? (
                  <Empty title="No queue matches the filter" />
                ) : (
                  <Empty title="No queues yet">
                    Create one with <code>millrace queue create NAME</code>.
                  </Empty>
                )
              }
            />
          )}
        </Loaded>
      </div>
    </Page>
  )
}

function topicsOf({ partitions }: QueueDescription): string {
  return [...new Set(partitions.map(({ topic }) => topic))].join(', ')
}
