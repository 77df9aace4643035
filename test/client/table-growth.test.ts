/** Tables and key conditions on a topic that gains partitions. */
import { expect, it } from 'vitest'
import { json, KeyConflictError } from '../../src/client.ts'
import { keyPartitioner } from '../../src/client/producer/partitioner.ts'
import { SimCluster } from '../sim/support/sim-cluster.ts'

const KEYS = Array.from({ length: 30 }, (_, index) => `account-${index}`)
const each = (value) => Object.fromEntries(KEYS.map((key) => [key, value]))

async function start(partitions = 2) {
  const cluster = await SimCluster.start({})
  await cluster.createTopic('t', {
    partitions,
    replicationFactor: 3,
    configs: { 'key.condition.enable': 'true' },
  })
  let count = 0
  const open = async () => {
    const client = cluster.client(`app${count++}`)
    const [table, producer] = [
      client.table({ topic: 't', value: json() }),
      client.producer({ value: json() }),
    ]
    await table.ready()
    const write = (key, { value = 0, nextOffset }) =>
      producer.send({ topic: 't', key, value: value + 1 }, { keyUnchangedSince: nextOffset })
    const deposit = async (key) => {
      for (;;) {
        const row = table.row(key)
        try {
          return await table.waitFor(await write(key, row))
        } catch (error) {
          if (!(error instanceof KeyConflictError)) throw error
          await table.waitFor({ partition: row.partition, nextOffset: error.retryOffset })
        }
      }
    }
    return { table, producer, write, deposit, depositToAll: () => Promise.all(KEYS.map(deposit)) }
  }
  const run = (goal) => cluster.run(goal)
  return {
    cluster,
    run,
    open,
    grow: async (count) => {
      const admin = cluster.client('admin').admin()
      const check = (isOn) =>
        run(admin.alterConfigs([{ type: 'topic', name: 't', set: { 'key.condition.enable': isOn } }]))
      await expect(run(admin.createPartitions([{ name: 't', count }]))).rejects.toThrow(
        /set key.condition.enable=false/,
      )
      await check(false)
      await run(admin.createPartitions([{ name: 't', count }]))
      await check(true)
      await cluster.pass(200)
    },
    balances: async () => Object.fromEntries((await run(open())).table),
  }
}

it.each([
  ['existing', 1],
  ['new', 0],
])('K8: loses no update of %s keys while writers know different partition counts', async (_, before) => {
  const { run, open, grow, balances } = await start()
  const apps = [await run(open())]
  if (before > 0) await run(apps[0].depositToAll())
  for (const count of [3, 5]) {
    await grow(count)
    apps.push(await run(open()))
  }
  await run(Promise.all(apps.map((app) => app.depositToAll())))
  expect(await balances()).toEqual(each(before + 3))
})

it('K8: refuses a decision that was taken before the key appeared in a new partition', async () => {
  const { run, open, grow, balances } = await start()
  const app = await run(open())
  await run(
    app.producer.sendAll(
      Array.from({ length: 10 }, (_, index) => ({ topic: 't', partition: index % 2, value: 0 })),
    ),
  )
  await run(app.table.ready())
  const rows = KEYS.map((key) => app.table.row(key))
  await grow(3)
  await run((await run(open())).depositToAll())
  await run(app.table.ready())
  const results = await run(Promise.allSettled(KEYS.map((key, index) => app.write(key, rows[index]))))
  expect(results.filter(({ reason }) => !(reason instanceof KeyConflictError))).toEqual([])
  expect(await balances()).toEqual(each(1))
})

it('K8: waits for a new key that was appended before the growth and is not committed yet', async () => {
  const { cluster, run, open, grow, balances } = await start(1)
  const key = KEYS.find((one) => keyPartitioner('t', Buffer.from(one), 2) === 1)
  const early = await run(open())
  await run(early.producer.send({ topic: 't', value: 0 }))
  const leader = cluster.leader('t').broker.view.partitions.lookup('t', 0)
  // The record stays uncommitted for readers, as behind a slow follower.
  Object.defineProperty(leader, 'visibleEndOffset', { value: 1, configurable: true })
  await run(early.write(key, { nextOffset: 1 }))
  await grow(2)
  const late = open().then((app) => app.deposit(key))
  await cluster.pass(1000)
  delete leader.visibleEndOffset
  await run(late)
  expect(await balances()).toEqual({ [key]: 2 })
})

it('orders the records of a key in two partitions by their timestamps', async () => {
  const { run, open, balances } = await start()
  const { producer } = await run(open())
  const records = [0, 1].flatMap((partition) =>
    [2, null].flatMap((value) => [
      { topic: 't', key: `${partition} ${value}`, partition, value: 1, timestamp: 1000 },
      { topic: 't', key: `${partition} ${value}`, partition: 1 - partition, value, timestamp: 2000 },
    ]),
  )
  await run(producer.sendAll(records))
  expect(await balances()).toEqual({ '0 2': 2, '1 2': 2 })
})

it.each([0, 60_000])(
  'K8: keeps a deleted key that is created again with a clock %i ms behind',
  async (lagMs) => {
    const { run, open, grow, balances } = await start()
    const writeAll = async (value, timestamp) => {
      const { table, producer } = await open()
      return Promise.all(
        KEYS.map((key) =>
          producer.send(
            { topic: 't', key, value, timestamp },
            { keyUnchangedSince: table.row(key).nextOffset },
          ),
        ),
      )
    }
    await run(writeAll(1, 100_000))
    const deleted = await run(writeAll(null, 100_000))
    await grow(3)
    // Compaction may leave only the second value beside the tombstone.
    for (const value of [2, 3]) {
      const sent = await run(writeAll(value, 100_000 - lagMs))
      expect(await balances()).toEqual(each(value))
      expect(sent.map(({ timestamp }) => timestamp)).toEqual(
        sent.map(({ partition }, index) =>
          partition === deleted[index].partition ? 100_000 - lagMs : 100_001,
        ),
      )
    }
  },
)

it('K8: creates a key once if its rows before and after the growth have the same offset', async () => {
  const { run, open, grow } = await start(1)
  const key = KEYS.find((one) => keyPartitioner('t', Buffer.from(one), 2) === 1)
  const { table, producer } = await run(open())
  const before = table.row(key)
  await grow(2)
  await run(table.ready())
  const sends = [before, table.row(key)].map(({ partition, nextOffset }) =>
    producer.send({ topic: 't', partition, key, value: 1 }, { keyUnchangedSince: nextOffset }),
  )
  expect(await run(Promise.allSettled(sends))).toMatchObject([
    { reason: { isUncertain: true } },
    { value: { partition: 1 } },
  ])
})
