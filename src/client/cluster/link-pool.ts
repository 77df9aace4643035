/**
 * The client's links: one for each broker and purpose. A link connects on first use.
 *
 * A broker is named by its key, which is `NodeInfo.way` for a listed broker and the URL for any other address.
 */
import type { Address } from './address.ts'
import type { BrokerLink } from './broker-link.ts'

/** What a connection is for. Responses come in order, so a long poll must not share a connection with other requests. */
export type Purpose = 'requests' | 'schemas' | `fetches ${string}`

export class LinkPool {
  readonly #create: (address: Address) => BrokerLink
  /** By purpose and key. */
  readonly #links = new Map<string, BrokerLink>()
  readonly #keys = new WeakMap<BrokerLink, string>()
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
    if (this.#isClosed) link.close()
    else this.#links.set(name, link)
    return link
  }

  keyOf(link: BrokerLink): string {
    return this.#keys.get(link) ?? link.address.url
  }

  /** The brokers that have a connection, of any purpose. */
  connectedKeys(): ReadonlySet<string> {
    return this.#keysWhere((link) => link.ready !== null)
  }

  /** The brokers to which one of the links could not connect at its last attempt. */
  unreachableKeys(): ReadonlySet<string> {
    return this.#keysWhere((link) => link.isUnreachable)
  }

  /** The brokers that are silent on one of their connections. */
  silentKeys(): ReadonlySet<string> {
    return this.#keysWhere((link) => link.isSilent)
  }

  /** Closes the links of one purpose, because their owner has closed. */
  closePurpose(purpose: Purpose): void {
    for (const [name, link] of this.#links) {
      if (!name.startsWith(`${purpose} `)) continue
      this.#links.delete(name)
      link.close()
    }
  }

  /** Removes links. Their requests fail with a retriable error, and the next `get` creates a new link. */
  retire(isRetired: (link: BrokerLink, key: string) => boolean): void {
    for (const [name, link] of this.#links) {
      if (!isRetired(link, this.keyOf(link))) continue
      this.#links.delete(name)
      link.retire()
    }
  }

  /** Closes every connection but that of `spared`. The links stay, and connect again on their next use. */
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
