/** Tiered topics: reads, retention, outages and failover. The invariants are O1 to O6 of docs/development/faults.md. */
import { describe, expect, it } from 'vitest'
import { baseOffsetAt } from '../../../../../src/records/batch-header.ts'
import { BatchBuilder } from '../../../../../src/records/batch-builder.ts'
import {
  BUCKET,
  damageIn,
  DELAY_MS,
  range,
  TIERED,
  TieredWorld,
  valueOf,
} from '../../../support/tiered-world.ts'

async function tieredWorld(seed, { configs = {}, count = 40, assignments = [[1, 2, 3]], ...options } = {}) {
  const world = await TieredWorld.start(seed, options)
  await world.cluster.createTopic('t', { assignments, configs: { ...TIERED, ...configs } })
  await world.produce('t', 0, count, { firstMs: 1_767_225_000_000 })
  if (count > 0) await world.run(() => world.localStart('t') >= count - 4)
  return world
}

const segmentsOf = (world) => world.bucket.keys(BUCKET, 'logs/t-').filter((key) => key.endsWith('.segment'))
const alter = (world, set) => world.run(world.admin.alterConfigs([{ type: 'topic', name: 't', set }]))

async function offsetAt(world, timestamp) {
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp }] }]
  const request = { replicaId: -1, isolationLevel: 0, topics, timeoutMs: 2000 }
  const { topics: found } = await world.cluster.call(world.cluster.leader('t'), 'ListOffsets', 11, request)
  const { errorCode, offset } = found[0].partitions[0]
  return errorCode === 0 ? offset : `error ${errorCode}`
}

async function fetchOnce(world, wanted, maxWaitMs = 5000) {
  const topics = wanted.map(([topic, fetchOffset]) => ({
    topic,
    partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1e6 }],
  }))
  const startMs = world.cluster.simulation.nowMs
  const request = { replicaId: -1, maxWaitMs, minBytes: 1, maxBytes: 1e6, topics }
  const { responses } = await world.cluster.call(world.cluster.leader('t'), 'Fetch', 11, request)
  const results = responses.map(({ partitions: [{ errorCode, records }] }) => errorCode || records.length > 0)
  return { results, tookMs: world.cluster.simulation.nowMs - startMs }
}

async function firstOffsetFetched(world, fetchOffset) {
  const topics = [{ topic: 't', partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1 }] }]
  const request = { replicaId: -1, maxWaitMs: 5000, minBytes: 1, maxBytes: 1e6, topics }
  const { responses } = await world.cluster.call(world.cluster.leader('t'), 'Fetch', 11, request)
  return baseOffsetAt(responses[0].partitions[0].records, 0)
}

