/** A checksum that shows whether two nodes have the same committed configs, even if one has applied more metadata. Control plane. */
import { crc32c } from '../../bytes/crc32c.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'

const checksums = new WeakMap<ClusterImage['configs'], number>()

/** Computes the checksum over sorted entries, because a replay and a snapshot can order the same configs differently. */
export function configsChecksum({ configs }: Pick<ClusterImage, 'configs'>): number {
  let checksum = checksums.get(configs)
  if (checksum === undefined) {
    const lines = [...configs].flatMap(([resource, entries]) =>
      Array.from(entries, (entry) => JSON.stringify([resource, ...entry])),
    )
    checksum = crc32c(new TextEncoder().encode(lines.sort().join())) | 0
    checksums.set(configs, checksum)
  }
  return checksum
}
