/** Keeps an action from meeting something other than what its dialog showed. */
import type { Admin, AdminOptions, TopicDescription } from '../../browser.ts'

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
