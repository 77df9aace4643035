/** The stack traces of failed handlers in the default log. */
import { afterEach, expect, it, vi } from 'vitest'
import { STACK_LENGTH_MAX, stackOf } from '../../../src/base/stack-text.ts'
import { errorOf } from '../../../src/client/failure-reason.ts'
import { lineLogger } from '../../../src/env/node/node-logger.ts'

afterEach(() => void vi.useRealTimers())

const withFrames = (error, ...frames) =>
  Object.assign(error, { stack: [String(error), ...frames.map((frame) => `    at ${frame}`)].join('\n') })

function start(format) {
  vi.useFakeTimers({ toFake: ['Date'] })
  const lines = []
  const logger = lineLogger('warn', (line) => lines.push(line), format)
  return (error, group = 'g') => {
    logger.warn('Failed', { event: 'client.handler_failed', group, error })
    return lines.at(-1)
  }
}

it.each(['text', 'json'])(
  'logs a stack trace once a minute for each group, whatever the messages are (%s)',
  (format) => {
    const log = start(format)
    const bug = (id, frame = 'format (a.js:1:1)') =>
      withFrames(new TypeError(`job ${id}\n    at ${id}`), frame)
    const hasStack = (...args) => log(...args).includes('stack')
    expect([1, 2, 3].map((id) => hasStack(bug(id)))).toEqual([true, false, false])
    expect([hasStack(bug(1), 'other'), hasStack(bug(1, 'b.js:1:1'))]).toEqual([true, true])
    vi.advanceTimersByTime(60_000)
    expect([4, 5].map((id) => hasStack(bug(id)))).toEqual([true, false])
    for (let line = 0; line < 256; line++) log(bug(1, `c.js:${line}:1`))
    expect(hasStack(bug(6))).toBe(true)
    expect(log(bug(1, '\u001b[2J'))).toContain('at \\u001b[2J')
  },
)

it.each(['text', 'json'])('logs an error that is its own cause (%s)', (format) => {
  const error = withFrames(new Error('loop'), 'a.js:1:1')
  expect(start(format)(Object.assign(error, { cause: error }))).toContain('a.js:1:1')
})

it("tells stack traces apart by the application's frames only", () => {
  const log = start('text')
  const callers = ['a.js:1:1', 'b.js:1:1']
  const hasStack = (...frames) =>
    log(withFrames(new Error('x'), 'check (c.js:1:1)', ...frames)).includes('stack')
  expect(callers.map((caller) => hasStack(caller))).toEqual([true, true])
  expect(hasStack(callers[0], 'runNextTicks (node:internal/process/task_queues:65:5)')).toBe(false)
})

it('keeps the root cause of deep stacks within the limit', () => {
  const deep = Array(500).fill('wrap (a.js:1:1)')
  const root = withFrames(new RangeError('root'), 'connect (b.js:1:1)', ...deep)
  const stack = stackOf(withFrames(new Error('outer', { cause: new AggregateError([root]) }), ...deep))
  expect(stack).toContain('Caused by: RangeError\n    at connect')
  expect(stack.length).toBeLessThanOrEqual(STACK_LENGTH_MAX)
})

it('finds no stack trace in a value that has none', () => {
  const { proxy, revoke } = Proxy.revocable({}, {})
  revoke()
  expect([null, 'text', { code: 1 }].map((value) => stackOf(errorOf(value))).concat(stackOf(proxy))).toEqual([
    '',
    '',
    '',
    '',
  ])
})
