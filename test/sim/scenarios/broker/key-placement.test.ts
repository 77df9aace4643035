/** Producers that place keys differently, as librdkafka does by default. */
import { describe, expect, it, vi } from 'vitest'
import { KeyPlacement } from '../../../../src/broker/produce/key-placement.ts'
import { findAppendNotes } from '../../../../src/health/append-findings.ts'
import { keyPartitioner } from '../../../../src/index.ts'
import { SimCluster } from '../../support/sim-cluster.ts'

const homeOf = (key) => keyPartitioner('', Buffer.from(key), 3)
const elsewhere = (key) => ({ key, partition: (homeOf(key) + 1) % 3 })

async function start(queue = {}, { brokers = 1 } = {}) {
  const cluster = new SimCluster({
    brokers,
    settings: {
      'offsets.topic.num.partitions': 1,
      'default.replication.factor': brokers,
      'min.insync.replicas': 1,
    },
  })
  await cluster.begun()
  const client = cluster.client('app')
  const admin = client.admin()
  await cluster.run(admin.createQueue('pay', { partitions: 3, ...queue }))
  const producer = client.producer({ compression: 'gzip' })
  return {
    ...{ cluster, admin },
    send: (record, id) => cluster.run(producer.send({ topic: 'pay', value: '', ...record }, { id })),
    set: (value) =>
      cluster.run(admin.alterConfigs([{ type: 'topic', name: 'pay', set: { 'key.placement': value } }])),
    notes: async () => findAppendNotes(await cluster.run(admin.describeLogDirs())),
  }
}

describe('a misplaced key', () => {
  it('with an ID is written, and reported once for all brokers', async () => {
    const { cluster, send, notes, set } = await start({}, { brokers: 3 })
    for (const key of ['a', 'customer-1', 'customer-22']) await send({ key }, key)
    await send({}, 'no key')
    await send(elsewhere('a'))
    expect(await notes()).toEqual([])
    for (const partition of [0, 1, 2]) await send({ key: 'a', partition }, 'again')
    expect(await notes()).toEqual([
      {
        message: expect.stringContaining('Topic pay '),
        advice: expect.stringContaining('partitioner=murmur2_random'),
        partitions: expect.toSatisfy((names) => names.length === 2 && !names.includes(`pay-${homeOf('a')}`)),
      },
    ])
    await set('ignore')
    await cluster.pass(500)
    expect(await notes()).toEqual([])
  })

  it('without an ID is reported for a day if the queue is ordered', async () => {
    const { cluster, send, notes } = await start({
      orderByKey: true,
      deduplicationWindowMs: 0,
      topicConfigs: { 'key.placement': 'warn' },
    })
    await send({ key: 'a' })
    expect(await notes()).toEqual([])
    const note = vi.spyOn(KeyPlacement.prototype, 'note')
    await send(elsewhere('a'))
    const [placement] = note.mock.contexts
    note.mockRestore()
    expect(await notes()).toHaveLength(1)
    const { clock } = cluster.host(1).node.env
    const nowMs = clock.monotonicMs()
    const later = vi.spyOn(clock, 'monotonicMs').mockReturnValue(nowMs + 26 * 3_600_000)
    const described = placement.describe()
    later.mockRestore()
    expect(described).toEqual([])
  })

  it('J1: is refused on request, with its partition and the remedy', async () => {
    const { send, notes } = await start({ topicConfigs: { 'key.placement': 'refuse' } })
    await send({ key: 'a' }, 'once')
    for (const id of ['once', undefined])
      await expect(send(elsewhere('a'), id)).rejects.toMatchObject({
        code: 'INVALID_RECORD',
        message: expect.stringMatching(`belongs in partition ${homeOf('a')}.*murmur2_random`),
      })
    for (const partition of [0, 1, 2]) for (const key of [null, '']) await send({ key, partition })
    expect([(await send({ key: 'a' })).offset, await notes()]).toEqual([3, []])
  })
})
