/** An outage of all brokers together with one damaged disk (docs/development/faults.md R20, R21). */
import { describe, expect, it } from 'vitest'
import { namesIn } from '../../generator/damage-policy.ts'
import { numbered, readIds, sendEach } from '../../support/records.ts'
import { DIRECTORY, SESSION_MS, SimCluster, type Host } from '../../support/sim-cluster.ts'

const SEGMENT = `${DIRECTORY}/orders-0/${'0'.repeat(20)}.log`
const SENT = numbered('a', 20)
const NO_CHECKPOINTS = { 'log.flush.offset.checkpoint.interval.ms': '600000' }

async function start(seed: string, replicas = [1, 2, 3], options = {}) {
  const cluster = await SimCluster.start({ seed, settings: NO_CHECKPOINTS, ...options })
  await cluster.createTopic('orders', { assignments: [replicas] })
  await sendEach(cluster, 'orders', SENT)
  return cluster
}

const positionOf = ({ node }: Host, id: string) => Buffer.from(node.disk.contents(SEGMENT)).indexOf(`${id}|`)
const flip = (host: Host) => host.node.disk.flipBit(SEGMENT, positionOf(host, 'a5'), 0)
/** Nothing on the disk shows this loss. */
const shorten = (host: Host) => host.node.disk.cutOff(SEGMENT, positionOf(host, 'a5'))
const killAll = (cluster: SimCluster) => cluster.hosts.forEach((host) => cluster.kill(host, 'crash'))
const revive = (cluster: SimCluster, ...ids: number[]) =>
  cluster.run(Promise.all(ids.map((id) => cluster.revive(cluster.host(id)))))
const setAsideOn = (host: Host) => namesIn(host, 'orders-0').filter((name) => name.endsWith('.set-aside'))

async function electUnclean(cluster: SimCluster) {
  const client = cluster.client('operator')
  await cluster.run(client.admin().electLeaders([{ topic: 'orders', partition: 0 }], { election: 'unclean' }))
  await cluster.run(client.close())
}

describe.each([
  ['a flipped bit', flip],
  ['a shortened segment', shorten],
])('After an outage with %s', (name, damage) => {
  it.each([
    [1, 1],
    [1, 3],
    [3, 1],
    [3, 3],
  ])('R20: loses nothing when broker %i is damaged and %i returns last', async (damagedId, lastId) => {
    const cluster = await start(`${name} ${damagedId} ${lastId}`)
    killAll(cluster)
    damage(cluster.host(damagedId))
    await revive(cluster, ...[1, 2, 3].filter((id) => id !== lastId))
    await cluster.pass(2 * SESSION_MS)
    await revive(cluster, lastId)
    await cluster.untilWhole()
    expect(await readIds(cluster, 'orders')).toEqual(SENT)
    await cluster.run(
      () =>
        !cluster
          .host(damagedId)
          .broker.view.logs.logs()
          .some((log) => log.isIncomplete),
    )
  })
})

it.each([1, 2, 3])('S9: serves after an outage from which broker %i does not return', async (missingId) => {
  const cluster = await start(`missing ${missingId}`)
  killAll(cluster)
  await revive(cluster, ...[1, 2, 3].filter((id) => id !== missingId))
  await sendEach(cluster, 'orders', ['b'])
  expect(await readIds(cluster, 'orders')).toEqual([...SENT, 'b'])
})

it('R20: does not count a replica that missed commits, however long the other candidate is missing', async () => {
  const cluster = await start('stale')
  cluster.kill(cluster.host(1), 'crash')
  await sendEach(cluster, 'orders', numbered('b', 5))
  killAll(cluster)
  shorten(cluster.host(2))
  await revive(cluster, 1, 2)
  await cluster.pass(20 * SESSION_MS)
  expect(cluster.partition('orders').leader).toBeNull()
  await revive(cluster, 3)
  await cluster.untilWhole()
  expect(await readIds(cluster, 'orders')).toEqual([...SENT, ...numbered('b', 5)])
})

