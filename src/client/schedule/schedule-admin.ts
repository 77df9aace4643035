/** Lists and removes schedules, by their keys. */
import {
  parseScheduleKey,
  parseScheduleTime,
  SCHEDULE_KEY_PREFIX,
  SCHEDULE_REMOVED,
  scheduleKey,
} from '../../queue-model/schedule-keys.ts'
import { checkOptions, show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import type { KeyCallOptions, KeyEntry } from '../keys/key-types.ts'
import type { Keys } from '../keys/keys.ts'
import type { ListSchedulesOptions, ScheduleDescription } from './schedule-types.ts'

/**
 * How long the removal marker is kept. Removal stores a marker instead of deleting the key, because running instances read the key
 * every 30 s and would recreate a missing one, as they must after a failover.
 */
const REMOVED_TTL_MS = 24 * 3_600_000

export async function listSchedules(
  keys: Keys,
  options: ListSchedulesOptions,
): Promise<ScheduleDescription[]> {
  checkOptions('the options of listSchedules', options, { topic: true, signal: true, timeoutMs: true })
  const { topic, ...call } = options
  if (topic !== undefined) checkTopic('Cannot list schedules', topic)
  const { entries } = await keys.list(
    topic === undefined ? SCHEDULE_KEY_PREFIX : scheduleKey(topic, ''),
    call,
  )
  return entries.flatMap((entry) => {
    const schedule = parseScheduleKey(entry.key)
    if (schedule === null || textOf(entry) === SCHEDULE_REMOVED) return []
    const time = parseScheduleTime(textOf(entry))
    return {
      ...schedule,
      lastTickMs: time?.isStart === false ? time.timeMs : null,
      createdMs: time?.isStart === true ? time.timeMs : null,
    }
  })
}

export async function removeSchedule(
  keys: Keys,
  topic: string,
  name: string,
  options: KeyCallOptions,
): Promise<boolean> {
  const attempted = `Cannot remove schedule ${show(name)}`
  checkOptions('the options of removeSchedule', options, { signal: true, timeoutMs: true })
  checkTopic(attempted, topic)
  if (typeof name !== 'string' || name === '')
    throw new ClientError('CLIENT_BAD_ARGUMENT', `${attempted}: expected a name`)
  const key = scheduleKey(topic, name)
  const entry = await keys.get(key, options)
  if (entry === null || textOf(entry) === SCHEDULE_REMOVED) return false
  // Write unconditionally, so that a tick that is stored concurrently cannot defeat the removal.
  await keys.put(key, SCHEDULE_REMOVED, { ...options, ttlMs: REMOVED_TTL_MS })
  return true
}

function checkTopic(attempted: string, topic: unknown): void {
  if (typeof topic !== 'string' || topic === '' || topic.includes('/'))
    throw new ClientError(
      'CLIENT_BAD_ARGUMENT',
      `${attempted}: expected the name of a topic, got ${show(topic)}`,
    )
}

function textOf({ value }: KeyEntry<Uint8Array>): string {
  return new TextDecoder().decode(value)
}
