/**
 * The broker's end of one connection. It starts requests in order, sends responses in order, and applies backpressure
 * to a peer that does not read its responses.
 *
 * Data plane: allocates one `Exchange` per request and nothing else.
 *
 * Invariants:
 * - Responses are sent in request order, whatever order they complete in.
 * - A request starts when all earlier ones have completed, as in Kafka, so a client reads its own writes. The exception
 *   is a run of requests of one `OverlapKind`, such as Produce. These start on arrival, so that one disk sync can serve
 *   them all, and their handlers apply them in that order.
 * - A client's request also waits for its turn on the thread (base/turns.ts).
 * - Reading pauses while `inFlightMax` requests lack a response, while the shared request budget is exhausted, or while
 *   more than `sendHighWaterBytes` of responses are unsent (docs/development/faults.md X19, X20). Further requests from
 *   a chunk that was already received wait here, unstarted.
 * - A muted connection starts no request. It is still read, because its close arrives behind its requests, and a write that the
 *   client has abandoned must not start later. These held requests count against `heldBudget` instead of the shared budgets, where
 *   they would stall other clients until the mute ends. If there is no capacity for them, see `#isPeerConfirmed`.
 */
import { BufferLease, type BufferPool } from '../base/buffer-pool.ts'
import { Deque } from '../base/deque.ts'
import { SmallSet } from '../base/small-set.ts'
import { SLICE_MS, type Turns } from '../base/turns.ts'
import type { Cancel, Clock, Connection } from '../env/index.ts'
import { SHORT_MESSAGE_BYTES } from '../env/network.ts'
import { apis } from '../protocol/apis.ts'
import type { ByteBudget } from './byte-budget.ts'

/** Requests of the same kind may be in progress at the same time. */
export type OverlapKind = number

/**
 * The time slice for pipelined writes, in ms. It is longer than usual, because writes that start in one event-loop turn share
 * their file writes, their sync and their replica fetch.
 */
const PIPELINED_SLICE_MS = 4
/**
 * A connection that has sent a large Produce request is scheduled as a bulk producer until it sends this many small ones in a
 * row. A single small request proves nothing, because bulk producers send some too.
 */
const BULK_SMALL_WRITES = 16
/** The time slice for SASL logins, in ms. Logins in progress must finish faster than TLS handshakes admit new ones. */
const LOGIN_SLICE_MS = 2
/** The `heldBudget` of a broker. Once it is full, requests stay in their sockets; no client is rejected or delayed for it. */
export const HELD_BYTES_MAX = 32 * 1024 * 1024
/** One connection's part of `heldBudget`. Most producers have at most five requests of 1 MiB in flight. */
const CONNECTION_HELD_BYTES_MAX = 8 * 1024 * 1024
/** The memory of a held request besides its frame, so that `heldBudget` also bounds their number. */
const HELD_OVERHEAD_BYTES = 512
/** The shortest mute after which the peer is probed, in ms. Between shorter ones, the responses serve as probes. */
const PROBED_MUTE_MS_MIN = 250
/** How often a mute checks whether it is lifted, in ms. */
const LIFT_CHECK_MS = 1000
const SASL_AUTHENTICATE = apis.SaslAuthenticate.key

/** One request and, later, its response. */
export class Exchange {
  /** The request message, which the handler owns. */
  readonly frame: Uint8Array
  readonly channel: ServerChannel
  /** The kind of requests that this one may run concurrently with. Null if it must run alone. */
  readonly overlap: OverlapKind | null
  /** Invariant: set once, by `respond`. */
  response: readonly Uint8Array[] | null | undefined = undefined
  /** The lease on the response's buffers. It is released once the connection no longer refers to the response. See `Connection.whenSent`. */
  lease: BufferLease | null = null
  /** What its frame counts against: the shared budgets, `heldBudget`, the channel's `WaitingAccount`, or an account of the channel's owner. */
  chargedTo: 'budgets' | 'held' | 'account' | 'owner' | null = null

  constructor(channel: ServerChannel, frame: Uint8Array, overlap: OverlapKind | null) {
    this.channel = channel
    this.frame = frame
    this.overlap = overlap
  }

  /** The bytes that this request takes from `writeBudget`: its size if it is a large pipelined request, or else 0. */
  get writeBytes(): number {
    return this.overlap !== null && this.frame.length > SHORT_MESSAGE_BYTES ? this.frame.length : 0
  }

