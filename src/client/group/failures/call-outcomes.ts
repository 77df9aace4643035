/**
 * Decides what follows a call of a handler that has returned, thrown, timed out or been aborted. `RetryPolicy` counts the attempts.
 *
 * Invariants:
 * - A call finishes its records only if it returned while the member owned their partitions, and had no reason to return early.
 * - An abort uses no attempt, unless the call has exceeded `handlerTimeoutMs`.
 * - Only a record that has failed alone becomes a dead letter, and never sooner than if its batch had been retried whole.
 */
import { withoutFrames } from '../../../base/stack-text.ts'
import { ClientError } from '../../client-error.ts'
import type { ConsumerRecord } from '../../consumer/consumer-options.ts'
import { errorOf } from '../../consumer/failure-reason.ts'
import { RejectError } from '../../consumer/reject-error.ts'
import type { Handover } from '../handover/handover.ts'
import type { PartitionSignal } from '../handover/partition-signal.ts'
import { logFailure, type Attempts, type GroupLog, type NextStep, type RetryPolicy } from './retry-policy.ts'

/** How many levels of an error's causes are examined. The limit is needed because the causes may form a cycle. */
const CAUSES_MAX = 8
/** After this many failures, a batch is retried for each of its partitions separately, so that one bad record holds up only its own. */
const MIXED_FAILURES_MAX = 2
/**
 * An application may close its database when a stop begins, which would turn a whole backlog into dead letters. So during a grace,
 * each dead letter needs two calls that have succeeded: each success earns half a credit, up to this many credits.
 */
const GRACE_CREDITS_MAX = 3
/** How long a record without a credit waits for one, in ms. */
const GRACE_RETRY_MS = 250
/** A call that ends within this many microtasks has waited for no I/O or timer. The number allows for async wrappers around a handler. */
const PROMPT_MICROTASKS = 256

/**
 * - `again`: deliver the records again, without a backoff.
 * - `separate`: retry the batch at once for each of its partitions separately, with all attempts.
 * - `split`: divide the batch into halves.
 */
export type Step = NextStep | { readonly kind: 'again' | 'separate' | 'split' }

export const PASS: Step = { kind: 'pass' }
export const AGAIN: Step = { kind: 'again' }

/** A call that did not finish its records. */
export interface UnfinishedCall<K, V> {
  /** The call's first record, as it was delivered. */
  readonly record: ConsumerRecord<K, V>
  readonly attempts: Attempts
  /** Null if the record counts its own attempts. A half of a split batch gets only one attempt. */
  readonly batch: {
    readonly failureCount: number
    readonly isHalf: boolean
    readonly isMixed: boolean
  } | null
  /** Whether the call has exceeded `handlerTimeoutMs`. */
  readonly isOverdue: boolean
  /** Whether the application has called `seek` for all of its records. */
  readonly hasMoved: boolean
  /** Whether the call began during the grace of a stop. */
  readonly isInGrace?: boolean
}

/** The handler's second argument in a loop with a grace. It notes whether the handler takes the signal, and so may return early. */
export class WatchedContext {
  /** What the handler gets. `signal` is an own property, so that the object can be spread. */
  readonly context: { signal: AbortSignal }
  isTaken = false
  /** Whether the handler has assigned another signal, so that no later call may get this context. */
  isReplaced = false
  readonly signal: AbortSignal
  readonly source: PartitionSignal

  constructor(signal: AbortSignal, source: PartitionSignal) {
    this.source = source
    let current = (this.signal = signal)
    this.context = Object.defineProperty({} as { signal: AbortSignal }, 'signal', {
      enumerable: true,
      configurable: true,
      get: () => ((this.isTaken = true), current),
      set: (other: AbortSignal) => {
        this.isReplaced = true
        current = other
      },
    })
  }
}

/**
 * Whether a call that has returned has finished its records. Hot path.
 *
 * @param lost - The partition's `lost` signal when the call began.
 * @param watched - Null in a loop without a grace. There, a call that returns after a stop has finished.
 */
export function hasFinished(lost: AbortSignal, watched: WatchedContext | null): boolean {
  return !lost.aborted && !(watched?.isTaken === true && watched.source.hasAborted && watched.signal.aborted)
}

/**
 * Awaits a call that began during a grace, and returns whether it waited for I/O or a timer. If not, the handler may have skipped its
 * record because of the application's own stop signal or flag.
 */
export async function hasWaited(handled: unknown): Promise<boolean> {
  let count = 0
  const countMicrotask = (): void => {
    if (++count < PROMPT_MICROTASKS) void Promise.resolve().then(countMicrotask)
  }
  countMicrotask()
  await handled
  return count === PROMPT_MICROTASKS
}

export class CallOutcomes<K, V> {
  readonly #retries: RetryPolicy<K, V> | null
  readonly #handover: Handover
  readonly #onRunFailed: (record: ConsumerRecord<K, V>) => void
  readonly #log: GroupLog
  #hasWarnedOfGrace = false
  #graceCredits = 0
  /** The records whose last attempt has failed once during the grace, without a credit. */
  readonly #excused = new WeakSet<Attempts>()

