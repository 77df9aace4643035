/** The unfinished jobs of a queue, a page at a time, with their controls. */
import { Button, Group, SegmentedControl } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { CalendarClock, Play, X } from 'lucide-react'
import { useState } from 'react'
import type { ReactNode } from 'react'
import type { Job, JobState, QueueOffset } from '../../browser.ts'
import { Preview } from '../records/record-details.tsx'
import { onGroup, onTopic } from '../session/permissions.ts'
import { READ, useSession } from '../session/session.ts'
import { Action } from '../ui/action.tsx'
import { DataTable, nameColumn, numberColumn } from '../ui/data-table.tsx'
import type { Column } from '../ui/data-table.tsx'
import { formatTime } from '../ui/format.ts'
import { Empty, Loaded, Panel } from '../ui/states.tsx'
import { CancelForm, CancelManyForm, nameOf, RescheduleForm, RunNowForm } from './job-forms.tsx'

const PAGE_JOBS = 100
/** Each listing reads records. */
const POLL_MS = 5000
const LABELS = { all: 'All', waiting: 'Waiting', delayed: 'Delayed', running: 'Running', failed: 'Failed' }

interface View {
  readonly state: JobState | 'all'
  /** The last job of each earlier page. */
  readonly pageEnds: readonly QueueOffset[]
}

const COLUMNS: readonly Column<Job>[] = [
  { title: 'Job', width: 'minmax(150px, 1.2fr)', cell: nameColumn('Job', nameOf).cell },
  { title: 'State', width: '90px', cell: ({ state }) => LABELS[state] },
  numberColumn('Deliveries', ({ deliveryCount }) => deliveryCount),
  {
    title: 'Due',
    width: '170px',
    cell: ({ dueMs }) =>
      dueMs !== null && <span className="dimmed mono">{formatTime(dueMs).slice(0, 19)}</span>,
  },
  { title: 'Key', width: 'minmax(100px, 1fr)', cell: ({ key }) => <Preview bytes={key} /> },
  { title: 'Value', width: 'minmax(100px, 1.5fr)', cell: ({ value }) => <Preview bytes={value} /> },
  { title: 'ID', width: 'minmax(80px, 1fr)', cell: nameColumn<Job>('ID', ({ id }) => id ?? '').cell },
  {
    title: 'Last error',
    width: 'minmax(100px, 1.5fr)',
    cell: nameColumn<Job>('Last error', ({ error }) => error ?? '').cell,
  },
]

export function JobsPanel({ groupId }: { readonly groupId: string }): ReactNode {
  const { admin } = useSession()
  const [{ state, pageEnds }, setView] = useState<View>({ state: 'all', pageEnds: [] })
  const after = pageEnds.at(-1)
  const query = useQuery({
    queryKey: ['jobs', groupId, state, after && nameOf(after)],
    refetchInterval: POLL_MS,
    gcTime: 0,
    queryFn: () =>
      admin.listJobs(groupId, {
        ...READ,
        states: state === 'all' ? undefined : [state],
        limit: PAGE_JOBS + 1,
        after,
      }),
  })
  const pageEnd =
    query.data !== undefined && query.data.length > PAGE_JOBS ? query.data[PAGE_JOBS - 1] : undefined
  const controls: Column<Job> = {
    title: 'Actions',
    width: '120px',
    cell: (job) => <JobControls groupId={groupId} job={job} />,
  }
  const aside = (
    <Group gap="xs">
      {state !== 'running' && state !== 'failed' && (query.data?.length ?? 0) > 0 && (
        <Action
          needs={[onGroup('READ', groupId)]}
          label={state === 'all' ? 'Cancel all' : `Cancel all ${state}`}
          icon={X}
        >
          <CancelManyForm groupId={groupId} states={state === 'all' ? ['waiting', 'delayed'] : [state]} />
        </Action>
      )}
      {after !== undefined && (
        <Button
          size="xs"
          variant="default"
          onClick={() => setView({ state, pageEnds: pageEnds.slice(0, -1) })}
        >
          Previous
        </Button>
      )}
      {pageEnd !== undefined && (
        <Button
          size="xs"
          variant="default"
          onClick={() => setView({ state, pageEnds: [...pageEnds, pageEnd] })}
        >
          Next
        </Button>
      )}
      <SegmentedControl
        size="xs"
        aria-label="State of the jobs"
        value={state}
        data={Object.entries(LABELS).map(([value, label]) => ({ value, label }))}
        onChange={(value) => setView({ state: value as View['state'], pageEnds: [] })}
      />
    </Group>
  )
  return (
    <Panel title="Jobs" aside={aside}>
      <Loaded query={query}>
        {(jobs) => (
          <DataTable
            label="Jobs"
            rows={jobs.slice(0, PAGE_JOBS)}
            columns={[...COLUMNS, controls]}
            keyOf={nameOf}
            maxHeight="300px"
            empty={<Empty title={`No ${state === 'all' ? 'unfinished' : state} jobs`} />}
          />
        )}
      </Loaded>
    </Panel>
  )
}

function JobControls({ groupId, job }: { readonly groupId: string; readonly job: Job }): ReactNode {
  if (job.state !== 'waiting' && job.state !== 'delayed') return null
  const shared = { needs: [onGroup('READ', groupId), onTopic('READ', job.topic)], look: 'icon' } as const
  return (
    <Group gap={2} wrap="nowrap">
      <Action {...shared} label={`Cancel job ${nameOf(job)}`} icon={X}>
        <CancelForm groupId={groupId} job={job} />
      </Action>
      <Action {...shared} label={`Reschedule job ${nameOf(job)}`} icon={CalendarClock}>
        <RescheduleForm groupId={groupId} job={job} />
      </Action>
      {job.state === 'delayed' && (
        <Action {...shared} label={`Run job ${nameOf(job)} now`} icon={Play}>
          <RunNowForm groupId={groupId} job={job} />
        </Action>
      )}
    </Group>
  )
}
