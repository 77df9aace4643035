/** Compares the addresses that nodes advertise. Names are not resolved, so a name and its IP address differ. Pure. */
import { crc32c } from '../../bytes/crc32c.ts'
import { isLoopbackHost } from '../config/listener-spec.ts'

export interface Address {
  readonly host: string
  readonly port: number
}

export function addressText({ host, port }: Address): string {
  return `${host.toLowerCase()}:${port}`
}

/**
 * Returns the addresses that identify a node, sorted. Every machine has the loopback addresses, so they count only if the node
 * has no others.
 */
export function identifyingAddresses(addresses: readonly Address[]): string[] {
  const routable = addresses.filter(({ host }) => !isLoopbackHost(host))
  return [...new Set((routable.length > 0 ? routable : addresses).map(addressText))].sort()
}

export function shareAddress(a: readonly Address[], b: readonly Address[]): boolean {
  const others = identifyingAddresses(b)
  return identifyingAddresses(a).some((address) => others.includes(address))
}

/** A hash of a node's addresses for the peer handshake, which is too small to hold host names. Never 0. */
export function addressHash(addresses: readonly Address[]): number {
  return crc32c(new TextEncoder().encode(identifyingAddresses(addresses).join())) | 0 || 1
}
