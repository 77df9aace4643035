/** A mirror whose source or target loses records, or removes them before they are copied (docs/development/faults.md MR4, MR7). */
import { expect, it } from 'vitest'
import {
  begin,
  codesOf,
  COMPACTED,
  configure,
  recreate,
  ROUND_MS,
  start,
} from '../../support/mirror-steps.ts'

const TWO_REPLICAS = { name: 't', replicationFactor: 2 }

/** The transaction log is created while all brokers run. */
async function startWithTransactions(configs = {}) {
  const world = await start({ brokers: 3, topics: [{ name: 'other' }, { ...TWO_REPLICAS, configs }] })
  await world.run((await begin(world, world.east, 'x', [['other', 'o']])).commit())
  await world.send(world.east, 't', ['a'], { key: 'a' })
  return world
}

async function abort(world, producer, count = 1) {
  const transaction = await world.run(producer.beginTransaction())
  await world.run(transaction.sendAll(Array(count).fill({ topic: 't', partition: 0, key: 'n', value: 'no' })))
  await world.run(transaction.abort())
}

const transactional = (world) => world.side(world.east).client.producer({ transactionalId: 'x' })

it.each([false, true])(
  'MR4: notices that a compacted source has lost only the end of an aborted transaction (consistent: %s)',
  async (isConsistent) => {
    const world = await startWithTransactions({ 'cleanup.policy': 'compact' })
    const { east, west } = world
    const first = world.follow(east, west, { isConsistent })
    await world.pass(4000)
    const transaction = await world.run(transactional(world).beginTransaction())
    await world.run(transaction.send({ topic: 't', partition: 0, key: 'n', value: 'no' }))
    await world.loseTail(east, 't', async () => {
      await world.run(transaction.abort())
      await world.pass(3000)
      await first.stop()
    })
    for (const key of ['b', 'c', 'd']) await world.send(east, 't', [key], { key })
    const second = world.follow(east, west, { isConsistent })
    await world.pass(5000)
    expect(second.errors()).toContain('diverged t-0')
  },
)

it('MR4: notices a lost record that many aborted transactions follow', async () => {
  const world = await startWithTransactions()
  const first = world.follow()
  await world.pass(4000)
  await world.loseTail(world.east, 't', async () => {
    await world.send(world.east, 't', ['lost'])
    const producer = transactional(world)
    for (let count = 0; count < 70; count++) {
      await abort(world, producer)
      await world.pass(60)
    }
    await first.stop()
  })
  await world.send(world.east, 't', ['other'])
  await abort(world, transactional(world), 200)
  const second = world.follow()
  await world.pass(5000)
  expect(second.errors()).toEqual(['diverged t-0'])
})

it('MR4: notices other records in the same leader epoch of a compacted topic', async () => {
  const world = await start({ topics: [{ name: 't', configs: { 'cleanup.policy': 'compact' } }] })
  const { east } = world
  await world.send(east, 't', ['a', 'b'], { key: 'k' })
  const first = world.follow()
  await world.pass(3000)
  await first.stop()
  const { log } = east.leader('t').broker.view.partitions.lookup('t', 0)
  await world.run(log.truncateTo(1))
  log.startEpoch(0, 1)
  await world.send(east, 't', ['c', 'd'], { key: 'j' })
  expect(await world.refusal('switch')).toEqual(['diverged'])
})

it('MR4: reports that it may have missed a tombstone, until a resync has copied the partition again', async () => {
  const world = await start({
    topics: [{ name: 't', configs: { ...COMPACTED, 'delete.retention.ms': '5000' } }],
  })
  const { east, west } = world
  const keysOf = async (cluster) => new Set((await world.read(cluster, 't'))[0].map(({ key }) => key))
  await world.send(east, 't', ['secret'], { key: 'gone' })
  const first = world.follow()
  await world.pass(3000)
  await first.stop()
  await world.send(east, 't', [null], { key: 'gone' })
  for (let round = 0; round < 4; round++) {
    await world.send(east, 't', Array(8).fill('x'.repeat(200)), { key: 'k' })
    await world.pass(6000)
  }
  const second = world.follow()
  await world.pass(5000)
  expect([await keysOf(east), await keysOf(west)]).toEqual([new Set(['k']), new Set(['gone', 'k'])])
  expect(second.errors()).toEqual(['tombstones-missed t-0'])
  expect(await world.refusal('switch')).toEqual(['tombstones-missed'])

  expect((await world.command('resync')).tails).toMatchObject([{ mayBeEmptied: true }])
  await world.pass(ROUND_MS)
  expect(second.errors()).toEqual([])
  expect(await keysOf(west)).toEqual(new Set(['k']))
})

it('copies again what the target has lost in an unclean election, although the source is idle', async () => {
  const world = await start({ brokers: 3, topics: [TWO_REPLICAS] })
  const { east, west } = world
  await world.send(east, 't', ['a'])
  world.follow(east, west, { replicationFactor: 2 })
  await world.pass(4000)
  await world.loseTail(west, 't', async () => {
    await world.send(east, 't', ['b', 'c'])
    await world.pass(3000)
    expect(await world.values(west, 't')).toHaveLength(3)
  })
  await world.pass(2 * ROUND_MS)
  expect(await world.values(west, 't')).toEqual(['0:a', '1:b', '2:c'])
})

