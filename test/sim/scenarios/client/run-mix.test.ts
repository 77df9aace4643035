/**
 * Seeded mixes of pause, resume, seek, failures, rebalances and stops around a group's `run` (G4, G10). `SEED` replays one.
 */
import { expect, it } from 'vitest'
import { Prng } from '../../../../src/env/sim/prng.ts'
import { repeat, startScene, untilAborted } from '../../../client/group/service-scene.ts'

const SEEDS = process.env['SEED'] === undefined ? ['2', '3', '4', '5'] : [process.env['SEED']]
const PARTITIONS = [0, 1, 2, 3, 4, 5]
const RECORD_COUNT = 300
const CONCURRENCY = 2
const DELIVERY_LIMIT = 3
const STEP_COUNT = 80
/** Six turns of 100 ms and a record each, a backoff, a deferral and a fetch fit well into this. A whole backlog does not. */
const TURN_WAIT_MS_MAX = 4_000

/** What all members have done, and the rules that they have broken. */
class History {
  faults = []
  /** Handlers neither fail nor pause by chance yet. */
  isCalm = true
  /** By partition: the offsets whose handlers have succeeded. */
  handled = PARTITIONS.map(() => new Set())
  running = PARTITIONS.map(() => null)
  counts = { pauses: 0, seeks: 0, failures: 0, aborts: 0, revocations: 0 }

  check(holds, fault) {
    if (!holds) this.faults.push(fault)
  }

  /** The first offset that has neither succeeded nor is one that always fails. */
  firstUndone(partition) {
    let offset = 0
    while (this.handled[partition].has(offset) || isPoison(partition, offset)) offset++
    return Math.min(offset, RECORD_COUNT)
  }
}

const isPoison = (partition, offset) =>
  offset >= 200 && offset < RECORD_COUNT - 1 && (offset + 13 * partition) % 37 === 0

class Member {
  /** By partition: `next` is the offset that must come next, if known; `sinceMs` is when its wait for a turn began. */
  owned = new Map()
  #stop = new AbortController()

  constructor(name, scene, history, random, options) {
    Object.assign(this, { name, history, random, world: scene.world, clock: scene.world.machine(name).clock })
    this.client = scene.world.client(name)
    const onAssigned = (partitions) => {
      for (const { partition } of partitions)
        this.owned.set(partition, { next: null, isPaused: false, seekCount: 0, sinceMs: this.clock.now() })
    }
    const onRevoked = (partitions) => {
      for (const { partition } of partitions) {
        history.check(
          history.running[partition] !== name,
          `G1: ${name} gave up ${partition} during a handler`,
        )
        history.counts.revocations++
        this.owned.delete(partition)
      }
    }
    this.consumer = scene.member({ ...options, onAssigned, onRevoked, commitIntervalMs: 200 }, this.client)
    this.ended = this.#serve()
  }

  stopRun() {
    this.#stop.abort()
  }

  setPaused(partition, isPaused) {
    const state = this.owned.get(partition)
    if (state === undefined && isPaused) return
    this.consumer[isPaused ? 'pause' : 'resume']([{ topic: 't', partition }])
    if (state === undefined || state.isPaused === isPaused) return
    Object.assign(state, { isPaused, sinceMs: this.clock.now() })
    this.history.counts.pauses++
  }

  /** Only backwards, so that every record must still be handled. */
  seekBack(partition) {
    const state = this.owned.get(partition)
    if (state === undefined || state.next === null) return
    const offset = Math.max(0, state.next - 1 - this.random.below(10))
    try {
      this.consumer.seek({ topic: 't', partition }, offset)
    } catch (error) {
      if (error.message.includes('is not assigned')) return // It is being revoked.
      throw error
    }
    Object.assign(state, { next: offset, seekCount: state.seekCount + 1, sinceMs: this.clock.now() })
    this.history.counts.seeks++
  }

  checkTurns() {
    for (const [partition, { isPaused, next, sinceMs }] of this.owned) {
      const hasWork = !isPaused && (next ?? this.history.firstUndone(partition)) < RECORD_COUNT - 1
      const waitMs = this.clock.now() - sinceMs
      this.history.check(
        !hasWork || waitMs < TURN_WAIT_MS_MAX,
        `G10: ${partition} has had no turn on ${this.name}`,
      )
    }
  }

  async #serve() {
    const retries = {
      deliveryLimit: DELIVERY_LIMIT,
      retryBackoffMs: 50,
      deadLetterTopic: 'dead',
      onError() {},
    }
    for (let round = 0; !this.consumer.isClosed; round++) {
      this.#stop = new AbortController()
      // Some runs have no retries, and end with the first failure.
      const options = {
        concurrency: CONCURRENCY,
        signal: this.#stop.signal,
        // A grace of 26 ms, which some calls outlast.
        drainTimeoutMs: 52,
        ...(round % 3 === 1 ? {} : retries),
      }
      await this.consumer
        .run((record, context) => this.#handle(record, context), options)
        .catch((error) =>
          this.history.check(round % 3 === 1 && error.message === 'failed', `run ended: ${error}`),
        )
    }
  }

