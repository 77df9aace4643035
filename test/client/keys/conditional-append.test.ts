/** Expected offsets and fencing tokens, through the client and as raw batches, on three simulated brokers. */
import { describe, expect, it } from 'vitest'
import { FencedError, OffsetConflictError } from '../../../src/client.ts'
import { SESSION_MS } from '../../sim/support/sim-cluster.ts'
import { gate, KEYS_TOPIC, peersOf } from './support.ts'
import { withTopic } from './topic-support.ts'

const CONDITIONAL = { 'conditional.append.enable': 'true' }
const FENCED = { 'fencing.lock': 'writer' }
const OFFSET = 'millrace-expected-offset'
const TOKEN = 'millrace-fencing-token'
const record = (value) => ({ topic: 't', key: 'k', value })

describe('A conditional append', () => {
  it.each(['none', 'gzip'])(
    'K6: has one winner for each offset, and tells the others the current one (%s)',
    async (compression) => {
      const { run, client, values } = await withTopic(CONDITIONAL)
      const shared = client('shared').producer({ compression })
      const producers = [shared, shared, ...['a', 'b'].map((name) => client(name).producer({ compression }))]
      const winners = []
      for (let expectedOffset = 0; expectedOffset < 4; expectedOffset++) {
        const sends = producers.map((producer, index) =>
          producer.send(record(`${expectedOffset}:${index}`), { expectedOffset }),
        )
        const results = await run(Promise.allSettled(sends))
        const errors = results.flatMap(({ reason }) => reason ?? [])
        expect(errors.map((error) => error instanceof OffsetConflictError && error.currentOffset)).toEqual(
          Array(3).fill(expectedOffset + 1),
        )
        winners.push(`${expectedOffset}:${results.findIndex(({ status }) => status === 'fulfilled')}`)
      }
      await expect(run(shared.send(record('far'), { expectedOffset: 9 }))).rejects.toMatchObject({
        currentOffset: 4,
      })
      expect(await values()).toEqual(winners)
    },
  )

  it('succeeds when the response to its success was lost and another record has followed', async () => {
    const { cluster, run, client, values, produce } = await withTopic(CONDITIONAL)
    const producer = client('a').producer()
    await run(producer.send(record('0'), { expectedOffset: 0 }))
    const leader = cluster.leader('t')
    cluster.simulation.network.cut(leader.name, 'a')
    const sent = producer.send(record('1'), { expectedOffset: 1 })
    await cluster.pass(100)
    expect(await produce([[]])).toBe(2)
    cluster.kill(leader, 'crash')
    expect((await run(sent)).offset).toBe(1)
    expect(await values()).toEqual(['0', '1', 'raw'])
  })

  it('fails the sends that were to follow a failed one, and no others', async () => {
    const { cluster, run, client, values, produce } = await withTopic(CONDITIONAL)
    const producer = client('a').producer({ batchBytesMax: 1 })
    await run(producer.send(record('0'), { expectedOffset: 0 }))
    await produce([[]])
    // The log ends at 2, so the second of these would succeed by itself.
    const chain = [1, 2, 3, 4, 5, 6, 7, 8].map((expectedOffset) =>
      producer.send(record('chained'), { expectedOffset }),
    )
    const results = await run(Promise.allSettled([...chain, producer.send(record('plain'))]))
    expect(results.map(({ reason }) => reason?.currentOffset)).toEqual([...Array(8).fill(2), undefined])
    await cluster.pass(100)
    expect([await values(), producer.bufferedBytes]).toEqual([['0', 'raw', 'plain'], 0])
  })

  it('batches and splits consecutive sends, and writes a sendAll whole or not at all', async () => {
    const { run, client, values } = await withTopic({ ...CONDITIONAL, 'max.message.bytes': '1000' })
    const app = client('a')
    const producer = app.producer()
    const big = 'v'.repeat(100)
    const sends = Array.from({ length: 40 }, (_, expectedOffset) =>
      producer.send(record(big), { expectedOffset }),
    )
    expect((await run(Promise.all(sends))).map(({ offset }) => offset)).toEqual([...Array(40).keys()])
    expect(app.stats().producer.batches).toBeLessThan(10)

    const small = app.producer({ batchBytesMax: 1, bufferBytesMax: 1 })
    const all = (records) => run(small.sendAll(records, { expectedOffset: 40 }))
    await expect(all(Array(20).fill(record(big)))).rejects.toMatchObject({ code: 'MESSAGE_TOO_LARGE' })
    await expect(all([record('a'), record({}), record('c')])).rejects.toMatchObject({
      code: 'CLIENT_BAD_ARGUMENT',
    })
    await expect(all([record('a'), { topic: 'u', value: 'b' }])).rejects.toThrow('more than one partition')
    expect(await all(['a', 'b', 'c'].map(record))).toMatchObject([{ baseOffset: 40, count: 3 }])
    expect((await values()).slice(40)).toEqual(['a', 'b', 'c'])
  })

  it('is never written unchecked by our client, while a copied header means nothing to other topics', async () => {
    const { run, client, values, produce } = await withTopic({})
    const producer = client('a').producer()
    await expect(run(producer.send(record('x'), { expectedOffset: 0 }))).rejects.toThrow(
      'conditional.append.enable=true',
    )
    await expect(run(producer.send(record('x'), { token: 1 }))).rejects.toThrow('Set fencing.lock')
    await expect(run(producer.send(record('x'), { expectedOffset: -1 }))).rejects.toMatchObject({
      code: 'CLIENT_BAD_ARGUMENT',
    })
    expect(
      await produce([
        [
          [OFFSET, '77'],
          [TOKEN, 'junk'],
        ],
      ]),
    ).toBe(0)
    expect(await values()).toEqual(['raw'])
  })

  it('refuses malformed and contradictory headers, and acks below all', async () => {
    const { produce } = await withTopic(CONDITIONAL)
    for (const value of ['', '-1', ' 0', '0x0', '1.0', '9007199254740992', '0'.repeat(17), null])
      expect(await produce([[[OFFSET, value]]]), String(value)).toMatch(/^INVALID_RECORD .* is malformed/)
    expect(await produce([[[OFFSET, '0']], [[OFFSET, '0']]])).toMatch(/^INVALID_RECORD .* contradicts/)
    expect(await produce([[[OFFSET, '0']]], { acks: 1 })).toMatch(/^INVALID_REQUIRED_ACKS/)
    expect(await produce([[], [[OFFSET, '1']], [[OFFSET, '2']]])).toBe(0)
    expect(await produce([[[OFFSET, '0']]])).toBe(
      'INVALID_RECORD Cannot append the batch: offset conflict: expected 0, current 3',
    )
  })

  it('gets no final refusal from a deposed leader', async () => {
    const { cluster, produce } = await withTopic(CONDITIONAL)
    const host = cluster.leader('t')
    cluster.simulation.network.partition([host.name], peersOf(cluster, host))
    await cluster.pass(3 * SESSION_MS)
    expect(await produce([[[OFFSET, '0']]])).toBe(0)
    expect(await produce([[[OFFSET, '1']]], { host })).toMatch(
      /^(NOT_ENOUGH_REPLICAS|NOT_LEADER_OR_FOLLOWER)/,
    )
  })
})