it('keeps the records of a copy whose retention is lowered by mistake', async () => {
  const world = await start()
  await world.send(world.east, 't', ['a', 'b'])
  const mirror = world.follow()
  await world.pass(3000)
  await mirror.stop()
  await configure(world, world.west, { 'retention.ms': '1' })
  await world.pass(5000)
  expect(await world.values(world.west, 't')).toEqual(['0:a', '1:b'])
})

it('MR7: sets the whole tail aside when it has grown since a resync that was declined', async () => {
  const world = await start({ brokers: 3, topics: [TWO_REPLICAS] })
  const { east, west } = world
  await world.send(east, 't', ['a', 'b'])
  world.follow()
  await world.pass(4000)
  await world.loseTail(east, 't', async () => {
    await world.send(east, 't', ['c', 'd'])
    await world.pass(4000)
  })
  const beforeTruncation = () => Promise.reject(new Error('declined'))
  await expect(world.command('resync', east, west, { beforeTruncation })).rejects.toThrow('declined')
  await recreate(world, east, 't')
  await world.pass(2000)
  const { tails } = await world.command('resync')
  expect(await world.values(west, tails[0].keptIn)).toEqual(['0:a', '1:b', '2:c', '3:d'])
})

it.each([
  [3, 'down'],
  [2, 'down and being removed'],
])('MR7: gives the tail topic %i replicas while one of three brokers is %s', async (count, state) => {
  const world = await start({ brokers: 3 })
  const { east, west } = world
  await world.send(east, 't', ['a'])
  const mirror = world.follow(east, west, { replicationFactor: 3 })
  await world.pass(4000)
  await mirror.stop()
  await recreate(world, east, 't')
  const admin = world.admin(west)
  if (state !== 'down')
    await world.run(admin.alterConfigs([{ type: 'broker', name: '3', set: { 'balancer.exclude': 'true' } }]))
  west.kill(west.host(3), 'crash')
  await world.pass(ROUND_MS)
  const [{ keptIn }] = (await world.command('resync')).tails
  const [{ partitions }] = await world.run(admin.describeTopics([keptIn]))
  expect(partitions[0].replicas).toHaveLength(count)
  expect(await world.values(west, keptIn)).toEqual(['0:a'])
})

it('MR7: reports the hidden records that a resync of a consistent copy cannot put in the tail topic', async () => {
  const world = await start()
  const { east, west } = world
  await world.send(east, 't', ['a'])
  await begin(world, east, 'y', [['t', 'open']])
  await world.send(east, 't', ['behind'])
  world.follow(east, west, { isConsistent: true })
  await world.pass(6000)
  await recreate(world, east, 't')
  await world.pass(7000)
  expect(codesOf(await world.command('resync'))).toEqual(['hidden-tail'])
})

it('does not verify a copy that is incomplete', async () => {
  const world = await start()
  const mirror = world.follow()
  await world.pass(3000)
  await mirror.stop()
  await world.send(world.east, 't', ['a'])
  await world.pass(60_000)
  expect(codesOf(await world.command('verify'))).toEqual(['not-copying'])
})

it('copies a log that starts inside a batch, although its first fetch returns nothing', async () => {
  const names = ['t', 'u', 'v']
  const world = await start({ topics: names.map((name) => ({ name })) })
  const { east, west } = world
  const producer = world.side(east).client.producer()
  for (const topic of names) {
    await world.run(
      Promise.all([...'abc'].map((letter) => producer.send({ topic, value: letter.repeat(500) }))),
    )
    await world.run(world.admin(east).deleteRecords([{ topic, partition: 0, before: 2 }]))
  }
  // A fetch has room for one batch.
  const mirror = world.follow(east, west, { bytesPerSecond: 2000 })
  await world.pass(ROUND_MS)
  expect(mirror.errors()).toEqual([])
  for (const topic of names) expect(await world.read(west, topic)).toEqual(await world.read(east, topic))
})

it('MR3: leaves no transaction open whose marker expired before it was copied', async () => {
  const world = await start()
  const { east, west } = world
  const transaction = await begin(world, east, 'x', [['t', 'a']])
  const first = world.follow(east, west, { isConsistent: true })
  await world.pass(5000)
  await first.stop()
  await world.run(transaction.commit())
  await world.pass(500)
  await world.send(east, 't', ['b'])
  await world.run(world.admin(east).deleteRecords([{ topic: 't', partition: 0, before: 2 }]))
  world.follow(east, west, { isConsistent: true })
  await world.pass(6000)
  await world.command('resync')
  await world.command('switch')
  await world.send(west, 't', ['c'])
  expect(await world.values(west, 't')).toEqual(['2:b', '3:c'])
})

it('names a transaction that holds the copy back', async () => {
  const world = await start()
  const transaction = await begin(world, world.east, 'x', [['t', 'a']])
  const mirror = world.follow()
  await world.pass(ROUND_MS)
  expect(codesOf(mirror.status)).toEqual([])
  await world.pass(30_000)
  expect(codesOf(mirror.status)).toEqual(['held-back'])
  await world.run(transaction.commit())
  await world.pass(3000)
  expect(codesOf(mirror.status)).toEqual([])
})
