/** The key store's state machine over a log that the test compacts. */
import { expect, it } from 'vitest'
import { KEY_CODEC } from '../../../../src/services/keys/state/key-record.ts'
import { KeyShard } from '../../../../src/services/keys/state/key-shard.ts'
import { SortedKeys } from '../../../../src/services/keys/state/sorted-keys.ts'
import { CoordinatorFailure } from '../../../../src/coordinator/shard-context.ts'
import { Simulation } from '../../../../src/env/sim/simulation.ts'
import { seedFromEnv } from '../../../support/seed.ts'

const WRITER = { user: 'u', clientId: 'c', clientHost: 'h', findLimit: () => null }
const CONNECTION = { isEnding: false, watchEnd: () => undefined, unwatchEnd: () => undefined }
const NO_SESSION = { baseSequence: -1, afterRevision: -1, removed: [] }
const everything = () => true

function stage(seed = 'keys') {
  const simulation = new Simulation({ seed })
  const { clock, random } = simulation.env('broker')
  const world = { simulation, random, isRefusing: false, recoveryCount: 0 }
  /** A shard that has loaded `log` and appends to it. */
  world.load = (log) => {
    const shard = new KeyShard({
      clock,
      config: { keysBytesMax: 2 ** 30, keysHistoryBytesMax: 2 ** 30 },
      recoveryCount: () => world.recoveryCount,
      read: async () => undefined,
      async write(records) {
        if (world.isRefusing) throw new CoordinatorFailure('COORDINATOR_NOT_AVAILABLE', 'refused')
        for (const record of records) {
          log.push(KEY_CODEC.encode(record))
          shard.replay(record)
        }
      },
    })
    for (const { key, value } of log) shard.replay(KEY_CODEC.decode(key, value))
    shard.loaded()
    return shard
  }
  return world
}

const change = (shard, changes, grantedTtlMs = 0) =>
  shard.change(
    {
      conditions: [],
      changes: changes.map((one) => ({ leaseId: 0, isClaim: false, ttlMs: 0, ...one })),
      grantedTtlMs,
      token: -1,
    },
    WRITER,
  )
const claim = (shard, key, ttlMs) =>
  change(shard, [{ key, value: new Uint8Array(), leaseId: -1, isClaim: true }], ttlMs)
const poll = (shard, watches, claims = []) =>
  shard.watch(
    { pollId: 'p', sequence: 0, maxWaitMs: 0, watches, claims, session: NO_SESSION },
    everything,
    CONNECTION,
  )

/** As the cleaner: removes from the first `cleanedCount` records what the first `mappedCount` supersede. */
function compact(log, mappedCount, cleanedCount, dropsTombstones) {
  const last = new Map(log.slice(0, mappedCount).map(({ key }, index) => [key.join(), index]))
  return log.filter(
    ({ key, value }, index) =>
      index >= cleanedCount || (last.get(key.join()) === index && !(dropsTombstones && value === null)),
  )
}

it('K2, K4: any compaction of its log keeps the state and the revision, and leaves a history without gaps', async () => {
  const { random, load } = stage(seedFromEnv('key compaction'))
  for (let round = 0; round < 150; round++) {
    const log = []
    const shard = load(log)
    for (let step = 0; step < 25; step++) {
      const leases = [...shard.store.leases.keys()]
      const leaseId = leases[random.below(leases.length + 1)] ?? 0
      const kind = random.below(6)
      if (kind === 0) await claim(shard, `lock${random.below(2)}/${step}`, 1000)
      else if (kind === 1) await shard.revoke(leaseId)
      else {
        const keys = new Set([`k${random.below(4)}`, `k${random.below(4)}`])
        await change(
          shard,
          Array.from(keys, (key) => ({ key, leaseId, value: kind === 2 ? null : Uint8Array.of(step) })),
        )
      }
    }
    const mappedCount = random.below(log.length + 1)
    const cleanedCount = random.below(2) === 0 ? mappedCount : random.below(mappedCount + 1)
    const loaded = load(compact(log, mappedCount, cleanedCount, random.below(2) === 0))

    const stateOf = ({ store }) => [
      [store.revision, store.bytes, [...store.entries('', '')], store.leases],
      [store.findHolder('lock0'), store.findHolder('lock1')],
    ]
    expect(stateOf(loaded), 'K2').toEqual(stateOf(shard))
    const { oldestRevision } = await poll(loaded, [])
    const watches = [{ prefix: '', afterRevision: oldestRevision }]
    expect((await poll(loaded, watches)).events, 'K4').toEqual((await poll(shard, watches)).events)
    if (cleanedCount === 0) expect(oldestRevision).toBe(0)
  }
})

it('K3: treats a lease as ended from its deadline, while the log refuses its expiry, and writes that later', async () => {
  const world = stage()
  const shard = world.load([])
  const { revision: leaseId } = await claim(shard, 'job/a', 1000)
  await claim(shard, 'job/b', 60_000)
  world.isRefusing = true
  await world.simulation.run(1500)

  expect(await poll(shard, [], ['job/a', 'job/b'])).toMatchObject({ heldClaims: [], lostClaims: [0] })
  expect(await shard.renew([leaseId], 'u')).toEqual({ endedIds: [leaseId] })
  world.isRefusing = false
  await world.simulation.run(2000)
  expect(await poll(shard, [], ['job/a', 'job/b'])).toMatchObject({ heldClaims: [1], lostClaims: [0] })
})

it('K2: serves nothing after a recovery until the log takes its new revision, and raises that once', async () => {
  const world = stage()
  const log = []
  await change(world.load(log), [{ key: 'k', value: Uint8Array.of(1) }])
  Object.assign(world, { recoveryCount: 1, isRefusing: true })
  const shard = world.load(log)
  expect(shard.followRecoveries()).toBe(false)
  world.isRefusing = false
  expect(shard.followRecoveries()).toBe(true)
  await change(shard, [{ key: 'k', value: Uint8Array.of(2) }])
  const next = world.load(compact(log, log.length, log.length, true))
  expect([next.followRecoveries(), next.store.revision]).toEqual([true, 1e12 + 2])
})

it('SortedKeys agrees with a sorted array across chunk splits', () => {
  const { random } = stage(seedFromEnv('sorted keys'))
  const [sorted, model] = [new SortedKeys(), new Set()]
  for (let step = 0; step < 20_000; step++) {
    const key = String(random.below(step < 12_000 ? 5000 : 50))
    if (model.delete(key)) sorted.delete(key)
    else for (const set of [model, sorted]) set.add(key)
  }
  for (const first of ['', '25', '999', 'a'])
    expect([...sorted.from(first)]).toEqual([...model].filter((key) => key >= first).sort())
  for (const key of model) sorted.delete(key)
  expect([...sorted.from('')]).toEqual([])
})
