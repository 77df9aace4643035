/** Packed retries, in a delivery window and in its stored state, against a model with one entry for each job. */
import { expect, it } from 'vitest'
import { PackedRetries, RETRIES_MAX } from '../../../../src/queue-model/packed-retries.ts'
import { ZERO_UUID } from '../../../../src/bytes/uuid.ts'
import { Prng } from '../../../../src/env/sim/prng.ts'
import { findLimitNotes } from '../../../../src/health/queue-limit-notes.ts'
import { resolveConfigs } from '../../../../src/metadata/config-resolution.ts'
import { shareConfigShape } from '../../../../src/metadata/config-share.ts'
import { findDeliveryProblem } from '../../../../src/protocol/messages/queue-delivery.ts'
import {
  decodeCoordinatorRecord,
  encodeCoordinatorRecord,
} from '../../../../src/services/groups/state/records/coordinator-record.ts'
import { RecordState, spanOf } from '../../../../src/queue-model/record-ranges.ts'
import { ShareGroup } from '../../../../src/services/groups/state/share/share-group.ts'
import { DeliveryWindow } from '../../../../src/services/queues/delivery/delivery-window.ts'
import { packRetries } from '../../../support/pack-retries.ts'
import { seedFromEnv } from '../../../support/seed.ts'

const seed = seedFromEnv('packed retries')
const ALL = { startOffset: 0, endOffset: Infinity }
const [ACCEPT, RELEASE] = [1, 2]
const HOUR_MS = 3_600_000

function start(settings = {}) {
  const config = { ...resolveConfigs(shareConfigShape, []), deliveryCountLimit: 25, ...settings }
  const time = { nowMs: 0, wallLeadMs: 1e9 }
  const clock = { monotonicMs: () => time.nowMs, wallTimeMs: () => time.nowMs + time.wallLeadMs }
  const ports = {
    clock,
    config: () => config,
    freeRetryCount: () => world.freeCount,
  }
  const world = {
    config,
    time,
    clock,
    freeCount: Infinity,
    log: [],
    group: new ShareGroup('g'),
    window: new DeliveryWindow(ports, 0, []),
    state: () => world.group.stateOf(ZERO_UUID, 0),
    recordsOf: (ranges) =>
      world
        .state()
        .update({ ...world.state().head, nextOffset: world.window.nextOffset, ranges, spans: [] }, true),
    append(records) {
      for (const record of records) {
        world.log.push(encodeCoordinatorRecord(record))
        world.group.replay(record)
      }
    },
    write: () => world.append(world.recordsOf(world.window.takeChanges())),
    /** Compacts the log, and loads a new coordinator and a new leader from it. */
    failOver(keepsOld = () => false) {
      const newest = new Map(world.log.map((record) => [record.key.join(), record]))
      world.log = world.log.filter((record) => newest.get(record.key.join()) === record || keepsOld())
      world.group = new ShareGroup('g')
      for (const { key, value } of world.log) world.group.replay(decodeCoordinatorRecord(key, value))
      const { head, ranges } = world.state()
      world.window = new DeliveryWindow(
        ports,
        head.nextOffset,
        ranges.all,
        [],
        head.counts,
        undefined,
        PackedRetries.unpack(ranges.retries.pack()),
      )
    },
    /** Runs the available jobs. `delayOf` returns the delay of a retry, -1 for the backoff, or null for a success. */
    work(delayOf) {
      const { window } = world
      for (const { startOffset, endOffset, deliveryCount } of window.acquire('a', ALL, Infinity))
        for (let offset = startOffset; offset < endOffset; offset++) {
          const delayMs = delayOf(offset, deliveryCount)
          window.acknowledge('a', [
            {
              firstOffset: offset,
              lastOffset: offset,
              acknowledgeTypes: [delayMs === null ? ACCEPT : RELEASE],
              retryAfterMs: delayMs ?? -1,
            },
          ])
        }
      window.expire()
    },
    /** Adds jobs until that many have failed or the window is full. Every other job fails. */
    fill(count, delayOf = (offset) => HOUR_MS + ((offset * 7919) % HOUR_MS)) {
      const endOffset = world.window.nextOffset + 2 * count
      while (world.window.nextOffset < endOffset && world.window.freeWaitingCount > 0) {
        world.window.admit(world.window.nextOffset + 200)
        world.work((offset) => (offset % 2 === 0 ? delayOf(offset) : null))
        world.write()
      }
    },
  }
  return world
}

