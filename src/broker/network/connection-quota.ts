/**
 * Enforces the connection limits of one listener, which can change at run time. A lower limit closes no open connection.
 *
 * A single broker rejects at accept, before it spends anything on a socket. In a cluster a new socket may belong to another
 * node, which clients must not lock out. So `PEER_RESERVE` more are accepted, and clients over a limit are closed as soon as
 * they turn out to be clients.
 */
import type { Clock, SocketLimits } from '../../env/index.ts'
import type { ConnectionLimits } from '../../metadata/config-limits.ts'
import { DERIVED } from '../config/limit-settings.ts'
import { slotsPerUser } from '../authorization/restricted-user.ts'

/** For peers in their handshake: once authenticated, they no longer count. */
const PEER_RESERVE = 64
const SECOND_MS = 1000

export class ConnectionQuota {
  readonly #clock: Clock
  readonly #limits: () => ConnectionLimits
  readonly reserve: number
  readonly #countByAddress = new Map<string, number>()
  readonly #countByUser = new Map<string, number>()
  #count = 0
  #admittedThisSecond = 0
  #secondEndMs = -Infinity

  constructor(clock: Clock, limits: () => ConnectionLimits, takesPeers: boolean) {
    this.#clock = clock
    this.#limits = limits
    this.reserve = takesPeers ? PEER_RESERVE : 0
  }

  /** The limits for a socket that has not sent anything yet. */
  socketLimits(address: string): SocketLimits {
    const limits = this.#limits()
    return {
      connectionsMax: limits.connectionsMax + this.reserve,
      connectionsPerAddressMax: addressLimit(limits, address) + this.reserve,
      connectionsPerSecondMax: limits.connectionsPerSecondMax + this.reserve,
    }
  }

  /** Counts a client's connection until `release`. @returns The setting that rejects it instead, or null. */
  admit(address: string): string | null {
    const limits = this.#limits()
    const ofAddress = this.#countByAddress.get(address) ?? 0
    if (this.#count >= limits.connectionsMax) return 'max.connections'
    if (ofAddress >= addressLimit(limits, address)) return 'max.connections.per.ip'
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#secondEndMs) {
      this.#secondEndMs = nowMs + SECOND_MS
      this.#admittedThisSecond = 0
    }
    if (this.#admittedThisSecond >= limits.connectionsPerSecondMax) return 'max.connection.creation.rate'
    this.#admittedThisSecond++
    this.#count++
    this.#countByAddress.set(address, ofAddress + 1)
    return null
  }

  /** Also counts an admitted connection for its user, if that is below `countMax`, the value of `max.connections.per.user`. */
  admitUser(user: string, countMax: number): boolean {
    const count = this.#countByUser.get(user) ?? 0
    if (count >= (countMax === DERIVED ? slotsPerUser(this.#limits().connectionsMax) : countMax)) return false
    this.#countByUser.set(user, count + 1)
    return true
  }

  /** @param user - If `admitUser` has counted the connection. */
  release(address: string, user: string | null = null): void {
    this.#count--
    decrement(this.#countByAddress, address)
    if (user !== null) decrement(this.#countByUser, user)
  }
}

function decrement(counts: Map<string, number>, key: string): void {
  const left = (counts.get(key) ?? 1) - 1
  if (left === 0) counts.delete(key)
  else counts.set(key, left)
}

function addressLimit(limits: ConnectionLimits, address: string): number {
  return limits.connectionsPerAddressOverrides.get(address) ?? limits.connectionsPerAddressMax
}
