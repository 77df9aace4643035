/** Records from an offset or a time, a page at a time. A search shows its matches and progress while it runs. */
import { Button, Progress } from '@mantine/core'
import { ChevronLeft, ChevronRight, RotateCw, X } from 'lucide-react'
import { useEffect, useRef, useState, type ReactNode } from 'react'
import { setParameters } from '../route.ts'
import { useSession } from '../session/session.ts'
import { counted } from '../ui/format.ts'
import { Empty, Failure, Loading } from '../ui/states.tsx'
import { Status } from '../ui/text.tsx'
import type { RecordSelection } from './kept-records.ts'
import { findKeyPartitions, type KeyPartitions } from './key-partitions.ts'
import {
  locate,
  readPage,
  type PageProgress,
  type Position,
  type RecordPage,
  type Start,
} from './record-page.ts'
import { RecordsTable } from './records-table.tsx'
import { useLogStarts } from './use-log-starts.ts'

const PROGRESS_MS = 250
const NOTHING_READ: PageProgress = { records: [], readCount: 0, share: 0 }

interface Props {
  readonly selection: RecordSelection
  readonly start: Start
  /**
   * Whether a search for a key may skip the partitions in which a known partitioner would not put that key. If true, the
   * selection covers all of the topic's partitions.
   */
  readonly mayNarrow: boolean
}

type State = PageProgress &
  (
    | { readonly kind: 'reading' | 'cancelled' }
    | { readonly kind: 'read'; readonly next: RecordPage['next'] }
    | { readonly kind: 'failed'; readonly error: Error }
  )

/** The props must not change. To change them, remount the component with a new React key. */
export function PagedRecords({ selection, start, mayNarrow }: Props): ReactNode {
  const { client } = useSession()
  /** Where each page after the first starts. */
  const [trail, setTrail] = useState<readonly (readonly Position[])[]>([])
  const [state, setState] = useState<State>({ kind: 'reading', ...NOTHING_READ })
  const [unavailableCount, setUnavailableCount] = useState(0)
  const [narrowed, setNarrowed] = useState<KeyPartitions | null>(null)
  const cancel = useRef<() => void>(undefined)
  const { search } = selection
  const { startOf, exists } = useLogStarts(selection)

  useEffect(() => {
    const stop = new AbortController()
    const { signal } = stop
    let progress = NOTHING_READ
    const report = (): void => setState({ kind: 'reading', ...progress })
    const timer = setInterval(report, PROGRESS_MS)
    const finish = (result: State): void => {
      clearInterval(timer)
      if (!signal.aborted) setState(result)
    }
    const locateFirstPage = async (): Promise<readonly Position[]> => {
      const found =
        mayNarrow && search?.kind === 'key'
          ? await findKeyPartitions(client, selection, search.keys, signal)
          : null
      setNarrowed(found)
      const located = await locate(client, { ...selection, ...found }, start, signal)
      setUnavailableCount(located.unavailableCount)
      return located.positions
    }
    const read = async (): Promise<RecordPage> =>
      readPage(client, selection, trail.at(-1) ?? (await locateFirstPage()), {
        signal,
        onProgress: (next) => (progress = next),
      })
    cancel.current = () => {
      finish({ kind: 'cancelled', ...progress })
      stop.abort()
    }
    report()
    read().then(
      (page) => finish({ kind: 'read', ...progress, ...page }),
      (error: unknown) => finish({ kind: 'failed', ...NOTHING_READ, error: error as Error }),
    )
    return () => {
      stop.abort()
      clearInterval(timer)
    }
  }, [trail])

  const { kind, readCount, share } = state
  // Without a search, show no records until the page is complete, because they would be reordered as each partition arrives.
  const records = search === null && kind === 'reading' ? [] : state.records.filter(exists)
  const isDeleted =
    'offset' in start &&
    start.isOldest !== true &&
    trail.length === 0 &&
    selection.partitions.some((partition) => start.offset < startOf(partition))
  const next = kind === 'read' ? state.next : []
  const percent = Math.floor(100 * share)
  const summary = (
    <>
      <span className="dimmed">
        Page {trail.length + 1}: {counted(records.length, 'record')}
        {search !== null && `, searched ${counted(readCount, 'record')}`}
      </span>
      {kind === 'reading' && search !== null && (
        <>
          <Progress aria-label="Search progress" value={percent} w={120} />
          <span className="dimmed">{percent}%</span>
        </>
      )}
      {kind === 'cancelled' && <Status tone="warn">Cancelled at {percent}%</Status>}
      {isDeleted && <Status tone="warn">Offset {start.offset} is deleted. Showing later records</Status>}
      {unavailableCount > 0 && (
        <Status tone="warn">{counted(unavailableCount, 'partition')} unavailable and left out</Status>
      )}
    </>
  )
  const look = { variant: 'default', size: 'xs' }
  const controls = (
    <>
      {kind === 'reading' ? (
        <Button {...look} leftSection={<X size={13} />} onClick={() => cancel.current?.()}>
          Cancel
        </Button>
      ) : (
        <Button {...look} leftSection={<RotateCw size={13} />} onClick={() => setTrail([...trail])}>
          Reload
        </Button>
      )}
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
  return (
    <>
      {narrowed !== null && (
        <div className="toolbar records-summary">
          <span className="dimmed">
            Reading only {narrowed.partitions.length === 1 ? 'partition' : 'partitions'}{' '}
            {narrowed.partitions.join(', ')}: a sample of the keys is partitioned by {narrowed.partitioner}.
          </span>
          <button className="link-button" onClick={() => setParameters({ scope: 'all' })}>
            Search all partitions
          </button>
        </div>
      )}
      <RecordsTable
        selection={selection}
        records={records}
        summary={summary}
        controls={controls}
        empty={placeholderOf(state)}
      />
    </>
  )
}

function placeholderOf(state: State): ReactNode {
  if (state.kind === 'reading') return <Loading />
  if (state.kind === 'failed') return <Failure error={state.error} />
  if (state.kind === 'cancelled') return <Empty title="No records so far">Reload to start again.</Empty>
  return <Empty title="No records">Nothing matches from this position to the end of the topic.</Empty>
}
