/**
 * The logging port as one line per call, in text or JSON:
 *
 *   2026-01-01T00:00:00.000Z INFO  message key=value key="value with spaces" error="CODE: message"
 *   {"time":"2026-01-01T00:00:00.000Z","level":"info","message":"message","key":"value","error":{"message":"…"}}
 *
 * Nothing in a line can end it or move a terminal's cursor: control characters, line separators and marks that
 * reverse text are written as escapes, whatever a peer sent (faults.md X27).
 */
import { escapeUnprintable } from '../../base/unprintable.ts'
import { stackOf } from '../../base/stack-text.ts'
import { LogLevels, type AdjustableLogger } from '../log-levels.ts'
import type { LogFields } from '../logger.ts'

export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'silent'
export type LogFormat = 'text' | 'json'

type LineLevel = Exclude<LogLevel, 'silent'>

/** A field with one of these names gets the prefix `field_` in JSON. */
const RESERVED_KEYS: ReadonlySet<string> = new Set(['time', 'level', 'message'])

const LEVELS = { debug: 'DEBUG', info: 'INFO', warn: 'WARN', error: 'ERROR', silent: 'OFF' } as const

/** The stack trace of a handler's failure is logged once in this time for each group, in ms. */
const STACK_INTERVAL_MS = 60_000
const REMEMBERED_STACKS_MAX = 256
/** How many causes of an error are logged. The limit is needed because they may form a cycle. */
const CAUSES_MAX = 16

let libraryDirectory: string | undefined

/** @param write - Gets each line without its line end. */
export function lineLogger(
  level: LogLevel,
  write: (line: string) => void,
  format: LogFormat = 'text',
): AdjustableLogger {
  const levels = new LogLevels(LEVELS[level])
  const toLine = format === 'json' ? jsonLine : textLine
  const loggedStacks = new Map<string, number>()
  const at =
    (own: LineLevel) =>
    (message: string, fields: LogFields = {}) => {
      if (!levels.isEnabled(LEVELS[own], fields['event'])) return
      const stack = fields['event'] === 'client.handler_failed' ? takeStack(loggedStacks, fields) : ''
      write(toLine(new Date().toISOString(), own, message, stack === '' ? fields : { ...fields, stack }))
    }
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error'), levels }
}

/**
 * Returns the stack trace of a handler's failure, or '' if it was logged recently.
 *
 * @param logged - When each stack trace was last logged, oldest first.
 */
function takeStack(logged: Map<string, number>, { group, error }: LogFields): string {
  const stack = stackOf(error)
  const [key, nowMs] = [`${String(group)}\n${applicationFrames(stack)}`, Date.now()]
  if (stack === '' || Math.abs(nowMs - (logged.get(key) ?? -Infinity)) < STACK_INTERVAL_MS) return ''
  logged.delete(key)
  logged.set(key, nowMs)
  if (logged.size > REMEMBERED_STACKS_MAX) logged.delete(logged.keys().next().value!)
  return stack
}

/**
 * Drops the frames of Node and of this library's directory, which differ with the event that started the handler. Each error's
 * first frame stays, because a bundle puts the application into the same directory.
 */
function applicationFrames(stack: string): string {
  libraryDirectory ??= /at (?:\S+ \()?(.*[/\\])/.exec(stackOf(new Error()))?.[1] ?? 'node:'
  return stack
    .split('\n')
    .filter(
      (line, index, lines) =>
        !lines[index - 1]?.startsWith(' ') ||
        !(line.includes(libraryDirectory!) || /[( ]node:|<anonymous>\)$/.test(line)),
    )
    .join('\n')
}

function textLine(time: string, level: LineLevel, message: string, fields: LogFields): string {
  let line = `${time} ${level.toUpperCase().padEnd(5)} ${escape(message)}`
  for (const [key, value] of Object.entries(fields)) {
    if (value !== undefined) line += ` ${escape(key)}=${fieldText(value, level === 'error')}`
  }
  return line
}

function jsonLine(time: string, level: LineLevel, message: string, fields: LogFields): string {
  const entry: Record<string, unknown> = { time, level, message }
  for (const [key, value] of Object.entries(fields))
    entry[RESERVED_KEYS.has(key) ? `field_${key}` : key] = fieldJson(value, level === 'error')
  // Escape the remaining unprintable characters, because `JSON.stringify` escapes only the C0 controls. The added escapes are
  // valid JSON and parse to the same text.
  return escape(JSON.stringify(entry))
}

function fieldJson(value: LogFields[string], withStack: boolean, depth = 0): unknown {
  if (typeof value === 'number' && !Number.isFinite(value)) return String(value)
  if (!(value instanceof Error)) return value
  return {
    code: 'code' in value && typeof value.code === 'string' ? value.code : undefined,
    message: value.message,
    stack: withStack ? value.stack : undefined,
    cause:
      value.cause instanceof Error && depth < CAUSES_MAX
        ? fieldJson(value.cause, false, depth + 1)
        : undefined,
  }
}

function fieldText(value: Exclude<LogFields[string], undefined>, withStack: boolean): string {
  if (value instanceof Error) return quote(errorText(value, withStack))
  if (typeof value !== 'string') return String(value)
  return /^[\w.:/@+-]+$/.test(value) ? value : quote(value)
}

/**
 * Formats an error with its causes. The message names what was attempted, and the cause is the system's
 * error.
 */
function errorText(error: Error, withStack: boolean, depth = 0): string {
  const code = 'code' in error && typeof error.code === 'string' ? `${error.code}: ` : ''
  const own = code + error.message + (withStack && error.stack !== undefined ? `\n${error.stack}` : '')
  return error.cause instanceof Error && depth < CAUSES_MAX
    ? `${own}, because ${errorText(error.cause, false, depth + 1)}`
    : own
}

function quote(text: string): string {
  return `"${escape(text.replace(/[\\"]/g, '\\$&'))}"`
}

function escape(text: string): string {
  return escapeUnprintable(text, { '\n': '\\n' })
}

export function writeToStandardError(line: string): void {
  process.stderr.write(`${line}\n`)
}
