/** The unfinished jobs of a queue, a page at a time, with their controls. */
import { Group, SegmentedControl } from '@mantine/core'
import { CalendarClock, Play, X } from 'lucide-react'
import type { ReactNode } from 'react'
import type { Job, JobState, QueueDescription, QueueOffset } from '../../browser.ts'
import { placeText, priorityOf } from '../../inspection/job-text.ts'
import { searchJobs } from '../../inspection/search-jobs.ts'
import { Preview } from '../records/record-details.tsx'
import { navigate, useParameter } from '../route.ts'
import { onGroup, onTopic } from '../session/permissions.ts'
import { READ, useSession } from '../session/session.ts'
import { Action } from '../ui/action.tsx'
import { DataTable, nameColumn, numberColumn, type Column } from '../ui/data-table.tsx'
import { counted, formatCount, formatTime } from '../ui/format.ts'
import { Empty, Loaded, Panel } from '../ui/states.tsx'
import { Name } from '../ui/text.tsx'
import { CancelForm, CancelManyForm, RescheduleForm, RunNowForm } from './job-forms.tsx'
import { usePages } from './use-pages.tsx'
import { ScanStatus, useScan } from './use-scan.tsx'

const PAGE_JOBS = 100
/** The jobs are polled at a long interval, because each listing reads records. */
const POLL_MS = 5000

export const STATE_LABELS = { waiting: 'Waiting', delayed: 'Delayed', running: 'Running', failed: 'Failed' }

const COLUMNS: readonly (Column<Job> & { readonly field?: keyof Job; readonly emptyWidth?: string })[] = [
  { title: 'State', width: '80px', cell: ({ state }) => STATE_LABELS[state] },
  { ...numberColumn<Job>('Deliveries', ({ deliveryCount }) => deliveryCount), width: '84px' },
  {
    title: 'Due',
    width: '170px',
    field: 'dueMs',
    emptyWidth: '60px',
    cell: ({ dueMs }) =>
      dueMs !== null && <span className="dimmed mono">{formatTime(dueMs).slice(0, 19)}</span>,
  },
  { title: 'Name or key', width: 'minmax(100px, 1fr)', cell: ({ key }) => <Preview bytes={key} /> },
  { title: 'Value', width: 'minmax(140px, 2fr)', cell: ({ value }) => <Preview bytes={value} /> },
  {
    title: 'ID',
    field: 'id',
    emptyWidth: '36px',
    width: 'minmax(70px, 0.8fr)',
    cell: nameColumn<Job>('ID', ({ id }) => id ?? '').cell,
  },
  {
    title: 'Last error',
    field: 'error',
    emptyWidth: '80px',
    width: 'minmax(100px, 1.5fr)',
    cell: nameColumn<Job>('Last error', ({ error }) => error ?? '').cell,
  },
]

