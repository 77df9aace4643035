/** The only batch of broker 1's newest segment contradicts its leader epoch checkpoint. */
import { describe, expect, it } from 'vitest'
import { formatEpochCheckpoint } from '../../../../src/log/fs/checkpoint-file.ts'
import { readIds, sendEach } from '../../support/records.ts'
import { DIRECTORY, SESSION_MS, SimCluster } from '../../support/sim-cluster.ts'
import { fileOf, setEntry } from '../../support/stopped-cluster.ts'

const LOG = `${DIRECTORY}/orders-0`
const SEGMENT = `${LOG}/${'0'.repeat(20)}.log`

async function start(replicas, minIsr, settings = {}) {
  const cluster = await SimCluster.start({ seed: 'suspect epoch', settings })
  const configs = { 'min.insync.replicas': String(minIsr) }
  await cluster.createTopic('orders', { assignments: [replicas], configs })
  return cluster
}

async function stop(cluster, ...ids) {
  for (const id of ids) await cluster.run(cluster.end(cluster.host(id), 'close'))
}

async function revive(cluster, ...ids) {
  for (const id of ids) void cluster.revive(cluster.host(id))
  await cluster.pass(3 * SESSION_MS)
}

const flipEpoch = (cluster, bit) => cluster.host(1).node.disk.flipBit(SEGMENT, 15 - (bit >> 3), bit % 8)

function useOldCheckpoint(cluster) {
  const old = fileOf(formatEpochCheckpoint([{ epoch: 0, startOffset: 0 }]))
  setEntry(cluster.host(1).node.disk.find(LOG), 'leader-epoch-checkpoint', old)
}

function segmentBytes(cluster, id = 1) {
  const { live } = cluster.host(id).node.disk.find(SEGMENT)
  return [...live.read(0, live.size)]
}

async function electUncleanly(cluster) {
  const admin = cluster.client('operator').admin()
  await cluster.run(admin.electLeaders([{ topic: 'orders', partition: 0 }], { election: 'unclean' }))
}

async function expectServed(cluster, ids) {
  await sendEach(cluster, 'orders', ['new'])
  expect(await readIds(cluster, 'orders')).toEqual([...ids, 'new'])
}

it.each([0, 6, 30])('ST-3: recovers after a start without a controller, bit %d', async (bit) => {
  const cluster = await start([1, 2, 3], 2)
  await sendEach(cluster, 'orders', ['a'])
  await stop(cluster, 3, 2, 1)
  flipEpoch(cluster, bit)
  await revive(cluster, 1)
  cluster.kill(cluster.host(1), 'crash')
  await revive(cluster, 1, 2, 3)
  await cluster.untilWhole()
  await expectServed(cluster, ['a'])
})

it.each([
  { replicas: [1], bit: 6 },
  { replicas: [1], bit: 30 },
  { replicas: [1, 2, 3], bit: 6 },
  { replicas: [1, 2, 3], bit: 30 },
])('ST-3: the only candidate of $replicas repairs bit $bit', async ({ replicas, bit }) => {
  const cluster = await start(replicas, 1)
  await sendEach(cluster, 'orders', ['a'])
  await stop(cluster, 3, 2, 1)
  const intact = segmentBytes(cluster)
  flipEpoch(cluster, bit)
  await revive(cluster, 1, 2, 3)
  expect(segmentBytes(cluster)).toEqual(intact)
  await sendEach(cluster, 'orders', ['b'])
  for (const host of cluster.hosts) cluster.kill(host, 'power cut')
  await revive(cluster, 1, 2, 3)
  await cluster.untilWhole()
  await expectServed(cluster, ['a', 'b'])
})

it('ST-3: replaces an uncommitted batch whose corrupt epoch matches the committed one', async () => {
  const cluster = await start([1, 2, 3], 1)
  const producer = cluster.client('user').producer({ acks: 1, idempotent: false })
  for (const id of [2, 3]) cluster.kill(cluster.host(id), 'power cut')
  await cluster.run(producer.send({ topic: 'orders', value: 'uncommitted|' }))
  await stop(cluster, 1)
  await revive(cluster, 2, 3)
  await sendEach(cluster, 'orders', ['a'])
  const { leaderEpoch } = cluster.partition('orders')
  for (const bit of [0, 1, 2]) if (leaderEpoch & (1 << bit)) flipEpoch(cluster, bit)
  await revive(cluster, 1)
  await cluster.untilWhole()
  expect(segmentBytes(cluster)).toEqual(segmentBytes(cluster, 2))
  expect(await readIds(cluster, 'orders')).toEqual(['a'])
})

