/**
 * Finds a node that has restarted at another IP address while caches still resolve its name to the former one, as for a pod. It
 * connects to this node from the new address, so that address is tried when the name fails. Control plane.
 *
 * Invariants:
 * - An address is used only after a handshake there has proved the node, because the source of a connection can be a proxy.
 * - A name that leads to the node wins, and a name that never does fails again after `DETOUR_MS`.
 */
import type { Cancel, Clock, Logger } from '../env/index.ts'
import type { PeerSession } from './peer-limits.ts'
import { hostNameOf, ipAddressOf } from './verified-addresses.ts'

/** How long the name is tried alone. A former address usually drops packets, so its failure takes seconds. */
const HEAD_START_MS = 250
/** Longer than the usual DNS caches in a row. Open connections outlast it. */
const DETOUR_MS = 120_000

interface Detour {
  readonly url: string
  readonly address: string
  readonly endMs: number
}

interface Search {
  readonly incarnationId: string
  readonly cancel: Cancel
  detour: Detour | null
}

/** Whether the node completes a handshake at `url`, or at `address` in place of the URL's host. */
type Reaches = (url: string, nodeId: number, address?: string) => Promise<boolean>

export class MovedNodes {
  readonly #ports: { readonly clock: Clock; readonly logger: Logger }
  readonly #reaches: Reaches
  /** By node ID, for its latest incarnation. */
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

  /** A connection to the address that `find` returned has failed. */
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
        // A busy node may have answered neither in time, so its next connection starts another search.
        if (!(await byName) && this.#searches.get(nodeId) === search) this.#searches.delete(nodeId)
        return
      }
      if (isNameCurrent) return
      search.detour = { url, address, endMs: clock.monotonicMs() + DETOUR_MS }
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
