/**
 * Enforces the connection limits of one listener, which can change at run time. A lower limit closes no open connection.
 *
 * A standalone broker rejects a socket when it accepts it, before spending anything on it. In a cluster, a new socket may belong
 * to another node, which clients must not lock out. So `PEER_RESERVE` extra sockets are accepted, and a client over a limit is
 * closed as soon as it is identified as a client.
 *
 * "Visitors" are clients with scoped tokens, and event streams. They may fill a limit. Other clients may then exceed the limit by
 * a headroom, which is never more than the number of visitor connections. The per-address limit has a headroom too, because
 * behind a proxy, servers and probes share the visitors' address.
 */
import type { Clock, SocketLimits } from '../../env/index.ts'
import type { ConnectionLimits } from '../../metadata/config-limits.ts'
import { DERIVED } from '../config/limit-settings.ts'
import { slotsPerUser } from '../authorization/restricted-user.ts'

/** The number of extra sockets for nodes that are still in their handshake. Authenticated nodes no longer count. */
const PEER_RESERVE = 64
const HEADROOM_FRACTION = 0.1
/**
 * The minimum number of connections by which ordinary clients may exceed a connection limit that scoped-token clients and event
 * streams have filled. A further scoped-token client occupies one of these until its login is rejected, so `HEADROOM_FRACTION` of
 * a small limit would be too few.
 */
const HEADROOM_MIN = 16
const SECOND_MS = 1000

export class ConnectionQuota {
  readonly #clock: Clock
  readonly #limits: () => ConnectionLimits
  readonly reserve: number
  readonly #clients = new AddressCounts()
  readonly #visitors = new AddressCounts()
  /**
   * Counts the idle keep-alive HTTP connections of visitors (scoped-token clients and event streams). They hold sockets, but are
   * not counted in `#clients`.
   */
  readonly #kept = new AddressCounts()
  readonly #keptConnections = new WeakSet<Promise<void>>()
  readonly #countByUser = new Map<string, number>()
  #admittedThisSecond = 0
  #secondEndMs = -Infinity

  constructor(clock: Clock, limits: () => ConnectionLimits, takesPeers: boolean) {
    this.#clock = clock
    this.#limits = limits
    this.reserve = takesPeers ? PEER_RESERVE : 0
  }

  /** The limits for a socket that has not sent anything yet. */
  socketLimits(address: string): SocketLimits {
    const limits = this.#withHeadroom(address)
    return {
      connectionsMax: limits.connectionsMax + this.reserve,
      connectionsPerAddressMax: limits.connectionsPerAddressMax + this.reserve,
      connectionsPerSecondMax: limits.connectionsPerSecondMax + this.reserve,
    }
  }

  /** Counts a client's connection until `release`. @returns The setting that rejects it instead, or null. */
  admit(address: string): string | null {
    const limits = this.#withHeadroom(address)
    const reached = this.#clients.findReached(address, limits.connectionsMax, limits.connectionsPerAddressMax)
    if (reached !== null) return reached
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#secondEndMs) {
      this.#secondEndMs = nowMs + SECOND_MS
      this.#admittedThisSecond = 0
    }
    if (this.#admittedThisSecond >= limits.connectionsPerSecondMax) return 'max.connection.creation.rate'
    this.#admittedThisSecond++
    this.#clients.add(address)
    return null
  }

