/** Copied disks, old disks, quorum recoveries and lost manifests. The invariants are O5 and O8 of docs/development/faults.md. */
import { describe, expect, it } from 'vitest'
import { recoverQuorum } from '../../../../../src/broker/cluster/quorum-recovery.ts'
import { countRecoveries } from '../../../../../src/controller/recovered-image.ts'
import { findBucketNotes } from '../../../../../src/health/bucket-findings.ts'
import { readHeartbeat, writeHeartbeat } from '../../../../../src/services/tiered/store/ownership.ts'
import { seedFromEnv } from '../../../../support/seed.ts'
import { DIRECTORY } from '../../../support/sim-cluster.ts'
import {
  BUCKET,
  damageIn,
  DELAY_MS,
  range,
  TIERED,
  TieredWorld,
  valueOf,
} from '../../../support/tiered-world.ts'

const SINGLE = { 'default.replication.factor': 1, 'min.insync.replicas': 1 }
const point = (world, admin = world.admin) => world.run(admin.createRestorePoint({ timeoutMs: 40_000 }))
const keysOf = (world, suffix) => world.bucket.keys(BUCKET, 'logs/t-').filter((key) => key.endsWith(suffix))
const generationOf = (world) => world.cluster.image.bucketClaim.generation

async function filledWorld(seed, { brokers = 1, settings = {}, configs = {} } = {}) {
  const world = await TieredWorld.start(seed, {
    brokers,
    settings: { ...(brokers === 1 && SINGLE), ...settings },
  })
  await world.cluster.createTopic('t', { configs: { ...TIERED, ...configs } })
  await world.produce('t', 0, 30)
  await point(world)
  await world.cluster.pass(DELAY_MS)
  return world
}

/** Stops broker 1, and starts it again, from `disk` if that is given. @returns A copy of the disk that it had. */
async function swapDisk(world, disk = null, whileStopped = async () => undefined) {
  const host = world.cluster.host(1)
  await world.run(world.cluster.end(host, 'close'))
  const copy = host.node.disk.backUp()
  await whileStopped(copy)
  if (disk !== null) {
    world.cluster.kill(host, 'power cut')
    host.node.disk.restore(disk)
    world.forgetImage()
  }
  await world.run(world.cluster.revive(host))
  return copy
}

function recordRemovals(world) {
  const removed = []
  world.bucket.observers.push(
    ({ kind, key, machine }) => kind === 'remove' && removed.push(`${machine} ${key}`),
  )
  return removed
}

describe('a copy of the disks', () => {
  it.each(['at once', 'later'])(
    'O8: that starts %s deletes nothing, and an operator ends the conflict',
    async (when) => {
      // Restore points are five times as frequent as heartbeats, so a sweep is due before a rival can notice.
      const world = await filledWorld(`clone ${when}`, {
        settings: { 'remote.log.upload.max.delay.ms': 100 },
      })
      let copy
      const start = async (disk) => {
        copy = await world.startOther('copy', disk)
        await world.run(copy.admin.deleteTopics(['t']))
      }
      const disk = await swapDisk(world, null, when === 'at once' ? start : undefined)
      if (when === 'later') await world.cluster.pass(5 * DELAY_MS).then(() => start(disk))
      await world.cluster.pass(10 * DELAY_MS)
      expect(await world.findMissing(), 'O8').toEqual([])
      for (const admin of [world.admin, copy.admin])
        expect(await world.problems(admin), 'O8').toEqual([expect.stringContaining('in conflict')])
      const removed = recordRemovals(world)
      const localStart = world.localStart('t')
      await world.produce('t', 30, 50)
      await world.cluster.restart(world.cluster.host(1), 'crash')
      await world.cluster.pass(10 * DELAY_MS)
      expect([removed, world.localStart('t')], 'O8').toEqual([[], localStart])

      await world.run(world.admin.claimBucket())
      await point(world)
      await world.cluster.pass(10 * DELAY_MS)
      expect(await world.problems()).toEqual([])
      expect(await world.problems(copy.admin), 'O8').toEqual([
        expect.stringContaining('given to another cluster'),
      ])
      expect(await world.offsetsIn('t')).toEqual(range(0, 50))
      expect(countRecoveries(world.cluster.image), 'locks and leases continue').toBe(0)
      expect(await world.findMissing([world.cluster.image, copy.image]), 'O5').toEqual([])
    },
  )

  it('O8: deletes nothing before its original can have noticed it', async () => {
    const world = await filledWorld('slow original', {
      settings: { 'remote.log.upload.max.delay.ms': 600_000 },
    })
    // The copy runs at the original's site, so it takes itself for the original.
    const original = await swapDisk(world)
    await world.run(world.admin.deleteTopics(['t']))
    for (let count = 0; count < 4; count++) await point(world).then(() => world.cluster.pass(300))
    await swapDisk(world, original)
    await world.cluster.pass(20 * DELAY_MS)
    expect(await world.findMissing(), 'O8').toEqual([])
  })

  it('O8: of a running, idle cluster is noticed, and keeps its local segments', async () => {
    const world = await filledWorld('snapshot', { configs: { 'local.retention.bytes': '-2' } })
    const copy = await world.startOther('copy', world.cluster.host(1).node.disk.backUp())
    await world.cluster.pass(10 * DELAY_MS)
    expect(await world.problems()).toEqual([expect.stringContaining('in conflict')])
    await world.run(
      world.admin.alterConfigs([{ type: 'topic', name: 't', set: { 'local.retention.bytes': '1' } }]),
    )
    await world.cluster.pass(5 * DELAY_MS)
    expect(world.localStart('t'), 'O8').toBe(0)
    await expect(world.run(copy.admin.restoreFromBucket({ topics: ['t'] }))).rejects.toThrow('in conflict')
  })
})

