/**
 * Runs the handler of `run` with `orderByKey`, or of `runBatches`. A `Scheduler` chooses the records of each call. A
 * "worker" is an async task that makes one call after another, for as long as the scheduler has one.
 *
 * Failed records stay in memory, because seeking back would also repeat the later records that have finished.
 * `RetryPolicy` chooses between a retry, a dead letter and ending the run, as it does for plain `run` (workers.ts).
 *
 * Invariants:
 * - A record finishes only if its handler succeeded while the member owned the partition, or its dead letter is stored.
 * - Only a record that has failed alone becomes a dead letter.
 * - The result of an abandoned handler is ignored, and its records are delivered again.
 */
import { Alarm } from '../../../../base/alarm.ts'
import { groupBy } from '../../../../base/group-by.ts'
import { onAbort } from '../../../../base/on-abort.ts'
import type { Clock } from '../../../../env/index.ts'
import { toError } from '../../../client-error.ts'
import type { ConsumerRecord } from '../../../consumer/consumer-options.ts'
import type { Deadline } from '../../handover/handler-deadlines.ts'
import { HandlerSignals, isCausedByAbort } from '../../handover/handler-signals.ts'
import { LookAhead } from './look-ahead.ts'
import type { Entry, PartitionWindow } from './partition-window.ts'
import type { TopicPartitionState } from '../../commits/progress.ts'
import type { NextStep } from '../../failures/retry-policy.ts'
import type { GroupRunConfig } from '../../run-options.ts'
import { TimedOutRecords } from './timed-out-records.ts'
import { asDelivered, timeoutError, type WorkerPorts } from '../workers.ts'

/** How many records a partition may be ahead of its oldest unfinished one. A crash repeats up to this many. */
const LOOK_AHEAD_RECORDS = 10_000
/**
 * How long a revocation keeps processing unfinished records that lie below finished ones, in ms. With the classic protocol, the
 * whole group waits meanwhile.
 */
const FILL_GAPS_MS = 10_000
/**
 * The limit on hung handlers that the member no longer waits for, as a multiple of `concurrency`. At the limit, the member waits
 * for one of them to end.
 */
const ABANDONED_ROUNDS_MAX = 10

/** The records of one call of the handler. */
export interface Job<K, V> {
  readonly entries: readonly Entry<K, V>[]
  /** The number of failed attempts of this batch. A job of a single record counts its attempts in `Entry.failure` instead. */
  failureCount: number
  /** Whether the batch is one half of a failed batch that was split. Such a half gets a single attempt. */
  readonly isHalf: boolean
}

export interface Scheduler<K, V> {
  /** Returns the records for the next handler call, or null if no call may start while `runningCount` calls are running. */
  next(runningCount: number): Job<K, V> | null
  call(job: Job<K, V>, context: { readonly signal: AbortSignal }): unknown
  finished(job: Job<K, V>): void
  /** Returns unfinished jobs to the scheduler, which starts each again at the `dueMs` of its records. */
  retry(jobs: readonly Job<K, V>[]): void
}

export interface SchedulerPorts<K, V> extends Pick<WorkerPorts<K, V>, 'slice' | 'source'> {
  readonly lookAhead: LookAhead<K, V>
  readonly timedOut: TimedOutRecords
  /** Makes the run call `next` at a time on the monotonic clock. */
  readonly alarm: Alarm
}

export interface LookAheadRunPorts<K, V> extends WorkerPorts<K, V> {
  readonly clock: Clock
  /** Aborted when the consumer begins to close. */
  readonly closeSignal: AbortSignal
  readonly windows: Map<string, PartitionWindow<K, V>>
  /** Called when a handler has exceeded `handlerTimeoutMs`. The member stays out of its group until `onReleased`. */
  onTimedOut(workId: number, owned: TopicPartitionState): void
}

interface Worker<K, V> extends Deadline {
  job: Job<K, V>
  /**
   * The abort signal of the running handler call. This reference keeps the signal alive after its partition has switched to a new
   * one (partition-signal.ts).
   */
  signal: AbortSignal | null
  /** When the running call times out, on the monotonic clock; Infinity while none runs. */
  timeoutAtMs: number
  /** The ID with which the running call was reported as timed out; 0 if it was not. */
  overdueId: number
  isAbandoned: boolean
}

