'use client'
import { follow, type JobOutcome } from 'millrace/events'
import { useEffect, useState } from 'react'
import type { Report } from '../../../lib/reports.ts'

type Outcome = JobOutcome<Report, number> | { state: 'waiting' }

interface Props {
  readonly streamUrl: string
  readonly tokenUrl: string
  /** The offset of the job to follow. */
  readonly offset: number
}

export function Status({ streamUrl, tokenUrl, offset }: Props) {
  const [outcome, setOutcome] = useState<Outcome>({ state: 'waiting' })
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
        setOutcome(next)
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
        {outcome.state === 'waiting' && 'Waiting'}
        {outcome.state === 'running' && (
          <label>
            Running <progress value={outcome.progress} />
          </label>
        )}
        {outcome.state === 'completed' && `Completed: ${outcome.result?.summary ?? outcome.error}`}
        {outcome.state === 'failed' && `Failed: ${outcome.error}`}
        {outcome.state === 'cancelled' && 'Cancelled'}
      </p>
      {problem !== null && <p role="alert">{problem}</p>}
    </>
  )
}
