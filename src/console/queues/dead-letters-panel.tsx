/** The oldest dead letters of a queue that were neither redriven nor discarded. */
import { Box, Checkbox, Group } from '@mantine/core'
import { keepPreviousData, useQuery } from '@tanstack/react-query'
import { Redo2, Trash2 } from 'lucide-react'
import { useState } from 'react'
import type { ReactNode } from 'react'
import type { DeadLetter, QueueDescription } from '../../browser.ts'
import { countFitting, detached } from '../records/kept-records.ts'
import { Preview } from '../records/record-details.tsx'
import { useRecordDrawer } from '../records/record-drawer.tsx'
import { READ, useSession } from '../session/session.ts'
import { Action } from '../ui/action.tsx'
import { DataTable, nameColumn, numberColumn } from '../ui/data-table.tsx'
import type { Column } from '../ui/data-table.tsx'
import { formatTime, visible } from '../ui/format.ts'
import { Empty, Loaded, Panel } from '../ui/states.tsx'
import { Name } from '../ui/text.tsx'
import { DiscardForm, RedriveForm } from './dead-letter-forms.tsx'
import { useMay } from '../session/permissions.ts'
import { discardNeeds, redriveNeeds } from './dead-letter-needs.ts'
import { codeOf } from '../errors.ts'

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
  {
    ...nameColumn<DeadLetter>('Reason', ({ error, reason }) => error ?? reason ?? ''),
    width: 'minmax(200px, 3fr)',
  },
  { title: 'Value', width: 'minmax(160px, 2fr)', cell: ({ value }) => <Preview bytes={value} /> },
]

export function DeadLettersPanel({
  queue: { groupId, settings, deadLetters },
}: {
  readonly queue: QueueDescription
}): ReactNode {
  const { admin, isReadOnly } = useSession()
  const [drawer, open] = useRecordDrawer(failureOf)
  const [chosenIds, setChosenIds] = useState<readonly string[]>([])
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
  const mayChoose = useMay(discardNeeds(groupId, topic)) && !isReadOnly
  const absence = explainAbsence(settings.deadLetterTopic, query.error)
  if (absence !== null) return <Panel title="Dead letters">{absence}</Panel>
  const chosen = query.data?.filter((letter) => chosenIds.includes(idOf(letter))) ?? []
  const toggle = (id: string): void =>
    setChosenIds(chosenIds.includes(id) ? chosenIds.filter((each) => each !== id) : [...chosen.map(idOf), id])
  const choice: Column<DeadLetter> = {
    title: 'Choose',
    width: '80px',
    cell: (letter) => (
      <Checkbox
        size="xs"
        aria-label={`Choose dead letter ${idOf(letter)}`}
        checked={chosenIds.includes(idOf(letter))}
        onChange={() => toggle(idOf(letter))}
        onClick={(event) => event.stopPropagation()}
      />
    ),
  }
  const aside =
    chosen.length > 0 ? (
      <Group gap="xs">
        <Action needs={discardNeeds(groupId, topic)} label={`Discard ${chosen.length} chosen`} icon={Trash2}>
          <DiscardForm groupId={groupId} only={chosen} />
        </Action>
        <Action needs={redriveNeeds(groupId, topic)} label={`Redrive ${chosen.length} chosen`} icon={Redo2}>
          <RedriveForm groupId={groupId} only={chosen} />
        </Action>
      </Group>
    ) : (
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
            columns={!mayChoose ? COLUMNS : [choice, ...COLUMNS]}
            keyOf={idOf}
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

/** @param topic - Undefined if the user may not describe the queue's settings. */
function explainAbsence(topic: string | undefined, error: unknown): ReactNode {
  if (topic === undefined)
    return (
      <Empty title="You may not see the dead-letter topic">That needs DESCRIBE_CONFIGS on the group.</Empty>
    )
  if (topic === '')
    return (
      <Empty title="No dead-letter topic">
        Jobs that keep failing are dropped. Add one with <code>millrace queue create</code>.
      </Empty>
    )
  if (codeOf(error) !== 'UNKNOWN_TOPIC_OR_PARTITION') return null
  return (
    <Empty title="The dead-letter topic does not exist">
      Failed jobs stay in the queue until you create {visible(topic)}. Give it <code>retention.ms=-1</code>,
      or dead letters expire.
    </Empty>
  )
}

function idOf({ partition, offset }: DeadLetter): string {
  return `${partition}:${offset}`
}

function failureOf({ reason, error }: DeadLetter): ReactNode {
  const lines = [reason ?? 'Unknown.', ...(error?.split(/\r?\n/) ?? [])]
  return (
    <Box mb="md">
      <Panel title="Reason">
        <pre className="payload">{lines.map((line) => visible(line)).join('\n')}</pre>
      </Panel>
    </Box>
  )
}
