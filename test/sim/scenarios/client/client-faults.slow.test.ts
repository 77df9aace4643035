/** Faults that mislead a running client about its cluster: each alone, and in random order. SEED and SEEDS select the runs. */
import { it } from 'vitest'
import { seedFromEnv } from '../../../support/seed.ts'
import { ClientWorld } from '../../support/client-world.ts'

const FIRST_SEED = seedFromEnv('client faults')
const SEEDS = Number(process.env.SEEDS ?? 4)
const STEPS = 3

it.each([1, 2, 3])('CL2: every reader leaves broker %i when it is cut off from the others', async (id) => {
  const world = await ClientWorld.start('cut', { hasSeeds: false })
  await world.cutBetweenBrokers(world.cluster.host(id))
  await world.check()
})

it.each([1, 3])(
  'CL2: every reader leaves the connections that a power cut of %i brokers left open',
  async (brokers) => {
    const world = await ClientWorld.start('power', { brokers })
    await world.cutPower(world.cluster.hosts)
    await world.check(world.cluster.hosts, 15_000)
  },
)

it.each([
  ['a cluster is recreated', (world) => world.recreateCluster(false)],
  ['a cluster is recreated with its ID', (world) => world.recreateCluster(true)],
  ['a topic is recreated with fewer partitions', (world) => world.recreateTopic(1)],
  ['a broker moves', (world) => world.moveBroker(false)],
  ['another cluster takes the address of a broker', (world) => world.moveBroker(true)],
])('CL1: keeps every acknowledged record when %s', async (_, fault) => {
  const world = await ClientWorld.start('alone', { brokers: 1 })
  await fault(world)
  await world.check()
})

it.each(Array.from({ length: SEEDS }, (_, index) => FIRST_SEED + index))(
  'CL1, CL2: a running client survives random faults (seed %i)',
  async (seed) => {
    const brokers = seed % 4 === 0 ? 1 : 3
    const hasSeeds = seed % 4 !== 1
    const world = await ClientWorld.start(seed, { brokers, hasSeeds })
    const faults = [
      () => world.recreateCluster(),
      () => world.recreateTopic(),
      () => world.cutPower([world.pick(world.cluster.hosts)]),
      ...(hasSeeds ? [() => world.moveBroker(false), () => world.moveBroker(true)] : []),
      ...(brokers > 1 ? [() => world.cutBetweenBrokers(), () => world.cutBetweenBrokers()] : []),
    ]
    for (let step = 1; step <= STEPS; step++) {
      await world.pick(faults)()
      // Without a check, the next fault meets clients that are still recovering.
      if (step === STEPS || world.random.below(2) === 0) await world.check()
    }
  },
)
