/**
 * The name of a set-aside file, which preserves bytes that were removed from a log. The name holds all of the file's metadata:
 *
 *   <start offset>-<end offset>.<leader epoch>.<time>.<cause>.set-aside
 *
 * Offsets have 20 digits. A log's file lies in its directory and holds segment bytes. A journal's file lies in the data directory
 * and has no offsets or epoch: 0, 0 and -1. Control plane.
 */
import { offsetFileName, SET_ASIDE_SUFFIX } from '../fs/file-names.ts'

/** `torn`: consistent with an interrupted write. `corrupt`: changed after it was written. `truncated`: removed by replication. */
export type SetAsideCause = 'torn' | 'corrupt' | 'truncated'

export interface SetAsideName {
  readonly startOffset: number
  /** Exclusive. Invalid bytes at the end may hold later offsets. */
  readonly endOffset: number
  /** The leader epoch of the last valid batch, or -1. */
  readonly leaderEpoch: number
  /** When it was set aside, in ms since the epoch. */
  readonly timeMs: number
  readonly cause: SetAsideCause
}

/** The placeholder offsets and epoch in the name of a set-aside journal file. */
export const NO_OFFSETS = { startOffset: 0, endOffset: 0, leaderEpoch: -1 } as const

const NAME = /^(\d{20})-(\d{20})\.(-1|\d{1,10})\.(\d{1,16})\.(torn|corrupt|truncated)\.set-aside$/

export function formatSetAsideName({
  startOffset,
  endOffset,
  leaderEpoch,
  timeMs,
  cause,
}: SetAsideName): string {
  const suffix = `.${leaderEpoch}.${timeMs}.${cause}${SET_ASIDE_SUFFIX}`
  return offsetFileName(startOffset, '-') + offsetFileName(endOffset, suffix)
}

/** @returns Null for any other name. */
export function parseSetAsideName(name: string): SetAsideName | null {
  const match = NAME.exec(name)
  if (match === null) return null
  return {
    startOffset: Number(match[1]),
    endOffset: Number(match[2]),
    leaderEpoch: Number(match[3]),
    timeMs: Number(match[4]),
    cause: match[5] as SetAsideCause,
  }
}