describe('a second cluster on the bucket', () => {
  it.each(['whose clock is an hour ahead', 'that finds no heartbeat'])(
    'O6: %s does not restore from a running cluster',
    async (how) => {
      const world = await filledWorld(how, { settings: { 'remote.log.upload.max.delay.ms': 600_000 } })
      const other = await world.startOther('other')
      const beat = world.bucket.read(BUCKET, 'heartbeat')
      await world.run(() => world.bucket.read(BUCKET, 'heartbeat') !== beat)
      if (how.includes('clock')) other.node.time.jumpWall(3_600_000)
      else world.bucket.delete(BUCKET, 'heartbeat')
      const outcome = await world.run(other.admin.restoreFromBucket().catch(({ message }) => message))
      expect(outcome, 'O6').toEqual(expect.stringContaining('is running and uses it'))
    },
  )

  it.each(['another clock', 'a slow bucket', 'a slow disk'])(
    'O8: with %s records a conflict instead of alternating generations',
    async (how) => {
      const world = await filledWorld(how)
      const disk = await swapDisk(world)
      await world.cluster.pass(5 * DELAY_MS)
      world.bucket.setFaults({ state: 'outage' }, 'copy')
      const copy = await world.startOther('copy', disk)
      if (how === 'another clock') copy.node.time.jumpWall(3_600_000)
      if (how === 'a slow disk') copy.node.disk.stall()
      world.bucket.heal()
      if (how === 'a slow bucket') world.bucket.setFaults({ latencyMsMin: 1000, latencyMsMax: 1400 })
      await world.cluster.pass(5 * DELAY_MS)
      copy.node.disk.unstall()
      await world.cluster.pass(60 * DELAY_MS)
      expect(world.bucket.keys(BUCKET, 'owners/').join(), 'O8').toMatch(/^owners\/0+1,owners\/0+1\.conflict$/)
    },
  )

  it('O8: leaves both histories to a restore if the conflict was never ended', async () => {
    const world = await filledWorld('unresolved')
    await world.cluster.createTopic('u', { configs: TIERED })
    let copy
    await swapDisk(world, null, async (disk) => {
      // Give both the same site, so that the copy stores its point in the original's generation.
      const store = world.cluster.simulation.env('editor').openObjectStore({ url: BUCKET })
      const heartbeat = await world.run(readHeartbeat(store))
      const site = {
        ...heartbeat.site,
        machine: 'copy',
        addresses: [{ nodeId: 1, host: 'copy', port: 9092 }],
      }
      await world.run(writeHeartbeat(store, { ...heartbeat, site }))
      copy = await world.startOther('copy', disk)
      await world.run(copy.admin.deleteTopics(['t']))
      await point(world, copy.admin)
    })
    await world.cluster.pass(10 * DELAY_MS)
    const original = world.cluster.image
    copy.node.crash()
    await world.loseAllDisks()
    const { notes } = await world.run(world.admin.restoreFromBucket())
    await world.cluster.pass(15 * DELAY_MS)
    expect(await world.findMissing([original]), 'O8').toEqual([])
    expect(notes.join()).toContain('in conflict')
    await world.run(world.admin.restoreFromBucket({ topics: ['t'] }))
    expect(await world.offsetsIn('t')).toEqual(range(0, 30))
  })
})

