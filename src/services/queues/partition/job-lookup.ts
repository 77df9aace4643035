/** Finds single unfinished jobs of a share partition, by name or by offset. Control plane. */
import type { RequestOf, ResponseOf } from '../../../protocol/apis.ts'
import { JOB_STATES, NO_JOB } from '../../../protocol/messages/queue-jobs.ts'
import { isValidName, nameText } from '../../../records/job-names.ts'
import type { DeliveryWindow } from '../delivery/delivery-window.ts'
import { findSpan } from '../../../queue-model/record-ranges.ts'
import type { ReadBatches } from './delay-reader.ts'
import { STATE_BITS } from './job-list.ts'
import type { JobNames, NameEntry } from './job-names.ts'

export type JobQueries = RequestOf<'FindJobs'>['queries']
export type FoundJob = ResponseOf<'FindJobs'>['found'][number]

const NOT_FOUND: FoundJob = {
  offset: NO_JOB,
  firstOffset: NO_JOB,
  provenOffset: NO_JOB,
  timestamp: 0,
  state: 0,
  deliveryCount: 0,
  dueMs: 0,
  error: '',
  pendingOffset: NO_JOB,
  watchedOffset: NO_JOB,
  isUnread: false,
}

export interface LookupSource {
  readonly window: DeliveryWindow
  readonly names: JobNames
  readonly read: ReadBatches
  readonly logEndOffset: number
  /** The first job from this offset on whose failure or cancellation is being written, or Infinity. */
  readonly findUnreported: (offset: number) => number
}

/**
 * Looks up each queried job. If any query is by name, the caller must have loaded the names.
 *
 * @returns Null if the log cannot be read at the moment.
 * @throws {LogError | FileError | RecordError}
 */
export async function findJobs(source: LookupSource, queries: JobQueries): Promise<FoundJob[] | null> {
  const { window, names, read, logEndOffset } = source
  const describe = (entry: NameEntry | null): FoundJob => {
    const job =
      entry !== null && entry.offset < logEndOffset ? window.findJob(entry.offset, entry.dueMs) : null
    if (entry === null || job === null) return NOT_FOUND
    const { offset, firstOffset, timestamp, mayStartEarlier = false } = entry
    const isWithheld = names.isWithheld(offset)
    const state = isWithheld ? JOB_STATES.waiting : STATE_BITS[job.state]!
    const { deliveryCount, dueMs, reason: error } = job
    return {
      ...NOT_FOUND,
      offset,
      firstOffset: mayStartEarlier ? 0 : firstOffset,
      provenOffset: mayStartEarlier ? firstOffset : NO_JOB,
      timestamp,
      state,
      deliveryCount,
      dueMs: isWithheld ? 0 : dueMs,
      error,
      isUnread: window.ranges.find(offset) === null,
    }
  }
  // Look up all names synchronously, so that the name table cannot be dropped in between.
  let replaced: Map<string, number[]> | undefined
  const found = queries.map(({ name, offset, findsReplaced, holdMs }) => {
    if (!isValidName(name)) return NOT_FOUND
    const named = names.find(nameText(name))
    // An add that keeps a job must not be sent to the priority of one that it cannot join.
    const entry = findsReplaced && holdMs === 0 && named !== null && names.isPrivate(named) ? null : named

    const job = describe(entry)
    if (holdMs > 0 && (job.state === JOB_STATES.waiting || job.state === JOB_STATES.delayed))
      names.hold(entry!, holdMs)
    if (offset < 0 || job.offset === offset) return job
    const runningOffset = (replaced ??= names.listReplaced())
      .get(nameText(name))
      ?.find((each) => each >= offset)
    const pendingOffset = Math.min(
      runningOffset ?? Infinity,
      findsReplaced ? Infinity : source.findUnreported(offset),
    )
    return pendingOffset === Infinity ? job : { ...job, pendingOffset }
  })
  if (queries.some(({ holdMs }) => holdMs > 0)) names.applyHolds()
  let slice: Awaited<ReturnType<ReadBatches>> = null
  for (const [index, { name, offset }] of queries.entries()) {
    if (name.length > 0 || offset < 0) continue
    let dueMs = 0
    // Read the record, because only its not-before time shows whether it still waits in a delay span.
    if (offset < window.nextOffset && findSpan(window.spans.all, offset) !== null) {
      if (findSpan(slice?.batches ?? [], offset) === null) slice = await read(offset)
      if (slice === null) return null
      const batch = findSpan(slice.batches, offset)
      if (batch?.has(offset) === true) dueMs = batch.dueAt(batch.indexOf(offset))
    }
    found[index] = describe({ offset, firstOffset: offset, timestamp: 0, dueMs })
    if (found[index].offset === NO_JOB && source.findUnreported(offset) === offset)
      found[index] = { ...NOT_FOUND, pendingOffset: offset }
  }
  return found
}
