/**
 * Remembers the IP address at which this process last authenticated a node, for each host name. New connections use it while the
 * DNS resolver does not respond, and must still pass the usual handshake. Control plane.
 *
 * Nothing is stored: a process that starts from a copied data directory must not learn where the original cluster is (M16).
 */

/** The most host names to remember, far more than a cluster has nodes and listeners. One more drops the oldest. */
const HOSTS_MAX = 1000

export class VerifiedAddresses {
  readonly #byHost = new Map<string, string>()

  find(url: string): string | undefined {
    return this.#byHost.get(hostNameOf(url) ?? '')
  }

  /** @param remote - As `Connection.remote`. */
  record(url: string, remote: string): void {
    const host = hostNameOf(url)
    const address = ipAddressOf(remote)
    if (host === null || address === undefined) return
    this.#byHost.delete(host)
    this.#byHost.set(host, address)
    if (this.#byHost.size > HOSTS_MAX) this.#byHost.delete(this.#byHost.keys().next().value!)
  }
}

/** @param remote - As `Connection.remote`. */
export function ipAddressOf(remote: string): string | undefined {
  return /^\[?([\d.]+|[\da-f]*:[^\]]*)\]?:\d+$/.exec(remote)?.[1]
}

/** The URL's host name, or null if it is an IP address or `localhost` and so needs no resolver. */
export function hostNameOf(url: string): string | null {
  const host = /^wss?:\/\/([^:/[]+)/.exec(url)?.[1]
  return host === undefined || host === 'localhost' || /^[\d.]+$/.test(host) ? null : host
}
