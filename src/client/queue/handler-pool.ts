/**
 * Runs a queue's handler on acquired records, and turns the handler's result into the record's acknowledgement type
 * ("verdict"): accept, release (the broker delivers the record again) or reject.
 *
 * - A lease is the worker's lock on one delivery of a record.
 * - A slot is capacity for one running handler. There are `concurrency` slots. When a handler times out, its record is
 *   released, but the handler keeps its slot until it ends.
 * - A retry, in this file, is a new delivery of a record whose timed-out handler is still running in this worker.
 * - A retry is "parked" while it waits, without a slot, for permission to start.
 * - A retry "overlaps" if it runs at the same time as the timed-out handler.
 *
 * Invariants:
 * - A handler starts only while fewer than `concurrency` run, including those that have timed out or lost their lock.
 * - A handler starts only while its record's lock is held and the worker is not paused.
 * - A retry overlaps only after `handlerGraceMs`, and only if `#mayOverlap` allows it.
 * - The pool yields to the event loop between handlers, so handlers that never await do not block renewals,
 *   acknowledgements, timers or signals.
 */
import { Deque } from '../../base/deque.ts'
import { stackOf, withoutFrames } from '../../base/stack-text.ts'
import { decodeUtf8 } from '../../bytes/utf8.ts'
import { REASON_LENGTH_MAX } from '../../protocol/messages/share-acknowledge.ts'
import { jobNameOf } from '../../records/job-names.ts'
import { ClientError, locationOf, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { settledBy } from '../abortable-waits.ts'
import { deserialize, isAsync, whenDeserialized } from '../consumer/async-deserializers.ts'
import { TimeSlice } from '../time-slice.ts'
import { errorOf, reasonOf } from '../consumer/failure-reason.ts'
import { partitionKey, type RecordLease } from './record-lease.ts'
import type { HookedContext, QueueConfig, QueueRecord, RunConfig } from './queue-options.ts'
import { RejectError } from '../consumer/reject-error.ts'
import { DeserializerPending } from '../deserializer-pending.ts'
import { AdaptivePrefetch } from './adaptive-prefetch.ts'
import { RetryError } from './retry-error.ts'

/**
 * How long a redelivered record waits in this worker for its timed-out handler to end, in ms. It is then released, so
 * that another worker can take it.
 */
const PARK_MS = 5000
/**
 * A handler that runs this many ms beyond its timeout counts as hung.
 *
 * The broker may deliver a hung handler's record to this worker again. If that retry cannot start, the worker releases
 * the record with the reason `HUNG`. In a queue with a dead-letter topic, the reason makes the release count towards
 * the delivery limit, so the record is dead-lettered eventually.
 *
 * Without the reason, the record could stay in the queue forever. It would block later records with the same key, and
 * keep old log segments from being deleted.
 */
const HUNG_MS = 60_000
const HUNG = 'The handler exceeded handlerTimeoutMs and never ended.'

/**
 * The fraction of the slots that retries may occupy while a timed-out handler of the same record is still running. With
 * the default `concurrency` of 8, that is 3 slots. A record whose first retry hangs too can then get a second retry,
 * and 1 slot remains for the retry of another record.
 */
const OVERLAP_SHARE = 3 / 8

/** How long after a reduction of the concurrency a fetch from before it may still return, in ms. */
const LATE_FETCH_MS = 3000

interface OverdueJob {
  /** When the record's first timed-out handler counts as hung, on the monotonic clock. */
  readonly hungAtMs: number
  /**
   * When a retry may overlap with the timed-out handler: `handlerGraceMs` after the record's latest timeout, on the
   * monotonic clock.
   */
  graceEndMs: number
  /** The record's running handlers: those that have timed out, and the retries that overlap with them. Never empty. */
  readonly handlers: Set<RecordLease>
  isReported: boolean
  retry: { readonly lease: RecordLease; readonly cancel: () => void } | null
}

export class HandlerPool<K, V> {
  readonly adaptivePrefetch: AdaptivePrefetch
  /** Whether the broker of the last response can postpone a record without counting the attempt. */
  brokerPostpones = false
  #hasWarnedOfPostponing = false
  /** The number of slots. 0 pauses the pool. */
  #concurrency: number
  /** Until this time, records beyond `demand` are returned, on the monotonic clock. */
  #trimsUntilMs = -Infinity
  readonly #cluster: Cluster
  readonly #config: QueueConfig<K, V> & RunConfig<K, V>
  readonly #onProgress: () => void
  readonly #waiting = new Deque<RecordLease>()
  /** The leases that occupy a handler slot. The value cancels the handler's timeout, or is null if there is none. */
  readonly #running = new Map<RecordLease, (() => void) | null>()
  readonly #slice: TimeSlice
  /**
   * The records with a handler that is running beyond its timeout, by `jobKey`. Each may have one redelivery that waits for that
   * handler, and does not count towards `concurrency`.
   */
  readonly #overdue = new Map<string, OverdueJob>()
  /** The leases of the handlers that are running beyond their timeout. */
  readonly #timedOut = new Set<RecordLease>()
  /** Called when a handler has freed its slot. */
  readonly #onHandled: (durationMs: number) => void
  readonly #onStuck: (error: Error) => void
  readonly #isHeld: (lease: RecordLease) => boolean
  #cancelStuckCheck: (() => void) | null = null
  /**
   * Whether the pool is stuck: every slot is occupied by a timed-out handler, and has been for `handlerTimeoutMs`. A
   * stuck pool accepts no records.
   */
  #isStuck = false
  #isPausedByCall = false
  #isYielding = false
  #abandonedBy: Error | null = null

  /**
   * @param onProgress - Called when `demand` may have grown.
   * @param onStuck - Called when timed-out handlers block every slot, if `rejectWhenStuck` is set.
   * @param isHeld - Whether a lease is still held. It checks the lock's expiry on the clock.
   */
  constructor(
    cluster: Cluster,
    config: QueueConfig<K, V> & RunConfig<K, V>,
    onProgress: () => void,
    onHandled: (durationMs: number) => void,
    onStuck: (error: Error) => void,
    isHeld: (lease: RecordLease) => boolean,
  ) {
    this.#isHeld = isHeld
    this.#onStuck = onStuck
    this.#onHandled = onHandled
    this.#cluster = cluster
    this.#config = config
    this.#concurrency = config.concurrency
    this.#onProgress = onProgress
    this.#slice = new TimeSlice(cluster.ports.clock)
    this.adaptivePrefetch = new AdaptivePrefetch(cluster.ports.clock, () => {
      this.#returnWaiting()
      onProgress()
    })
  }

  /**
   * How many more records the pool can take. It is negative if a broker has returned more records than a fetch
   * requested.
   */
  get demand(): number {
    if (this.#isStuck || this.#isPaused) return 0
    return this.#concurrency + (this.#config.prefetch ?? this.adaptivePrefetch.count) - this.#heldCount
  }

  /** Until when the worker need send no request, because enough records wait. On the monotonic clock. */
  get restsUntilMs(): number {
    return this.adaptivePrefetch.restsUntilMs(this.#waiting.count - this.#concurrency)
  }

  get #heldCount(): number {
    return this.#running.size + this.#waiting.count
  }

  /**
   * Whether no handler is running and no record is waiting. After `abandon`, handlers that are still running do not
   * count.
   */
  get isIdle(): boolean {
    return this.#running.size === 0 && this.#waiting.count === 0
  }

  /**
   * Pauses or resumes the pool. While it is paused, records whose handlers have not started are released to the queue.
   */
  setPaused(isPaused: boolean): void {
    this.#isPausedByCall = isPaused
    if (isPaused) this.#returnWaiting()
    this.#onProgress()
  }

  /** Changes the number of slots. Running handlers finish. After a reduction, the records that wait for a slot are released. */
  setConcurrency(concurrency: number): void {
    if (concurrency === this.#concurrency) return
    if (concurrency < this.#concurrency) {
      this.#trimsUntilMs = this.#cluster.ports.clock.monotonicMs() + LATE_FETCH_MS
      this.#returnWaiting()
    }
    this.#concurrency = concurrency
    if (concurrency === 0 || this.#timedOut.size < concurrency) this.#endStuck()
    else this.#checkStuck()
    // Dispatch later, so that no handler starts within the application's call.
    void Promise.resolve().then(() => this.#dispatch())
  }

  get #isPaused(): boolean {
    return this.#isPausedByCall || this.#concurrency === 0
  }

  add(leases: readonly RecordLease[]): void {
    if (this.isIdle) this.#slice.restart()
    const isTrimming = this.#cluster.ports.clock.monotonicMs() < this.#trimsUntilMs
    for (const lease of leases) {
      if (this.#abandonedBy !== null) lease.finish('release')
      else if (this.#isStuck || this.#isPaused || (isTrimming && this.demand <= 0)) lease.releaseUnstarted()
      else if (lease.isHeld) this.#waiting.push(lease)
    }
    if (this.#config.prefetch === null) this.adaptivePrefetch.noteAcquired(this.#heldCount)
    this.#dispatch()
  }

  /**
   * Stops waiting for the running handlers: releases their records and aborts their signals. Records that are added
   * later are released too.
   *
   * @returns The leases whose handlers have not started.
   */
  abandon(reason: Error): RecordLease[] {
    this.#abandonedBy = reason
    for (const overdue of this.#overdue.values()) takeRetry(overdue)?.releaseUnstarted()
    this.#overdue.clear()
    this.#endStuck()
    const unstarted = [...this.#waiting]
    this.#waiting.clear()
    for (const [lease, cancelTimeout] of this.#running) {
      cancelTimeout?.()
      this.#retry(lease, reasonOf(reason))
      lease.abort(reason)
    }
    this.#running.clear()
    this.adaptivePrefetch.noteIdle()
    this.#onProgress()
    return unstarted
  }

  #dispatch(): void {
    const { clock } = this.#cluster.ports
    while (!this.#isYielding && this.#running.size < this.#concurrency && this.#waiting.count > 0) {
      const nowMs = clock.monotonicMs()
      if (this.#slice.isOver(nowMs)) {
        void this.#yield()
        break
      }
      const lease = this.#waiting.shift()!
      // Check the lock's expiry here too. If a handler blocked the event loop, the expiry timer has not fired yet.
      if (lease.isHeld && lease.expiresAtMs > nowMs) this.#start(lease)
      else lease.finish('release')
    }
    if (this.isIdle) this.adaptivePrefetch.noteIdle()
    this.#onProgress()
  }

  async #yield(): Promise<void> {
    this.#isYielding = true
    await this.#slice.pause()
    this.#isYielding = false
    this.#dispatch()
  }

  /**
   * Deserializes a lease's record and starts its handler.
   *
   * @param resolved - The deserialized record, on the second call after asynchronous deserializers have resolved.
   */
  #start(lease: RecordLease, resolved: QueueRecord<K, V> | null = null): void {
    if (this.#isPaused) {
      lease.releaseUnstarted()
      return
    }
    const overdue = this.#findOverdue(lease)
    if (overdue !== null) {
      const graceMs = overdue.graceEndMs - this.#cluster.ports.clock.monotonicMs()
      if (graceMs > 0 || !this.#mayOverlap(overdue)) {
        this.#park(lease, overdue, graceMs)
        return
      }
    }
    const record = resolved ?? this.#deserialize(lease.record!)
    if (record instanceof DeserializerPending) {
      void this.#startWhenReady(lease, record)
      return
    }
    if (record instanceof ClientError) {
      this.#releaseUnreadable(lease, record)
      return
    }
    if (resolved === null && (isAsync(record.value) || isAsync(record.key))) {
      void this.#startWhenResolved(lease, record)
      return
    }
    this.#cluster.monitor.counters.consumer.records++
    lease.isStarted = true
    if (overdue !== null) {
      overdue.handlers.add(lease)
      this.#warn(
        'Retrying a job while its timed-out handler still runs and occupies a slot. Make the handler honour its signal',
        'client.handler_overlap',
        lease,
      )
    }
    const { onSettled, handlerTimeoutMs } = this.#config
    if (onSettled !== undefined) {
      const report: typeof lease.onSettled = (outcome) => this.#call(() => onSettled(outcome, record))
      lease.onSettled = report
    }
    const cancelTimeout =
      handlerTimeoutMs === null
        ? null
        : this.#cluster.ports.clock.after(handlerTimeoutMs, () => this.#timeOut(lease, record))
    this.#running.set(lease, cancelTimeout)
    const { clock } = this.#cluster.ports
    const startMs = clock.monotonicMs()
    void this.#handle(lease, record, cancelTimeout).then(() => {
      cancelTimeout?.()
      const durationMs = clock.monotonicMs() - startMs
      this.#onHandled(durationMs)
      this.#running.delete(lease)
      this.adaptivePrefetch.noteHandled(durationMs, this.#heldCount)
      if (this.#timedOut.delete(lease) && this.#timedOut.size < this.#concurrency) this.#endStuck()
      this.#leaveOverdue(lease)
      this.#dispatch()
    })
  }

  /**
   * Waits until a deserializer has loaded the schema that it needs, and then starts the handler. The record keeps its
   * slot and its lock meanwhile. Releasing it instead would count towards its delivery limit.
   */
  async #startWhenReady(lease: RecordLease, { ready }: DeserializerPending): Promise<void> {
    this.#running.set(lease, null)
    await ready
    if (!this.#running.delete(lease)) return
    if (lease.isHeld) this.#start(lease)
    else lease.finish('release')
    this.#dispatch()
  }

  /**
   * Waits for asynchronous deserializers, for at most `handlerTimeoutMs`, and then starts the handler. The lease keeps
   * its slot meanwhile.
   */
  async #startWhenResolved(lease: RecordLease, first: QueueRecord<K, V>): Promise<void> {
    const raw = lease.record!
    const { clock } = this.#cluster.ports
    const { handlerTimeoutMs } = this.#config
    this.#running.set(lease, null)
    const state: { record?: QueueRecord<K, V>; cause: unknown } = { cause: 'it exceeded handlerTimeoutMs' }
    const settled = whenDeserialized(first, raw, this.#config).then(
      (result) => void (state.record = { ...raw, ...result }),
      (cause: unknown) => void (state.cause = cause),
    )
    await (handlerTimeoutMs === null
      ? settled
      : settledBy(clock, clock.monotonicMs() + handlerTimeoutMs, settled))
    if (!this.#running.delete(lease)) return
    if (state.record === undefined) this.#releaseUnreadable(lease, this.#reportUnreadable(raw, state.cause))
    else if (lease.isHeld) this.#start(lease, state.record)
    this.#dispatch()
  }

  async #handle(
    lease: RecordLease,
    record: QueueRecord<K, V>,
    cancelTimeout: (() => void) | null,
  ): Promise<void> {
    const { handler, hooks } = this.#config
    try {
      await handler(
        record,
        hooks !== undefined
          ? new Context(lease, cancelTimeout, this.#isHeld)
          : {
              get signal() {
                return lease.signal
              },
            },
      )
      lease.finish('accept')
    } catch (thrown) {
      const retry = thrown instanceof RetryError ? thrown : null
      if (retry?.usesAttempt === false) {
        this.#postpone(lease, record, retry)
        return
      }
      // Report the error only while the record's lock is held. After a timeout or a lost lock, the handler has most
      // likely just thrown its signal's abort reason, and that reason was already reported.
      if (lease.isHeld) {
        this.#report(thrown, record)
        lease.stack = stackOf(thrown)
      }
      if (thrown instanceof RejectError) lease.finish('reject', reasonOf(thrown))
      else this.#retry(lease, reasonOf(thrown), retry?.afterMs)
    }
  }

  /** Releases a record whose attempt has failed, or rejects it if that was the last attempt that the job allows itself. */
  #retry(lease: RecordLease, reason: string, afterMs?: number): void {
    const delayMs = this.#config.hooks?.retryDelayOf(lease.record!) ?? null
    if (delayMs === 'never') lease.finish('reject', reason, null, 'last')
    else lease.finish('release', reason, afterMs ?? delayMs)
  }

  /** A broker that cannot postpone a record treats it as failed, and may end it for good. So the worker reports that failure. */
  #postpone(lease: RecordLease, record: QueueRecord<K, V>, error: RetryError): void {
    if (lease.isHeld && !this.brokerPostpones) {
      this.#report(error, record)
      if (!this.#hasWarnedOfPostponing)
        this.#warn(
          'Cannot postpone a job without using an attempt: the broker does not support it, and counts the attempt. It needs Millrace',
          'client.postponement_counted',
          lease,
        )
      this.#hasWarnedOfPostponing = true
    }
    lease.finish('release', reasonOf(error), error.afterMs, 'unused')
  }

  #releaseUnreadable(lease: RecordLease, error: ClientError): void {
    this.#retry(lease, error.message.slice(0, REASON_LENGTH_MAX))
  }

  #timeOut(lease: RecordLease, record: QueueRecord<K, V>): void {
    this.#timedOut.add(lease)
    const { handlerGraceMs } = this.#config
    const nowMs = this.#cluster.ports.clock.monotonicMs()
    const overdue = this.#findOverdue(lease) ?? {
      hungAtMs: nowMs + HUNG_MS,
      graceEndMs: nowMs,
      handlers: new Set(),
      isReported: false,
      retry: null,
    }
    overdue.graceEndMs = nowMs + handlerGraceMs
    overdue.handlers.add(lease)
    this.#overdue.set(jobKey(lease), overdue)
    this.#checkStuck()
    if (!lease.isHeld) return
    const message = `Cannot process ${describe(record)}: the handler exceeded handlerTimeoutMs`
    const error = withoutFrames(new ClientError('CLIENT_TIMED_OUT', message, locationOf(record)))
    this.#report(error, record)
    this.#retry(lease, error.message)
    lease.abort(error)
  }

  #findOverdue(lease: RecordLease): OverdueJob | null {
    return this.#overdue.size === 0 ? null : (this.#overdue.get(jobKey(lease)) ?? null)
  }

  /**
   * Whether a retry may overlap: start while a timed-out handler of the same record is still running. The retry may
   * hang too and occupy its slot forever, so these limits apply. The examples are for a `concurrency` of 8.
   *
   * - Overlapping retries may occupy `OVERLAP_SHARE` of the slots, rounded down, and at least 1. Example: 3 slots.
   * - For a record that already has an overlapping retry, that limit is 1 lower, which keeps a slot for another
   *   record's retry. Example: the retry starts only if fewer than 2 overlapping retries are running.
   * - Timed-out handlers and their retries together must leave 1 slot for other records. Example: they may occupy 7
   *   slots. A `concurrency` of 2 is exempt, because no retry could overlap otherwise.
   */
  #mayOverlap({ handlers }: OverdueJob): boolean {
    const concurrency = this.#concurrency
    let heldCount = 0
    for (const overdue of this.#overdue.values()) heldCount += overdue.handlers.size
    const overlapsMax = Math.max(1, Math.floor(concurrency * OVERLAP_SHARE)) - (handlers.size > 1 ? 1 : 0)
    return heldCount - this.#overdue.size < overlapsMax && heldCount < Math.max(2, concurrency - 1)
  }

  /**
   * Makes a retry wait, without a slot, because the record's timed-out handler is still running. The retry tries to
   * start again when that handler ends, or when `handlerGraceMs` runs out. If neither happens within `PARK_MS`, the
   * record is released.
   *
   * @param graceMs - The remaining time of `handlerGraceMs`.
   */
  #park(lease: RecordLease, overdue: OverdueJob, graceMs: number): void {
    const { clock } = this.#cluster.ports
    takeRetry(overdue)
    if (graceMs > 0 && graceMs <= PARK_MS) {
      const cancel = clock.after(Math.ceil(graceMs), () => {
        this.#resume(overdue)
        this.#dispatch()
      })
      overdue.retry = { lease, cancel }
      return
    }
    // Release the retry if it is still waiting for the old handler after `PARK_MS`. The reason `HUNG` can make that release count towards
    // the delivery limit, so give the reason only if both of these hold:
    // - The old handler is at least `HUNG_MS` past its timeout.
    // - `handlerGraceMs` is over or infinite. Otherwise the record could reach the limit before its retry may start.
    const isHung = clock.monotonicMs() >= overdue.hungAtMs && (graceMs <= 0 || graceMs === Infinity)
    overdue.retry = { lease, cancel: clock.after(PARK_MS, () => lease.releaseUnstarted(isHung ? HUNG : '')) }
    if (!isHung || overdue.isReported) return
    overdue.isReported = true
    this.#warn(
      'Cannot retry a job: its timed-out handler still runs. Restart the worker, and make the handler honour its signal',
      'client.handler_hung',
      lease,
    )
  }

  #resume(overdue: OverdueJob): void {
    const retry = takeRetry(overdue)
    if (this.#isStuck || this.#isPaused) retry?.releaseUnstarted()
    else if (retry !== null) this.#waiting.push(retry)
  }

  /**
   * Called when a handler has ended. If the handler had timed out or was an overlapping retry, removes it from
   * `#overdue`. The record's waiting redelivery, if any, then tries to start.
   */
  #leaveOverdue(lease: RecordLease): void {
    const overdue = this.#findOverdue(lease)
    if (overdue?.handlers.delete(lease) !== true) return
    if (overdue.handlers.size === 0) this.#overdue.delete(jobKey(lease))
    this.#resume(overdue)
  }

  #checkStuck(): void {
    if (this.#concurrency === 0 || this.#timedOut.size < this.#concurrency || this.#abandonedBy !== null)
      return
    this.#cancelStuckCheck ??= this.#cluster.ports.clock.after(this.#config.handlerTimeoutMs!, () =>
      this.#reportStuck(),
    )
  }

  #endStuck(): void {
    this.#cancelStuckCheck?.()
    this.#cancelStuckCheck = null
    this.#isStuck = false
  }

  #warn(message: string, event: string, { partition: { topic, partition }, firstOffset }: RecordLease): void {
    const { group } = this.#config
    this.#cluster.ports.logger.warn(message, { event, group, topic, partition, offset: firstOffset })
  }

  #returnWaiting(): void {
    while (this.#waiting.count > 0) this.#waiting.shift()!.releaseUnstarted()
  }

  #reportStuck(): void {
    const { group, rejectWhenStuck } = this.#config
    const concurrency = this.#concurrency
    const message =
      'Cannot start more jobs: every handler has exceeded handlerTimeoutMs and still runs. Restart the worker, and make the handler honour its signal'
    this.#isStuck = true
    this.#returnWaiting()
    this.#cluster.ports.logger.warn(message, { event: 'client.worker_stuck', group, concurrency })
    if (rejectWhenStuck) this.#onStuck(new ClientError('CLIENT_TIMED_OUT', message))
  }

  /**
   * Deserializes a record. Returns `DeserializerPending` if a deserializer's schema is still loading, and a
   * `ClientError` if a deserializer throws anything else. After a `ClientError`, the caller releases the record,
   * because another worker may be able to read it.
   */
  #deserialize(raw: QueueRecord): QueueRecord<K, V> | ClientError | DeserializerPending {
    try {
      const { key, value } = deserialize(raw, this.#config)
      return { ...raw, key, value }
    } catch (cause) {
      return cause instanceof DeserializerPending ? cause : this.#reportUnreadable(raw, cause)
    }
  }

  #reportUnreadable(raw: QueueRecord, cause: unknown): ClientError {
    const { monitor, ports } = this.#cluster
    const message = `Cannot deserialize ${describe(raw)}: ${toError(cause).message}`
    const error = new ClientError('CLIENT_BAD_FORMAT', message, { cause, ...locationOf(raw) })
    monitor.emit('deserializeError', { record: raw, error })
    ports.logger.warn('Cannot deserialize a record of a queue; releasing it', {
      event: 'client.record_released',
      group: this.#config.group,
      error,
    })
    return error
  }

  #report(thrown: unknown, record: QueueRecord<K, V>): void {
    const { onError, group } = this.#config
    const { topic, partition, offset, deliveryCount } = record
    if (onError !== undefined) {
      this.#call(() => onError(errorOf(thrown), record))
      return
    }
    const name = jobNameOf(record.headers)
    const named = name && { jobName: decodeUtf8(name, 0, name.length) }
    const fields = { group, ...named, topic, partition, offset, deliveryCount }
    // Log through `#call`, which catches errors, because reading the value that the handler threw can itself throw.
    this.#call(() =>
      this.#cluster.ports.logger.warn('Cannot process a record of a queue', {
        event: 'client.handler_failed',
        ...fields,
        error: errorOf(thrown),
      }),
    )
  }

  /**
   * Calls an application callback in a microtask, so that the callback does not run while the pool's state is half
   * updated. The callback's errors are logged.
   */
  #call(callback: () => unknown): void {
    Promise.resolve()
      .then(callback)
      .catch((thrown: unknown) =>
        this.#cluster.ports.logger.warn('Cannot complete a callback of a queue', {
          event: 'client.listener_failed',
          group: this.#config.group,
          error: toError(thrown),
        }),
      )
  }
}

class Context implements HookedContext {
  readonly #lease: RecordLease
  readonly #cancelTimeout: (() => void) | null
  readonly #isHeld: (lease: RecordLease) => boolean

  constructor(
    lease: RecordLease,
    cancelTimeout: (() => void) | null,
    isHeld: (lease: RecordLease) => boolean,
  ) {
    this.#isHeld = isHeld
    this.#lease = lease
    this.#cancelTimeout = cancelTimeout
  }

  get signal(): AbortSignal {
    return this.#lease.signal
  }

  isHeld(): boolean {
    return this.#isHeld(this.#lease)
  }

  endTimeout(): void {
    this.#cancelTimeout?.()
  }
}

function takeRetry(overdue: OverdueJob): RecordLease | null {
  const { retry } = overdue
  retry?.cancel()
  overdue.retry = null
  return retry?.lease ?? null
}

function jobKey({ partition, firstOffset }: RecordLease): string {
  return `${partitionKey(partition)} ${firstOffset}`
}

function describe({ topic, partition, offset }: QueueRecord<unknown, unknown>): string {
  return `the record at offset ${offset} of ${topic}-${partition}`
}
