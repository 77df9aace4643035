/** The mirrors that copy into this cluster: their lag by partition, and what they do not copy. */
import { Alert, Badge } from '@mantine/core'
import { useQuery, type UseQueryResult } from '@tanstack/react-query'
import { Info, Lock, SearchX, TriangleAlert } from 'lucide-react'
import type { ReactNode } from 'react'
import {
  isStale,
  MIRROR_STATUS_PREFIX,
  readMirrorStatuses,
  type MirrorFinding,
  type MirrorPartitionStatus,
  type MirrorStatus,
} from '../../health/mirror-status.ts'
import { READ, useSession } from '../session/session.ts'
import { DataTable, nameColumn, numberColumn, type Column } from '../ui/data-table.tsx'
import { counted, formatAge, formatBytes, formatCount, formatDuration, sumOf, visible } from '../ui/format.ts'
import { Empty, Loaded, Page, Panel } from '../ui/states.tsx'
import { Name, Stat, Status } from '../ui/text.tsx'

interface Mirror extends MirrorStatus {
  /**
   * Whether the mirror's status was already out of date when the page read it. This is not recomputed later, so that a page that
   * has lost its own connection does not show the mirror as inactive.
   */
  readonly isStale: boolean
}

const duration = (ms: number | null): string => (ms === null ? '–' : formatDuration(ms))
const errorsOf = ({ findings }: Mirror): MirrorFinding[] =>
  findings.filter(({ severity }) => severity === 'error')
const stuckCountOf = ({ partitions }: Mirror): number => partitions.filter(({ isStuck }) => isStuck).length
const partitionCountOf = ({ partitions, omitted }: Mirror): number => partitions.length + omitted.partitions
const lagOf = ({ partitions }: Mirror): number | null => sumOf(partitions.map(({ lagRecords }) => lagRecords))
const lagMsOf = ({ partitions }: Mirror): number | null =>
  partitions.length === 0 ? null : partitions.reduce((most, { lagMs }) => Math.max(most, lagMs), 0)

const MIRROR_COLUMNS: readonly Column<Mirror>[] = [
  nameColumn('Mirror', ({ name }) => name, 'mirrors'),
  { title: 'State', cell: (mirror) => <State mirror={mirror} /> },
  nameColumn('Source cluster', ({ sourceClusterId }) => sourceClusterId ?? '–'),
  numberColumn('Partitions', partitionCountOf),
  numberColumn('Stuck', stuckCountOf),
  numberColumn('Record lag', lagOf),
  numberColumn('Time lag', lagMsOf, duration),
]

const PARTITION_COLUMNS: readonly Column<MirrorPartitionStatus>[] = [
  nameColumn('Topic', ({ topic }) => topic, 'topics'),
  numberColumn('Partition', ({ partition }) => partition, String),
  numberColumn('Source end', ({ sourceEndOffset }) => sourceEndOffset),
  numberColumn('Copied end', ({ copiedEndOffset }) => copiedEndOffset),
  numberColumn('Record lag', ({ lagRecords }) => lagRecords),
  numberColumn('Time lag', ({ lagMs }) => lagMs, duration),
  {
    title: 'State',
    cell: ({ isStuck, lagRecords }) =>
      isStuck ? (
        <Status tone="bad">Stuck</Status>
      ) : (
        <Status tone="neutral">
          {lagRecords === null ? 'Unknown' : lagRecords === 0 ? 'Caught up' : 'Behind'}
        </Status>
      ),
    sortBy: ({ isStuck }) => Number(!isStuck),
  },
]

export function MirrorsPage(): ReactNode {
  const empty = (
    <Empty title="No mirror copies into this cluster">
      Start one with <code>millrace mirror run</code>.
    </Empty>
  )
  return (
    <Page title="Mirrors">
      <div className="panel">
        <Loaded query={useMirrors()}>
          {(mirrors) =>
            mirrors === 'denied' ? (
              <Denied />
            ) : (
              <DataTable
                label="Mirrors"
                rows={mirrors}
                columns={MIRROR_COLUMNS}
                keyOf={({ name }) => name}
                empty={empty}
              />
            )
          }
        </Loaded>
      </div>
    </Page>
  )
}

export function MirrorPage({ name }: { readonly name: string }): ReactNode {
  const query = useMirrors()
  const mirror = query.data === 'denied' ? undefined : query.data?.find((one) => one.name === name)
  return (
    <Page
      title={name}
      parent={{ path: 'mirrors', label: 'Mirrors' }}
      badge={mirror && <State mirror={mirror} />}
    >
      <Loaded query={query}>
        {(mirrors) =>
          mirrors === 'denied' ? (
            <Denied />
          ) : mirror === undefined ? (
            <Empty icon={SearchX} title="Not found">
              No mirror of this name has stored a status in this cluster.
            </Empty>
          ) : (
            <Details mirror={mirror} />
          )
        }
      </Loaded>
    </Page>
  )
}