  async #handle({ partition, offset }, { signal }) {
    const { history, random, name } = this
    const state = this.owned.get(partition)
    const at = `${name} began ${partition}@${offset}`
    history.check(state !== undefined, `G1: ${at} without owning it`)
    history.check(!state.isPaused, `G10: ${at} while it was paused`)
    history.check(history.running[partition] === null, `G10: ${at} beside another handler`)
    history.check(offset <= history.firstUndone(partition), `G4: ${at} before an earlier record`)
    const isInOrder = state.next === null || offset === state.next || offset === state.afterDeadLetter
    history.check(isInOrder, `G10: ${at} instead of ${state.next}`)
    Object.assign(state, { next: offset, afterDeadLetter: null, sinceMs: this.clock.now() })
    const { seekCount } = state
    history.running[partition] = name
    try {
      const work = this.clock.sleep(random.between(10, 50))
      await (random.chance(0.5) && !signal.aborted ? Promise.race([work, untilAborted(signal)]) : work)
    } catch (error) {
      history.counts.aborts++
      // Some handlers return when their signal aborts.
      if (random.chance(0.5)) return
      throw error
    } finally {
      history.running[partition] = null
    }
    const isSought = state.seekCount !== seekCount
    if (isPoison(partition, offset) || (!history.isCalm && !state.hasFailed && random.chance(0.02))) {
      history.counts.failures++
      state.hasFailed = !isPoison(partition, offset)
      if (isPoison(partition, offset)) state.afterDeadLetter = offset + 1
      throw new Error('failed')
    }
    state.hasFailed = false
    history.handled[partition].add(offset)
    // A call that returns after its abort is unfinished, so its record comes again.
    if (!isSought && !signal.aborted) state.next = offset + 1
    if (!history.isCalm && random.chance(0.005)) this.setPaused(partition, true)
  }
}

it.each(SEEDS)('run keeps order, pauses and turns, and loses nothing: SEED=%s', async (seed) => {
  const random = new Prng(seed, 'run mix')
  const settings = {
    'group.consumer.min.heartbeat.interval.ms': '100',
    'group.consumer.heartbeat.interval.ms': '500',
  }
  await using scene = await startScene({ t: PARTITIONS.length, dead: 1 }, { seed, settings })
  const { world } = scene
  for (let count = 0; count < RECORD_COUNT; count += 20)
    for (const partition of PARTITIONS) await scene.send(repeat('x', 20), partition)
  const history = new History()
  const options = {
    protocol: Number(seed) % 2 === 0 ? 'classic' : 'consumer',
    // A partition's backlog comes in one fetch, or in many.
    partitionBytesMax: Number(seed) % 4 < 2 ? undefined : 256,
  }
  let joinCount = 0
  const join = () => new Member(`m${joinCount++}`, scene, history, random, options)
  const members = [join()]
  const leaving = []
  const pass = async (ms) => {
    await world.clock.advance(ms)
    for (const member of members) member.checkTurns()
    expect(history.faults[0]).toBeUndefined()
  }
  // Undisturbed at first: a failure, a stop or a rebalance would give the waiting partitions their turns.
  for (let count = 0; count < 10; count++) await pass(TURN_WAIT_MS_MAX / 8)
  history.isCalm = false

  const acts = [
    (member, partition) => member.setPaused(partition, true),
    (member, partition) => member.setPaused(partition, false),
    (member, partition) => member.setPaused(partition, false),
    (member, partition) => member.seekBack(partition),
    (member) => member.stopRun(),
    (member) => {
      if (random.chance(0.4)) return
      if (members.length < 3 && (members.length === 1 || random.chance(0.5))) members.push(join())
      else leaving.push(members.splice(members.indexOf(member), 1)[0].client.close(), member.ended)
    },
  ]
  for (let step = 0; step < STEP_COUNT; step++) {
    random.pick(acts)(random.pick(members), random.pick(PARTITIONS))
    await pass(random.between(5, 250))
  }
  const isDone = () => PARTITIONS.every((partition) => history.firstUndone(partition) === RECORD_COUNT)
  for (let count = 0; count < 120 && !isDone(); count++) {
    for (const member of members) for (const partition of PARTITIONS) member.setPaused(partition, false)
    await pass(500)
  }

  expect(isDone(), 'G4: every record is handled').toBe(true)
  await world.run(
    Promise.all([...leaving, ...members.flatMap(({ client, ended }) => [client.close(), ended])]),
  )
  const copied = (await scene.read('dead')).map(({ headers }) => `${headers[1].value}@${headers[2].value}`)
  const poisoned = PARTITIONS.flatMap((partition) =>
    [...Array(RECORD_COUNT).keys()].flatMap((offset) =>
      isPoison(partition, offset) ? `${partition}@${offset}` : [],
    ),
  )
  expect(new Set(copied), 'G4: exactly the records that always fail are dead letters').toEqual(
    new Set(poisoned),
  )
  expect(history.faults[0]).toBeUndefined()
  if (process.env['SEED'] === undefined) expect(Object.values(history.counts)).not.toContain(0)
})
