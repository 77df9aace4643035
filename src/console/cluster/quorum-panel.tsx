/** The voters and observers of the metadata quorum. */
import type { ReactNode } from 'react'
import type { QuorumDescription, QuorumReplica } from '../../browser.ts'
import { DataTable, numberColumn, type Column } from '../ui/data-table.tsx'
import { formatCount, formatTime } from '../ui/format.ts'
import { Empty, Loaded, Panel } from '../ui/states.tsx'
import { Status } from '../ui/text.tsx'
import { isResponsive } from '../../health/assess-health.ts'
import { useQuorum } from './queries.ts'

export function QuorumPanel(): ReactNode {
  const query = useQuorum()
  const aside = query.data && (
    <span className="dimmed">
      Epoch {query.data.leaderEpoch}, high watermark {formatCount(query.data.highWatermark)}
    </span>
  )
  return (
    <Panel title="Metadata quorum" aside={aside}>
      <Loaded query={query}>
        {(quorum) => (
          <DataTable
            label="Metadata quorum"
            rows={[...quorum.voters, ...quorum.observers]}
            columns={columnsOf(quorum)}
            keyOf={({ nodeId, directoryId }) => `${nodeId} ${directoryId ?? ''}`}
            empty={<Empty title="No voters" />}
          />
        )}
      </Loaded>
    </Panel>
  )
}

function columnsOf(quorum: QuorumDescription): Column<QuorumReplica>[] {
  const roleOf = (node: QuorumReplica): string => {
    if (!quorum.voters.includes(node)) return 'Observer'
    return node.nodeId === quorum.leaderId ? 'Leader' : 'Voter'
  }
  return [
    { title: 'Node', width: '180px', cell: ({ nodeId }) => `Node ${nodeId}` },
    {
      title: 'Status',
      cell: (node) =>
        isResponsive(node, quorum) ? (
          <Status tone="good">Up</Status>
        ) : (
          <Status tone="bad">Unresponsive</Status>
        ),
    },
    { title: 'Role', cell: roleOf },
    numberColumn('End offset', ({ logEndOffset }) => logEndOffset),
    numberColumn('Lag', ({ logEndOffset }) =>
      logEndOffset === null ? null : Math.max(0, quorum.highWatermark - logEndOffset),
    ),
    {
      title: 'Last fetch',
      width: 'minmax(200px, 1.1fr)',
      cell: ({ lastFetchTimestamp }) => formatTime(lastFetchTimestamp).slice(0, 19),
    },
  ]
}
