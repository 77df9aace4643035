/** Arrays that many messages contain unchanged. The compiled codecs encode each once per version, and then copy the bytes. */
import { ByteWriter } from '../../bytes/byte-writer.ts'
import { joinBytes } from '../../bytes/join-bytes.ts'

/** Clients use a few versions at a time. One more drops the oldest encoding. */
const VERSIONS_MAX = 4

const encodings = new WeakMap<object, Map<number, Uint8Array>>()

/** Marks an array for a field that is declared with `reused`. It must never change, and belong to no other field. */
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
    // A copy, which does not keep the writer's slab alive.
    bytes = new Uint8Array(joinBytes(own.finish()))
    if (byVersion.size >= VERSIONS_MAX) byVersion.delete(byVersion.keys().next().value!)
    byVersion.set(version, bytes)
  }
  writer.chunk(bytes)
}
