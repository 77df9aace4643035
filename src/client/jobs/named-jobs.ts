/** Describes or cancels the job that has a name. Control plane. */
import { JOB_STATES, NO_JOB } from '../../protocol/messages/queue-jobs.ts'
import { isOlderJob, outcomeKey, type StoredOutcome } from '../../records/job-outcomes.ts'
import { cancelJob } from '../admin/admin-jobs.ts'
import type { JobState } from '../admin/admin-queue-types.ts'
import { brokerError } from '../client-error.ts'
import { errorCode } from '../../protocol/errors.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import { keyPartitioner } from '../producer/partitioner.ts'
import { findJobs, findOutcome, isSameJob, type FoundJob, type Lookup } from './job-lookups.ts'
import type { JobStatus } from './jobs-types.ts'
import { outcomeStreamOf, topicOfPriority, type QueueLayout } from './queue-layout.ts'

/** The maximum attempts to cancel. A retry is needed only if the job is replaced between the lookup and the cancellation. */
const CANCEL_ATTEMPTS_MAX = 100

export interface NamedCall extends Lookup {
  readonly layout: QueueLayout
  readonly priority: string
  readonly name: string
  readonly bytes: Uint8Array
}

export async function getJob<R>(call: NamedCall): Promise<JobStatus<R> | null> {
  const status = await readStatus<R>(call)
  // Read again if the state is `unknown`. A job that was added between the two requests has progress and no outcome, so it looks
  // like an ended job.
  return status?.state === 'unknown' ? readStatus(call) : status
}

async function readStatus<R>(call: NamedCall): Promise<JobStatus<R> | null> {
  const { layout, name, priority } = call
  // Query the partition's leader before the outcome topic. The leader finds no job only once the last outcome is written, so this order misses no job.
  const { topic, partition, job } = await findByName(call, layout.hasOutcomes)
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
export async function findByName(
  call: NamedCall,
  awaitsOutcomes = false,
  knownCount = 1,
): Promise<TopicPartition & { readonly job: FoundJob }> {
  const { requests, options, layout, priority, bytes } = call
  const topic = topicOfPriority(layout, priority)
  await requests.discover([{ topic, partition: knownCount - 1 }], options)
  const partitionCount = Math.max(knownCount, requests.cluster.findTopic(topic)?.partitions.length ?? 0)
  const location = { topic, partition: keyPartitioner(topic, bytes, partitionCount) ?? 0 }
  const response = await findJobs(call, layout.groupId, location, [{ name: bytes, offset: NO_JOB }], {
    awaitsOutcomes,
  })
  if (response.partitionCount > partitionCount)
    return findByName(call, awaitsOutcomes, response.partitionCount)
  return { ...location, job: response.found[0]! }
}
