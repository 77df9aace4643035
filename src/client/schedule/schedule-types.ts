/** The arguments and results of `client.schedule()` and `client.listSchedules()`. */
import type { KeyCallOptions } from '../keys/key-types.ts'
import type { ProducerRecord } from '../producer/producer-options.ts'

/** When a schedule sends its job. */
export interface ScheduleOptions {
  /** Five fields (minute, hour, day, month, weekday), six with seconds first, or a name such as `@daily`. */
  readonly cron: string
  /** An IANA name, such as `Europe/Berlin`. Default 'UTC', so that all instances agree. */
  readonly timeZone?: string | undefined
  /** Of the ticks that were missed during downtime, send the latest or none. Default 'latest'. */
  readonly missed?: 'latest' | 'skip' | undefined
  /** Called when a tick cannot be sent, before it is retried. Default: logs a warning. */
  readonly onError?: ((error: Error) => void) | undefined
}

/** The job of each tick. Its key defaults to the schedule's name, and its ID is `NAME@TIME`, with the tick's time in ISO 8601. */
export type ScheduledRecord = Omit<ProducerRecord, 'timestamp' | 'value'> &
  Partial<Pick<ProducerRecord, 'value'>>

/** One instance of a schedule. */
export interface Schedule extends AsyncDisposable {
  readonly name: string
  /** The time of the next tick, or null if there is none, or this instance has seen that the schedule was removed. */
  next(): Date | null
  /** Stops this instance; the others continue. Never rejects. */
  close(): Promise<void>
}

/** A schedule as the cluster knows it. Its expression and its job are in the application that runs it. */
export interface ScheduleDescription {
  readonly topic: string
  readonly name: string
  /** The time of the last tick that was sent, in ms since the Unix epoch. Null before the first. */
  readonly lastTickMs: number | null
  /** When it was first started. Null once it has had a tick. */
  readonly createdMs: number | null
}

/** Options of `client.listSchedules()`. */
export interface ListSchedulesOptions extends KeyCallOptions {
  /** Only the schedules that send to this topic. */
  readonly topic?: string | undefined
}
