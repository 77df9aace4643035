/**
 * The liveness phase: one machine of a whole cluster stays faulty, and the others must accept writes without it (docs/development/faults.md S9).
 * That holds for partitions with enough replicas elsewhere, while the other voters are a majority.
 */
import { USUAL_LATENCY } from '../../../src/env/sim/sim-disk.ts'
import { configsOf, TOPIC_RESOURCE } from '../../../src/metadata/cluster-image.ts'
import { fail } from '../oracle/violation.ts'
import type { Place } from '../support/cluster-clients.ts'
import type { ClusterLoad } from '../support/cluster-load.ts'
import { SESSION_MS, type Host } from '../support/sim-cluster.ts'
import { anyOf } from './fault-schedule.ts'
import { aLeader, type World } from './world.ts'

/** The takeover may need two session timeouts; clients then need their request timeouts to notice, and a disk its probation. */
const SERVING_MS = 10 * SESSION_MS

/** Connections that a firewall has dropped stay dead after it is gone, until the brokers find them silent. */
const SEVERED_MS = 5000

/** Each makes the fault, and returns what ends it. */
const LASTING_FAULTS: Readonly<Record<string, (world: World, host: Host) => () => void>> = {
  'hung disk': (_world, { node }) => {
    node.disk.stall()
    return () => node.disk.unstall()
  },
  'slow disk': (_world, { node }) => {
    node.disk.latency = { ...USUAL_LATENCY, sync: [600, 900] }
    return () => (node.disk.latency = USUAL_LATENCY)
  },
  down: ({ cluster }, host) => {
    cluster.kill(host, 'power cut')
    return () => void cluster.revive(host)
  },
  'cut off': ({ cluster }, { name }) => {
    const { network, nodes } = cluster.simulation
    network.partition(
      [name],
      [...nodes].flatMap((node) => (node.name === name ? [] : [node.name])),
    )
    return () => network.heal()
  },
  unreachable: ({ cluster }, host) => {
    const { network } = cluster.simulation
    for (const { name } of cluster.hosts) if (name !== host.name) network.dropInbound(name, host.name)
    return () => network.heal()
  },
  'missing after an outage': ({ cluster }, host) => {
    for (const each of cluster.hosts) cluster.kill(each, 'power cut')
    for (const each of cluster.hosts) if (each !== host) void cluster.revive(each)
    return () => void cluster.revive(host)
  },
}

/** @returns The virtual time at which the fault has certainly ended. */
export async function proveLiveness(world: World, load: ClusterLoad): Promise<number> {
  const { cluster, random, scene } = world
  const host = random.chance(0.4) ? (cluster.controller ?? aLeader(world)) : aLeader(world)
  const kind = anyOf(random, Object.keys(LASTING_FAULTS))
  const voterIds = host.broker?.view.quorum.describe().voters.map(({ id }) => id) ?? []
  if (!cluster.isWhole || (voterIds.includes(host.id) && voterIds.length < 3)) return 0
  // After an outage, a second log must confirm the first.
  const countMin = kind === 'missing after an outage' ? 2 : 1
  const places = world.places.filter((place) => isServable(world, place, host, countMin))
  const end = LASTING_FAULTS[kind]!(world, host)
  load.rouse(100)
  const startMs = cluster.simulation.nowMs
  await load.progressEverywhere(2 * SERVING_MS, places).catch((error: unknown) => {
    if (cluster.simulation.nowMs < startMs + SERVING_MS) throw error
  })
  if (cluster.simulation.nowMs > startMs + SERVING_MS)
    fail('S9', `with ${host.name} ${kind}, the others did not accept writes within ${SERVING_MS} ms`)
  scene.mark(`liveness: ${kind}`)
  end()
  return cluster.simulation.nowMs + (kind === 'unreachable' ? SEVERED_MS : 0)
}

function isServable({ cluster }: World, { topic, partition }: Place, host: Host, countMin: number): boolean {
  const { replicas } = cluster.partition(topic, partition)
  if (!replicas.includes(host.id)) return true
  const own = configsOf(cluster.image, { type: TOPIC_RESOURCE, name: topic }).get('min.insync.replicas')
  const minIsr = Math.min(Number(own ?? cluster.settings['min.insync.replicas']), replicas.length)
  return replicas.length - 1 >= Math.max(minIsr, countMin)
}
