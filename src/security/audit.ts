/**
 * The audit log: logins, denials and administrative changes, written to the broker's log with `audit.*` event codes.
 * Callers must not pass passwords, tokens, keys or config values.
 */
import type { LogFields, Logger } from '../env/index.ts'

const EVENTS = {
  login: { level: 'info', message: 'Client authenticated' },
  login_failed: { level: 'warn', message: 'Cannot authenticate a client' },
  denied: { level: 'warn', message: 'Cannot authorize a request: access denied' },
  change: { level: 'info', message: 'Administrative request completed' },
  suppressed: { level: 'warn', message: 'Cannot log every denial: rate limit exceeded' },
} as const

export type AuditEvent = keyof typeof EVENTS

/** Clients choose most of the text, so each field is truncated to this many characters. */
const FIELD_LENGTH_MAX = 1024

export function audit(logger: Logger, event: AuditEvent, fields: LogFields): void {
  const { level, message } = EVENTS[event]
  const bounded = Object.entries(fields).map(([key, value]) => {
    const isLong = typeof value === 'string' && value.length > FIELD_LENGTH_MAX
    return [key, isLong ? `${value.slice(0, FIELD_LENGTH_MAX)}…` : value] as const
  })
  logger[level](message, { event: `audit.${event}`, ...Object.fromEntries(bounded) })
}
