/** One simulated run of the coordination load under crashes, pauses, partitions and clock steps. */
import { KEYS_TOPIC } from '../../../src/metadata/topic-name.ts'
import { CoordinationLoad, LOAD_TOPICS } from '../../support/coordination-load.ts'
import { GatewayCluster } from './gateway.ts'
import { SESSION_MS, SimCluster } from './sim-cluster.ts'

const FAULTS = [
  'isolate',
  'depose',
  'crash',
  'pause',
  'power cut',
  'pause holder',
  'cut holder',
  'blackout',
  'close',
]

/** Every third seed goes through one WebSocket address. @returns The finished load. */
export async function runCoordination(seed, faultCount = FAULTS.length) {
  const cluster = await (seed % 3 === 0 ? GatewayCluster : SimCluster).start({ seed: `coordination ${seed}` })
  const { simulation, hosts } = cluster
  const { random } = simulation.env('nemesis')
  for (const topic of LOAD_TOPICS) await cluster.createTopic(topic.name, topic)
  const load = new CoordinationLoad({
    connect: (name) => ({ client: cluster.client(name), ...simulation.env(name) }),
    ...{ paceMs: 120, ttlMs: 2000, holdMsMax: 1500 },
  })
  const lockers = ['l1', 'l2', 'l3']
  const machines = [...hosts.map(({ node }) => node), ...lockers.map((name) => simulation.node(name))]
  for (const { time } of machines) time.setDrift(random.below(1001) - 500)
  await cluster.pass(1500)

  for (let index = 0; index < faultCount; index++) {
    const fault = FAULTS[(index + seed) % FAULTS.length]
    const topic = [KEYS_TOPIC, KEYS_TOPIC, 'appends', 'fenced'][fault === 'depose' ? 0 : random.below(4)]
    const host = cluster.leader(topic) ?? hosts[0]
    const names = hosts.map(({ name }) => name)
    const holder = load.holder ?? lockers[0]
    machines[random.below(machines.length)].time.jumpWall(random.below(1_200_000) - 600_000)
    const others = names.filter((name) => name !== host.name)
    if (fault === 'isolate') simulation.network.partition([host.name], others)
    else if (fault === 'depose') await deposeQuietly(cluster, host.name, others)
    else if (fault === 'pause') host.node.pause()
    else if (fault === 'cut holder') simulation.network.partition([holder], [...names, 'gateway'])
    else if (fault === 'pause holder') {
      load.suspended(holder)
      simulation.node(holder).pause()
    } else if (fault === 'blackout') for (const each of hosts) cluster.kill(each, 'power cut')
    else await cluster.run(cluster.end(host, fault))
    await cluster.pass(SESSION_MS / 2 + random.below(3 * SESSION_MS))

    simulation.network.heal()
    for (const node of machines) if (node.isPaused) node.resume()
    for (const each of hosts) if (!each.node.isUp) void cluster.revive(each)
    await cluster.untilWhole()
    await cluster.pass(random.below(1500))
  }
  await cluster.run(load.finish(), 120_000)
  return load
}

/**
 * A firewall makes the coordinator seem to have exited, to all but the reader. Writers lose it first, because an uncommitted
 * write would hold its reads back even without a leadership check.
 */
async function deposeQuietly(cluster, coordinator, brokers) {
  const { network } = cluster.simulation
  const reject = (name) => {
    network.refuse(name, coordinator)
    network.refuse(coordinator, name)
    network.reset(name, coordinator)
  }
  for (const writer of ['k1', 'k2', 'k3', 'l1', 'l2', 'l3']) reject(writer)
  await cluster.pass(50)
  for (const broker of brokers) reject(broker)
  network.partition(['reader'], brokers)
}
