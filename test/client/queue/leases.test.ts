import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ClientError } from '../../../src/client/client-error.ts'
import { readAcquired } from '../../../src/client/queue/acquired-records.ts'
import { acknowledgementBatches, LeaseTable } from '../../../src/client/queue/lease-table.ts'
import { RecordLease, partitionKey } from '../../../src/client/queue/record-lease.ts'
import { Client } from '../../../src/index.ts'
import { CodecSet } from '../../../src/records/compression/codec-set.ts'
import { RecordCursor } from '../../../src/records/record-reader.ts'
import { batch, someRecords } from '../../compat/differential/batches.ts'

const PARTITION = { topic: 'jobs', topicId: 'id', partition: 0 }
const KEYS = new Set([partitionKey(PARTITION)])
const TIMES = { renewAtMs: 10, expiresAtMs: 30 }

function acquire(offsets, table = new LeaseTable(() => undefined)) {
  const outcomes = []
  const leases = offsets.map((offset) => new RecordLease(PARTITION, offset, offset, null))
  for (const lease of leases) lease.onSettled = (outcome) => outcomes.push(`${lease.firstOffset} ${outcome}`)
  table.add(PARTITION, leases, TIMES)
  return { table, leases, outcomes, due: (nowMs = 0) => table.due(KEYS, nowMs).get(partitionKey(PARTITION)) }
}

const ranges = (due) =>
  acknowledgementBatches(due).map((one) => `${one.firstOffset}-${one.lastOffset}:${one.acknowledgeTypes}`)

describe('LeaseTable', () => {
  it('merges adjacent acknowledgements in offset order, and adds renewals when they are due', () => {
    const { leases, due } = acquire([3, 0, 1, 2, 5])
    for (const at of [0, 1, 2, 4]) leases[at].finish('accept')
    expect(ranges(due())).toEqual(['0-1:1', '3-3:1', '5-5:1'])
    expect(ranges(due(10))).toEqual(['0-1:1', '2-2:4', '3-3:1', '5-5:1'])
  })

  it('resends acknowledgements one by one after one of them has failed them all', () => {
    const { table, leases, outcomes, due } = acquire([0, 1])
    const error = new ClientError('INVALID_RECORD_STATE', 'expired')
    for (const lease of leases) lease.finish('accept')
    table.fail(due(), error)
    table.fail(due(), error)
    table.confirm(due(), TIMES, 0)
    expect(outcomes).toEqual(['0 unconfirmed', '1 accepted'])
  })

  it('keeps an acknowledgement across a change of leader until the lock expires', () => {
    const { table, leases, outcomes, due } = acquire([0])
    leases[0].finish('reject')
    table.fail(due(), new ClientError('NOT_LEADER_OR_FOLLOWER', 'moved', { retriable: true }))
    expect(ranges(due())).toEqual(['0-0:3'])
    table.expire(30)
    expect([outcomes, table.count]).toEqual([['0 unconfirmed'], 0])
  })

  it('does not report a verdict as confirmed after its lock has expired', () => {
    const { table, leases, outcomes, due } = acquire([0])
    leases[0].finish('accept')
    table.confirm(due(), TIMES, 30)
    expect(outcomes).toEqual(['0 unconfirmed'])
  })

  it('revives no lease by a renewal whose response is read after a stall', () => {
    const { table, leases, outcomes, due } = acquire([0])
    table.confirm(due(10), { renewAtMs: 20, expiresAtMs: 100 }, 70)
    expect([outcomes, leases[0].signal.aborted]).toEqual([['0 unconfirmed'], true])
  })

  it('sends the verdict of a handler that finished during a renewal', () => {
    const { table, leases, outcomes, due } = acquire([0])
    const renewal = due(10)
    leases[0].finish('accept')
    table.confirm(renewal, TIMES, 10)
    expect([outcomes, ranges(due())]).toEqual([[], ['0-0:1']])
  })

  it('never applies the verdict of a lost delivery to the next one', () => {
    const first = acquire([0])
    const second = acquire([0], first.table)
    first.leases[0].finish('reject')
    expect([first.leases[0].signal.aborted, second.due().entries, first.table.count]).toEqual([true, [], 1])
  })
})

describe('readAcquired', () => {
  const acquiredRecords = [
    { firstOffset: 1, lastOffset: 1, deliveryCount: 2 },
    { firstOffset: 3, lastOffset: 6, deliveryCount: 1 },
  ]
  async function read(records) {
    const { leases, error } = await readAcquired(PARTITION, { records, acquiredRecords }, new CodecSet())
    return [
      leases.map((one) => `${one.firstOffset}-${one.lastOffset} ${one.verdict ?? one.record.deliveryCount}`),
      error?.code,
    ]
  }

  it('takes only acquired records, and marks offsets without a record as gaps', async () => {
    expect(await read(batch(someRecords(4)))).toEqual([['1-1 2', '3-3 1', '4-6 gap'], undefined])
  })

  it('decodes only the acquired part of a large batch', async () => {
    const next = vi.spyOn(RecordCursor.prototype, 'next')
    onTestFinished(() => next.mockRestore())
    const fetched = {
      records: batch(someRecords(500)),
      acquiredRecords: [{ firstOffset: 300, lastOffset: 302, deliveryCount: 1 }],
    }
    const { leases } = await readAcquired(PARTITION, fetched, new CodecSet())
    expect(leases.map(({ record }) => record.offset)).toEqual([300, 301, 302])
    expect(next).toHaveBeenCalledTimes(3)
  })

  it('releases the offsets of a corrupt batch instead of marking them as gaps', async () => {
    const records = Buffer.concat([batch(someRecords(2)), batch(someRecords(5), { baseOffset: 2, crc: 1 })])
    expect(await read(records)).toEqual([['1-1 2', '3-6 release'], 'CLIENT_CORRUPT_BATCH'])
  })
})

it('rejects invalid arguments by name, before it connects', async () => {
  await using client = new Client({ bootstrap: 'in-process://unused' })
  const options = { group: 'g', topics: ['t'] }
  for (const [change, message] of [
    [{ group: '' }, 'Cannot use group'],
    [{ topics: 't' }, 'expected an array of names'],
    [{ topics: [] }, 'the array is empty'],
    [{ from: 'earliest' }, 'Cannot use from'],
    [{ concurrency: 2 }, "unknown option 'concurrency'"],
  ])
    expect(() => client.queue({ ...options, ...change })).toThrow(message)
  const queue = client.queue(options)
  await expect(queue.run('handler')).rejects.toThrow('expected a function')
  await expect(queue.run(() => undefined, { concurrency: 0 })).rejects.toThrow('Cannot use concurrency')
  await expect(client.admin().configureQueue('g', { retries: 3 })).rejects.toThrow("unknown option 'retries'")
  await expect(client.admin().redriveDeadLetters('g', { validateOnly: true })).rejects.toThrow(
    'redriveDeadLetters has no dry run',
  )
  await queue.close()
  await expect(queue.run(() => undefined)).rejects.toMatchObject({ code: 'CLIENT_CLOSED' })
})
