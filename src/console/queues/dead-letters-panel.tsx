/** The dead letters of a queue that were neither redriven nor discarded: their counts by error, and a page of them. */
import { Box, Button, Checkbox, Group, SegmentedControl } from '@mantine/core'
import { Redo2, Trash2 } from 'lucide-react'
import { useState, type ReactNode } from 'react'
import type { DeadLetter, QueueDescription } from '../../browser.ts'
import { placeText } from '../../inspection/job-text.ts'
import {
  letterId,
  searchDeadLetters,
  searchNewestDeadLetters,
  sentIdOf,
  type LetterPlace,
} from '../../inspection/search-dead-letters.ts'
import { codeOf } from '../errors.ts'
import { countFitting } from '../records/kept-records.ts'
import { Preview } from '../records/record-details.tsx'
import { useRecordDrawer } from '../records/record-drawer.tsx'
import { useParameter } from '../route.ts'
import { useMay } from '../session/permissions.ts'
import { READ, useSession } from '../session/session.ts'
import { Action } from '../ui/action.tsx'
import { DataTable, nameColumn, useIsPhone, type Column } from '../ui/data-table.tsx'
import { counted, formatCount, formatTime, visible } from '../ui/format.ts'
import { Empty, Loaded, Panel } from '../ui/states.tsx'
import { Name } from '../ui/text.tsx'
import { DeadLetterForm } from './dead-letter-forms.tsx'
import { discardNeeds, redriveNeeds } from './dead-letter-needs.ts'
import type { ShownTopic } from '../ui/unchanged.ts'
import { ErrorCounts } from './error-counts.tsx'
import { Facts, StackTrace } from './facts.tsx'
import { usePages } from './use-pages.tsx'
import { isCheap, ScanStatus, useScan } from './use-scan.tsx'

interface Props {
  readonly queue: QueueDescription
  readonly topics: readonly ShownTopic[]
  /** What to search for; empty for all dead letters. */
  readonly text: string
}

const PAGE_LETTERS = 100
/** The list is polled rarely, because each listing opens a consumer and reads records. */
const LIST_POLL_MS = 10_000

/** The button needs no handler, because its click bubbles up to the row. */
function nameOf({ name, key, origin }: DeadLetter): ReactNode {
  return (
    <button className="link-button name">
      {name === undefined && key !== null && key.length > 0 ? (
        <Preview bytes={key} />
      ) : (
        <Name text={name ?? placeText(origin)} />
      )}
    </button>
  )
}

const REASON = nameColumn<DeadLetter>('Reason', ({ error, reason }) => error ?? reason ?? '')

const COLUMNS: readonly Column<DeadLetter>[] = [
  { title: 'Name or key', width: 'minmax(130px, 2.5fr)', cell: nameOf },
  { title: 'Value', width: 'minmax(120px, 1.8fr)', cell: ({ value }) => <Preview bytes={value} /> },
  { ...REASON, width: 'minmax(160px, 2.2fr)' },
  { title: 'Attempts', width: '76px', cell: ({ deliveryCount }) => deliveryCount },
  {
    title: 'Time',
    width: '164px',
    cell: ({ timestamp }) => <span className="dimmed mono">{formatTime(timestamp).slice(0, 19)}</span>,
  },
]

const PHONE_COLUMNS: readonly Column<DeadLetter>[] = [
  {
    title: 'Name and value',
    width: 'minmax(100px, 1.2fr)',
    cell: (letter) => (
      <span className="two-lines">
        {nameOf(letter)}
        <Preview bytes={letter.value} />
      </span>
    ),
  },
  { ...REASON, width: 'minmax(90px, 1fr)' },
]

/** The last dead letter of each partition, in the order of their last appearance. */
function lastPlaces(places: readonly LetterPlace[]): LetterPlace[] {
  const last = new Map<number, LetterPlace>()
  for (const { partition, offset } of places) {
    last.delete(partition)
    last.set(partition, { partition, offset })
  }
  return [...last.values()]
}

export function DeadLettersPanel(props: Props): ReactNode {
  const topic = props.queue.settings.deadLetterTopic
  // The key drops the chosen letters when another topic takes the name.
  const key = props.topics.find(({ name }) => name === topic)?.topicId
  if (topic) return <Letters key={key} {...props} topic={topic} />
  return <Panel title="Dead letters">{explainAbsence(topic, null)}</Panel>
}

