/** Conditions on a key, through the client and as raw batches, on three simulated brokers. */
import { describe, expect, it } from 'vitest'
import { KeyConflictError, text } from '../../../src/client.ts'
import { randomFrom } from '../../records/support/samples.ts'
import { SESSION_MS } from '../../sim/support/sim-cluster.ts'
import { peersOf } from './support.ts'
import { withTopic } from './topic-support.ts'

const KEYED = { 'key.condition.enable': 'true' }
const HEADER = 'millrace-key-unchanged-since'
const record = (key, value = key) => ({ topic: 't', key, value })
/** The record's offset, or where to retry from. */
const attempt = (producer, key, keyUnchangedSince, value = key) =>
  producer.send(record(key, value), { keyUnchangedSince }).then(
    ({ offset }) => offset,
    (error) =>
      error instanceof KeyConflictError ? `retry from ${error.retryOffset}` : Promise.reject(error),
  )

describe('A key condition', () => {
  it.each(['none', 'gzip'])(
    'K8: has one winner for each key, and ignores other keys (%s)',
    async (compression) => {
      const { run, client, values } = await withTopic(KEYED)
      const [a, b] = ['a', 'b'].map((name) => client(name).producer({ compression }))
      const results = await run(Promise.all([attempt(a, 'x', 0), attempt(a, 'x', 0), attempt(b, 'x', 0)]))
      expect(results.toSorted()).toEqual([0, 'retry from 1', 'retry from 1'])
      expect(await run(attempt(b, 'y', 0))).toBe(1)
      await run(a.sendAll([record('z'), { topic: 't', value: 'no key' }]))
      expect(await run(attempt(b, 'z', 2))).toBe('retry from 4')
      expect(await run(attempt(b, 'x', 1))).toBe(4)
      expect(await run(attempt(b, 'w', 6))).toBe('retry from 5')
      expect(await values()).toEqual(['x', 'y', 'z', 'no key', 'x'])
    },
  )

  it.each([true, false])(
    'fails only the sends with a conflict in a shared batch (idempotent: %s)',
    async (idempotent) => {
      const { run, client, values } = await withTopic(KEYED)
      const app = client('a')
      const producer = app.producer({ idempotent })
      const keys = Array.from({ length: 30 }, (_, index) => `k${index}`)
      const taken = keys.filter((_, index) => index % 7 === 0)
      await run(producer.sendAll(taken.map((key) => record(key, 'first'))))
      const results = await run(
        Promise.all([...keys.map((key) => attempt(producer, key, 0)), attempt(producer, 'k1', 0)]),
      )
      const free = keys.filter((key) => !taken.includes(key))
      expect(results.slice(0, -1)).toEqual(
        keys.map((key) => (taken.includes(key) ? 'retry from 5' : 5 + free.indexOf(key))),
      )
      expect([await values(), results.at(-1)]).toEqual([
        [...taken.map(() => 'first'), ...free],
        'retry from 30',
      ])
      expect([app.stats().producer.batches, producer.bufferedBytes]).toEqual([2, 0])
    },
  )

  it('writes a sendAll whole or not at all, with several records of one key', async () => {
    const { run, client, values } = await withTopic(KEYED)
    const producer = client('a').producer()
    await run(producer.send(record('y')))
    const records = [record('x', '1'), record('x', '2'), record('y', '3')]
    await expect(run(producer.sendAll(records, { keyUnchangedSince: 0 }))).rejects.toBeInstanceOf(
      KeyConflictError,
    )
    await expect(
      run(producer.sendAll([record('x'), record(null)], { keyUnchangedSince: 1 })),
    ).rejects.toThrow('no key')
    await run(producer.sendAll(records, { keyUnchangedSince: 1 }))
    expect(await values()).toEqual(['y', '1', '2', '3'])
  })

  it('K8: counts earlier records of the same batch, and refuses bad headers', async () => {
    const { produce } = await withTopic(KEYED)
    const since = (offset) => [HEADER, offset]
    const conflict = 'INVALID_RECORD Cannot append the batch: key conflict: record 1, retry from offset 0'
    expect(await produce([[since('0')], [since('0')]])).toBe(conflict)
    expect(await produce([[], [since('0')]])).toBe(conflict)
    expect(await produce([[since('-1')]])).toMatch(/^INVALID_RECORD .* is malformed/)
    expect(await produce([[since('0'), since('0')]])).toMatch(/^INVALID_RECORD .* twice/)
    expect(await produce([[since('0')]], { acks: 1 })).toMatch(/^INVALID_REQUIRED_ACKS/)
    expect(await produce([[since('0')], []])).toBe(0)
  })

  it('K8: holds through a failover, and its own retry succeeds', async () => {
    const { cluster, run, client, values } = await withTopic(KEYED)
    const [a, b] = ['a', 'b'].map((name) => client(name).producer())
    await run(attempt(a, 'x', 0))
    const leader = cluster.leader('t')
    cluster.simulation.network.cut(leader.name, 'a')
    const sent = attempt(a, 'y', 0)
    await cluster.pass(100)
    cluster.kill(leader, 'crash')
    expect(await run(sent)).toBe(1)
    expect(await run(attempt(b, 'x', 0))).toBe('retry from 2')
    expect(await run(attempt(b, 'x', 2))).toBe(2)
    expect(await values()).toEqual(['x', 'y', 'x'])
  })

  it.each([
    ['none', 'CreateTime'],
    ['gzip', 'LogAppendTime'],
  ])(
    'K8: a new leader refuses only the keys that have changed (%s, %s)',
    async (compression, timestampType) => {
      const { cluster, run, client } = await withTopic({ ...KEYED, 'message.timestamp.type': timestampType })
      const app = client('a')
      const producer = app.producer({ compression })
      await run(producer.sendAll([record('a'), record('b'), record('c')]))
      await run(app.producer({ transactionalId: 'tx' }).transaction((tx) => tx.send(record('d'))))
      await cluster.pass(100)
      await run(producer.sendAll([record('b'), record(null)]))
      cluster.kill(cluster.leader('t'), 'crash')
      const outcomes = []
      for (const [key, since] of [
        ['b', 5],
        ['d', 4],
        ['b', 2],
        ['c', 2],
        ['a', 1],
        ['e', 0],
        ['d', 0],
      ])
        outcomes.push(await run(attempt(producer, key, since)))
      expect(outcomes).toEqual(['retry from 7', 7, 'retry from 8', 'retry from 8', 8, 9, 'retry from 10'])
    },
  )

  it('K8: counts a record that compaction has removed', async () => {
    const compacted = {
      'cleanup.policy': 'compact',
      'segment.ms': '100',
      'delete.retention.ms': '0',
      'min.cleanable.dirty.ratio': '0',
    }
    const { cluster, run, client, values } = await withTopic(
      { ...KEYED, ...compacted },
      { 'log.cleaner.backoff.ms': '100' },
    )
    const producer = client('a').producer()
    await run(producer.sendAll([record('kept'), record('gone'), record('gone', null), record('last')]))
    for (let round = 0; round < 6; round++) {
      await cluster.pass(1000)
      await run(producer.send(record(`k${round}`)))
    }
    expect((await values()).slice(0, 3)).toEqual(['kept', 'last', 'k0'])
    cluster.kill(cluster.leader('t'), 'crash')
    await cluster.pass(2 * SESSION_MS)
    expect(await run(attempt(producer, 'gone', 1))).toBe('retry from 10')
    expect(await run(attempt(producer, 'gone', 4))).toBe(10)
  })

  it('reports a refusal after a lost response as unknown, unless every leader would repeat it', async () => {
    const { cluster, run, client } = await withTopic(KEYED)
    const producer = client('a').producer()
    await run(producer.sendAll(Array.from({ length: 20_000 }, () => record('x'))))
    const afterLoss = async (key, since) => {
      const leader = cluster.leader('t')
      cluster.simulation.network.cut(leader.name, 'a')
      const sent = attempt(producer, key, since).catch(({ code }) => code)
      await cluster.pass(100)
      cluster.kill(leader, 'crash')
      const outcome = await run(sent)
      cluster.simulation.network.heal()
      await run(cluster.revive(leader))
      await cluster.untilWhole()
      return outcome
    }
    expect(await afterLoss('x', 19_999)).toBe('retry from 20000')
    await run(producer.send(record('z')))
    expect(await afterLoss('x', 0)).toBe('CLIENT_DELIVERY_UNKNOWN')
  })

  it('forgets a record that a full disk has rolled back', async () => {
    const { cluster, run, client } = await withTopic(KEYED)
    await cluster.createTopic('single', {
      partitions: 1,
      replicationFactor: 1,
      configs: { ...KEYED, 'min.insync.replicas': '1' },
    })
    const producer = client('a').producer({ deliveryTimeoutMs: 60_000 })
    const send = (key, value, keyUnchangedSince) =>
      producer.send({ topic: 'single', key, value }, { keyUnchangedSince })
    await run(send('x', '', 0))
    const { disk } = cluster.leader('single').node
    const { freeBytes } = disk
    disk.freeBytes = 0
    const sent = send('y', new Uint8Array(500_000), 1)
    await cluster.pass(1000)
    disk.freeBytes = freeBytes
    expect(await run(sent)).toMatchObject({ offset: 1 })
  })

  it('K8: holds for records that were written while the setting was off', async () => {
    const { cluster, run, client } = await withTopic(KEYED)
    const app = client('a')
    const producer = app.producer()
    const enable = async (value) => {
      await run(
        app.admin().alterConfigs([{ type: 'topic', name: 't', set: { 'key.condition.enable': value } }]),
      )
      await cluster.pass(200)
    }
    await run(attempt(producer, 'x', 0))
    await enable('false')
    await expect(run(attempt(producer, 'y', 1))).rejects.toThrow('Set key.condition.enable=true')
    await run(producer.send(record('y')))
    await enable('true')
    expect(await run(attempt(producer, 'y', 1))).toBe('retry from 2')
  })

  it('K8: counts the records of an open transaction, and aborts a transaction with a conflict', async () => {
    const { run, client } = await withTopic(KEYED)
    const app = client('a')
    const [plain, transactional] = [app.producer(), app.producer({ transactionalId: 'bank' })]
    const open = await run(transactional.beginTransaction())
    await run(open.send(record('x'), { keyUnchangedSince: 0 }))
    expect(await run(attempt(plain, 'x', 0))).toBe('retry from 1')
    await run(open.commit())
    const both = (tx) => Promise.all(['y', 'x'].map((key) => tx.send(record(key), { keyUnchangedSince: 0 })))
    await expect(run(transactional.transaction(both))).rejects.toMatchObject({
      kind: 'abortable',
      cause: { retryOffset: 2 },
    })
    // Markers are no reason to refuse.
    expect(await run(attempt(plain, 'y', 0))).toBeGreaterThan(1)
  })

  it('rarely refuses wrongly with 3,000 keys, and never accepts wrongly with more keys than it holds', async () => {
    const { run, client } = await withTopic(KEYED)
    const producer = client('a').producer()
    const keysOf = (prefix, length) => Array.from({ length }, (_, index) => `${prefix}${index}`)
    const keys = keysOf('k', 3000)
    for (let round = 0; round < 3; round++) await run(producer.sendAll(keys.map((key) => record(key))))
    const results = await run(Promise.all(keys.map((key, index) => attempt(producer, key, 6001 + index))))
    expect(results.filter((result) => typeof result === 'string').length).toBeLessThan(30)
    await run(producer.sendAll(keysOf('other', 60_000).map((key) => record(key))))
    const late = await run(Promise.all(keys.map((key) => attempt(producer, key, 6000))))
    expect(late.filter((result) => typeof result === 'number')).toEqual([])
  })

  it.each([
    [true, 1],
    [false, 2],
  ])(
    'K8: tells each send of a shared batch its outcome through lost responses and failovers (idempotent: %s)',
    async (idempotent, seed) => {
      const { cluster, run, client } = await withTopic(KEYED)
      const below = randomFrom(seed + Number(process.env.SEED ?? 0))
      const producers = ['a', 'b'].map((name) => client(name).producer({ idempotent, batchBytesMax: 400 }))
      const sends = []
      let endOffset = 0
      for (let round = 0; round < 12; round++) {
        const leader = cluster.leader('t')
        const { network } = cluster.simulation
        if (round % 3 === 1) network.cut(leader.name, 'a')
        const started = Array.from({ length: 40 }, (_, index) => {
          const send = {
            key: `k${below(150)}`,
            since: Math.max(0, endOffset - below(20)),
            id: `${round}-${index}`,
          }
          sends.push(send)
          return attempt(producers[index % 2], send.key, send.since, send.id)
            .catch(({ code }) => code)
            .then((outcome) => {
              send.outcome = outcome
              if (typeof outcome === 'number') endOffset = Math.max(endOffset, outcome + 1)
            })
        })
        await cluster.pass(below(8))
        if (round % 6 === 4) cluster.kill(leader, 'crash')
        else if (round % 3 === 1) network.reset(leader.name, 'a')
        network.heal()
        await run(Promise.all(started))
        if (round % 6 === 4) await run(cluster.revive(leader))
        await cluster.untilWhole()
      }
      const log = []
      const table = client('reader').table({
        topic: 't',
        value: text,
        onChange: (change) => log.push(change),
      })
      await run(table.ready())
      const isWrong = ({ key, since, id, outcome }) => {
        const own = log.filter(({ value }) => value === id).map(({ offset }) => offset)
        const first = log.find((one) => one.key === key && one.offset >= since)
        if (own.length > 0 && String(own) !== String(first.offset)) return true
        if (typeof outcome === 'number') return outcome !== own[0]
        return outcome.startsWith('retry')
          ? own.length > 0 || first === undefined
          : outcome !== 'CLIENT_DELIVERY_UNKNOWN'
      }
      expect(sends.filter(isWrong)).toEqual([])
      expect(sends.filter(({ outcome }) => /^retry/.test(outcome)).length).toBeGreaterThan(30)
    },
  )

  it('K8: keeps nothing for each record of a huge batch, and still counts its keys', async () => {
    const { run, client, produce } = await withTopic({ ...KEYED, 'max.message.bytes': '4000000' })
    const producer = client('a').producer()
    const plain = Array(65_536).fill([])
    expect(await produce([[[HEADER, '0']], ...plain])).toMatch(/^INVALID_RECORD .* at most 65536 records/)
    expect(await run(attempt(producer, 'other', 0))).toBe(0)
    expect(await produce([[], ...plain])).toBe(1)
    for (const since of [1, 65_537]) expect(await run(attempt(producer, 'k', since))).toBe('retry from 65538')
    expect(await run(attempt(producer, 'k', 65_538))).toBe(65_538)
  })

  it('gets no final refusal from a deposed leader', async () => {
    const { cluster, produce } = await withTopic(KEYED)
    const host = cluster.leader('t')
    cluster.simulation.network.partition([host.name], peersOf(cluster, host))
    await cluster.pass(3 * SESSION_MS)
    expect(await produce([[[HEADER, '0']]])).toBe(0)
    expect(await produce([[[HEADER, '1']]], { host })).toMatch(
      /^(NOT_ENOUGH_REPLICAS|NOT_LEADER_OR_FOLLOWER)/,
    )
  })
})
