/**
 * Chooses the number at which the target continues a series, such as lock tokens, that the source may still be issuing. Each copy stores
 * this continuation point under `__mirror/issued/MIRROR/SECTION`, in decimal, so that a failover can read it without the source.
 *
 * The point is a multiple of the series' step, and more than one step above the source's number. It therefore seldom changes, and
 * opening topics one by one skips only one range of numbers in total.
 */
import { MIRROR_KEY_PREFIX } from '../../base/mirror-keys.ts'
import type { Round } from './round.ts'

export interface Series {
  readonly section: string
  /** The most numbers, such as lock tokens or schema IDs, that the source may issue after the mirror last copied its state. */
  readonly step: number
  readonly max: number
}

type Target = Pick<Round, 'mirror' | 'target' | 'signal'>

/** @returns The stored number from which the target would continue issuing the series (such as lock tokens), or null if there is none. */
export async function findContinuation(round: Target, series: Series): Promise<number | null> {
  const entry = await round.target.keys().get(keyOf(round, series), { signal: round.signal })
  const stored = Number(new TextDecoder().decode(entry?.value))
  return Number.isSafeInteger(stored) && stored > 0 && stored <= series.max ? stored : null
}

/**
 * Stores the number from which the target would continue issuing a series, such as lock tokens, after a failover. The stored
 * number never decreases. @param issued - The highest number that the source has issued.
 */
export async function storeContinuation(round: Target, series: Series, issued: number): Promise<number> {
  const { step, max } = series
  const stored = (await findContinuation(round, series)) ?? 0
  // If too few numbers are left for the usual jump, start halfway between the source's highest number and the maximum, so that
  // both clusters have numbers left.
  const wanted = Math.min((Math.floor(issued / step) + 2) * step, Math.ceil((issued + max) / 2))
  if (wanted > stored)
    await round.target.keys().put(keyOf(round, series), String(wanted), { signal: round.signal })
  return Math.max(wanted, stored)
}

/**
 * Estimates the number from which the target must continue issuing a series, such as lock tokens, if it fails over before the
 * mirror has read the source's number. If the source once took over from the target, it started at most `2 * series.step` above
 * the target's own number.
 */
export function guessContinuation(round: Target, series: Series, ownNumber: number): Promise<number> {
  return storeContinuation(round, series, Math.min(series.max, ownNumber + 2 * series.step))
}

function keyOf({ mirror }: Target, { section }: Series): string {
  return `${MIRROR_KEY_PREFIX}issued/${encodeURIComponent(mirror)}/${section}`
}