it('R20: does not commit without a removed replica until the controller has dropped it as a candidate', async () => {
  // Two seconds between heartbeats: the controller cannot tell that the remaining replicas are alive.
  const settings = { 'broker.heartbeat.interval.ms': '1400' }
  const cluster = await start('unconfirmed', [1, 2, 3], { brokers: 5, settings })
  const isFrozen = () => cluster.partition('orders').lastKnownEligibleLeaders.length > 0
  const leader = cluster.host(1).broker.view.partitions.lookupReplica('orders', 0)
  let checkCount = 0
  cluster.simulation.checks.push(() => {
    const state = cluster.host(1).broker.image.topicsByName.get('orders').partitions[0]
    if (state.lastKnownEligibleLeaders.length === 0) return
    checkCount++
    expect(leader.leaderState.committableOffset(2)).toBe(-1)
  })
  cluster.host(2).node.pause()
  await cluster.pass(SESSION_MS / 2 + 50)
  cluster.kill(cluster.host(3), 'crash')
  await cluster.run(isFrozen, SESSION_MS)
  cluster.host(2).node.resume()
  await sendEach(cluster, 'orders', ['b'])
  expect(checkCount).toBeGreaterThan(0)
  expect(isFrozen()).toBe(false)
})

it('R20: never counts an empty disk', async () => {
  const cluster = await start('empty', [1, 2, 3], { brokers: 5 })
  killAll(cluster)
  cluster.wipe(cluster.host(1))
  await revive(cluster, 1, 2, 4, 5)
  await cluster.pass(10 * SESSION_MS)
  expect(cluster.partition('orders').leader).toBeNull()
  await revive(cluster, 3)
  await cluster.untilWhole()
  expect(await readIds(cluster, 'orders')).toEqual(SENT)
})

it('sets aside what an unclean election removes, although the local high watermark is behind', async () => {
  const cluster = await start('set aside', [1, 2], { brokers: 5 })
  killAll(cluster)
  shorten(cluster.host(1))
  await revive(cluster, 1, 3, 4, 5)
  await cluster.pass(3 * SESSION_MS)
  await electUnclean(cluster)
  await revive(cluster, 2)
  await cluster.untilWhole()
  expect(await readIds(cluster, 'orders')).toEqual(SENT.slice(0, 5))
  const [file] = setAsideOn(cluster.host(2))
  expect(
    Buffer.from(cluster.host(2).node.disk.contents(`${DIRECTORY}/orders-0/${file}`)).includes('a19|'),
  ).toBe(true)
})

it('R20: waits for an operator, and loses nothing, if one candidate is unreadable while the other loses its disk', async () => {
  const cluster = await start('two bad disks', [1, 2, 3], { brokers: 5 })
  cluster.kill(cluster.host(1), 'crash')
  await sendEach(cluster, 'orders', ['b'])
  killAll(cluster)
  cluster.wipe(cluster.host(3))
  cluster
    .host(2)
    .node.disk.fail({ kind: 'open', path: (path) => path.endsWith('orders-0/partition.metadata') })
  await revive(cluster, 1, 2, 4, 5)
  await revive(cluster, 3)
  await cluster.pass(15_000)
  expect(cluster.image.topicsByName.get('orders').partitions[0].leader).toBe(null)
  await electUnclean(cluster)
  await cluster.untilWhole()
  expect(await readIds(cluster, 'orders')).toEqual([...SENT, 'b'])
})

it.each(['crash', 'close'])(
  'R21: a corrupt sole replica waits, across restarts, until the loss is accepted (%s)',
  async (how) => {
    const cluster = await start(`alone ${how}`, [1], {
      brokers: 1,
      settings: { ...NO_CHECKPOINTS, 'min.insync.replicas': '1' },
    })
    const [host] = cluster.hosts
    await cluster.run(cluster.end(host, how))
    // After a clean shutdown, startup checks only where the log ends.
    if (how === 'close') shorten(host)
    else flip(host)
    await revive(cluster, 1)
    await cluster.restart(host, 'close')
    await cluster.pass(10_000)
    expect(cluster.partition('orders').leader).toBeNull()
    expect(host.broker.unreadiness()).toEqual([expect.stringContaining('orders-0 is offline')])
    await electUnclean(cluster)
    await sendEach(cluster, 'orders', ['b'])
    await cluster.restart(host, 'crash')
    await cluster.untilWhole()
    expect(await readIds(cluster, 'orders')).toEqual([...SENT.slice(0, 5), 'b'])
  },
)

it('replaces a last leader whose flushed segment is corrupt, with min.insync.replicas=1', async () => {
  const settings = { 'min.insync.replicas': '1', 'log.flush.offset.checkpoint.interval.ms': '200' }
  const cluster = await start('corrupt last leader', [1, 2, 3], { settings })
  await cluster.pass(1000)
  killAll(cluster)
  shorten(cluster.host(1))
  await revive(cluster, 2, 3)
  await revive(cluster, 1)
  await cluster.untilWhole()
  expect(await readIds(cluster, 'orders')).toEqual(SENT)
})
