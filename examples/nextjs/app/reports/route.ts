import { randomUUID } from 'node:crypto'
import { reports } from '../../lib/reports.ts'
import { findUser, signUp } from '../../lib/session.ts'

export async function POST(request: Request) {
  if (request.headers.get('sec-fetch-site') === 'cross-site')
    return new Response('Cannot create the report: the form is on another site', { status: 403 })
  const form = await request.formData().catch(() => null)
  const title = form?.get('title')
  const pages = Number(form?.get('pages'))
  if (typeof title !== 'string' || title.length > 100 || !Number.isInteger(pages) || pages < 1)
    return new Response('Cannot create the report: give a short title and a number of pages', { status: 400 })

  const user = (await findUser()) ?? (await signUp())
  const id = randomUUID()
  try {
    await reports.add({ title, pages }, { name: `${user}:${id}` })
  } catch (error) {
    console.error(error)
    return new Response('Cannot create the report: the queue is unavailable. Try again later', {
      status: 503,
    })
  }
  return new Response(null, { status: 303, headers: { location: `/reports/${id}` } })
}
