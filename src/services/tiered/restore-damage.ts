/**
 * Finds a restore point whose objects exist, and reports what a restore from it lacks.
 *
 * A lost manifest is rebuilt from the segments. If segments are lost too, an earlier point that is intact is preferred. Without one,
 * partitions end early; the operator must allow that with a flag if it could split a transaction or put a group's offset ahead of
 * its output.
 */
import { Rejection } from '../../controller/operation.ts'
import type { Random } from '../../env/index.ts'
import { forEachInParallel } from '../../log/fs/parallel.ts'
import { CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC } from '../../metadata/topic-name.ts'
import type { RequestOf } from '../../protocol/apis.ts'
import { findSegments, isGap, withGaps } from './store/find-segments.ts'
import { logKey, ObjectNames, parseVersion } from './store/layout.ts'
import { cutOf, marksAfter } from './store/lineage.ts'
import { EMPTY_MANIFEST, partsOf, totalOf, type Manifests, type Part } from './store/manifests.ts'
import { isObjectLost, unlessLost } from './store/object-format.ts'
import { withQueueTopics } from './restore-queues.ts'
import { findSource, listNames, type RestoreSource, type SavedCopy, type Target } from './restore-source.ts'

/** The most earlier restore points to consider. An older point would lose more data in all partitions than the damage does in a few. */
const EARLIER_POINTS_MAX = 8

type Request = RequestOf<'RestoreFromBucket'>

interface Inspected {
  readonly copy: SavedCopy
  /** The object that is missing or corrupt. */
  readonly damage: string | null
  /** Which records are lost. `tail`: only the newest. `holes`: earlier records too. */
  readonly loss: 'none' | 'tail' | 'holes'
  /** The copy was stored without its last records, because its uploads were disabled. */
  readonly endsEarly: boolean
}

type Findings = (Inspected & { readonly name: string; readonly original: SavedCopy })[]

/**
 * Chooses the restore point to restore from.
 * @param checked - The result of an earlier call, which is reused if its restore point is still the newest.
 * @throws {Rejection | ObjectStoreError}
 */
export async function chooseSource(
  manifests: Manifests,
  request: Request,
  target: Target & { readonly nowMs: number },
  checked?: RestoreSource,
): Promise<RestoreSource> {
  const newest = await findWithQueues(manifests, request, target)
  if (newest.key === checked?.key && newest.leavesNewer === checked.leavesNewer) return checked
  const findings = await inspectAll(manifests, newest, target.nowMs)
  const damaged = findings.find(({ damage }) => damage !== null)
  if (damaged !== undefined && request.isRehearsal)
    throw new Rejection(
      'INVALID_REQUEST',
      `Cannot rehearse with ${damaged.name}: ${damaged.damage}. Pin a newer restore point`,
    )
  const lost = findings.filter(({ loss }) => loss !== 'none')
  const [first] = lost
  if (first === undefined || request.allowsPartial) return withFindings(newest, findings, request)
  let source: RestoreSource | null = newest
  for (let count = 0; count < EARLIER_POINTS_MAX && request.pointId === ''; count++) {
    source = await findEarlier(manifests, request, target, source)
    if (source === null) break
    const earlier = await inspectAll(manifests, source, target.nowMs)
    if (earlier.some(({ loss }) => loss !== 'none')) continue
    const note = `Restore point ${newest.id} lacks records of ${first.name}: ${first.damage}. Using the earlier point ${source.id}; --allow-partial uses what is left of the newer`
    return withFindings({ ...source, notes: [note, ...source.notes] }, earlier, request)
  }
  const risk = findRisk(newest, lost, request)
  if (risk === null || request.isForced) return withFindings(newest, findings, request)
  const intact = source && (await findIntactBefore(manifests, { ...request, pointId: '' }, target, source))
  const choice =
    intact === null
      ? 'No earlier point is intact'
      : `The earlier --point ${intact.id} is intact, as of ${new Date(intact.timestampMs).toISOString()}`
  throw new Rejection(
    'INVALID_REQUEST',
    `Cannot restore ${first.name}: ${first.damage}. ${choice}. Put the object back; --allow-partial restores the records that are left, but ${risk}`,
  )
}

async function findWithQueues(
  manifests: Manifests,
  request: Request,
  target: Target,
  before?: RestoreSource,
): Promise<RestoreSource> {
  const source = await findSource(manifests.store, request, target, before)
  return withQueueTopics(manifests, source, request, target.image)
}

