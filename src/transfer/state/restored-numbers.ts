/**
 * Where lock tokens and schema IDs continue after a restore. The original cluster may have issued more since the backup, and so may
 * an earlier restore of it. Both jumps therefore grow with the time of the restore. Pure.
 */
import { REVISION_MARGIN } from '../../base/revision-margin.ts'

export interface RestoreTimes {
  /** When the backup was taken, in ms since the Unix epoch. */
  readonly createdAtMs: number
  readonly nowMs: number
}

const REVISION_MAX = 2 ** 52
/** The rate for which `REVISION_MARGIN` is sized. */
const REVISIONS_PER_MS = 100
/** A restored key store starts at a multiple of this. */
export const REVISION_GRAIN = 1000
const ID_MAX = 2 ** 31 - 1
const ID_STEP = 100_000
const ID_GROWTH = 300

/**
 * The revision follows the clock, so it also rises from the restore of one backup to that of another. It runs ahead of the clock by
 * as many whole margins as it takes to be one margin above the saved revision.
 */
export function restoredRevision(saved: number, { createdAtMs, nowMs }: RestoreTimes): number {
  const lead = saved + REVISION_MARGIN - createdAtMs * REVISIONS_PER_MS
  const ahead = Math.max(0, Math.ceil(lead / REVISION_MARGIN)) * REVISION_MARGIN
  const wanted = Math.max(nowMs, createdAtMs) * REVISIONS_PER_MS + ahead
  const limit = Math.max(saved + REVISION_MARGIN, (saved + REVISION_MAX) / 2)
  return Math.min(Math.ceil(Math.min(wanted, limit) / REVISION_GRAIN) * REVISION_GRAIN, REVISION_MAX)
}

/**
 * There are too few IDs to follow the clock, so the jump grows with the square root of the backup's age: by 16 IDs a second after a
 * day, and by about one after a year. It takes at most half of the IDs that are left.
 */
export function restoredSchemaId(saved: number, { createdAtMs, nowMs }: RestoreTimes): number {
  const jump = ID_STEP + ID_GROWTH * Math.sqrt(Math.max(0, nowMs - createdAtMs))
  return saved + Math.ceil(Math.min(jump, (ID_MAX - saved) / 2))
}
