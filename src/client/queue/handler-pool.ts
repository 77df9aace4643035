/**
 * Runs a queue's handler on acquired records, and turns its result into the lease's verdict. Data plane.
 *
 * Invariants:
 * - At most `concurrency` handlers run, including those that have timed out or lost their lock.
 * - A handler starts only while its lock is held.
 */
import { Deque } from '../../base/deque.ts'
import { ClientError, locationOf, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { Lease } from './lease.ts'
import type { QueueConfig, QueueRecord, RunConfig } from './queue-options.ts'
import { RejectError } from './reject-error.ts'

export class HandlerPool<K, V> {
  readonly #cluster: Cluster
  readonly #config: QueueConfig<K, V> & RunConfig<K, V>
  readonly #onProgress: () => void
  readonly #waiting = new Deque<Lease>()
  /** With the function that cancels the handler's timeout, if it has one. */
  readonly #running = new Map<Lease, (() => void) | null>()
  #abandonedBy: Error | null = null

  /** @param onProgress - Called when `demand` has grown. */
  constructor(cluster: Cluster, config: QueueConfig<K, V> & RunConfig<K, V>, onProgress: () => void) {
    this.#cluster = cluster
    this.#config = config
    this.#onProgress = onProgress
  }

  /** How many more records it can take. Negative if several brokers have responded at once. */
  get demand(): number {
    return this.#config.concurrency + this.#config.prefetch - this.#running.size - this.#waiting.count
  }

  /** Whether no handler is running or waiting, or the pool no longer waits for them. */
  get isIdle(): boolean {
    return this.#running.size === 0 && this.#waiting.count === 0
  }

  add(leases: readonly Lease[]): void {
    for (const lease of leases) {
      if (this.#abandonedBy !== null) lease.finish('release')
      else if (lease.isHeld) this.#waiting.push(lease)
    }
    this.#dispatch()
  }

  /** Releases every record, now and from now on, and aborts the signals of running handlers. */
  abandon(reason: Error): void {
    this.#abandonedBy = reason
    for (const lease of this.#waiting) lease.finish('release')
    this.#waiting.clear()
    for (const [lease, cancelTimeout] of this.#running) {
      cancelTimeout?.()
      lease.finish('release')
      lease.abort(reason)
    }
    this.#running.clear()
    this.#onProgress()
  }

  #dispatch(): void {
    const { clock } = this.#cluster.ports
    while (this.#running.size < this.#config.concurrency && this.#waiting.count > 0) {
      const lease = this.#waiting.shift()!
      // A handler that blocked the event loop has also kept the session from noticing the expiry.
      if (lease.isHeld && lease.expiresAtMs > clock.monotonicMs()) this.#start(lease)
      else lease.finish('release')
    }
    this.#onProgress()
  }

  #start(lease: Lease): void {
    const record = this.#deserialize(lease.record!)
    if (record === null) {
      lease.finish('release')
      return
    }
    const { onSettled, handlerTimeoutMs } = this.#config
    if (onSettled !== undefined) lease.onSettled = (outcome) => this.#call(() => onSettled(outcome, record))
    const cancelTimeout =
      handlerTimeoutMs === null
        ? null
        : this.#cluster.ports.clock.after(handlerTimeoutMs, () => this.#timeOut(lease, record))
    this.#running.set(lease, cancelTimeout)
    void this.#handle(lease, record).then(() => {
      cancelTimeout?.()
      this.#running.delete(lease)
      this.#dispatch()
    })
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
      lease.finish(thrown instanceof RejectError ? 'reject' : 'release')
    }
  }

  #timeOut(lease: Lease, record: QueueRecord<K, V>): void {
    if (!lease.isHeld) return
    const message = `Cannot process ${describe(record)}: the handler exceeded handlerTimeoutMs`
    const error = new ClientError('CLIENT_TIMED_OUT', message, locationOf(record))
    this.#report(error, record)
    lease.finish('release')
    lease.abort(error)
  }

  /** Returns null if a deserializer throws. The record is retried, since another worker may be able to read it. */
  #deserialize(raw: QueueRecord): QueueRecord<K, V> | null {
    const { deserializeKey, deserializeValue, group } = this.#config
    const { monitor, ports } = this.#cluster
    try {
      const record = { ...raw, key: deserializeKey(raw.key), value: deserializeValue(raw.value) }
      monitor.counters.consumer.records++
      return record
    } catch (cause) {
      const message = `Cannot deserialize ${describe(raw)}: ${toError(cause).message}`
      const error = new ClientError('CLIENT_BAD_FORMAT', message, { cause, ...locationOf(raw) })
      monitor.emit('deserializeError', { record: raw, error })
      ports.logger.warn('Cannot deserialize a record of a queue; releasing it', {
        event: 'client.record_released',
        group,
        error,
      })
      return null
    }
  }

  #report(thrown: unknown, record: QueueRecord<K, V>): void {
    const { onError, group } = this.#config
    const { topic, partition, offset, deliveryCount } = record
    if (onError !== undefined) {
      this.#call(() => onError(toError(thrown), record))
      return
    }
    const fields = { group, topic, partition, offset, deliveryCount }
    // Also deferred: converting what was thrown can itself throw.
    this.#call(() =>
      this.#cluster.ports.logger.warn('Cannot process a record of a queue', {
        event: 'client.handler_failed',
        ...fields,
        error: toError(thrown),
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

function describe({ topic, partition, offset }: QueueRecord<unknown, unknown>): string {
  return `the record at offset ${offset} of ${topic}-${partition}`
}