describe("a cluster that is the bucket's only owner", () => {
  it('O6: keeps its generation through failovers, pauses and restarts', async () => {
    const world = await filledWorld('failovers', { brokers: 3 })
    const { cluster } = world
    for (const how of ['crash', 'pause', 'power cut', 'pause']) {
      await world.run(() => cluster.controller !== null)
      const host = cluster.controller
      world.bucket.setFaults({ lateWriteRate: 0.5, lateMsMax: 6000 }, host.name)
      await cluster.pass(2 * DELAY_MS)
      if (how === 'pause') host.node.pause()
      else cluster.kill(host, how)
      await cluster.pass(5 * DELAY_MS)
      world.bucket.heal()
      if (how === 'pause') host.node.resume()
      else await world.run(cluster.revive(host))
      await cluster.untilWhole()
    }
    await point(world)
    await cluster.pass(10 * DELAY_MS)
    expect([world.bucket.keys(BUCKET, 'owners/').length, await world.problems()], 'O6').toEqual([1, []])
  })

  it('O8: continues from an old disk, keeps the other history until it is released, and imports none of it', async () => {
    const world = await filledWorld('old disk', { configs: { 'local.retention.bytes': '-2' } })
    const old = await swapDisk(world)
    await world.run(world.admin.deleteRecords([{ topic: 't', partition: 0, before: 12 }]))
    await world.produce('t', 100, 120)
    await world.cluster.createTopic('newer', { configs: TIERED })
    await world.produce('newer', 0, 10)
    await world.cluster.pass(12 * DELAY_MS)
    const other = world.cluster.image
    await swapDisk(world, old)
    await world.run(
      world.admin.alterConfigs([{ type: 'topic', name: 't', set: { 'local.retention.bytes': '1' } }]),
    )
    await world.produce('t', 30, 40)
    await point(world)
    await world.cluster.pass(12 * DELAY_MS)
    expect([generationOf(world), await world.problems()]).toEqual([2, []])
    expect(await world.findMissing([world.cluster.image, other]), 'O8').toEqual([])
    expect(await world.read('t'), 'O8').toEqual(range(0, 40).map((index) => [index, null, valueOf(index)]))

    const advice = async () =>
      findBucketNotes(await world.run(world.admin.describeLogDirs())).map((note) => note.advice)
    expect(await advice()).toEqual([expect.stringContaining('=86400000'), expect.stringContaining('release')])
    await world.run(world.admin.releaseBucketHistory())
    expect(await advice()).toHaveLength(1)
    await world.run(() => world.bucket.keys(BUCKET, 'logs/newer').length === 0)
    await world.cluster.pass(3 * DELAY_MS)
    const { partitions } = await world.verify()
    expect([await world.findMissing(), keysOf(world, '.segment').length]).toEqual([
      [],
      partitions[0].objectCount,
    ])
  })

  it('O8: keeps what the other history uploaded after its last restore point', async () => {
    const world = await filledWorld('unpointed', { settings: { 'remote.log.upload.max.delay.ms': 600_000 } })
    const old = await swapDisk(world)
    await point(world)
    await world.produce('t', 100, 120)
    await world.cluster.pass(12 * DELAY_MS)
    const other = world.cluster.image
    await swapDisk(world, old)
    for (const round of range(0, 5)) {
      await point(world)
      await world.produce('t', 30 + round, 31 + round)
      await world.cluster.pass(10 * DELAY_MS)
    }
    expect(await world.findMissing([world.cluster.image, other]), 'O8').toEqual([])
  })

  it('O8: loses nothing in a quorum recovery from a survivor that missed one restore point and no heartbeat', async () => {
    const world = await filledWorld('recovery', {
      brokers: 3,
      settings: { 'remote.log.upload.max.delay.ms': 600_000 },
    })
    const { cluster, bucket } = world
    const survivor = cluster.hosts.find((host) => host !== cluster.controller && host !== cluster.leader('t'))
    const heartbeat = bucket.read(BUCKET, 'heartbeat')
    cluster.kill(survivor, 'power cut')
    await world.produce('t', 100, 110)
    await point(world)
    const other = cluster.image
    for (const host of cluster.hosts.filter((each) => each !== survivor)) {
      cluster.kill(host, 'power cut')
      cluster.wipe(host)
    }
    bucket.write(BUCKET, 'heartbeat', heartbeat)
    survivor.node.restart()
    await world.run(recoverQuorum(survivor.node.env, DIRECTORY, false))
    survivor.node.powerCut()
    world.forgetImage()
    await world.run(Promise.all(cluster.hosts.map((host) => cluster.revive(host))))
    await world.run(
      world.admin.electLeaders([{ topic: 't', partition: 0 }], { type: 'unclean' }).catch(() => null),
    )
    for (const round of range(0, 5)) {
      await point(world)
      await world.produce('t', 30 + round, 31 + round)
      await cluster.pass(10 * DELAY_MS)
    }
    expect(await world.findMissing([cluster.image, other]), 'O8').toEqual([])
    expect(await world.offsetsIn('t')).toEqual(range(0, 35))
  })
})

