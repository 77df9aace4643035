import { getOwnJob } from '../../../lib/own-job.ts'
import { Status } from './status.tsx'

export default async function ReportPage({ params }: PageProps<'/reports/[id]'>) {
  const { id } = await params
  const { path } = (await getOwnJob(id)).outcomeStream
  const { GATEWAY_URL = 'http://localhost:9092' } = process.env
  return <Status streamUrl={GATEWAY_URL + path} tokenUrl={`/reports/${id}/token`} />
}