/** What follows a handler call. `split` divides a batch into halves after its last attempt. */
type Step = NextStep | { readonly kind: 'split' }

const PASS: Step = { kind: 'pass' }
const AGAIN: Step = { kind: 'wait', delayMs: 0 }

export class LookAheadRun<K, V> {
  readonly #ports: LookAheadRunPorts<K, V>
  readonly #config: GroupRunConfig<K, V>
  readonly #stop = new AbortController()
  readonly #signals: HandlerSignals
  readonly #lookAhead: LookAhead<K, V>
  readonly #scheduler: Scheduler<K, V>
  readonly #timedOut = new TimedOutRecords()
  readonly #workers = new Set<Worker<K, V>>()
  readonly #retryAlarm: Alarm
  readonly #timeoutAlarm: Alarm
  #forgetClose: () => void = () => undefined
  #isStopping = false
  #onChange: (() => void) | null = null
  #failure: Error | null = null

  /** @param inFlightMax - How many records the handler may have at a time. */
  constructor(
    ports: LookAheadRunPorts<K, V>,
    config: GroupRunConfig<K, V>,
    inFlightMax: number,
    createScheduler: (ports: SchedulerPorts<K, V>) => Scheduler<K, V>,
  ) {
    const { clock, slice, source } = ports
    this.#ports = ports
    this.#config = config
    this.#signals = new HandlerSignals(this.#stop.signal, config.concurrency)
    this.#retryAlarm = new Alarm(clock, this.#wake)
    this.#timeoutAlarm = new Alarm(clock, this.#checkTimeouts)
    const lookAhead = new LookAhead({
      ...ports,
      recordsMax: Math.max(LOOK_AHEAD_RECORDS, 2 * inFlightMax),
      bytesMax: source.prefetchBytesMax,
      fillMs: Math.min(FILL_GAPS_MS, ports.handlerTimeoutMs / 2),
      onChanged: this.#wake,
    })
    this.#lookAhead = lookAhead
    this.#scheduler = createScheduler({
      slice,
      source,
      lookAhead,
      timedOut: this.#timedOut,
      alarm: this.#retryAlarm,
    })
  }

  /** Starts workers until a signal is aborted or the consumer closes, as `Workers.run` does. */
  async run(): Promise<void> {
    const { source, signals, handlers } = this.#ports
    const listeners = signals.map((signal) => onAbort(signal, () => this.#stopWith(signal?.reason)))
    // Stop the timeout timer when the consumer closes, not when the run ends. A handler may outlast the run, and must still time out.
    this.#forgetClose = onAbort(this.#ports.closeSignal, () => this.#timeoutAlarm.clear())
    const stopAfter = (task: Promise<void>): Promise<void> =>
      task.then(
        () => this.#stopWith(undefined),
        (error: unknown) => (this.#isStopping ? undefined : this.#fail(error)),
      )
    await Promise.all([this.#lookAhead.read(this.#stop.signal), this.#startWorkers()].map(stopAfter))
    source.release()
    for (const forget of listeners) forget()
    if (this.#config.drainTimeoutMs !== null) await handlers.drain()
    else while (this.#workers.size > 0) await this.#changed()
    this.#signals.close()
    if (this.#failure !== null) throw this.#failure
  }

  async #startWorkers(): Promise<void> {
    const { slice } = this.#ports
    while (!this.#isStopping) {
      if (slice.isOver()) await slice.pause()
      const job = this.#nextJob(this.#workers.size)
      if (job !== null) this.#start(job)
      else if (!this.#stop.signal.aborted) await this.#changed()
    }
  }

  #changed(): Promise<void> {
    return new Promise((wake) => (this.#onChange = wake))
  }

  readonly #wake = (): void => {
    this.#onChange?.()
    this.#onChange = null
  }

  #nextJob(runningCount: number): Job<K, V> | null {
    return this.#isStopping ? null : this.#scheduler.next(runningCount)
  }

  #stopWith(reason: unknown): void {
    if (this.#isStopping) return
    this.#isStopping = true
    this.#retryAlarm.clear()
    this.#endTimeoutsIfDone()
    this.#lookAhead.close()
    this.#stop.abort(reason)
    this.#wake()
  }

  #fail(thrown: unknown): void {
    this.#failure ??= toError(thrown)
    this.#stopWith(this.#failure)
  }

  #start(job: Job<K, V>): void {
    const { handlers, deadlines, staleCommits } = this.#ports
    let stopWaiting: () => void
    const abandon = (): void => {
      // Check the timeouts first, so that the member loses its partitions before the next record of this key can start.
      this.#checkTimeouts()
      worker.isAbandoned = true
      this.#ports.onAbandoned(recordOf(worker.job.entries[0]!))
      this.#apply(worker, this.#afterAbort(worker))
      stopWaiting()
      this.#remove(worker)
    }
    const worker: Worker<K, V> = {
      job,
      signal: null,
      timeoutAtMs: Infinity,
      dueMs: Infinity,
      overdueId: 0,
      isAbandoned: false,
      abandon,
      abandonedMax: ABANDONED_ROUNDS_MAX * this.#config.concurrency,
    }
    this.#workers.add(worker)
    const mayBeAbandoned = this.#config.handlerGraceMs !== Infinity
    if (mayBeAbandoned) deadlines.watch(worker)
    const turn = {
      calls: () => worker.job.entries.map(({ window, offset }) => ({ owned: window.owned, offset })),
    }
    void handlers
      .run((forget) => {
        stopWaiting = forget
        return staleCommits.watch(turn, mayBeAbandoned, () => this.#work(worker))
      })
      .catch((thrown: unknown) => this.#fail(thrown))
      .finally(() => {
        deadlines.forget(worker)
        staleCommits.forget(turn)
        this.#remove(worker)
      })
  }

  #remove(worker: Worker<K, V>): void {
    this.#workers.delete(worker)
    this.#endTimeoutsIfDone()
    this.#wake()
  }

  #endTimeoutsIfDone(): void {
    if (!this.#isStopping || this.#workers.size > 0) return
    this.#timeoutAlarm.clear()
    this.#forgetClose()
  }

  /** The loop of one worker, which makes one handler call after another. Hot path. */
  async #work(worker: Worker<K, V>): Promise<void> {
    const { slice, source, retries, handlerTimeoutMs } = this.#ports
    for (let job: Job<K, V> | null = worker.job; job !== null;) {
      const { entries } = job
      const first = entries[0]!
      // Use the abort signal of the first record's partition for the whole batch, because a member loses all its partitions together.
      const { owned } = first.window
      let step = PASS
      worker.job = job
      for (const entry of entries) entry.window.begin(entry)
      if (entries.length === 1) this.#timedOut.restoreFailure(first)
      if (first.failure !== null && retries?.needsCopy(first, recordOf(first)) === true)
        step = { kind: 'copy' }
      else {
        const lost = owned.lost.signal
        const signal = (worker.signal = this.#signals.sourceOf(owned).next(slice.checkedAtMs))
        worker.timeoutAtMs = slice.checkedAtMs + handlerTimeoutMs
        worker.dueMs = worker.timeoutAtMs + this.#config.handlerGraceMs
        this.#timeoutAlarm.set(worker.timeoutAtMs)
        try {
          if (first.deliveryCount > 0 && !(await this.#decodeAgain(entries))) step = AGAIN
          else {
            for (const entry of entries) entry.deliveryCount++
            const handled = this.#scheduler.call(job, { signal })
            if (handled !== undefined) await (handled as Promise<unknown>)
          }
          if (worker.isAbandoned) return
          // If the partition was lost, the handler may have returned early because of its signal.
          if (lost.aborted) step = this.#afterAbort(worker)
        } catch (thrown) {
          if (worker.isAbandoned) return
          step = this.#afterFailure(worker, signal, thrown)
        }
        worker.timeoutAtMs = worker.dueMs = Infinity
      }
      if (step.kind === 'copy')
        step = await retries!.copy(first.failure!, recordOf(first), (reason, topic) =>
          source.copy(first.part.decoded, first.offset, reason, topic),
        )
      this.#apply(worker, step)
      // End this worker if it must yield to the event loop. `#startWorkers` starts another one afterwards.
      job = slice.isOver() ? null : this.#nextJob(this.#workers.size - 1)
      this.#wake()
    }
    // Drop the worker's reference to its records. A `Set`'s discarded internal tables keep ended workers alive until a full
    // garbage collection.
    worker.job = { entries: [], failureCount: 0, isHalf: false }
  }

  /** Deserializes the records again, because the handler may have modified them. Returns whether they may still start afterwards. */
  async #decodeAgain(entries: readonly Entry<K, V>[]): Promise<boolean> {
    for (const [{ decoded }, group] of groupBy(entries, ({ part }) => part)) {
      const offsets = group.map(({ offset }) => offset)
      const records = await this.#ports.source.decodeAgain(decoded, offsets)
      for (const [index, entry] of group.entries()) entry.record = records[index]!
    }
    return entries.every((entry) => !entry.window.isGivenUp(entry) && !entry.window.isPaused)
  }

  #afterFailure(worker: Worker<K, V>, signal: AbortSignal, thrown: unknown): Step {
    const { retries } = this.#ports
    const { entries } = worker.job
    if (isCausedByAbort(signal, thrown)) return this.#afterAbort(worker)
    const hasMoved = entries.every(({ window }) => window.isStale)
    if (retries === null || !(signal.aborted || hasMoved)) return this.#countFailure(worker.job, thrown)
    if (worker.overdueId === 0) retries.reportOnly(entries[0]!, recordOf(entries[0]!), thrown)
    return this.#afterAbort(worker)
  }

  /** An aborted call counts as a failed attempt only if it exceeded `handlerTimeoutMs`. */
  #afterAbort({ job, overdueId }: Worker<K, V>): Step {
    if (overdueId !== 0 && this.#ports.retries !== null) {
      this.#countFailure(job, timeoutError(recordOf(job.entries[0]!)))
      this.#timedOut.add(job.entries)
    }
    return AGAIN
  }

  #countFailure({ entries, failureCount, isHalf }: Job<K, V>, thrown: unknown): Step {
    const { retries } = this.#ports
    const first = entries[0]!
    const record = recordOf(first)
    if (retries !== null && entries.length > 1) {
      const delayMs = retries.batchFailed(failureCount + 1, record, thrown)
      return delayMs === null || isHalf ? { kind: 'split' } : { kind: 'wait', delayMs: Math.max(1, delayMs) }
    }
    const step = retries?.failed(first, record, thrown) ?? { kind: 'reject' }
    // Even without a backoff, other records get their turn before the retry.
    if (step.kind === 'wait') return { kind: 'wait', delayMs: Math.max(1, step.delayMs) }
    if (step.kind === 'reject') {
      if (this.#failure === null) this.#ports.onRunFailed(record)
      first.window.failedOffset = first.offset
      this.#fail(thrown)
    }
    return step
  }

  /** Applies the outcome of the worker's handler call: finishes its records, or returns them to the scheduler for a retry. */
  #apply(worker: Worker<K, V>, step: Step): void {
    const { job, overdueId } = worker
    const { entries } = job
    if (step.kind === 'pass') {
      for (const entry of entries) entry.window.finish(entry)
      this.#scheduler.finished(job)
    } else {
      const delayMs = step.kind === 'wait' ? step.delayMs : 0
      const dueMs = delayMs === 0 ? 0 : this.#ports.clock.monotonicMs() + delayMs
      for (const entry of entries) entry.dueMs = dueMs
      for (const entry of entries) entry.window.release(entry)
      if (delayMs > 0) job.failureCount++
      this.#scheduler.retry(step.kind === 'split' ? halvesOf(job) : [job])
    }
    worker.overdueId = 0
    if (overdueId !== 0) this.#ports.onReleased({ owned: entries[0]!.window.owned, workId: overdueId })
  }

  readonly #checkTimeouts = (): void => {
    if (this.#ports.closeSignal.aborted) return
    const nowMs = this.#ports.clock.monotonicMs()
    for (const worker of this.#workers) {
      if (worker.timeoutAtMs > nowMs) this.#timeoutAlarm.set(worker.timeoutAtMs)
      else if (worker.overdueId === 0) {
        worker.overdueId = this.#ports.progress.nextWorkId()
        this.#ports.onTimedOut(worker.overdueId, worker.job.entries[0]!.window.owned)
      }
    }
  }
}

function recordOf<K, V>({ record, window, offset, timestamp }: Entry<K, V>): ConsumerRecord<K, V> {
  return asDelivered(record, window.owned, offset, timestamp)
}

function halvesOf<K, V>({ entries }: Job<K, V>): Job<K, V>[] {
  const middle = Math.ceil(entries.length / 2)
  return [entries.slice(0, middle), entries.slice(middle)].map((half) => ({
    entries: half,
    failureCount: 0,
    isHalf: true,
  }))
}
