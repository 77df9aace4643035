import { expect, it } from 'vitest'
import { findViolations } from './job-model.ts'

const call = (kind, startMs, fields) => [
  kind,
  { topic: 'q', name: 'n', startMs, endMs: startMs + 1, ...fields },
]
const add = (atMs, offset, ifExists = 'keep') =>
  call('adds', atMs, { value: offset, ifExists, answer: { offset } })
const cancel = (atMs, answer) => call('cancels', atMs, { answer, timeoutMs: 10 })
const failedCancel = (atMs, endMs) =>
  call('cancels', atMs, { endMs, timeoutMs: 10, error: 'CLIENT_TIMED_OUT' })
const answerOf = (end) => (/^run /.test(end) ? { state: 'completed', result: end } : end && { state: end })
const result = (atMs, offset, end) => call('results', atMs, { offset, answer: answerOf(end) })
const get = (atMs, offset, end) =>
  call('gets', atMs, { answer: offset === null ? null : { offset, ...answerOf(end) } })
/** A handler that returns `run OFFSET`. */
const run = (startMs, offset, { outcome = 'accepted', endMs = startMs + 1 } = {}) =>
  call('deliveries', startMs, {
    id: `run ${offset}`,
    offset,
    verdict: 'complete',
    endMs,
    outcome,
    settledMs: endMs + 1,
  })
const STALLED = { outcome: 'unconfirmed', endMs: 50 }

function check(events) {
  const history = {
    lockMs: 100,
    adds: [],
    cancels: [],
    gets: [],
    results: [],
    deliveries: [],
    deadLetters: [],
  }
  for (const [kind, event] of events) history[kind].push(event)
  const jobs = history.adds.map(({ topic, name, value }) => ({ topic, name, value, offset: value }))
  return findViolations({ ...history, jobs }).map((line) => line.split(': ')[1])
}

const CANCELLED = [add(0, 0), cancel(10, true)]
const REPLACED_WHILE_RUNNING = [add(0, 0), run(10, 0, { endMs: 50 }), add(20, 1, 'replace')]

// prettier-ignore
it.each([
  ['result() has given no outcome', [...CANCELLED, result(20, 0, undefined)]],
  ['result() has given no outcome', [...CANCELLED, result(20, 0, 'unknown')]],
  ['result() has given the outcome of another job', [...CANCELLED, add(20, 1), run(30, 1), result(40, 0, 'run 1')]],
  ['result() has given the outcome of another job', [add(0, 0), add(10, 1, 'replace'), cancel(20, true), result(25, 1, 'cancelled'), add(30, 2, 'replace'), run(40, 2), result(50, 0, 'run 2')]],
  ['cancel returned true, but no job has ended as cancelled', [...CANCELLED, add(20, 1, 'replace'), run(30, 1), result(40, 0, 'run 1')]],
  ['cancel returned true, but no job has ended as cancelled', [...CANCELLED, cancel(10, true)]],
  ['cancel returned true, but no job has ended as cancelled', [...CANCELLED, run(20, 0, STALLED)]],
  ['a job has ended as cancelled, but no cancel returned true for it', [add(0, 0), add(10, 1, 'replace'), call('cancels', 5, { endMs: 20, answer: true }), get(6, 0, 'cancelled'), result(30, 1, 'cancelled')]],
  ['cancel returned false for a name that was taken', [add(0, 0), cancel(10, false), run(20, 0)]],
  ['cancel has failed before its timeout', [add(0, 0), failedCancel(10, 11)]],
  ['a job that ran to its end has not given its own result', [...REPLACED_WHILE_RUNNING, cancel(30, true), result(60, 0, 'cancelled')]],
  ['a job that ran to its end has not given its own result', [...REPLACED_WHILE_RUNNING, run(60, 1), result(70, 0, 'run 1')]],
  ['the callers of one job disagree', [add(0, 0), failedCancel(10, 20), add(30, 1, 'replace'), run(40, 1), result(50, 0, 'cancelled'), result(50, 0, 'run 1')]],
  ['get() has gone back to an older job', [add(0, 0), run(10, 0, STALLED), add(20, 1, 'replace'), run(30, 1), get(60, 0, 'run 0')]],
  ['get() has gone back to an older job', [...CANCELLED, get(20, null)]],
  ['get() shows an outcome that is not of its job', [add(0, 0), run(10, 0), get(20, 0, 'cancelled')]],
  ['get() shows a job as unfinished that had ended', [...CANCELLED, get(20, 0, 'waiting')]],
  ['the name is not free after result()', [add(0, 0), run(10, 0), result(11, 0, 'run 0'), get(13, 0, 'running')]],
  ['a job has not run to its end', [add(0, 0), add(10, 1), run(20, 1)]],
])('the model rejects history %#: %s', (violation, events) => {
  expect(check(events)).toContain(violation)
})

// prettier-ignore
it.each([
  ['a chain of replacements', [add(0, 0), add(10, 1, 'replace'), add(20, 2, 'replace'), run(30, 2), result(40, 0, 'run 2'), get(50, 2, 'run 2')]],
  ['a cancelled replacement of a running job', [...REPLACED_WHILE_RUNNING, cancel(30, true), result(40, 1, 'cancelled'), result(60, 0, 'run 0'), get(70, 1, 'cancelled')]],
  ['a cancel that timed out, with an effect', [add(0, 0), failedCancel(10, 20), result(90, 0, 'cancelled')]],
  ['a cancel that timed out, without an effect', [add(0, 0), failedCancel(10, 20), run(30, 0), result(40, 0, 'run 0')]],
  ['the late result of a stalled worker', [add(0, 0), run(10, 0, STALLED), add(20, 1, 'replace'), run(30, 1), result(40, 0, 'run 1'), result(60, 0, 'run 0')]],
])('the model allows %s', (_, events) => {
  expect(check(events)).toEqual([])
})