  /** @param onRunFailed - Called with the record whose failure ends the run. */
  constructor(
    retries: RetryPolicy<K, V> | null,
    handover: Handover,
    log: GroupLog,
    onRunFailed: (record: ConsumerRecord<K, V>) => void,
  ) {
    this.#retries = retries
    this.#handover = handover
    this.#log = log
    this.#onRunFailed = onRunFailed
  }

  /** Called when a call that began during a grace has succeeded. */
  succeededInGrace(): void {
    this.#graceCredits = Math.min(GRACE_CREDITS_MAX, this.#graceCredits + 0.5)
  }

  afterThrow(call: UnfinishedCall<K, V>, signal: AbortSignal, thrown: unknown): Step {
    // During a grace, a handler may have been aborted by the application's own signal for the run.
    if (isCausedByAbort(signal, thrown) || isCausedByAbort(this.#handover.stopSignal, thrown))
      return this.afterAbort(call)
    const retries = this.#retries
    const { attempts, record } = call
    if (retries === null) {
      if (call.isInGrace !== true) return this.#countFailure(call, thrown)
      // The application may have closed what the handler needs, so the stop still succeeds.
      logFailure(this.#log, errorOf(thrown), record, 1)
      return AGAIN
    }
    if (signal.aborted || call.hasMoved) {
      if (!call.isOverdue) retries.reportOnly(attempts, record, thrown)
      return this.afterAbort(call)
    }
    const needsCredit =
      this.#handover.isStopping && !(thrown instanceof RejectError) && retries.isLastAttempt(attempts, record)
    if (needsCredit && this.#graceCredits < 1) {
      retries.reportOnly(attempts, record, thrown)
      if (this.#excused.has(attempts)) return AGAIN
      this.#excused.add(attempts)
      return { kind: 'wait', delayMs: GRACE_RETRY_MS }
    }
    if (needsCredit) this.#graceCredits--
    return this.#countFailure(call, thrown)
  }

  /** For a call that has returned after its signal aborted, or after its timeout. Its handler cannot tell that the work is repeated. */
  afterLateReturn(call: UnfinishedCall<K, V>): Step {
    if (this.#handover.isAborted && this.#handover.failure === null && !this.#hasWarnedOfGrace) {
      const { logger, group } = this.#log
      const { topic, partition, offset } = call.record
      this.#hasWarnedOfGrace = true
      logger.warn('Cannot finish a call within the grace of a stop; its records will be delivered again', {
        event: 'client.grace_exceeded',
        group,
        topic,
        partition,
        offset,
      })
    }
    return this.afterAbort(call)
  }

  /**
   * For a call that was aborted or abandoned. If a timeout has used the record's last attempt, the dead letter is written at the
   * record's next delivery, because the member may have left its group.
   */
  afterAbort(call: UnfinishedCall<K, V>): Step {
    if (!call.isOverdue || this.#retries === null) return AGAIN
    const step = this.#countFailure(call, timeoutError(call.record))
    return step.kind === 'wait' || step.kind === 'reject' ? step : AGAIN
  }

  #countFailure({ record, attempts, batch }: UnfinishedCall<K, V>, thrown: unknown): Step {
    if (this.#retries !== null && batch !== null) {
      const count = batch.failureCount + 1
      const delayMs = this.#retries.batchFailed(count, record, thrown)
      if (delayMs === null || batch.isHalf) return { kind: 'split' }
      return batch.isMixed && count >= MIXED_FAILURES_MAX ? { kind: 'separate' } : { kind: 'wait', delayMs }
    }
    const step = this.#retries?.failed(attempts, record, thrown) ?? { kind: 'reject' }
    if (step.kind === 'reject') {
      if (this.#handover.failure === null) this.#onRunFailed(record)
      this.#handover.fail(thrown)
    }
    return step
  }
}

export function timeoutError({ topic, partition, offset }: ConsumerRecord<unknown, unknown>): ClientError {
  const message = `Cannot process the record at offset ${offset} of ${topic}-${partition}: the handler exceeded handlerTimeoutMs`
  return withoutFrames(new ClientError('CLIENT_TIMED_OUT', message, { topic, partition, offset }))
}

interface ThrownObject {
  readonly name?: unknown
  readonly code?: unknown
  readonly cause?: unknown
  readonly constructor?: { readonly name?: unknown }
}

/**
 * Whether a handler threw because its signal was aborted. Libraries show that in three ways: `fetch` throws
 * `signal.reason` itself, Node's functions throw an error whose `cause` is that reason, and others only use an error
 * name or code such as `CanceledError`.
 */
export function isCausedByAbort(signal: AbortSignal, thrown: unknown): boolean {
  if (!signal.aborted) return false
  let error = thrown
  for (let depth = 0; depth < CAUSES_MAX; depth++) {
    if (error === signal.reason) return true
    if (typeof error !== 'object' || error === null) return false
    const { name, code, cause, constructor } = error as ThrownObject
    const labels = [name, code, constructor?.name]
    if (labels.some((label) => typeof label === 'string' && /abort|cancel/i.test(label))) return true
    error = cause
  }
  return false
}
