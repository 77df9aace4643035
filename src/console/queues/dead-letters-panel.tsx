/** The oldest dead letters of a queue that were neither redriven nor discarded. */
import { keepPreviousData, useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import type { DeadLetter, QueueDescription } from '../../browser.ts'
import { countFitting, detached } from '../records/kept-records.ts'
import { Preview } from '../records/record-details.tsx'
import { useRecordDrawer } from '../records/record-drawer.tsx'
import { READ, useSession } from '../session/session.ts'
import { DataTable, nameColumn, numberColumn } from '../ui/data-table.tsx'
import type { Column } from '../ui/data-table.tsx'
import { formatTime } from '../ui/format.ts'
import { Empty, Loaded, Panel } from '../ui/states.tsx'
import { Name } from '../ui/text.tsx'

const LISTED_MAX = 100
/** Each listing opens a consumer and reads records. */
const LIST_POLL_MS = 10_000

const COLUMNS: readonly Column<DeadLetter>[] = [
  {
    title: 'Time',
    width: '170px',
    cell: ({ timestamp }) => <span className="dimmed mono">{formatTime(timestamp).slice(0, 19)}</span>,
  },
  {
    title: 'Origin',
    width: 'minmax(160px, 1.3fr)',
    // Its click reaches the row.
    cell: ({ origin }) => (
      <button className="link-button name">
        <Name text={`${origin.topic}-${origin.partition} at ${origin.offset}`} />
      </button>
    ),
  },
  numberColumn('Deliveries', ({ deliveryCount }) => deliveryCount),
  nameColumn('Reason', ({ reason }) => reason ?? ''),
  { title: 'Value', width: 'minmax(160px, 3fr)', cell: ({ value }) => <Preview bytes={value} /> },
]

export function DeadLettersPanel({
  queue: { groupId, settings, deadLetters },
}: {
  readonly queue: QueueDescription
}): ReactNode {
  const { admin } = useSession()
  const [drawer, open] = useRecordDrawer()
  const { deadLetterTopic: topic = '' } = settings
  const query = useQuery({
    queryKey: ['dead-letters', groupId, topic, Math.min(deadLetters ?? 0, LISTED_MAX)],
    enabled: topic !== '',
    placeholderData: keepPreviousData,
    refetchInterval: LIST_POLL_MS,
    gcTime: 0,
    queryFn: async (): Promise<DeadLetter[]> => {
      const letters = await admin.listDeadLetters(groupId, { ...READ, limit: LISTED_MAX })
      return letters
        .slice(0, countFitting(letters, LISTED_MAX))
        .map((letter) => ({ ...letter, ...detached(letter) }))
    },
  })
  if (topic === '')
    return (
      <Panel title="Dead letters">
        <Empty title="No dead-letter topic">The queue has none, or you may not describe its settings.</Empty>
      </Panel>
    )
  const aside = (
    <span className="dimmed">
      The oldest {LISTED_MAX} at most, from <Name text={topic} to={['topics', topic]} />
    </span>
  )
  return (
    <Panel title="Dead letters" aside={aside}>
      <Loaded query={query}>
        {(letters) => (
          <DataTable
            label="Dead letters"
            rows={letters}
            columns={COLUMNS}
            keyOf={({ partition, offset }) => `${partition} ${offset}`}
            maxHeight="300px"
            onRowClick={open}
            empty={
              <Empty title="No dead letters">Records that are rejected or fail too often appear here.</Empty>
            }
          />
        )}
      </Loaded>
      {drawer}
    </Panel>
  )
}
