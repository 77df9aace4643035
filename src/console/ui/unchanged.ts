/** Keeps an action from meeting something other than what its dialog showed. */
import { useState } from 'react'
import type { Admin, AdminOptions, TopicDescription } from '../../browser.ts'
import { READ, useSession } from '../session/session.ts'

/** @param attempted - Such as `reset the offsets`. @param what - Such as `the group's offsets have changed`. */
export function checkUnchanged(attempted: string, what: string, shown: unknown, current: unknown): void {
  if (JSON.stringify(shown) !== JSON.stringify(current))
    throw new Error(`Cannot ${attempted}: ${what} meanwhile. Close this dialog, and try again`)
}

/** Another topic may have taken the name. @returns The topic as it is now. */
export async function checkSameTopic(
  admin: Admin,
  attempted: string,
  { name, topicId }: Pick<TopicDescription, 'name' | 'topicId'>,
  options: AdminOptions,
): Promise<TopicDescription> {
  const current = (await admin.describeTopics([name], options))[0]!
  checkUnchanged(attempted, 'the topic was deleted and created again', topicId, current.topicId)
  return current
}

/** For a form that acts on offsets. Returns a check that their topic is the one that had this name when the form opened. */
export function useTopicCheck(attempted: string, name: string): (options: AdminOptions) => Promise<unknown> {
  const { admin } = useSession()
  const [opening] = useState(() => Promise.allSettled([admin.describeTopics([name], READ)]))
  return async (options) => {
    const [shown] = await opening
    if (shown.status === 'rejected')
      throw new Error(`Cannot ${attempted}: its topic could not be read. Close this dialog, and try again`)
    return checkSameTopic(admin, attempted, shown.value[0]!, options)
  }
}
