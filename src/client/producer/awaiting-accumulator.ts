/**
 * The accumulator of a producer whose serializer may be asynchronous, as that of `json(schema)` is. It serializes when `send` is called
 * and passes the results on. Other producers do not use it, so it costs them nothing.
 *
 * Invariant: sends enter the accumulator in the order of their calls, however long each validation takes.
 */
import { findAsyncTwin, isPending } from '../async-serde.ts'
import type { AsyncSerializer } from '../async-serde.ts'
import { abortable } from '../backoff.ts'
import { abortedError, ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { Payload, Serializer } from '../serde.ts'
import type { DeliveredRange, Delivery, ProducerConfig, SendableRecord } from './producer-options.ts'
import { RecordAccumulator } from './record-accumulator.ts'
import { noteFailure } from './send-conditions.ts'
import type { SendConditions } from './send-conditions.ts'

export function createAccumulator<K, V>(
  cluster: Cluster,
  config: ProducerConfig<K, V>,
): RecordAccumulator<K, V> {
  const mayWait = findAsyncTwin(config.serializeKey) !== null || findAsyncTwin(config.serializeValue) !== null
  return mayWait ? new AwaitingAccumulator(cluster, config) : new RecordAccumulator(cluster, config)
}

/** A key or value that is serialized already. A failure is thrown when the record is encoded, like that of any serializer. */
class Serialized {
  outcome: { readonly value: Payload } | { readonly thrown: unknown } | null = null
}

class AwaitingAccumulator<K, V> extends RecordAccumulator<K, V> {
  readonly #cluster: Cluster
  readonly #timeoutMs: number
  readonly #keyTwin: AsyncSerializer<K> | null
  readonly #valueTwin: AsyncSerializer<V> | null
  /** Rejects the sends that wait for a validation, their own or an earlier one. The values count their records. */
  readonly #waiting = new Map<(error: Error) => void, number>()
  /** Resolves when the last of them has entered the accumulator or has failed. */
  #tail: Promise<unknown> = Promise.resolve()

  constructor(cluster: Cluster, config: ProducerConfig<K, V>) {
    const { serializeKey, serializeValue } = config
    super(cluster, {
      ...config,
      serializeKey: unwrapping(serializeKey),
      serializeValue: unwrapping(serializeValue),
    })
    this.#cluster = cluster
    this.#timeoutMs = config.lineTimeoutMs
    this.#keyTwin = findAsyncTwin(serializeKey)
    this.#valueTwin = findAsyncTwin(serializeValue)
  }

  override get isIdle(): boolean {
    return this.#waiting.size === 0 && super.isIdle
  }

  override get isBackedUp(): boolean {
    return this.#waiting.size > 0 || super.isBackedUp
  }

  override countRecords(): number {
    return [...this.#waiting.values()].reduce((sum, count) => sum + count, super.countRecords())
  }

  override add(
    record: SendableRecord<K, V>,
    signal: AbortSignal | undefined,
    conditions: SendConditions | null,
  ): Promise<Delivery> {
    return this.#inOrder([record], signal, conditions, ([one]) => super.add(one!, signal, conditions))
  }

  override addAll(
    records: readonly SendableRecord<K, V>[],
    signal: AbortSignal | undefined,
    conditions: SendConditions | null,
  ): Promise<readonly DeliveredRange[]> {
    return this.#inOrder(records, signal, conditions, (all) => super.addAll(all, signal, conditions))
  }

  override async flush(signal: AbortSignal | undefined): Promise<void> {
    if (this.#waiting.size > 0) await abortable(this.#tail, 'Cannot flush', signal)
    await super.flush(signal)
  }

  override close(error: ClientError): void {
    for (const fail of this.#waiting.keys()) fail(error)
    super.close(error)
  }

  #inOrder<T>(
    given: readonly SendableRecord<K, V>[],
    signal: AbortSignal | undefined,
    conditions: SendConditions | null,
    enter: (records: readonly SendableRecord<K, V>[]) => Promise<T>,
  ): Promise<T> {
    const pending: Promise<unknown>[] = []
    const records = given.map(({ topic, partition, key, value, headers, timestamp }) => {
      const parts = { key: start(this.#keyTwin, key, pending), value: start(this.#valueTwin, value, pending) }
      return { topic, partition, headers, timestamp, ...parts } as SendableRecord<K, V>
    })
    if (pending.length === 0 && this.#waiting.size === 0) return enter(records)
    const previous = this.#tail
    let leave: () => void
    const left = new Promise<void>((resolve) => (leave = resolve))
    this.#tail = previous.then(() => left)
    const sent = new Promise<T>((resolve, reject) => {
      const stopWaiting = (): boolean => {
        cancelTimer()
        leave()
        return this.#waiting.delete(fail)
      }
      const fail = (error: Error): void => {
        if (!stopWaiting()) return
        noteFailure(conditions, error)
        reject(error)
      }
      const cancelTimer = this.#cluster.ports.clock.after(this.#timeoutMs, () => {
        const message = `Cannot send: a schema's validation has not finished within lineTimeoutMs (${this.#timeoutMs} ms)`
        fail(new ClientError('CLIENT_TIMED_OUT', message, { retriable: true }))
      })
      this.#waiting.set(fail, records.length)
      void Promise.all([previous, ...pending]).then(() => {
        if (signal?.aborted === true) fail(abortedError('Cannot send', signal))
        else if (stopWaiting()) resolve(enter(records))
      })
    })
    return abortable(sent, 'Cannot confirm a send', signal)
  }
}

/** Returns what stands for `value` in the record. Adds a promise that never rejects to `pending` if its outcome comes later. */
function start<T>(
  twin: AsyncSerializer<T> | null,
  value: T | undefined,
  pending: Promise<unknown>[],
): unknown {
  if (twin === null || value === undefined || value === null) return value
  const serialized = new Serialized()
  const failed = (thrown: unknown): void => void (serialized.outcome = { thrown })
  try {
    const result = twin(value)
    if (isPending(result))
      pending.push(result.then((payload) => (serialized.outcome = { value: payload }), failed))
    else serialized.outcome = { value: result }
  } catch (thrown) {
    failed(thrown)
  }
  return serialized
}

function unwrapping<T>(serialize: Serializer<T>): Serializer<T> {
  return (value) => {
    if (!(value instanceof Serialized)) return serialize(value)
    if ('thrown' in value.outcome!) throw value.outcome.thrown
    return value.outcome!.value
  }
}
