/**
 * The key in which a schedule keeps its progress. Schedules, their listing and copies share this format.
 *
 *   key   := "millrace/schedules/" topic "/" name
 *   value := time | "since " time         in ISO 8601: the last tick, or the creation of a schedule that has had none
 *          | "removed"                   with a TTL: tells the running instances to stop
 */

export const SCHEDULE_KEY_PREFIX = 'millrace/schedules/'
export const SCHEDULE_REMOVED = 'removed'
const START_PREFIX = 'since '

export interface ScheduleTime {
  readonly timeMs: number
  /** True if `timeMs` is when the schedule was created, and not when it last fired. */
  readonly isStart: boolean
}

export function scheduleKey(topic: string, name: string): string {
  return `${SCHEDULE_KEY_PREFIX}${topic}/${name}`
}

/** Splits a schedule's key into its topic and name, at the first slash, which a topic name cannot contain. Null for any other key. */
export function parseScheduleKey(key: string): { readonly topic: string; readonly name: string } | null {
  const slash = key.indexOf('/', SCHEDULE_KEY_PREFIX.length)
  if (!key.startsWith(SCHEDULE_KEY_PREFIX) || slash < 0) return null
  return { topic: key.slice(SCHEDULE_KEY_PREFIX.length, slash), name: key.slice(slash + 1) }
}

export function formatScheduleTime({ timeMs, isStart }: ScheduleTime): string {
  return (isStart ? START_PREFIX : '') + new Date(timeMs).toISOString()
}

/** Null if the value holds no time. */
export function parseScheduleTime(value: string): ScheduleTime | null {
  const isStart = value.startsWith(START_PREFIX)
  const timeMs = Date.parse(value.slice(isStart ? START_PREFIX.length : 0))
  return Number.isNaN(timeMs) ? null : { timeMs, isStart }
}
