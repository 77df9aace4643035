/** The client under the classic group protocol. GroupHistory checks G1, G3 and G4 throughout. */
import { describe, expect, it } from 'vitest'
import { logName } from '../../support/cluster-clients.ts'
import { GROUP_SESSION_MS } from '../../support/group-members.ts'
import { GroupWorld } from '../../support/group-world.ts'

const owned = ({ consumer }) => consumer.assignment.map(logName).sort()

async function begin(seed, assignor) {
  const world = await GroupWorld.begin(`${seed} ${assignor}`, { partitions: 6 })
  world.sharedOptions = { protocol: 'classic', sessionTimeoutMs: GROUP_SESSION_MS, assignor }
  return world
}

describe.each(['range', 'cooperative-sticky'])('a classic group with the %s assignor', (assignor) => {
  it('G1: moves a partition only after its owner has finished a slow record', async () => {
    const world = await begin('slow', assignor)
    const slow = world.join('m1', { mode: 'run' })
    await world.settled()
    slow.slowness = 1500
    await world.handled(10)
    world.join('m2')
    await world.settled(30_000)
    slow.slowness = 1
    world.join('m3', { commit: 'manual' })
    await world.settled(30_000)
    expect(world.history.counts.get('lost')).toBeUndefined()
    await world.end()
  })

  it('G4, G5: keeps its assignment and offsets when the coordinator crashes', async () => {
    const world = await begin('coordinator', assignor)
    const members = [world.join('m1', { commit: 'manual' }), world.join('m2')]
    await world.settled()
    await world.handled(30)
    const before = members.map(owned)
    const host = await world.coordinator()
    world.cluster.kill(host, 'crash')
    await world.handled(150)
    void world.cluster.revive(host)
    await world.cluster.untilWhole()
    expect(members.map(owned)).toEqual(before)
    await world.end()
  })

  it.each([1, 2])('G1 to G4: survives members that come, leave, crash and pause (seed %i)', async (seed) => {
    const world = await begin(`churn ${seed + Number(process.env['SEED'] ?? 0)}`, assignor)
    world.start()
    await world.cluster.pass(15_000)
    const host = await world.coordinator()
    world.cluster.kill(host, 'crash')
    await world.cluster.pass(15_000)
    void world.cluster.revive(host)
    // Some seeds need longer for their first revocation.
    await world.cluster.run(() => world.history.counts.get('revoked') > 0, 300_000)
    await world.end()
  })
})

it('cooperative-sticky revokes only the partitions that move', async () => {
  const world = await begin('incremental', 'cooperative-sticky')
  world.join('m1')
  await world.settled()
  world.join('m2')
  await world.settled()
  world.join('m3')
  await world.settled()
  expect(world.history.counts.get('revoked')).toBe(3 + 2)
  await world.end()
})

it('shares a group with a member of the consumer protocol', async () => {
  const world = await begin('mixed', undefined)
  world.join('m1')
  await world.settled()
  world.join('m2', { protocol: 'consumer' })
  await world.settled()
  await world.handled(50)
  await world.end()
})

it('a member learns of a rebalance within a handlerTimeoutMs below the usual heartbeat interval', async () => {
  const world = await begin('short timeout', 'cooperative-sticky')
  for (const name of ['m1', 'm2', 'm3']) {
    world.join(name, { mode: 'run', handlingMs: [0, 1], handlerTimeoutMs: 400 })
    await world.settled()
  }
  expect(world.cluster.said.filter(({ fields }) => fields['event'] === 'group.rejoin_timeout')).toEqual([])
  await world.end()
})
