/** No replica drops committed records on the word of one damaged party (docs/development/faults.md R20, R22, R24). */
import { describe, expect, it } from 'vitest'
import { findSuccessorOfLoneCandidate } from '../../../../src/controller/log-comparison.ts'
import { namesIn } from '../../generator/damage-policy.ts'
import { remove, restoreOldLogs } from '../../generator/damage.ts'
import { numbered, readIds, sendEach } from '../../support/records.ts'
import { DIRECTORY, SESSION_MS, SimCluster } from '../../support/sim-cluster.ts'

const SENT = numbered('a', 20)
const ALONE = { 'min.insync.replicas': '1' }

/** The other brokers hold no replica, and keep the quorum. */
async function start(seed, configs = {}, settings = {}, brokers = 7) {
  const cluster = await SimCluster.start({ seed, brokers, settings })
  await cluster.createTopic('orders', { assignments: [[1, 2, 3]], configs })
  return cluster
}

async function stop(cluster, ...ids) {
  await cluster.pass(600) // Followers learn the high watermark.
  for (const id of ids) await cluster.run(cluster.end(cluster.host(id), 'close'))
}

async function revive(cluster, ...ids) {
  await cluster.run(Promise.all(ids.map((id) => cluster.revive(cluster.host(id)))))
  await cluster.pass(2 * SESSION_MS)
}

async function operate(cluster, task) {
  const client = cluster.client('operator')
  try {
    return await cluster.run(task(client.admin()))
  } finally {
    await cluster.run(client.close())
  }
}

const electUnclean = (cluster) =>
  operate(cluster, (admin) =>
    admin.electLeaders([{ topic: 'orders', partition: 0 }], { election: 'unclean' }),
  )
const logged = (cluster, event) => cluster.said.filter(({ fields }) => fields.event === event)
const setAsideOn = (host) => namesIn(host, 'orders-0').filter((name) => name.endsWith('.set-aside'))
const endOf = (cluster, id) => cluster.host(id).broker.view.logs.get('orders', 0).logEndOffset

/** Broker 1 stops last, and its log goes back to the first five records. */
async function stopAndRollBack(cluster) {
  await sendEach(cluster, 'orders', SENT.slice(0, 5))
  const backup = cluster.host(1).node.disk.backUp()
  await sendEach(cluster, 'orders', SENT.slice(5))
  await stop(cluster, 3, 2, 1)
  restoreOldLogs(cluster.host(1), backup)
}

describe('After a clean stop', () => {
  it.each(['disk', 'os'])(
    'R20: with durability=%s, a log leads only when a second witness confirms it',
    async (durability) => {
      const cluster = await start(`clean ${durability}`, { durability })
      await stopAndRollBack(cluster)
      await revive(cluster, 1)
      expect(cluster.partition('orders').leader).toBeNull()
      await revive(cluster, 3)
      // It is no candidate, but it contains the commit point.
      expect(cluster.partition('orders').leader).toBe(3)
      await revive(cluster, 2)
      await cluster.untilWhole()
      expect(await readIds(cluster, 'orders')).toEqual(SENT)
      expect(cluster.partition('orders').lossEpoch).toBeUndefined()
    },
  )

  it('R22: followers keep what a lone candidate has lost, and the longest of them leads', async () => {
    const cluster = await start('lone', ALONE)
    await stopAndRollBack(cluster)
    await revive(cluster, 1)
    expect(cluster.partition('orders').leader).toBe(1)
    await revive(cluster, 3)
    expect(cluster.partition('orders')).toMatchObject({ leader: null, isDisputed: true })
    expect(endOf(cluster, 3)).toBe(SENT.length)
    await revive(cluster, 2)
    await cluster.untilWhole()
    expect(await readIds(cluster, 'orders')).toEqual(SENT)
  })

  it('R22: commits that have diverged wait for an operator, and the losing side is set aside', async () => {
    const cluster = await start('diverged', ALONE)
    await stopAndRollBack(cluster)
    await revive(cluster, 1)
    await sendEach(cluster, 'orders', ['b'])
    await revive(cluster, 2, 3)
    await cluster.restart(cluster.controller, 'close')
    await cluster.pass(10 * SESSION_MS)
    expect(cluster.partition('orders').leader).toBeNull()
    expect([1, 2, 3].map((id) => endOf(cluster, id))).toEqual([6, 20, 20])
    await electUnclean(cluster)
    await cluster.untilWhole()
    expect(await readIds(cluster, 'orders')).toEqual([...SENT.slice(0, 5), 'b'])
    expect([2, 3].map((id) => setAsideOn(cluster.host(id)).length)).toEqual([1, 1])
  })
})

