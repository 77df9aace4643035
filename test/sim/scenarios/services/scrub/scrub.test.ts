/** The background scrub (docs/development/faults.md D11). */
import { describe, expect, it } from 'vitest'
import { assessHealth } from '../../../../../src/health/assess-health.ts'
import { LogError } from '../../../../../src/log/log-error.ts'
import {
  bytesOf,
  LOG,
  logged,
  metric,
  nextPass,
  scrubWorld,
  segmentsOf,
  TOPIC,
} from '../../../support/scrub-world.ts'

const RECORD_POSITION = 100
const first = (host) => segmentsOf(host)[0]
const flip = (host, position = RECORD_POSITION, path = first(host)) =>
  host.node.disk.flipBit(path, position, 0)
const repaired = (cluster, count = 1) => cluster.run(() => logged(cluster, 'scrub.repaired').length >= count)

async function findings(cluster, admin) {
  const facts = {
    cluster: await cluster.run(admin.describeCluster()),
    topics: await cluster.run(admin.describeTopics(null)),
    quorum: await cluster.run(admin.describeQuorum()),
    logDirs: await cluster.run(admin.describeLogDirs()),
    minInsyncReplicas: new Map(),
    reassignments: [],
  }
  return assessHealth(facts).findings.map(({ name, message }) => `${name}: ${message}`)
}

