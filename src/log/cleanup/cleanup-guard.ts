/** How the rest of the cluster restricts the retention and compaction of a log (docs/development/retention-design.md). */
import type { LogConfig } from '../log-config.ts'

/** One node's clock and settings. */
export interface RetentionRule extends Pick<
  LogConfig,
  'deletesOldSegments' | 'retentionMs' | 'retentionBytes'
> {
  readonly nowMs: number
}

/** A segment is deleted only if the log's own rule and one of these expire it. */
export interface RetentionConsent {
  /** Called only if the log's own rule has expired something. Absent if the log decides alone. */
  readonly rules?: () => readonly RetentionRule[]
  /** Called if the rules keep an expired segment, and would still do so after `CLOCK_TOLERANCE_MS`. */
  readonly onHeldBack?: () => void
  /** Retention by time spares the records from `offset` on. `onExpired` gets the offset up to which it would delete otherwise. */
  readonly hold?: { readonly offset: number; readonly onExpired: (endOffset: number) => void }
}

/** Bounds on the removal of tombstones and transaction markers, in wall time. */
export interface TombstoneConsent {
  /** A later delete horizon has not passed. */
  readonly confirmedNowMs: number
  /** The earliest delete horizon that may be set. Infinity: none. */
  readonly horizonMsMin: number
}

export interface CleanupGuard<Log> {
  /** Calls `apply`; without a consent if the log decides alone. @returns The sum of its results. */
  retain(log: Log, apply: (consent?: RetentionConsent) => Promise<number>): Promise<number>
  /** @returns Null if the log must not be compacted now. */
  allowCompaction(log: Log): Promise<TombstoneConsent | null>
}

export const UNRESTRICTED: TombstoneConsent = { confirmedNowMs: Infinity, horizonMsMin: -Infinity }

/** Clocks that differ by less are not reported or corrected. It is far above the time that a response takes. */
export const CLOCK_TOLERANCE_MS = 60_000
