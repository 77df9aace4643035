/**
 * The addresses at which the client may find its cluster, in the order in which a metadata update tries them:
 *
 * 1. Listed brokers: those in the current metadata. `rankListed` sorts them.
 * 2. The bootstrap addresses.
 * 3. Former brokers: those that only earlier metadata listed. A broker drops out of the metadata when it stops. After a
 *    restart, it may be the only broker that is running.
 *
 * A suspect is a broker whose metadata may be stale. A broker that is not a suspect is trusted, and is tried before the
 * suspects. A broker becomes a suspect in three cases:
 * - A caller requests a metadata update and passes the broker as `suspect`, for example after NOT_LEADER_OR_FOLLOWER.
 * - The broker reports that it is cut off, which means that it has lost its session with the controller.
 * - The broker has been the client's only source of metadata for `metadataMaxAgeMs`.
 *
 * The suspects take turns: the one that was suspected longest ago is tried first. An update from a broker that is not
 * cut off makes the suspects trusted again, except those that were suspected after that update began.
 */
import type { Env } from '../../env/index.ts'
import { brokerAddress, type Address } from './address.ts'
import type { BrokerLink } from './broker-link.ts'
import type { LinkPool } from './link-pool.ts'

/**
 * How many former (no longer listed) brokers are remembered; the most recent ones are kept. The number is small,
 * because each one that does not respond delays a failing metadata update by a second.
 */
const FORMER_BROKERS_MAX = 8
/**
 * How long the address of a former broker is remembered, in ms. The limit protects the client's credentials: the older
 * an address is, the more likely an unrelated server has taken it over.
 */
const FORMER_BROKER_MS = 3_600_000

export interface NodeInfo {
  readonly id: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
  readonly address: Address
  /**
   * The key of the broker's connections in the `LinkPool`. It is the broker's URL, followed by the broker ID if several
   * brokers share that URL, as they do behind a gateway. Each broker thus has its own connections, and a slow broker
   * delays no other.
   *
   * @internal
   */
  readonly connectionKey: string
}

