/**
 * Keeps a burst of calls from delaying the sends and heartbeats of its connection, whose requests a broker handles one at a time.
 * Further writes wait in the client. Further reads take a second connection, because waiting would cost them their rate on a long link.
 *
 * Invariant: writes are sent in the order of their requests, and so are the reads of each API. A retry is a new request.
 */
import { Deque } from '../../base/deque.ts'
import { within } from '../../base/wait.ts'
import type { Clock } from '../../env/index.ts'
import type { ApiName } from '../../protocol/apis.ts'
import { abortable } from '../abortable-waits.ts'
import { ClientError } from '../client-error.ts'

/** The most reads of each API in flight on the connection, and the most writes at the start of a burst. */
const IN_FLIGHT_MAX = 16
/**
 * More writes may be in flight while each takes at most this many times as long as the quickest. That fills a long link. A slower write
 * is not replaced, so the connection empties if all are slow. The quickest is then measured again, because only a write with none
 * ahead of it tells a link that has become slow from a broker that is busy.
 */
const QUEUEING_FACTOR = 4
/** A write that takes at most `factor` times the quickest has met no line, and admits `growth` further ones. */
const IDLE = { factor: 1.25, growth: 3 }
/** How long a read waits for the second connection before it stays on the first, in ms. */
const MOVE_MS = 1000

/** The requests that never wait or move: they belong to their connection, or a broker handles them concurrently, or the client joins them. */
const DIRECT: ReadonlySet<ApiName> = new Set([
  ...(['ApiVersions', 'SaslHandshake', 'SaslAuthenticate', 'SchemaRegistry'] as const),
  ...(['Produce', 'MirrorBatches', 'RestoreBatches'] as const),
  ...(['InitProducerId', 'AddPartitionsToTxn', 'AddOffsetsToTxn', 'TxnOffsetCommit', 'EndTxn'] as const),
  ...([
    'JoinGroup',
    'SyncGroup',
    'Heartbeat',
    'LeaveGroup',
    'ConsumerGroupHeartbeat',
    'OffsetCommit',
  ] as const),
  ...(['ShareGroupHeartbeat', 'ShareFetch', 'ShareAcknowledge', 'FindJobs', 'AwaitJobs'] as const),
  ...(['GetKey', 'ChangeKeys', 'WatchKeys', 'RenewLeases', 'RevokeLease'] as const),
])
const READ = /Describe|^List|^Find|Fetch$|^Metadata$|^OffsetForLeaderEpoch$/

export interface Call<Connection, T> {
  readonly api: ApiName
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
  /** Whether a read takes the second connection even if it is alone. */
  readonly isApart: boolean
  /** Resolves with null if there is none to use. */
  readonly connectSecond: () => Promise<Connection | null>
  /** @param second - Null for the first connection. */
  readonly send: (second: Connection | null, timeoutMs: number) => Promise<T>
}

interface Reads {
  stayingCount: number
  movedCount: number
  /** Settles when the reads that have stayed have ended. */
  stayed: Promise<unknown>
}

export function isDirect(api: ApiName): boolean {
  return DIRECT.has(api)
}

export class CallLanes {
  readonly #clock: Clock
  readonly #reads = new Map<ApiName, Reads>()
  /** Each returns false if its write has stopped waiting. */
  readonly #waiting = new Deque<() => boolean>()
  #writeCount = 0
  #writesMax = IN_FLIGHT_MAX
  #quickestMs = Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** @throws {ClientError} As `send`, and `CLIENT_TIMED_OUT` or `CLIENT_ABORTED` for a call that was not sent. */
  run<Connection, T>(call: Call<Connection, T>): Promise<T> {
    if (!READ.test(call.api)) return this.#write(call)
    const reads = this.#reads.get(call.api) ?? { stayingCount: 0, movedCount: 0, stayed: Promise.resolve() }
    this.#reads.set(call.api, reads)
    if (call.isApart || reads.movedCount > 0 || reads.stayingCount >= IN_FLIGHT_MAX)
      return this.#move(call, reads)
    reads.stayingCount++
    const reading = call.send(null, call.timeoutMs)
    const leave = (): number => reads.stayingCount--
    reads.stayed = reading.then(leave, leave)
    return reading
  }

  async #move<Connection, T>(call: Call<Connection, T>, reads: Reads): Promise<T> {
    const { api, timeoutMs, signal } = call
    const startMs = this.#clock.monotonicMs()
    reads.movedCount++
    try {
      const ready = abortable(Promise.all([call.connectSecond(), reads.stayed]), `Cannot send ${api}`, signal)
      const [second = null] = (await within(this.#clock, Math.min(MOVE_MS, timeoutMs / 2), ready)) ?? []
      return await call.send(second, Math.max(1, timeoutMs - Math.floor(this.#clock.monotonicMs() - startMs)))
    } finally {
      reads.movedCount--
    }
  }

  /** A write that has waited still gets its whole timeout, because a timeout closes the connection. */
  async #write<Connection, T>(call: Call<Connection, T>): Promise<T> {
    if (this.#writeCount < this.#writesMax) this.#writeCount++
    else await this.#wait(call)
    const startMs = this.#clock.monotonicMs()
    try {
      const response = await call.send(null, call.timeoutMs)
      const tookMs = this.#clock.monotonicMs() - startMs
      this.#quickestMs = Math.min(this.#quickestMs, tookMs)
      if (tookMs > QUEUEING_FACTOR * this.#quickestMs) this.#writesMax--
      else if (this.#waiting.count > 0)
        this.#writesMax += tookMs <= IDLE.factor * this.#quickestMs ? IDLE.growth : 1
      else if (this.#writesMax > IN_FLIGHT_MAX) this.#writesMax--
      return response
    } finally {
      this.#leave()
    }
  }

  async #wait({
    api,
    timeoutMs,
    signal,
  }: Pick<Call<never, never>, 'api' | 'timeoutMs' | 'signal'>): Promise<void> {
    const state = { isWaiting: true, hasPlace: false }
    const admitted = new Promise<void>((resolve) =>
      this.#waiting.push(() => {
        resolve()
        return (state.hasPlace = state.isWaiting)
      }),
    )
    try {
      await within(this.#clock, timeoutMs, abortable(admitted, `Cannot send ${api}`, signal))
      if (state.hasPlace) return
      const message = `Cannot send ${api}: earlier calls of this client took all its time. Make fewer calls at once, or raise timeoutMs`
      throw new ClientError('CLIENT_TIMED_OUT', message, { retriable: true })
    } catch (error) {
      state.isWaiting = false
      if (state.hasPlace) this.#leave()
      throw error
    }
  }

  #leave(): void {
    this.#writeCount--
    if (this.#writeCount === 0) [this.#writesMax, this.#quickestMs] = [IN_FLIGHT_MAX, Infinity]
    while (this.#writeCount < this.#writesMax && this.#waiting.count > 0)
      if (this.#waiting.shift()!()) this.#writeCount++
  }
}
