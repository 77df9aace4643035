/** Records from an offset or a time, a page at a time. */
import { Button } from '@mantine/core'
import { ChevronLeft, ChevronRight, RotateCw } from 'lucide-react'
import { useEffect, useState } from 'react'
import type { ReactNode } from 'react'
import type { Assignment } from '../../browser.ts'
import { useSession } from '../session/session.ts'
import { counted } from '../ui/format.ts'
import { Empty, Failure, Loading } from '../ui/states.tsx'
import { Status } from '../ui/text.tsx'
import type { RecordSelection } from './kept-records.ts'
import { locate, readPage } from './record-page.ts'
import type { RecordPage, Start } from './record-page.ts'
import { RecordsTable } from './records-table.tsx'

const PROGRESS_MS = 250

interface Props {
  readonly selection: RecordSelection
  readonly start: Start
}

type State =
  | { readonly kind: 'reading'; readonly readCount: number }
  | { readonly kind: 'read'; readonly page: RecordPage }
  | { readonly kind: 'failed'; readonly error: Error }

/** The properties must not change; give the component another key instead. */
export function PagedRecords({ selection, start }: Props): ReactNode {
  const { client } = useSession()
  /** Where each page after the first starts. */
  const [trail, setTrail] = useState<readonly (readonly Assignment[])[]>([])
  const [state, setState] = useState<State>({ kind: 'reading', readCount: 0 })
  const [unavailableCount, setUnavailableCount] = useState(0)

  useEffect(() => {
    const stop = new AbortController()
    const { signal } = stop
    let readCount = 0
    const report = (): void => setState({ kind: 'reading', readCount })
    const timer = setInterval(report, PROGRESS_MS)
    const finish = (result: State): void => {
      clearInterval(timer)
      if (!signal.aborted) setState(result)
    }
    const read = async (): Promise<RecordPage> => {
      let positions = trail.at(-1)
      if (positions === undefined) {
        const located = await locate(client, selection, start, signal)
        setUnavailableCount(located.unavailableCount)
        positions = located.positions
      }
      return readPage(client, selection, positions, { signal, onRead: (count) => (readCount += count) })
    }
    report()
    read().then(
      (page) => finish({ kind: 'read', page }),
      (error: unknown) => finish({ kind: 'failed', error: error as Error }),
    )
    return () => {
      stop.abort()
      clearInterval(timer)
    }
  }, [trail])

  const { records = [], next = [] } = state.kind === 'read' ? state.page : {}
  const summary = (
    <>
      <span className="dimmed">
        Page {trail.length + 1}:{' '}
        {state.kind === 'reading'
          ? `searched ${counted(state.readCount, 'record')}…`
          : counted(records.length, 'record')}
      </span>
      {unavailableCount > 0 && (
        <Status tone="warn">{counted(unavailableCount, 'partition')} unavailable and left out</Status>
      )}
    </>
  )
  const look = { variant: 'default', size: 'xs' }
  const controls = (
    <>
      <Button {...look} leftSection={<RotateCw size={13} />} onClick={() => setTrail([...trail])}>
        Reload
      </Button>
      <Button
        {...look}
        leftSection={<ChevronLeft size={13} />}
        disabled={trail.length === 0}
        onClick={() => setTrail(trail.slice(0, -1))}
      >
        Previous
      </Button>
      <Button
        {...look}
        rightSection={<ChevronRight size={13} />}
        disabled={next.length === 0}
        onClick={() => setTrail([...trail, next])}
      >
        Next
      </Button>
    </>
  )
  return <RecordsTable records={records} summary={summary} controls={controls} empty={placeholderOf(state)} />
}

function placeholderOf(state: State): ReactNode {
  if (state.kind === 'reading') return <Loading />
  if (state.kind === 'failed') return <Failure error={state.error} />
  return <Empty title="No records">Nothing matches from this position to the end of the topic.</Empty>
}
