/**
 * Replaced volumes and running copies as seeded faults, under load and the oracle, crossed with kills, partitions and controller
 * changes (docs/development/faults.md M15, M16). `SEED` is the first seed, and `SEEDS` their number.
 */
import { expect, it } from 'vitest'
import { seedFromEnv } from '../../../support/seed.ts'
import { anyOf } from '../../generator/fault-schedule.ts'
import { ClusterLoad } from '../../support/cluster-load.ts'
import { SimCluster } from '../../support/sim-cluster.ts'
import {
  callsHome,
  controllerOf,
  copyCluster,
  hasVote,
  probesPass,
  quorumOf,
  replaceVolume,
} from '../../support/volumes.ts'

const FIRST = seedFromEnv('volume faults')
const SEEDS = Array.from({ length: Number(process.env.SEEDS ?? 2) }, (_, index) => FIRST + index)
const VOTERS = 'controller.quorum.voters'

async function start(seed) {
  const settings = seed % 3 === 0 ? { 'metadata.log.max.record.bytes.between.snapshots': '1024' } : {}
  const cluster = await SimCluster.start({ seed, brokers: seed % 5 === 0 ? 5 : 3, settings })
  await cluster.createTopic('orders')
  const places = [{ topic: 'orders', partition: 0 }]
  const load = new ClusterLoad(cluster, { places, producers: [{ everyMs: 800 }], consumers: [] })
  await load.progress(2)
  return { cluster, load, random: cluster.simulation.stream('volume faults') }
}

/** One fault that passes, on the controller if it is among the hosts half of the time. */
async function disturb(cluster, random, hosts = cluster.hosts) {
  const { network } = cluster.simulation
  const controller = controllerOf(cluster)
  const host = hosts.includes(controller) && random.chance(0.5) ? controller : anyOf(random, hosts)
  const others = cluster.hosts.filter((other) => other !== host).map(({ name }) => name)
  const fault = anyOf(random, ['crash', 'power cut', 'close', 'partition', 'resign'])
  if (fault === 'resign') controller?.broker.view.quorum.resign()
  else if (fault === 'partition') network.partition([host.name], others)
  else await cluster.run(cluster.end(host, fault))
  await cluster.pass(random.between(0, 3000))
  network.heal()
  if (!host.node.isUp) void cluster.revive(host)
}

it.each(SEEDS)('M15: volumes are replaced in turn, gated only by the probes, seed %i', async (seed) => {
  const { cluster, load, random } = await start(seed)
  const isRenewing = () => cluster.hosts.some((one) => one.broker !== null && quorumOf(one).renewal !== null)
  const first = random.below(cluster.hosts.length)
  for (let turn = 0; turn < 3; turn++) {
    const host = cluster.hosts[(first + turn) % cluster.hosts.length]
    await cluster.run(cluster.end(host, anyOf(random, ['close', 'crash', 'power cut'])))
    cluster.beforeDamage(host)
    cluster.damaged = host
    replaceVolume(cluster, host)
    if (random.chance(0.3)) await disturb(cluster, random)
    if (random.chance(0.8)) {
      // The two steps are milliseconds apart, which a random moment would miss.
      await cluster.run(() => isRenewing() || probesPass(cluster))
      await cluster.pass(random.between(0, 10))
      await disturb(cluster, random)
    }
    await cluster.run(() => probesPass(cluster))
    cluster.damaged = null
    expect(hasVote(host), 'M15').toBe(true)
  }
  await load.progress(2)
  await load.finish()
  expect([cluster.hosts.every(hasVote), cluster.ended], 'M15').toEqual([true, []])
})

/** A staging node is cut off while its voters record still has an original's address. */
const STALE_VOTER_SEED = 700_104

it.each([...SEEDS, STALE_VOTER_SEED])(
  'M16: a running copy takes nothing from the original cluster, seed %i',
  async (seed) => {
    const { cluster, load, random } = await start(seed)
    const copy = copyCluster(cluster, cluster.hosts.length)
    copy.restartMs = 1000
    await cluster.pass(random.between(0, 1000))
    const kind = anyOf(random, ['staging', 'staging', 'own address', 'same address'])
    const original = anyOf(random, cluster.hosts)
    const copies = copy.hosts.filter(
      ({ id }) => id === original.id || (kind === 'staging' && random.chance(0.6)),
    )
    for (const host of copies) {
      if (kind !== 'staging') host.settings = { [VOTERS]: cluster.settings[VOTERS] }
      if (kind === 'same address') host.settings['advertised.listeners'] = `any://${original.name}:9092`
      void copy.revive(host)
    }
    for (let round = 0; round < 5; round++) {
      // A copy that names the voters and has never met its original cannot be told from a move.
      const isSpared = kind !== 'staging' && copy.ended.length === 0
      await disturb(
        cluster,
        random,
        cluster.hosts.filter((host) => !isSpared || host !== original),
      )
      if (kind === 'staging') await disturb(copy, random, copies)
      await cluster.pass(random.between(0, 1500))
      expect(cluster.ended, `M16: ${kind}`).toEqual([])
      if (kind === 'staging') expect(callsHome(cluster), 'M16').toEqual([])
      else expect(copies[0].broker === null, `M16: ${kind}`).toBe(true)
    }
    for (const host of copies) copy.kill(host, 'crash')
    await cluster.untilWhole()
    await load.progress(2)
    await load.finish()
  },
)
