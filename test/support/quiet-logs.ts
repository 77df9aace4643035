/** Sends the log lines of embedded brokers and clients through the console, which vitest prints only for failed tests. */
import { afterAll } from 'vitest'

const LOG_LINE = /^\d{4}-\d\d-\d\dT\S+ (DEBUG|INFO|WARN|ERROR) /
const write = process.stderr.write.bind(process.stderr)

process.stderr.write = (chunk, ...rest) => {
  if (typeof chunk !== 'string' || !LOG_LINE.test(chunk)) return write(chunk, ...rest)
  console.log(chunk.trimEnd())
  return true
}

// Each simulated cluster listens for unhandled rejections, and most tests abandon theirs instead of closing it.
const listeners = new Set(process.listeners('unhandledRejection'))
process.setMaxListeners(0)

afterAll(() => {
  process.stderr.write = write
  for (const listener of process.listeners('unhandledRejection')) {
    if (!listeners.has(listener)) process.off('unhandledRejection', listener)
  }
})
