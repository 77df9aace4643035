/**
 * Every address at which the client may find its cluster, and the order in which it tries them:
 *
 * 1. The brokers that the metadata lists. Responsive ones come before silent ones, trusted ones before suspects, and connected
 *    ones before the rest.
 * 2. The bootstrap addresses.
 * 3. The brokers that earlier metadata listed. A stopped broker is not listed, and may be the only one left after it starts again.
 *
 * A suspect is a broker whose metadata may be stale: it gave a response that the metadata contradicts, or reported that it is cut
 * off from the controller. Suspects take turns, and a current response of any broker clears them.
 */
import type { Env } from '../../env/index.ts'
import type { Address } from './address.ts'
import { brokerAddress } from './address.ts'
import type { BrokerLink } from './broker-link.ts'
import type { LinkPool } from './link-pool.ts'

/** Each former broker that does not respond delays a failing update by a second. The most recent ones are kept. */
const FORMER_BROKERS_MAX = 8
/** After this long, the address of a former broker more likely belongs to another server, which should get no login. */
const FORMER_BROKER_MS = 3_600_000

export interface NodeInfo {
  readonly id: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
  readonly address: Address
  /**
   * The key of the broker's connections: its URL, and its ID if other brokers have the same URL. That URL is then a gateway to all of
   * them. Each broker still has connections of its own, so that a slow one delays no other.
   */
  readonly way: string
}

/** A broker as a response lists it. */
export interface Endpoint {
  readonly nodeId: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
}

export interface Candidate {
  readonly address: Address
  readonly key: string
}

export class BrokerDirectory {
  readonly #bootstrap: readonly Address[]
  readonly #pool: LinkPool
  readonly #ports: Pick<Env, 'clock' | 'random'>
  #nodes: ReadonlyMap<number, NodeInfo> = new Map()
  /** By broker ID, oldest first. The time is on the monotonic clock. */
  readonly #former = new Map<number, { readonly address: Address; readonly untilMs: number }>()
  /** URLs that several brokers have, or had while one still has it: a connection in use keeps its key. */
  #sharedUrls: ReadonlySet<string> = new Set()
  /** The bootstrap address that last supplied metadata. It gives the transport and the path of the listed brokers. */
  #template: Address
  /** By key: the value of `suspicionCount` when the broker was last suspected. */
  readonly #suspects = new Map<string, number>()
  #suspicionCount = 0

  constructor(bootstrap: readonly Address[], pool: LinkPool, ports: Pick<Env, 'clock' | 'random'>) {
    this.#bootstrap = bootstrap
    this.#template = bootstrap[0]!
    this.#pool = pool
    this.#ports = ports
  }

  get nodes(): ReadonlyMap<number, NodeInfo> {
    return this.#nodes
  }

  get suspicionCount(): number {
    return this.#suspicionCount
  }

  isBootstrap({ url }: Address): boolean {
    return this.#bootstrap.some((address) => address.url === url)
  }

  /** @returns Whether the broker was trusted until now. */
  suspect(link: BrokerLink): boolean {
    const key = this.#pool.keyOf(link)
    const wasTrusted = !this.#suspects.has(key)
    this.#suspects.set(key, ++this.#suspicionCount)
    return wasTrusted
  }

