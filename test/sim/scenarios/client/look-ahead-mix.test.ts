/**
 * Seeded mixes of pauses, seeks, failures, hung handlers, rebalances, stops and crashes around `run` with `orderByKey`
 * and around `runBatches` (G11 to G14). `SEED` replays one, and `SEEDS` runs that many.
 */
import { expect, it } from 'vitest'
import { Prng } from '../../../../src/env/sim/prng.ts'
import { RejectError, text } from '../../../../src/index.ts'
import { range, startScene, untilAborted } from '../../../client/group/service-scene.ts'

const { SEED, SEEDS = '4' } = process.env
const CASES = SEED === undefined ? range(Number(SEEDS)).map(String) : [SEED]
const PARTITIONS = range(4)
const RECORD_COUNT = 500
const OFFSET_COUNT = PARTITIONS.length * (RECORD_COUNT + 2)
const CONCURRENCY = 6
const RECORDS_MAX = 12
const STEP_COUNT = 120
const TIMEOUT_MS = 1_500
const GRACE_MS = 200

const isPoison = ({ partition, offset }) => (offset + 31 * partition) % 97 === 50
const nameOf = ({ partition, offset }) => `${partition}@${offset}`

/** What all members have done, and the rules that they have broken. */
class History {
  faults = []
  isCalm = false
  /** The records whose handlers have succeeded, and those that are dead letters. */
  handled = new Set()
  copied = new Set()
  /** The records that have failed in a call of their own. */
  failedAlone = new Set()
  counts = {
    pauses: 0,
    seeks: 0,
    failures: 0,
    aborts: 0,
    hangs: 0,
    revocations: 0,
    crashes: 0,
    stops: 0,
  }

  /** @param keys - By partition and offset. */
  constructor(keys) {
    this.keys = keys
  }

  check(holds, fault) {
    if (!holds) this.faults.push(fault)
  }

  /** A record that has failed alone may be a dead letter that the reader of that topic has not seen yet. */
  mayBeFinished(record) {
    return this.handled.has(nameOf(record)) || this.failedAlone.has(nameOf(record))
  }

  /** The offset of the previous record with the same key, or -1. */
  previousOf({ partition, offset, key }) {
    return key === null || offset === 0 ? -1 : this.keys[partition].lastIndexOf(key, offset - 1)
  }
}

class Member {
  /** By partition: whether the application has paused it. */
  owned = new Map()
  /** The records that a handler has, unless it hangs for long enough to be abandoned. */
  #running = new Set()
  /** By partition and key: the offset that the key has reached since its partition last began to be delivered. */
  #reached = new Map()
  /** The records that this member has finished since their partition was assigned or sought, by partition. */
  #finished = new Map()
  #stop = new AbortController()
  #round = 0

  constructor(name, scene, history, random, mode, options) {
    Object.assign(this, { name, history, random, mode, clock: scene.world.machine(name).clock })
    this.client = scene.world.client(name)
    const listeners = {
      onAssigned: (partitions) => {
        for (const { partition } of partitions) {
          this.owned.set(partition, { isPaused: false })
          this.#reached.delete(partition)
          this.#finished.delete(partition)
        }
      },
      onRevoked: (partitions) => {
        for (const { partition } of partitions) {
          const isBusy = [...this.#running].some(
            (one) => one.partition === partition && one.state === this.owned.get(partition),
          )
          history.check(
            !isBusy || this.consumer.isClosed,
            `G1: ${name} gave up ${partition} during a handler`,
          )
          history.counts.revocations++
          this.owned.delete(partition)
        }
      },
      onLost: (partitions) => {
        for (const { partition } of partitions) this.owned.delete(partition)
      },
    }
    const timing = { commitIntervalMs: 20, handlerTimeoutMs: TIMEOUT_MS, sessionTimeoutMs: 2_000 }
    this.consumer = scene.member({ ...options, ...listeners, ...timing, key: text }, this.client)
    this.ended = this.#serve()
  }

  stopRun() {
    this.#stop.abort()
    this.history.counts.stops++
  }

  setPaused(partition, isPaused) {
    if (!this.consumer.assignment.some((one) => one.partition === partition) || !this.owned.has(partition))
      return
    this.consumer[isPaused ? 'pause' : 'resume']([{ topic: 't', partition }])
    this.owned.get(partition).isPaused = isPaused
    this.history.counts.pauses++
  }

  /** Only backwards from the oldest unfinished record, so that every record must still be handled. */
  seekBack(partition) {
    const { partitions } = this.client.stats().consumer
    const oldest = partitions.find((one) => one.partition === partition)?.oldestUnfinished
    if (oldest === undefined) return
    this.consumer.seek({ topic: 't', partition }, Math.max(0, oldest.offset - this.random.below(10)))
    this.#reached.delete(partition)
    this.#finished.delete(partition)
    this.history.counts.seeks++
  }

