/** Compares metadata images by their snapshots. */
import { crc32c } from '../../src/bytes/crc32c.ts'
import type { ClusterImage } from '../../src/metadata/cluster-image.ts'
import { encodeSnapshot } from '../../src/metadata/snapshot.ts'

/** Equal for equal images, on any node, by replay or from a snapshot (M6). Not proof against forgery. */
export function imageHash(image: ClusterImage): string {
  let crc = 0
  let size = 0
  for (const bytes of encodeSnapshot(image)) {
    crc = crc32c(bytes, 0, bytes.length, crc)
    size += bytes.length
  }
  return `${(crc >>> 0).toString(16).padStart(8, '0')}-${size}@${image.endOffset}`
}
