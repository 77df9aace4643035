/** A list of records, of which one can be opened. */
import { Badge, Button, Group } from '@mantine/core'
import { Download } from 'lucide-react'
import type { ReactNode } from 'react'
import type { ConsumerRecord } from '../../browser.ts'
import { DataTable, type Column } from '../ui/data-table.tsx'
import { formatBytes, formatTime } from '../ui/format.ts'
import { download } from './download.ts'
import { toJsonLine } from './payload.ts'
import { Preview } from './record-details.tsx'
import { useRecordDrawer } from './record-drawer.tsx'
import { Status } from '../ui/text.tsx'
import type { RecordSelection } from './kept-records.ts'
import { KeyPreview } from './key-preview.tsx'
import { integerOf } from './keys.ts'
import { placeKey } from './outcomes.ts'
import { useOutcomes } from './use-outcomes.ts'

const OUTCOME_BADGES = {
  settled: null,
  aborted: (
    <Badge color="red" title="Its transaction was aborted, so read_committed consumers skip it">
      Aborted
    </Badge>
  ),
  unstable: (
    <Badge color="yellow" title="In or after an open transaction, so read_committed consumers wait">
      Pending
    </Badge>
  ),
}

interface Props {
  readonly selection: RecordSelection
  readonly records: readonly ConsumerRecord[]
  readonly summary: ReactNode
  readonly controls: ReactNode
  readonly empty: ReactNode
}

export function RecordsTable({
  selection: { isolation, keyFormat },
  records,
  summary,
  controls,
  empty,
}: Props): ReactNode {
  const outcomes = useOutcomes(isolation === 'read_committed' ? [] : records)
  const badgeOf = (record: ConsumerRecord): ReactNode =>
    OUTCOME_BADGES[outcomes.data?.get(placeKey(record)) ?? 'settled']
  const [drawer, open] = useRecordDrawer((record) => {
    const [badge, integer] = [badgeOf(record), integerOf(record.key, keyFormat)]
    return (
      (badge !== null || integer !== null) && (
        <Group mb="xs">
          {badge}
          {integer !== null && (
            <span>
              Key as an integer: <span className="mono">{String(integer)}</span>
            </span>
          )}
        </Group>
      )
    )
  })
  const columns: Column<ConsumerRecord>[] = [
    ...PLACE_COLUMNS,
    { title: 'Key', cell: ({ key }) => <KeyPreview bytes={key} format={keyFormat} /> },
    {
      title: 'Value',
      width: 'minmax(200px, 3.5fr)',
      cell: (record) => (
        <>
          {badgeOf(record)}
          <Preview bytes={record.value} />
        </>
      ),
    },
    {
      title: 'Size',
      width: '80px',
      isNumeric: true,
      cell: ({ key, value }) => formatBytes((key?.length ?? 0) + (value?.length ?? 0)),
    },
  ]
  const save = (): void => {
    const ordered = records.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset)
    download(`${records[0]!.topic}.ndjson`, ordered.map(toJsonLine))
  }
  return (
    <>
      <div className="toolbar records-summary">
        {summary}
        {outcomes.isError && <Status tone="warn">Cannot check for aborted records</Status>}
        <Group gap="xs" ml="auto">
          {controls}
          <Button
            variant="default"
            size="xs"
            leftSection={<Download size={13} />}
            disabled={records.length === 0}
            onClick={save}
          >
            Download
          </Button>
        </Group>
      </div>
      <DataTable
        label="Records"
        firstOnPhone={['Key', 'Value']}
        rows={records}
        columns={columns}
        keyOf={placeKey}
        maxHeight="max(320px, 100vh - 406px)"
        empty={empty}
        onRowClick={open}
      />
      {drawer}
    </>
  )
}

const PLACE_COLUMNS: readonly Column<ConsumerRecord>[] = [
  { title: 'Partition', width: '74px', isNumeric: true, cell: ({ partition }) => partition },
  {
    title: 'Offset',
    width: '106px',
    isNumeric: true,
    // The button needs no handler, because its click bubbles up to the row.
    cell: ({ partition, offset }) => (
      <button className="link-button" aria-label={`Open offset ${offset} of partition ${partition}`}>
        {offset}
      </button>
    ),
  },
  {
    title: 'Time',
    width: '216px',
    cell: ({ timestamp }) => <span className="dimmed mono">{formatTime(timestamp)}</span>,
  },
]