function useMirrors(): UseQueryResult<Mirror[] | 'denied'> {
  const { client } = useSession()
  return useQuery({
    queryKey: ['mirrors'],
    queryFn: async () =>
      (await readMirrorStatuses(client, READ))?.map((one) => ({
        ...one,
        isStale: isStale(one, Date.now()),
      })) ?? 'denied',
  })
}

function Denied(): ReactNode {
  return (
    <Empty icon={Lock} title="Not permitted">
      This page needs READ on the keys under {MIRROR_STATUS_PREFIX}, and DESCRIBE on the topic of the key
      store.
    </Empty>
  )
}

function State({ mirror }: { readonly mirror: Mirror }): ReactNode {
  if (mirror.isStale) return <Badge color="red">Inactive</Badge>
  const hasErrors = errorsOf(mirror).length > 0 || stuckCountOf(mirror) > 0
  return hasErrors ? <Badge color="yellow">Has errors</Badge> : <Badge color="green">Active</Badge>
}

function Details({ mirror }: { readonly mirror: Mirror }): ReactNode {
  const { partitions, omitted, findings, updatedMs } = mirror
  const stuckCount = stuckCountOf(mirror)
  return (
    <>
      {mirror.isStale && updatedMs > 0 && (
        <Alert color="red" icon={<TriangleAlert size={18} />} py="sm" className="wrapping">
          No instance has stored a status for {formatAge(updatedMs)}. The figures below are that old, and the
          real lag may be larger. Start <code>millrace mirror run</code>.
        </Alert>
      )}
      <div className="stats">
        <Stat
          label="Record lag"
          detail={omitted.partitions > 0 ? 'Of the listed partitions' : 'Of all partitions'}
        >
          {formatCount(lagOf(mirror))}
        </Stat>
        <Stat
          label="Time lag"
          detail={
            mirror.isConsistent ? `Age of the cut: ${formatAge(mirror.cutMs)}` : 'Of the slowest partition'
          }
        >
          {duration(lagMsOf(mirror))}
        </Stat>
        <Stat
          label="Stuck"
          detail={`Of ${counted(partitionCountOf(mirror), 'partition')}`}
          tone={stuckCount > 0 ? 'bad' : 'neutral'}
        >
          {formatCount(stuckCount)}
        </Stat>
        <Stat label="Copied" detail={`${counted(mirror.copiedRecords, 'record')} by this instance`}>
          {formatBytes(mirror.copiedBytes)}
        </Stat>
        <Stat label="Source last seen" detail={<Name text={mirror.sourceClusterId ?? ''} />}>
          {mirror.sourceSeenMs === null ? 'Never' : `${formatAge(mirror.sourceSeenMs)} ago`}
        </Stat>
      </div>
      <Findings role="alert" findings={errorsOf(mirror)} />
      <Findings role="note" findings={findings.filter(({ severity }) => severity === 'note')} />
      {omitted.findings > 0 && (
        <p className="dimmed">{counted(omitted.findings, 'more finding')} did not fit into the status.</p>
      )}
      <Panel
        title="Partitions"
        aside={
          omitted.partitions > 0 && (
            <span className="dimmed">{formatCount(omitted.partitions)} with less lag are not listed</span>
          )
        }
      >
        <DataTable
          label="Partitions"
          rows={partitions.map((one, index) => ({ ...one, index }))}
          columns={PARTITION_COLUMNS}
          keyOf={(one: MirrorPartitionStatus & { readonly index: number }) => one.index}
          empty={<Empty title="No partition is being copied" />}
        />
      </Panel>
    </>
  )
}

function Findings({
  role,
  findings,
}: {
  readonly role: 'alert' | 'note'
  readonly findings: readonly MirrorFinding[]
}): ReactNode {
  if (findings.length === 0) return null
  const [color, Icon] = role === 'alert' ? ['yellow', TriangleAlert] : ['gray', Info]
  return (
    <Alert role={role} color={color} icon={<Icon size={18} />} py="sm" className="wrapping">
      <div style={{ maxHeight: '30vh', overflowY: 'auto' }}>
        {findings.map(({ code, subject, message, remedy }, index) => (
          <div key={index} className="finding" data-name={code}>
            <strong>{visible(subject)}</strong>: {visible(message)}.{' '}
            <span className="dimmed">{visible(remedy)}.</span>
          </div>
        ))}
      </div>
    </Alert>
  )
}