  /** The lease for the buffers of the response. Every read that uses it must end before `respond`. */
  leaseFrom(pool: BufferPool): BufferLease {
    return (this.lease ??= new BufferLease(pool))
  }

  /** @param response - Null if the request has no response (Produce with acks=0). */
  respond(response: readonly Uint8Array[] | null): void {
    if (this.response !== undefined) return
    this.response = response
    this.channel.onResponse()
  }
}

/** Accounts for the memory of one user's requests that were received but cannot start yet. */
export interface WaitingAccount {
  readonly user?: string
  /** @returns Why the connection must close instead, or null. */
  readonly take: (bytes: number) => string | null
  readonly release: (bytes: number) => void
}

export interface ServerChannelOptions {
  /** The number of requests without a response at which reading pauses. */
  readonly inFlightMax: number
  /** The next request waits while more response bytes than this are unsent. */
  readonly sendHighWaterBytes: number
  /** The budget for the bytes of requests without a response, shared by all connections. */
  readonly requestBudget: ByteBudget
  /**
   * A second budget, for the large pipelined requests only. The listener reads no further large request while it is full. Long
   * polls are left out, because they could keep it full indefinitely.
   */
  readonly writeBudget?: ByteBudget
  /** The budget for the requests that wait for a mute to end, shared by all connections. Absent: none is read ahead. @internal */
  readonly heldBudget?: ByteBudget
  /** The budget for unsent responses on connections above their high-water mark, shared by all connections. */
  readonly responseBudget: ByteBudget
  readonly overlapOf: (frame: Uint8Array) => OverlapKind | null
  /** Decides for each waiting request whether it is still started when the peer disconnects, instead of being dropped. */
  readonly outlivesConnection?: ((frames: readonly Uint8Array[]) => readonly boolean[]) | undefined
  /** Schedules the start of client requests fairly. Absent for the requests of other nodes, which never wait for a turn. */
  readonly turns?: Turns | undefined
  readonly isReadOnly?: ((frame: Uint8Array) => boolean) | undefined
  readonly isNearConnectionLimit?: () => boolean
  readonly onRequest: (exchange: Exchange) => void
  readonly onClose: (reason: string) => void
}

export class ServerChannel {
  readonly connection: Connection
  /** Called when a request arrives that cannot start yet. The one request in progress may set it, to end its wait early. */
  onQueued: (() => void) | null = null
  readonly #options: ServerChannelOptions
  /** Requests in progress, and requests that wait to start, both in arrival order. */
  readonly #started = new Deque<Exchange>()
  readonly #waiting = new Deque<Exchange>()
  #inFlightMax: number
  #requestBytes = 0
  #writeBytes = 0
  /** This connection's share of `heldBudget`, and the number of requests in `#waiting` that make it up. */
  #heldBytes = 0
  #heldCount = 0
  #heldBytesMax = CONNECTION_HELD_BYTES_MAX
  /**
   * The limit for held requests that start when the connection closes, and so exceed the quota. The client's excess is subtracted,
   * because it would otherwise gain this much with each new connection.
   */
  #unawaitedBytesMax = CONNECTION_HELD_BYTES_MAX
  /** This connection's share of `responseBudget`; 0 unless it is congested. */
  #congestedBytes = 0
  #account: WaitingAccount | null = null
  #accountBytes = 0
  #isPaused = false
  #isClosed = false
  #isStarting = false
  #turn: 'none' | 'awaited' | 'granted' = 'none'
  #awaitedSinceMs = 0
  #turnWaitMs = 0
  #smallWritesLeft = 0
  /** Set by `closeWhenIdle`; no further request starts. */
  #isDraining = false
  /** Set by `close`. */
  #isRejected = false
  #muted: { readonly untilMs: number; readonly cancel: Cancel } | null = null
  /** Whether the last request to arrive used up the capacity to hold. Reading pauses only then, so never within a large message. */
  #isHoldFull = false
  /**
   * How many requests may be in progress when a held one starts: one after a quota's mute, and one more with each response since.
   * A forwarded request mutes its connection only with its response, so all held requests would otherwise start at once.
   */
  #heldWindow = Infinity
  #wasMuted = false
  /** `unknown`: reading has stopped during a mute, so the peer may have closed unnoticed. */
  #peer: 'present' | 'unknown' | 'probed' = 'present'
  /** Whether reading has stopped since the mute began. */
  #hasStopped = false
  #isDeferring = false
  readonly #endWatchers = new SmallSet<() => void>()
  readonly #resume = (): void => this.#startWaiting()
  readonly #admitsLarge = (): boolean => {
    const mayHold = this.#mayHold
    if (!mayHold && this.#muted !== null) this.#hasStopped = true
    return mayHold
  }

