/** The unfinished jobs of a queue, a page at a time, with their controls. */
import { Group, SegmentedControl } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { CalendarClock, Play, Square, X } from 'lucide-react'
import type { ReactNode } from 'react'
import type { JobState, QueueDescription, QueueOffset } from '../../browser.ts'
import { listNamedJobs, type JobRow as Row } from '../../inspection/find-named-job.ts'
import { placeText, priorityOf } from '../../inspection/job-text.ts'
import { searchJobs } from '../../inspection/search-jobs.ts'
import { toText } from '../records/payload.ts'
import { Preview } from '../records/record-details.tsx'
import { hrefOf, useParameter } from '../route.ts'
import { onGroup, onTopic } from '../session/permissions.ts'
import { READ, useSession } from '../session/session.ts'
import { Action } from '../ui/action.tsx'
import { DataTable, useIsPhone, type Column } from '../ui/data-table.tsx'
import { counted, formatCount, formatDuration, formatTime } from '../ui/format.ts'
import { Empty, ErrorAlert, Loaded, Panel } from '../ui/states.tsx'
import { Name } from '../ui/text.tsx'
import type { ShownTopic } from '../ui/unchanged.ts'
import { CancelForm, CancelManyForm, RescheduleForm, RunNowForm } from './job-forms.tsx'
import { usePages } from './use-pages.tsx'
import { isCheap, ScanStatus, useScan } from './use-scan.tsx'

const PAGE_JOBS = 100
/** The jobs are polled at a long interval, because each listing reads records. */
const POLL_MS = 5000

export const STATE_LABELS = { waiting: 'Waiting', delayed: 'Delayed', running: 'Running', failed: 'Failed' }

const ROW_LABELS = { ...STATE_LABELS, completed: 'Completed', cancelled: 'Cancelled', unknown: 'Ended' }

const DUE_COLUMN: Column<Row> = {
  title: 'Due',
  width: '96px',
  cell: ({ dueMs }) =>
    dueMs !== null && (
      <span className="name" title={formatTime(dueMs).slice(0, 19)}>
        in {formatDuration(Math.max(0, dueMs - Date.now()))}
      </span>
    ),
}

/** The address includes the name of a job whose record may be deleted, because its outcome is found only by that name. */
function pageOf(groupId: string, job: Row): string {
  return hrefOf(['queues', groupId, placeText(job)], job.name && job.value === null ? { name: job.name } : {})
}

/** Names and values come first. Columns that are empty on this page are left out, so that the actions stay in view. */
function columnsOf(
  queue: QueueDescription,
  topics: readonly ShownTopic[],
  rows: readonly Row[],
  isPhone: boolean,
): Column<Row>[] {
  const { groupId, settings } = queue
  const name = (job: Row): ReactNode => (
    <a className="name" href={pageOf(groupId, job)}>
      {job.key === null || job.key.length === 0 ? placeText(job) : <Preview bytes={job.key} />}
    </a>
  )
  const value = (job: Row): ReactNode => <Preview bytes={job.value} />
  const state: Column<Row> = {
    title: 'State',
    width: isPhone ? '72px' : '90px',
    cell: (job) => ROW_LABELS[job.state],
  }
  const actions: Column<Row> = {
    title: 'Actions',
    width: '108px',
    cell: (job) => (
      <Group gap={2} wrap="nowrap">
        <JobControls
          groupId={groupId}
          topics={topics}
          job={job}
          name={job.name ?? (job.key && toText(job.key))}
          look="icon"
        />
      </Group>
    ),
  }
  const hasActions = rows.some((job) => ['waiting', 'delayed', 'running'].includes(job.state))
  if (isPhone) {
    const cell = (job: Row): ReactNode => (
      <span className="two-lines">
        {name(job)}
        {value(job)}
      </span>
    )
    return [
      { title: 'Name and value', width: 'minmax(100px, 1fr)', cell },
      hasActions ? state : { ...state, width: '90px' },
      ...(hasActions ? [actions] : []),
    ]
  }
  const optional = (
    title: string,
    width: string,
    textOf: (job: Row) => string | null | undefined,
  ): Column<Row>[] =>
    rows.some(textOf) ? [{ title, width, cell: (job) => <Name text={textOf(job) ?? ''} /> }] : []
  return [
    { title: 'Name or key', width: 'minmax(130px, 1.3fr)', cell: name },
    { title: 'Value', width: 'minmax(160px, 3fr)', cell: value },
    state,
    ...optional('Priority', '76px', (job) =>
      (settings.priorities?.length ?? 0) > 1 ? priorityOf(queue, job.topic) : null,
    ),
    { title: 'Attempts', width: '76px', cell: ({ deliveryCount }) => deliveryCount },
    ...(rows.some(({ dueMs }) => dueMs !== null) ? [DUE_COLUMN] : []),
    ...optional('ID', 'minmax(70px, 0.7fr)', ({ id }) => id),
    ...optional('Last error', 'minmax(100px, 1.3fr)', ({ error }) => error),
    actions,
  ]
}

