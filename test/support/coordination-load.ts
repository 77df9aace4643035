/**
 * Clients that use keys, a watch, a lock with a fenced topic, and conditional appends at once, and the checks of what they saw.
 * It runs on simulated and on real clusters. Times in a history are a counter, because one process observes all clients.
 */
import { expect } from 'vitest'
import { FencedError, KeyConflictError, OffsetConflictError, text } from '../../src/client.ts'

export const LOAD_TOPICS = [
  { name: 'appends', partitions: 1, replicationFactor: 3, configs: { 'conditional.append.enable': 'true' } },
  { name: 'keyed', partitions: 1, replicationFactor: 3, configs: { 'key.condition.enable': 'true' } },
  { name: 'fenced', partitions: 1, replicationFactor: 3, configs: { 'fencing.lock': 'writer' } },
]

/** Pairs of keys. Each pair has a history of its own, which keeps the search small. */
const GROUPS = 4
const INVARIANTS = { keys: 'K1, G9, K9, K10', append: 'K6', keyed: 'K8', lock: 'K2, K3' }
/** Drifting clocks see a TTL end a little early. */
const TTL = { ttlMs: 1500, seenMsMin: 1490 }

export class CoordinationLoad {
  histories = { append: [], lock: [] }
  counts = {
    unknown: 0,
    conflicts: 0,
    fenced: 0,
    lostLocks: 0,
    grants: 0,
    reads: 0,
    keyConflicts: 0,
    staleWrites: 0,
    expiries: 0,
  }
  /** By revision: the acknowledged changes, and those that the watch reported. */
  #written = new Map()
  #watched = []
  #fencedAcks = []
  #keyedWrites = new Map()
  #releases = new Map()
  /** Completes the end of the last grant. */
  #endGrant = () => undefined
  /** Of the last two grants. */
  #tokens = []
  #tasks = []
  #isRunning = true
  #tick = 0
  #options

