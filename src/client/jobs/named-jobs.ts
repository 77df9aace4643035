/** Describes or cancels the job that has a name. Control plane. */
import type { ResponseOf } from '../../protocol/apis.ts'
import { JOB_STATES, NO_JOB } from '../../protocol/messages/queue-jobs.ts'
import { isOlderJob, outcomeKey, type StoredOutcome } from '../../records/job-outcomes.ts'
import { cancelJob, cancelJobs } from '../admin/admin-jobs.ts'
import type { JobState } from '../admin/admin-queue-types.ts'
import { brokerError } from '../client-error.ts'
import { errorCode } from '../../protocol/errors.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import { keyPartitioner } from '../producer/partitioner.ts'
import { JobBatches } from './job-batches.ts'
import { findJobs, findOutcome, isSameJob, type FoundJob, type JobQuery, type Lookup } from './job-lookups.ts'
import type { JobStatus } from './jobs-types.ts'
import { outcomeStreamOf, topicOfPriority, type QueueLayout } from './queue-layout.ts'

/** The maximum attempts to cancel. A retry is needed only if the job is replaced between the lookup and the cancellation. */
const CANCEL_ATTEMPTS_MAX = 100

export interface NamedCall extends Lookup {
  readonly layout: QueueLayout
  readonly priority: string
  readonly name: string
  readonly bytes: Uint8Array
  /** Gets the queue's priorities, as each leader that is asked knows them. */
  readonly onPriorities?: (priorities: readonly string[]) => void
}

export interface PlacedJob extends TopicPartition {
  readonly job: FoundJob
}

type Found = Pick<ResponseOf<'FindJobs'>, 'partitionCount' | 'priorities'> & Pick<PlacedJob, 'job'>
type Extras = Pick<JobQuery, 'findsReplaced' | 'holdMs'> & { readonly awaitsOutcomes?: boolean }

const lookups = new JobBatches<JobQuery, Found>()
const cancellations = new JobBatches<number, null>()

export async function getJob<R>(call: NamedCall): Promise<JobStatus<R> | null> {
  const status = await readStatus<R>(call)
  // Read again if the state is `unknown`. A job that was added between the two requests has progress and no outcome, so it looks
  // like an ended job.
  return status?.state === 'unknown' ? readStatus(call) : status
}

async function readStatus<R>(call: NamedCall): Promise<JobStatus<R> | null> {
  const { layout, name, priority } = call
  // Query the partition's leader before the outcome topic. The leader finds no job only once the last outcome is written, so this order misses no job.
  const { topic, partition, job } = await findByName(call, { awaitsOutcomes: layout.hasOutcomes })
  const key = outcomeKey({ topic, partition, name, offset: NO_JOB, timestamp: 0 })
  const { outcome = null, progress = null } = layout.hasOutcomes
    ? await findOutcome(call, layout.groupId, { key })
    : {}
  const statusOf = (
    { offset, timestamp, deliveryCount }: Pick<StoredOutcome, 'offset' | 'timestamp' | 'deliveryCount'>,
    details: Pick<JobStatus<R>, 'state' | 'dueMs' | 'result' | 'error'>,
  ): JobStatus<R> => {
    const identity = { name, topic, partition, offset, timestamp }
    return {
      ...details,
      ...identity,
      priority,
      deliveryCount,
      ...(progress !== null && isSameJob(progress, identity) && { progress: progress.progress }),
      outcomeStream: outcomeStreamOf(layout.groupId, identity),
    }
  }
  // A job that waits to be dead-lettered has freed its name, and a new leader does not know the jobs that have ended since.
  const isOutdated =
    job.state === JOB_STATES.failed && outcome !== null && isOlderJob({ ...job, partition }, outcome)
  if (job.offset !== NO_JOB && !isOutdated) {
    const state = (Object.keys(JOB_STATES) as JobState[]).find((each) => JOB_STATES[each] === job.state)!
    return statusOf(job, {
      state,
      ...(job.dueMs > 0 && { dueMs: job.dueMs }),
      ...(job.error !== '' && { error: job.error }),
    })
  }
  if (progress !== null && (outcome === null || progress.timestamp > outcome.timestamp))
    return statusOf(progress, { state: 'unknown' })
  if (outcome === null) return null
  return statusOf(outcome, {
    state: outcome.state,
    ...('result' in outcome && { result: outcome.result as R }),
    ...('error' in outcome && { error: outcome.error }),
  })
}

