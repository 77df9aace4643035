import { createToken } from 'millrace'
import { getOwnJob } from '../../../../lib/own-job.ts'

/** The token reads this job's outcomes for five minutes, and nothing else. */
export async function GET(_request: Request, { params }: RouteContext<'/reports/[id]/token'>) {
  const { topics, keys } = (await getOwnJob((await params).id)).outcomeStream
  const token = await createToken({ secret: process.env.TOKEN_SECRET ?? '', user: 'web', topics, keys })
  return new Response(token, { headers: { 'cache-control': 'no-store' } })
}
