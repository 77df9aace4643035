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
 * - The long polls of a restricted user (one limited by ACLs or a token's scope) take at most `USER_SHARE` of the channels that
 *   other users leave, per node and in
 *   total. That user's further long polls are queued, and other users overtake them.
 * - An unreachable node is dialled by one channel at a time, with exponential backoff. Each failure fails the queued
 *   requests.
 * - Channels leave `CLIENT_DESCRIPTORS` to new clients, at both ends. Only `SCARCE_CHANNELS` per node are opened regardless. While
 *   channels are scarce, long polls are shortened, so that they take turns. A `fixed-wait` cannot, and may use those descriptors.
 */
import { backoffMs } from '../base/backoff.ts'
import { onAbort } from '../base/on-abort.ts'
import type { Cancel, Clock, Network, Random } from '../env/index.ts'
import { ChannelError } from './client-channel.ts'
import type { PeerChannel } from './peer-channel.ts'
import { PeerError } from './peer-error.ts'
import type { PeerLimits } from './peer-limits.ts'

/**
 * Whether a request may wait for an event (Fetch), or completes as soon as possible. A `fixed-wait` counts as a long poll, but cannot
 * be shortened: the members of a classic group must all wait in JoinGroup at the same time.
 */
export type ForwardKind = 'long-poll' | 'fixed-wait' | 'short'

/**
 * The fraction of the available channels that the long polls of one user may take, if ACLs or a token's scope restrict that user.
 * It is high because all visitors of a site often share one user name.
 */
const USER_SHARE = 0.9

/**
 * The spare file descriptors that channels leave to new clients. Once clients have taken half of them, released channels are
 * closed. The gap keeps channels from being closed and opened in turn.
 */
const CLIENT_DESCRIPTORS = 32
/** The channels to one node that may use the reserve of file descriptors, so that connected clients are always served. */
const SCARCE_CHANNELS: Readonly<Record<ForwardKind, number>> = { 'long-poll': 4, 'fixed-wait': 4, short: 2 }
const SCARCE_CHANNELS_MAX = SCARCE_CHANNELS['long-poll'] + SCARCE_CHANNELS.short
/** While channels are scarce, each long poll gets a turn about this often. It is well below `forwardWaitMs`. */
const TURN_MS = 1000
/** How long no further channels are opened to a node that has rejected one as busy. Each rejection fails a client's request. */
const BUSY_MS = 10_000

interface ForwardPorts {
  readonly clock: Clock
  readonly random: Random
  readonly network: Pick<Network, 'spareDescriptors'>
}

/** Whether a node has the file descriptors for another channel from a peer that has `channelCount` already. */
export function admitsChannel(network: ForwardPorts['network'], channelCount: () => number): boolean {
  return (
    (network.spareDescriptors?.() ?? Infinity) > CLIENT_DESCRIPTORS || channelCount() < SCARCE_CHANNELS_MAX
  )
}

/** The request with a `maxWaitMs` that the lease allows. A request that waits no longer, or has no such field, is returned itself. */
export function withinLease<R extends object>(request: R, { waitMsMax }: ForwardLease): R {
  const isTooLong = 'maxWaitMs' in request && (request.maxWaitMs as number) > waitMsMax
  return isTooLong ? { ...request, maxWaitMs: waitMsMax } : request
}

/** Counts the channels that are leased for long polls, in total and by user. The user is null for clients without per-user limits. */
class LongPollCounts {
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
  /** How long a long poll should wait on the channel. It is `Infinity` unless channels are scarce. */
  readonly waitMsMax: number
  /** Returns the channel to the pool. No request may be in flight on it. */
  release(): void
  /** Closes the channel, which fails its calls in flight. */
  abandon(): void
}

/** A channel, and the function that closes it permanently. */
export interface ForwardLink {
  readonly channel: PeerChannel
  close(): void
}

export interface ForwardLinkEvents {
  readonly onUp: () => void
  readonly onFailed: (error: Error) => void
  readonly onDown: () => void
}

interface PooledChannel extends ForwardLink {
  readonly node: NodePool
  state: 'leased' | 'idle' | 'closed'
  kind: ForwardKind
  user: string | null
  /** Whether the channel's first connection is still being established. */
  isOpening: boolean
  idleSinceMs: number
}

interface Waiter {
  readonly kind: ForwardKind
  readonly user: string | null
  readonly grant: (pooled: PooledChannel) => void
  readonly fail: (reason: string, cause?: unknown) => void
}

/** The pool for one other node. */
interface NodePool {
  readonly id: number
  readonly channels: Set<PooledChannel>
  /** The idle channels, the most recently used last. */
  readonly idle: PooledChannel[]
  /** The requests that wait for a channel, oldest first. */
  readonly queue: Set<Waiter>
  /** The number of channels that are still connecting. */
  openingCount: number
  readonly longPolls: LongPollCounts
  failureCount: number
  notBeforeMs: number
  /** Until this monotonic time, the node is taken to be short of file descriptors. */
  busyUntilMs: number
  cancelRetry: Cancel | null
}

export class ForwardChannels {
  readonly #ports: ForwardPorts
  readonly #limits: PeerLimits
  readonly #open: (nodeId: number, events: ForwardLinkEvents) => ForwardLink
  readonly #nodes = new Map<number, NodePool>()
  readonly #longPolls = new LongPollCounts()
  #count = 0
  #cancelSweep: Cancel | null = null
  #isClosed = false

  /** @param open - Creates a channel that connects on its first call and reports on that one connection. */
  constructor(
    ports: ForwardPorts,
    limits: PeerLimits,
    open: (nodeId: number, events: ForwardLinkEvents) => ForwardLink,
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
   * @param user - The user who sent the request, if per-user limits apply to it.
   * @throws {ChannelError} `CHANNEL_CLOSED` if the node is unreachable, `CHANNEL_TIMED_OUT` after `forwardWaitMs`,
   *   `CHANNEL_ABORTED`; `wasSent` is always false.
   */
  acquire(
    nodeId: number,
    kind: ForwardKind,
    signal: AbortSignal | undefined,
    user: string | null = null,
  ): Promise<ForwardLease> {
    const node = this.#nodeOf(nodeId)
    return new Promise((resolve, reject) => {
      const fail = (code: ChannelError['code'], reason: string, cause?: unknown): void =>
        reject(new ChannelError(code, `Cannot forward to node ${nodeId}: ${reason}`, false, { cause }))
      if (this.#isClosed) {
        fail('CHANNEL_CLOSED', 'this node is stopping')
        return
      }
      const pooled =
        this.#isAtShare(node, { kind, user }) || this.#hasQueued(node, kind)
          ? null
          : this.#tryLease(node, kind, user)
      if (pooled !== null) {
        resolve(this.#leaseOf(pooled))
        return
      }
      const settle = (outcome: () => void): void => {
        node.queue.delete(waiter)
        cancelTimer()
        unwatchAbort()
        outcome()
      }
      const waiter: Waiter = {
        kind,
        user,
        grant: (granted) => settle(() => resolve(this.#leaseOf(granted))),
        fail: (reason, cause) => settle(() => fail('CHANNEL_CLOSED', reason, cause)),
      }
      const { forwardWaitMs } = this.#limits
      const cancelTimer = this.#ports.clock.after(forwardWaitMs, () =>
        settle(() => fail('CHANNEL_TIMED_OUT', `no channel was free within ${forwardWaitMs} ms`)),
      )
      const unwatchAbort = onAbort(signal, () => settle(() => fail('CHANNEL_ABORTED', 'aborted')))
      node.queue.add(waiter)
    })
  }

  /** Closes every channel and fails the queued requests. */
  close(): void {
    this.#isClosed = true
    this.#cancelSweep?.()
    for (const node of this.#nodes.values()) {
      node.cancelRetry?.()
      for (const pooled of [...node.channels]) this.#discard(pooled)
      for (const waiter of [...node.queue]) waiter.fail('this node is stopping')
    }
  }

  #nodeOf(id: number): NodePool {
    let node = this.#nodes.get(id)
    if (node === undefined) {
      node = {
        id,
        channels: new Set(),
        idle: [],
        queue: new Set(),
        openingCount: 0,
        longPolls: new LongPollCounts(),
        failureCount: 0,
        notBeforeMs: -Infinity,
        busyUntilMs: -Infinity,
        cancelRetry: null,
      }
      this.#nodes.set(id, node)
    }
    return node
  }

  #hasQueued(node: NodePool, kind: ForwardKind): boolean {
    for (const waiter of node.queue) if (waiter.kind === kind && !this.#isAtShare(node, waiter)) return true
    return false
  }

  #isAtShare(node: NodePool, { kind, user }: Pick<Waiter, 'kind' | 'user'>): boolean {
    if (kind === 'short' || user === null) return false
    const { forwardLongPollsMax, forwardsMax } = this.#limits
    return node.longPolls.isAtShare(user, forwardLongPollsMax) || this.#longPolls.isAtShare(user, forwardsMax)
  }

  #countLongPoll({ kind, node, user }: PooledChannel, change: 1 | -1): void {
    if (kind === 'short') return
    node.longPolls.add(user, change)
    this.#longPolls.add(user, change)
  }

  /** Leases an idle or new channel; null if none is available now. */
  #tryLease(node: NodePool, kind: ForwardKind, user: string | null): PooledChannel | null {
    if (kind !== 'short' && node.longPolls.total >= this.#limits.forwardLongPollsMax) return null
    const isScarce = this.#isScarce(
      node,
      node.openingCount - (kind === 'fixed-wait' ? CLIENT_DESCRIPTORS : 0),
    )
    const shortCount = node.channels.size - node.longPolls.total
    const hasMinimum = (kind === 'short' ? shortCount : node.longPolls.total) >= SCARCE_CHANNELS[kind]
    // Leave a few channels to short requests, which would otherwise wait behind long polls.
    if (isScarce && hasMinimum && kind !== 'short' && shortCount <= SCARCE_CHANNELS.short) return null
    const pooled =
      node.idle.pop() ?? (!(isScarce && hasMinimum) && this.#mayOpen(node) ? this.#add(node) : null)
    if (pooled === null) return null
    pooled.state = 'leased'
    pooled.kind = kind
    pooled.user = user
    this.#countLongPoll(pooled, 1)
    return pooled
  }

  /** Whether this node or the other lacks the file descriptors for more than `addedCount` further channels. */
  #isScarce(node: NodePool, addedCount: number): boolean {
    return this.#spareDescriptors() - addedCount <= CLIENT_DESCRIPTORS || this.#isBusy(node)
  }

  #spareDescriptors(): number {
    return this.#ports.network.spareDescriptors?.() ?? Infinity
  }

  #isBusy({ busyUntilMs }: NodePool): boolean {
    return this.#ports.clock.monotonicMs() < busyUntilMs
  }

  #mayOpen(node: NodePool): boolean {
    const { forwardsPerNodeMax, forwardsMax, forwardDialsMax } = this.#limits
    if (node.channels.size >= (this.#isBusy(node) ? SCARCE_CHANNELS_MAX : forwardsPerNodeMax)) return false
    if (node.openingCount >= (node.failureCount > 0 ? 1 : forwardDialsMax)) return false
    const pauseMs = node.notBeforeMs - this.#ports.clock.monotonicMs()
    if (pauseMs > 0) {
      node.cancelRetry ??= this.#ports.clock.after(pauseMs, () => {
        node.cancelRetry = null
        this.#serveQueue(node)
      })
      return false
    }
    return this.#count < forwardsMax || this.#closeIdlest()
  }

  #add(node: NodePool): PooledChannel {
    const link = this.#open(node.id, {
      onUp: () => {
        this.#opened(pooled)
        node.failureCount = 0
        this.#serveQueue(node)
      },
      onFailed: (error) => {
        if (pooled.state === 'closed') return
        this.#failed(node, error)
        this.#discard(pooled)
      },
      onDown: () => {
        if (pooled.state === 'idle') this.#discard(pooled)
      },
    })
    const pooled: PooledChannel = {
      ...link,
      node,
      state: 'leased',
      kind: 'short',
      user: null,
      isOpening: true,
      idleSinceMs: 0,
    }
    node.channels.add(pooled)
    node.openingCount++
    this.#count++
    return pooled
  }

  #opened(pooled: PooledChannel): void {
    if (!pooled.isOpening) return
    pooled.isOpening = false
    pooled.node.openingCount--
  }

  #failed(node: NodePool, error: Error): void {
    const { retryFirstMs, retryMaxMs } = this.#limits
    node.failureCount++
    const pause = { initialMs: retryFirstMs, maxMs: retryMaxMs }
    node.notBeforeMs =
      this.#ports.clock.monotonicMs() + backoffMs(pause, node.failureCount, this.#ports.random)
    // A busy node is reachable, and serves the queued requests on the channels that it has accepted.
    if (error instanceof PeerError && error.code === 'PEER_BUSY')
      node.busyUntilMs = this.#ports.clock.monotonicMs() + BUSY_MS
    else for (const waiter of [...node.queue]) waiter.fail(error.message, error)
  }

  #leaseOf(pooled: PooledChannel): ForwardLease {
    const { node } = pooled
    // Turns outlast the busy time, because the next rejection comes only after another attempt to connect.
    const wasBusy = this.#ports.clock.monotonicMs() < node.busyUntilMs + BUSY_MS
    const takesTurns =
      pooled.kind === 'long-poll' && (wasBusy || this.#isScarce(node, node.openingCount + node.queue.size))
    const { total } = node.longPolls
    return {
      channel: pooled.channel,
      waitMsMax: takesTurns ? Math.ceil((TURN_MS * total) / (total + node.queue.size)) : Infinity,
      release: () => this.#release(pooled),
      abandon: () => this.#discard(pooled),
    }
  }

  #release(pooled: PooledChannel): void {
    if (pooled.state !== 'leased') return
    const isSurplus =
      pooled.node.channels.size > SCARCE_CHANNELS_MAX && this.#spareDescriptors() < CLIENT_DESCRIPTORS / 2
    if (isSurplus || !pooled.channel.isConnected) {
      this.#discard(pooled)
      return
    }
    this.#countLongPoll(pooled, -1)
    pooled.state = 'idle'
    pooled.idleSinceMs = this.#ports.clock.monotonicMs()
    pooled.node.idle.push(pooled)
    // Serve the requests that wait for channels to other nodes too. This user may have some queued there, because it had reached
    // its share of the channels to all nodes together.
    if (pooled.kind !== 'short' && pooled.user !== null)
      for (const other of this.#nodes.values()) if (other !== pooled.node) this.#serveQueue(other)
    this.#serveQueue(pooled.node)
    this.#scheduleSweep()
  }

  /** Assigns available channels to queued requests, long polls last. */
  #serveQueue(node: NodePool): void {
    for (const kind of ['short', 'fixed-wait', 'long-poll'] as const) {
      for (const waiter of [...node.queue]) {
        // Skip a waiter that has already been served: `#tryLease` may close an idle channel, which re-enters this method.
        if (waiter.kind !== kind || !node.queue.has(waiter) || this.#isAtShare(node, waiter)) continue
        const pooled = this.#tryLease(node, kind, waiter.user)
        if (pooled === null) break
        waiter.grant(pooled)
      }
    }
  }

  #discard(pooled: PooledChannel): void {
    if (pooled.state === 'closed') return
    const { node } = pooled
    if (pooled.state === 'idle') node.idle.splice(node.idle.indexOf(pooled), 1)
    else this.#countLongPoll(pooled, -1)
    pooled.state = 'closed'
    node.channels.delete(pooled)
    this.#opened(pooled)
    this.#count--
    pooled.close()
    if (this.#isClosed) return
    // Serve every node's queue, because requests for any node may have been waiting for the total number of channels to fall.
    for (const other of this.#nodes.values()) if (other.queue.size > 0) this.#serveQueue(other)
  }

  /** Closes the channel that has been idle longest. @returns Whether the total now allows another. */
  #closeIdlest(): boolean {
    let idlest: PooledChannel | null = null
    for (const { idle } of this.#nodes.values()) {
      const [first] = idle
      if (first !== undefined && (idlest === null || first.idleSinceMs < idlest.idleSinceMs)) idlest = first
    }
    if (idlest === null) return false
    this.#discard(idlest)
    return this.#count < this.#limits.forwardsMax
  }

  #scheduleSweep(): void {
    this.#cancelSweep ??= this.#ports.clock.after(this.#limits.forwardIdleMs, () => {
      this.#cancelSweep = null
      const idleSinceMs = this.#ports.clock.monotonicMs() - this.#limits.forwardIdleMs
      let idleCount = 0
      for (const { idle } of this.#nodes.values()) {
        for (const pooled of [...idle]) if (pooled.idleSinceMs <= idleSinceMs) this.#discard(pooled)
        idleCount += idle.length
      }
      if (idleCount > 0) this.#scheduleSweep()
    })
  }
}