describe('reads', () => {
  it('O3: return every record across the boundary, by offset and by time', async () => {
    const world = await tieredWorld('reads')
    expect(await world.read('t'), 'O3').toEqual(range(0, 40).map((index) => [index, null, valueOf(index)]))
    // The client would hide a batch that it has seen.
    for (const offset of range(0, 40)) expect(await firstOffsetFetched(world, offset), 'O3').toBe(offset)
    expect(await world.offsetsIn('t', { from: 17 })).toEqual(range(17, 40))
    await world.run(() => world.remoteLog('t').endOffset === 40)
    const found = []
    for (const timestamp of [-2, -4, -5, -6, -3, 0, 1_767_225_000_013, 1_767_225_000_039, 1_767_225_000_040])
      found.push(await offsetAt(world, timestamp))
    expect(found).toEqual([0, world.localStart('t'), 39, 40, 39, 0, 13, 39, -1])
    world.check()
  })

  it('find the largest timestamp in the bucket, but not among deleted records', async () => {
    const world = await tieredWorld('largest', { count: 0 })
    const producer = world.client.producer()
    for (const timestamp of [5, 900, 7, 8, 9, 800, 11, 12, 800, 14, 15, 16, 17, 18].map(
      (ms) => 1_767_225_000_000 + ms,
    ))
      await world.run(producer.send({ topic: 't', value: valueOf(0), timestamp }))
    await world.run(() => world.localStart('t') >= 12)
    expect(await offsetAt(world, -3)).toBe(1)
    await world.run(world.admin.deleteRecords([{ topic: 't', partition: 0, before: 2 }]))
    expect([await offsetAt(world, -3), await offsetAt(world, 0)]).toEqual([5, 2])
  })

  it('O3: hide a transaction that was aborted long after its first record', async () => {
    const world = await tieredWorld('aborted', { count: 0 })
    const transaction = await world.run(world.client.producer({ transactionalId: 'x' }).beginTransaction())
    await world.run(transaction.send({ topic: 't', value: 'aborted' }))
    await world.produce('t', 1, 20)
    await world.cluster.pass(3 * DELAY_MS)
    expect(world.remoteLog('t').endOffset, 'O3: an open transaction is not copied').toBe(0)
    await world.run(transaction.abort())
    await world.cluster.pass(100)
    await world.produce('t', 21, 30)
    await world.run(() => world.localStart('t') > 21)
    expect(await world.offsetsIn('t'), 'O3').toEqual([...range(1, 20), ...range(21, 30)])
    expect((await world.offsetsIn('t', { isolation: 'read_uncommitted' }))[0]).toBe(0)
  })

  it('from a bucket that hangs do not delay another partition of the fetch', async () => {
    const world = await tieredWorld('hanging')
    await world.cluster.createTopic('local', { assignments: [[1]], configs: { 'min.insync.replicas': '1' } })
    await world.produce('local', 0, 1)
    world.bucket.setFaults({ state: 'hang' })
    const both = [
      ['t', 0],
      ['local', 0],
    ]
    const { results, tookMs } = await fetchOnce(world, both)
    expect([results, tookMs < 100]).toEqual([[false, true], true])
    expect(await offsetAt(world, 0)).toMatch(/^error/)
    world.bucket.heal()
    await world.cluster.pass(3000)
    expect((await fetchOnce(world, [['t', 0]], 0)).results).toEqual([true])
  })

  it('of more partitions than the cache holds all complete', async () => {
    const world = await TieredWorld.start('small cache', {
      brokers: 1,
      settings: { 'remote.log.cache.bytes': 0, 'default.replication.factor': 1, 'min.insync.replicas': 1 },
    })
    await world.cluster.createTopic('t', { partitions: 6, configs: TIERED })
    const producer = world.client.producer()
    for (const index of range(0, 8))
      await world.run(
        producer.sendAll(range(0, 6).map((partition) => ({ topic: 't', partition, value: valueOf(index) }))),
      )
    await world.run(() => range(0, 6).every((partition) => world.localStart('t', partition) > 0))
    let count = 0
    const reading = async () => {
      for await (const { value } of world.client.consumer({
        topics: ['t'],
        from: 'beginning',
        untilEnd: true,
      }))
        count += Number(value !== null)
    }
    await world.run(reading())
    expect(count).toBe(48)
  })

  it.each(['corrupt', 'delete'])(
    'O3: serve nothing of an object after %s, and health names it',
    async (damage) => {
      const world = await tieredWorld(damage)
      const key = segmentsOf(world)[0]
      const bytes = world.bucket.read(BUCKET, key).slice()
      // The first offset of a batch is not covered by its own checksum.
      world.bucket[damage](BUCKET, key, 7)
      expect((await fetchOnce(world, [['t', 0]])).results, 'O3').toEqual([56])
      expect((await world.problems()).join()).toContain(key)
      await world.run(world.admin.createRestorePoint())
      expect(damageIn(await world.verify())).toEqual([expect.stringMatching(/^Offsets 0 to 2: /)])
      expect(await world.offsetsIn('t', { from: 3 })).toEqual(range(3, 40))
      world.bucket.write(BUCKET, key, bytes)
      expect(await world.offsetsIn('t')).toEqual(range(0, 40))
      expect(await world.problems()).toEqual([])
    },
  )

  it('of a queue start in the bucket', async () => {
    const world = await tieredWorld('queue')
    await world.run(world.admin.configureQueue('q', { from: 'beginning' }))
    const offsets = []
    void world.client.queue({ group: 'q', topics: ['t'] }).run(({ offset }) => void offsets.push(offset))
    await world.run(() => offsets.length === 40)
    expect(offsets.toSorted((a, b) => a - b)).toEqual(range(0, 40))
  })
})

