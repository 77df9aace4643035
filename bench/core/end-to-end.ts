/** Latency from the time a record was due until a consumer has it. Writers and readers share this process, and so one clock. */
import { randomBytes } from 'node:crypto'
import { Meter } from './meter.ts'
import type { Readers } from './readers.ts'
import { findDueMs, type Writers, type WriteWork } from './writers.ts'

/** Resolves when every team has every record. `meter` counts deliveries, and ignores the records of other producers. */
export async function measureEndToEnd(
  writers: Writers,
  readers: Readers,
  work: WriteWork & { readonly ratePerSecond: number },
  meter: Meter,
  signal: AbortSignal,
): Promise<void> {
  const stamp = `bench-${randomBytes(4).toString('hex')}`
  const written = new Meter()
  const failed = new AbortController()
  const stop = AbortSignal.any([signal, failed.signal])
  let expected = Infinity
  const writing = writers.write({ ...work, stamp }, written, stop).then(() => {
    expected = written.records * readers.teamCount
  })
  const reading = readers.read(
    (records) => {
      for (const { headers, value } of records) {
        const dueMs = findDueMs(headers, stamp)
        if (dueMs === null) continue
        if (meter.records === 0) meter.start(dueMs)
        meter.add(1, value?.length ?? 0, dueMs)
      }
    },
    () => meter.records >= expected,
    stop,
  )
  await Promise.all([writing, reading].map((side) => side.catch((error: unknown) => failed.abort(error))))
  failed.signal.throwIfAborted()
}
