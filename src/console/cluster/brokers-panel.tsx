/** The brokers with their load and disks. */
import { Badge, Progress } from '@mantine/core'
import type { ReactNode } from 'react'
import type { BrokerDescription, ClusterDescription } from '../../browser.ts'
import { DataTable, nameColumn, numberColumn, type Column } from '../ui/data-table.tsx'
import { formatBytes, sumOf } from '../ui/format.ts'
import { Empty, Panel } from '../ui/states.tsx'
import { Name, Status } from '../ui/text.tsx'
import { replicaLag, type PartitionRow } from './partitions.ts'
import { useController, useDisks, type Disk } from './queries.ts'

const NEARLY_FULL_PERCENT = 90

interface Props {
  readonly cluster: ClusterDescription
  readonly partitions: readonly PartitionRow[]
}

export function BrokersPanel({ cluster, partitions }: Props): ReactNode {
  const disks = useDisks()
  const isLost = useController() === 'lost'
  const columns: Column<BrokerDescription>[] = [
    {
      title: 'Broker',
      width: '170px',
      cell: ({ id }) => (
        <>
          <Name text={`Broker ${id}`} to={['brokers', id]} />
          {id === cluster.controllerId && !isLost && <Badge>Controller</Badge>}
        </>
      ),
    },
    {
      title: 'Status',
      width: isLost ? '104px' : '76px',
      cell: ({ id, isFenced }) =>
        isLost && !isFenced && disks?.has(id) !== true ? (
          <Status tone="neutral">Unknown</Status>
        ) : (
          <Status tone={isFenced ? 'bad' : 'good'}>{isFenced ? 'Down' : 'Up'}</Status>
        ),
    },
    nameColumn('Address', ({ host, port, rack }) => `${host}:${port}${rack === null ? '' : ` (${rack})`}`),
    {
      ...nameColumn<BrokerDescription>('Version', ({ id }) => {
        if (disks === undefined) return '–'
        const build = disks.get(id)?.build
        return build === undefined ? 'Unknown' : `${build.version} (${build.commit})`
      }),
      width: 'minmax(112px, 2fr)',
    },
    narrow(numberColumn('Leaders', ({ id }) => partitions.filter(({ leader }) => leader === id).length)),
    narrow(
      numberColumn('Replicas', ({ id }) => partitions.filter(({ replicas }) => replicas.includes(id)).length),
    ),
    numberColumn('Lag', ({ id }) => sumOf(partitions.map((row) => replicaLag(row, id)))),
    narrow(numberColumn('Stored', ({ id }) => disks?.get(id)?.logBytes ?? null, formatBytes)),
    { title: 'Disk', width: 'minmax(166px, 1.6fr)', cell: ({ id }) => <DiskBar disk={disks?.get(id)} /> },
  ]
  return (
    <Panel title="Brokers">
      <DataTable
        label="Brokers"
        rows={cluster.brokers}
        columns={columns}
        keyOf={({ id }) => id}
        empty={<Empty title="No brokers" />}
      />
    </Panel>
  )
}

/** Narrows a column, so that all columns fit a window of 1280 px. */
function narrow(column: Column<BrokerDescription>): Column<BrokerDescription> {
  return { ...column, width: 'minmax(72px, 0.9fr)' }
}

function DiskBar({ disk }: { readonly disk: Disk | undefined }): ReactNode {
  const { totalBytes = null, usableBytes = null } = disk ?? {}
  if (totalBytes === null || usableBytes === null || totalBytes === 0) return formatBytes(null)
  const percent = Math.round(100 * (1 - usableBytes / totalBytes))
  return (
    <>
      <Progress
        value={percent}
        color={percent >= NEARLY_FULL_PERCENT ? 'red' : 'blue'}
        size="sm"
        flex={1}
        maw={70}
        aria-label="Disk used"
      />
      <span className="dimmed">{formatBytes(usableBytes)} free</span>
    </>
  )
}
