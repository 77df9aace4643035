import { describe, expect, it } from 'vitest'
import { readWhole, writeAtomically } from '../../../src/log/fs/atomic-file.ts'
import { readBatchHeader } from '../../../src/records/batch-header.ts'
import { COMPACTED, HOME } from '../fixture.ts'
import { append, faultsIn } from '../support.ts'
import { batchOf, TransactionFixture } from './fixture.ts'

/** Producer 1 aborts offsets 0 to 7, around an abort and a commit of producer 2. */
const INTERLEAVED = '1:a=no 2:b=no 2:abort 2:b=yes 1:c=no 2:commit d=yes 1:abort 1:a=yes 1:commit'
const COMMITTED = 'b=yes d=yes a=yes'

async function open(steps: string, config = {}) {
  const fixture = await new TransactionFixture({ segmentBytes: 200, ...config }).open()
  await fixture.write(steps)
  return fixture
}

describe('The last stable offset', () => {
  it.each(['clean stop', 'power cut'] as const)(
    'T3: waits until the marker is replicated, also after a %s',
    async (how) => {
      const fixture = await open('a=1 2:a=2 1:a=3 2:commit 2:a=4 1:abort 1:a=5')
      const offsets = () => [0, 1, 2, 3, 4, 5, 6, 7].map((end) => fixture.log.lastStableOffset(end))
      expect(offsets()).toEqual([0, 1, 1, 1, 2, 2, 4, 4])
      await fixture.restart(how)
      expect(offsets()).toEqual([0, 1, 1, 1, 2, 2, 4, 4])
    },
  )

  it('T3 T6: returns to a transaction whose marker is truncated', async () => {
    const fixture = await open('a=1 1:a=2 1:abort')
    await fixture.run(fixture.manager.maintenance.checkpoint())
    await fixture.run(fixture.log.truncateTo(2))
    expect(await fixture.read()).toBe('a=1')
    await fixture.write('1:commit')
    expect(await fixture.read()).toBe('a=1 a=2')
    await fixture.restart('power cut')
    expect(await fixture.read()).toBe('a=1 a=2')
  })

  it('TX-6: survives producer expiry, eviction and the deletion of the first records', async () => {
    const fixture = await open('1:a=1 1:a=2 1:a=3 2:b=1 c=1', {
      producerIdExpirationMs: 1,
      producerCountMax: 1,
    })
    await fixture.pass(100)
    expect(fixture.log.expireProducers()).toBe(0)
    await fixture.run(fixture.log.deleteRecordsBefore(2))
    await fixture.restart('power cut')
    expect(fixture.lastStableOffset).toBe(2)
    await fixture.write('1:abort 2:commit')
    expect(await fixture.read()).toBe('b=1 c=1')
  })
})

describe('Fencing in a partition', () => {
  it('T4: rejects markers of an earlier coordinator or transaction', async () => {
    const fixture = await open('1:a=1 1:commit 1:a=2')
    await fixture.restart()
    const check = (fields: object) =>
      fixture.log.producers().checkMarker({
        producerId: 1,
        producerEpoch: 0,
        coordinatorEpoch: 5,
        isCommit: true,
        transactionVersion: 1,
        ...fields,
      })
    expect(check({})).toEqual({ kind: 'new' })
    expect(check({ coordinatorEpoch: 4 })).toMatchObject({ error: 'TRANSACTION_COORDINATOR_FENCED' })
    expect(check({ transactionVersion: 2 })).toMatchObject({ error: 'INVALID_PRODUCER_EPOCH' })
    await fixture.append(batchOf('1:commit', () => 0, 1))
    expect(check({ transactionVersion: 2, producerEpoch: 1 })).toEqual({ kind: 'new' })
    expect(check({})).toMatchObject({ error: 'INVALID_PRODUCER_EPOCH' })
  })

  it('P3 TX-8: rejects a write that arrives after the marker of its epoch', async () => {
    const fixture = await open('1:a=1')
    const { log } = fixture
    expect(append(log, { producerId: 1, baseSequence: 1 })).toMatchObject({ error: 'INVALID_TXN_STATE' })
    await fixture.append(batchOf('1:abort', () => 0, 1))
    const late = batchOf('1:a=2', () => 1)
    expect(log.appendAsLeader(late, readBatchHeader(late), 0)).toMatchObject({
      error: 'INVALID_PRODUCER_EPOCH',
    })
    expect(append(log, { producerId: 1, producerEpoch: 1, baseSequence: 1 })).toMatchObject({
      error: 'OUT_OF_ORDER_SEQUENCE_NUMBER',
    })
  })
})

