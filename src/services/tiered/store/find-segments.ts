/**
 * Finds the segments of a copy without its manifest, from the objects in its directory. It changes nothing.
 *
 * The directory also holds orphans of failed uploads, and objects of later versions and of other logs. Only committed records are
 * uploaded, so objects of one lineage agree on the offsets that they share, and any chain of them that covers the copy will do.
 */
import type { ListedObject, ObjectStore } from '../../../env/object-store.ts'
import { forEachInParallel } from '../../../log/fs/parallel.ts'
import type { RemoteLogImage } from '../../../metadata/remote-logs.ts'
import { logKey, padded, parseSegmentName, parseVersion } from './layout.ts'
import { lineageTest } from './lineage.ts'
import { totalOf, type Part } from './manifests.ts'
import { unlessLost } from './object-format.ts'
import { describeSegment } from './segment-object.ts'

const PARALLEL_MAX = 8
const MISSING = '-0-missing.segment'

export interface Gap {
  readonly baseOffset: number
  readonly endOffset: number
}

export interface FoundSegments {
  /** The segments, in offset order. */
  readonly segments: readonly Part[]
  /** The offsets that the copy had, and that no object holds. */
  readonly gaps: readonly Gap[]
  /** Whether the segments have the size that was committed. */
  readonly isExact: boolean
  /** The segments that the manifest may not have listed, because another object has or had some of their offsets. */
  readonly possibleOrphans: ReadonlySet<Part>
}

export interface SearchOptions {
  readonly nowMs: number
  /** The entries of a manifest that is still readable. Only the offsets that they lack are searched for. */
  readonly known?: readonly Part[]
  /**
   * Whether the copy belongs to a restore point, which omits open transactions. If two untagged objects cover the same offsets,
   * the smaller one is the restore point's.
   */
  readonly isCut?: boolean
}

/** @throws {ObjectStoreError} */
export async function findSegments(
  store: ObjectStore,
  log: RemoteLogImage,
  options: SearchOptions,
): Promise<FoundSegments> {
  const versionOf = ({ name }: Part): number => parseVersion(name)!
  const bySize = options.isCut === true ? 1 : -1
  const candidates = (await readCandidates(store, log, options)).sort(
    (a, b) =>
      b.endOffset - a.endOffset || versionOf(b) - versionOf(a) || bySize * (a.sizeBytes - b.sizeBytes),
  )
  const segments: Part[] = []
  const gaps: Gap[] = []
  // Build the chain backwards from the end, because the newest object that ends at an offset is the one that was committed.
  let offset = log.endOffset
  let spanning: Part | null = null
  const take = (part: Part): void => {
    if (part.endOffset < offset) gaps.push({ baseOffset: part.endOffset, endOffset: offset })
    segments.push(part)
    offset = part.baseOffset
    spanning = null
  }
  for (const part of candidates) {
    if (spanning !== null && part.endOffset < offset) take(spanning)
    if (offset <= log.startOffset) break
    if (part.endOffset <= offset) take(part)
    else if (part.baseOffset < offset) spanning ??= part
  }
  if (spanning !== null && offset > log.startOffset) take(spanning)
  if (offset > log.startOffset) gaps.push({ baseOffset: log.startOffset, endOffset: offset })
  // A gap is not always a loss: records that left the disk while uploads were disabled were never copied.
  const isExact = totalOf(segments).sizeBytes === log.sizeBytes
  const { known } = options
  const wasCopied = (gap: Gap): boolean => known?.some((part) => overlaps(part, gap)) ?? !isExact
  const chosen = new Set(segments)
  const listed = new Set(known)
  const others = (known ?? candidates).filter((part) => !chosen.has(part) && !isGap(part))
  const possibleOrphans = new Set(
    segments.filter((part) => !listed.has(part) && others.some((other) => overlaps(other, part))),
  )
  return { segments: segments.reverse(), gaps: gaps.filter(wasCopied).reverse(), isExact, possibleOrphans }
}

export function overlaps(a: Gap, b: Gap): boolean {
  return a.baseOffset < b.endOffset && a.endOffset > b.baseOffset
}

async function readCandidates(
  store: ObjectStore,
  { directory, manifest, startOffset, endOffset }: RemoteLogImage,
  { nowMs, known = [] }: SearchOptions,
): Promise<Part[]> {
  const byName = new Map(known.map((part) => [part.name, part]))
  const isInLineage = lineageTest(manifest)
  const listed: ListedObject[] = []
  for await (const object of store.list(logKey(directory))) {
    const baseOffset = parseSegmentName(object.name)?.baseOffset ?? Infinity
    if (baseOffset < endOffset && (byName.has(object.name) || isInLineage(object.name))) listed.push(object)
  }
  const names = new Set(listed.map(({ name }) => name))
  const absent = known.filter(({ name }) => !names.has(name))
  const isWanted = ({ name }: ListedObject): boolean => {
    const { baseOffset } = parseSegmentName(name)!
    const replaces = (part: Part): boolean =>
      baseOffset < part.endOffset && (baseOffset >= part.baseOffset || part === known[0])
    return known.length === 0 || byName.has(name) || absent.some(replaces)
  }
  const parts: Part[] = []
  const read = async (object: ListedObject): Promise<void> => {
    const part =
      byName.get(object.name) ?? (await unlessLost(describeSegment(store, directory, object, nowMs)))
    if (part !== null && part.endOffset > startOffset && part.endOffset <= endOffset) parts.push(part)
  }
  await forEachInParallel(listed.filter(isWanted), read, PARALLEL_MAX)
  return parts
}

/** Adds a placeholder entry for each gap. It names no existing object, so that a read there fails instead of skipping records. */
export function withGaps(segments: readonly Part[], gaps: readonly Gap[], nowMs: number): Part[] {
  const entries = gaps.map(({ baseOffset, endOffset }): Part => {
    const next = segments.find((segment) => segment.baseOffset >= baseOffset)
    const retentionTimestampMs = next?.retentionTimestampMs ?? Math.floor(nowMs)
    const nothing = { sizeBytes: 1, indexBytes: 0, maxTimestampMs: -1, retentionTimestampMs }
    return { ...nothing, name: padded(baseOffset) + MISSING, baseOffset, endOffset }
  })
  return [...segments, ...entries].sort((a, b) => a.baseOffset - b.baseOffset)
}

export function isGap({ name }: Part): boolean {
  return name.endsWith(MISSING)
}