  /**
   * Counts an admitted connection for its user too. Returns false if the user has reached `countMax`, the value of
   * `max.connections.per.user`.
   */
  admitUser(user: string, countMax: number): boolean {
    const count = this.#countByUser.get(user) ?? 0
    if (count >= this.#userLimit(countMax)) return false
    this.#countByUser.set(user, count + 1)
    return true
  }

  /** Whether one of the limits on a connection has less than its headroom left. @param userCountMax - As in `admitUser`. */
  isNearLimit(address: string, user: string | null, userCountMax: number): boolean {
    const limits = this.#limits()
    const isNear = (count: number, limit: number): boolean => count > limit - headroomOf(limit)
    return (
      isNear(this.#clients.total, limits.connectionsMax) ||
      isNear(this.#clients.of(address), addressLimit(limits, address)) ||
      (user !== null && isNear(this.#countByUser.get(user) ?? 0, this.#userLimit(userCountMax)))
    )
  }

  /**
   * Checks the limits for a new visitor (a scoped-token client or an event stream). Call it before `admit`. @returns The setting
   * that rejects the connection, or null.
   */
  findVisitorLimit(address: string): string | null {
    const limits = this.#limits()
    return this.#clients.findReached(address, limits.connectionsMax, addressLimit(limits, address))
  }

  /** Counts an admitted connection as a visitor's (a scoped-token client or an event stream) as well. */
  addVisitor(address: string): void {
    this.#visitors.add(address)
  }

  /**
   * Whether the HTTP connection of a scoped-token client or an event stream may stay open after its response. Ordinary clients
   * have some extra connections above the connection limit, and such idle connections may take at most half of them.
   */
  keepVisitor(address: string, whenClosed: Promise<void>): boolean {
    if (this.#keptConnections.has(whenClosed)) return true
    const limits = this.#limits()
    const perAddressMax = headroomOf(addressLimit(limits, address)) / 2
    if (this.#kept.findReached(address, headroomOf(limits.connectionsMax) / 2, perAddressMax) !== null)
      return false
    this.#keptConnections.add(whenClosed)
    this.#kept.add(address)
    this.#visitors.add(address)
    void whenClosed.then(() => {
      this.#kept.remove(address)
      this.#visitors.remove(address)
    })
    return true
  }

  /**
   * Releases an admitted connection.
   *
   * @param user - The user, if `admitUser` has counted the connection.
   * @param isVisitor - Whether `addVisitor` has counted the connection.
   */
  release(address: string, user: string | null = null, isVisitor = false): void {
    this.#clients.remove(address)
    if (user !== null) decrement(this.#countByUser, user)
    if (isVisitor) this.#visitors.remove(address)
  }

  #userLimit(countMax: number): number {
    return countMax === DERIVED ? slotsPerUser(this.#limits().connectionsMax) : countMax
  }

  #withHeadroom(address: string): Required<SocketLimits> {
    const limits = this.#limits()
    const raise = (limit: number, visitorCount: number): number =>
      limit + Math.min(visitorCount, headroomOf(limit))
    return {
      connectionsMax: raise(limits.connectionsMax, this.#visitors.total),
      connectionsPerAddressMax: raise(addressLimit(limits, address), this.#visitors.of(address)),
      connectionsPerSecondMax: limits.connectionsPerSecondMax,
    }
  }
}

class AddressCounts {
  total = 0
  readonly #byAddress = new Map<string, number>()

  of(address: string): number {
    return this.#byAddress.get(address) ?? 0
  }

  add(address: string): void {
    this.total++
    this.#byAddress.set(address, this.of(address) + 1)
  }

  remove(address: string): void {
    this.total--
    decrement(this.#byAddress, address)
  }

  findReached(address: string, totalMax: number, perAddressMax: number): string | null {
    if (this.total >= totalMax) return 'max.connections'
    return this.of(address) >= perAddressMax ? 'max.connections.per.ip' : null
  }
}

/**
 * How far other clients may exceed a limit that visitors (scoped-token clients and event streams) have filled. A limit of 0 bans
 * an address, so it has no headroom.
 */
function headroomOf(limit: number): number {
  return limit === 0 ? 0 : Math.max(HEADROOM_MIN, Math.ceil(limit * HEADROOM_FRACTION))
}

function decrement(counts: Map<string, number>, key: string): void {
  const left = (counts.get(key) ?? 1) - 1
  if (left === 0) counts.delete(key)
  else counts.set(key, left)
}

function addressLimit(limits: ConnectionLimits, address: string): number {
  return limits.connectionsPerAddressOverrides.get(address) ?? limits.connectionsPerAddressMax
}
