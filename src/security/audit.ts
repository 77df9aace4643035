/**
 * The audit log: logins, denials and administrative changes, written to the broker's log with `audit.*` event codes.
 * Callers must not pass passwords, tokens, keys or config values.
 *
 * Invariants: the lines per second are bounded; every event is logged or counted in an `audit.suppressed` line; and a source
 * that floods the log uses up its own allowance, not that of others.
 */
import type { Cancel, Clock, LogFields, Logger } from '../env/index.ts'

const EVENTS = {
  login: { level: 'info', message: 'Client authenticated' },
  login_failed: { level: 'warn', message: 'Cannot authenticate a client' },
  denied: { level: 'warn', message: 'Cannot authorize a request: access denied' },
  change: { level: 'info', message: 'Administrative request completed' },
} as const

export type AuditEvent = keyof typeof EVENTS

/** Clients choose most of the text, so each field is truncated to this many characters. */
const FIELD_LENGTH_MAX = 1024
const WINDOW_MS = 1000
/** The most audit lines in one time window for each kind of event from one source (a user or a host). */
const SOURCE_LINES_MAX = 100
/**
 * The most audit lines about successful changes in one time window for each user. It covers all items of the largest request, so
 * that every change is logged.
 */
const SOURCE_CHANGES_MAX = 10_000
/**
 * Once the lines logged in one time window reach this multiple of the per-source limit, each user or host may log only its first
 * line in that window.
 */
const BUSY_SOURCES = 10
/** The most sources of audit events (users or hosts) that are counted separately in one time window. Further sources share one count. */
const SOURCES_MAX = 1000

interface Source {
  readonly fields: LogFields
  loggedCount: number
  suppressedCount: number
}

export class AuditLog {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #sources = new Map<string, Source>()
  /** The number of lines logged in the current time window, as a multiple of the per-source limit. */
  #load = 0
  #windowEndMs = -Infinity
  #cancelFlush: Cancel | null = null

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock
    this.#logger = logger
  }

  write(event: AuditEvent, fields: LogFields): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#windowEndMs) {
      this.flush()
      this.#windowEndMs = nowMs + WINDOW_MS
    }
    const isApplied = event === 'change' && fields['result'] === 'NONE'
    const linesMax = isApplied ? SOURCE_CHANGES_MAX : SOURCE_LINES_MAX
    const source = this.#sourceOf(event, isApplied, fields)
    if (source.loggedCount >= (this.#load < BUSY_SOURCES ? linesMax : 1)) {
      source.suppressedCount++
      this.#cancelFlush ??= this.#clock.after(this.#windowEndMs - nowMs, () => this.flush())
      return
    }
    source.loggedCount++
    this.#load += 1 / linesMax
    const { level, message } = EVENTS[event]
    this.#logger[level](message, { event: `audit.${event}`, ...truncated(fields) })
  }

  /** Ends the window, and logs the counts of what it has suppressed. */
  flush(): void {
    this.#cancelFlush?.()
    this.#cancelFlush = null
    for (const { fields, suppressedCount: count } of this.#sources.values()) {
      if (count > 0)
        this.#logger.warn('Cannot log every audit event: rate limit exceeded', {
          event: 'audit.suppressed',
          ...fields,
          count,
        })
    }
    this.#sources.clear()
    this.#load = 0
    this.#windowEndMs = -Infinity
  }

  #sourceOf(event: AuditEvent, isApplied: boolean, { principal, host }: LogFields): Source {
    // Group failed logins by host, because such a client can claim any user name.
    const origin = truncated(event === 'login_failed' ? { host } : { principal })
    const ownKey = JSON.stringify([event, isApplied, origin])
    const isTracked = this.#sources.has(ownKey) || this.#sources.size < SOURCES_MAX
    const key = isTracked ? ownKey : event
    const fields = { suppressed: `audit.${event}`, ...(isTracked && origin) }
    const source = this.#sources.get(key) ?? { fields, loggedCount: 0, suppressedCount: 0 }
    this.#sources.set(key, source)
    return source
  }
}

function truncated(fields: LogFields): LogFields {
  const entries = Object.entries(fields).map(([key, value]) => {
    const isLong = typeof value === 'string' && value.length > FIELD_LENGTH_MAX
    return [key, isLong ? `${value.slice(0, FIELD_LENGTH_MAX)}…` : value] as const
  })
  return Object.fromEntries(entries)
}
