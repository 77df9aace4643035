/** The members of a consumer group or a queue. */
import type { ReactNode } from 'react'
import type { GroupMember } from '../../browser.ts'
import { DataTable, nameColumn, numberColumn, type Column } from '../ui/data-table.tsx'

const COLUMNS: readonly Column<GroupMember>[] = [
  nameColumn('Client', ({ clientId }) => clientId),
  nameColumn('Member', ({ instanceId, memberId }) => instanceId ?? memberId),
  nameColumn('Host', ({ clientHost }) => clientHost.replace(/^\//, '')),
  nameColumn('Assignment', ({ assignment }) =>
    (assignment ?? []).map(({ topic, partition }) => `${topic}-${partition}`).join(', '),
  ),
  numberColumn('Partitions', ({ assignment }) => assignment?.length ?? null),
]

interface Props {
  readonly members: readonly GroupMember[]
  readonly empty: ReactNode
}

export function MembersTable({ members, empty }: Props): ReactNode {
  return (
    <DataTable
      label="Members"
      rows={members}
      columns={COLUMNS}
      keyOf={({ memberId }) => memberId}
      maxHeight="320px"
      empty={empty}
    />
  )
}
