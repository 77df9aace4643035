/**
 * Which address of a node to try next. Several may be known, from settings and from what nodes say, and any of them may be out
 * of date: none is believed for longer than it works, and who is there proves itself in the handshake.
 *
 * All links to a node share what was found, so that one of them learns it for all. Control plane.
 */
export class PeerAddresses {
  readonly #addressesOf: (nodeId: number) => readonly string[]
  /** By node, the address that failed last. */
  readonly #failed = new Map<number, string>()

  /** @param addressesOf - URLs, each once, the likeliest first; asked anew each time. */
  constructor(addressesOf: (nodeId: number) => readonly string[]) {
    this.#addressesOf = addressesOf
  }

  /** The address after the one that failed last, round and round; null while none is known. */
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
