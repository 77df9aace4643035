'use client'
import { follow, type JobOutcome } from 'millrace/events'
import { useEffect, useState } from 'react'
import type { Report } from '../../../lib/reports.ts'

interface Outcome {
  readonly state: string
  readonly progress?: number
  readonly result?: Report
  readonly error?: string
}

interface Props {
  readonly streamUrl: string
  readonly tokenUrl: string
  /** The offset of the job to follow. */
  readonly offset: number
  /** The job's state when the page was rendered. */
  readonly initial: Outcome
}

export function Status({ streamUrl, tokenUrl, offset, initial }: Props) {
  const [outcome, setOutcome] = useState(initial)
  const [problem, setProblem] = useState<string | null>(null)

  useEffect(() => {
    const stop = new AbortController()
    let followed = offset
    follow(streamUrl, {
      signal: stop.signal,
      async token() {
        const response = await fetch(tokenUrl)
        if (response.ok) return response.text()
        throw Object.assign(new Error(`HTTP ${response.status}`), { retriable: response.status >= 500 })
      },
      onRecord({ value }) {
        const next: JobOutcome<Report, number> = JSON.parse(value!)
        // A replaced job that was running still reports, also after its replacement.
        if ((next.offset ?? followed) < followed) return
        followed = next.offset ?? followed
        // The stream begins with the job's earlier progress.
        setOutcome((shown) => (shown.state === 'completed' && next.state === 'running' ? shown : next))
        // A failure is not final, because an operator can redrive the dead letter.
        if (next.state === 'completed') stop.abort()
      },
      onReset: () => location.reload(),
      onRetry: () => setProblem('Reconnecting'),
      onReady: () => setProblem(null),
    }).catch((error: Error) => setProblem(`Cannot follow the report: ${error.message}`))
    return () => stop.abort()
  }, [streamUrl, tokenUrl, offset])

  return (
    <>
      <p role="status">
        {['waiting', 'delayed'].includes(outcome.state) && 'Waiting'}
        {outcome.state === 'running' && (
          <label>
            Running <progress value={outcome.progress} />
          </label>
        )}
        {outcome.state === 'completed' && `Completed: ${outcome.result?.summary ?? outcome.error}`}
        {outcome.state === 'failed' && `Failed: ${outcome.error ?? '…'}`}
        {outcome.state === 'cancelled' && 'Cancelled'}
      </p>
      {problem !== null && <p role="alert">{problem}</p>}
    </>
  )
}