  async #serve() {
    const retries = { deliveryLimit: 3, retryBackoffMs: 30, deadLetterTopic: 'dead', onError() {} }
    for (let round = 0; !this.consumer.isClosed; round++) {
      this.#stop = new AbortController()
      this.#reached.clear()
      this.#round = round
      // Some runs have no retries, and end with the first failure.
      const options = {
        signal: this.#stop.signal,
        handlerGraceMs: GRACE_MS,
        ...(round % 3 === 1 ? {} : retries),
        // A grace of 10 ms, which most calls outlast.
        ...(round % 3 === 2 && { drainTimeoutMs: 20 }),
      }
      const running =
        this.mode === 'orderByKey'
          ? this.consumer.run((record, context) => this.#handle([record], context), {
              ...options,
              orderByKey: true,
              concurrency: CONCURRENCY,
            })
          : this.consumer.runBatches((records, context) => this.#handle(records, context), {
              ...options,
              recordsMax: RECORDS_MAX,
              lingerMs: this.random.pick([0, 40]),
            })
      await running.catch((error) =>
        this.history.check(round % 3 === 1 && error.message === 'failed', `run ended: ${error}`),
      )
    }
  }

  #checkStart(record, batch) {
    const { history } = this
    const { partition, offset, key } = record
    const at = `${this.name} began ${nameOf(record)}`
    history.check(!this.#stop.signal.aborted, `G13: ${at} after a stop`)
    history.check(this.#finished.get(partition)?.has(offset) !== true, `G14: ${at} again`)
    history.check(this.owned.has(partition), `G1: ${at} without owning it`)
    history.check(this.owned.get(partition)?.isPaused !== true, `G10: ${at} while it was paused`)
    const isBeside = [...this.#running].some((one) => one.partition === partition && one.key === key)
    history.check(key === null || !isBeside, `G12: ${at} beside another record of its key`)
    const previous = {
      partition,
      offset: this.mode === 'runBatches' ? offset - 1 : history.previousOf(record),
    }
    const isInBatch = batch.slice(0, batch.indexOf(record)).some((one) => nameOf(one) === nameOf(previous))
    const mayFollow = previous.offset < 0 || isInBatch || history.mayBeFinished(previous)
    history.check(mayFollow, `G12: ${at} before ${previous.offset}`)
    const reached = this.#reached.get(partition)?.get(key) ?? -1
    history.check(key === null || offset > reached, `G12: ${at} after ${reached}`)
  }

  async #handle(records, { signal }) {
    const { history, random } = this
    for (const record of records) this.#checkStart(record, records)
    for (const { partition } of records) {
      if (!this.#reached.has(partition)) this.#reached.set(partition, new Map())
      if (!this.#finished.has(partition)) this.#finished.set(partition, new Set())
    }
    const calls = records.map((record) => ({
      ...record,
      round: this.#round,
      state: this.owned.get(record.partition),
      reached: this.#reached.get(record.partition),
      finished: this.#finished.get(record.partition),
    }))
    for (const call of calls) this.#running.add(call)
    const limit = this.mode === 'orderByKey' ? CONCURRENCY : RECORDS_MAX
    const count = [...this.#running].filter(({ round }) => round === this.#round).length
    history.check(count <= limit, `${this.name} has ${count} records`)
    const hangs = !history.isCalm && random.chance(0.001 * records.length)
    try {
      const work = this.clock.sleep(hangs ? TIMEOUT_MS + GRACE_MS - 1 : random.pick([2, 10, 30, 150]))
      await (!hangs && random.chance(0.5) && !signal.aborted
        ? Promise.race([work, untilAborted(signal)])
        : work)
    } catch (error) {
      history.counts.aborts++
      // Some handlers return when their signal aborts.
      if (random.chance(0.5)) return
      throw error
    } finally {
      for (const call of calls) this.#running.delete(call)
    }
    const fails = records.some(isPoison) || (!history.isCalm && random.chance(0.03))
    if ((hangs || fails) && records.length === 1) history.failedAlone.add(nameOf(records[0]))
    if (hangs) {
      history.counts.hangs++
      return this.clock.sleep(1_000)
    }
    if (fails) {
      history.counts.failures++
      throw records.some(isPoison) && random.chance(0.3) ? new RejectError('failed') : new Error('failed')
    }
    for (const call of calls) {
      history.handled.add(nameOf(call))
      // A handler whose signal is aborted may have lost its partition, and its record is then delivered again.
      if (signal.aborted) continue
      call.reached.set(call.key, call.offset)
      call.finished.add(call.offset)
    }
  }
}

it.each(CASES)('orderByKey keeps the order of keys, and commits no unfinished record: SEED=%s', (seed) =>
  play('orderByKey', seed),
)

it.each(CASES)('runBatches keeps the order of keys, and commits no unfinished record: SEED=%s', (seed) =>
  play('runBatches', seed),
)

async function play(mode, seed) {
  const random = new Prng(seed, mode)
  const settings = {
    'group.consumer.min.heartbeat.interval.ms': '100',
    'group.consumer.heartbeat.interval.ms': '200',
    'group.consumer.min.session.timeout.ms': '2000',
    'group.consumer.session.timeout.ms': '2000',
    'group.min.session.timeout.ms': '2000',
  }
  await using scene = await startScene({ t: PARTITIONS.length, dead: 1 }, { seed, settings })
  const { world } = scene
  const keys = PARTITIONS.map(() =>
    range(RECORD_COUNT).map(() =>
      random.pick([null, 'hot', 'hot', `k${random.below(3)}`, `k${random.below(40)}`]),
    ),
  )
  for (let offset = 0; offset < RECORD_COUNT; offset += 25)
    for (const partition of PARTITIONS)
      await scene.sendKeys(keys[partition].slice(offset, offset + 25), partition)
  // Each partition ends with an aborted record and its marker, which the last commit must pass.
  await world.run(async () => {
    const transaction = await scene.driver.producer({ transactionalId: 'aborted' }).beginTransaction()
    await Promise.all(PARTITIONS.map((partition) => transaction.send({ topic: 't', partition, value: 'x' })))
    await transaction.abort()
  })
  const history = new History(keys)
  const options = {
    isolation: 'read_committed',
    protocol: Number(seed) % 2 === 0 ? 'classic' : 'consumer',
    // A partition's backlog comes in one fetch, or in many that reach the limit of the look-ahead.
    ...(Number(seed) % 4 < 2 ? {} : { partitionBytesMax: 256, prefetchBytesMax: 1_024 }),
  }
  let joinCount = 0
  const join = () => new Member(`m${joinCount++}`, scene, history, random, mode, options)
  const members = [join()]
  const leaving = []
  const isFinished = (record) =>
    record.offset >= RECORD_COUNT || history.handled.has(nameOf(record)) || history.copied.has(nameOf(record))
  const pass = async (ms) => {
    await world.clock.advance(ms)
    const [{ offsets }] = await world.run(scene.admin.listGroupOffsets(['g']))
    const passed = offsets.flatMap(({ partition, offset }) =>
      range(offset).map((one) => ({ partition, offset: one })),
    )
    if (!passed.every(isFinished))
      for (const { headers } of await scene.read('dead'))
        history.copied.add(`${headers[1].value}@${headers[2].value}`)
    expect(history.faults[0]).toBeUndefined()
    expect(
      passed.find((record) => !isFinished(record)),
      'G11: a commit passed an unfinished record',
    ).toBeUndefined()
    return passed.length
  }

  const crash = (member) => {
    history.counts.crashes++
    return world.machine(member.name).kill()
  }
  const acts = [
    (member, partition) => member.setPaused(partition, true),
    (member, partition) => member.setPaused(partition, false),
    (member, partition) => member.setPaused(partition, false),
    (member, partition) => member.seekBack(partition),
    (member, partition) => member.seekBack(partition),
    (member) => member.stopRun(),
    (member) => member.stopRun(),
    (member) => {
      if (members.length < 3 && (members.length === 1 || random.chance(0.5))) return members.push(join())
      members.splice(members.indexOf(member), 1)
      if (random.chance(0.6)) return leaving.push(member.client.close(), member.ended)
      return crash(member)
    },
  ]
  for (let step = 0; step < STEP_COUNT; step++) {
    random.pick(acts)(random.pick(members), random.pick(PARTITIONS))
    if (step === STEP_COUNT / 2) {
      members.push(join())
      crash(members.shift())
    }
    await pass(random.between(5, 300))
  }
  history.isCalm = true
  let committedCount = 0
  for (let count = 0; count < 200 && committedCount < OFFSET_COUNT; count++) {
    for (const member of members) for (const partition of PARTITIONS) member.setPaused(partition, false)
    committedCount = await pass(500)
  }

  expect(committedCount, 'G10, G13: every offset is committed').toBe(OFFSET_COUNT)
  await world.run(
    Promise.all([...leaving, ...members.flatMap(({ client, ended }) => [client.close(), ended])]),
  )
  expect(
    [...history.copied].filter((name) => !history.failedAlone.has(name)),
    'G11: only a record that failed alone is a dead letter',
  ).toEqual([])
  expect(history.faults[0]).toBeUndefined()
  const { hangs, crashes, ...frequent } = history.counts
  if (SEED === undefined && Number(seed) < 4)
    expect(Object.values({ ...frequent, rare: hangs + crashes })).not.toContain(0)
}