export async function cancelNamedJob(call: NamedCall): Promise<boolean> {
  for (let attempt = 0; attempt < CANCEL_ATTEMPTS_MAX; attempt++) {
    const { topic, partition, job } = await findByName(call)
    if (job.offset === NO_JOB || job.state === JOB_STATES.failed) return false
    const place = { topic, partition, offset: job.offset }
    if (await cancelJob(call.requests, call.layout.groupId, place, call.options)) return true
  }
  throw brokerError(
    call.attempted,
    errorCode('OFFSET_NOT_AVAILABLE'),
    'it is replaced again and again. Try again',
  )
}

/** Finds the unfinished job with a name. The name is the job's record key, so it determines the partition. */
export async function findByName(call: NamedCall, extras: Extras = {}, knownCount = 1): Promise<PlacedJob> {
  const { requests, options, layout, priority, bytes } = call
  const { awaitsOutcomes = false, findsReplaced = false, holdMs = 0 } = extras
  const topic = topicOfPriority(layout, priority)
  const countOf = (): number => requests.cluster.findTopic(topic)?.partitions.length ?? 0
  if (countOf() < knownCount) await requests.discover([{ topic, partition: knownCount - 1 }], options)
  const partitionCount = Math.max(knownCount, countOf())
  const partition = keyPartitioner(topic, bytes, partitionCount) ?? 0
  const query = { name: bytes, offset: findsReplaced ? 0 : NO_JOB, findsReplaced, holdMs }
  const found = await findInBatch(call, { topic, partition }, query, awaitsOutcomes)
  call.onPriorities?.(found.priorities)
  if (found.partitionCount > partitionCount) return findByName(call, extras, found.partitionCount)
  return { topic, partition, job: found.job }
}

/** Whether a job of the name runs, also a replaced one. @param found - The result of `findByName` with `findsReplaced`. */
export async function isNameRunning(call: NamedCall, found: PlacedJob): Promise<boolean> {
  const { state, pendingOffset: offset } = found.job
  if (state === JOB_STATES.running || offset === NO_JOB) return state === JOB_STATES.running
  // A replaced job is also pending until its replacement is committed, and a broker of 0.8.0 reports cancelled jobs of any name.
  const { job } = await findInBatch(call, found, { name: new Uint8Array(), offset }, false)
  return job.state === JOB_STATES.running
}

/** Cancels a job unless it has started or ended. */
export function cancelFound(call: NamedCall, { topic, partition, job }: PlacedJob): Promise<null> {
  const { groupId } = call.layout
  return cancellations.add(call, `${groupId} ${topic} ${partition}`, job.offset, async (lookup, offsets) => {
    const jobs = offsets.map((offset) => ({ topic, partition, offset }))
    await cancelJobs(lookup.requests, groupId, jobs, lookup.options)
    return offsets.map(() => null)
  })
}

function findInBatch(
  call: NamedCall,
  { topic, partition }: TopicPartition,
  query: JobQuery,
  awaitsOutcomes: boolean,
): Promise<Found> {
  const { groupId } = call.layout
  const key = `${groupId} ${topic} ${partition} ${awaitsOutcomes}`
  return lookups.add(call, key, query, async (lookup, queries) => {
    const response = await findJobs(lookup, groupId, { topic, partition }, queries, { awaitsOutcomes })
    const { partitionCount, priorities } = response
    return response.found.map((job) => ({ job, partitionCount, priorities }))
  })
}