/** Moves the key store to one broker, and kills that before the topic has grown again. */
async function killKeyStore(cluster, admin, host) {
  await cluster.run(
    admin.alterPartitionReassignments([{ topic: KEYS_TOPIC, partition: 0, replicas: [host.id] }]),
  )
  await cluster.run(() => cluster.partition(KEYS_TOPIC).replicas.length === 1)
  cluster.kill(host, 'crash')
}

describe('A fenced topic', () => {
  it('refuses a suspended holder on waking, even before its successor has written', async () => {
    const { cluster, run, client, values } = await withTopic(FENCED)
    const [a, first, second] = [client('a'), gate(), gate()]
    void a.lock('writer', first.enter, { ttlMs: 2000 })
    await run(() => first.lock !== null)
    const { token } = first.lock
    const producer = a.producer()
    await run(producer.send(record('a'), { token }))
    void client('b').lock('writer', second.enter)
    cluster.simulation.node('a').pause()
    await run(() => second.lock !== null)
    cluster.simulation.node('a').resume()

    const error = await run(producer.send(record('zombie'), { token }).catch((thrown) => thrown))

    expect([error instanceof FencedError, error.token]).toEqual([true, token])
    await run(producer.send(record('b'), { token: second.lock.token }))
    expect(await values()).toEqual(['a', 'b'])
  })

  it('refuses a missing, a waiter’s and a made-up token, none of which raises the fence', async () => {
    const { cluster, run, client, produce } = await withTopic(FENCED)
    expect(await produce([[[TOKEN, '1']]])).toMatch(/^INVALID_RECORD .* stale fencing token 1/)
    const held = gate()
    void client('a').lock('writer', held.enter)
    await run(() => held.lock !== null)
    void client('b').lock('writer', () => undefined)
    await cluster.pass(100)
    const own = [TOKEN, String(held.lock.token)]
    for (const token of [held.lock.token + 1, 2 ** 53 - 1])
      expect(await produce([[[TOKEN, String(token)]]])).toMatch(/^INVALID_RECORD .* stale fencing token/)
    expect(await produce([[own], []])).toMatch(/^INVALID_RECORD .* record 1 has no header/)
    expect(await produce([[own], [own]])).toBe(0)
  })

  it.each(['compact', 'delete'])(
    'K5: refuses an old token after cleanup by %s, restarts, and a new replica as leader',
    async (policy) => {
      const configs = {
        ...FENCED,
        'cleanup.policy': policy,
        'segment.ms': '100',
        'retention.ms': '100',
        'delete.retention.ms': '0',
        'min.cleanable.dirty.ratio': '0',
      }
      const { cluster, run, client, produce, values } = await withTopic(configs, {
        'log.retention.check.interval.ms': '200',
        'log.cleaner.backoff.ms': '200',
      })
      const app = client('a')
      const producer = app.producer()
      const write = (value) =>
        app.lock('writer', async ({ token }) => (await producer.send(record(value), { token }), token))
      const old = await run(write('old'))
      await run(write('new'))
      await cluster.pass(500)
      await run(write(null))
      await cluster.pass(500)
      await run(write(null))
      await cluster.pass(5000)
      expect((await values()).filter((value) => value !== null)).toEqual([])

      for (const host of cluster.hosts) {
        await cluster.restart(host, 'power cut')
        await cluster.untilWhole()
        expect(await produce([[[TOKEN, String(old)]]])).toMatch(/stale fencing token/)
      }
      const [heir] = cluster.hosts.filter((host) => host !== cluster.leader('t'))
      cluster.kill(heir, 'crash')
      cluster.wipe(heir)
      await run(cluster.revive(heir))
      await cluster.untilWhole()
      const replicas = [heir, ...cluster.hosts.filter((host) => host !== heir)].map(({ id }) => id)
      await run(app.admin().alterPartitionReassignments([{ topic: 't', partition: 0, replicas }]))
      await run(app.admin().electLeaders([{ topic: 't', partition: 0 }]))
      await run(() => cluster.leader('t') === heir && cluster.isWhole)
      expect(await produce([[[TOKEN, String(old)]]])).toMatch(/stale fencing token/)
      expect(await run(write('again'))).toBeGreaterThan(old)
    },
  )

  it('keeps accepting its holder while the key store is unreachable, and admits no new token', async () => {
    const { cluster, run, client, produce } = await withTopic(FENCED)
    const [app, held] = [client('a'), gate()]
    void app.lock('writer', held.enter)
    await run(() => held.lock !== null)
    const { token } = held.lock
    expect(await produce([[[TOKEN, String(token)]]])).toBe(0)
    await killKeyStore(
      cluster,
      app.admin(),
      cluster.hosts.find((host) => host !== cluster.leader('t')),
    )
    await cluster.pass(2 * SESSION_MS)
    expect(await produce([[[TOKEN, String(token)]]])).toBe(1)
    expect(await produce([[[TOKEN, String(token + 1)]]])).toMatch(
      /^NOT_ENOUGH_REPLICAS .* key store is not available/,
    )
  })

  it.each(['the same', 'a new'])(
    'K5: refuses a holder whose lease has expired, at %s leader that cannot reach the key store',
    async (which) => {
      const { cluster, run, client, produce, values } = await withTopic(FENCED)
      const [a, first, second] = [client('a'), gate(), gate()]
      void a.lock('writer', first.enter, { ttlMs: 2000 })
      await run(() => first.lock !== null)
      const own = [[[TOKEN, String(first.lock.token)]]]
      expect(await produce(own)).toBe(0)
      void client('b').lock('writer', second.enter, { ttlMs: 60_000 })
      cluster.simulation.node('a').pause()
      await run(() => second.lock !== null)
      const leader = cluster.leader('t')
      const victim = which === 'a new' ? leader : cluster.hosts.find((host) => host !== leader)
      await killKeyStore(cluster, client('operator').admin(), victim)
      await cluster.pass(3 * SESSION_MS)

      expect(await produce(own), 'K5').toMatch(/^NOT_ENOUGH_REPLICAS .* key store is not available/)
      await run(cluster.revive(victim))
      await cluster.pass(500)
      expect(await produce(own)).toMatch(/stale fencing token/)
      expect(await values()).toEqual(['raw'])
    },
  )

  it('K5: refuses a holder from the moment that its lease expires, however recently it has written', async () => {
    const { cluster, run, client, produce } = await withTopic(FENCED)
    for (const delayMs of [0, 300, 600]) {
      const [first, second] = [gate(), gate()]
      void client(`a${delayMs}`).lock('writer', first.enter, { ttlMs: 2000 })
      await run(() => first.lock !== null)
      const released = client(`b${delayMs}`).lock('writer', second.enter)
      cluster.simulation.node(`a${delayMs}`).pause()
      const own = [[[TOKEN, String(first.lock.token)]]]
      for (await cluster.pass(delayMs); second.lock === null; await cluster.pass(50)) await produce(own)
      expect(String(await produce(own)), 'K5').toMatch(/stale fencing token/)
      second.leave()
      await run(released)
    }
  })
})