  /** @param options - `connect(name)` gives `{ client, clock, random }`; `paceMs`, `ttlMs` and `holdMsMax` set the speed. */
  constructor(options) {
    this.#options = options
    const start = (name, step) => {
      const actor = { name, count: 0, ...options.connect(name) }
      actor.sleep = (msMax) => new Promise((resolve) => actor.clock.after(actor.random.below(msMax), resolve))
      this.#tasks.push(this.#repeat(actor, step))
    }
    for (const name of ['k1', 'k2', 'k3']) start(name, (actor) => this.#useKeys(actor))
    // Nothing moves a client that only reads away from a deposed coordinator but the read barrier.
    start('reader', (actor) => this.#read(actor, actor.random.below(GROUPS)))
    for (const name of ['a1', 'a2', 'a3']) start(name, (actor) => this.#append(actor))
    for (const name of ['c1', 'c2'])
      start(name, (actor) => Promise.all([0, 1].map(() => this.#appendToKey(actor))))
    for (const name of ['l1', 'l2', 'l3']) start(name, (actor) => this.#holdLock(actor))
    start('ttl', (actor) => this.#outliveKey(actor))
    this.watch = this.#watch(options.connect('watcher').client)
    this.watch.catch(() => undefined) // `finish` reports it.
  }

  /** The client that holds the lock, if any. */
  get holder() {
    return [...this.#releases.keys()][0]
  }

  /** A suspended process cannot see its signal, so its turn ends here. Only the fence protects against it. */
  suspended(name) {
    this.#releases.get(name)?.()
  }

  /** Stops the clients, and checks the watch and the two topics. The cluster must be whole. */
  async finish() {
    this.#isRunning = false
    await Promise.all(this.#tasks)
    const { client, clock } = this.#options.connect('checker')
    let cancel
    const keys = client.keys({ value: text })
    const lastRevision = await keys.put('k/end', '')
    await Promise.race([this.watch, new Promise((resolve) => (cancel = clock.after(20_000, resolve)))])
    cancel()
    expect(this.#watched.at(-1)?.revision, 'K4: the last change').toBe(lastRevision)
    const watched = new Map(this.#watched.map(({ revision, changes }) => [revision, changes]))
    expect([...watched.keys()], 'K4: once and in order').toEqual(
      this.#watched.map(({ revision }) => revision).sort((a, b) => a - b),
    )
    for (const [revision, changes] of this.#written)
      expect(watched.get(revision), `K4: revision ${revision}`).toEqual(changes)

    const [appends, fenced] = [await valuesOf(client, 'appends'), await valuesOf(client, 'fenced')]
    expect(
      appends.map((value) => parseInt(value)),
      'K6: each record at its offset',
    ).toEqual([...appends.keys()])
    // The log tells the offset of a write whose outcome its client never learned.
    const keyed = await valuesOf(client, 'keyed')
    expect(new Set(keyed).size, 'K8: each record once').toBe(keyed.length)
    for (const [value, write] of this.#keyedWrites) {
      const offset = keyed.indexOf(value)
      if (write.return !== undefined) expect(offset, `K8: the outcome of ${value}`).toBe(write.offset)
      Object.assign(write, { offset, succeeded: offset >= 0 })
    }
    const tokens = fenced.map((value) => parseInt(value))
    expect(tokens, 'K5: tokens in the log').toEqual(tokens.toSorted((a, b) => a - b))
    for (const { offset, value } of this.#fencedAcks)
      if (offset === null) expect(fenced, 'K5: a refused record').not.toContain(value)
      else expect(fenced[offset]).toBe(value)
  }

  /** @param porcupine - From `buildPorcupine`. */
  expectLinearizable(porcupine) {
    for (const [name, result] of Object.entries(porcupine(this.histories)))
      expect(result, `${INVARIANTS[name.split(' ')[0]]}: Porcupine on ${name}`).toBe('Ok')
  }

  async #repeat(actor, step) {
    while (this.#isRunning) {
      await step(actor)
      await actor.sleep(this.#options.paceMs)
    }
  }

  #record(history, operation) {
    const recorded = { call: ++this.#tick, ...operation }
    ;(this.histories[history] ??= []).push(recorded)
    return (result) => Object.assign(recorded, result, { return: ++this.#tick })
  }

  /** @returns The group's two entries, or null if the read failed. */
  async #read({ client, random }, group) {
    const keys = client.keys({ value: text })
    const call = ++this.#tick
    const only = random.below(3)
    let entries
    try {
      entries = only < 2 ? [await keys.get(`k/${group}/${only}`)] : (await keys.list(`k/${group}/`)).entries
    } catch (error) {
      if (error.code !== 'CLIENT_TIMED_OUT') throw error
      return null
    }
    const pair = [0, 1].map((index) => entries.find((entry) => entry?.key.endsWith(`/${index}`)) ?? null)
    const read = pair.map((entry, index) => (only < 2 && index !== only ? null : (entry?.value ?? '')))
    this.#record(`keys ${group}`, { kind: 'read', call })({ read })
    this.counts.reads++
    return { pair, read }
  }

  async #useKeys(actor) {
    const { client, random, name } = actor
    const group = random.below(GROUPS)
    const seen = await this.#read(actor, group)
    if (seen === null) return
    await actor.sleep(this.#options.paceMs)
    const keyOf = (index) => `k/${group}/${index}`
    const expected = random.below(4) === 0 ? [null, null] : seen.read
    // Values are unique, so a condition on the revision is one on the value.
    const conditions = expected.flatMap((value, index) => {
      if (value === null) return []
      const isByValue = index === 1 && value !== ''
      return { key: keyOf(index), ...(isByValue ? { value } : { revision: seen.pair[index]?.revision ?? 0 }) }
    })
    const value = `${name}-${++actor.count}`
    const written = [
      [value, value],
      [value, null],
      [null, value],
      [value, ''],
    ][random.below(4)]
    const changes = written.flatMap((each, index) =>
      each === null ? [] : { key: keyOf(index), ...(each === '' ? { delete: true } : { value: each }) },
    )
    const complete = this.#record(`keys ${group}`, { kind: 'write', expected, written })
    try {
      const { succeeded, revision, key, current } = await client
        .keys({ value: text })
        .compareAndSet(conditions, changes)
      complete({
        succeeded,
        read: [0, 1].map((index) => (key === keyOf(index) ? (current?.value ?? '') : null)),
      })
      if (!succeeded) this.counts.conflicts++
      else {
        expect(this.#written.has(revision), 'K1: one change for each revision').toBe(false)
        this.#written.set(
          revision,
          changes.filter((change) => 'value' in change),
        )
      }
    } catch (error) {
      if (error.code !== 'OUTCOME_UNKNOWN') throw error
      this.counts.unknown++
    }
  }

  /** Starts again from its last revision every few updates. */
  async #watch(client) {
    for (let afterRevision = 0; ;) {
      for await (const { revision, changes } of client.keys({ value: text }).watch('k/', { afterRevision })) {
        const puts = changes.flatMap(({ key, entry }) => (entry === null ? [] : { key, value: entry.value }))
        this.#watched.push({ revision, changes: puts })
        afterRevision = revision
        if (changes[0].key === 'k/end') return
        if (this.#watched.length % 25 === 0) break
      }
    }
  }

  async #append(actor) {
    actor.producer ??= actor.client.producer({ deliveryTimeoutMs: 3000 })
    const offset = (actor.offset ??= 0)
    const complete = this.#record('append', { offset })
    try {
      await actor.producer.send(
        { topic: 'appends', value: `${offset} ${actor.name}` },
        { expectedOffset: offset },
      )
      complete({ succeeded: true })
      actor.offset++
    } catch (error) {
      if (error instanceof OffsetConflictError) complete({ current: (actor.offset = error.currentOffset) })
      else if (!/^CLIENT_(DELIVERY_|TIMED_OUT|CANNOT_CONNECT)/.test(error.code)) throw error
    }
  }

  /** Its view is often outdated, and one write in four has no condition. */
  async #appendToKey(actor) {
    const { client, random, name } = actor
    actor.producer ??= client.producer({ deliveryTimeoutMs: 3000 })
    const key = String(random.below(GROUPS))
    const since = random.below(4) === 0 ? -1 : Math.max(0, (actor.offset ?? 0) - random.below(6))
    const value = `${name}-${++actor.count}`
    const complete = this.#record(`keyed ${key}`, { since })
    this.#keyedWrites.set(value, this.histories[`keyed ${key}`].at(-1))
    try {
      const options = since < 0 ? {} : { keyUnchangedSince: since }
      const { offset } = await actor.producer.send({ topic: 'keyed', key, value }, options)
      actor.offset = offset + 1
      if (offset >= 0) complete({ offset })
    } catch (error) {
      if (error instanceof KeyConflictError) {
        complete({ offset: -1 })
        actor.offset = error.retryOffset
        this.counts.keyConflicts++
      } else if (!/^CLIENT_(DELIVERY_|TIMED_OUT|CANNOT_CONNECT)/.test(error.code)) throw error
    }
  }

  /** The history of one key: a put, an expiry at any time from the end of its TTL, and reads until it is gone. */
  async #outliveKey(actor) {
    const keys = actor.client.keys({ value: text })
    const key = `keys ttl ${++actor.count}`
    const complete = this.#record(key, { kind: 'write', written: ['put', null] })
    actor.clock.after(TTL.seenMsMin, () => this.#record(key, { kind: 'write', written: ['', null] }))
    try {
      await keys.put(key, 'put', { ttlMs: TTL.ttlMs })
      complete({ succeeded: true })
      for (let value = 'put'; value !== ''; await actor.sleep(4 * this.#options.paceMs)) {
        const call = ++this.#tick
        value = (await keys.get(key))?.value ?? ''
        this.#record(key, { kind: 'read', call })({ read: [value, null] })
      }
      this.counts.expiries++
    } catch (error) {
      if (!['OUTCOME_UNKNOWN', 'CLIENT_TIMED_OUT'].includes(error.code)) throw error
    }
  }

  /**
   * In the history `keys guarded`, the first key is the holder's token and the second is the key that holders write. A grant ends at
   * some time before the next.
   */
  #granted(call, token) {
    this.#endGrant({ succeeded: true })
    const change = (from, to) =>
      this.#record('keys guarded', { kind: 'write', call, expected: [from, null], written: [to, null] })
    change('', String(token))({ succeeded: true })
    this.#endGrant = change(String(token), '')
    this.#tokens = [token, this.#tokens[0] ?? token]
  }

  /** Writes with its own token, or with that of the last holder or the one before, and reads the key. */
  async #writeGuarded(actor, ownToken) {
    const keys = actor.client.keys({ value: text })
    const token = [ownToken, ...this.#tokens][actor.random.below(3)]
    const value = `${actor.name}-${++actor.count}`
    const complete = this.#record('keys guarded', {
      kind: 'write',
      expected: [String(token), null],
      written: [null, value],
    })
    try {
      await keys.put('guarded', value, { token })
      complete({ succeeded: true })
      const call = ++this.#tick
      const read = [null, (await keys.get('guarded')).value]
      this.#record('keys guarded', { kind: 'read', call })({ read })
    } catch (error) {
      if (error.code === 'LOCK_LOST') {
        complete({ succeeded: false })
        this.counts.staleWrites++
      } else if (!['OUTCOME_UNKNOWN', 'CLIENT_TIMED_OUT'].includes(error.code)) throw error
    }
  }

  async #holdLock(actor) {
    const { client, name } = actor
    const { ttlMs, holdMsMax, paceMs } = this.#options
    actor.producer ??= client.producer({ deliveryTimeoutMs: 3000 })
    const call = ++this.#tick
    const work = async ({ signal, token }) => {
      this.#record('lock', { kind: 'acquire', call, token })({})
      this.counts.grants++
      this.#granted(call, token)
      const release = () =>
        void (this.#releases.delete(name) && this.#record('lock', { kind: 'release', token })({}))
      this.#releases.set(name, release)
      signal.addEventListener('abort', release)
      // It ignores its signal, as a zombie would.
      const endMs = actor.clock.monotonicMs() + actor.random.below(holdMsMax)
      do {
        const value = `${token} ${++actor.count}`
        void actor.producer.send({ topic: 'fenced', value }, { token }).then(
          ({ offset }) => this.#fencedAcks.push({ offset, value }),
          (error) =>
            error instanceof FencedError &&
            (this.counts.fenced++, this.#fencedAcks.push({ offset: null, value })),
        )
        actor.writing ??= this.#writeGuarded(actor, token).finally(() => (actor.writing = null))
        await actor.sleep(paceMs)
      } while (actor.clock.monotonicMs() < endMs)
      release()
    }
    await client.lock('writer', work, { ttlMs }).catch((error) => {
      if (error.code !== 'LOCK_LOST') throw error
      this.counts.lostLocks++
    })
    if (!this.#isRunning) await Promise.all([actor.producer.flush(), actor.writing])
  }
}

async function valuesOf(client, topic) {
  const values = []
  for await (const { value } of client.consumer({
    topics: [topic],
    from: 'beginning',
    untilEnd: true,
    value: text,
  }))
    values.push(value)
  return values
}
