/**
 * Handles records of several partitions at a time, each partition's in order. A worker has one turn of one partition. Data plane: a
 * record costs one clock reading, and no promise, timer or signal.
 *
 * Invariants:
 * - Of one partition one record at a time is with the handler, by ascending offset. That holds as well when the partition was
 *   lost and came back: the earlier handler ends first, or is abandoned.
 * - The outcome of an abandoned handler changes nothing: its record is delivered again.
 * - No handler starts for a paused partition, or after the run has begun to stop.
 * - While all workers are busy, a turn ends after `TURN_MS`, so that other partitions get theirs.
 * - A partition that waits for a retry has no worker and holds no record, so nothing else waits for it.
 * - What was fetched and not handled is handed out again by a later turn or loop, unless the application has sought another place.
 */
import { onAbort } from '../../base/on-abort.ts'
import { ClientError, toError } from '../client-error.ts'
import type { DecodedRecords } from '../consumer/assigned-partition.ts'
import { TURN_MS } from '../consumer/consumer-loops.ts'
import type { ConsumerRecord } from '../consumer/consumer-options.ts'
import type { WorkerSource } from '../consumer/consumer.ts'
import type { TimeSlice } from '../time-slice.ts'
import type { Unchecked } from '../unchecked.ts'
import type { Deadline, HandlerDeadlines } from './handler-deadlines.ts'
import { HandlerSignals, isCausedByAbort } from './handler-signals.ts'
import type { HandlerTurn, LateCommits } from './late-commits.ts'
import type { InFlightWork, TopicPartitionState, Progress } from './progress.ts'
import type { NextStep, RetryPolicy } from './retry-policy.ts'
import type { GroupRunConfig } from './run-options.ts'
import type { RunningHandlers } from './running-handlers.ts'

/**
 * Processes one record for `run`. What it returns is awaited and then ignored. The signal is aborted when `run` is stopping or the
 * partition is lost, but not by an orderly rebalance.
 */
export type RecordHandler<K, V> = (
  record: ConsumerRecord<K, V>,
  context: { readonly signal: AbortSignal },
) => Unchecked

/** @internal What the workers need of the consumer. */
export interface WorkerPorts<K, V> {
  readonly slice: TimeSlice
  readonly source: WorkerSource<K, V>
  readonly progress: Progress
  readonly handlers: RunningHandlers
  readonly deadlines: HandlerDeadlines
  readonly lateCommits: LateCommits
  readonly handlerTimeoutMs: number
  readonly retries: RetryPolicy<K, V> | null
  /** Each of them stops the run. */
  readonly signals: readonly (AbortSignal | undefined)[]
  onReleased(inFlight: InFlightWork): void
  /** Reads the record again. Returns false if the member no longer reads its partition. */
  rewind(owned: TopicPartitionState, offset: number): boolean
  /** This record's failure ends the run. */
  onRejected(record: ConsumerRecord<K, V>): void
  onAbandoned(record: ConsumerRecord<K, V>): void
}

/** One worker's time with a partition. */
interface Turn<K, V> extends Deadline, HandlerTurn {
  readonly current: DecodedRecords<K, V>
  /** Of the last call of the handler. */
  inFlight: InFlightWork | null
  isAbandoned: boolean
}

/** @internal */
export class Workers<K, V> {
  readonly #ports: WorkerPorts<K, V>
  readonly #handler: RecordHandler<K, V>
  readonly #config: GroupRunConfig<K, V>
  readonly #stop = new AbortController()
  readonly #signals = new HandlerSignals(this.#stop.signal)
  readonly #active = new Set<Promise<void>>()
  /** The last worker of a partition, by topic and partition, while it runs. */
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
   * Runs until a signal fires or the consumer ends, and then waits for the running handlers. The caller has claimed the source.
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
    const { source, progress, handlers, deadlines, lateCommits } = this.#ports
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
        return lateCommits.watch(turn, mayBeAbandoned, () => this.#work(turn, previousWorker))
      })
      .catch((thrown: unknown) => this.#fail(thrown))
      .finally(() => {
        deadlines.forget(turn)
        lateCommits.forget(turn)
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
    const signal = this.#signals.of(owned)
    const lost = owned.lost.signal
    if (previousWorker !== undefined) {
      // The partition was lost and is back, and a handler of that time is not done yet. What waits for it counts as in hand: a
      // member that never gets on with a partition must not keep it.
      const waiting = progress.begin(owned, records[current.index]!.offset)
      if (waiting === null) return
      await previousWorker
      this.#release(waiting)
    }
    // It begins with the first record, so that a turn always has one.
    let turnEndMs = Infinity
    while (current.index < records.length) {
      if (slice.isOver()) await slice.pause()
      if (this.#isStopping || partition.isPaused || partition.generation !== generation) return
      if (turnEndMs === Infinity) turnEndMs = slice.checkedAtMs + TURN_MS
      else if (slice.checkedAtMs >= turnEndMs && this.#isFull) return
      const record = records[current.index]!
      const inFlight = progress.begin(owned, record.offset, slice)
      if (inFlight === null) return // it is another member's now
      const followingOffset = records[++current.index]?.offset ?? nextOffset
      partition.position = followingOffset
      let step: NextStep | null = null
      if (owned.failure !== null && retries?.needsCopy(owned, record) === true) step = { kind: 'copy' }
      else {
        turn.inFlight = inFlight
        turn.offset = record.offset
        turn.dueMs = owned.inFlightSinceMs + limitMs
        try {
          const handled: unknown = handler(record, { signal })
          if (handled !== undefined) {
            await (handled as Promise<unknown>)
            if (turn.isAbandoned) return
            // It may have returned early because of its signal.
            if (lost.aborted) step = this.#afterAbort(owned, record)
          }
        } catch (thrown) {
          if (turn.isAbandoned) return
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

  /** Treats a hung handler as if it had ended because of its signal. */
  #abandon(turn: Turn<K, V>): void {
    const { current, owned, inFlight } = turn
    const record = current.batch.records[current.index - 1]!
    turn.isAbandoned = true
    // The member must have lost the partition first, or it would go on behind the record.
    this.#ports.progress.checkNow()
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

  /** An abort uses no attempt, unless the record itself has exceeded `handlerTimeoutMs`. The partition's next owner makes the dead letter. */
  #afterAbort(owned: TopicPartitionState, record: ConsumerRecord<K, V>): NextStep {
    if (owned.isOverdue && this.#ports.retries !== null) {
      const { topic, partition, offset } = record
      const message = `Cannot process the record at offset ${offset} of ${topic}-${partition}: the handler exceeded handlerTimeoutMs`
      this.#countFailure(
        owned,
        record,
        new ClientError('CLIENT_TIMED_OUT', message, { topic, partition, offset }),
      )
    }
    return { kind: 'wait', delayMs: 0 }
  }

  #countFailure(owned: TopicPartitionState, record: ConsumerRecord<K, V>, thrown: unknown): NextStep {
    const step = this.#ports.retries?.failed(owned, record, thrown) ?? { kind: 'reject' }
    if (step.kind === 'reject') {
      if (this.#failure === null) this.#ports.onRejected(record)
      this.#fail(thrown)
    }
    return step
  }

  /** Returns true if the record may be passed. Otherwise it is released, and read again later. */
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
    // A seek during the handler or the copy takes precedence.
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
