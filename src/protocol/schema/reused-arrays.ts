/** Arrays that many messages contain unchanged. The compiled codecs encode each once per version, and then copy the bytes. */
import { ByteWriter } from '../../bytes/byte-writer.ts'
import { joinBytes } from '../../bytes/join-bytes.ts'

/** The maximum number of cached encodings per array. Clients use few versions at a time, and a further version evicts the oldest. */
const VERSIONS_MAX = 4

const encodings = new WeakMap<object, Map<number, Uint8Array>>()

/**
 * Marks an array so that its encoding is cached, for a field declared with `reused`. The array must never change, or be used for
 * another field.
 */
export function reuse<A extends readonly object[]>(items: A): A {
  encodings.set(items, new Map())
  return items
}

export function writeReused(
  writer: ByteWriter,
  items: object,
  version: number,
  write: (writer: ByteWriter, items: object) => void,
): void {
  const byVersion = encodings.get(items)
  if (byVersion === undefined) {
    write(writer, items)
    return
  }
  let bytes = byVersion.get(version)
  if (bytes === undefined) {
    const own = new ByteWriter()
    write(own, items)
    // Copy the bytes, because a view would keep the `ByteWriter`'s whole shared buffer alive.
    bytes = new Uint8Array(joinBytes(own.finish()))
    if (byVersion.size >= VERSIONS_MAX) byVersion.delete(byVersion.keys().next().value!)
    byVersion.set(version, bytes)
  }
  writer.chunk(bytes)
}