  constructor(connection: Connection, options: ServerChannelOptions) {
    this.connection = connection
    this.#options = options
    this.#inFlightMax = options.inFlightMax
    connection.onMessage = (frame) => this.#receive(frame)
    connection.onDrain = () => {
      this.#accountCongestion()
      this.#startWaiting()
    }
    connection.onClose = (reason) => this.#closed(reason)
  }

  /** Whether the connection is closed or closing, in which case delayed requests should complete now. */
  get isEnding(): boolean {
    return this.#isClosed || this.#isDraining
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** The number of received requests whose response has not been sent. */
  get inFlight(): number {
    return this.#started.count + this.#waiting.count
  }

  /** Whether this connection's listener, address or user has few connections left. */
  get isNearConnectionLimit(): boolean {
    return this.#options.isNearConnectionLimit?.() ?? false
  }

  /** Whether a request waits for those in progress. */
  get hasQueued(): boolean {
    return this.#waiting.count > 0
  }

  /** The total time that this connection's requests have waited for their turns. Deadlines must not count it against the client. */
  get turnWaitMs(): number {
    return (
      this.#turnWaitMs + (this.#turn === 'awaited' ? this.#options.turns!.nowMs - this.#awaitedSinceMs : 0)
    )
  }

  /** Called by `Exchange.respond`. Sends the responses that are next in order, then starts waiting requests. */
  onResponse(): void {
    if (this.#isClosed) return
    const startedCount = this.#started.count
    for (let next = this.#started.peek(); next?.response !== undefined; next = this.#started.peek()) {
      this.#started.shift()
      if (next.chargedTo === 'budgets') this.#release(next.frame.length, next.writeBytes)
      if (next.response !== null) this.connection.send(next.response)
      const { lease } = next
      if (lease?.isEmpty === false) this.connection.whenSent?.(() => lease.release())
    }
    if (this.#started.count === startedCount) return
    if (this.#wasMuted && this.#muted === null) this.#heldWindow += startedCount - this.#started.count
    const isCongested = this.#isCongested()
    if (isCongested) this.#accountCongestion()
    if (this.#isDraining && this.#started.count === 0) this.connection.close()
    else if (isCongested || this.#isPaused || this.#waiting.count > 0) this.#startWaiting()
  }

  /** Lowers `inFlightMax`; Infinity restores it. Takes effect with the next request or response. */
  limitInFlight(count: number): void {
    this.#inFlightMax = Math.min(count, this.#options.inFlightMax)
  }

  get isRestricted(): boolean {
    return this.#account !== null
  }

  /**
   * Moves this connection's long-lived memory off the shared budgets: long polls, the requests queued behind them, and unread
   * responses. A client could hold that memory indefinitely, and so stall all other clients. The queued requests are charged to
   * `account` instead, and the channel's owner must account for the long polls and the responses.
   */
  restrict(account: WaitingAccount): void {
    this.#account = account
  }

  /** Calls `watcher` once when `isEnding` becomes true. */
  watchEnd(watcher: () => void): void {
    this.#endWatchers.add(watcher)
  }

  unwatchEnd(watcher: () => void): void {
    this.#endWatchers.delete(watcher)
  }

  /**
   * Starts no further request for `durationMs`, because the client has exceeded a quota. Responses are still sent.
   *
   * @param isLifted - Ends the mute early if it returns true. It is called once a second.
   * @param excessBytes - How far the client is over its producer quota, on all of its connections.
   */
  mute(clock: Clock, durationMs: number, isLifted?: () => boolean, excessBytes = 0): void {
    const untilMs = clock.monotonicMs() + durationMs
    if (this.isEnding || (this.#muted !== null && this.#muted.untilMs >= untilMs)) return
    this.#muted?.cancel()
    const wait = (leftMs: number): void => {
      const isLast = isLifted === undefined || leftMs <= LIFT_CHECK_MS
      const cancel = clock.after(isLast ? leftMs : LIFT_CHECK_MS, () => {
        if (isLast || isLifted()) this.#unmute(durationMs)
        else wait(Math.max(0, untilMs - clock.monotonicMs()))
      })
      this.#muted = { untilMs, cancel }
    }
    wait(durationMs)
    this.#wasMuted = true
    this.#unawaitedBytesMax = Math.max(1, CONNECTION_HELD_BYTES_MAX - excessBytes)
    if (isLifted !== undefined) this.#heldWindow = 1
    if (this.#waiting.count > this.#heldCount) this.#holdWaiting()
    this.#regulate()
  }

  #unmute(durationMs: number): void {
    this.#muted = null
    if (this.#hasStopped && durationMs >= PROBED_MUTE_MS_MIN) this.#peer = 'unknown'
    this.#hasStopped = false
    this.#startWaiting()
  }

  /** Whether a request that arrives now is held. */
  get #isHolding(): boolean {
    return this.#muted !== null || this.#heldCount > 0 || this.#peer === 'probed'
  }

  get #mayHold(): boolean {
    return this.#heldBytes < this.#heldBytesMax && this.#options.heldBudget?.isExhausted === false
  }

  #hold(exchange: Exchange): void {
    const bytes = exchange.frame.length + HELD_OVERHEAD_BYTES
    exchange.chargedTo = 'held'
    this.#heldCount++
    this.#heldBytes += bytes
    this.#options.heldBudget?.take(bytes)
    const isLimited = this.#heldBytes >= this.#unawaitedBytesMax && !this.#isAwaitedWrite(exchange)
    this.#heldBytesMax = isLimited ? this.#unawaitedBytesMax : CONNECTION_HELD_BYTES_MAX
  }

  /** Moves the requests that arrived before the mute out of the shared budgets. They may fill `heldBudget` to twice its limit. */
  #holdWaiting(): void {
    const { heldBudget } = this.#options
    for (const exchange of this.#waiting) {
      if (heldBudget === undefined || heldBudget.usedBytes >= 2 * heldBudget.limitBytes) return
      if (exchange.chargedTo !== 'budgets') continue
      this.#hold(exchange)
      this.#release(exchange.frame.length, exchange.writeBytes)
    }
  }

  /** Whether the request is a pipelined one that is dropped if its connection closes during a mute. */
  #isAwaitedWrite({ frame, overlap }: Exchange): boolean {
    return overlap !== null && this.#options.outlivesConnection?.([frame])[0] !== true
  }

  /**
   * Whether `next` may start after a mute during which reading stopped. The client may have given up long ago, with its close still
   * behind unread requests. A write therefore first waits for a probe, which closes such a connection. A write with acks=0 does
   * not: the probe would make the client's host discard the records that it has yet to deliver.
   */
  #isPeerConfirmed(next: Exchange): boolean {
    if (this.#peer === 'probed') return false
    if (next.overlap === null) return true
    if (this.connection.probe === undefined || !this.#isAwaitedWrite(next)) {
      this.#peer = 'present'
      return true
    }
    if (this.#started.count > 0) return false
    this.#peer = 'probed'
    this.connection.probe(() => {
      this.#peer = 'present'
      this.#startWaiting()
    })
    return false
  }

  /** Closes because the peer misbehaved. */
  close(reason: string): void {
    this.#isRejected = true
    this.connection.close(reason)
  }

  /** Closes once the requests in progress have completed. Waiting ones are dropped, as if never received. */
  closeWhenIdle(): void {
    this.#isDraining = true
    this.#pause()
    this.#wakeEndWatchers()
    if (this.#started.count === 0) this.connection.close()
  }

  #receive(frame: Uint8Array): void {
    if (this.#isDraining) return
    const exchange = new Exchange(this, frame, this.#options.overlapOf(frame))
    if (this.#isHolding) {
      this.#hold(exchange)
      this.#isHoldFull = !this.#mayHold
    } else if (this.#account === null) this.#take(exchange)
    this.#waiting.push(exchange)
    if (!this.#isStarting) this.#startWaiting()
    if (exchange.chargedTo === null && !this.#isClosed) this.#park(exchange)
    if (this.hasQueued) this.onQueued?.()
  }

  #take(exchange: Exchange): void {
    exchange.chargedTo = 'budgets'
    this.#requestBytes += exchange.frame.length
    this.#options.requestBudget.take(exchange.frame.length)
    this.#writeBytes += exchange.writeBytes
    this.#options.writeBudget?.take(exchange.writeBytes)
  }

  #park(exchange: Exchange): void {
    const limit = this.#account!.take(exchange.frame.length)
    if (limit !== null) {
      this.close(limit)
      return
    }
    exchange.chargedTo = 'account'
    this.#accountBytes += exchange.frame.length
    this.#regulate()
  }

  /**
   * Stops charging a request to `heldBudget` or its user's `WaitingAccount` when the request starts. On a restricted connection (see
   * `restrict`), only a pipelined request is then charged to the shared budgets, because it cannot wait for long.
   */
  #unpark(exchange: Exchange): void {
    if (exchange.chargedTo === 'account') {
      this.#accountBytes -= exchange.frame.length
      this.#account!.release(exchange.frame.length)
    } else if (exchange.chargedTo === 'held') {
      const bytes = exchange.frame.length + HELD_OVERHEAD_BYTES
      this.#heldCount--
      this.#heldBytes -= bytes
      this.#options.heldBudget?.release(bytes)
    }
    if (exchange.overlap === null && this.#account !== null) exchange.chargedTo = 'owner'
    else this.#take(exchange)
  }

  #startWaiting(): void {
    if (this.#isStarting || this.#isClosed || this.#isDraining) return
    this.#isStarting = true
    try {
      for (let next = this.#waiting.peek(); next !== undefined; next = this.#waiting.peek()) {
        if (this.#isCongested() || this.#muted !== null) break
        // Checking the first started request is enough, because all requests in progress have the same overlap kind.
        const first = this.#started.peek()
        if (first !== undefined && (next.overlap === null || next.overlap !== first.overlap)) break
        // Held requests were read regardless of the limits on requests in progress, so those limits apply now.
        if (next.chargedTo === 'held' && first !== undefined && this.#isAtLimit) break
        if (this.#peer !== 'present' && !this.#isPeerConfirmed(next)) break
        if (!this.#takeTurn(next)) break
        this.#waiting.shift()
        this.#started.push(next)
        if (next.chargedTo !== 'budgets') this.#unpark(next)
        this.#options.onRequest(next)
      }
    } finally {
      // Reset the flag even if `onRequest` throws. The caller handles the exception, and later requests must not wait forever.
      this.#isStarting = false
    }
    this.#regulate()
  }

  get #isAtLimit(): boolean {
    return (
      this.#started.count >= Math.min(this.#inFlightMax, this.#heldWindow) ||
      this.#options.requestBudget.isExhausted
    )
  }

  /** @returns False if the request must wait; it is then started later. */
  #takeTurn({ frame, overlap }: Exchange): boolean {
    const { turns } = this.#options
    if (turns === undefined) return true
    if (this.#turn === 'awaited') return false
    if (this.#turn === 'granted') {
      this.#turn = 'none'
      return true
    }
    const apiKey = frame.length < 2 ? 0 : (frame[0]! << 8) | frame[1]!
    // Queue by API, size and user, so that a small request does not wait behind large ones, or behind those of another API or user.
    const shared = 2 * apiKey + Number(frame.length > SHORT_MESSAGE_BYTES)
    const kind = this.#account === null ? shared : `${shared} ${this.#account.user ?? ''}`
    let sliceMs = apiKey === SASL_AUTHENTICATE ? LOGIN_SLICE_MS : SLICE_MS
    if (overlap !== null) sliceMs = this.#sliceOfWrite(turns, frame.length > SHORT_MESSAGE_BYTES)
    if (turns.mayStart(kind, sliceMs)) return true
    this.#turn = 'awaited'
    this.#awaitedSinceMs = turns.nowMs
    turns.wait(kind, () => this.#onTurn(), sliceMs)
    return false
  }

  #sliceOfWrite(turns: Turns, isLarge: boolean): number {
    if (isLarge) {
      this.#smallWritesLeft = BULK_SMALL_WRITES
      return turns.isContended ? SLICE_MS : PIPELINED_SLICE_MS
    }
    if (this.#smallWritesLeft > 0) this.#smallWritesLeft--
    else turns.noteSmallWrite()
    return PIPELINED_SLICE_MS
  }

  #onTurn(): void {
    this.#turnWaitMs = this.turnWaitMs
    this.#turn = 'granted'
    try {
      this.#startWaiting()
    } catch (error) {
      // Close the connection here, because no socket read is in progress whose caller could handle the error.
      this.close(`unexpected error: ${error instanceof Error ? error.message : String(error)}`)
    }
    this.#dropUnusedTurn()
  }

  #dropUnusedTurn(): void {
    if (this.#turn === 'granted') this.#turn = 'none'
  }

  /**
   * When the connection closes, starts the requests that were only waiting for their turn. Those that a mute has delayed are left to
   * `#startAfterDisconnect`, because starting them all would exceed the quota.
   */
  #startHeldBack(): void {
    const overlap = (this.#started.peek() ?? this.#waiting.peek())?.overlap ?? null
    // Also start a non-pipelined request that was only waiting for its share of event-loop time, because it would have started on
    // arrival on a less busy broker. A read-only request can be dropped.
    const first = this.#waiting.peek()
    const isOwed = this.#account === null && first !== undefined
    if (overlap === null && isOwed && this.#options.isReadOnly?.(first.frame) !== true)
      this.#options.onRequest(this.#waiting.shift()!)
    if (overlap === null) return
    for (let next = this.#waiting.peek(); next?.overlap === overlap; next = this.#waiting.peek()) {
      this.#waiting.shift()
      this.#options.onRequest(next)
    }
  }

  /**
   * Starts the waiting requests that must run even though the connection has closed. They do not wait for the requests in
   * progress, whose responses can no longer be read.
   */
  #startAfterDisconnect(): void {
    const waiting = Array.from({ length: this.#waiting.count }, () => this.#waiting.shift()!)
    const outlives = this.#options.outlivesConnection?.(waiting.map(({ frame }) => frame))
    for (const [index, next] of waiting.entries()) {
      if (this.#isDraining || this.#isRejected) return
      if (outlives?.[index] === true) this.#options.onRequest(next)
    }
  }

  #isCongested(): boolean {
    return this.connection.bufferedBytes > this.#options.sendHighWaterBytes
  }

  #accountCongestion(): void {
    const bytes = this.#account === null && this.#isCongested() ? this.connection.bufferedBytes : 0
    if (bytes > this.#congestedBytes) this.#options.responseBudget.take(bytes - this.#congestedBytes)
    else this.#options.responseBudget.release(this.#congestedBytes - bytes)
    this.#congestedBytes = bytes
  }

  /** Without capacity to hold it, a large request stays in the socket, where it takes none of the memory for arriving requests. */
  #regulateLargeMessages(): void {
    // A request that waits for its turn may mute the connection again.
    const isDeferring = this.#isHolding || (this.#wasMuted && this.#waiting.count > 0)
    if (!isDeferring && !this.#isDeferring) return
    this.#isDeferring = isDeferring
    this.connection.deferLargeMessages?.(isDeferring, this.#admitsLarge)
  }

  #regulate(): void {
    this.#regulateLargeMessages()
    const { requestBudget } = this.#options
    const overBudget = requestBudget.isExhausted && this.#requestBytes > 0
    if (overBudget) requestBudget.whenAvailable(this.#resume)
    if (this.#isHoldFull) this.#isHoldFull = this.#heldCount > 0 && !this.#mayHold
    const isHeldBack = this.#isHoldFull || this.#accountBytes > SHORT_MESSAGE_BYTES
    const isFull = this.inFlight - this.#heldCount >= this.#inFlightMax
    if (isHeldBack || overBudget || isFull || this.#isCongested()) this.#pause()
    else if (this.#isPaused) {
      this.#isPaused = false
      this.connection.resume()
    }
  }

  #wakeEndWatchers(): void {
    const watchers = this.#endWatchers.toArray()
    this.#endWatchers.clear()
    for (const watcher of watchers) watcher()
  }

  #pause(): void {
    if (this.#muted !== null) this.#hasStopped = true
    if (this.#isPaused) return
    this.#isPaused = true
    this.connection.pause()
  }

  #release(bytes: number, writeBytes: number): void {
    this.#writeBytes -= writeBytes
    this.#options.writeBudget?.release(writeBytes)
    this.#requestBytes -= bytes
    this.#options.requestBudget.release(bytes)
  }

  #closed(reason: string): void {
    this.#isClosed = true
    this.#muted?.cancel()
    const isDelayed = this.#turn === 'awaited' && !this.#isHolding
    if (isDelayed && !this.#isDraining && !this.#isRejected) this.#startHeldBack()
    this.#startAfterDisconnect()
    this.#options.requestBudget.forget(this.#resume)
    this.#release(this.#requestBytes, 0)
    this.#account?.release(this.#accountBytes)
    this.#accountBytes = 0
    this.#options.heldBudget?.release(this.#heldBytes)
    this.#options.responseBudget.release(this.#congestedBytes)
    this.#congestedBytes = 0
    this.#started.clear()
    this.#waiting.clear()
    this.#wakeEndWatchers()
    // Release this connection's share of `writeBudget` only after the end watchers have run, because they may charge some of
    // these bytes to the budget again for writes that are still pending.
    this.#release(0, this.#writeBytes)
    this.#options.onClose(reason)
  }
}