function Letters({ queue, topics, text, topic }: Props & { readonly topic: string }): ReactNode {
  const { groupId, deadLetters } = queue
  const { client, isReadOnly } = useSession()
  const [drawer, open] = useRecordDrawer(failureOf)
  const [chosenIds, setChosenIds] = useState<readonly string[]>([])
  const [error, setError] = useParameter('error')
  const filter = { text, error: error || undefined }
  const isFiltered = text !== '' || error !== ''
  const [order, setOrder] = useParameter('order')
  const isNewest = order === 'newest'
  const { after: passed = [], buttons } = usePages<LetterPlace[]>(JSON.stringify([filter, isNewest]))
  const after = passed.at(-1)
  const columns = useIsPhone() ? PHONE_COLUMNS : COLUMNS
  const scan = useScan(
    ['dead-letters', groupId, topic, topics, filter, isNewest, passed.map(letterId), deadLetters === 0],
    async function* (signal) {
      const search = { ...READ, ...filter, after, limit: PAGE_LETTERS, signal }
      const steps = isNewest
        ? searchNewestDeadLetters(client, { groupId, topic }, search, passed)
        : searchDeadLetters(client, groupId, search)
      for await (const found of steps) {
        const rows = found.rows.slice(0, countFitting(found.rows, PAGE_LETTERS))
        const isFull = rows.length < found.rows.length
        yield isFull ? { ...found, rows, next: rows.at(-1)! } : found
        // Newer dead letters may still be in a later partition.
        if (isFull && !isNewest) return
      }
    },
    (found) => (!isFiltered || isCheap(found)) && LIST_POLL_MS,
  )
  const { rows = [], next = null, searchedCount = 0 } = scan.query.data?.found ?? {}
  const mayChoose = useMay(discardNeeds(groupId, topic)) && !isReadOnly
  const absence = explainAbsence(topic, scan.query.error)
  if (absence !== null) return <Panel title="Dead letters">{absence}</Panel>
  const chosen = rows.filter((letter) => chosenIds.includes(letterId(letter)))
  const toggle = (id: string): void =>
    setChosenIds(
      chosenIds.includes(id) ? chosenIds.filter((each) => each !== id) : [...chosen.map(letterId), id],
    )
  const choice: Column<DeadLetter> = {
    title: 'Choose',
    width: '62px',
    cell: (letter) => (
      <Checkbox
        size="xs"
        aria-label={`Choose dead letter ${letterId(letter)}`}
        checked={chosenIds.includes(letterId(letter))}
        onChange={() => toggle(letterId(letter))}
        onClick={(event) => event.stopPropagation()}
      />
    ),
  }
  const [scope, selection] =
    chosen.length > 0 ? [`${chosen.length} chosen`, { only: chosen }] : ['all that match', { filter }]
  const aside = (
    <Group gap="xs">
      {chosen.length > 0 || (isFiltered && rows.length > 0) ? (
        <>
          <Action needs={discardNeeds(groupId, topic)} label={`Discard ${scope}`} icon={Trash2}>
            <DeadLetterForm verb="Discard" groupId={groupId} topics={topics} {...selection} />
          </Action>
          <Action needs={redriveNeeds(groupId, topic)} label={`Redrive ${scope}`} icon={Redo2}>
            <DeadLetterForm verb="Redrive" groupId={groupId} topics={topics} {...selection} />
          </Action>
        </>
      ) : (
        <span className="dimmed wrapping">
          From <Name text={topic} to={['topics', topic]} />
        </span>
      )}
      {buttons(scan.isRunning || next === null ? null : lastPlaces([...passed, ...rows, next]))}
      <SegmentedControl
        size="xs"
        aria-label="Order of the dead letters"
        value={isNewest ? 'newest' : 'oldest'}
        data={[
          { value: 'oldest', label: 'Oldest first' },
          { value: 'newest', label: 'Newest first' },
        ]}
        onChange={(value) => setOrder(value === 'newest' ? value : '')}
      />
    </Group>
  )
  const empty =
    isFiltered || after !== undefined ? (
      <Empty title={isFiltered ? 'No dead letters match' : 'No dead letters on this page'} />
    ) : (
      <Empty title="No dead letters">Records that are rejected or fail too often appear here.</Empty>
    )
  return (
    <Panel title="Dead letters" aside={aside}>
      {error !== '' && (
        <Group gap="xs" px={16} pb={10} wrap="nowrap">
          <Name text={`Error: ${error}`} />
          <Button size="compact-xs" variant="default" flex="none" onClick={() => setError('')}>
            Show all errors
          </Button>
        </Group>
      )}
      {isFiltered && (
        <ScanStatus scan={scan}>
          Found {formatCount(rows.length)} in {counted(searchedCount, 'dead letter')}
          {!scan.isRunning && next !== null && '; Next continues the search'}
        </ScanStatus>
      )}
      {!isFiltered && deadLetters !== 0 && (rows.length > 0 || after !== undefined) && (
        <ErrorCounts queue={queue} />
      )}
      <Loaded query={scan.query}>
        {({ state }) => (
          <DataTable
            label="Dead letters"
            rows={rows}
            columns={!mayChoose ? columns : [choice, ...columns]}
            keyOf={letterId}
            maxHeight="400px"
            onRowClick={open}
            empty={state === 'done' && empty}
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

function failureOf(letter: DeadLetter): ReactNode {
  const { reason, error, origin, deliveryCount } = letter
  return (
    <Box mb="md">
      <Panel title="Reason">
        <Facts
          facts={{
            Reason: reason ?? 'Unknown.',
            Error: error,
            Attempts: deliveryCount,
            Job: placeText(origin),
            Name: letter.name,
            ID: sentIdOf(letter),
          }}
        />
      </Panel>
      <StackTrace text={letter.stack} />
    </Box>
  )
}
