/** The bounds on a due acknowledgement's wait, and on a freed slot's. */
import { expect, it } from 'vitest'
import { ClientError } from '../../../src/client/client-error.ts'
import { attemptRules } from '../../../src/client/jobs/job-attempts.ts'
import { LeaseTable } from '../../../src/client/queue/lease-table.ts'
import { partitionKey, RecordLease } from '../../../src/client/queue/record-lease.ts'
import { Urgencies } from '../../../src/client/queue/urgencies.ts'
import { URGENCY } from '../../../src/protocol/messages/share-fetch.ts'

const PARTITION = { topic: 'jobs', topicId: 'id', partition: 0 }
const KEY = partitionKey(PARTITION)
const TIMES = { renewAtMs: Infinity, expiresAtMs: Infinity }

/** A broker that refuses a request with any lock that it does not hold, and a worker that finishes a job before each request. */
function start(code) {
  const table = new LeaseTable(() => undefined)
  const [locks, outcomes] = [new Set(), new Map()]
  let nextOffset = 0
  const finishOne = () => {
    const lease = new RecordLease(PARTITION, nextOffset, nextOffset, null)
    lease.onSettled = (outcome) => outcomes.set(lease.firstOffset, outcome)
    table.add(PARTITION, [lease], TIMES)
    lease.finish('accept')
    locks.add(nextOffset)
    return nextOffset++
  }
  const send = (isResponseLost = false) => {
    finishOne()
    const due = table.due(new Set([KEY]), 0)
    table.noteSent(due)
    const offsets = due.get(KEY).entries.map(({ lease }) => lease.firstOffset)
    if (!offsets.every((offset) => locks.has(offset)))
      return table.fail(due.get(KEY), new ClientError(code, ''))
    for (const offset of offsets) locks.delete(offset)
    if (!isResponseLost) table.confirm(due.get(KEY), TIMES, 0)
  }
  return { locks, outcomes, finishOne, send }
}

it.each(['INVALID_RECORD_STATE', 'INVALID_REQUEST'])(
  'sends each acknowledgement behind a backlog: %s',
  (code) => {
    for (let pattern = 1; pattern < 64; pattern++) {
      const { locks, outcomes, finishOne, send } = start(code)
      const offsets = Array.from({ length: 6 }, finishOne)
      const isGone = (offset) => ((pattern >> offset) & 1) === 1
      for (const offset of offsets.filter(isGone)) locks.delete(offset)
      for (let count = 0; count < 2 * offsets.length; count++) send()
      expect(offsets.map((offset) => outcomes.get(offset))).toEqual(
        offsets.map((offset) => (isGone(offset) ? 'unconfirmed' : 'accepted')),
      )
      expect(outcomes.has(offsets.length + 1)).toBe(true)
    }
  },
)

it('does not make other acknowledgements wait for those of a lost response', () => {
  const { outcomes, finishOne, send } = start('INVALID_RECORD_STATE')
  for (let count = 0; count < 500; count++) finishOne()
  send(true)
  const later = Array.from({ length: 100 }, finishOne)
  for (let count = 0; count < 3; count++) send()
  expect(later.map((offset) => outcomes.get(offset))).toEqual(later.map(() => 'accepted'))
})

it.each([150, 200, 1000, 4000])('lets the slot of a handler of %i ms wait a fifth of that', (handlerMs) => {
  let nowMs = 10_000
  const urgencies = new Urgencies({ monotonicMs: () => nowMs } as never, () => undefined)
  const [slow, healthy] = [{}, {}]
  urgencies.noteResponse(slow, URGENCY.noneReady, nowMs - 700)
  urgencies.noteResponse(healthy, 1, nowMs)
  urgencies.noteFreed(handlerMs)
  expect(urgencies.assess(healthy)).toMatchObject({ uncheckedCount: 1, untilMs: nowMs + handlerMs / 5 })
  nowMs += handlerMs / 5
  expect(urgencies.assess(healthy).uncheckedCount).toBe(0)
})

it.each([
  [null, 2, 'never'],
  ['5', 2, null],
  ['5', 5, 'never'],
  ['1000', 99, null],
  ['1000', 100, 'never'],
])("puts a job's own limit of %s before a worker's of 2, in attempt %i", (own, deliveryCount, expected) => {
  const headers = own === null ? [] : [{ key: 'millrace-job-delivery-limit', value: Buffer.from(own) }]
  const rules = attemptRules({ below: () => 0 }, { deliveryLimit: 2 })
  expect(rules.retryDelayOf({ headers, deliveryCount } as never, {})).toBe(expected)
})