it('R22: a disputed lone candidate leads only if it has what the others know to be committed', () => {
  const electorate = { candidates: [1], mayLead: () => true }
  const epochs = [
    { epoch: 0, startOffset: 0 },
    { epoch: 2, startOffset: 5 },
  ]
  const candidate = { brokerId: 1, lastEpoch: 2, endOffset: 6, epochs }
  const follower = { brokerId: 2, lastEpoch: 0, endOffset: 20, committedEpoch: 0 }
  const verdictAt = (committedEndOffset) =>
    findSuccessorOfLoneCandidate(electorate, [1, 2], [candidate, { ...follower, committedEndOffset }])
  expect(verdictAt(5)).toMatchObject({ leader: 1 })
  expect(verdictAt(6), 'R22').toBeNull()
})

it('R22: a follower drops committed records after an unclean election, also when it returns much later', async () => {
  const cluster = await start('accepted', ALONE, {
    'metadata.log.max.record.bytes.between.snapshots': '1500',
  })
  await sendEach(cluster, 'orders', SENT.slice(0, 5))
  await stop(cluster, 3)
  await sendEach(cluster, 'orders', SENT.slice(5))
  await stop(cluster, 2, 1)
  await revive(cluster, 3)
  await electUnclean(cluster)
  await sendEach(cluster, 'orders', ['b'])
  for (const id of [3, 4, 5, 6, 7, 3]) await cluster.restart(cluster.host(id), 'crash')
  await revive(cluster, 1)
  expect(cluster.partition('orders').isr).toEqual([3, 1])
  expect(logged(cluster, 'replication.truncation_refused')).toEqual([])
})

it('R22: records the loss of a memory topic, and of an os topic after a power cut, but not of a disk topic', async () => {
  const cluster = await SimCluster.start({ seed: 'durabilities' })
  const names = ['memory', 'os', 'disk']
  for (const durability of names) await cluster.createTopic(durability, { configs: { durability } })
  for (const name of names) await sendEach(cluster, name, SENT)
  for (const host of cluster.hosts) cluster.kill(host, 'power cut')
  await revive(cluster, 1, 2, 3)
  await cluster.untilWhole()
  expect(names.filter((name) => cluster.partition(name).lossEpoch !== undefined)).toEqual(['memory', 'os'])
})

it('R22: sets aside the tail of a follower whose high watermark is wrong, once two others agree', async () => {
  const cluster = await start('false claim')
  await sendEach(cluster, 'orders', SENT)
  await cluster.pass(600)
  // Broker 1 appends a record that no follower gets.
  const { network } = cluster.simulation
  network.partition(['b1'], ['b2', 'b3'])
  const client = cluster.client('loner')
  await cluster.run(client.producer({ acks: 1, idempotent: false }).send({ topic: 'orders', value: 'x' }))
  await cluster.run(client.close())
  await cluster.run(cluster.end(cluster.host(1), 'close'))
  network.heal()
  await sendEach(cluster, 'orders', ['b'])
  const path = `${DIRECTORY}/replication-offset-checkpoint`
  const { disk } = cluster.host(1).node
  const text = Buffer.from(disk.contents(path)).toString()
  // Version 0 has no checksum.
  disk.flipBit(path, 0, 0)
  disk.cutOff(path, text.indexOf('crc32c'))
  disk.flipBit(path, text.indexOf('orders 0 20') + 'orders 0 2'.length, 0)
  await revive(cluster, 1)
  await cluster.untilWhole()
  expect(await readIds(cluster, 'orders')).toEqual([...SENT, 'b'])
  expect(logged(cluster, 'replication.claim_overruled')).toHaveLength(1)
  expect(setAsideOn(cluster.host(1))).toHaveLength(1)
})

it('R20: a log that was removed together with its checkpoints does not lead', async () => {
  const cluster = await start('removed')
  await sendEach(cluster, 'orders', SENT)
  await stop(cluster, 3, 2, 1)
  for (const name of namesIn(cluster.host(1)))
    if (/^orders-|-checkpoint$/.test(name)) remove(cluster.host(1), name)
  await revive(cluster, 1, 3)
  await revive(cluster, 2)
  await cluster.untilWhole()
  expect(await readIds(cluster, 'orders')).toEqual(SENT)
})

it.each([
  ['in the ISR', []],
  ['in the ELR', [4]],
])('R24: a reassignment cannot be cancelled while a new replica %s has the second copy', async (_, later) => {
  const cluster = await start(`cancel ${later.length}`, {}, {}, 9)
  const move = (replicas) =>
    operate(cluster, (admin) =>
      admin.alterPartitionReassignments([{ topic: 'orders', partition: 0, replicas }]),
    )
  await stop(cluster, 5, 3)
  await move([1, 4, 5])
  await cluster.run(() => cluster.partition('orders').isr.includes(4))
  await stop(cluster, 2)
  await sendEach(cluster, 'orders', SENT)
  await stop(cluster, ...later)
  await expect(move(null)).rejects.toMatchObject({ code: 'INVALID_REPLICA_ASSIGNMENT' })
})
