/**
 * Replaces segments with a cleaned one, so that a crash at any step leaves either the old segments or the new one
 * (docs/development/faults.md ST-12).
 *
 *   step                                                  recovery after a crash
 *   1  write and sync b.log.cleaned                       deletes the file
 *   2  rename it to b.log.swap, sync the directory        continues at step 3
 *   3  remove the later old segments and the indexes
 *      of b, sync the directory
 *   4  rename it to b.log, sync the directory             rebuilds the indexes if they are missing
 *
 * The new segment spans the same offsets as the old ones, so it alone determines which to remove. Without the directory
 * sync between steps 3 and 4, a power cut could restore an old segment beside the new one.
 *
 * Between steps 2 and 4, readers use the swap name. A concurrent read of an old segment may succeed, fail or return
 * other bytes. In each case `generation` has changed, so the reader discards the result and retries (RP-20).
 *
 * @see Kafka uses the same names and steps, so each can complete the other's swap.
 */
import { sleep } from '../../base/wait.ts'
import { isResourceExhausted } from '../fs/atomic-file.ts'
import { CLEANED_SUFFIX, SWAP_SUFFIX } from '../fs/file-names.ts'
import type { LogCore } from '../log-core.ts'
import type { Segment } from '../segment/segment.ts'

/** With `RETRY_BACKOFF_MS` between attempts, a step is retried for 30 seconds. */
const ATTEMPTS_MAX = 120
const RETRY_BACKOFF_MS = 250

/**
 * Swaps in the cleaned segment (steps 2 to 4 above). Call it on the log's maintenance queue.
 *
 * @param old - Adjacent segments, none of them active.
 * @param cleaned - The replacement, already written and synced.
 * @param emptyTransactions - Marker offsets of the transactions that have no batch left.
 * @throws {FileError} If the disk is full in step 2; nothing has changed then. @throws {LogError} `LOG_FAILED`.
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
    // Keep the file's handle open during the rename, so that no reader tries to open the `.swap` name after it is gone.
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
    // Old and new files are mixed now, and only recovery can complete the swap.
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

/** Retries a step that cannot be rolled back while the disk is full or no file descriptor is available. */
export async function retryWhileFull(core: LogCore, step: () => Promise<void>): Promise<void> {
  for (let attempts = 1; ; attempts++) {
    try {
      await step()
      return
    } catch (error) {
      if (!isResourceExhausted(error) || attempts === ATTEMPTS_MAX) throw error
      await sleep(core.ports.clock, RETRY_BACKOFF_MS)
    }
  }
}