it('ST-3: a candidate sets the batch aside when its leader replaces it', async () => {
  const cluster = await start([1, 2], 2)
  await stop(cluster, 1)
  await revive(cluster, 1)
  await sendEach(cluster, 'orders', ['a'])
  await stop(cluster, 1)
  flipEpoch(cluster, 0)
  await revive(cluster, 1)
  await cluster.untilWhole()
  expect([...cluster.host(1).node.disk.find(LOG).live.keys()].join()).toContain('.truncated.set-aside')
  expect(segmentBytes(cluster)).toEqual(segmentBytes(cluster, 2))
})

it('ST-3: an unclean election loses nothing after the only candidate has accepted a wrong epoch', async () => {
  const cluster = await start([1, 2, 3], 1)
  await sendEach(cluster, 'orders', ['a'])
  await stop(cluster, 3, 2, 1)
  flipEpoch(cluster, 0)
  await revive(cluster, 1, 2, 3)
  await electUncleanly(cluster)
  await expectServed(cluster, ['a'])
})

it('ST-3: retries a repair that failed', async () => {
  const cluster = await start([1], 1)
  await sendEach(cluster, 'orders', ['a'])
  await stop(cluster, 3, 2, 1)
  flipEpoch(cluster, 30)
  await revive(cluster, 1)
  const heal = cluster
    .host(1)
    .node.disk.fail({ kind: 'read', isSticky: true, path: (path) => path === SEGMENT })
  await revive(cluster, 2, 3)
  expect(cluster.partition('orders').leader).toBeNull()
  heal()
  await expectServed(cluster, ['a'])
})

it('ST-3: the only candidate keeps a valid batch that an old checkpoint contradicts', async () => {
  const cluster = await start([1], 1)
  await stop(cluster, 1)
  await revive(cluster, 1)
  await sendEach(cluster, 'orders', ['a'])
  await stop(cluster, 1)
  const intact = segmentBytes(cluster)
  expect(intact[15]).toBeGreaterThan(0)
  useOldCheckpoint(cluster)
  await revive(cluster, 1)
  expect(segmentBytes(cluster)).toEqual(intact)
  expect(cluster.said.map(({ fields }) => fields.event)).toContain('partition.epoch_unconfirmed')
  await expectServed(cluster, ['a'])
})

it('ST-3: repairs the epoch on a full disk', async () => {
  const cluster = await start([1], 1, { 'log.disk.reserve.bytes': '4194304' })
  await sendEach(cluster, 'orders', [`a|${'x'.repeat(500_000)}`])
  await stop(cluster, 1)
  flipEpoch(cluster, 30)
  cluster.host(1).node.disk.freeBytes = 0
  await revive(cluster, 1)
  expect(await readIds(cluster, 'orders')).toEqual(['a'])
})

it.each([0, 1, 30])('ST-3: a replica that is behind follows the only candidate, bit %d', async (bit) => {
  const cluster = await start([1, 2, 3], 1)
  await sendEach(cluster, 'orders', ['a'])
  await stop(cluster, 1)
  await sendEach(cluster, 'orders', ['b'])
  await stop(cluster, 3, 2)
  flipEpoch(cluster, bit)
  await revive(cluster, 1, 2)
  await expectServed(cluster, ['a', 'b'])
  expect(cluster.partition('orders').isr).toContain(1)
})

describe.each(['close', 'power cut'])('ST-3: with broker 2 lost after a %s and broker 3 behind', (how) => {
  async function loseOther(damage) {
    // The default session, in which a dead broker is still the leader when corrupt logs are replaced.
    const cluster = await start([1, 2, 3], 2, { 'broker.session.timeout.ms': '9000' })
    await stop(cluster, 1)
    await revive(cluster, 1)
    await stop(cluster, 3)
    await sendEach(cluster, 'orders', ['a'])
    await cluster.run(cluster.host(1).broker.view.logs.maintenance.checkpoint())
    if (how === 'close') await stop(cluster, 2)
    else cluster.kill(cluster.host(2), how)
    await stop(cluster, 1)
    if (damage === 'old checkpoint') useOldCheckpoint(cluster)
    else flipEpoch(cluster, damage)
    await revive(cluster, 1, 3)
    await cluster.pass(15_000)
    return cluster
  }

  it.each([0, 1, 30, 'old checkpoint'])('an unclean election keeps the record: %s', async (damage) => {
    const cluster = await loseOther(damage)
    await electUncleanly(cluster)
    await expectServed(cluster, ['a'])
  })

  it.each([0, 1, 30, 'old checkpoint'])(
    'needs no operator when broker 2 returns empty: %s',
    async (damage) => {
      const cluster = await loseOther(damage)
      cluster.wipe(cluster.host(2))
      await revive(cluster, 2)
      await expectServed(cluster, ['a'])
    },
  )
})
