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
 * - A muted connection keeps no large write waiting in the shared budgets, where it would stall other clients until the mute
 *   ends. New large writes stay unread in the socket. Writes that were already being received are started, and lengthen the
 *   client's delay.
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
  /** What its frame counts against: the shared budgets, the channel's `WaitingAccount`, or an account of the channel's owner. */
  chargedTo: 'budgets' | 'account' | 'owner' | null = null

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
  /** The budget for unsent responses on connections above their high-water mark, shared by all connections. */
  readonly responseBudget: ByteBudget
  readonly overlapOf: (frame: Uint8Array) => OverlapKind | null
  /** Decides for each waiting request whether it is still started when the peer disconnects, instead of being dropped. */
  readonly outlivesConnection?: ((frames: readonly Uint8Array[]) => readonly boolean[]) | undefined
  /** Schedules the start of client requests fairly. Absent for the requests of other nodes, which never wait for a turn. */
  readonly turns?: Turns | undefined
  readonly isReadOnly?: ((frame: Uint8Array) => boolean) | undefined
  readonly onRequest: (exchange: Exchange) => void
  readonly onClose: (reason: string) => void
}

export class ServerChannel {
  readonly connection: Connection
  readonly #options: ServerChannelOptions
  /** Requests in progress, and requests that wait to start, both in arrival order. */
  readonly #started = new Deque<Exchange>()
  readonly #waiting = new Deque<Exchange>()
  #inFlightMax: number
  #requestBytes = 0
  #writeBytes = 0
  /** The part of `#writeBytes` that is in `#waiting`. */
  #waitingWriteBytes = 0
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
  #wasMuted = false
  #isDeferring = false
  readonly #endWatchers = new SmallSet<() => void>()
  readonly #resume = (): void => this.#startWaiting()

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

  /** Starts no further request for `durationMs`, because the client has exceeded a quota. Responses are still sent. */
  mute(clock: Clock, durationMs: number): void {
    const untilMs = clock.monotonicMs() + durationMs
    if (this.isEnding || (this.#muted !== null && this.#muted.untilMs >= untilMs)) return
    this.#muted?.cancel()
    const cancel = clock.after(durationMs, () => {
      this.#muted = null
      this.#startWaiting()
    })
    this.#muted = { untilMs, cancel }
    this.#wasMuted = true
    if (this.#waitingWriteBytes > 0) this.#startWaiting()
    this.#regulate()
  }

  get #isMuted(): boolean {
    return this.#muted !== null
  }

  /**
   * Whether a large Produce request that has already been received is started although the connection is muted. That is allowed
   * only if the connection can stop reading further large messages (`deferLargeMessages`). If it cannot, leaving the request
   * waiting is the only way to slow the client down.
   */
  get #startsDespiteMute(): boolean {
    return this.#waitingWriteBytes > 0 && this.connection.deferLargeMessages !== undefined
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
    if (this.#account === null) {
      this.#take(exchange)
      this.#waitingWriteBytes += exchange.writeBytes
    }
    this.#waiting.push(exchange)
    if (!this.#isStarting) this.#startWaiting()
    if (exchange.chargedTo === null && !this.#isClosed) this.#park(exchange)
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
   * Stops charging a request to its user's `WaitingAccount` when the request starts (see `restrict`). Only a pipelined request is
   * then charged to the shared budgets, because it cannot wait for long.
   */
  #unpark(exchange: Exchange): void {
    if (exchange.chargedTo === 'account') {
      this.#accountBytes -= exchange.frame.length
      this.#account!.release(exchange.frame.length)
    }
    if (exchange.overlap === null) exchange.chargedTo = 'owner'
    else this.#take(exchange)
  }

  #startWaiting(): void {
    if (this.#isStarting || this.#isClosed || this.#isDraining) return
    this.#isStarting = true
    try {
      for (let next = this.#waiting.peek(); next !== undefined; next = this.#waiting.peek()) {
        if (this.#isCongested() || (this.#isMuted && !this.#startsDespiteMute)) break
        // Checking the first started request is enough, because all requests in progress have the same overlap kind.
        const first = this.#started.peek()
        if (first !== undefined && (next.overlap === null || next.overlap !== first.overlap)) break
        if (!this.#takeTurn(next)) break
        this.#waiting.shift()
        this.#started.push(next)
        if (next.chargedTo === 'budgets') this.#waitingWriteBytes -= next.writeBytes
        else this.#unpark(next)
        this.#options.onRequest(next)
      }
    } finally {
      // Reset the flag even if `onRequest` throws. The caller handles the exception, and later requests must not wait forever.
      this.#isStarting = false
    }
    this.#regulate()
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
   * When the connection closes, starts the pipelined requests that were only waiting for a mute to end or for their turn. A
   * producer with acks=0 may close as soon as it has sent.
   */
  #startHeldBack(): void {
    const overlap = (this.#started.peek() ?? this.#waiting.peek())?.overlap ?? null
    // Also start a non-pipelined request that was only waiting for its share of event-loop time, because it would have started on
    // arrival on a less busy broker. A read-only request can be dropped.
    const first = this.#waiting.peek()
    const isOwed = this.#muted === null && this.#account === null && first !== undefined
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

  /**
   * Stops reading large messages while the connection is muted for a quota. If the client was muted before, reading also stops
   * while one of its Produce requests waits to start, because that request may mute it again.
   */
  #regulateLargeMessages(): void {
    const isDeferring = this.#isMuted || (this.#wasMuted && this.#waitingWriteBytes > 0)
    if (isDeferring === this.#isDeferring) return
    this.#isDeferring = isDeferring
    this.connection.deferLargeMessages?.(isDeferring)
  }

  #regulate(): void {
    this.#regulateLargeMessages()
    const { requestBudget } = this.#options
    const overBudget = requestBudget.isExhausted && this.#requestBytes > 0
    if (overBudget) requestBudget.whenAvailable(this.#resume)
    // An idle muted connection is still read, so that its end is noticed.
    const isHeldBack = (this.#isMuted && this.#waiting.count > 0) || this.#accountBytes > SHORT_MESSAGE_BYTES
    if (isHeldBack || overBudget || this.inFlight >= this.#inFlightMax || this.#isCongested()) this.#pause()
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
    const isDelayed = this.#muted !== null || this.#turn === 'awaited'
    if (isDelayed && !this.#isDraining && !this.#isRejected) this.#startHeldBack()
    this.#startAfterDisconnect()
    this.#options.requestBudget.forget(this.#resume)
    this.#release(this.#requestBytes, 0)
    this.#account?.release(this.#accountBytes)
    this.#accountBytes = 0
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
