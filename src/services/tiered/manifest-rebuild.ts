/** Finds the entries for a new manifest of a tiered log, from its objects and the leader's disk. Control plane. */
import { pushAll } from '../../base/arrays.ts'
import { ObjectStoreError, type ObjectStore } from '../../env/object-store.ts'
import type { RemoteLogImage } from '../../metadata/remote-logs.ts'
import { findSegments, isGap, overlaps, withGaps, type Gap } from './store/find-segments.ts'
import { isInherited } from './store/layout.ts'
import type { Part } from './store/manifests.ts'
import { unlessLost } from './store/object-format.ts'

export interface RebuildPorts {
  readonly store: ObjectStore
  /** The wall-clock time that retention uses, which is protected against clock jumps. */
  readonly nowMs: () => number
  readonly localStartOffset: () => number
  /** Uploads the part of these offsets that is still on the local disk. */
  readonly upload: (gap: Gap) => Promise<readonly Part[]>
  /** Stores a segment again, under a name of the new manifest's version. */
  readonly duplicate: (segment: Part) => Promise<Part>
}

export interface Rebuilt {
  readonly segments: readonly Part[]
  /** The offset ranges found neither in the bucket nor on the disk. */
  readonly gaps: readonly Gap[]
  /** Whether nothing was lost or found since the known manifest was written. */
  readonly isSame: boolean
}

/**
 * Finds the entries of a new manifest from the objects in the bucket and the local disk.
 * @param known - The entries of the current manifest, or null if it is lost.
 * @returns Null if the current manifest can be kept.
 * @throws {ObjectStoreError}
 */
export async function rebuildManifest(
  ports: RebuildPorts,
  remote: RemoteLogImage,
  known: readonly Part[] | null,
): Promise<Rebuilt | null> {
  const { store, nowMs } = ports
  const found = await findSegments(store, remote, { nowMs: nowMs(), ...(known && { known }) })
  const segments: Part[] = []
  // Copy a segment object to a new name if the old manifest may not have listed it. A cleanup based on the old manifest may be
  // deleting such objects now, but it leaves objects of later manifest versions alone.
  for (const segment of found.segments)
    segments.push(found.possibleOrphans.has(segment) ? await duplicate(ports, segment) : segment)
  const gaps: Gap[] = []
  for (const { baseOffset, endOffset } of found.gaps) {
    const localOffset = Math.min(endOffset, Math.max(baseOffset, ports.localStartOffset()))
    if (baseOffset < localOffset) gaps.push({ baseOffset, endOffset: localOffset })
    if (localOffset === endOffset) continue
    const filled = await ports.upload({ baseOffset: localOffset, endOffset })
    // Local retention may have advanced meanwhile.
    if ((filled[0]?.baseOffset ?? endOffset) > localOffset || filled.at(-1)!.endOffset < endOffset)
      throw changed('the log')
    pushAll(segments, filled)
  }
  const sizeOf = (some: readonly Gap[]): number =>
    some.reduce(
      (sum, gap) => sum + Math.max(0, gap.endOffset - Math.max(gap.baseOffset, remote.startOffset)),
      0,
    )
  const isSame =
    known !== null &&
    found.possibleOrphans.size === 0 &&
    sizeOf(found.gaps) === sizeOf(known.filter(isGap)) &&
    sizeOf(gaps) === sizeOf(found.gaps)
  if (isSame && !isInherited(remote)) return null
  if (known === null || known.some(isGap))
    return { segments: withGaps(segments, gaps, nowMs()), gaps, isSame }
  // Keep a known entry whose object is missing, so that it becomes readable as soon as an operator puts the object back.
  const absent = known.filter((part) => gaps.some((gap) => overlaps(gap, part)))
  return { segments: withGaps([...segments, ...absent], [], nowMs()), gaps, isSame }
}

async function duplicate(ports: RebuildPorts, segment: Part): Promise<Part> {
  const stored = await unlessLost(ports.duplicate(segment))
  if (stored === null) throw changed('the bucket')
  return stored
}

function changed(what: string): ObjectStoreError {
  return new ObjectStoreError('STORE_UNAVAILABLE', `${what} changed while the manifest was rebuilt`)
}
