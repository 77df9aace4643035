/**
 * Decides how a loop with a handler gives up its work. A "gap" is an unfinished record below a finished one. Only `orderByKey` leaves
 * gaps, and the finished records above a gap are delivered again unless it is filled.
 *
 *   Cause              Gaps may start            Signals abort                  Running calls are awaited
 *   a requested stop   during the grace          after the grace                for `drainTimeoutMs`, or the wait of `close()`
 *   a failure          no                        at once                        the same
 *   a revocation       for `revocationFillMs`    no                             until they end
 *   a loss             no                        at once (rebalance.ts)         no, and their results do not count
 *   a seek or a reset  no                        no                             until they end, and their results do not count
 *
 * Plain `run` and `transform` have no backlog, and so no grace: each of their calls has one record, and later records wait for it.
 */
import { Alarm } from '../../../base/alarm.ts'
import { onAbort } from '../../../base/on-abort.ts'
import type { Clock } from '../../../env/index.ts'
import { toError } from '../../client-error.ts'
import { HandlerSignals } from './handler-signals.ts'
import type { RunningHandlers } from './running-handlers.ts'

/** The longest time for which gaps are filled, in ms. In a revocation of the classic protocol, the whole group waits meanwhile. */
const FILL_MS_MAX = 10_000
/** A stop's grace ends this long before the wait for handlers does, in ms, so that aborted handlers have time to return. A short wait is halved instead. */
const ABORT_MARGIN_MS = 1_000

/** How long a revocation fills gaps, in ms. The coordinator allows `handlerTimeoutMs` for the whole revocation. */
export function revocationFillMs(handlerTimeoutMs: number): number {
  return Math.min(FILL_MS_MAX, handlerTimeoutMs / 2)
}

/** The unfinished records that a loop holds in memory. */
export interface Backlog {
  /** Whether a gap will still start, although no call of its partition is running. */
  readonly isWaiting: boolean
  /** Takes no further record, and starts only gaps, until `endMs` on the monotonic clock. */
  fillGaps(endMs: number): void
  /** Starts no further record. */
  close(): void
  /** Logs how many finished records will be delivered again, if there are any. */
  warnOfRepeats(): void
}

export interface HandoverPorts {
  readonly clock: Clock
  readonly handlers: RunningHandlers
  /** Aborted when the consumer begins to close. */
  readonly closeSignal: AbortSignal
  /** Whether a failure of the member has closed the consumer. */
  hasFailed(): boolean
}

export interface StoppableLoop {
  readonly backlog: Backlog | null
  /** Takes records until `stopSignal` aborts. @throws The same errors as a loop over the consumer. */
  read(): Promise<void>
  /** Resolves when no call is running, and none will start. It is called after `read` has ended. */
  whenIdle(): Promise<unknown>
}

export class Handover {
  readonly signals: HandlerSignals
  /** Whether `stopSignal` has aborted. */
  isStopping = false
  /** Whether the grace is over, so that no call may start. */
  isAborted = false
  /** The error that ends the loop, or null. */
  failure: Error | null = null
  readonly #ports: HandoverPorts
  readonly #signal: AbortSignal | undefined
  readonly #stop = new AbortController()
  readonly #abort = new AbortController()
  readonly #graceAlarm: Alarm
  #backlog: Backlog | null = null

  /** @param signal - The application's signal for the loop. @param concurrency - How many calls may share a partition. */
  constructor(ports: HandoverPorts, signal: AbortSignal | undefined, concurrency = 1) {
    this.#ports = ports
    this.#signal = signal
    this.signals = new HandlerSignals(this.#abort.signal, concurrency)
    this.#graceAlarm = new Alarm(ports.clock, () => this.#abortAll(undefined))
  }

  /** Aborted when the loop must take no further record. */
  get stopSignal(): AbortSignal {
    return this.#stop.signal
  }

  /** Runs a loop until it is stopped, and then waits for its calls. @throws The error that ended the loop. */
  async run(loop: StoppableLoop): Promise<void> {
    const { handlers } = this.#ports
    this.#backlog = handlers.backlog = loop.backlog
    const forget = this.watch()
    try {
      await loop.read()
    } catch (error) {
      if (!this.isStopping) this.fail(error)
    }
    if (!this.isStopping) this.#abortAll(undefined)
    await (handlers.drainTimeoutMs === null ? loop.whenIdle() : handlers.drain())
    this.#end()
    forget()
    if (this.failure !== null) throw this.failure
  }

  /** Follows the application's signal and the consumer's closing, until the returned function is called. */
  watch(): () => void {
    const { handlers, closeSignal } = this.#ports
    const listeners = [
      onAbort(this.#signal, () =>
        this.#stopWithin(handlers.drainTimeoutMs ?? Infinity, this.#signal?.reason),
      ),
      onAbort(closeSignal, () => {
        this.#stopWithin(handlers.closeWaitMs, closeSignal.reason)
        // The wait of `close()` can end before the loop does, for example if a handler awaits that call.
        if (this.#backlog !== null) void handlers.drain().then(() => this.#end())
      }),
    ]
    return () => {
      for (const remove of listeners) remove()
      this.signals.close()
    }
  }

  fail(thrown: unknown): void {
    this.failure ??= toError(thrown)
    this.#abortAll(this.failure)
  }

  /** Begins a requested stop, or shortens its grace. @param waitMs - How long the stop waits for running calls. */
  #stopWithin(waitMs: number, reason: unknown): void {
    const graceMs = Math.min(FILL_MS_MAX, Math.max(waitMs - ABORT_MARGIN_MS, waitMs / 2))
    if (this.#backlog === null || this.isAborted || this.#ports.hasFailed()) {
      this.#abortAll(reason)
      return
    }
    const endMs = this.#ports.clock.monotonicMs() + graceMs
    this.isStopping = true
    this.#graceAlarm.set(endMs)
    this.#backlog.fillGaps(endMs)
    this.#stop.abort(reason)
  }

  #abortAll(reason: unknown): void {
    if (this.isAborted) return
    this.isStopping = this.isAborted = true
    this.#graceAlarm.clear()
    this.#backlog?.close()
    this.#stop.abort(reason)
    this.#abort.abort(reason ?? this.#stop.signal.reason)
  }

  #end(): void {
    this.#abortAll(undefined)
    this.#backlog?.warnOfRepeats()
    this.#backlog = null
  }
}
