/** The schedules that applications have started or stored, with their ticks. */
import { TextInput } from '@mantine/core'
import { useDebouncedValue } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'
import { Search, Trash2 } from 'lucide-react'
import type { ReactNode } from 'react'
import type { ScheduleDescription } from '../../browser.ts'
import { useParameter } from '../route.ts'
import { onTopic } from '../session/permissions.ts'
import { READ, useSession } from '../session/session.ts'
import { Action, ConfirmForm, type Run } from '../ui/action.tsx'
import { DataTable, nameColumn, type Column } from '../ui/data-table.tsx'
import { formatTime, visible } from '../ui/format.ts'
import { Empty, Loaded, Page } from '../ui/states.tsx'

const TYPING_PAUSE_MS = 250
const VALUE_BYTES_SHOWN = 500
const NEEDS = [onTopic('WRITE')]

const COLUMNS: readonly Column<ScheduleDescription>[] = [
  nameColumn('Schedule', ({ name }) => name),
  nameColumn('Topic', ({ topic }) => topic, 'topics'),
  {
    title: 'Last tick',
    width: 'minmax(250px, 2fr)',
    cell: ({ lastTickMs, createdMs }) =>
      createdMs === null ? formatTime(lastTickMs) : `None since ${formatTime(createdMs)}`,
    sortBy: ({ lastTickMs }) => lastTickMs ?? 0,
  },
  { title: 'Definition', width: 'minmax(240px, 3fr)', cell: (schedule) => <Definition {...schedule} /> },
  {
    title: 'Next tick',
    width: 'minmax(240px, 2fr)',
    cell: ({ nextTickMs = null, overdue }) => (
      <span title={overdue}>
        {overdue === undefined ? '' : 'Overdue: '}
        {formatTime(nextTickMs)}
      </span>
    ),
    sortBy: ({ nextTickMs }) => nextTickMs ?? Infinity,
  },
  {
    title: '',
    width: '48px',
    cell: (schedule) => (
      <Action needs={NEEDS} label={`Remove ${schedule.name}`} icon={Trash2} look="icon">
        <RemoveForm {...schedule} />
      </Action>
    ),
  },
]

export function SchedulesPage(): ReactNode {
  const { client } = useSession()
  const [typed, setTopic] = useParameter('topic')
  const [topic] = useDebouncedValue(typed, TYPING_PAUSE_MS)
  const query = useQuery({
    queryKey: ['schedules', topic],
    queryFn: () => client.listSchedules({ ...READ, topic: topic === '' ? undefined : topic }),
  })
  // The exact topic name is sent to the broker instead of filtering locally, because a user may be allowed to read only one
  // topic's schedules.
  const actions = (
    <TextInput
      type="search"
      aria-label="Topic name"
      placeholder="Topic name"
      w={250}
      leftSection={<Search size={15} />}
      value={typed}
      onChange={(event) => setTopic(event.target.value)}
    />
  )
  return (
    <Page title="Schedules" actions={actions}>
      <div className="panel">
        <Loaded query={query}>
          {(rows) => (
            <DataTable
              label="Schedules"
              rows={rows}
              columns={COLUMNS}
              keyOf={(schedule) => `${schedule.topic}/${schedule.name}`}
              empty={
                <Empty title={topic === '' ? 'No schedules yet' : 'This topic has no schedule'}>
                  Applications send jobs at fixed times with <code>jobs.setSchedule()</code>.
                </Empty>
              }
            />
          )}
        </Loaded>
      </div>
    </Page>
  )
}

function Definition({ cron, everyMs, timeZone, overlap, jobOptions, value }: ScheduleDescription): ReactNode {
  if (overlap === undefined) return 'In the application'
  const times = everyMs === undefined ? `${cron} (${timeZone})` : `Every ${everyMs / 1000} s`
  const start = new TextDecoder().decode(value?.subarray(0, VALUE_BYTES_SHOWN))
  const text = visible(`${times}, overlap ${overlap}, priority ${jobOptions?.priority}: ${start}`)
  return <span title={text}>{text}</span>
}

function RemoveForm({ topic, name }: ScheduleDescription): ReactNode {
  const { client } = useSession()
  const run: Run = async (options) =>
    (await client.removeSchedule(topic, name, options)) ? `Removed ${name}` : `${name} was already removed`
  return (
    <ConfirmForm submit="Remove" run={run}>
      Its running instances stop, and the jobs that it has sent remain. An application that starts it again
      creates it anew.
    </ConfirmForm>
  )
}
