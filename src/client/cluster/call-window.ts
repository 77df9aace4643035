/**
 * Limits the calls that are in flight on one connection. A broker handles them one at a time, so a burst would keep the
 * sends, heartbeats and acknowledgements behind it waiting. Further calls wait in the client, in order.
 *
 * Invariant: the window grows only while a call takes about one round trip. So it fills a long link, and stays small for slow calls.
 */
import { Deque } from '../../base/deque.ts'
import { within } from '../../base/wait.ts'
import type { Clock } from '../../env/index.ts'
import type { ApiName } from '../../protocol/apis.ts'
import { abortable } from '../abortable-waits.ts'
import { ClientError } from '../client-error.ts'

const SIZE = { min: 4, max: 256 }
/** A call is quick if it takes at most twice as long as the quickest one, and this many ms. */
const SLACK_MS = 5

/** The requests that need no place: those that must not wait, and those that a broker handles concurrently or the client joins. */
const UNLIMITED: ReadonlySet<ApiName> = new Set([
  ...(['ApiVersions', 'SaslHandshake', 'SaslAuthenticate'] as const),
  ...(['Produce', 'MirrorBatches', 'RestoreBatches', 'FindJobs'] as const),
  ...(['InitProducerId', 'AddPartitionsToTxn', 'AddOffsetsToTxn', 'TxnOffsetCommit', 'EndTxn'] as const),
  ...([
    'JoinGroup',
    'SyncGroup',
    'Heartbeat',
    'LeaveGroup',
    'ConsumerGroupHeartbeat',
    'OffsetCommit',
  ] as const),
  ...(['ShareGroupHeartbeat', 'ShareFetch', 'ShareAcknowledge'] as const),
  ...(['GetKey', 'ChangeKeys', 'RenewLeases', 'RevokeLease'] as const),
])

export function needsPlace(api: ApiName): boolean {
  return !UNLIMITED.has(api)
}

export class CallWindow {
  readonly #clock: Clock
  /** Each returns false if its call has stopped waiting. */
  readonly #waiting = new Deque<() => boolean>()
  #size = SIZE.min
  #inFlightCount = 0
  #quickestMs = Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** @param send - Gets what is left of the timeout. @throws {ClientError} `CLIENT_TIMED_OUT` or `CLIENT_ABORTED` if it was not sent. */
  async run<T>(
    attempted: string,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    send: (timeoutMs: number) => Promise<T>,
  ): Promise<T> {
    if (this.#inFlightCount < this.#size) this.#inFlightCount++
    else timeoutMs = await this.#wait(attempted, timeoutMs, signal)
    const startMs = this.#clock.monotonicMs()
    try {
      const response = await send(timeoutMs)
      const tookMs = this.#clock.monotonicMs() - startMs
      this.#quickestMs = Math.min(this.#quickestMs, tookMs)
      const step = tookMs <= 2 * this.#quickestMs + SLACK_MS ? 1 : -1
      this.#size = Math.max(SIZE.min, Math.min(SIZE.max, this.#size + step))
      return response
    } finally {
      this.#leave()
    }
  }

  async #wait(attempted: string, timeoutMs: number, signal: AbortSignal | undefined): Promise<number> {
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs
    const state = { isWaiting: true, hasPlace: false }
    const admitted = new Promise<true>((resolve) =>
      this.#waiting.push(() => {
        resolve(true)
        return (state.hasPlace = state.isWaiting)
      }),
    )
    try {
      await within(this.#clock, timeoutMs, abortable(admitted, attempted, signal))
      const leftMs = Math.ceil(deadlineMs - this.#clock.monotonicMs())
      if (state.hasPlace && leftMs > 0) return leftMs
      const message = `${attempted}: earlier calls of this client took its ${timeoutMs} ms. Make fewer calls at once, or raise timeoutMs`
      throw new ClientError('CLIENT_TIMED_OUT', message, { retriable: true })
    } catch (error) {
      state.isWaiting = false
      if (state.hasPlace) this.#leave()
      throw error
    }
  }

  #leave(): void {
    this.#inFlightCount--
    while (this.#inFlightCount < this.#size && this.#waiting.count > 0)
      if (this.#waiting.shift()!()) this.#inFlightCount++
    // The next burst may be of slower calls.
    if (this.#inFlightCount === 0) this.#size = SIZE.min
  }
}