function findEarlier(
  manifests: Manifests,
  request: Request,
  target: Target,
  before: RestoreSource,
): Promise<RestoreSource | null> {
  return findWithQueues(manifests, request, target, before).catch((error: unknown) => {
    if (error instanceof Rejection) return null
    throw error
  })
}

/** Finds the newest intact restore point before `before`. It rebuilds no manifests, because it may have to try every kept point. */
async function findIntactBefore(
  manifests: Manifests,
  request: Request,
  target: Target,
  before: RestoreSource,
): Promise<RestoreSource | null> {
  let source = await findEarlier(manifests, request, target, before)
  for (; source !== null; source = await findEarlier(manifests, request, target, source)) {
    const copies = source.topics.flatMap((topic) => topic.copies)
    const reading = forEachInParallel(copies, async (copy) => {
      await readTotal(manifests, copy)
    })
    if ((await unlessLost(reading)) !== null) break
  }
  return source
}

/** Stores the manifests that were rebuilt. @throws {ObjectStoreError} */
export async function storeManifests(
  manifests: Manifests,
  source: RestoreSource,
  { nowMs, random }: { readonly nowMs: number; readonly random: Random },
): Promise<RestoreSource> {
  const stored = new Map<SavedCopy, SavedCopy>()
  await forEachInParallel(
    source.topics.flatMap(({ copies }) => copies),
    async (copy) => {
      const { log, rebuilt: segments } = copy
      if (segments === undefined) return
      const suffix = (): string => `0-${random.below(2 ** 31).toString(36)}`
      const version = parseVersion(log.manifest)!
      const marks = marksAfter(log.manifest, version, cutOf(log.manifest))
      const names = new ObjectNames(log.directory, version, suffix, marks)
      const manifest = {
        ...EMPTY_MANIFEST,
        segments,
        timestampMs: Math.floor(nowMs),
        isPartial: !log.isTiered,
      }
      const { name } = await manifests.write(names, manifest, log.startOffset)
      stored.set(copy, { ...copy, log: { ...log, manifest: name } })
    },
  )
  return replaceCopies(source, stored)
}

function findRisk({ image, all }: RestoreSource, lost: Findings, { withGroups }: Request): string | null {
  if (lost.some(({ loss }) => loss === 'holes')) return 'older records are missing'
  if (image.topicsByName.has(TRANSACTION_STATE_TOPIC)) return 'transactions may be partial'
  const offsets = all.find(({ saved }) => saved.name === CONSUMER_OFFSETS_TOPIC)
  const hasPositions = withGroups && offsets?.copies.some(({ log }) => log.sizeBytes > 0) === true
  const isOutputLost = lost.some(({ copy }) => copy.topicId !== offsets?.saved.id)
  return hasPositions && isOutputLost
    ? 'group positions may be ahead of them. --no-groups leaves those out'
    : null
}

async function inspectAll(manifests: Manifests, { topics }: RestoreSource, nowMs: number): Promise<Findings> {
  const all = topics.flatMap(({ saved, copies }) =>
    copies.map((original) => ({ name: `${saved.name}-${original.partition}`, original })),
  )
  const findings: Findings = []
  await forEachInParallel([...all.entries()], async ([index, each]) => {
    findings[index] = { ...each, ...(await inspect(manifests, each.original, nowMs)) }
  })
  return findings
}

/**
 * Returns a copy's totals from its manifest. It also reads one byte of the newest segment, which is the object most likely to be
 * missing if the bucket was copied while in use.
 */
async function readTotal(manifests: Manifests, { log }: SavedCopy): Promise<Part> {
  const { directory, startOffset } = log
  manifests.forget(logKey(directory, log.manifest))
  const manifest = await manifests.read(directory, log.manifest)
  const total = totalOf(partsOf(manifest))
  const last = await manifests.find(directory, manifest, Math.max(startOffset, total.endOffset - 1))
  if (last !== null && !isGap(last))
    await manifests.store.get(logKey(directory, last.name), { position: 0, length: 1 })
  return total
}

