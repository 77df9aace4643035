/** A list of records, of which one can be opened. */
import { Badge, Button, Group } from '@mantine/core'
import { useMutation } from '@tanstack/react-query'
import { Download } from 'lucide-react'
import { useContext, type ReactNode } from 'react'
import type { ConsumerRecord } from '../../browser.ts'
import { READ, useSession } from '../session/session.ts'
import { NoticeContext } from '../ui/notices.tsx'
import { DataTable, type Column } from '../ui/data-table.tsx'
import { counted, formatBytes, formatTime } from '../ui/format.ts'
import { download } from './download.ts'
import { toJsonLine } from './payload.ts'
import { Preview } from './record-details.tsx'
import { useRecordDrawer } from './record-drawer.tsx'
import { Status } from '../ui/text.tsx'
import type { RecordSelection } from './kept-records.ts'
import { KeyPreview } from './key-preview.tsx'
import { integerOf } from './keys.ts'
import { findOutcomes, placeKey } from './outcomes.ts'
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
  const { client } = useSession()
  const notify = useContext(NoticeContext)
  // The file cannot mark a record, so producing it would commit those that are aborted or pending.
  const saving = useMutation({
    mutationFn: async () => {
      const found = await findOutcomes(client, records, AbortSignal.timeout(5 * READ.timeoutMs))
      const committed = records.filter((record) => found.get(placeKey(record)) === 'settled')
      const ordered = committed.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset)
      if (ordered.length > 0) download(`${records[0]!.topic}.ndjson`, ordered.map(toJsonLine))
      const leftCount = records.length - committed.length
      if (leftCount > 0)
        notify({ text: `Left out ${counted(leftCount, 'record')}: not known to be committed` })
    },
  })
  return (
    <>
      <div className="toolbar records-summary">
        {summary}
        {(outcomes.isError || saving.isError) && (
          <Status tone="warn">Cannot check for aborted records</Status>
        )}
        <Group gap="xs" ml="auto">
          {controls}
          <Button
            variant="default"
            size="xs"
            leftSection={<Download size={13} />}
            disabled={records.length === 0}
            loading={saving.isPending}
            onClick={() => saving.mutate()}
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
