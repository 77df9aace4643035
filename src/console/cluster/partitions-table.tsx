/** Partitions with their leader, replicas and offsets. */
import type { ReactNode } from 'react'
import { maxOf } from '../../base/arrays.ts'
import { DataTable, nameColumn, numberColumn, type Column } from '../ui/data-table.tsx'
import { formatBytes } from '../ui/format.ts'
import { Empty } from '../ui/states.tsx'
import { Status } from '../ui/text.tsx'
import {
  describeReplica,
  isUnderReplicated,
  replicaLag,
  replicaState,
  type PartitionRow,
} from './partitions.ts'
import { MoveAction } from './move-action.tsx'

const COLUMNS: readonly Column<PartitionRow>[] = [
  { ...numberColumn('Partition', ({ partition }) => partition, String), width: '84px' },
  {
    title: 'Leader',
    cell: ({ leader }) => (leader === null ? <Status tone="bad">None</Status> : `Broker ${leader}`),
    sortBy: ({ leader }) => leader,
  },
  {
    title: 'Replicas',
    width: 'minmax(120px, 1.2fr)',
    cell: (row) =>
      row.replicas.map((id) => (
        <span
          key={id}
          className="replica"
          data-state={replicaState(row, id)}
          title={describeReplica(row, id)}
        >
          {id}
        </span>
      )),
  },
  {
    title: 'In sync',
    width: '96px',
    cell: (row) => (
      <Status tone={isUnderReplicated(row) ? 'warn' : 'good'}>
        {row.isr.length} of {row.replicas.length}
      </Status>
    ),
    sortBy: ({ isr }) => isr.length,
  },
  numberColumn('Largest lag', largestLag),
  numberColumn('Start offset', ({ usage }) => usage?.startOffset ?? null),
  numberColumn('End offset', ({ usage }) => usage?.endOffset ?? null),
  numberColumn('Size', ({ usage }) => usage?.sizeBytes ?? null, formatBytes),
  { title: '', width: '48px', cell: (row) => <MoveAction row={row} /> },
]

interface Props {
  readonly rows: readonly PartitionRow[]
  readonly showsTopic?: boolean
}

export function PartitionsTable({ rows, showsTopic = false }: Props): ReactNode {
  return (
    <DataTable
      label="Partitions"
      rows={rows}
      maxHeight="max(320px, 100vh - 300px)"
      columns={
        showsTopic ? [nameColumn<PartitionRow>('Topic', ({ topic }) => topic, 'topics'), ...COLUMNS] : COLUMNS
      }
      keyOf={({ topic, partition }) => `${topic} ${partition}`}
      empty={<Empty title="No partitions to show" />}
    />
  )
}

/** The largest lag among the replicas, or null if any replica's lag is unknown. */
function largestLag(row: PartitionRow): number | null {
  const lags = row.replicas.map((id) => replicaLag(row, id))
  return lags.every((lag) => lag !== null) ? maxOf(lags) : null
}
