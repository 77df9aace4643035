/**
 * Extracts the stack trace of a thrown value. It omits the errors' messages, so all failures at one place have the same text,
 * which is then logged, sent and held in memory once.
 */

/** The most characters of a stack trace. */
export const STACK_LENGTH_MAX = 4096
/** The most errors in one stack trace: the thrown one, its causes and its aggregated errors. */
const ERRORS_MAX = 5
const LINE_LENGTH_MAX = 400
/** A frame of V8, or of Firefox and Safari. */
const FRAME = /^\s+at |^[^@]*@\S+:\d+:\d+$/

const frameless = new WeakSet<object>()

/** Marks an error that the library makes on a handler's behalf. Its frames say nothing about the handler, so `stackOf` skips them. */
export function withoutFrames<E extends Error>(error: E): E {
  frameless.add(error)
  return error
}

/** Returns the names and frames of an error and its causes, or '' if there are no frames. Never throws. */
export function stackOf(thrown: unknown): string {
  try {
    const errors = new Set([thrown])
    const traces: string[][] = []
    for (const error of errors) {
      if (typeof error !== 'object' || error === null) continue
      const { name, cause, errors: aggregated } = error as Partial<AggregateError>
      for (const next of [
        cause,
        ...(Array.isArray(aggregated) ? (aggregated as unknown[]).slice(0, ERRORS_MAX) : []),
      ])
        if (errors.size < ERRORS_MAX && next !== undefined) errors.add(next)
      const frames = frameless.has(error) ? [] : framesOf(error)
      const title = (traces.length > 0 ? 'Caused by: ' : '') + (typeof name === 'string' ? name : 'Error')
      if (frames.length > 0) traces.push([title.slice(0, LINE_LENGTH_MAX), ...frames])
    }
    // Give each error an equal share, so that a deep stack does not displace the root cause.
    return traces.map((lines) => firstLines(lines, STACK_LENGTH_MAX / traces.length)).join('\n')
  } catch {
    return ''
  }
}

function framesOf({ stack, message }: Partial<Error>): string[] {
  if (typeof stack !== 'string') return []
  // Skip the message, which may be huge or contain lines that look like frames.
  const index = typeof message === 'string' ? stack.indexOf(`: ${message}\n`) : -1
  return stack
    .slice(index < 0 ? 0 : index + message!.length + 2)
    .split('\n', 1000)
    .map((line) => line.slice(0, LINE_LENGTH_MAX))
    .filter((line) => FRAME.test(line))
}

function firstLines(lines: readonly string[], lengthMax: number): string {
  let length = 0
  return lines.filter((line) => (length += line.length + 1) <= lengthMax).join('\n')
}
