/** Measures syncs. Every sync of the Node adapter goes through here, whichever component asked for it. */
import type { DurationHistogram } from '../../base/duration-histogram.ts'

/** Failed syncs count too: a device that times out is the slowest of all. */
export async function timedSync(durations: DurationHistogram, sync: () => Promise<void>): Promise<void> {
  const startMs = performance.now()
  try {
    await sync()
  } finally {
    durations.record(performance.now() - startMs)
  }
}