async function inspect(manifests: Manifests, copy: SavedCopy, nowMs: number): Promise<Inspected> {
  const { startOffset, endOffset } = copy.log
  try {
    const total = await readTotal(manifests, copy)
    const endsEarly = Math.max(startOffset, total.endOffset) < endOffset
    const completeToMs = endsEarly ? -1 : copy.completeToMs
    const checked = { ...copy, completeToMs, newestTimestampMs: total.maxTimestampMs }
    return { copy: checked, damage: null, loss: 'none', endsEarly }
  } catch (error) {
    if (!isObjectLost(error)) throw error
    return { ...(await rebuild(manifests, copy, nowMs)), damage: error.message, endsEarly: false }
  }
}

async function rebuild(
  manifests: Manifests,
  copy: SavedCopy,
  nowMs: number,
): Promise<Pick<Inspected, 'copy' | 'loss'>> {
  const { log } = copy
  const isCut = log.manifest !== copy.liveManifest
  const { segments, gaps, isExact } = await findSegments(manifests.store, log, { nowMs, isCut })
  const total = totalOf(segments)
  const [startOffset, endOffset] =
    segments.length === 0
      ? [log.endOffset, log.endOffset]
      : [Math.max(log.startOffset, total.baseOffset), total.endOffset]
  const holes = gaps.filter((gap) => gap.endOffset <= endOffset && gap.baseOffset >= startOffset)
  // Require an exact match for a compacted log. An earlier copy covers the same offsets, but may hold keys whose tombstones have
  // expired since.
  const isWhole = isExact || (log.isTiered && gaps.length === 0)
  const isPrefix = holes.length === 0 && startOffset === log.startOffset && endOffset < log.endOffset
  // A compacted log is downloaded in full, so it cannot have gaps. Keep only the segments after the last hole.
  const entries = log.isTiered
    ? withGaps(segments, holes, nowMs)
    : segments.filter((part) => part.baseOffset >= (holes.at(-1)?.endOffset ?? 0))
  const range = isWhole
    ? {}
    : { startOffset: Math.max(startOffset, entries[0]?.baseOffset ?? 0), endOffset, lastEpoch: -1 }
  const rebuilt = {
    ...copy,
    log: { ...log, ...range, sizeBytes: totalOf(entries).sizeBytes },
    rebuilt: entries,
    newestTimestampMs: total.maxTimestampMs,
    completeToMs: isWhole && endOffset === log.endOffset ? copy.completeToMs : -1,
  }
  return { copy: rebuilt, loss: isWhole ? 'none' : isPrefix ? 'tail' : 'holes' }
}

function withFindings(source: RestoreSource, findings: Findings, { allowsPartial }: Request): RestoreSource {
  const notes = [...source.notes]
  const note = (
    isAffected: (finding: Findings[number]) => boolean,
    text: (first: Findings[number]) => string,
  ): void => {
    const affected = findings.filter(isAffected)
    if (affected[0] !== undefined)
      notes.push(`${listNames(affected.map(({ name }) => name))}: ${text(affected[0])}`)
  }
  note(
    ({ damage, loss }) => damage !== null && loss === 'none',
    ({ damage }) => `rebuilt from the segments, without loss (${damage})`,
  )
  note(
    ({ loss }) => loss !== 'none',
    ({ damage }) => `rebuilt from the segments that are left, so records are missing (${damage})`,
  )
  note(
    ({ endsEarly }) => endsEarly,
    () => 'the newest records are missing, because uploads were disabled',
  )
  note(
    ({ copy }) => typeof copy.behind?.cause === 'string',
    ({ copy }) => `behind at this restore point, so records are missing (${copy.behind!.cause})`,
  )
  note(
    ({ copy }) => copy.behind?.cause === null,
    () =>
      allowsPartial
        ? 'newer than the partitions that are behind, so transactions may be partial and positions ahead of their output'
        : 'as of an earlier point, so that transactions are whole and no position is ahead of its output. --allow-partial uses the newest records',
  )
  const leavesNewer = source.leavesNewer || findings.some(({ loss }) => loss !== 'none')
  const copies = new Map(findings.map(({ original, copy }) => [original, copy]))
  return { ...replaceCopies(source, copies), notes, leavesNewer }
}

function replaceCopies(source: RestoreSource, replaced: ReadonlyMap<SavedCopy, SavedCopy>): RestoreSource {
  const topics = source.topics.map(({ saved, copies }) => ({
    saved,
    copies: copies.map((copy) => replaced.get(copy) ?? copy),
  }))
  return { ...source, topics }
}
