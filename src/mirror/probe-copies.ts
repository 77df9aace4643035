/** For a dry run: finds what would stop the copy of some topics from continuing at its current end. It writes nothing. */
import type { MirrorFinding, MirrorStatus } from '../health/mirror-status.ts'
import { Copier } from './copier.ts'
import type { FollowedTopic } from './cursor.ts'
import { finding } from './findings.ts'
import { previewGaps } from './record-gaps.ts'
import { nameOf, type Sides } from './side.ts'
import { findGaps } from './status.ts'

const POLL_MS = 20

/**
 * Checks that each partition's copy could continue. @param topics - Their partition counts must be the target's.
 */
export async function probeCopies(
  sides: Sides,
  topics: readonly FollowedTopic[],
  status: MirrorStatus | null,
  timeoutMs: number,
): Promise<MirrorFinding[]> {
  const { source, signal } = sides
  const stop = new AbortController()
  const copier = new Copier(
    { ...sides, signal: AbortSignal.any([signal, stop.signal]) },
    Infinity,
    (error) => stop.abort(error),
    true,
  )
  const deadlineMs = source.clock.monotonicMs() + timeoutMs
  try {
    copier.follow(topics, status)
    for (;;) {
      if (stop.signal.aborted) throw stop.signal.reason
      const waiting = copier.cursors.find((cursor) => !cursor.isVerified && !copier.isStuck(cursor))
      if (waiting === undefined)
        return [...copier.findings, ...(await previewGaps(sides, copier.cursors)).flatMap(findGaps)]
      if (source.clock.monotonicMs() >= deadlineMs)
        return [
          finding('not-caught-up', nameOf(waiting), `Cannot check the copy of ${nameOf(waiting)} in time`),
        ]
      await source.pause(POLL_MS, signal)
    }
  } finally {
    stop.abort()
  }
}
