/**
 * Finds a node that has restarted at another IP address, such as a pod, while DNS caches still resolve its name to the old one.
 * The moved node connects to this one from its new IP address, so this node dials that source address when the host name fails.
 * Control plane.
 *
 * Invariants:
 * - An address is used only after a handshake there has proved the node's identity, because a connection's source can be a proxy.
 * - The name takes precedence as soon as it reaches the node. The source address is used for at most `ADDRESS_OVERRIDE_MS`, after which a
 *   name that is still wrong fails again.
 */
import type { Cancel, Clock, Logger } from '../env/index.ts'
import type { PeerSession } from './peer-limits.ts'
import { hostNameOf, ipAddressOf } from './verified-addresses.ts'

/**
 * How long a node is dialled only by its host name, before the IP address from which it last connected is tried too. A stale DNS
 * entry usually leads to an address that drops packets, so waiting for that attempt to fail would take seconds.
 */
const HEAD_START_MS = 250
/**
 * How long a moved node is dialled at the IP address from which it connected, instead of by its host name. This exceeds the
 * combined lifetime of the usual DNS caches. Connections that are open by then stay open.
 */
const ADDRESS_OVERRIDE_MS = 120_000

interface AddressOverride {
  readonly url: string
  readonly address: string
  readonly endMs: number
}

interface Search {
  readonly incarnationId: string
  readonly cancel: Cancel
  detour: AddressOverride | null
}

/** Whether the node completes a handshake at `url`, or at `address` in place of the URL's host. */
type Reaches = (url: string, nodeId: number, address?: string) => Promise<boolean>

export class MovedNodes {
  readonly #ports: { readonly clock: Clock; readonly logger: Logger }
  readonly #reaches: Reaches
  /** The search for the current IP address of each node's latest incarnation, by node ID. */
  readonly #searches = new Map<number, Search>()

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }, reaches: Reaches) {
    this.#ports = ports
    this.#reaches = reaches
  }

  /** The IP address to dial in place of the URL's host, if any. */
  find(nodeId: number, url: string): string | undefined {
    const detour = this.#searches.get(nodeId)?.detour
    return detour?.url === url && this.#ports.clock.monotonicMs() < detour.endMs ? detour.address : undefined
  }

  /** Stops using an address that `find` returned, after a connection to it has failed. */
  forget(nodeId: number, address: string): void {
    const search = this.#searches.get(nodeId)
    if (search?.detour?.address === address) search.detour = null
  }

  /** Call for each inbound session. @param url - Where this node would dial the peer. */
  connected({ peer: { nodeId, incarnationId }, connection }: PeerSession, url: string): void {
    const { clock, logger } = this.#ports
    const earlier = this.#searches.get(nodeId)
    const address = ipAddressOf(connection.remote)
    if (earlier?.incarnationId === incarnationId || hostNameOf(url) === null || address === undefined) return
    earlier?.cancel()
    const byName = this.#reaches(url, nodeId)
    let isNameCurrent = false
    const trySource = async (): Promise<void> => {
      if (!(await this.#reaches(url, nodeId, address))) {
        // If the node responded in time neither at its host name nor at the IP address from which it connected, it may just be
        // busy. Forget this search, so that its next connection starts a new one.
        if (!(await byName) && this.#searches.get(nodeId) === search) this.#searches.delete(nodeId)
        return
      }
      if (isNameCurrent) return
      search.detour = { url, address, endMs: clock.monotonicMs() + ADDRESS_OVERRIDE_MS }
      logger.info('The name of a node does not lead to it yet; using the address from which it connected', {
        event: 'peer.moved',
        nodeId,
        address,
      })
    }
    const search: Search = {
      incarnationId,
      cancel: clock.after(HEAD_START_MS, () => void trySource()),
      detour: null,
    }
    this.#searches.set(nodeId, search)
    void byName.then((isReached) => {
      if (!isReached) return
      isNameCurrent = true
      search.cancel()
      search.detour = null
    })
  }

  close(): void {
    for (const { cancel } of this.#searches.values()) cancel()
  }
}
