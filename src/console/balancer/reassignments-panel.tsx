/** The partitions that are moving, by the balancer or by a reassignment. */
import { useQuery } from '@tanstack/react-query'
import { Undo2 } from 'lucide-react'
import type { ReactNode } from 'react'
import type { Reassignment } from '../../browser.ts'
import { onCluster } from '../session/permissions.ts'
import { READ, useSession } from '../session/session.ts'
import { Action, ConfirmForm, type Run } from '../ui/action.tsx'
import { DataTable, nameColumn, numberColumn, type Column } from '../ui/data-table.tsx'
import { Panel } from '../ui/states.tsx'

const COLUMNS: readonly Column<Reassignment>[] = [
  nameColumn('Topic', ({ topic }) => topic, 'topics'),
  numberColumn('Partition', ({ partition }) => partition, String),
  { title: 'Adding', cell: ({ adding }) => adding.join(', ') },
  { title: 'Removing', cell: ({ removing }) => removing.join(', ') },
  { title: '', width: '48px', cell: (move) => <CancelMove {...move} /> },
]

/** Renders nothing while no partition moves. The user must be allowed to describe the cluster. */
export function ReassignmentsPanel({ topic }: { readonly topic?: string }): ReactNode {
  const { controllerProbe } = useSession()
  const { data = [] } = useQuery({
    queryKey: ['reassignments'],
    queryFn: () => controllerProbe.admin().listPartitionReassignments(null, READ),
  })
  const rows = data.filter((move) => topic === undefined || move.topic === topic)
  if (rows.length === 0) return null
  return (
    <Panel title="Moving now">
      <DataTable
        label="Moving now"
        rows={rows}
        columns={COLUMNS}
        keyOf={(move) => `${move.topic} ${move.partition}`}
        maxHeight="280px"
        empty={null}
      />
    </Panel>
  )
}

function CancelMove({ topic, partition }: Reassignment): ReactNode {
  const { admin } = useSession()
  const run: Run = async (options) => {
    await admin.alterPartitionReassignments([{ topic, partition, replicas: null }], options)
    return `Cancelled the move of ${topic}-${partition}`
  }
  return (
    <Action
      label={`Cancel the move of ${topic}-${partition}`}
      icon={Undo2}
      look="icon"
      needs={[onCluster('ALTER')]}
    >
      <ConfirmForm submit="Cancel the move" run={run}>
        The partition returns to its previous replicas. A running balancer may move it again.
      </ConfirmForm>
    </Action>
  )
}