describe('deletion', () => {
  it('by size and by time reaches the bucket', async () => {
    const world = await tieredWorld('retention')
    await alter(world, { 'retention.bytes': '3000' })
    await world.run(() => segmentsOf(world).length <= 5)
    const { startOffset } = world.remoteLog('t')
    expect(startOffset).toBeGreaterThanOrEqual(27)
    expect(startOffset).toBeLessThanOrEqual(30)
    expect(await world.offsetsIn('t')).toEqual(range(startOffset, 40))
    await alter(world, { 'retention.ms': '1000' })
    await world.run(() => segmentsOf(world).length === 0)
    expect([await offsetAt(world, -2), await offsetAt(world, -5), world.localStart('t')]).toEqual([
      40, -1, 40,
    ])
    expect(damageIn(await world.verify())).toEqual([])
  })

  it('of records needs no bucket, survives a failover, and reaches the bucket later', async () => {
    const world = await tieredWorld('trim')
    world.bucket.setFaults({ state: 'outage' })
    await world.run(world.admin.deleteRecords([{ topic: 't', partition: 0, before: 10 }]))
    world.cluster.kill(world.cluster.host(1), 'crash')
    await world.run(() => ![1, null].includes(world.cluster.partition('t').leader))
    expect((await fetchOnce(world, [['t', 9]])).results).toEqual([1])
    world.bucket.heal()
    expect(await world.offsetsIn('t')).toEqual(range(10, 40))
    await world.run(() => segmentsOf(world).every((key) => Number(key.split('/')[2].slice(0, 16)) >= 9))
  })

  it('of the topic, or of its tiering, empties its directory; a new copy does not bring records back', async () => {
    const world = await tieredWorld('disable')
    await expect(alter(world, { 'remote.storage.enable': 'false' })).rejects.toThrow(
      'remote.log.delete.on.disable',
    )
    await alter(world, { 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' })
    const startOffset = world.localStart('t')
    await alter(world, { 'remote.storage.enable': 'true' })
    await world.produce('t', 40, 50)
    await world.run(
      () =>
        world.localStart('t') > 44 && !segmentsOf(world).some((key) => key.includes('/0000000000000000-')),
    )
    expect(await world.offsetsIn('t')).toEqual(range(startOffset, 50))
    await world.run(world.admin.deleteTopics(['t']))
    await world.run(() => world.bucket.keys(BUCKET, 'logs/t-').length === 0)
  })

  it('by a local limit of the cluster spares a topic whose uploads are disabled', async () => {
    const world = await tieredWorld('default limit')
    await alter(world, { 'remote.log.copy.disable': 'true', 'local.retention.bytes': null })
    await world.produce('t', 40, 60)
    const set = { 'log.local.retention.bytes': '1' }
    await world.run(world.admin.alterConfigs([{ type: 'broker', name: '', set }]))
    await world.cluster.pass(3 * DELAY_MS)
    expect(await world.offsetsIn('t'), 'O1').toEqual(range(0, 60))
  })

  it('of local records that were never uploaded leaves the history in the bucket', async () => {
    const configs = { 'min.insync.replicas': '1' }
    const world = await tieredWorld('lost tail', { assignments: [[1]], configs })
    await world.run(() => world.remoteLog('t').endOffset === 40)
    await alter(world, { 'remote.log.copy.disable': 'true', 'local.retention.bytes': null })
    await world.produce('t', 40, 60)
    // As after an election that accepts the loss of the oldest segments.
    await world.run(world.replica(world.cluster.host(1), 't').log.deleteRecordsBefore(50))
    await world.cluster.pass(5 * DELAY_MS)
    expect(await world.offsetsIn('t'), 'O5').toEqual([...range(0, 40), ...range(50, 60)])
    await alter(world, { 'retention.ms': '1' })
    await world.run(() => segmentsOf(world).length === 0)
  })

  it('O5: leaves an upload that is not committed yet, even in a full listing', async () => {
    const world = await tieredWorld('in flight', { count: 10 })
    await world.run(world.admin.createRestorePoint())
    const { directory, version } = world.remoteLog('t')
    const [orphan, pending] = [version, version + 1].map(
      (each) => `logs/${directory}/0000000000000010-${each}-0-x.segment`,
    )
    for (const key of [orphan, pending]) world.bucket.write(BUCKET, key, new Uint8Array(1))
    await world.cluster.restart(world.cluster.controller, 'close')
    await world.run(() => !segmentsOf(world).includes(orphan))
    expect(segmentsOf(world), 'O5').toContain(pending)
  })

  it('O5: removes the orphans of failed uploads, and nothing else', async () => {
    const world = await tieredWorld('orphans', { count: 0 })
    world.bucket.write(BUCKET, 'logs/notes.txt', new Uint8Array(1))
    world.bucket.setFaults({ lostReplyRate: 0.3 })
    await world.produce('t', 0, 60)
    await world.run(() => world.remoteLog('t')?.endOffset === 60, 300_000)
    const withOrphans = segmentsOf(world).length
    world.bucket.heal()
    await world.produce('t', 60, 61)
    await world.cluster.pass(15 * DELAY_MS)
    const report = await world.verify()
    expect(damageIn(report), 'O5').toEqual([])
    expect(segmentsOf(world)).toHaveLength(report.partitions[0].objectCount)
    expect(withOrphans).toBeGreaterThan(report.partitions[0].objectCount)
    expect(world.bucket.keys(BUCKET, 'logs/').filter((key) => !key.endsWith('.segment'))).toHaveLength(2)
  })
})

describe('faults', () => {
  it.each(['outage', 'denied', 'missing', 'hang'])(
    'O1: during a bucket %s writes continue and nothing is deleted',
    async (state) => {
      const world = await tieredWorld(state, { configs: { 'retention.bytes': '20000' } })
      world.bucket.setFaults({ state })
      await world.produce('t', 40, 140)
      await world.cluster.pass(20_000)
      world.check()
      expect(await world.offsetsIn('t', { from: 40 }), 'O1').toEqual(range(40, 140))
      expect(await world.problems()).toEqual(Array(3).fill(expect.stringMatching(/^bucket: Cannot /)))
      const [{ partitions }] = await world.run(world.admin.describeLogDirs([1]))
      expect(partitions[0].remote.uploadLagMs).toBeGreaterThan(19_000)
      world.bucket.heal()
      await world.run(() => world.localStart('t') > 130)
      await world.cluster.pass(12_000)
      expect(await world.problems()).toEqual([])
    },
  )

  it('O1: a segment stays until the controller has committed its copy', async () => {
    const world = await tieredWorld('uncommitted', {
      brokers: 4,
      assignments: [[4]],
      configs: { 'min.insync.replicas': '1' },
    })
    // So that the next upload reaches the end of a local segment.
    await world.run(() => world.remoteLog('t').endOffset === 40)
    world.bucket.setFaults({ state: 'outage' })
    await world.produce('t', 40, 52)
    const count = segmentsOf(world).length
    world.cluster.simulation.network.partition(['b4'], ['b1', 'b2', 'b3'])
    world.bucket.heal()
    await world.run(() => segmentsOf(world).length > count)
    await world.cluster.pass(2000)
    world.check()
  })

  it('O2: the upload of a deposed leader changes nothing', async () => {
    const world = await tieredWorld('deposed', {
      assignments: [[1, 2]],
      configs: { 'min.insync.replicas': '1' },
      settings: { 'remote.log.storage.timeout.ms': 60_000, 'remote.log.upload.max.delay.ms': 60_000 },
    })
    // Only its uploads are slow, so it asks for the commit when it no longer leads.
    world.bucket.setFaults({ latencyMsMin: 2000, latencyMsMax: 2000 }, 'b1')
    const { puts } = world.bucket.counters
    const isUploaded = []
    world.bucket.observers.push(
      ({ machine, key }) => machine === 'b1' && key.endsWith('.manifest') && isUploaded.push(key),
    )
    await world.produce('t', 40, 44)
    await world.run(() => world.bucket.counters.puts > puts)
    await world.cluster.pass(300)
    world.bucket.setFaults({ state: 'outage' }, 'b2')
    const { manifest } = world.remoteLog('t')
    await world.run(world.admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas: [2, 1] }]))
    await world.run(world.admin.electLeaders([{ topic: 't', partition: 0 }]))
    await world.run(() => isUploaded.length > 0)
    await world.cluster.pass(3000)
    world.check()
    expect(world.remoteLog('t').manifest, 'O2').toBe(manifest)
  })

  it('P1: a new replica copies only the local tail, and still knows the producers of the rest', async () => {
    const world = await tieredWorld('moved', {
      count: 0,
      assignments: [[1]],
      configs: { 'min.insync.replicas': '1' },
    })
    const send = async () => {
      const builder = new BatchBuilder(200)
      builder.append({ key: null, value: new Uint8Array(1), timestamp: 1_767_225_000_000 })
      const records = builder.seal({ producerId: 77, producerEpoch: 0, baseSequence: 0 })
      const topicData = [{ name: 't', partitionData: [{ index: 0, records }] }]
      const request = { transactionalId: null, acks: -1, timeoutMs: 1000, topicData }
      return (await world.cluster.call(world.cluster.leader('t'), 'Produce', 9, request)).responses[0]
        .partitionResponses[0].baseOffset
    }
    expect(await send()).toBe(0)
    await world.produce('t', 1, 40)
    await world.run(() => world.localStart('t') > 30)
    await world.run(world.admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas: [2] }]))
    await world.run(() => world.cluster.partition('t').leader === 2)
    await world.cluster.restart(world.cluster.host(2), 'power cut')
    await world.cluster.untilWhole()
    expect(world.localStart('t')).toBeGreaterThan(30)
    expect(await send(), 'P1').toBe(0)
    expect(await world.offsetsIn('t')).toEqual(range(0, 40))
  })

  it.each([0, 60])(
    'O4: an unclean leader with %i records of its own continues after the bucket',
    async (ownCount) => {
      const configs = {
        'min.insync.replicas': '1',
        'unclean.leader.election.enable': 'true',
        'local.retention.bytes': '-2',
      }
      const world = await tieredWorld('unclean', { count: 0, assignments: [[4, 5]], configs, brokers: 5 })
      const { cluster } = world
      // What broker 4 writes while it is cut off is never committed.
      cluster.simulation.network.partition(['b4'], ['b1', 'b2', 'b3', 'b5'])
      const producer = world.client.producer({ acks: 1, idempotent: false })
      await world.run(
        producer.sendAll(range(0, ownCount).map(() => ({ topic: 't', partition: 0, value: 'lost' }))),
      )
      cluster.kill(cluster.host(4), 'crash')
      cluster.simulation.network.heal()
      await world.run(() => cluster.partition('t').leader === 5)
      await world.produce('t', 0, 20)
      await world.run(() => world.remoteLog('t')?.endOffset === 20)
      cluster.kill(cluster.host(5), 'crash')
      await world.run(cluster.revive(cluster.host(4)))
      await world.run(() => cluster.partition('t').leader === 4)
      await world.produce('t', 20, 25)
      expect(await world.read('t'), 'O4').toEqual(range(0, 25).map((index) => [index, null, valueOf(index)]))
      await world.run(cluster.revive(cluster.host(5)))
      await cluster.untilWhole()
      world.check()
    },
  )

  it('O6: a broker with another bucket writes nothing, and reports that', async () => {
    const world = await tieredWorld('other bucket', {
      assignments: [[2]],
      configs: { 'min.insync.replicas': '1' },
    })
    await world.cluster.restart(world.cluster.host(2), 'close', {
      'remote.log.storage.url': 's3://bucket/other',
    })
    await world.produce('t', 40, 60)
    await world.cluster.pass(8000)
    expect(world.bucket.keys('s3://bucket/other'), 'O6').toEqual([])
    expect((await world.problems()).join()).toContain(
      "s3://bucket/other: it does not hold this cluster's data",
    )
  })
})

it.each([
  [{ 'cleanup.policy': 'compact,delete' }, 'compacted'],
  [{ durability: 'memory' }, 'durability=memory'],
  [{ 'retention.ms': '10', 'local.retention.ms': '11' }, 'local.retention.ms (11) exceeds retention.ms (10)'],
  [{ 'retention.bytes': '10', 'local.retention.bytes': '-1' }, 'local.retention.bytes (-1) exceeds'],
  [{ 'remote.log.copy.disable': 'true' }, 'remote.log.copy.disable=true requires'],
  [{}, 'the active controller has no bucket', { 'remote.log.storage.system.enable': false }],
])('a tiered topic with %j is refused', async (configs, cause, settings = {}) => {
  const world = await TieredWorld.start('configs', {
    brokers: 1,
    settings: { ...settings, 'default.replication.factor': 1, 'min.insync.replicas': 1 },
  })
  const creation = world.run(world.admin.createTopics([{ name: 't', configs: { ...TIERED, ...configs } }]))
  await expect(creation).rejects.toMatchObject({
    code: 'INVALID_CONFIG',
    message: expect.stringContaining(cause),
  })
})
