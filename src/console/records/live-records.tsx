/** The live tail. It renders a few times a second, however fast records arrive. */
import { Button } from '@mantine/core'
import { Pause, Play, RotateCw } from 'lucide-react'
import { useEffect, useState, type ReactNode } from 'react'
import { useSession } from '../session/session.ts'
import { formatCount } from '../ui/format.ts'
import { Empty, Failure, Loading } from '../ui/states.tsx'
import { Status } from '../ui/text.tsx'
import type { RecordSelection } from './kept-records.ts'
import { RecordsTable } from './records-table.tsx'
import { Tail } from './tail.ts'
import { useLogStarts } from './use-log-starts.ts'

const RENDER_MS = 250
/** The fields whose changes trigger a new render. */
const SHOWN_FIELDS = ['readCount', 'hasStarted', 'awaitsBacklog'] as const

/** The selection must not change. To show another selection, remount the component with a new React key. */
export function LiveRecords({ selection }: { readonly selection: RecordSelection }): ReactNode {
  const { client } = useSession()
  const [tail] = useState(() => new Tail(client, selection))
  const [view, setView] = useState(() => tail.take())
  const [isRunning, setRunning] = useState(true)
  const [error, setError] = useState<Error | null>(null)

  useEffect(() => {
    if (!isRunning) return
    const stop = new AbortController()
    setError(null)
    tail.run(stop.signal).catch((thrown: unknown) => {
      if (stop.signal.aborted) return
      setError(thrown as Error)
      setRunning(false)
    })
    const timer = setInterval(() => {
      const next = tail.take()
      setView((shown) => (SHOWN_FIELDS.every((field) => shown[field] === next[field]) ? shown : next))
    }, RENDER_MS)
    return () => {
      stop.abort()
      clearInterval(timer)
    }
  }, [tail, isRunning])

  const records = view.records.filter(useLogStarts(selection).exists)
  const { readCount, skippedCount, hasStarted, awaitsBacklog } = view
  const [label, Icon] = isRunning ? ['Pause', Pause] : error === null ? ['Resume', Play] : ['Retry', RotateCw]
  const summary = (
    <>
      <Status tone={isRunning ? 'good' : 'neutral'}>{isRunning ? 'Following' : 'Stopped'}</Status>
      <span className="dimmed">
        Showing {formatCount(records.length)} of {formatCount(readCount)} read
        {skippedCount > 0 && `, skipped ${formatCount(skippedCount)} to keep up`}
      </span>
    </>
  )
  const controls = (
    <Button
      variant="default"
      size="xs"
      leftSection={<Icon size={13} />}
      onClick={() => setRunning(!isRunning)}
    >
      {label}
    </Button>
  )
  const waiting = awaitsBacklog ? (
    <Empty title="Reading the newest records">They appear here as they arrive.</Empty>
  ) : (
    <Empty title="Waiting for records">
      {selection.search === null
        ? 'New records appear here as they are written.'
        : 'No recent record matches. Choose Oldest to search the whole topic.'}
    </Empty>
  )
  return (
    <RecordsTable
      selection={selection}
      records={error === null ? records : []}
      summary={summary}
      controls={controls}
      empty={error !== null ? <Failure error={error} /> : hasStarted ? waiting : <Loading />}
    />
  )
}