/** A broker as a Metadata, Produce or Fetch response lists it. */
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
  /**
   * The brokers that are no longer listed, by broker ID, oldest first. `untilMs` is the expiry, on the monotonic clock.
   */
  readonly #former = new Map<number, { readonly address: Address; readonly untilMs: number }>()
  /**
   * The URLs that several brokers share, as they do behind a gateway. The `connectionKey` of a broker at such a URL
   * includes the broker ID.
   *
   * A URL stays in this set until no listed broker has it, so that keys do not change while connections are in use. For
   * example, brokers 1 and 2 share a URL, and broker 2 stops. Broker 1 keeps the key `<url> 1`.
   */
  #sharedUrls: ReadonlySet<string> = new Set()
  /**
   * The bootstrap address that last supplied metadata. Brokers advertise only a host and a port, so their URLs take the
   * transport (such as `wss`) and the path from this address.
   */
  #template: Address
  /**
   * The suspects (brokers whose metadata may be stale), by their key in the `LinkPool`. The value is a sequence number, taken
   * from `suspicionCount`: the higher it is, the more recently the broker became a suspect.
   */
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

  /**
   * Marks a broker's metadata as possibly stale, so that updates try other brokers first.
   *
   * @returns False if the broker already was a suspect.
   */
  suspect(link: BrokerLink): boolean {
    const key = this.#pool.keyOf(link)
    const wasTrusted = !this.#suspects.has(key)
    this.#suspects.set(key, ++this.#suspicionCount)
    return wasTrusted
  }

  /**
   * Trusts the suspects (brokers whose metadata may be stale) again, after an update from a broker that has a session with the
   * controller.
   *
   * @param upToCount - `suspicionCount` when that update began. Brokers that were suspected later remain suspects.
   */
  clearSuspects(upToCount: number): void {
    for (const [key, count] of this.#suspects) if (count <= upToCount) this.#suspects.delete(key)
  }

  /**
   * Replaces the listed brokers.
   *
   * @param source - The address that supplied the list.
   */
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
        const connectionKey = this.#sharedUrls.has(url) ? `${url} ${node.id}` : url
        return [node.id, { ...node, connectionKey }]
      }),
    )
  }

  /**
   * Adds the brokers in `endpoints` to the listed brokers, or updates their addresses. Every other listed broker is
   * removed, unless `isKept` returns true for it.
   */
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
   * Forgets the address of a former broker, because another server now listens there.
   *
   * @returns False if the address is kept, because it is also a listed address or a bootstrap address.
   */
  forgetFormer({ address, key }: Candidate): boolean {
    if (this.isBootstrap(address) || this.#listedKeys().has(key)) return false
    for (const [id, former] of this.#former) if (former.address.url === address.url) this.#former.delete(id)
    return true
  }

  /** Forgets all brokers, and which of them may have stale metadata. Only the bootstrap addresses remain. */
  clear(): void {
    this.#nodes = new Map()
    this.#former.clear()
    this.#suspects.clear()
  }

  /**
   * Closes the links to brokers that the metadata no longer lists. Links to a bootstrap address stay open, unless that
   * address is unresponsive.
   */
  closeUnlistedLinks(): void {
    const listed = this.#listedKeys()
    const silent = this.#pool.silentKeys()
    const isSpared = (key: string): boolean =>
      !silent.has(key) && this.#bootstrap.some(({ url }) => url === key)
    this.#pool.retire((_, key) => !listed.has(key) && !isSpared(key))
    for (const key of this.#suspects.keys())
      if (!listed.has(key) && !isSpared(key)) this.#suspects.delete(key)
  }

  /**
   * Whether a failover is expected: a listed broker refuses connections, and the client is connected to another broker
   * that can report the new leaders.
   */
  awaitsFailover(): boolean {
    const connected = this.#pool.connectedKeys()
    const unreachable = this.#pool.unreachableKeys()
    return (
      connected.size > 0 && [...this.#listedKeys()].some((key) => unreachable.has(key) && !connected.has(key))
    )
  }

  /**
   * The listed brokers, in the order in which to try them. Each rule breaks the ties of the rule before it:
   * 1. Responsive brokers come before unresponsive ones.
   * 2. Trusted brokers come before suspects (brokers whose metadata may be stale), and earlier suspects before later ones.
   * 3. Connected brokers come before the rest.
   * 4. The broker whose reconnect backoff ends sooner comes first.
   * 5. The remaining order is random.
   */
  rankListed(): (Candidate & { readonly link: BrokerLink })[] {
    const silent = this.#pool.silentKeys()
    const ranked = Array.from(this.#nodes.values(), ({ address, connectionKey: key }) => ({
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

  /** All addresses in the order in which to try them: listed brokers, bootstrap addresses, former brokers. */
  rankAll(): Candidate[] {
    const listed = this.#listedKeys()
    const others = this.#otherAddresses().filter(({ url }) => !listed.has(url))
    return [...this.rankListed(), ...others.map((address) => ({ address, key: address.url }))]
  }

  /** Only the bootstrap addresses, in the order in which the application gave them. */
  rankBootstrap(): Candidate[] {
    return this.#otherAddresses().flatMap((address) =>
      this.isBootstrap(address) ? { address, key: address.url } : [],
    )
  }

  /**
   * The addresses to probe for brokers that the metadata does not list: bootstrap addresses and those of former
   * brokers. An address is left out if a listed broker has it. The exception is a WebSocket bootstrap address, because
   * it may be a load balancer that routes each new connection to a different broker.
   */
  unlistedAddresses(): Address[] {
    const listed = new Set(Array.from(this.#nodes.values(), ({ address }) => address.url))
    return this.#otherAddresses().filter(
      (address) => !listed.has(address.url) || (address.url.startsWith('ws') && this.isBootstrap(address)),
    )
  }

  #listedKeys(): ReadonlySet<string> {
    return new Set(Array.from(this.#nodes.values(), ({ connectionKey }) => connectionKey))
  }

  /** The bootstrap addresses, followed by those of former brokers, without duplicates. */
  #otherAddresses(): Address[] {
    const nowMs = this.#ports.clock.monotonicMs()
    const former = [...this.#former.values()].flatMap(({ address, untilMs }) =>
      nowMs < untilMs ? address : [],
    )
    const all = [...this.#bootstrap, ...former.reverse()]
    return all.filter(({ url }, index) => all.findIndex((other) => other.url === url) === index)
  }
}
