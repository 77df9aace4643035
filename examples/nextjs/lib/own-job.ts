import { notFound } from 'next/navigation'
import { reports } from './reports.ts'
import { findUser } from './session.ts'

/** A job's name begins with its owner, so nobody finds another user's job, even with its ID. */
export async function getOwnJob(id: string) {
  const user = await findUser()
  if (user === null || !/^[\da-f-]{36}$/.test(id)) notFound()
  // In an outage, the page fails after a few seconds instead of half a minute.
  return (await reports.get(`${user}:${id}`, { timeoutMs: 5000 })) ?? notFound()
}
