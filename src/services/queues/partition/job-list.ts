/** One page of the unfinished records of a share partition, from its delivery window and its log. Control plane. */
import type { ResponseOf } from '../../../protocol/apis.ts'
import { JOB_PREVIEW_BYTES, JOB_STATES } from '../../../protocol/messages/queue-jobs.ts'
import { DEDUPLICATION_ID_HEADER, ID_BYTES_MAX } from '../../../records/record-ids.ts'
import type { FailureStacks } from './failure-stacks.ts'
import type { ForeignRedrives } from './foreign-redrives.ts'
import type { DeliveryWindow } from '../delivery/delivery-window.ts'
import { indexAfter, RecordState } from '../../../queue-model/record-ranges.ts'
import type { ReadBatches } from './delay-reader.ts'

/** The limits on what one page may read from the log. When one is reached, the page ends early. */
const READS_MAX = 1000
const RECORDS_MAX = 100_000
const READ_BYTES_MAX = 16 * 2 ** 20
/** The most bytes of keys, values, IDs and errors in one page. */
const PAGE_BYTES_MAX = 262_144

export const STATE_BITS: Readonly<Record<number, number>> = {
  [RecordState.AVAILABLE]: JOB_STATES.waiting,
  [RecordState.ACQUIRED]: JOB_STATES.running,
  [RecordState.DELAYED]: JOB_STATES.delayed,
  [RecordState.REJECTED]: JOB_STATES.failed,
  [RecordState.EXHAUSTED]: JOB_STATES.failed,
}

export type JobPage = Pick<ResponseOf<'ListJobs'>, 'jobs' | 'nextOffset'>

export interface JobQuery {
  readonly fromOffset: number
  readonly states: number
  readonly limit: number
  readonly omitsPreviews: boolean
}

/** @returns Null if the log cannot be read at the moment. @throws {LogError | FileError | RecordError} */
export async function listJobs(
  {
    window,
    read,
    endOffset,
    redrives,
    stacks,
  }: {
    readonly stacks: FailureStacks
    readonly redrives: ForeignRedrives
    readonly window: DeliveryWindow
    readonly read: ReadBatches
    readonly endOffset: number
  },
  { fromOffset, states, limit, omitsPreviews }: JobQuery,
): Promise<JobPage | null> {
  const jobs: JobPage['jobs'] = []
  let [readCount, recordCount, readBytes, pageBytes] = [0, 0, 0, 0]
  let nextOffset = findCandidate(window, fromOffset, states)
  while (nextOffset < endOffset) {
    if (readCount++ >= READS_MAX || recordCount >= RECORDS_MAX || readBytes >= READ_BYTES_MAX)
      return { jobs, nextOffset }
    const slice = await read(nextOffset)
    if (slice === null) return null
    for (const batch of slice.batches) {
      recordCount += batch.count
      readBytes += batch.memoryBytes
      for (let index = batch.indexOf(nextOffset); index < batch.count; index++) {
        const offset = batch.offsetAt(index)
        const job = window.findJob(offset, batch.dueAt(index))
        if (job === null || !matches(job.state, states) || redrives.includes(batch, index)) continue
        if (jobs.length >= limit || pageBytes >= PAGE_BYTES_MAX) return { jobs, nextOffset: offset }
        const record = batch.recordAt(index)
        const key = omitsPreviews ? null : (record.key?.slice(0, JOB_PREVIEW_BYTES) ?? null)
        const value = omitsPreviews ? null : (record.value?.slice(0, JOB_PREVIEW_BYTES) ?? null)
        const id =
          record.headers
            .findLast((header) => header.key === DEDUPLICATION_ID_HEADER)
            ?.value?.slice(0, ID_BYTES_MAX) ?? new Uint8Array()
        const { deliveryCount, dueMs, memberId, reason: error } = job
        const contents = { timestamp: record.timestamp, key, value, valueBytes: record.value?.length ?? 0 }
        jobs.push({
          offset,
          state: STATE_BITS[job.state]!,
          deliveryCount,
          dueMs,
          memberId,
          id,
          error,
          stack: (limit === 1 ? stacks.findLast(offset) : undefined) ?? '',
          acquiredMs: Math.floor(window.findAcquiredMs(offset) ?? 0),
          ...contents,
        })
        pageBytes += (key?.length ?? 0) + (value?.length ?? 0) + id.length + error.length
      }
    }
    nextOffset = findCandidate(window, slice.endOffset, states)
  }
  return { jobs, nextOffset: -1 }
}

function matches(state: number, states: number): boolean {
  return ((STATE_BITS[state] ?? 0) & states) !== 0
}

/** The first offset from `fromOffset` on that may be in one of the states; Infinity if there is none. */
function findCandidate(
  { ranges, spans, nextOffset }: DeliveryWindow,
  fromOffset: number,
  states: number,
): number {
  const range = ranges.all.find(({ endOffset, state }) => endOffset > fromOffset && matches(state, states))
  const spanOffset = spans.all[indexAfter(spans.all, fromOffset)]?.startOffset ?? nextOffset
  const needsLog = (states & (JOB_STATES.waiting | JOB_STATES.delayed)) !== 0
  return Math.max(
    fromOffset,
    Math.min(
      range?.startOffset ?? Infinity,
      needsLog ? Math.min(spanOffset, ranges.retries.findFirst(fromOffset)?.offset ?? Infinity) : Infinity,
    ),
  )
}
