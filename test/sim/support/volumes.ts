/** Replaced and copied volumes in a simulated cluster. */
import { SimCluster } from './sim-cluster.ts'

/** Also works beside a second cluster, unlike `cluster.controller`. */
export const controllerOf = (cluster) => cluster.hosts.find(({ broker }) => broker?.view.controller.isActive)
export const followerOf = (cluster) => cluster.hosts.find((host) => host !== controllerOf(cluster))
export const quorumOf = ({ broker }) => broker.view.quorum.describe()
export const directoryOf = ({ broker }) => broker.view.logs.directoryId
export const hasVote = (host) =>
  host.broker !== null &&
  quorumOf(host).committedVoters.some(({ directoryId }) => directoryId === directoryOf(host))

/** What `/syncz` and `/readyz` on every node tell a rollout. */
export const probesPass = (cluster) =>
  cluster.isWhole && cluster.hosts.every(({ broker }) => broker.awaitedVote() === null)

/** Restarts a machine with another volume, by default an empty one. @returns The volume that it had. */
export function replaceVolume(cluster, host, volume = null) {
  if (host.node.isUp) cluster.kill(host, 'power cut')
  const former = host.node.disk.backUp()
  if (volume === null) cluster.wipe(host)
  else host.node.disk.restore(volume)
  void cluster.revive(host)
  return former
}

/** Stopped machines s1, s2, … with copies of the cluster's volumes. Their settings name only each other. */
export function copyCluster(cluster, brokers = 3) {
  const copy = new SimCluster({ brokers, beside: { simulation: cluster.simulation, prefix: 's' } })
  while (copy.hosts.length < cluster.hosts.length) copy.addHost()
  for (const host of copy.hosts) {
    copy.kill(host, 'power cut')
    host.node.disk.restore(cluster.host(host.id).node.disk.backUp())
  }
  return copy
}

/** The handshakes that copies have attempted with the original cluster. */
export const callsHome = ({ said }) =>
  said.filter(({ node, fields }) => /^b\d/.test(node) && /^s\d/.test(fields.remote ?? ''))