describe('a lost manifest', () => {
  it('is rebuilt while the broker runs, among the orphans of failed uploads', async () => {
    const world = await filledWorld('running')
    await world.run(world.admin.pinRestorePoint())
    world.bucket.setFaults({ lostReplyRate: 0.3 })
    await world.produce('t', 30, 50)
    await world.run(() => world.remoteLog('t').endOffset === 50, 300_000)
    world.bucket.heal()
    for (const key of keysOf(world, '.manifest')) world.bucket.delete(BUCKET, key)
    await world.cluster.pass(70 * DELAY_MS)
    expect([damageIn(await world.verify()), await world.problems()]).toEqual([[], []])
    await swapDisk(world)
    expect(await world.offsetsIn('t')).toEqual(range(0, 50))
  })

  it('O3: leaves an error where an object is missing too, and takes that object back later', async () => {
    const world = await filledWorld('gap')
    const key = keysOf(world, '.segment')[2]
    const bytes = world.bucket.read(BUCKET, key)
    await swapDisk(world, null, async () => {
      for (const lost of [key, ...keysOf(world, '.manifest')]) world.bucket.delete(BUCKET, lost)
    })
    await world.produce('t', 30, 40)
    await point(world)
    expect(damageIn(await world.verify()), 'O3').toEqual([
      expect.stringMatching(/^Offsets 6 to 8: their objects/),
    ])
    expect(await world.problems()).toEqual([expect.stringContaining('offsets 6 to 8 of t-0')])
    // Too early for the leader, which looked when it started, but in time for the new controller's listing.
    await swapDisk(world)
    await world.cluster.pass(2 * DELAY_MS)
    world.bucket.write(BUCKET, key, bytes)
    await world.cluster.pass(70 * DELAY_MS)
    expect(await world.offsetsIn('t'), 'O5').toEqual(range(0, 40))
    expect(await world.problems()).toEqual([])
  })

  it('of a compacted topic makes its copy start over', async () => {
    const world = await TieredWorld.start('compacted', { brokers: 1, settings: SINGLE })
    await world.cluster.createTopic('t', { configs: { 'cleanup.policy': 'compact' } })
    await world.run(world.client.producer().send({ topic: 't', key: 'k', value: 'v' }))
    await point(world)
    await swapDisk(world, null, async () => {
      for (const key of keysOf(world, '')) world.bucket.delete(BUCKET, key)
    })
    await point(world)
    await world.loseAllDisks()
    await world.run(world.admin.restoreFromBucket())
    expect(await world.read('t')).toEqual([[0, 'k', 'v']])
  })
})

