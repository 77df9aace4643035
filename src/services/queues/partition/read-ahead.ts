/**
 * Reads records from the log into a delivery window (the records tracked for delivery), without locking any. This is needed to
 * count the ready records for a rate limit, or to reschedule a job that no worker has reached yet.
 */
import type { ShareConfig } from '../../../metadata/config-share.ts'
import type { DeliveryWindow } from '../delivery/delivery-window.ts'
import { admitBatch } from './acquisition.ts'
import type { ReadBatches } from './delay-reader.ts'
import type { ForeignRedrives } from './foreign-redrives.ts'

/** The most log reads in one call. */
const READS_MAX = 64

export interface ReadAheadSource {
  readonly window: DeliveryWindow
  readonly config: () => ShareConfig
  readonly read: ReadBatches
  readonly redrives: ForeignRedrives
}

/**
 * Reads new records into the delivery window, without locking them.
 * @param nowMs - Wall clock, read before the window's last `expire`.
 * @param isEnough - Called before each batch; true stops the reading.
 * @returns Whether another call can get further.
 * @throws {LogError | FileError | RecordError}
 */
export async function readAhead(
  { window, config, read, redrives }: ReadAheadSource,
  nowMs: number,
  isEnough: () => boolean,
): Promise<boolean> {
  const isDone = (): boolean => window.freeWaitingCount === 0 || window.awaitsWrite || isEnough()
  for (let readCount = 0; readCount < READS_MAX; readCount++) {
    let startOffset = window.nextOffset
    const slice = isDone() ? null : await read(startOffset)
    if (slice === null) return false
    for (const batch of slice.batches) {
      if (isDone()) return false
      window.skip({ startOffset, endOffset: batch.startOffset })
      admitBatch(window, config(), batch, () => batch, nowMs, redrives)
      startOffset = batch.endOffset
    }
    window.skip({ startOffset, endOffset: slice.endOffset })
  }
  return !isDone()
}
