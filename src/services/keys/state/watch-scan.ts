/** Collects the events for a client's watches in one bounded pass over the history. Pure. */
import { PrefixIndex } from '../../../base/prefix-index.ts'
import { CHANGE_BYTES_MAX } from '../../../protocol/key-limits.ts'
import { eventBytes, type KeyEvent, type KeyHistory } from './key-history.ts'

/** The most lookups and matches in one pass, which takes a few ms. The client polls again from where the pass ended. */
const STEPS_MAX = 50_000

export interface Watch {
  readonly prefix: string
  readonly afterRevision: number
}

/** The watches that the broker remembers for a client between requests (its session). They all start after the same revision. */
export interface KeptWatches {
  readonly prefixes: PrefixIndex<string>
  readonly afterRevision: number
}

export interface WatchScan {
  /** The events of whole revisions, in order. An event that several watches match is listed once. */
  readonly events: readonly KeyEvent[]
  /** The last revision that the pass covered. */
  readonly revision: number
  /** Whether an event was withheld from a remembered watch, because the client may no longer read the watch's prefix. */
  readonly isDenied: boolean
}

/**
 * Collects the events in the change history that match a client's watches.
 * @param watches - Each must start at a revision that the history still covers.
 */
export function scanHistory(
  history: KeyHistory,
  newestRevision: number,
  watches: readonly Watch[],
  kept: KeptWatches | null,
  isVisible: (key: string) => boolean,
): WatchScan {
  const index = new PrefixIndex<number>()
  let revision = kept?.afterRevision ?? newestRevision
  for (const { prefix, afterRevision } of watches) {
    if (afterRevision < newestRevision) index.add(prefix, afterRevision)
    revision = Math.min(revision, afterRevision)
  }
  const events: KeyEvent[] = []
  let bytes = 0
  let steps = 0
  let isDenied = false
  while (revision < newestRevision && bytes < CHANGE_BYTES_MAX && steps < STEPS_MAX) {
    revision++
    steps++
    for (const event of history.eventsAt(revision)) {
      const starts = index.matching(event.key)
      const prefixes = kept !== null && kept.afterRevision < revision ? kept.prefixes.matching(event.key) : []
      steps += index.lengthCount + starts.length + (kept?.prefixes.lengthCount ?? 0)
      if (prefixes.length === 0 && !starts.some((afterRevision) => afterRevision < event.revision)) continue
      if (!isVisible(event.key)) {
        isDenied ||= !prefixes.every(isVisible)
        continue
      }
      events.push(event)
      bytes += eventBytes(event)
    }
  }
  return { events, revision, isDenied }
}
