/**
 * A pool of channels for forwarding client requests to other nodes. Responses on a channel are ordered, so each client
 * leases a channel exclusively while it has requests in flight. A long poll therefore delays no other client.
 *
 *   acquire ──> idle channel? ── no ──> below the limits? ── no ──> queued until a channel is free, or timeout
 *                  │ yes                     │ yes: connects on the first call
 *                  └────────> lease <────────┘ ──> release: connected? ── yes ──> idle ──> reused, or closed when expired
 *                                                                      └─ no ───> discarded
 *
 * Control plane, except for `acquire` and `release` of an idle channel.
 *
 * Invariants:
 * - There are at most `forwardsPerNodeMax` channels per node and `forwardsMax` in total. Long polls hold at most
 *   `forwardLongPollsMax` per node, so they never lock out other requests.
 * - A restricted user's long polls take at most `USER_SHARE` of the channels that other users leave, per node and in
 *   total. Its further ones are queued, and other users overtake them.
 * - An unreachable node is dialled by one channel at a time, with exponential backoff. Each failure fails the queued
 *   requests.
 */
import { backoffMs } from '../base/backoff.ts'
import { onAbort } from '../base/on-abort.ts'
import type { Cancel, Clock, Random } from '../env/index.ts'
import { ChannelError } from './client-channel.ts'
import type { PeerChannel } from './peer-channel.ts'
import type { PeerLimits } from './peer-limits.ts'

/** Whether a request may wait for an event (Fetch), or completes as soon as possible. */
export type ForwardKind = 'standing' | 'brief'

/** High, because all visitors of a site often have one user name. */
const USER_SHARE = 0.9

/** Counts the channels that are leased for long polls. A null user is not restricted. */
class StandingCounts {
  #total = 0
  readonly #byUser = new Map<string | null, number>()

  get total(): number {
    return this.#total
  }

