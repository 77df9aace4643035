/**
 * Logs the failures that a client retries, without flooding the log. An outage gets one warning for each cause, a reminder
 * with a count while it lasts, and one line when it ends.
 *
 * A cause is an event code, an error code and a group. An outage ends when a broker has responded since its last failure, and no
 * further failure has followed for a few backoffs.
 */
import { Alarm } from '../base/alarm.ts'
import { backgroundClock } from '../base/wait.ts'
import { ClientError } from './client-error.ts'
import type { ClientConfig, ClientPorts } from './client-options.ts'

const REMINDER_MS = 30_000
/**
 * An outage ends after this many maximum backoffs without a failure. A retry waits for its own backoff and then for its
 * connection's, so a lasting failure recurs within that time.
 */
const QUIET_BACKOFFS = 3
const QUIET_MS_MIN = 1000
/** The maximum number of causes per outage that get their own warning. Further causes appear only in the reminders. */
const CAUSES_MAX = 100

export interface FailureFields {
  readonly event: string
  readonly error: Error
  readonly group?: string
  readonly [name: string]: unknown
}

interface Outage {
  /** On the monotonic clock, like the other times. */
  readonly startMs: number
  readonly causes: Set<string>
  lastFailureMs: number
  lastReminderMs: number
  failureCount: number
  hasResponse: boolean
}

export class OutageLog {
  readonly #ports: Pick<ClientPorts, 'clock' | 'logger'>
  readonly #quietMs: number
  readonly #isAnyBrokerSilent: () => boolean
  readonly #alarm: Alarm
  #outage: Outage | null = null
  #isClosed = false

  /**
   * @param isAnyBrokerSilent - Whether any broker is unresponsive. An outage does not end meanwhile, because a hanging request
   * fails only at its timeout.
   */
  constructor(
    ports: Pick<ClientPorts, 'clock' | 'logger'>,
    { backoff }: Pick<ClientConfig, 'backoff'>,
    isAnyBrokerSilent: () => boolean,
  ) {
    this.#ports = ports
    this.#quietMs = Math.max(QUIET_MS_MIN, QUIET_BACKOFFS * backoff.maxMs)
    this.#isAnyBrokerSilent = isAnyBrokerSilent
    this.#alarm = new Alarm(backgroundClock(ports.clock), () => this.#endIfOver())
  }

  /** Call it for every failure, also a repeated one: the failures show that the outage lasts. */
  warn(message: string, fields: FailureFields): void {
    const { clock, logger } = this.#ports
    const nowMs = clock.monotonicMs()
    const outage = (this.#outage ??= {
      startMs: nowMs,
      causes: new Set(),
      lastFailureMs: nowMs,
      lastReminderMs: nowMs,
      failureCount: 0,
      hasResponse: false,
    })
    outage.lastFailureMs = nowMs
    outage.failureCount++
    outage.hasResponse = false
    this.#alarm.clear()
    const { event, error, group = '' } = fields
    const cause = `${event} ${error instanceof ClientError ? error.code : error.name} ${group}`
    if (!outage.causes.has(cause) && outage.causes.size < CAUSES_MAX) {
      outage.causes.add(cause)
      logger.warn(message, { ...fields, event })
    } else if (nowMs - outage.lastReminderMs >= REMINDER_MS) {
      outage.lastReminderMs = nowMs
      logger.warn('Cannot complete some requests yet; still retrying', {
        event: 'client.outage_continues',
        failures: outage.failureCount,
        durationMs: Math.round(nowMs - outage.startMs),
        lastEvent: event,
        error,
      })
    }
  }

  /** Call it for every response of a broker. */
  responded(): void {
    const outage = this.#outage
    if (outage === null || outage.hasResponse || this.#isClosed) return
    outage.hasResponse = true
    this.#alarm.set(this.#ports.clock.monotonicMs() + this.#quietMs)
  }

  close(): void {
    this.#isClosed = true
    this.#alarm.clear()
  }

  #endIfOver(): void {
    const outage = this.#outage!
    outage.hasResponse = false
    if (this.#isAnyBrokerSilent()) return
    this.#outage = null
    this.#ports.logger.info('Requests no longer fail', {
      event: 'client.outage_ended',
      failures: outage.failureCount,
      durationMs: Math.round(outage.lastFailureMs - outage.startMs),
    })
  }
}