/** @param text - What to search for; empty for all jobs. */
export function JobsPanel({
  queue,
  text,
}: {
  readonly queue: QueueDescription
  readonly text: string
}): ReactNode {
  const { groupId, deadLetters } = queue
  const { client } = useSession()
  const [parameter, setState] = useParameter('state')
  const state = Object.hasOwn(STATE_LABELS, parameter) ? (parameter as JobState) : undefined
  const { after, buttons } = usePages<QueueOffset>(`${parameter} ${text}`)
  const scan = useScan(
    ['jobs', groupId, state, text, after && placeText(after)],
    (signal) =>
      searchJobs(client, groupId, {
        ...READ,
        states: state && [state],
        text,
        after,
        limit: PAGE_JOBS,
        signal,
      }),
    () => text === '' && POLL_MS,
  )
  const { rows = [], next = null, searchedCount = 0 } = scan.query.data?.found ?? {}
  const hasPriorities = (queue.settings.priorities?.length ?? 0) > 1
  const priority: Column<Job> = {
    title: 'Priority',
    width: '80px',
    cell: (job) => <Name text={priorityOf(queue, job.topic)!} />,
  }
  const columns: Column<Job>[] = [
    {
      title: 'Job',
      width: hasPriorities ? 'minmax(220px, 1.3fr)' : 'minmax(150px, 1.3fr)',
      cell: (job) => <Name text={placeText(job)} to={['queues', groupId, placeText(job)]} />,
    },
    ...(hasPriorities ? [priority] : []),
    // Shrink columns that are empty on this page, to leave more width for the value and the error.
    ...COLUMNS.map((column) =>
      column.emptyWidth !== undefined && rows.every((job) => (job[column.field!] ?? null) === null)
        ? { ...column, width: column.emptyWidth }
        : column,
    ),
    {
      title: 'Actions',
      width: '108px',
      // Stop click events here, because clicks in the controls' dialogs would otherwise bubble up to the row.
      cell: (job) => (
        <Group gap={2} wrap="nowrap" onClick={(event) => event.stopPropagation()}>
          <JobControls groupId={groupId} job={job} look="icon" />
        </Group>
      ),
    },
  ]
  const aside = (
    <Group gap="xs">
      {state !== 'running' && state !== 'failed' && text === '' && rows.length > 0 && (
        <Action
          needs={[onGroup('READ', groupId)]}
          label={state ? `Cancel all ${state}` : 'Cancel all'}
          icon={X}
        >
          <CancelManyForm groupId={groupId} states={state ? [state] : ['waiting', 'delayed']} />
        </Action>
      )}
      {buttons(scan.isRunning ? null : next)}
      <SegmentedControl
        size="xs"
        aria-label="State of the jobs"
        value={state ?? 'all'}
        data={Object.entries({ all: 'All', ...STATE_LABELS }).map(([value, label]) => ({ value, label }))}
        onChange={(value) => setState(value === 'all' ? '' : value)}
      />
    </Group>
  )
  const empty =
    state === 'failed' && deadLetters !== 0 ? (
      <Empty
        title={`Failed jobs are listed under Dead letters${deadLetters === null ? '' : `: ${formatCount(deadLetters)}`}`}
      >
        A job appears here only until it is copied to the dead-letter topic.
      </Empty>
    ) : (
      <Empty
        title={`No ${state ?? 'unfinished'} jobs${text === '' ? '' : ' match'}${after ? ' on this page' : ''}`}
      />
    )
  return (
    <Panel title="Jobs" aside={aside}>
      {text !== '' && (
        <ScanStatus scan={scan}>
          Found {formatCount(rows.length)} in {counted(searchedCount, 'job')}
        </ScanStatus>
      )}
      <Loaded query={scan.query}>
        {(scanned) => (
          <DataTable
            label="Jobs"
            rows={rows}
            columns={columns}
            firstOnPhone={['Job', 'State', 'Value']}
            keyOf={placeText}
            maxHeight="300px"
            onRowClick={(job) => navigate('queues', groupId, placeText(job))}
            empty={scanned.state === 'done' && empty}
          />
        )}
      </Loaded>
    </Panel>
  )
}

interface ControlsProps {
  readonly groupId: string
  readonly job: Job
  readonly look: 'icon' | 'default'
}

export function JobControls({ groupId, job, look }: ControlsProps): ReactNode {
  if (job.state !== 'waiting' && job.state !== 'delayed') return null
  const shared = { needs: [onGroup('READ', groupId), onTopic('READ', job.topic)], look }
  const name = look === 'icon' ? `job ${placeText(job)}` : 'job'
  return (
    <>
      <Action {...shared} label={`Cancel ${name}`} icon={X}>
        <CancelForm groupId={groupId} job={job} />
      </Action>
      <Action {...shared} label={`Reschedule ${name}`} icon={CalendarClock}>
        <RescheduleForm groupId={groupId} job={job} />
      </Action>
      {job.state === 'delayed' && (
        <Action {...shared} label={`Run ${name} now`} icon={Play}>
          <RunNowForm groupId={groupId} job={job} />
        </Action>
      )}
    </>
  )
}