it('Q13: retries keep their attempts and due times through lost writes, cancellations, moves, trims and failovers', () => {
  const random = new Prng(seed, 'model')
  const world = start()
  const model = new Map()
  let packedMax = 0
  const work = (failureRate) =>
    world.work((offset, deliveryCount) => {
      const job = model.get(offset)
      expect([deliveryCount, job?.dueMs <= world.clock.wallTimeMs()], 'Q13').toEqual([job?.count + 1, true])
      const delayMs = deliveryCount < 9 && random.chance(failureRate) ? 1 + random.below(100_000) : null
      if (delayMs === null) model.delete(offset)
      else model.set(offset, { count: deliveryCount, dueMs: world.clock.wallTimeMs() + delayMs })
      return delayMs
    })
  for (let step = 0; step < 200; step++) {
    const { window } = world
    world.time.nowMs += random.below(500)
    for (let index = 0; index < 60; index++) model.set(window.nextOffset + index, { count: 0, dueMs: 0 })
    window.admit(window.nextOffset + 60)
    work(0.7)
    const [cancelled, moved] = [random.below(window.nextOffset), random.below(window.nextOffset)]
    if (model.delete(cancelled)) window.cancelJob(cancelled)
    const dueMs = world.clock.wallTimeMs() + random.pick([0, 50_000])
    if (model.has(moved) && window.moveJob(moved, dueMs, 0)) model.get(moved).dueMs = dueMs
    if (step % 50 === 49) {
      window.skipBelow(step * 20)
      for (const offset of model.keys()) if (offset < step * 20) model.delete(offset)
    }
    if (random.chance(0.2)) window.restoreChanges(window.takeChanges())
    else world.write()
    packedMax = Math.max(packedMax, window.ranges.retries.count)
    if (step % 40 !== 39) continue
    world.write()
    world.failOver(() => random.chance(0.3))
    expect([world.state().unfinishedCount, world.state().startOffset], 'Q13').toEqual([
      model.size,
      model.keys().next().value,
    ])
    for (const [offset, job] of model)
      if (job.dueMs > world.clock.wallTimeMs())
        expect(world.window.findJob(offset, 0).dueMs, 'Q13').toBe(job.dueMs)
  }
  world.time.nowMs += HOUR_MS
  for (let round = 0; round < 100; round++) work(0)
  expect([model.size, world.window.startOffset], 'Q13').toEqual([0, world.window.nextOffset])
  expect(packedMax).toBeGreaterThan(1000)
})

it('Q13: a crash between the parts and their snapshot keeps the previous state, and a reset removes the parts', () => {
  const world = start()
  world.fill(120_000)
  const snapshot = () =>
    world
      .state()
      .truncated(world.window.nextOffset - 1000)
      .update({ ...world.state().head, ranges: [], spans: [] }, true)
  const count = world.state().countDelayed(0)
  const parts = snapshot().filter(({ kind, value }) => kind === 'ShareRetries' && value !== null)
  expect([count, parts.length]).toEqual([120_000, 2])
  for (const part of parts) {
    world.append([part])
    world.failOver()
    expect(world.state().countDelayed(0), 'Q13').toBe(count)
  }
  world.append(snapshot())
  world.failOver()
  expect(world.state().countDelayed(0), 'Q13').toBe(count - 500)
  const { log } = world
  const lost = encodeCoordinatorRecord(parts[0]).key.join()
  world.log = log.filter(({ key }) => key.join() !== lost)
  world.failOver()
  expect(world.state().unfinishedCount, 'a damaged log loses no job').toBeGreaterThan(count)
  world.append(world.state().reset(0))
  expect([world.state().unfinishedCount, world.state().tombstones().length]).toEqual([0, 128])
}, 60_000)

it('names its limit while it may not pack, and continues once it may', () => {
  const world = start()
  world.freeCount = 0
  world.fill(12_000)
  expect([world.window.reachedLimit, world.window.holdsBack(1e6), world.window.ranges.retries.count]).toEqual(
    ['retries', true, 0],
  )
  world.freeCount = Infinity
  expect(world.window.expire()).toBe(true)
  expect(world.window.reachedLimit).toBe('none')
})

it('at the limit on packed retries, holds newer jobs back with a health note, and loses none', () => {
  const world = start()
  const oldCount = RETRIES_MAX - 1000
  const retries = packRetries(oldCount, world.clock.wallTimeMs() + 24 * HOUR_MS)
  const delivery = { nextOffset: oldCount, deadLetteredCount: 0, ranges: [], spans: [], retries }
  world.append(world.state().replace(delivery, 0, true))
  world.failOver()
  const notes = () => {
    const partitions = [{ topic: 'q', partition: 0, reachedLimit: world.window.reachedLimit }]
    return findLimitNotes({ groupId: 'q', members: [{}], partitions }).map(({ message }) => message)
  }
  world.fill(12_000)
  world.failOver()
  const { nextOffset } = world.window
  expect([world.window.ranges.retries.count, world.window.holdsBack(nextOffset + 1), notes()]).toEqual([
    RETRIES_MAX,
    true,
    [expect.stringContaining('the limit on jobs that wait for a retry')],
  ])
  world.time.nowMs += 3 * HOUR_MS
  const ran = []
  for (let round = 0; round < 20; round++) world.work((offset) => (ran.push(offset), null))
  expect(ran.sort((a, b) => a - b)).toEqual(
    Array.from({ length: (nextOffset - oldCount) / 2 }, (_, index) => oldCount + 2 * index),
  )
  expect([world.window.ranges.retries.count, world.window.holdsBack(nextOffset + 1), notes()]).toEqual([
    oldCount,
    false,
    [],
  ])
}, 60_000)

