/**
 * A record that cannot enter a batch during its `send`, as it was at that call. The application may change its objects afterwards,
 * and a serializer may reuse its buffer. Records that enter a batch at once are not captured.
 *
 * Invariant: capturing never throws. A failure is kept, and fails the record when its turn comes, so that conditional sends behind
 * it fail in order.
 */
import { isBytes } from '../../bytes/is-bytes.ts'
import { isSameBytes } from '../../bytes/is-same-bytes.ts'
import { findAsyncTwin, isPending } from '../async-serde.ts'
import { isDate } from '../check-options.ts'
import { toError } from '../client-error.ts'
import type { Payload, Serializer } from '../serde.ts'
import { serializerError } from './delivery-errors.ts'
import { headerPairs } from './header-pairs.ts'
import type { ProducerConfig, ProducerRecord } from './producer-options.ts'

/**
 * The shortest text from a serializer that waits as bytes, which lie outside the heap and its limit. A shorter text takes less heap
 * than the record's own objects and a byte array.
 */
const OFF_HEAP_LENGTH_MIN = 256

const encoder = new TextEncoder()

/** Returns the form in which a serializer's result waits. */
type Keep = (result: Payload) => Payload

/** For each producer's serializers, the last value that had to wait: the serializer's text, if any, and the waiting form. */
const lastValues = new WeakMap<object, { text: string | null; kept: Payload }>()

type Serializers<K, V> = Pick<ProducerConfig<K, V>, 'serializeKey' | 'serializeValue'>

/**
 * A copy of a record as it was when `send` was called. It has only the public fields of an ordinary record, because the producer
 * warns about unknown fields.
 */
export class CapturedRecord<K, V> {
  /** The topic. For a job, `Jobs.add` sets it once the queue's topics are known. */
  topic: string
  readonly partition: number | undefined
  readonly timestamp: number | undefined
  headers: readonly (readonly [string, Payload])[] | undefined
  /** The application's key and value. `serialize` releases them, but `holdBack` keeps them. */
  key: K
  value: V
  #keyPayload: Payload = null
  #valuePayload: Payload = null
  #failure: Error | null = null
  #validation: Promise<unknown> | null = null
  #isSerialized = false

  /** Reads the record's fields and headers. Call `serialize` before the application runs again. */
  static of<K, V>(record: ProducerRecord<K, V>): CapturedRecord<K, V> {
    return record instanceof CapturedRecord ? (record as CapturedRecord<K, V>) : new CapturedRecord(record)
  }

  private constructor({ topic, partition, timestamp, headers, key, value }: ProducerRecord<K, V>) {
    this.topic = topic
    this.partition = partition
    this.timestamp = typeof timestamp === 'object' && isDate(timestamp) ? timestamp.getTime() : timestamp
    this.key = key as K
    this.value = (value ?? null) as V
    try {
      if (headers !== undefined) this.headers = headerPairs(headers, topic).map(([name, one]) => [name, one])
    } catch (thrown) {
      this.#failure = toError(thrown)
    }
  }

  get keyPayload(): Payload {
    return this.#keyPayload
  }

  get valuePayload(): Payload {
    return this.#valuePayload
  }

  /** Why the record cannot be sent, or null. */
  get failure(): Error | null {
    return this.#failure
  }

  /** Resolves when asynchronous schemas have given their outcome, and never rejects. Null if there are none. */
  get validation(): Promise<unknown> | null {
    return this.#validation
  }

  fail(error: Error): void {
    this.#failure ??= error
  }

  /**
   * Calls the serializers, unless that was done before. The caller's own bytes are not copied: one large buffer may be in thousands
   * of waiting sends.
   */
  serialize(serializers: Serializers<K, V>): void {
    if (this.#isSerialized) return
    this.#isSerialized = true
    this.#serializePart('key', serializers.serializeKey, this.key, toWaiting)
    this.#serializePart('value', serializers.serializeValue, this.value, (result) =>
      sharedValue(serializers, result),
    )
    this.key = this.value = null as never
  }

  /**
   * Like `serialize`, but also copies the bytes, because the record is sent later and the application cannot await that send. The
   * key and value are kept for tracing subscribers.
   */
  holdBack(serializers: Serializers<K, V>): void {
    const key = (this.key = copied(this.key))
    const value = (this.value = copied(this.value))
    this.headers = this.headers?.map(([name, one]) => [name, copied(one)])
    this.serialize(serializers)
    this.key = key
    this.value = value
  }

  #serializePart<T>(part: 'key' | 'value', serialize: Serializer<T>, given: T, keep: Keep): void {
    if (given === undefined || given === null || this.#failure !== null) return
    try {
      const twin = findAsyncTwin(serialize)
      const result = (twin ?? serialize)(given)
      if (twin !== null && isPending(result)) this.#await(part, result.then(keep))
      else {
        const payload = result as Payload
        this.#store(part, result === given ? payload : keep(payload))
      }
    } catch (thrown) {
      this.fail(serializerError(part, this.topic, thrown))
    }
  }

  #await(part: 'key' | 'value', result: Promise<Payload>): void {
    const stored = result.then(
      (payload) => this.#store(part, payload),
      (thrown: unknown) => this.fail(serializerError(part, this.topic, thrown)),
    )
    this.#validation = Promise.all([this.#validation, stored])
  }

  #store(part: 'key' | 'value', payload: Payload): void {
    if (part === 'key') this.#keyPayload = payload
    else this.#valuePayload = payload
  }
}

function toWaiting(result: Payload): Payload {
  if (typeof result !== 'string') return copied(result)
  return result.length < OFF_HEAP_LENGTH_MIN ? result : encoder.encode(result)
}

/** As `toWaiting`, but equal values in a row share their memory, as when one document goes to many keys. */
function sharedValue(serializers: object, result: Payload): Payload {
  let last = lastValues.get(serializers)
  if (last === undefined) lastValues.set(serializers, (last = { text: null, kept: null }))
  const isText = typeof result === 'string'
  const isSame = isText
    ? result === last.text
    : isBytes(result) && isBytes(last.kept) && isSameBytes(result, last.kept)
  if (isSame) return last.kept
  last.text = isText ? result : null
  return (last.kept = toWaiting(result))
}

/** Copies a byte array and keeps its class. It uses the `slice` of `Uint8Array`, because the `slice` of a `Buffer` does not copy. */
function copied<T>(value: T): T {
  return isBytes(value) ? (Uint8Array.prototype.slice.call(value) as T) : value
}
