/**
 * Prints the client's log messages for the user, such as a lost connection and its retries. Each problem is
 * printed once, however often the client retries, and one more line reports the recovery.
 */
import type { LogFields, Logger } from '../../src/index.ts'
import { codeOf } from '../errors.ts'
import type { Terminal } from './terminal.ts'

/** The time in ms after which the same problem is printed again. */
const REPEAT_MS = 30_000
/** The maximum number of remembered problems. At this limit all are forgotten, which bounds the memory. */
const REMEMBERED_MAX = 100

/** The event codes of a broken connection. They all count as one problem. */
const CONNECTION_CODES: ReadonlySet<string> = new Set([
  'CLIENT_CANNOT_CONNECT',
  'CLIENT_DISCONNECTED',
  'CLIENT_TIMED_OUT',
])

export class Notices implements Logger {
  readonly #err: Terminal
  readonly #nowMs: () => number
  /** When each problem was last printed. */
  readonly #printedMs = new Map<string, number>()

  constructor(err: Terminal, nowMs: () => number = () => performance.now()) {
    this.#err = err
    this.#nowMs = nowMs
  }

  debug(): void {
    // Debug messages are of no use to the user of a command.
  }

  info(): void {
    // Info messages are not shown either.
  }

  warn(message: string, fields: LogFields = {}): void {
    const { error } = fields
    const text = error instanceof Error ? `${message}: ${error.message}` : message
    this.#print(CONNECTION_CODES.has(codeOf(error)) ? 'connection' : text, text)
  }

  error(message: string, fields?: LogFields): void {
    this.warn(message, fields)
  }

  /** Prints that the client has reconnected, if a lost connection was printed before. */
  recovered(): void {
    if (this.#printedMs.delete('connection')) void this.#err.note('Reconnected')
  }

  #print(thing: string, text: string): void {
    const nowMs = this.#nowMs()
    if (nowMs - (this.#printedMs.get(thing) ?? Number.NEGATIVE_INFINITY) < REPEAT_MS) return
    if (this.#printedMs.size >= REMEMBERED_MAX) this.#printedMs.clear()
    this.#printedMs.set(thing, nowMs)
    void this.#err.note(text)
  }
}
