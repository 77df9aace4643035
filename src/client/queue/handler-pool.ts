/**
 * Runs a queue's handler on acquired records, and turns its result into the lease's verdict. Data plane.
 *
 * Invariants:
 * - At most `concurrency` handlers run, including those that have timed out or lost their lock.
 * - A handler starts only while its lock is held, and the worker is not paused.
 * - It starts beside a timed-out handler of the same record only after `handlerGraceMs`, and only if `#hasRoomBeside` allows it.
 * - Handlers that never wait do not keep renewals, acknowledgements, timers or signals from running between them.
 */
import { Deque } from '../../base/deque.ts'
import { REASON_LENGTH_MAX } from '../../protocol/messages/share-acknowledge.ts'
import { ClientError, locationOf, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { settledBy } from '../backoff.ts'
import { deserialize, isAsync, whenDeserialized } from '../consumer/async-deserializers.ts'
import { TimeSlice } from '../time-slice.ts'
import { errorOf, reasonOf } from '../consumer/failure-reason.ts'
import { partitionKey } from './lease.ts'
import type { Lease } from './lease.ts'
import type { QueueConfig, QueueRecord, RunConfig } from './queue-options.ts'
import { RejectError } from '../consumer/reject-error.ts'
import { DeserializerPending } from '../deserializer-pending.ts'
import { AdaptivePrefetch } from './adaptive-prefetch.ts'

/** How long a retry that cannot start beside the timed-out handler of its record waits here, in ms. Then other workers get a chance. */
const PARK_MS = 5000
/** A handler that runs this long beyond its timeout counts as hung, in ms. Its record would otherwise hold its key and its log for ever. */
const HUNG_MS = 60_000
const HUNG = 'The handler exceeded handlerTimeoutMs and never ended.'

/** Three of the default eight slots: two for a job that hangs twice, and one for another job. */
const OVERLAP_SHARE = 3 / 8

interface OverdueJob {
  /** Monotonic. */
  readonly hungAtMs: number
  /** Monotonic: `handlerGraceMs` after the record's latest timeout. */
  graceEndMs: number
  /** The record's running handlers that have timed out, or have started beside such a handler. Never empty. */
  readonly handlers: Set<Lease>
  isReported: boolean
  retry: { readonly lease: Lease; readonly cancel: () => void } | null
}

export class HandlerPool<K, V> {
  readonly adaptivePrefetch: AdaptivePrefetch
  readonly #cluster: Cluster
  readonly #config: QueueConfig<K, V> & RunConfig<K, V>
  readonly #onProgress: () => void
  readonly #waiting = new Deque<Lease>()
  /** With the function that cancels the handler's timeout, if it has one. */
  readonly #running = new Map<Lease, (() => void) | null>()
  readonly #slice: TimeSlice
  /** By `jobKey`: the records whose handlers run beyond their timeout, each with the retry that waits for it and takes no slot. */
  readonly #overdue = new Map<string, OverdueJob>()
  /** The leases of the handlers that run beyond their timeout. */
  readonly #timedOut = new Set<Lease>()
  readonly #onStuck: (error: Error) => void
  #cancelStuckCheck: (() => void) | null = null
  /** Such handlers have filled every slot for another `handlerTimeoutMs`. */
  #isStuck = false
  #isPaused = false
  #isYielding = false
  #abandonedBy: Error | null = null

  /** @param onProgress - Called when `demand` has grown. @param onStuck - Called only with `rejectWhenStuck`. */
  constructor(
    cluster: Cluster,
    config: QueueConfig<K, V> & RunConfig<K, V>,
    onProgress: () => void,
    onStuck: (error: Error) => void,
  ) {
    this.#onStuck = onStuck
    this.#cluster = cluster
    this.#config = config
    this.#onProgress = onProgress
    this.#slice = new TimeSlice(cluster.ports.clock)
    this.adaptivePrefetch = new AdaptivePrefetch(cluster.ports.clock, () => {
      this.#returnWaiting()
      onProgress()
    })
  }

  /** How many more records it can take. Negative if a broker has exceeded the limit of a fetch. */
  get demand(): number {
    if (this.#isStuck || this.#isPaused) return 0
    return (
      this.#config.concurrency +
      (this.#config.prefetch ?? this.adaptivePrefetch.count) -
      this.#running.size -
      this.#waiting.count
    )
  }

  /** Whether no handler is running or waiting, or the pool no longer waits for them. */
  get isIdle(): boolean {
    return this.#running.size === 0 && this.#waiting.count === 0
  }

  /** While it is paused, records whose handlers have not started go back to the queue. */
  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused
    if (isPaused) this.#returnWaiting()
    this.#onProgress()
  }

  add(leases: readonly Lease[]): void {
    if (this.isIdle) this.#slice.restart()
    if (this.#config.prefetch === null) this.adaptivePrefetch.noteAcquired()
    for (const lease of leases) {
      if (this.#abandonedBy !== null) lease.finish('release')
      else if (this.#isStuck || this.#isPaused) lease.releaseUnstarted()
      else if (lease.isHeld) this.#waiting.push(lease)
    }
    this.#dispatch()
  }

  /**
   * Releases the records of running handlers and aborts their signals. Releases those that are added later too.
   *
   * @returns The leases whose handlers have not started.
   */
  abandon(reason: Error): Lease[] {
    this.#abandonedBy = reason
    for (const overdue of this.#overdue.values()) takeRetry(overdue)?.releaseUnstarted()
    this.#overdue.clear()
    this.#endStuck()
    const unstarted = [...this.#waiting]
    this.#waiting.clear()
    for (const [lease, cancelTimeout] of this.#running) {
      cancelTimeout?.()
      lease.finish('release', reasonOf(reason))
      lease.abort(reason)
    }
    this.#running.clear()
    this.adaptivePrefetch.noteIdle()
    this.#onProgress()
    return unstarted
  }

  #dispatch(): void {
    const { clock } = this.#cluster.ports
    while (!this.#isYielding && this.#running.size < this.#config.concurrency && this.#waiting.count > 0) {
      const nowMs = clock.monotonicMs()
      if (this.#slice.isOver(nowMs)) {
        void this.#yield()
        break
      }
      const lease = this.#waiting.shift()!
      // A handler that blocked the event loop has also kept the session from noticing the expiry.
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

  /** @param resolved - The record, if its deserializers have returned promises and those have resolved. */
  #start(lease: Lease, resolved: QueueRecord<K, V> | null = null): void {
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
      releaseUnreadable(lease, record)
      return
    }
    if (resolved === null && (isAsync(record.value) || isAsync(record.key))) {
      void this.#startWhenResolved(lease, record)
      return
    }
    this.#cluster.monitor.counters.consumer.records++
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
    void this.#handle(lease, record).then(() => {
      cancelTimeout?.()
      this.#running.delete(lease)
      if (this.#timedOut.delete(lease)) this.#endStuck()
      this.#leaveOverdue(lease)
      this.#dispatch()
    })
  }

  /** The lease keeps its slot, so waiting for a schema does not use up the record's deliveries. */
  async #startWhenReady(lease: Lease, { ready }: DeserializerPending): Promise<void> {
    this.#running.set(lease, null)
    await ready
    if (!this.#running.delete(lease)) return
    if (lease.isHeld) this.#start(lease)
    else lease.finish('release')
    this.#dispatch()
  }

  /** The lease keeps its slot meanwhile, for at most `handlerTimeoutMs`. */
  async #startWhenResolved(lease: Lease, first: QueueRecord<K, V>): Promise<void> {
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
    if (state.record === undefined) releaseUnreadable(lease, this.#reportUnreadable(raw, state.cause))
    else if (lease.isHeld) this.#start(lease, state.record)
    this.#dispatch()
  }

  async #handle(lease: Lease, record: QueueRecord<K, V>): Promise<void> {
    const { handler } = this.#config
    try {
      await handler(record, {
        get signal() {
          return lease.signal
        },
      })
      lease.finish('accept')
    } catch (thrown) {
      // Without its lock, the handler has most likely thrown the reason of its signal, which was reported.
      if (lease.isHeld) this.#report(thrown, record)
      lease.finish(thrown instanceof RejectError ? 'reject' : 'release', reasonOf(thrown))
    }
  }

  #timeOut(lease: Lease, record: QueueRecord<K, V>): void {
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
    if (this.#timedOut.size === this.#config.concurrency)
      this.#cancelStuckCheck = this.#cluster.ports.clock.after(this.#config.handlerTimeoutMs!, () =>
        this.#reportStuck(),
      )
    if (!lease.isHeld) return
    const message = `Cannot process ${describe(record)}: the handler exceeded handlerTimeoutMs`
    const error = new ClientError('CLIENT_TIMED_OUT', message, locationOf(record))
    this.#report(error, record)
    lease.finish('release', error.message)
    lease.abort(error)
  }

  #findOverdue(lease: Lease): OverdueJob | null {
    return this.#overdue.size === 0 ? null : (this.#overdue.get(jobKey(lease)) ?? null)
  }

  /**
   * The retry may hang too, and keep its slot for ever. So all such retries share `OVERLAP_SHARE` of the slots, and a record that has had one
   * leaves the last of them to others. They never take the last free slot, except that a `concurrency` of 2 would then never retry.
   */
  #mayOverlap({ handlers }: OverdueJob): boolean {
    const { concurrency } = this.#config
    let heldCount = 0
    for (const overdue of this.#overdue.values()) heldCount += overdue.handlers.size
    const overlapsMax = Math.max(1, Math.floor(concurrency * OVERLAP_SHARE)) - (handlers.size > 1 ? 1 : 0)
    return heldCount - this.#overdue.size < overlapsMax && heldCount < Math.max(2, concurrency - 1)
  }

  /** @param graceMs - What is left of the grace period. */
  #park(lease: Lease, overdue: OverdueJob, graceMs: number): void {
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
    // A record must not use up its attempts while it waits for a retry that is still to come.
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
    if (this.#isStuck) retry?.releaseUnstarted()
    else if (retry !== null) this.#waiting.push(retry)
  }

  /** Called when a handler has ended. */
  #leaveOverdue(lease: Lease): void {
    const overdue = this.#findOverdue(lease)
    if (overdue?.handlers.delete(lease) !== true) return
    if (overdue.handlers.size === 0) this.#overdue.delete(jobKey(lease))
    this.#resume(overdue)
  }

  #endStuck(): void {
    this.#cancelStuckCheck?.()
    this.#isStuck = false
  }

  #warn(message: string, event: string, { partition: { topic, partition }, firstOffset }: Lease): void {
    const { group } = this.#config
    this.#cluster.ports.logger.warn(message, { event, group, topic, partition, offset: firstOffset })
  }

  #returnWaiting(): void {
    while (this.#waiting.count > 0) this.#waiting.shift()!.releaseUnstarted()
  }

  #reportStuck(): void {
    const { group, concurrency, rejectWhenStuck } = this.#config
    const message =
      'Cannot start more jobs: every handler has exceeded handlerTimeoutMs and still runs. Restart the worker, and make the handler honour its signal'
    this.#isStuck = true
    this.#returnWaiting()
    this.#cluster.ports.logger.warn(message, { event: 'client.worker_stuck', group, concurrency })
    if (rejectWhenStuck) this.#onStuck(new ClientError('CLIENT_TIMED_OUT', message))
  }

  /** Returns an error if a deserializer throws. The record is retried, since another worker may be able to read it. */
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
    const fields = { group, topic, partition, offset, deliveryCount }
    // Also deferred: reading what was thrown can itself throw.
    this.#call(() =>
      this.#cluster.ports.logger.warn('Cannot process a record of a queue', {
        event: 'client.handler_failed',
        ...fields,
        error: errorOf(thrown),
      }),
    )
  }

  /** Calls the application in a microtask, so that it cannot interrupt a state transition. */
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

function releaseUnreadable(lease: Lease, error: ClientError): void {
  lease.finish('release', error.message.slice(0, REASON_LENGTH_MAX))
}

function takeRetry(overdue: OverdueJob): Lease | null {
  const { retry } = overdue
  retry?.cancel()
  overdue.retry = null
  return retry?.lease ?? null
}

function jobKey({ partition, firstOffset }: Lease): string {
  return `${partitionKey(partition)} ${firstOffset}`
}

function describe({ topic, partition, offset }: QueueRecord<unknown, unknown>): string {
  return `the record at offset ${offset} of ${topic}-${partition}`
}
