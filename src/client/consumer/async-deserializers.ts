/**
 * Supports deserializers that return promises. A record is delivered only after its promises have resolved, so a
 * rejection is handled like an exception of the deserializer. The delivered record holds the resolved promise: with an
 * async value deserializer, the application reads `await record.value`. Only a promise from the client's own
 * `json(schema)` deserializer is replaced by its value.
 */
import { isPromise } from '../../base/object-contents.ts'
import { deferred, isDeferred } from '../async-serde.ts'
import { DeserializerPending } from '../deserializer-pending.ts'
import type { Deserializer } from '../serde.ts'
import type { ConsumerRecord } from './consumer-options.ts'

export interface Deserializers<K, V> {
  readonly deserializeKey: Deserializer<K>
  readonly deserializeValue: Deserializer<V>
}

export interface KeyAndValue<K, V> {
  readonly key: K
  readonly value: V
}

/** Whether a deserializer returned a promise. This runs for every record, so the cheap test for `then` comes first. */
export function isAsync(result: unknown): result is Promise<unknown> {
  return (
    typeof (result as Partial<Promise<unknown>> | null | undefined)?.then === 'function' && isPromise(result)
  )
}

/**
 * Prevents an unhandled rejection from a key deserializer's promise. Call it when the same record's value deserializer
 * has thrown: only the value's error is reported, and nothing awaits the key.
 */
export function discard(key: unknown): void {
  if (isAsync(key)) key.catch(() => undefined)
}

export function deserialize<K, V>(
  raw: ConsumerRecord,
  deserializers: Deserializers<K, V>,
): KeyAndValue<K, V> {
  const { deserializeKey, deserializeValue } = deserializers
  const key = deserializeKey(raw.key)
  try {
    return { key, value: deserializeValue(raw.value) }
  } catch (thrown) {
    discard(key)
    throw thrown
  }
}

/**
 * Waits for a record's key and value. `first` holds what the deserializers returned at their first call. A promise in
 * `first` may reject with `DeserializerPending`, which means that a deserializer needs a schema that is still loading.
 * This function then waits for the schema, and calls the deserializers again.
 *
 * @throws The error that a deserializer threw or rejected with.
 */
export async function whenDeserialized<K, V>(
  first: KeyAndValue<K, V>,
  raw: ConsumerRecord,
  deserializers: Deserializers<K, V>,
): Promise<KeyAndValue<K, V>> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      const result = isFirst ? first : deserialize(raw, deserializers)
      await Promise.all([result.key, result.value].filter(isAsync))
      const { key, value } = result
      return {
        key: isDeferred(key) ? await key : key,
        value: isDeferred(value) ? await value : value,
      }
    } catch (thrown) {
      if (!(thrown instanceof DeserializerPending)) throw thrown
      await thrown.ready
    }
  }
}

/**
 * Applies `wrap` to a deserializer's result. If the result is a promise, `wrap` runs after it has resolved. The return
 * value is then a promise too, which the consumer awaits and replaces by the result of `wrap`.
 */
export function wrapAsync<R, T extends object>(result: R, wrap: (result: R) => T): T {
  if (isDeferred(result)) return deferred(result.then((value) => wrap(value as R)))
  return isAsync(result) ? deferred(Promise.resolve(result).then(() => wrap(result))) : wrap(result)
}