  /** @param upToCount - `suspicionCount` when the current response was requested. Later suspicions stay. */
  clearSuspects(upToCount: number): void {
    for (const [key, count] of this.#suspects) if (count <= upToCount) this.#suspects.delete(key)
  }

  /** Replaces the listed brokers. @param source - The address that supplied them. */
  setBrokers(endpoints: readonly Endpoint[], source: Address | null): void {
    this.#template = this.#bootstrap.find(({ url }) => url === source?.url) ?? this.#template
    const found = endpoints.map(({ nodeId: id, host, port, rack }) => ({
      id,
      host,
      port,
      rack,
      address: brokerAddress(this.#template, host, port),
    }))
    const urls = found.map(({ address }) => address.url)
    const isShared = (url: string): boolean =>
      this.#sharedUrls.has(url) || urls.indexOf(url) !== urls.lastIndexOf(url)
    this.#sharedUrls = new Set(urls.filter(isShared))
    const untilMs = this.#ports.clock.monotonicMs() + FORMER_BROKER_MS
    for (const { id, address } of this.#nodes.values()) this.#former.set(id, { address, untilMs })
    for (const { id } of found) this.#former.delete(id)
    for (const id of [...this.#former.keys()].slice(0, -FORMER_BROKERS_MAX)) this.#former.delete(id)
    this.#nodes = new Map(
      found.map((node) => {
        const { url } = node.address
        return [node.id, { ...node, way: this.#sharedUrls.has(url) ? `${url} ${node.id}` : url }]
      }),
    )
  }

  /** Adds brokers or changes their addresses, and keeps the other brokers for which `isKept` holds. */
  mergeBrokers(
    endpoints: readonly Endpoint[],
    source: Address | null,
    isKept: (node: NodeInfo) => boolean,
  ): void {
    const ids = new Set(endpoints.map(({ nodeId }) => nodeId))
    const kept = [...this.#nodes.values()].filter((node) => !ids.has(node.id) && isKept(node))
    this.setBrokers([...kept.map((node) => ({ ...node, nodeId: node.id })), ...endpoints], source)
  }

  /**
   * Forgets the address of a former broker, because another server has it now.
   *
   * @returns False if the address is also listed or a bootstrap address.
   */
  forgetFormer({ address, key }: Candidate): boolean {
    if (this.isBootstrap(address) || this.#listedKeys().has(key)) return false
    for (const [id, former] of this.#former) if (former.address.url === address.url) this.#former.delete(id)
    return true
  }

  /** Forgets everything but the bootstrap addresses. */
  clear(): void {
    this.#nodes = new Map()
    this.#former.clear()
    this.#suspects.clear()
  }

  /** Closes the links of brokers that are no longer listed. A bootstrap address keeps its links unless it is silent. */
  closeUnlistedLinks(): void {
    const listed = this.#listedKeys()
    const silent = this.#pool.silentKeys()
    const isSpared = (key: string): boolean =>
      !silent.has(key) && this.#bootstrap.some(({ url }) => url === key)
    this.#pool.retire((_, key) => !listed.has(key) && !isSpared(key))
    for (const key of this.#suspects.keys())
      if (!listed.has(key) && !isSpared(key)) this.#suspects.delete(key)
  }

  /** Whether a listed broker refuses connections, while another broker has one and can report its replacement. */
  awaitsFailover(): boolean {
    const connected = this.#pool.connectedKeys()
    const unreachable = this.#pool.unreachableKeys()
    return (
      connected.size > 0 && [...this.#listedKeys()].some((key) => unreachable.has(key) && !connected.has(key))
    )
  }

  /** The listed brokers, the most promising first. Ties go by the end of the link's backoff, and then at random. */
  rankListed(): (Candidate & { readonly link: BrokerLink })[] {
    const silent = this.#pool.silentKeys()
    const ranked = Array.from(this.#nodes.values(), ({ address, way: key }) => ({
      address,
      key,
      link: this.#pool.get(address, 'requests', key),
      suspicion: this.#suspects.get(key) ?? 0,
      tieBreaker: this.#ports.random.below(1 << 30),
    }))
    return ranked.sort(
      (a, b) =>
        Number(silent.has(a.key)) - Number(silent.has(b.key)) ||
        a.suspicion - b.suspicion ||
        Number(b.link.ready !== null) - Number(a.link.ready !== null) ||
        a.link.notBeforeMs - b.link.notBeforeMs ||
        a.tieBreaker - b.tieBreaker,
    )
  }

  /** All addresses, the most promising first. */
  rankAll(): Candidate[] {
    const listed = this.#listedKeys()
    const others = this.#otherAddresses().filter(({ url }) => !listed.has(url))
    return [...this.rankListed(), ...others.map((address) => ({ address, key: address.url }))]
  }

  /** The addresses that may lead to a broker that is not listed. A listed WebSocket address can be a load balancer, and so counts. */
  unlistedAddresses(): Address[] {
    const listed = new Set(Array.from(this.#nodes.values(), ({ address }) => address.url))
    return this.#otherAddresses().filter(
      (address) => !listed.has(address.url) || (address.url.startsWith('ws') && this.isBootstrap(address)),
    )
  }

  #listedKeys(): ReadonlySet<string> {
    return new Set(Array.from(this.#nodes.values(), ({ way }) => way))
  }

  /** The bootstrap addresses and those of former brokers, each once. */
  #otherAddresses(): Address[] {
    const nowMs = this.#ports.clock.monotonicMs()
    const former = [...this.#former.values()].flatMap(({ address, untilMs }) =>
      nowMs < untilMs ? address : [],
    )
    const all = [...this.#bootstrap, ...former.reverse()]
    return all.filter(({ url }, index) => all.findIndex((other) => other.url === url) === index)
  }
}
