/** Browses a topic's records. Everything that selects them is in the page's address. */
import { Checkbox, Group, SegmentedControl, TextInput } from '@mantine/core'
import { useDebouncedValue } from '@mantine/hooks'
import { useState, type ReactNode } from 'react'
import type { TopicDescription } from '../../browser.ts'
import { setParameters, useParameter, useRoute } from '../route.ts'
import { parseInteger, parseTime, timeFieldOf } from '../ui/input.ts'
import { Empty } from '../ui/states.tsx'
import type { RecordSelection } from './kept-records.ts'
import { LiveRecords } from './live-records.tsx'
import { PagedRecords } from './paged-records.tsx'
import { PartitionInput } from './partition-input.tsx'
import type { Start } from './record-page.ts'
import { KEY_FORMATS } from './keys.ts'
import { SearchInputs } from './search-inputs.tsx'
import { searchOf } from './search.ts'

const MODES = [
  { value: 'live', label: 'Live' },
  { value: 'oldest', label: 'Oldest' },
  { value: 'offset', label: 'Offset' },
  { value: 'time', label: 'Time' },
]
const TYPING_PAUSE_MS = 250
const DEFAULT_AGE_MS = 3_600_000

interface Props {
  readonly topic: TopicDescription
}

export function RecordsPanel({ topic }: Props): ReactNode {
  const [search] = useDebouncedValue(useRoute().query.toString(), TYPING_PAUSE_MS)
  return (
    <div className="panel">
      <Toolbar topic={topic} />
      <Records
        key={`${topic.partitions.length} ${search}`}
        topic={topic}
        query={new URLSearchParams(search)}
      />
    </div>
  )
}

function Toolbar({ topic }: Props): ReactNode {
  const [mode] = useParameter('from')
  const [at, setAt] = useParameter('at')
  const [partition, setPartition] = useParameter('partition')
  const [isolation, setIsolation] = useParameter('isolation')
  // The address has no time while the field is incomplete.
  const [typedTime, setTypedTime] = useState('')
  const setMode = (from: string): void => {
    const time = new Date(Date.now() - DEFAULT_AGE_MS).toISOString()
    setParameters({ from, at: from === 'offset' ? '0' : from === 'time' ? time : '' })
  }
  return (
    <div className="toolbar">
      <SegmentedControl
        aria-label="Start from"
        data={MODES}
        value={mode === '' ? 'live' : mode}
        onChange={setMode}
      />
      {mode === 'offset' && (
        <TextInput
          aria-label="Start offset"
          inputMode="numeric"
          w={130}
          value={at}
          onChange={(event) => setAt(event.target.value)}
        />
      )}
      {mode === 'time' && (
        <TextInput
          aria-label="Start time"
          type="datetime-local"
          step={1}
          value={utcOf(typedTime) === at ? typedTime : timeFieldOf(Date.parse(at))}
          onChange={({ target: { value } }) => {
            setTypedTime(value)
            setAt(utcOf(value))
          }}
        />
      )}
      <PartitionInput
        count={topic.partitions.length}
        placeholder="All partitions"
        value={partition}
        onChange={setPartition}
      />
      <Checkbox
        label="Committed only"
        checked={isolation !== ''}
        onChange={(event) => setIsolation(event.target.checked ? 'read_committed' : '')}
      />
      <Group gap="sm" w="100%" className="records-search">
        <SearchInputs />
      </Group>
    </div>
  )
}

/** The address has the time in UTC, so that a link means the same in every time zone. */
function utcOf(field: string): string {
  return Number.isNaN(Date.parse(field)) ? '' : new Date(field).toISOString()
}

function Records({ topic, query }: Props & { readonly query: URLSearchParams }): ReactNode {
  let selection: RecordSelection
  let start: Start | null
  try {
    selection = selectionOf(topic, query)
    start = startOf(query)
  } catch (error) {
    return <Empty title="Check the selection">{(error as Error).message}</Empty>
  }
  return start === null ? (
    <LiveRecords selection={selection} />
  ) : (
    <PagedRecords
      selection={selection}
      start={start}
      mayNarrow={selection.partitions.length > 1 && !query.has('scope')}
    />
  )
}

function selectionOf({ name, partitions }: TopicDescription, query: URLSearchParams): RecordSelection {
  const chosen = query.get('partition')
  const numbers = partitions
    .map(({ partition }) => partition)
    .filter((one) => chosen === null || String(one) === chosen)
  if (numbers.length === 0)
    throw new Error(`Cannot read partition ${chosen ?? ''}: the topic has no such partition`)
  const keyFormat = KEY_FORMATS.find(({ value }) => value === query.get('keys'))?.value ?? 'auto'
  return {
    topic: name,
    partitions: numbers,
    search: searchOf(query.get('by') ?? '', query.get('name') ?? '', query.get('q') ?? '', keyFormat),
    keyFormat,
    isolation: query.has('isolation') ? 'read_committed' : 'read_uncommitted',
  }
}

/** Null for the live tail. */
function startOf(query: URLSearchParams): Start | null {
  const at = query.get('at') ?? ''
  switch (query.get('from')) {
    case 'oldest':
      return { offset: 0, isOldest: true }
    case 'offset':
      return { offset: parseInteger('the offset', at) }
    case 'time':
      return { timestamp: parseTime(at) }
    default:
      return null
  }
}