  add(user: string | null, change: 1 | -1): void {
    const count = (this.#byUser.get(user) ?? 0) + change
    if (count === 0) this.#byUser.delete(user)
    else this.#byUser.set(user, count)
    this.#total += change
  }

  isAtShare(user: string, countMax: number): boolean {
    const count = this.#byUser.get(user) ?? 0
    return count >= Math.max(1, Math.floor((countMax - this.#total + count) * USER_SHARE))
  }
}

/** Exclusive use of a channel. */
export interface ForwardLease {
  readonly channel: PeerChannel
  /** Returns the channel to the pool. No request may be in flight on it. */
  release(): void
  /** Closes the channel, which fails its calls in flight. */
  abandon(): void
}

/** A channel, and the function that closes it permanently. */
export interface ForwardWay {
  readonly channel: PeerChannel
  close(): void
}

export interface ForwardWayEvents {
  readonly onUp: () => void
  readonly onFailed: (error: Error) => void
  readonly onDown: () => void
}

interface Place extends ForwardWay {
  readonly node: Node
  state: 'leased' | 'idle' | 'gone'
  kind: ForwardKind
  user: string | null
  /** Its first connection is not established yet. */
  isOpening: boolean
  idleSinceMs: number
}

interface Waiter {
  readonly kind: ForwardKind
  readonly user: string | null
  readonly give: (place: Place) => void
  readonly fail: (why: string, cause?: unknown) => void
}

/** The pool for one other node. */
interface Node {
  readonly id: number
  readonly places: Set<Place>
  /** Most recently used last. */
  readonly idle: Place[]
  /** Oldest first. */
  readonly line: Set<Waiter>
  /** The number of channels that are still connecting. */
  openingCount: number
  readonly standing: StandingCounts
  failureCount: number
  notBeforeMs: number
  cancelRetry: Cancel | null
}

export class ForwardChannels {
  readonly #ports: { readonly clock: Clock; readonly random: Random }
  readonly #limits: PeerLimits
  readonly #open: (nodeId: number, events: ForwardWayEvents) => ForwardWay
  readonly #nodes = new Map<number, Node>()
  readonly #standing = new StandingCounts()
  #count = 0
  #cancelSweep: Cancel | null = null
  #isClosed = false

  /** @param open - Creates a channel that connects on its first call and reports on that one connection. */
  constructor(
    ports: { readonly clock: Clock; readonly random: Random },
    limits: PeerLimits,
    open: (nodeId: number, events: ForwardWayEvents) => ForwardWay,
  ) {
    this.#ports = ports
    this.#limits = limits
    this.#open = open
  }

  /** The number of channels to all nodes. */
  get count(): number {
    return this.#count
  }

  /**
   * Leases a channel to a node. Resolves at once if one is idle or the limits allow another.
   * @param user - The restricted user who sent the request, if any.
   * @throws {ChannelError} `CHANNEL_CLOSED` if the node is unreachable, `CHANNEL_TIMED_OUT` after `forwardWaitMs`,
   *   `CHANNEL_ABORTED`; `wasSent` is always false.
   */
  acquire(
    nodeId: number,
    kind: ForwardKind,
    signal: AbortSignal,
    user: string | null = null,
  ): Promise<ForwardLease> {
    const node = this.#nodeOf(nodeId)
    return new Promise((resolve, reject) => {
      const fail = (code: ChannelError['code'], why: string, cause?: unknown): void =>
        reject(new ChannelError(code, `Cannot forward to node ${nodeId}: ${why}`, false, { cause }))
      if (this.#isClosed) {
        fail('CHANNEL_CLOSED', 'this node is stopping')
        return
      }
      const place =
        this.#isAtShare(node, { kind, user }) || this.#hasOneInLine(node, kind)
          ? null
          : this.#take(node, kind, user)
      if (place !== null) {
        resolve(this.#leaseOf(place))
        return
      }
      const settle = (outcome: () => void): void => {
        node.line.delete(waiter)
        cancelTimer()
        forget()
        outcome()
      }
      const waiter: Waiter = {
        kind,
        user,
        give: (given) => settle(() => resolve(this.#leaseOf(given))),
        fail: (why, cause) => settle(() => fail('CHANNEL_CLOSED', why, cause)),
      }
      const { forwardWaitMs } = this.#limits
      const cancelTimer = this.#ports.clock.after(forwardWaitMs, () =>
        settle(() => fail('CHANNEL_TIMED_OUT', `no channel was free within ${forwardWaitMs} ms`)),
      )
      const forget = onAbort(signal, () => settle(() => fail('CHANNEL_ABORTED', 'aborted')))
      node.line.add(waiter)
    })
  }

  /** Closes every channel and fails the queued requests. */
  close(): void {
    this.#isClosed = true
    this.#cancelSweep?.()
    for (const node of this.#nodes.values()) {
      node.cancelRetry?.()
      for (const place of [...node.places]) this.#forget(place)
      for (const waiter of [...node.line]) waiter.fail('this node is stopping')
    }
  }

  #nodeOf(id: number): Node {
    let node = this.#nodes.get(id)
    if (node === undefined) {
      node = {
        ...{ id, places: new Set(), idle: [], line: new Set() },
        ...{
          openingCount: 0,
          standing: new StandingCounts(),
          failureCount: 0,
          notBeforeMs: -Infinity,
          cancelRetry: null,
        },
      }
      this.#nodes.set(id, node)
    }
    return node
  }

  #hasOneInLine(node: Node, kind: ForwardKind): boolean {
    for (const waiter of node.line) if (waiter.kind === kind && !this.#isAtShare(node, waiter)) return true
    return false
  }

  #isAtShare(node: Node, { kind, user }: Pick<Waiter, 'kind' | 'user'>): boolean {
    if (kind === 'brief' || user === null) return false
    const { forwardsStandingMax, forwardsMax } = this.#limits
    return node.standing.isAtShare(user, forwardsStandingMax) || this.#standing.isAtShare(user, forwardsMax)
  }

  #countStanding({ kind, node, user }: Place, change: 1 | -1): void {
    if (kind !== 'standing') return
    node.standing.add(user, change)
    this.#standing.add(user, change)
  }

  /** Leases an idle or new channel; null if none is available now. */
  #take(node: Node, kind: ForwardKind, user: string | null): Place | null {
    if (kind === 'standing' && node.standing.total >= this.#limits.forwardsStandingMax) return null
    const place = node.idle.pop() ?? (this.#mayOpen(node) ? this.#add(node) : null)
    if (place === null) return null
    place.state = 'leased'
    place.kind = kind
    place.user = user
    this.#countStanding(place, 1)
    return place
  }

  #mayOpen(node: Node): boolean {
    const { forwardsPerNodeMax, forwardsMax, forwardDialsMax } = this.#limits
    if (node.places.size >= forwardsPerNodeMax) return false
    if (node.openingCount >= (node.failureCount > 0 ? 1 : forwardDialsMax)) return false
    const pauseMs = node.notBeforeMs - this.#ports.clock.monotonicMs()
    if (pauseMs > 0) {
      node.cancelRetry ??= this.#ports.clock.after(pauseMs, () => {
        node.cancelRetry = null
        this.#serve(node)
      })
      return false
    }
    return this.#count < forwardsMax || this.#closeIdlest()
  }

  #add(node: Node): Place {
    const way = this.#open(node.id, {
      onUp: () => {
        this.#opened(place)
        node.failureCount = 0
        this.#serve(node)
      },
      onFailed: (error) => {
        if (place.state === 'gone') return
        this.#failed(node, error)
        this.#forget(place)
      },
      onDown: () => {
        if (place.state === 'idle') this.#forget(place)
      },
    })
    const place: Place = {
      ...way,
      node,
      state: 'leased',
      kind: 'brief',
      user: null,
      isOpening: true,
      idleSinceMs: 0,
    }
    node.places.add(place)
    node.openingCount++
    this.#count++
    return place
  }

  #opened(place: Place): void {
    if (!place.isOpening) return
    place.isOpening = false
    place.node.openingCount--
  }

  #failed(node: Node, error: Error): void {
    const { retryFirstMs, retryMaxMs } = this.#limits
    node.failureCount++
    const pause = { initialMs: retryFirstMs, maxMs: retryMaxMs }
    node.notBeforeMs =
      this.#ports.clock.monotonicMs() + backoffMs(pause, node.failureCount, this.#ports.random)
    for (const waiter of [...node.line]) waiter.fail(error.message, error)
  }

  #leaseOf(place: Place): ForwardLease {
    return {
      channel: place.channel,
      release: () => this.#release(place),
      abandon: () => this.#forget(place),
    }
  }

  #release(place: Place): void {
    if (place.state !== 'leased') return
    if (!place.channel.isConnected) {
      this.#forget(place)
      return
    }
    this.#countStanding(place, -1)
    place.state = 'idle'
    place.idleSinceMs = this.#ports.clock.monotonicMs()
    place.node.idle.push(place)
    // The user may be queued for another node because it had reached its share of all channels.
    if (place.kind === 'standing' && place.user !== null)
      for (const other of this.#nodes.values()) if (other !== place.node) this.#serve(other)
    this.#serve(place.node)
    this.#scheduleSweep()
  }

  /** Assigns available channels to queued requests, long polls last. */
  #serve(node: Node): void {
    for (const kind of ['brief', 'standing'] as const) {
      for (const waiter of [...node.line]) {
        // `#tryLease` may close an idle channel, which re-enters this method and serves other waiters.
        if (waiter.kind !== kind || !node.line.has(waiter) || this.#isAtShare(node, waiter)) continue
        const place = this.#take(node, kind, waiter.user)
        if (place === null) break
        waiter.give(place)
      }
    }
  }

  #forget(place: Place): void {
    if (place.state === 'gone') return
    const { node } = place
    if (place.state === 'idle') node.idle.splice(node.idle.indexOf(place), 1)
    else this.#countStanding(place, -1)
    place.state = 'gone'
    node.places.delete(place)
    this.#opened(place)
    this.#count--
    place.close()
    if (this.#isClosed) return
    // Requests for any node may have been waiting for the total to fall.
    for (const other of this.#nodes.values()) if (other.line.size > 0) this.#serve(other)
  }

  /** Closes the channel that has been idle longest. @returns Whether the total now allows another. */
  #closeIdlest(): boolean {
    let idlest: Place | null = null
    for (const { idle } of this.#nodes.values()) {
      const [first] = idle
      if (first !== undefined && (idlest === null || first.idleSinceMs < idlest.idleSinceMs)) idlest = first
    }
    if (idlest === null) return false
    this.#forget(idlest)
    return this.#count < this.#limits.forwardsMax
  }

  #scheduleSweep(): void {
    this.#cancelSweep ??= this.#ports.clock.after(this.#limits.forwardIdleMs, () => {
      this.#cancelSweep = null
      const idleSinceMs = this.#ports.clock.monotonicMs() - this.#limits.forwardIdleMs
      let idleCount = 0
      for (const { idle } of this.#nodes.values()) {
        for (const place of [...idle]) if (place.idleSinceMs <= idleSinceMs) this.#forget(place)
        idleCount += idle.length
      }
      if (idleCount > 0) this.#scheduleSweep()
    })
  }
}
