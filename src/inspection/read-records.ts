/** Reads the complete records of jobs. A job listing has only the beginning of each. */
import { groupBy } from '../base/group-by.ts'
import type { Client, ConsumerRecord, QueueOffset } from '../client.ts'
import { Admin } from '../client/admin/admin.ts'
import { ClientError } from '../client/client-error.ts'
import type { ReadOptions } from './job-text.ts'

const TIMEOUT_MS = 30_000
/** Small fetch limits, because the requested records may lie far apart, so that reading ahead is mostly wasted. */
const FETCH_LIMITS = { partitionBytesMax: 256 * 1024, prefetchBytesMax: 1024 * 1024 }

/** @param places - The positions to read, ascending within each partition. A position whose record is gone is skipped. */
export async function* readRecords(
  client: Client,
  places: readonly QueueOffset[],
  { signal, timeoutMs = TIMEOUT_MS }: ReadOptions,
): AsyncGenerator<ConsumerRecord> {
  const { clock } = Admin.requestsOf(client.admin()).cluster.ports
  for (const some of groupBy(places, ({ topic, partition }) => `${topic} ${partition}`).values()) {
    const { topic, partition, offset } = some[0]!
    const wanted = new Set(some.map((one) => one.offset))
    // A queue may deliver the records of open and aborted transactions.
    const consumer = client.consumer({
      ...FETCH_LIMITS,
      isolation: 'read_uncommitted',
      untilEnd: true,
      onOutOfRange: 'beginning',
    })
    try {
      consumer.assign([{ topic, partition, from: offset }])
      const batches = consumer.batches({ signal })
      for (;;) {
        const cancel = clock.after(timeoutMs, () => void consumer.close())
        const result = await batches.next().finally(cancel)
        if (consumer.isClosed) {
          const message = `Cannot read ${topic}-${partition}: its leader does not respond`
          throw new ClientError('CLIENT_TIMED_OUT', message, { retriable: true, topic, partition })
        }
        if (result.done === true) break
        const { records, nextOffset } = result.value
        yield* records.filter((record) => wanted.has(record.offset))
        const next = some.find((one) => one.offset >= nextOffset)
        if (next === undefined) break
        if (next.offset > nextOffset) consumer.seek({ topic, partition }, next.offset)
      }
    } finally {
      await consumer.close()
    }
  }
}