describe('The scrub', () => {
  it.each([
    ['leader', 1],
    ['follower', 3],
  ])('D11: repairs every kind of damage on a %s, without an election', async (_, id) => {
    const { cluster, send } = await scrubWorld()
    const host = cluster.host(id)
    const { disk } = host.node
    const original = bytesOf(host)
    const damages = {
      record: () => flip(host),
      'base offset': () => flip(host, 7),
      length: () => flip(host, 10),
      'leader epoch': () => flip(host, 15),
      'stored CRC': () => flip(host, 18),
      sector: () => disk.zero(first(host), 512, 512),
      'lost end': () => disk.cutOff(segmentsOf(host)[1], 300),
      'empty file': () => disk.cutOff(segmentsOf(host)[1], 0),
      'bad sector': () => disk.fail({ kind: 'read', path: unreadable(disk, first(host)), isSticky: true }),
      'active segment': () => flip(host, RECORD_POSITION, segmentsOf(host).at(-1)),
    }
    for (const [index, [name, damage]] of Object.entries(damages).entries()) {
      damage()
      await repaired(cluster, index + 1)
      expect(bytesOf(host), `D11: ${name}`).toBe(original)
    }
    await send({ value: 'after' })
    await nextPass(cluster, host)
    expect(cluster.partition(TOPIC)).toMatchObject({ leader: 1, leaderEpoch: 0, isr: [1, 2, 3] })
    expect(bytesOf(host)).toBe(bytesOf(cluster.host(2)))
    const counts = ['corrupt_segments_total', 'repaired_segments_total', 'unrepaired_segments']
    expect(counts.map((name) => metric(host, name))).toEqual([10, 10, 0])
  })

  it('D11: repairs replicas that are all damaged, in different places of one segment', async () => {
    const { cluster } = await scrubWorld()
    const original = bytesOf(cluster.host(1))
    for (const host of cluster.hosts) flip(host, RECORD_POSITION + 400 * host.id)
    flip(cluster.host(1), 1900)
    await repaired(cluster, 3)
    expect(cluster.hosts.map(bytesOf), 'D11').toEqual([original, original, original])
    expect(logged(cluster, 'partition.quarantined'), 'D11').toEqual([])
    expect(cluster.partition(TOPIC).leaderEpoch, 'D11').toBe(0)
  })

  it('D11: changes nothing while one batch has no valid copy', async () => {
    const { cluster } = await scrubWorld({ replicas: [1, 2] })
    const hosts = [cluster.host(1), cluster.host(2)]
    for (const host of hosts) flip(host, 1000)
    flip(hosts[0])
    const damaged = hosts.map(bytesOf)
    await cluster.pass(7000)
    expect(hosts.map(bytesOf), 'D11').toEqual(damaged)
    expect(logged(cluster, 'scrub.repaired'), 'D11').toEqual([])
    expect(new Set(logged(cluster, 'scrub.unrepaired')).size).toBe(2)
    expect(cluster.partition(TOPIC), 'D11').toMatchObject({ leaderEpoch: 0, isr: [1, 2] })
  })

  it('D11: reports the only copy once, keeps it, and recovers when the damage is trimmed', async () => {
    const { cluster, admin } = await scrubWorld({ replicas: [2] })
    const host = cluster.host(2)
    flip(host)
    const damaged = bytesOf(host)
    await nextPass(cluster, host)
    await nextPass(cluster, host)
    expect(bytesOf(host)).toBe(damaged)
    expect(logged(cluster, 'scrub.corrupt'), 'D11').toEqual([host.name])
    expect(metric(host, 'unrepaired_segments')).toBe(1)
    expect(await findings(cluster, admin)).toEqual([
      'corrupt-segment: orders-0 has corrupt segments on broker 2',
    ])
    await cluster.run(admin.deleteRecords([{ topic: TOPIC, partition: 0, before: 1 }]))
    await nextPass(cluster, host)
    expect(await findings(cluster, admin)).toEqual([])
  })

  it('D11: repairs the last in-sync replica from one that lags, long before the next pass', async () => {
    const settings = { 'log.scrub.interval.ms': '604800000', 'broker.heartbeat.interval.ms': '500' }
    const { cluster, send } = await scrubWorld({ replicas: [1, 2], settings })
    const [leader, other] = [cluster.host(1), cluster.host(2)]
    // Its broker stays up, but cannot append.
    other.broker.view.partitions.lookupReplica(TOPIC, 0).log.appendAsFollower = () => {
      throw new LogError('LOG_BUSY', 'Cannot append: the test prevents it')
    }
    await send({ value: 'only on the leader' })
    expect(cluster.partition(TOPIC).isr).toEqual([1])
    flip(leader)
    const { log } = leader.broker.view.partitions.lookup(TOPIC, 0)
    const read = () => cluster.run(log.read(0, Infinity, 1000, true))
    await expect(read()).rejects.toMatchObject({ code: 'LOG_CORRUPT' })
    await cluster.run(() => log.damage === null, 70_000)
    expect(await read()).toMatchObject({ startOffset: 0 })
  })

  it('D11: accepts no copy from another leader epoch', async () => {
    const { cluster } = await scrubWorld({ replicas: [1] })
    const host = cluster.host(1)
    const copy = host.node.disk.contents(first(host)).slice()
    flip(host)
    await nextPass(cluster, host)
    const { scrub } = host.broker.view.partitions.lookup(TOPIC, 0).log
    const repair = (bytes) => cluster.run(scrub.repair(scrub.faults[0], [async () => bytes], async () => {}))
    expect(await repair(copy.with(15, 1)), 'D11').toEqual({ kind: 'different', offset: 0 })
    expect(await repair(copy.with(RECORD_POSITION, 0)), 'D11').toEqual({ kind: 'unavailable', offset: 0 })
    expect(await repair(copy)).toEqual({ kind: 'repaired', batchCount: 1 })
  })

  it('D11 T6: aborted records stay hidden after a repair and a power cut', async () => {
    const settings = { 'transaction.state.log.num.partitions': '1' }
    const { cluster, send } = await scrubWorld({ count: 0, settings })
    const client = cluster.client('transactions')
    const producer = client.producer({ transactionalId: 'writer' })
    for (const end of ['abort', 'commit']) {
      const transaction = await cluster.run(producer.beginTransaction())
      await cluster.run(transaction.send({ topic: TOPIC, value: end.padEnd(100) }))
      await cluster.run(transaction[end]())
    }
    await cluster.pass(1000)
    await send({ value: 'next segment'.padEnd(2000) })
    const host = cluster.host(1)
    const aborted = () => host.broker.view.partitions.lookupReplica(TOPIC, 0).log.aborted.overlapping(0, 5)
    // The batch of the aborted record, and the abort marker.
    host.node.disk.zero(first(host), 50, 150)
    await repaired(cluster)
    expect(aborted()).toMatchObject([{ firstOffset: 0, lastOffset: 1 }])
    await cluster.restart(host, 'power cut')
    expect(aborted()).toMatchObject([{ firstOffset: 0, lastOffset: 1 }])
    expect(logged(cluster, 'partition.quarantined')).toEqual([])
  })

  describe('of a compacted log', () => {
    /** Only broker 1 compacts, so the others keep the values that it has removed. */
    async function compactedWorld() {
      const world = await scrubWorld({
        configs: { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' },
        settings: { 'log.cleaner.backoff.ms': '3600000' },
        keyOf: (index) => (index < 5 || index > 30 ? 'replaced' : `key-${index}`),
        count: 50,
      })
      const { cluster } = world
      const host = cluster.host(1)
      await cluster.restart(host, 'close', { 'log.cleaner.backoff.ms': '200' })
      await cluster.run(
        () => logged(cluster, 'log.compacted').length > 0 || bytesOf(host) !== bytesOf(cluster.host(2)),
      )
      await cluster.untilWhole()
      await cluster.pass(500)
      return { ...world, host }
    }

    it('D11: repairs a batch whose CRC identifies the copy', async () => {
      const { cluster, host } = await compactedWorld()
      const original = bytesOf(host)
      flip(host, 61 + RECORD_POSITION)
      await repaired(cluster)
      expect(bytesOf(host)).toBe(original)
    })

    it('D11: never mixes in batches that it has compacted away, and fetches the whole log instead', async () => {
      const { cluster, host } = await compactedWorld()
      host.node.disk.zero(first(host), 0, 61)
      await cluster.run(
        () => logged(cluster, 'scrub.repaired').length + logged(cluster, 'partition.quarantined').length > 0,
      )
      expect(logged(cluster, 'scrub.repaired'), 'D11').toEqual([])
      await cluster.untilWhole()
      await nextPass(cluster, host)
      expect(metric(host, 'unrepaired_segments')).toBe(0)
    })

    it('D11: keeps its log if every other replica is damaged too', async () => {
      const { cluster, host } = await compactedWorld()
      host.node.disk.zero(first(host), 0, 61)
      for (const other of [cluster.host(2), cluster.host(3)]) {
        other.node.disk.zero(segmentsOf(other).at(-1), 0, 200)
      }
      await cluster.pass(7000)
      expect(logged(cluster, 'scrub.replacing'), 'D11').not.toContain(host.name)
    })
  })

  it('keeps to its rate, and reads nothing when it is disabled', async () => {
    const settings = { 'log.scrub.io.max.bytes.per.second': '10000', 'log.segment.bytes': '1000000' }
    const { cluster, send } = await scrubWorld({ settings, count: 0 })
    await cluster.restart(cluster.host(3), 'close', { 'log.scrub.enable': 'false' })
    await send({ value: 'x'.repeat(50_000) })
    await nextPass(cluster, cluster.host(1))
    const { fields } = cluster.said.findLast(({ fields }) => fields['event'] === 'scrub.pass_finished')
    expect(fields['bytes']).toBeGreaterThan(50_000)
    expect(fields['durationMs'], 'D11').toBeGreaterThanOrEqual(5000)
    expect(metric(cluster.host(3), 'passes_total')).toBe(0)
  })

  it('D11: leaves the old segment when the disk is full, and repairs it once there is space', async () => {
    const { cluster } = await scrubWorld()
    const host = cluster.host(3)
    const original = bytesOf(host)
    await cluster.pass(1000)
    flip(host)
    host.node.disk.freeBytes = 500
    await cluster.run(() => logged(cluster, 'scrub.failed').length > 0)
    expect([...host.node.disk.find(LOG).live.keys()].filter((name) => name.endsWith('.cleaned'))).toEqual([])
    host.node.disk.freeBytes = 2 ** 30
    await repaired(cluster)
    expect(bytesOf(host)).toBe(original)
  })

  it('D11: does not take a truncation during a read for corruption', async () => {
    const { cluster } = await scrubWorld({ replicas: [1], settings: { 'log.scrub.enable': 'false' } })
    const { log } = cluster.host(1).broker.view.partitions.lookup(TOPIC, 0)
    const verifying = log.scrub.verify(log.scrub.segments[0], () => log.truncateTo(3))
    const outcome = await cluster.run(verifying.catch((error) => error.name))
    expect(outcome, 'D11').toBe('ScrubInterrupted')
  })
})

/** Matches `path` until another file has that name. */
function unreadable(disk, path) {
  const inode = disk.find(path)
  return (candidate) => candidate === path && disk.find(path) === inode
}
