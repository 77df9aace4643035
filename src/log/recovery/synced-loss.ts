/**
 * Decides whether recovery has lost synced records of a log. Before anything is truncated, it writes the marker that flags the
 * log as incomplete, and then saves a copy of the invalid tail. Control plane.
 */
import type { JournaledWrites, StoredEntry } from '../journal/journal-reader.ts'
import { LogError } from '../log-error.ts'
import type { LogDependencies } from '../log-options.ts'
import type { Segment } from '../segment/segment.ts'
import { rangesFrom } from '../set-aside/segment-ranges.ts'
import { writeIncompleteMarker } from '../state/incomplete-marker.ts'
import type { ValidEnd } from './chain-check.ts'
import { examineTail } from './invalid-tail.ts'

export interface LossEvidence {
  readonly journaled: JournaledWrites | undefined
  /** The entries that replay is about to append. */
  readonly replayed: readonly StoredEntry[]
  readonly isJournalDamaged: boolean
  /** Whether the copy of journal entries in the log's own directory is damaged. */
  readonly isSavedJournalDamaged: boolean
  readonly isSalvaged: boolean
}

/**
 * @param end - Null if the log has no segment, or was closed cleanly.
 * @returns Whether the log was marked incomplete.
 * @throws {LogError} `LOG_CORRUPT` if lost records cannot be set aside. No segment has changed then.
 */
export async function handleSyncedLoss(
  ports: LogDependencies,
  segments: readonly Segment[],
  end: ValidEnd | null,
  evidence: LossEvidence,
): Promise<boolean> {
  const { directory } = ports
  const tail = end === null || end.fault === null ? null : await examineTail(ports.pool, segments, end)
  const endOffset = evidence.replayed.at(-1)?.endOffset ?? end?.offset ?? 0
  const isTailLost = tail !== null && tail.isCorrupt && tail.endOffset > endOffset
  const isJournalLost =
    evidence.isSavedJournalDamaged ||
    (evidence.isJournalDamaged && end !== null && mayMissEntries(segments, end, endOffset, evidence))
  const hasLoss = isTailLost || isJournalLost || evidence.isSalvaged
  if (hasLoss) {
    await writeIncompleteMarker(ports.files, directory)
    const cause = isJournalLost && !isTailLost ? 'the journal is damaged' : 'a segment is corrupt'
    ports.logger.error(`Cannot recover all synced records of a log: ${cause}; the log is incomplete`, {
      event: 'log.incomplete',
      directory,
      endOffset,
      found: end?.fault ?? null,
    })
  }
  if (end === null || tail === null) return hasLoss
  const cause = tail.isCorrupt || evidence.isSalvaged ? 'corrupt' : 'torn'
  const request = {
    startOffset: end.offset,
    endOffset: tail.endOffset,
    leaderEpoch: tail.leaderEpoch,
    cause,
  } as const
  const ranges = rangesFrom(segments, end.segmentIndex, end.position)
  const mustKeepAll = isTailLost && !evidence.isSalvaged
  const isKept = await ports.setAside.save(ports, directory, request, ranges, !mustKeepAll)
  if (isKept || !mustKeepAll) return hasLoss
  throw new LogError(
    'LOG_CORRUPT',
    `Cannot open the log ${directory}: it is corrupt at offset ${end.offset} (${end.fault}), and there is no space to set the rest aside`,
  )
}

/** Whether a damaged part of the journal may have held records beyond `endOffset`. */
function mayMissEntries(
  segments: readonly Segment[],
  end: ValidEnd,
  endOffset: number,
  { journaled }: LossEvidence,
): boolean {
  // An empty log cannot have lost records to journal damage, because the first write to a segment never goes through the journal.
  if (end.fault === null && segments.length === 1 && segments[0]!.writtenBytes === 0) return false
  return journaled?.isAfterDamage !== true || journaled.entries.at(-1)!.endOffset > endOffset
}
