/** Creates the records that a consumer delivers. Hot path. */
import type { ConsumerRecord } from './consumer-options.ts'

type Fields<K, V> = { -readonly [Name in keyof ConsumerRecord]: ConsumerRecord<K, V>[Name] }

function initialize<K, V>(
  this: Fields<K, V>,
  topic: string,
  partition: number,
  offset: number,
  timestamp: number,
  key: K,
  value: V,
  headers: ConsumerRecord['headers'],
): void {
  this.topic = topic
  this.partition = partition
  this.offset = offset
  this.timestamp = timestamp
  this.key = key
  this.value = value
  this.headers = headers
}
initialize.prototype = Object.prototype

/**
 * A constructor of plain objects. An object literal would be simpler. But if most objects of a literal survive one
 * garbage collection, V8 allocates all later ones in the old generation. Processed records then keep their keys and values
 * alive until a full collection, which costs `orderByKey` a quarter more CPU time.
 */
export const PlainRecord = initialize as unknown as new <K, V>(
  ...fields: Parameters<typeof initialize<K, V>>
) => ConsumerRecord<K, V>
