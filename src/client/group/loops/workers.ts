/**
 * Runs the handler of `run` on several partitions concurrently, and in order within each partition. A "worker" is an
 * async task that calls the handler for fetched records of one partition, one after another. That series of calls is
 * the worker's "turn". At most `concurrency` workers run at a time. Hot path: a record costs one clock reading, and no
 * promise, timer or signal.
 *
 * To retry a failed record, the worker seeks back to it, puts the partition into a backoff, and ends its turn.
 * `RetryPolicy` chooses between a retry, a dead letter and ending the run.
 *
 * A handler that is still running `handlerGraceMs` after its timeout is "abandoned": the run stops waiting for it.
 *
 * Invariants:
 * - The handler has at most one record of a partition at a time, in ascending offset order. This also holds if the
 *   partition was lost and assigned again: the earlier handler must first end or be abandoned.
 * - The result of an abandoned handler is ignored, and its record is delivered again.
 * - No handler starts for a paused partition, or after the run has begun to stop.
 * - While `concurrency` workers are running, a turn ends after `TURN_MS`, so that other partitions get a worker.
 * - A partition in a retry backoff has no worker and no record in flight, so it delays neither other partitions nor a
 *   rebalance.
 * - Fetched but unprocessed records are delivered by a later turn or loop, unless the application seeks elsewhere.
 */
import { onAbort } from '../../../base/on-abort.ts'
import { ClientError, toError } from '../../client-error.ts'
import type { DecodedRecords } from '../../consumer/assigned-partition.ts'
import { TURN_MS } from '../../consumer/consumer-loops.ts'
import type { ConsumerRecord } from '../../consumer/consumer-options.ts'
import type { WorkerSource } from '../../consumer/consumer.ts'
import type { TimeSlice } from '../../time-slice.ts'
import type { Unchecked } from '../../unchecked.ts'
import type { Deadline, HandlerDeadlines } from '../handover/handler-deadlines.ts'
import { HandlerSignals, isCausedByAbort } from '../handover/handler-signals.ts'
import type { HandlerTurn, StaleHandlerCommits } from '../commits/stale-handler-commits.ts'
import type { InFlightWork, TopicPartitionState, Progress } from '../commits/progress.ts'
import type { NextStep, RetryPolicy } from '../failures/retry-policy.ts'
import type { GroupRunConfig } from '../run-options.ts'
import type { RunningHandlers } from '../handover/running-handlers.ts'

/**
 * Processes one record for `run`. The handler's result is awaited and then ignored. The signal is aborted in three
 * cases: `run` is stopping, the partition is lost, or no heartbeat has succeeded for `sessionTimeoutMs`. An orderly
 * rebalance does not abort it.
 */
export type RecordHandler<K, V> = (
  record: ConsumerRecord<K, V>,
  context: { readonly signal: AbortSignal },
) => Unchecked

/**
 * Processes one batch for `runBatches`. The array is never empty, and the handler may change or keep it. The result and
 * the signal are as for a `RecordHandler`.
 */
export type BatchHandler<K, V> = (
  records: ConsumerRecord<K, V>[],
  context: { readonly signal: AbortSignal },
) => Unchecked

/** @internal What the workers need from the group consumer. */
export interface WorkerPorts<K, V> {
  readonly slice: TimeSlice
  readonly source: WorkerSource<K, V>
  readonly progress: Progress
  readonly handlers: RunningHandlers
  readonly deadlines: HandlerDeadlines
  readonly staleCommits: StaleHandlerCommits
  readonly handlerTimeoutMs: number
  readonly retries: RetryPolicy<K, V> | null
  /** Aborting any of these signals stops the run. */
  readonly signals: readonly (AbortSignal | undefined)[]
  onReleased(inFlight: InFlightWork): void
  /**
   * Seeks back to `offset`, so that its record is read again. Returns false if the member no longer reads the
   * partition.
   */
  rewind(owned: TopicPartitionState, offset: number): boolean
  /** Called with the record whose failure ends the run. */
  onRunFailed(record: ConsumerRecord<K, V>): void
  onAbandoned(record: ConsumerRecord<K, V>): void
}

