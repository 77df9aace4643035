import { getOwnJob } from '../../../lib/own-job.ts'
import { Status } from './status.tsx'

export default async function ReportPage({ params }: PageProps<'/reports/[id]'>) {
  const { id } = await params
  const { offset, outcomeStream, state, progress, result } = await getOwnJob(id)
  // The error is left to the stream, which hides those that are not meant for users.
  const initial = { state, progress: progress as number | undefined, result }
  const { GATEWAY_URL = 'http://localhost:9092' } = process.env
  return (
    <Status
      streamUrl={GATEWAY_URL + outcomeStream.path}
      offset={offset}
      initial={initial}
      tokenUrl={`/reports/${id}/token`}
    />
  )
}