/** @param text - What to search for; empty for all jobs. */
export function JobsPanel({
  queue,
  topics,
  text,
}: {
  readonly queue: QueueDescription
  readonly topics: readonly ShownTopic[]
  readonly text: string
}): ReactNode {
  const { groupId, deadLetters } = queue
  const { client } = useSession()
  const [parameter, setState] = useParameter('state')
  const state = Object.hasOwn(STATE_LABELS, parameter) ? (parameter as JobState) : undefined
  const { after, buttons } = usePages<QueueOffset>(`${parameter} ${text}`)
  const scan = useScan(
    ['jobs', groupId, topics, state, text, after && placeText(after)],
    (signal) =>
      searchJobs(client, groupId, {
        ...READ,
        states: state && [state],
        text,
        after,
        limit: PAGE_JOBS,
        signal,
      }),
    (found) => (text === '' || isCheap(found)) && POLL_MS,
  )
  const { rows: listed = [], next = null, searchedCount = 0 } = scan.query.data?.found ?? {}
  // The job with exactly this name comes first. The listing may not have reached it, and lacks it once it has ended.
  const lookup = useQuery({
    queryKey: ['named-jobs', groupId, topics, text],
    queryFn: ({ signal }) => listNamedJobs(client, queue, text, { ...READ, signal }),
    enabled: text !== '',
    gcTime: 0,
  })
  const named = new Map(lookup.data?.map((job) => [placeText(job), job]))
  const rows = [
    ...[...named.values()].filter((job) => after === undefined && (state ?? job.state) === job.state),
    ...listed.filter((job) => !named.has(placeText(job))),
  ]
  const columns = columnsOf(queue, topics, rows, useIsPhone())
  const aside = (
    <Group gap="xs">
      {state !== 'running' && state !== 'failed' && text === '' && rows.length > 0 && (
        <Action
          needs={[onGroup('READ', groupId)]}
          label={state ? `Cancel all ${state}` : 'Cancel all'}
          icon={X}
        >
          <CancelManyForm
            groupId={groupId}
            topics={topics}
            states={state ? [state] : ['waiting', 'delayed']}
          />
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
      >
        {text !== '' &&
          (queue.settings.outcomes === false
            ? 'Completed jobs cannot be found, because the queue stores no outcomes.'
            : 'A completed job is found only by its whole name.')}
      </Empty>
    )
  return (
    <Panel title="Jobs" aside={aside}>
      {text !== '' && (
        <ScanStatus scan={scan}>
          Found {formatCount(rows.length)} in{' '}
          {counted(searchedCount + Math.max(0, rows.length - listed.length), 'job')}
        </ScanStatus>
      )}
      {lookup.error !== null && !scan.query.isError && <ErrorAlert error={lookup.error} />}
      <Loaded query={scan.query}>
        {(scanned) => (
          <DataTable
            label="Jobs"
            rows={rows}
            columns={columns}
            keyOf={placeText}
            maxHeight="400px"
            onRowClick={(job) => void (location.hash = pageOf(groupId, job))}
            empty={scanned.state === 'done' && !lookup.isFetching && empty}
          />
        )}
      </Loaded>
    </Panel>
  )
}

interface ControlsProps {
  readonly groupId: string
  readonly topics: readonly ShownTopic[]
  readonly job: QueueOffset & Pick<Row, 'state' | 'dueMs'>
  /** Its name or key. */
  readonly name: string | null
  readonly look: 'icon' | 'default'
}

export function JobControls({ groupId, topics, job, name: detail, look }: ControlsProps): ReactNode {
  const shared = {
    needs: [onGroup('READ', groupId), onTopic('READ', job.topic)],
    look,
    detail: detail?.slice(0, 80) || null,
  }
  const name = look === 'icon' ? `job ${placeText(job)}` : 'job'
  if (job.state === 'running')
    return (
      <Action {...shared} label={`Stop ${name}`} icon={Square}>
        <CancelForm groupId={groupId} topics={topics} job={job} running />
      </Action>
    )
  if (job.state !== 'waiting' && job.state !== 'delayed') return null
  return (
    <>
      <Action {...shared} label={`Cancel ${name}`} icon={X}>
        <CancelForm groupId={groupId} topics={topics} job={job} />
      </Action>
      <Action {...shared} label={`Reschedule ${name}`} icon={CalendarClock}>
        <RescheduleForm groupId={groupId} topics={topics} job={job} />
      </Action>
      {job.state === 'delayed' && (
        <Action {...shared} label={`Run ${name} now`} icon={Play}>
          <RunNowForm groupId={groupId} topics={topics} job={job} />
        </Action>
      )}
    </>
  )
}
