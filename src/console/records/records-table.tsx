/** A list of records, of which one can be opened. */
import { Button, Group } from '@mantine/core'
import { Download } from 'lucide-react'
import type { ReactNode } from 'react'
import type { ConsumerRecord } from '../../browser.ts'
import { DataTable } from '../ui/data-table.tsx'
import type { Column } from '../ui/data-table.tsx'
import { formatBytes, formatTime } from '../ui/format.ts'
import { download } from './download.ts'
import { toJsonLine } from './payload.ts'
import { Preview } from './record-details.tsx'
import { useRecordDrawer } from './record-drawer.tsx'

interface Props {
  readonly records: readonly ConsumerRecord[]
  readonly summary: ReactNode
  readonly controls: ReactNode
  readonly empty: ReactNode
}

export function RecordsTable({ records, summary, controls, empty }: Props): ReactNode {
  const [drawer, open] = useRecordDrawer()
  const save = (): void => {
    const ordered = records.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset)
    download(`${records[0]!.topic}.ndjson`, ordered.map(toJsonLine))
  }
  return (
    <>
      <div className="toolbar records-summary">
        {summary}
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
        rows={records}
        columns={COLUMNS}
        keyOf={({ partition, offset }) => `${partition} ${offset}`}
        maxHeight="max(320px, 100vh - 362px)"
        empty={empty}
        onRowClick={open}
      />
      {drawer}
    </>
  )
}

const COLUMNS: readonly Column<ConsumerRecord>[] = [
  { title: 'Partition', width: '74px', isNumeric: true, cell: ({ partition }) => partition },
  {
    title: 'Offset',
    width: '106px',
    isNumeric: true,
    // Its click reaches the row.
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
  { title: 'Key', cell: ({ key }) => <Preview bytes={key} /> },
  { title: 'Value', width: 'minmax(200px, 3.5fr)', cell: ({ value }) => <Preview bytes={value} /> },
  {
    title: 'Size',
    width: '80px',
    isNumeric: true,
    cell: ({ key, value }) => formatBytes((key?.length ?? 0) + (value?.length ?? 0)),
  },
]
