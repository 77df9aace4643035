/**
 * Decides whether a cluster runs where the bucket's last writer ran. While the original is stopped, nothing else tells a copy of
 * its disks from a restart (docs/development/faults.md O9).
 *
 * Each heartbeat records the site anew, so a cluster whose nodes move one at a time never differs from its last heartbeat.
 */
import type { BrokerConfig } from '../../broker/config/broker-config.ts'
import { isLoopbackHost } from '../../broker/config/listener-spec.ts'
import { stableHostName, type Machine } from '../../env/machine.ts'
import type { BrokerImage, ClusterImage } from '../../metadata/cluster-image.ts'
import type { Site } from './store/ownership.ts'

type Address = Site['addresses'][number]

export type SiteConfig = Pick<BrokerConfig, 'nodeId' | 'listeners' | 'advertisedListeners' | 'quorumVoters'>

/** An earlier site. If only a restore point records it, just the brokers' addresses are known. */
export type EarlierSite = Site | Pick<Site, 'addresses'>

/** Stands for the controller of a site of which only the addresses are known. */
const NO_NODE = -1

/** The form in which a heartbeat passes an earlier site on. */
export function toStoredSite(site: EarlierSite): Site {
  return { nodeId: NO_NODE, machine: '', namespace: '', directory: '', ...site }
}

export function fromStoredSite(site: Site): EarlierSite {
  return site.nodeId === NO_NODE ? { addresses: site.addresses } : site
}

/**
 * The site of the cluster, as its active controller sees it.
 *
 * @param directory - The controller's data directory.
 * @param earlier - The site with which it will be compared, if any.
 */
export function siteOf(
  config: SiteConfig,
  machine: Machine,
  directory: string,
  image: ClusterImage,
  earlier?: EarlierSite,
): Site {
  const { nodeId, listeners, advertisedListeners, quorumVoters } = config
  // The metadata of a copy starts with the original's registrations, so take this node's addresses from its settings. Prefer its
  // address as a voter, because a copy can keep an address for clients. A loopback address says too little, and registrations lack it.
  const usesVoter =
    quorumVoters.some((voter) => voter.nodeId === nodeId && !isLoopbackHost(voter.host)) &&
    (earlier === undefined || 'machine' in earlier)
  const own = usesVoter
    ? []
    : listeners.map((listener) => advertisedListeners.find(({ name }) => name === listener.name) ?? listener)
  const others = [...image.brokers.values()].filter(({ id }) => id !== nodeId)
  const live = others.filter(({ isFenced }) => !isFenced)
  const addresses = [
    ...own.map(({ host, port }) => ({ nodeId, host, port })),
    ...quorumVoters,
    ...addressesOf(live.length > 0 ? live : others),
  ]
  return { nodeId, machine: machine.name, namespace: machine.namespace, directory, addresses }
}

export function addressesOf(brokers: Iterable<BrokerImage>): Address[] {
  return [...brokers].flatMap(({ id, listeners }) =>
    listeners.map(({ host, port }) => ({ nodeId: id, host, port })),
  )
}

/** The addresses by which an operator can name a site. */
export function namesOf({ addresses }: EarlierSite): string[] {
  return addresses.map(({ host, port }) => `${host || 'localhost'}:${port}`)
}

export function describeSite(site: EarlierSite): string {
  const details = 'machine' in site ? [site.namespace, site.machine, site.directory].filter(Boolean) : []
  return namesOf(site)[0]! + (details.length === 0 ? '' : ` (${details.join(', ')})`)
}

export function hasNode({ addresses }: EarlierSite, id: number): boolean {
  return addresses.some(({ nodeId }) => nodeId === id)
}

export function hasMoved(earlier: EarlierSite, here: Site): boolean {
  if (earlier.addresses.length === 0) return false
  // A controller that the earlier site does not list is judged by the other nodes.
  const isListed = hasNode(earlier, here.nodeId)
  const own = here.addresses.filter(({ nodeId }) => !isListed || nodeId === here.nodeId)
  const reachable = own.filter(({ host }) => !isLoopbackHost(host))
  const isLocal = reachable.length === 0
  const hasSameAddress = (isLocal ? own : reachable).some((address) =>
    earlier.addresses.some((other) => isSameAddress(address, other, here.namespace !== '')),
  )
  if (!('machine' in earlier)) return !hasSameAddress
  if (earlier.namespace !== here.namespace) return true
  // The machine and the directory are those of the earlier controller. They count if no other node can have been meant.
  const wasAlone = earlier.addresses.every(({ nodeId }) => nodeId === here.nodeId)
  const wasLocal = earlier.addresses.every(({ host }) => isLoopbackHost(host))
  if ((wasAlone || wasLocal || isLocal) && earlier.machine !== here.machine) return true
  const hasSameDirectory = earlier.directory === here.directory
  if (wasAlone && !hasSameDirectory) return true
  // A directory has one broker at a time, so on a named machine it identifies a node that had only loopback addresses.
  return !(hasSameAddress || (wasLocal && hasSameDirectory && here.machine !== ''))
}

function isSameAddress(one: Address, other: Address, isPod: boolean): boolean {
  const hostOf = ({ host }: Address): string => {
    // The other addresses of 127.0.0.0/8 are chosen to tell nodes apart.
    if (isLoopbackHost(host) && !/^127\.(?!0\.0\.1$)/.test(host)) return 'localhost'
    return isPod && /^[\d.]+$|:/.test(host) ? 'any pod IP' : stableHostName(host.toLowerCase(), isPod)
  }
  return hostOf(one) === hostOf(other) && (one.port === other.port || one.port === 0 || other.port === 0)
}
