/** A plan of the balancer: each broker's load before and after, and the moves. */
import type { ReactNode } from 'react'
import type { BalanceMove, BalancePlan, BrokerLoad } from '../../browser.ts'
import { DataTable, nameColumn, numberColumn, type Column } from '../ui/data-table.tsx'
import { counted, formatBytes, formatCount } from '../ui/format.ts'
import { Empty, Panel } from '../ui/states.tsx'

type Broker = BalancePlan['brokers'][number]

const BROKER_COLUMNS: readonly Column<Broker>[] = [
  nameColumn('Broker', ({ brokerId, isExcluded }) => `Broker ${brokerId}${isExcluded ? ' (excluded)' : ''}`),
  nameColumn('Rack', ({ rack }) => rack ?? ''),
  loadColumn('Replicas', 'replicas', formatCount),
  loadColumn('Leaders', 'leaders', formatCount),
  loadColumn('Stored', 'bytes', formatBytes),
]

const MOVE_COLUMNS: readonly Column<BalanceMove>[] = [
  nameColumn('Topic', ({ topic }) => topic, 'topics'),
  numberColumn('Partition', ({ partition }) => partition, String),
  { title: 'From', cell: ({ from }) => from.join(', ') },
  { title: 'To', cell: ({ to }) => to.join(', ') },
  numberColumn(
    'To copy',
    ({ from, to, sizeBytes }) => sizeBytes * to.filter((id) => !from.includes(id)).length,
    formatBytes,
  ),
]

export function PlanTables({ plan }: { readonly plan: BalancePlan }): ReactNode {
  const { brokers, moves, totalCount } = plan
  const summary =
    moves.length < totalCount
      ? `${summaryOf(plan)}; the first ${formatCount(moves.length)} are listed`
      : summaryOf(plan)
  return (
    <>
      <Panel title="Load now and after the plan">
        <DataTable
          label="Load"
          rows={brokers}
          columns={BROKER_COLUMNS}
          keyOf={({ brokerId }) => brokerId}
          maxHeight="320px"
          empty={null}
        />
      </Panel>
      <Panel title="Planned moves" aside={totalCount > 0 && <span className="dimmed">{summary}</span>}>
        <DataTable
          label="Planned moves"
          rows={moves}
          columns={MOVE_COLUMNS}
          keyOf={({ topic, partition }) => `${topic} ${partition}`}
          maxHeight="400px"
          empty={<Empty title="The cluster is balanced" />}
        />
      </Panel>
    </>
  )
}

export function summaryOf({ totalCount, replicaMoveCount, totalBytes }: BalancePlan): string {
  return `${counted(totalCount, 'partition')}, ${counted(replicaMoveCount, 'new replica')}, ${formatBytes(totalBytes)} to copy`
}

function loadColumn(
  title: string,
  field: keyof BrokerLoad,
  format: (value: number) => string,
): Column<Broker> {
  return {
    title,
    width: 'minmax(170px, 1fr)',
    isNumeric: true,
    cell: ({ before, after }) =>
      before[field] === after[field]
        ? format(before[field])
        : `${format(before[field])} → ${format(after[field])}`,
    sortBy: ({ before }) => before[field],
  }
}