it('Q7: puts packed retries back in line when key ordering is turned on', () => {
  const world = start()
  world.fill(12_000)
  world.config.ordersByKey = true
  world.window.expire()
  expect(
    [world.window.ranges.find(0).state, world.window.freeWaitingCount, world.window.reachedLimit],
    'Q7',
  ).toEqual([RecordState.DELAYED, 0, 'keys'])
})

it.each([HOUR_MS, -HOUR_MS])('a step of the wall clock by %i ms moves no backoff', (stepMs) => {
  for (const ordersByKey of [false, true])
    for (const delayMs of [-1, 5000]) {
      const world = start({ retryBackoffMs: 5000, ordersByKey })
      world.fill(100, () => delayMs)
      world.time.wallLeadMs += stepMs
      const dueCountAt = (nowMs) => (
        (world.time.nowMs = nowMs),
        world.window.expire(),
        world.window.ranges.dueCount
      )
      expect(world.window.findJob(0, 0).dueMs).toBe(world.clock.wallTimeMs() + 5000)
      expect([dueCountAt(4999), dueCountAt(5000)]).toEqual([0, 100])
    }
})

it('a new leader waits at most a whole backoff if its clock is behind', () => {
  const world = start({ retryBackoffMs: 5000 })
  world.fill(2000, () => -1)
  world.time.wallLeadMs -= HOUR_MS
  world.failOver()
  expect(world.window.findJob(0, 0).dueMs).toBe(world.clock.wallTimeMs() + 5000)
})

it('Q13: a packed retry keeps its last error through failovers, until its next delivery', () => {
  const world = start({ retryBackoffMs: 5000 })
  world.window.admit(600)
  world.window.acquire('a', ALL, Infinity)
  const errors = Array.from({ length: 600 }, (_, offset) => `error ${offset}`)
  for (const [offset, reason] of errors.entries())
    world.window.acknowledge('a', [
      { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [RELEASE], reason },
    ])
  for (let round = 0; round < 3; round++) {
    world.window.expire()
    expect(
      [world.window.ranges.all, errors.map((_, offset) => world.window.findJob(offset, 0).reason)],
      'Q13',
    ).toEqual([[], errors])
    world.write()
    world.failOver()
  }
  world.window.expire()
  world.time.nowMs += 5000
  world.window.fetchRecordsMax = 600
  world.window.expire()
  expect(world.window.acquire('a', ALL, Infinity).map(({ reason }) => reason)).toEqual(errors)
})

it('findEarliest() agrees with a sort', () => {
  const random = new Prng(seed, 'earliest')
  for (let round = 0; round < 50; round++) {
    const spreadMs = random.pick([3, 100, 100_000])
    const retries = Array.from({ length: 1 + random.below(3000) }, (_, offset) => ({
      offset,
      dueMs: random.below(spreadMs),
      deliveryCount: 1,
      isSuspect: false,
      isMoved: false,
    }))
    const table = new PackedRetries()
    table.set({ startOffset: 0, endOffset: retries.length }, retries)
    const [count, nowMs] = [1 + random.below(400), random.below(spreadMs)]
    const timesOf = (some) => some.map(({ dueMs }) => dueMs).sort((a, b) => a - b)
    const due = timesOf(retries).filter((dueMs) => dueMs <= nowMs)
    expect(timesOf(table.findEarliest(count, nowMs))).toEqual(due.slice(0, count))
  }
})

it('reads the golden bytes, and accepts changed bytes only if they are consistent', () => {
  const retries = [
    { offset: 5, dueMs: 1000, deliveryCount: 1, isSuspect: true, isMoved: false },
    { offset: 300, dueMs: 900, deliveryCount: 3, isSuspect: false, isMoved: true },
  ]
  const table = new PackedRetries()
  for (const retry of retries) table.set(spanOf(retry.offset), [retry])
  const golden = '0d0205a8028407006405a602000e'
  expect(Buffer.from(table.pack()).toString('hex')).toBe(golden)
  const random = new Prng(seed, 'fuzz')
  for (let step = 0; step < 2000; step++) {
    const bytes = Buffer.from(golden, 'hex')
    bytes[random.below(bytes.length)] = random.below(256)
    if (
      findDeliveryProblem({
        nextOffset: 400,
        deadLetteredCount: 0,
        ranges: [],
        spans: [],
        retries: bytes,
      }) !== null
    )
      continue
    const [first, last] = PackedRetries.unpack(bytes).within(ALL)
    expect(first.offset < last.offset && last.offset < 400).toBe(true)
  }
})