/** A turn: the period in which one worker processes the records of one partition. */
interface Turn<K, V> extends Deadline, HandlerTurn {
  readonly current: DecodedRecords<K, V>
  /** What `Progress.begin` returned for the record last passed to the handler; null before the first record. */
  inFlight: InFlightWork | null
  isAbandoned: boolean
}

/** The workers of one call of `run`. @internal */
export class Workers<K, V> {
  readonly #ports: WorkerPorts<K, V>
  readonly #handler: RecordHandler<K, V>
  readonly #config: GroupRunConfig<K, V>
  readonly #stop = new AbortController()
  readonly #signals = new HandlerSignals(this.#stop.signal)
  readonly #active = new Set<Promise<void>>()
  /**
   * The latest running worker of each partition, by topic and partition. A new worker for the same partition waits
   * until this one has ended.
   */
  readonly #lastWorkers = new Map<string, Promise<void>>()
  #isStopping = false
  #onChange: (() => void) | null = null
  #failure: Error | null = null

  constructor(ports: WorkerPorts<K, V>, handler: RecordHandler<K, V>, config: GroupRunConfig<K, V>) {
    this.#ports = ports
    this.#handler = handler
    this.#config = config
  }

  /**
   * Starts workers until a signal is aborted or the consumer closes, and then waits for the running handlers. The
   * caller must have called `source.claim()`.
   *
   * @throws The error that ended the run.
   */
  async run(): Promise<void> {
    const { source, signals, handlers } = this.#ports
    const listeners = signals.map((signal) => onAbort(signal, () => this.#stopWith(signal?.reason)))
    try {
      while (await source.next(this.#stop.signal, () => false, this.#start))
        while (this.#isFull && !this.#isStopping) await new Promise<void>((wake) => (this.#onChange = wake))
    } catch (error) {
      if (!this.#isStopping) this.#failure = toError(error)
    }
    source.release()
    this.#stopWith(undefined)
    for (const forget of listeners) forget()
    await (this.#config.drainTimeoutMs === null ? Promise.all(this.#active) : handlers.drain())
    this.#signals.close()
    if (this.#failure !== null) throw this.#failure
  }

  get #isFull(): boolean {
    return this.#active.size >= this.#config.concurrency
  }

  #stopWith(reason: unknown): void {
    this.#isStopping = true
    this.#stop.abort(reason)
    this.#onChange?.()
  }

  #fail(thrown: unknown): void {
    this.#failure ??= toError(thrown)
    this.#stopWith(this.#failure)
  }

  readonly #start = (current: DecodedRecords<K, V>): true => {
    const { source, progress, handlers, deadlines, staleCommits } = this.#ports
    const owned = progress.get(current.batch)
    if (owned === null) return true
    current.partition.isHeldByWorker = true
    const key = `${owned.topic}-${owned.partition}`
    const previousWorker = this.#lastWorkers.get(key)
    let onEnded: () => void
    const worker = new Promise<void>((resolve) => (onEnded = resolve))
    const end = (): void => {
      this.#active.delete(worker)
      if (this.#lastWorkers.get(key) === worker) this.#lastWorkers.delete(key)
      source.endTurn(current)
      this.#onChange?.()
      onEnded()
    }
    let stopWaiting: () => void
    const abandon = (): void => {
      this.#abandon(turn)
      stopWaiting()
      end()
    }
    const turn: Turn<K, V> = {
      current,
      owned,
      offset: -1,
      inFlight: null,
      isAbandoned: false,
      dueMs: Infinity,
      abandon,
    }
    const mayBeAbandoned = this.#config.handlerGraceMs !== Infinity
    if (mayBeAbandoned) deadlines.watch(turn)
    void handlers
      .run((forget) => {
        stopWaiting = forget
        return staleCommits.watch(turn, mayBeAbandoned, () => this.#work(turn, previousWorker))
      })
      .catch((thrown: unknown) => this.#fail(thrown))
      .finally(() => {
        deadlines.forget(turn)
        staleCommits.forget(turn)
        if (!turn.isAbandoned) end()
      })
    this.#lastWorkers.set(key, worker)
    this.#active.add(worker)
    return true
  }

  async #work(turn: Turn<K, V>, previousWorker: Promise<void> | undefined): Promise<void> {
    const ports = this.#ports
    const { current, owned } = turn
    const limitMs = ports.handlerTimeoutMs + this.#config.handlerGraceMs
    const { slice, progress, retries } = ports
    const { partition, generation, batch } = current
    const { records, nextOffset } = batch
    const handler = this.#handler
    const signals = this.#signals.sourceOf(owned)
    const lost = owned.lost.signal
    if (previousWorker !== undefined) {
      // The partition was lost and assigned again, and a handler from the earlier assignment is still running. Wait for
      // that handler. Meanwhile mark the next record as in flight, so that `handlerTimeoutMs` applies to the wait: if
      // the old handler never ends, the member leaves the group and another member gets the partition.
      const waiting = progress.begin(owned, records[current.index]!.offset)
      if (waiting === null) return
      await previousWorker
      this.#release(waiting)
    }
    // Start the `TURN_MS` limit only at the first record, so that a worker always processes at least one record before another
    // partition gets its turn.
    let turnEndMs = Infinity
    while (current.index < records.length) {
      if (slice.isOver()) await slice.pause()
      if (this.#isStopping || partition.isPaused || partition.generation !== generation) return
      if (turnEndMs === Infinity) turnEndMs = slice.checkedAtMs + TURN_MS
      else if (slice.checkedAtMs >= turnEndMs && this.#isFull) return
      let record = records[current.index]!
      const { offset, timestamp } = record
      const inFlight = progress.begin(owned, offset, slice)
      if (inFlight === null) return // The partition is being revoked, or was lost.
      const followingOffset = records[++current.index]?.offset ?? nextOffset
      partition.position = followingOffset
      partition.inFlightOffset = offset
      let step: NextStep | null = null
      if (owned.failure !== null && retries?.needsCopy(owned, record) === true) step = { kind: 'copy' }
      else {
        turn.inFlight = inFlight
        turn.offset = offset
        turn.dueMs = owned.inFlightSinceMs + limitMs
        const signal = signals.next(slice.checkedAtMs)
        try {
          const handled: unknown = handler(record, { signal })
          if (handled !== undefined) {
            await (handled as Promise<unknown>)
            if (turn.isAbandoned) return
            // If the partition was lost, the handler may have returned early because of its signal, so the record does
            // not count as processed.
            if (lost.aborted) {
              record = asDelivered(record, owned, offset, timestamp)
              step = this.#afterAbort(owned, record)
            }
          }
        } catch (thrown) {
          if (turn.isAbandoned) return
          record = asDelivered(record, owned, offset, timestamp)
          step = this.#afterFailure(current, owned, record, signal, thrown)
        }
        turn.dueMs = Infinity
      }
      if (step !== null && !(await this.#applyStep(step, current, inFlight, record))) return
      owned.failure = null
      progress.finish(inFlight, followingOffset)
      ports.onReleased(inFlight)
    }
  }

  /** Stops waiting for a hung handler, and treats the handler as aborted, so that its record is delivered again. */
  #abandon(turn: Turn<K, V>): void {
    const { current, owned, inFlight } = turn
    const last = current.batch.records[current.index - 1]!
    turn.isAbandoned = true
    // The member must lose the partition before the worker is freed. Otherwise the next worker would continue after
    // this record, which was never processed. The handler timeout causes that loss, but the timer in `Progress` may not
    // have fired yet, so check the timeout now.
    this.#ports.progress.checkNow()
    const record = asDelivered(last, owned, turn.offset, last.timestamp)
    this.#ports.onAbandoned(record)
    this.#afterAbort(owned, record)
    this.#release(inFlight!)
  }

  #afterFailure(
    { partition, generation }: DecodedRecords<K, V>,
    owned: TopicPartitionState,
    record: ConsumerRecord<K, V>,
    signal: AbortSignal,
    thrown: unknown,
  ): NextStep {
    const { retries } = this.#ports
    if (isCausedByAbort(signal, thrown)) return this.#afterAbort(owned, record)
    const hasMoved = partition.generation !== generation && !owned.isRevoking
    if (retries === null || !(signal.aborted || hasMoved)) return this.#countFailure(owned, record, thrown)
    if (!owned.isOverdue) retries.reportOnly(owned, record, thrown)
    return this.#afterAbort(owned, record)
  }

  /**
   * Returns the next step after a handler was aborted: deliver the record again. An abort counts as a failed attempt
   * only if the handler exceeded `handlerTimeoutMs`.
   *
   * Even if that was the record's last attempt, no dead letter is written now, because the timeout made the member
   * leave its group. The member writes the dead letter when it is assigned the partition again.
   */
  #afterAbort(owned: TopicPartitionState, record: ConsumerRecord<K, V>): NextStep {
    if (owned.isOverdue && this.#ports.retries !== null)
      this.#countFailure(owned, record, timeoutError(record))
    return { kind: 'wait', delayMs: 0 }
  }

  #countFailure(owned: TopicPartitionState, record: ConsumerRecord<K, V>, thrown: unknown): NextStep {
    const step = this.#ports.retries?.failed(owned, record, thrown) ?? { kind: 'reject' }
    if (step.kind === 'reject') {
      if (this.#failure === null) this.#ports.onRunFailed(record)
      this.#fail(thrown)
    }
    return step
  }

  /**
   * Carries out the `NextStep` after a handler has failed or was aborted. Returns true if the record's dead letter is
   * stored, so that the partition may advance past the record. Otherwise the record stays unprocessed, and is read
   * again later.
   */
  async #applyStep(
    first: NextStep,
    current: DecodedRecords<K, V>,
    inFlight: InFlightWork,
    record: ConsumerRecord<K, V>,
  ): Promise<boolean> {
    const { source, retries } = this.#ports
    const { owned } = inFlight
    const step =
      first.kind === 'copy'
        ? await retries!.copy(owned.failure!, record, (reason, topic) =>
            source.copy(current, record.offset, reason, topic),
          )
        : first
    if (step.kind === 'pass') return true
    this.#release(inFlight)
    const { partition, generation } = current
    // Seek back to the record, unless the application has called `seek` during the handler or the dead-letter write.
    const isRewound = partition.generation === generation && this.#ports.rewind(owned, record.offset)
    if (isRewound && step.kind === 'reject') partition.deferral.begin(record.offset)
    if (isRewound && step.kind === 'wait' && step.delayMs > 0) source.backOff(partition, step.delayMs)
    return false
  }

  #release(inFlight: InFlightWork): void {
    this.#ports.progress.release(inFlight)
    this.#ports.onReleased(inFlight)
  }
}

export function timeoutError({ topic, partition, offset }: ConsumerRecord<unknown, unknown>): ClientError {
  const message = `Cannot process the record at offset ${offset} of ${topic}-${partition}: the handler exceeded handlerTimeoutMs`
  return new ClientError('CLIENT_TIMED_OUT', message, { topic, partition, offset })
}

/**
 * Returns the record, or a corrected copy if its handler has overwritten a field that identifies it. Those fields decide
 * where the partition continues, how attempts are counted, and which record becomes a dead letter.
 */
export function asDelivered<K, V>(
  record: ConsumerRecord<K, V>,
  { topic, partition }: TopicPartitionState,
  offset: number,
  timestamp: number,
): ConsumerRecord<K, V> {
  const isSamePartition = record.topic === topic && record.partition === partition
  if (isSamePartition && record.offset === offset && record.timestamp === timestamp) return record
  return { ...record, topic, partition, offset, timestamp }
}
