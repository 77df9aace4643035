/** The unfinished jobs of a queue, a page at a time, and the form that cancels one. */
import { Button, Group, SegmentedControl, Text } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { X } from 'lucide-react'
import { useState } from 'react'
import type { ReactNode } from 'react'
import type { Job, JobState, QueueOffset } from '../../browser.ts'
import { Preview } from '../records/record-details.tsx'
import { onGroup, onTopic } from '../session/permissions.ts'
import { READ, useSession } from '../session/session.ts'
import { Action, ActionForm } from '../ui/action.tsx'
import { DataTable, nameColumn, numberColumn } from '../ui/data-table.tsx'
import type { Column } from '../ui/data-table.tsx'
import { formatTime } from '../ui/format.ts'
import { Empty, Loaded, Panel } from '../ui/states.tsx'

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
    width: '190px',
    cell: ({ dueMs }) =>
      dueMs !== null && <span className="dimmed mono">{formatTime(dueMs).slice(0, 19)}</span>,
  },
  { title: 'Key', width: 'minmax(100px, 1fr)', cell: ({ key }) => <Preview bytes={key} /> },
  { title: 'Value', width: 'minmax(160px, 2fr)', cell: ({ value }) => <Preview bytes={value} /> },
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
  const cancel: Column<Job> = {
    title: 'Cancel',
    width: '80px',
    cell: (job) =>
      (job.state === 'waiting' || job.state === 'delayed') && (
        <Action
          needs={[onGroup('READ', groupId), onTopic('READ', job.topic)]}
          label={`Cancel job ${nameOf(job)}`}
          icon={X}
          look="icon"
        >
          <CancelForm groupId={groupId} job={job} />
        </Action>
      ),
  }
  const aside = (
    <Group gap="xs">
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
            columns={[...COLUMNS, cancel]}
            keyOf={nameOf}
            maxHeight="300px"
            empty={<Empty title={`No ${state === 'all' ? 'unfinished' : state} jobs`} />}
          />
        )}
      </Loaded>
    </Panel>
  )
}

function CancelForm({ groupId, job }: { readonly groupId: string; readonly job: Job }): ReactNode {
  const { admin } = useSession()
  const run = async (): Promise<string> =>
    (await admin.cancelJob(groupId, job))
      ? `Cancelled job ${nameOf(job)}`
      : `Job ${nameOf(job)} was already finished`
  return (
    <ActionForm submit="Cancel the job" run={run} isDestructive>
      <Text size="sm">This queue will not run the job. Its record stays in the topic.</Text>
    </ActionForm>
  )
}

function nameOf({ topic, partition, offset }: QueueOffset): string {
  return `${topic}:${partition}:${offset}`
}
