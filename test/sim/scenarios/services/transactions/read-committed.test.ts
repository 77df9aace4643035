/** `read_committed` on the wire, from leaders and followers. Batches and markers are appended without a coordinator. */
import { describe, expect, it } from 'vitest'
import { readBatchHeader } from '../../../../../src/records/batch-header.ts'
import type { Partition } from '../../../../../src/replication/partition.ts'
import { batchOf, committedIn } from '../../../../log/transactions/fixture.ts'
import { SESSION_MS, SimCluster } from '../../../support/sim-cluster.ts'

const TOPIC = 'orders'

async function start(configs = {}) {
  const cluster = await SimCluster.start({
    seed: 'read committed',
    settings: { 'log.cleaner.backoff.ms': '200' },
  })
  await cluster.createTopic(TOPIC, { assignments: [[1, 2, 3]], configs })
  await cluster.pass(500)
  const leader = cluster.host(1).broker!.view.partitions.lookup(TOPIC, 0) as Partition
  async function write(steps: string, epoch = 0) {
    for (const step of steps.trim().split(' ')) {
      const batch = batchOf(step, (id) => (leader.log.producers().find(id)?.lastSequence ?? -1) + 1, epoch)
      expect(leader.appendAsLeader(batch, readBatchHeader(batch)).kind).toBe('appended')
    }
    await cluster.pass(1000)
  }
  async function fetch(
    brokerId: number,
    { version = 12, isolationLevel = 1, maxWaitMs = 0, fetchOffset = 0 } = {},
  ) {
    const { responses } = await cluster.call(cluster.host(brokerId), 'Fetch', version, {
      maxWaitMs,
      minBytes: 1,
      maxBytes: 100_000,
      isolationLevel,
      rackId: brokerId === 1 ? '' : 'any',
      topics: [{ topic: TOPIC, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 100_000 }] }],
    })
    const { records, abortedTransactions, lastStableOffset, highWatermark } = responses[0]!.partitions[0]!
    return {
      records: committedIn(records!, abortedTransactions ?? []).join(' '),
      lastStableOffset,
      highWatermark,
    }
  }
  return { cluster, leader, write, fetch }
}

describe('read_committed', () => {
  it('T6: Fetch and ListOffsets stop at the last stable offset, on every replica', async () => {
    const { cluster, write, fetch } = await start()
    await write('1:a=1 2:b=1 1:abort 2:commit 1:a=2 c=1')
    const expected = { records: 'b=1', lastStableOffset: 4, highWatermark: 6 }
    for (const version of [4, 9, 12]) expect(await fetch(1, { version })).toEqual(expected)
    expect(await fetch(2)).toEqual(expected)
    expect(await fetch(1, { fetchOffset: 5 })).toEqual({ ...expected, records: '' })
    expect(await fetch(1, { isolationLevel: 0 })).toEqual({ ...expected, records: 'a=1 b=1 a=2 c=1' })
    const admin = cluster.client('admin').admin()
    const latest = admin.listOffsets([{ topic: TOPIC, partition: 0, at: 'latest' }], {
      isolation: 'read_committed',
    })
    expect(await cluster.run(latest)).toMatchObject([{ offset: 4 }])
  })

  it.each([1, 2])('T3: a commit completes a fetch that waits at broker %i', async (brokerId) => {
    const { cluster, leader, write, fetch } = await start()
    await write('1:a=1')
    const marker = {
      producerId: 1,
      producerEpoch: 1,
      coordinatorEpoch: 0,
      isCommit: true,
      transactionVersion: 2,
    }
    const startMs = cluster.simulation.nowMs
    cluster.simulation.schedule(300, 'commit', () => void leader.appendMarker(marker))
    expect((await fetch(brokerId, { maxWaitMs: 10_000 })).records).toBe('a=1')
    expect(cluster.simulation.nowMs - startMs).toBeLessThan(2000)
  })

  it('TX-16: a follower that missed a compacted abort marker does not commit the aborted records', async () => {
    const { cluster, write, fetch } = await start({
      'cleanup.policy': 'compact',
      'segment.bytes': '1024',
      'min.cleanable.dirty.ratio': '0',
      'delete.retention.ms': '0',
    })
    await write('1:a=aborted')
    cluster.kill(cluster.host(3), 'crash')
    await cluster.pass(2 * SESSION_MS)
    await write(`1:abort ${'1:b=1 '.repeat(6)}1:commit`)
    for (let pass = 0; pass < 3; pass++) await write('z=1 '.repeat(15))
    void cluster.revive(cluster.host(3))
    await cluster.untilWhole()
    await cluster.pass(1000)
    const { records, lastStableOffset, highWatermark } = await fetch(3)
    expect(records.replaceAll(' z=1', '')).toBe('b=1')
    expect(lastStableOffset).toBe(highWatermark)
    expect(cluster.said.filter(({ fields }) => fields['event'] === 'replication.marker_missed')).toHaveLength(
      1,
    )
  })
})
