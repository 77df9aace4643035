/**
 * Chooses which address of a node to dial next. Settings and other nodes may supply several, and any may be stale. An
 * address is used until it fails, and the handshake verifies which node is behind it.
 *
 * All links to a node share the choice. Control plane.
 */
export class PeerAddresses {
  readonly #addressesOf: (nodeId: number) => readonly string[]
  /** By node, the address that failed last. */
  readonly #failed = new Map<number, string>()

  /** @param addressesOf - Returns distinct URLs, the likeliest first. Called for each attempt. */
  constructor(addressesOf: (nodeId: number) => readonly string[]) {
    this.#addressesOf = addressesOf
  }

  /** The address after the one that failed last, wrapping around; null if none is known. */
  next(nodeId: number): string | null {
    const known = this.#addressesOf(nodeId)
    const failedIndex = known.indexOf(this.#failed.get(nodeId) ?? '')
    return known[(failedIndex + 1) % known.length] ?? null
  }

  all(nodeId: number): readonly string[] {
    return this.#addressesOf(nodeId)
  }

  failed(nodeId: number, address: string): void {
    this.#failed.set(nodeId, address)
  }
}
