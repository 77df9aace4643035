/**
 * The client's links: one for each broker and purpose. A link (`BrokerLink`) is a connection that opens on first use,
 * and reopens after it is lost.
 *
 * The pool identifies a broker by a key: `NodeInfo.connectionKey` for a broker that the metadata lists, and the URL for
 * any other address.
 */
import type { Address } from './address.ts'
import type { BrokerLink } from './broker-link.ts'

/**
 * What a connection is used for. Each purpose has its own connection to a broker. The reason is that responses arrive
 * in request order, so a long poll would delay all other requests on its connection.
 *
 * A purpose of the form `fetches <name>` is a dedicated connection. Despite the prefix, it can carry any API. For
 * example, `fetches metadata` carries Metadata requests.
 */
export type Purpose = 'requests' | 'schemas' | `fetches ${string}`

/** The connection for heartbeats, commits and lookups that would otherwise wait behind a producer's records. */
export const CONTROL: Purpose = 'fetches control'

/** The connection for the rest of a burst of reads, and for single reads of records, which a quota can throttle. */
const CALLS: Purpose = 'fetches calls'

export class LinkPool {
  readonly #create: (address: Address) => BrokerLink
  /** The links, by purpose and broker key. */
  readonly #links = new Map<string, BrokerLink>()
  readonly #keys = new WeakMap<BrokerLink, string>()
  /** The links that carry sends or heartbeats beside calls. */
  readonly #shared = new WeakSet<BrokerLink>()
  #isClosed = false

  constructor(create: (address: Address) => BrokerLink) {
    this.#create = create
  }

  get(address: Address, purpose: Purpose, key = address.url): BrokerLink {
    const name = `${purpose} ${key}`
    const known = this.#links.get(name)
    if (known !== undefined) return known
    const link = this.#create(address)
    this.#keys.set(link, key)
    if (purpose === 'requests' || purpose === CONTROL) this.#shared.add(link)
    if (this.#isClosed) link.close()
    else this.#links.set(name, link)
    return link
  }

  /** The link that relieves a shared one. Null for any other, and for one that has left the pool. */
  secondOf(link: BrokerLink): BrokerLink | null {
    return this.#shared.has(link) && !link.isClosed ? this.get(link.address, CALLS, this.keyOf(link)) : null
  }

  keyOf(link: BrokerLink): string {
    return this.#keys.get(link) ?? link.address.url
  }

  /** The keys of the brokers that have an open connection, of any purpose. */
  connectedKeys(): ReadonlySet<string> {
    return this.#keysWhere((link) => link.ready !== null)
  }

  /** The keys of the brokers with a link whose last connection attempt failed. */
  unreachableKeys(): ReadonlySet<string> {
    return this.#keysWhere((link) => link.isUnreachable)
  }

  /** The keys of the brokers that are unresponsive on at least one connection. */
  silentKeys(): ReadonlySet<string> {
    return this.#keysWhere((link) => link.isSilent)
  }

  /** Closes and removes all links of one purpose. Their pending requests fail with `CLIENT_CLOSED`. */
  closePurpose(purpose: Purpose): void {
    for (const [name, link] of this.#links) {
      if (!name.startsWith(`${purpose} `)) continue
      this.#links.delete(name)
      link.close()
    }
  }

  /**
   * Closes and removes the matching links. Their pending requests fail with a retriable error, and the next `get`
   * creates a new link.
   */
  retire(isRetired: (link: BrokerLink, key: string) => boolean): void {
    for (const [name, link] of this.#links) {
      if (!isRetired(link, this.keyOf(link))) continue
      this.#links.delete(name)
      link.retire()
    }
  }

  /** Closes every connection except that of `spared`. The links stay in the pool, and reconnect on their next use. */
  disconnect(reason: string, spared: BrokerLink | null): void {
    for (const link of [...this.#links.values()]) if (link !== spared) link.disconnect(reason)
  }

  close(): void {
    this.#isClosed = true
    for (const link of this.#links.values()) link.close()
    this.#links.clear()
  }

  #keysWhere(matches: (link: BrokerLink) => boolean): ReadonlySet<string> {
    const keys = new Set<string>()
    for (const link of this.#links.values()) if (matches(link)) keys.add(this.keyOf(link))
    return keys
  }
}