const firstSeed = seedFromEnv('bucket history')
const seeds = Array.from({ length: Number(process.env['SEEDS'] ?? 2) }, (_, index) => firstSeed + index)

it.each(seeds)('O5: no mix of faults deletes what a cluster or a kept point needs, seed %i', async (seed) => {
  const settings = { 'remote.log.restore.point.retention.ms': (seed % 2) * 20 * DELAY_MS }
  const world = await filledWorld(seed, { settings })
  const { cluster, bucket } = world
  const random = cluster.simulation.stream('faults')
  const lost = new Set()
  const others = []
  const running = []
  let copyCount = 0
  let nextIndex = 30
  const produce = () => world.produce('t', nextIndex, (nextIndex += random.below(12)))
  const setRate = (rate) =>
    world.run(
      world.admin.alterConfigs([
        { type: 'broker', name: '', set: { 'remote.log.manager.copy.max.bytes.per.second': rate } },
      ]),
    )
  const faults = {
    async clone() {
      const copy = await world.startOther(`copy${++copyCount}`, cluster.host(1).node.disk.backUp())
      await world.run(copy.admin.deleteTopics(['t']))
      await cluster.pass(random.between(8, 12) * DELAY_MS)
      if (random.chance(0.5)) copy.node.crash()
      else running.push(copy)
      await world.run(world.admin.claimBucket())
    },
    async oldDisk() {
      const old = await swapDisk(world)
      await produce()
      await cluster.pass(random.between(2, 10) * DELAY_MS)
      others.push(cluster.image)
      await swapDisk(world, old)
    },
    lostManifest: () =>
      swapDisk(world, null, async () => {
        const { directory, manifest } = [...world.lastImage.remoteLogs.values()].find((log) =>
          log.directory.startsWith('t-'),
        )
        lost.add(manifest)
        bucket.delete(BUCKET, `logs/${directory}/${manifest}`)
      }),
    async backlog() {
      await setRate('300')
      await produce()
      await cluster.pass(8 * DELAY_MS)
      await setRate(null)
    },
    async flakyBucket() {
      bucket.setFaults({ lostReplyRate: 0.2, lateWriteRate: 0.1, lateMsMax: 1500, errorRate: 0.1 })
      await produce()
      await cluster.pass(5 * DELAY_MS)
      bucket.heal()
    },
    async trim() {
      const { startOffset, endOffset } = world.remoteLog('t')
      const before = Math.min(endOffset, startOffset + random.below(8))
      await world.run(world.admin.deleteRecords([{ topic: 't', partition: 0, before }]))
    },
    pin: () => world.run(world.admin.pinRestorePoint()),
    async release() {
      others.length = 0
      if (running.length > 0)
        await expect(world.run(world.admin.releaseBucketHistory()), 'O9').rejects.toThrow('is running')
      for (const { node } of running.splice(0)) node.crash()
      const retired = range(1, copyCount + 1).map((number) => `copy${number}:9092`)
      await world.run(world.admin.releaseBucketHistory({ retired }))
    },
    async copyOfThePast() {
      const name = `past${++copyCount}-`
      const { id } = random.pick((await world.run(world.admin.listRestorePoints())).slice(-2))
      await world
        .run(world.admin.restoreFromBucket({ topics: ['t'], point: id, prefix: name }))
        .catch((error) => {
          if (error.code !== 'RESOURCE_NOT_FOUND') throw error
        })
      if (cluster.image.topicsByName.has(`${name}t`)) await world.produce(`${name}t`, 0, 5)
    },
  }
  for (let round = 0; round < 10; round++) {
    const fault = random.pick(Object.keys(faults))
    await faults[fault]()
    await produce()
    await point(world)
    await cluster.pass(random.between(0, 8) * DELAY_MS)
    const missing = await world.findMissing([cluster.image, ...others])
    expect(
      missing.filter((message) => ![...lost].some((name) => message.includes(name))),
      `O5 after ${fault}`,
    ).toEqual([])
  }
  const { startOffset, endOffset } = world.remoteLog('t')
  await swapDisk(world)
  expect(await world.offsetsIn('t'), 'O3').toEqual(range(startOffset, endOffset))
  expect(cluster.ended).toEqual([])
})
