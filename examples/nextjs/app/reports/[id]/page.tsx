import { getOwnJob } from '../../../lib/own-job.ts'
import { Status } from './status.tsx'

export default async function ReportPage({ params }: PageProps<'/reports/[id]'>) {
  const { id } = await params
  const { offset, outcomeStream } = await getOwnJob(id)
  const { GATEWAY_URL = 'http://localhost:9092' } = process.env
  return (
    <Status streamUrl={GATEWAY_URL + outcomeStream.path} offset={offset} tokenUrl={`/reports/${id}/token`} />
  )
}