describe('The transaction index', () => {
  it.each([0, 100_000])(
    'TX-16: hides aborted records from any offset, with a tail cache of %i bytes',
    async (tailCacheBytes) => {
      const fixture = await open(INTERLEAVED, { tailCacheBytes })
      for (let offset = 0; offset <= 10; offset++) {
        const expected =
          INTERLEAVED.split(' ')
            .slice(offset)
            .join(' ')
            .match(/\w=yes/g) ?? []
        for (const bytesMax of [1, 250, 10_000])
          expect(await fixture.read(offset, bytesMax)).toBe(expected.join(' '))
      }
    },
  )

  it("has Kafka's layout, and is deleted with its segment", async () => {
    const fixture = await open('a=1 7:a=2 8:a=3 7:abort 8:commit a=4 a=5')
    await fixture.restart()
    const [path] = await fixture.paths('.txnindex')
    const bytes = await fixture.run(readWhole(fixture.node.env.files, path!))
    expect(Buffer.from(bytes!).toString('hex')).toBe(
      `0000${['7', '1', '3', '2'].map((field) => field.padStart(16, '0')).join('')}`,
    )
    await fixture.run(fixture.log.deleteRecordsBefore(6))
    expect(await fixture.paths('.txnindex')).toEqual([])
    expect(fixture.log.aborted.overlapping(0, 7)).toEqual([])
  })

  it.each([
    ['missing', () => null],
    ['empty', () => new Uint8Array(0)],
    ['torn', (bytes: Uint8Array) => bytes.subarray(0, 20)],
    ['for another producer', (bytes: Uint8Array) => bytes.with(9, 9)],
    ['for another offset', (bytes: Uint8Array) => bytes.with(17, 1)],
  ])('TX-16: is reported by verify and rebuilt when it is %s', async (_, damage) => {
    const fixture = await open(INTERLEAVED)
    await fixture.run(fixture.manager.close())
    const { env } = fixture.node
    const path = (await fixture.paths('.txnindex')).at(-1)!
    const damaged = damage((await fixture.run(readWhole(env.files, path)))!)
    await fixture.run(env.files.remove(path))
    if (damaged !== null)
      await fixture.run(writeAtomically(env.files, fixture.log.directory, path.split('/').at(-1)!, damaged))
    expect(await fixture.run(faultsIn(env, HOME))).toMatchObject([{ path, severity: 'damage' }])
    await fixture.open()
    expect(await fixture.read()).toBe(COMMITTED)
    await fixture.run(fixture.manager.close())
    expect(await fixture.run(faultsIn(env, HOME))).toEqual([])
  })
})

describe('Compaction with transactions', () => {
  const EXPIRING = { ...COMPACTED, deleteRetentionMs: 1000, producerIdExpirationMs: 1 }

  async function compactAfter(fixture: TransactionFixture, ms: number) {
    await fixture.pass(ms)
    await fixture.write('z=1 z=2')
    await fixture.compact()
  }

  it('T6: lets only committed records and tombstones supersede others', async () => {
    const fixture = await open('a=1 b=1 c=1 1:a=2 2:b=2 2:c= 1:commit 2:abort 3:a=3 z=1', EXPIRING)
    await fixture.compact()
    expect(await fixture.read()).toBe('b=1 c=1 a=2')
  })

  it('ST-17: removes a marker delete.retention.ms after the last batch of its transaction', async () => {
    const fixture = await open('1:a=1 1:abort 2:b=1 2:commit 3:b=2 4:c=1 4:abort 3:commit', EXPIRING)
    await fixture.pass(100)
    fixture.log.expireProducers()
    await compactAfter(fixture, 0)
    await compactAfter(fixture, 0)
    expect(await fixture.markerOffsets()).toEqual([1, 3, 6, 7])
    await compactAfter(fixture, 2000)
    // The marker at 6 lies inside the transaction of producer 3.
    expect(await fixture.markerOffsets()).toEqual([6, 7])
    await fixture.write('1:a=2 1:commit')
    expect(await fixture.read()).toBe('b=2 z=1 z=2 a=2')
    // The oldest snapshot has producer 1's first transaction open, whose marker is gone.
    for (const path of (await fixture.paths('.snapshot')).slice(1))
      await fixture.run(fixture.node.env.files.remove(path))
    await fixture.run(fixture.node.env.files.syncDirectory(fixture.log.directory))
    await fixture.restart('power cut')
    expect(await fixture.read()).toBe('b=2 z=1 z=2 a=2')
  })

  it('P3: keeps the marker that fences a live producer', async () => {
    const fixture = await open('1:a=1', { ...COMPACTED, deleteRetentionMs: 0 })
    await fixture.append(batchOf('1:abort', () => 0, 1))
    for (let pass = 0; pass < 3; pass++) await compactAfter(fixture, 100)
    expect(await fixture.markerOffsets()).toEqual([1])
  })
})
