/**
 * The logging port. Fields are plain values; the adapter escapes control characters, so that bytes off the wire
 * cannot forge a line (faults.md X27). Every call has an `event` field: a stable code such as `log.disk_full`. Match
 * that code in alerts and tests; the wording of a message may change.
 */

export interface Logger {
  debug(message: string, fields?: LogFields): void
  info(message: string, fields?: LogFields): void
  warn(message: string, fields?: LogFields): void
  error(message: string, fields?: LogFields): void
}

export type LogFields = Readonly<Record<string, string | number | boolean | null | undefined | Error>>

/** Drops everything. */
export const silentLogger: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
}
