/** Collects the events for a client's watches in one bounded pass over the history. Pure. */
import { PrefixIndex } from '../../base/prefix-index.ts'
import { CHANGE_BYTES_MAX } from '../../protocol/key-limits.ts'
import { eventBytes } from './key-history.ts'
import type { KeyEvent, KeyHistory } from './key-history.ts'

/** Lookups and matches of one pass, a few ms. The client asks again from where it ended. */
const STEPS_MAX = 50_000

export interface Watch {
  readonly prefix: string
  readonly afterRevision: number
}

export interface WatchScan {
  /** Whole revisions, in order. An event that several watches match is listed once. */
  readonly events: readonly KeyEvent[]
  /** The last revision that the pass covered. */
  readonly revision: number
}

/** @param watches - Each starts within the history. */
export function scanHistory(
  history: KeyHistory,
  newestRevision: number,
  watches: readonly Watch[],
  isVisible: (key: string) => boolean,
): WatchScan {
  const index = new PrefixIndex<number>()
  let revision = newestRevision
  for (const { prefix, afterRevision } of watches) {
    if (afterRevision < newestRevision) index.add(prefix, afterRevision)
    revision = Math.min(revision, afterRevision)
  }
  const events: KeyEvent[] = []
  let bytes = 0
  let steps = 0
  while (revision < newestRevision && bytes < CHANGE_BYTES_MAX && steps < STEPS_MAX) {
    revision++
    steps++
    for (const event of history.eventsAt(revision)) {
      const starts = index.matching(event.key)
      steps += index.lengthCount + starts.length
      if (!starts.some((afterRevision) => afterRevision < event.revision) || !isVisible(event.key)) continue
      events.push(event)
      bytes += eventBytes(event)
    }
  }
  return { events, revision }
}
