/**
 * Puts a cleaned segment in the place of those it was made from, so that a crash at any step leaves the old ones or the new
 * one (docs/development/faults.md ST-12):
 *
 *   step                                      a start that finds this
 *   1  b.log.cleaned written and synced       drops it
 *   2  renamed to b.log.swap, synced          from here on the new segment counts: it goes on with step 3
 *   3  later old segments and the indexes
 *      of b removed, directory synced
 *   4  renamed to b.log, directory synced     is done; indexes are written, or built anew by the next start
 *
 * The old segments span `[b, end)`, and so does the new one: which of them must go can be told from the new one alone. The
 * directory is synced between 3 and 4, or a power cut could bring back an old segment beside the new one.
 *
 * Readers. Between 2 and 4 the new segment is read under its swap name. Whoever reads an old one meanwhile has its handle,
 * or fails, or gets other bytes; `generation` has risen, so what it got is thrown away and read anew (RP-20).
 *
 * @see Kafka has the same names and steps, so either finishes what the other began.
 */
import { isResourceExhausted } from '../fs/atomic-file.ts'
import { CLEANED_SUFFIX, SWAP_SUFFIX } from '../fs/file-names.ts'
import type { LogCore } from '../log-core.ts'
import type { Segment } from '../segment/segment.ts'

/** Tries of a step for which there is no room, or no file handle, and the ms between them: half a minute. */
const ATTEMPTS_MAX = 120
const RETRY_BACKOFF_MS = 250

/**
 * Steps 2 to 4, alone on the log's maintenance queue.
 *
 * @param old - Neighbours in `core.segments`, none of them active.
 * @param cleaned - Step 1 is done.
 * @param emptyTransactions - Marker offsets of the transactions that have no batch left.
 * @throws {FileError} If step 2 failed for lack of room: then nothing has changed. @throws {LogError} `LOG_FAILED`.
 */
export async function replaceSegments(
  core: LogCore,
  old: readonly Segment[],
  cleaned: Segment,
  emptyTransactions: ReadonlySet<number>,
): Promise<void> {
  const { files, pool, directory } = core.ports
  const logPath = old[0]!.path
  const swapPath = logPath + SWAP_SUFFIX
  core.segments.assertReplaceable(old, cleaned)
  core.cache.evictBelow(cleaned.endOffset)
  await files.rename(logPath + CLEANED_SUFFIX, swapPath)
  try {
    await retryWhileFull(core, () => files.syncDirectory(directory))
    cleaned.path = swapPath
    core.segments.replace(old, cleaned)
    core.removeAborted((markerOffset) => emptyTransactions.has(markerOffset))
    const obsolete = old.flatMap(({ paths }) => paths).filter((path) => path !== logPath)
    for (const path of obsolete.reverse()) {
      await retryWhileFull(core, () => files.remove(path))
      await pool.retire(path)
    }
    await retryWhileFull(core, () => files.syncDirectory(directory))
    // Pinned, so that no reader opens the swap name in the moment in which it is gone.
    await retryWhileFull(core, () =>
      pool.withFile(swapPath, async () => {
        if (cleaned.path === swapPath) await files.rename(swapPath, logPath)
        const retired = pool.retire(logPath)
        core.segments.moved(cleaned, logPath)
        await retired
      }),
    )
    await pool.retire(swapPath)
    await retryWhileFull(core, () => files.syncDirectory(directory))
  } catch (error) {
    // The files are of two kinds now, and only a start can tell what is what.
    throw core.fail('Cannot compact', error)
  }
  try {
    await cleaned.flushIndexes(true)
  } catch (error) {
    if (!isResourceExhausted(error)) throw error
    core.ports.logger.warn('Cannot write the indexes of a cleaned segment; keeping them in memory', {
      event: 'log.cleaned_index_write_failed',
      path: logPath,
      error,
    })
  }
}

/** What has begun must end: a disk without room, or a process without handles, is given some time. */
export async function retryWhileFull(core: LogCore, step: () => Promise<void>): Promise<void> {
  for (let attempts = 1; ; attempts++) {
    try {
      await step()
      return
    } catch (error) {
      if (!isResourceExhausted(error) || attempts === ATTEMPTS_MAX) throw error
      await new Promise<void>((resolve) => core.ports.clock.after(RETRY_BACKOFF_MS, resolve))
    }
  }
}
