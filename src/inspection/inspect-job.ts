/** Everything that is known about one job, including what it waits for. */
import { QUEUE_LIMITS } from '../health/queue-limit-notes.ts'
import { humanCount } from '../base/human-count.ts'
import type { JobOutcome } from '../queue-model/job-outcome.ts'
import type { Client, ConsumerRecord, GroupMember, Job, QueueDescription, QueueOffset } from '../client.ts'
import { readJobsFrom } from '../client/admin/admin-jobs.ts'
import { Admin } from '../client/admin/admin.ts'
import type { AdminRequests } from '../client/admin/admin-requests.ts'
import { readRecordAt } from '../client/admin/records-at.ts'
import { ClientError } from '../client/client-error.ts'
import { attemptsOf } from '../client/jobs/job-attempts.ts'
import { findOutcome, isSameJob } from '../client/jobs/job-lookups.ts'
import { isUnread } from '../health/queue-findings.ts'
import { LISTED_JOBS_MAX } from '../protocol/messages/queue-jobs.ts'
import { JOB_NAME_HEADER } from '../records/job-names.ts'
import { outcomeKey, type JobIdentity } from '../records/job-outcomes.ts'
import { DEDUPLICATION_ID_HEADER } from '../records/record-ids.ts'
import { findHeader, placeText, priorityOf, type ReadOptions } from './job-text.ts'

export interface JobDetails {
  readonly queue: QueueDescription
  /** The unfinished job, or null if it has ended. */
  readonly job: Job | null
  /** The job's record, with the whole key and value. Null if the topic no longer has it. */
  readonly record: ConsumerRecord | null
  readonly timestamp: number
  readonly name: string | null
  readonly id: string | null
  readonly priority: string | null
  /** The job's own limit, or else the queue's. Null if neither is known. */
  readonly deliveryLimit: number | null
  /** The worker that runs the job. Null unless the job is running and its worker is still a member of the queue. */
  readonly worker: GroupMember | null
  /** When the worker acquired the job. Null if the job is not running, or the leader has changed since. */
  readonly acquiredMs: number | null
  /** The stack trace of an unfinished job's last failure, while its leader has it. */
  readonly stack?: string | undefined
  /** The job's last reported progress. Undefined if none was reported, or the user may not read the queue's outcomes. */
  readonly progress: unknown
  /** How the job ended, if the queue has stored its outcome. */
  readonly outcome: Exclude<JobOutcome, { state: 'running' }> | null
  /** The offset of that outcome in the outcome topic, or -1. */
  readonly outcomeOffset: number
  /** What keeps the job from running. Each entry completes the phrase "Waits for …". */
  readonly waitsFor: readonly string[]
}

const NO_REPORTS = { progress: undefined, outcome: null, outcomeOffset: -1 }

/**
 * @param known - The job's record from an earlier call, which saves reading it again.
 * @param named - The job as a lookup by name has found it. Its outcome is then shown even if the topic no longer has its record.
 * @throws {ClientError} `RESOURCE_NOT_FOUND` if there is no such job.
 */
export async function inspectJob(
  client: Client,
  queue: QueueDescription,
  place: QueueOffset,
  options: ReadOptions,
  known: ConsumerRecord | null = null,
  named: Pick<JobIdentity, 'name' | 'timestamp'> | null = null,
): Promise<JobDetails> {
  const { groupId, partitions, members } = queue
  const { topic, partition, offset } = place
  const notFound = (cause: string): ClientError =>
    new ClientError('RESOURCE_NOT_FOUND', `Cannot find job ${placeText(place)}: ${cause}`, place)
  if (!partitions.some((one) => one.topic === topic && one.partition === partition))
    throw notFound(`queue '${groupId}' does not read that partition`)
  const requests = Admin.requestsOf(client.admin())
  // Read the partition's end offset before listing the jobs. In the other order, a record whose transaction commits between the
  // two requests would be below the end offset but unlisted, and would look like a finished job.
  const [range] = await client
    .admin()
    .listOffsetRanges([{ topic, partition }], { ...options, isolation: queue.settings.isolation })
  const [first] = await readJobsFrom(requests, groupId, place, 1, options)
  const listed = first?.offset === offset ? first : null
  const record = known ?? (await readRecordAt(requests, place, options))
  const isUnstable = listed === null && offset >= (range?.endOffset ?? Infinity)
  const job = listed ?? (isUnstable && record !== null ? unlistedJob(record) : null)
  const timestamp = (job ?? record ?? named)?.timestamp
  if (timestamp === undefined) throw notFound('it does not exist, or was deleted from its topic')
  const line =
    listed?.state === 'waiting'
      ? await readJobsFrom(requests, groupId, { ...place, offset: 0 }, LISTED_JOBS_MAX, options)
      : []
  const name = record === null ? (named?.name ?? null) : findHeader(record, JOB_NAME_HEADER)
  const identity = { ...place, timestamp, name }
  const reports =
    queue.settings.outcomes === true ? await findReports(requests, groupId, identity, options) : NO_REPORTS
  return {
    queue,
    job,
    record,
    timestamp,
    name,
    id: job?.id ?? (record && findHeader(record, DEDUPLICATION_ID_HEADER)),
    priority: priorityOf(queue, topic),
    deliveryLimit: attemptsOf(record?.headers ?? []).deliveryLimit ?? queue.settings.deliveryLimit ?? null,
    worker: members.find(({ memberId }) => memberId === job?.memberId) ?? null,
    acquiredMs: listed?.acquiredMs ?? null,
    stack: listed?.stack,
    progress: reports.progress,
    outcome: job === null ? reports.outcome : null,
    outcomeOffset: job === null && reports.outcome !== null ? reports.outcomeOffset : -1,
    waitsFor: isUnstable
      ? ['the end of an open transaction in its partition']
      : job === null
        ? []
        : findObstacles(queue, job, line, name !== null),
  }
}

/**
 * Builds a waiting job from a record that the queue does not list yet. A queue that reads only committed records does not list
 * those in or after an open transaction.
 */
function unlistedJob({ topic, partition, offset, timestamp, key, value }: ConsumerRecord): Job {
  const contents = { timestamp, key, value, valueBytes: value?.length ?? 0 }
  return {
    topic,
    partition,
    offset,
    state: 'waiting',
    deliveryCount: 0,
    dueMs: null,
    memberId: null,
    ...contents,
  }
}

async function findReports(
  requests: AdminRequests,
  groupId: string,
  job: JobIdentity,
  options: ReadOptions,
): Promise<Pick<JobDetails, 'progress' | 'outcome' | 'outcomeOffset'>> {
  const lookup = { requests, attempted: `Cannot read the progress of job ${placeText(job)}`, options }
  try {
    const { outcome, outcomeOffset, progress } = await findOutcome(lookup, groupId, {
      key: outcomeKey(job),
      sinceMs: job.timestamp,
    })
    return {
      outcomeOffset,
      progress: progress !== null && isSameJob(progress, job) ? progress.progress : undefined,
      outcome: outcome !== null && outcome.state !== 'running' && isSameJob(outcome, job) ? outcome : null,
    }
  } catch (error) {
    // A missing, forbidden or unavailable outcome topic must not hide the rest of the job.
    if (error instanceof ClientError && error.code !== 'CLIENT_ABORTED') return NO_REPORTS
    throw error
  }
}

/** Lists what keeps a job from running. @param line - The oldest unfinished jobs in the job's partition. */
function findObstacles(queue: QueueDescription, job: Job, line: readonly Job[], isNamed: boolean): string[] {
  const { settings, members, partitions, inFlight } = queue
  if (job.state === 'running') return []
  const own = partitions.find(({ topic, partition }) => topic === job.topic && partition === job.partition)
  if (job.state === 'failed')
    return [`its copy to the dead-letter topic${own?.deadLetterError ? `: ${own.deadLetterError}` : ''}`]
  const obstacles: string[] = []
  if (job.state === 'delayed')
    obstacles.push(job.deliveryCount > 0 ? 'the time of its retry' : 'its due time')
  if (settings.paused === true) obstacles.push('the queue to be resumed')
  if (members.length === 0) obstacles.push('a worker: the queue has none')
  else if (isUnread(queue, job.topic)) obstacles.push(`a worker: none reads topic ${job.topic}`)
  const earlier = line.filter(({ offset }) => offset < job.offset)
  // Look for an earlier job with the same key, which blocks this one in a queue that is ordered by key. A named job is blocked in
  // the same way: its name is its key, and it waits until the job that it replaces is no longer being delivered.
  const blocker =
    settings.orderByKey === true || isNamed ? earlier.find((one) => hasSameKey(one, job)) : undefined
  if (blocker !== undefined)
    obstacles.push(
      `job ${placeText(blocker)}, which has the same ${isNamed ? 'name' : 'key'} and is ${blocker.state}`,
    )
  if (obstacles.length > 0) return obstacles
  if (own?.reachedLimit !== undefined)
    return [`earlier jobs to end: its partition has reached ${QUEUE_LIMITS[own.reachedLimit]}`]

  const aheadCount = earlier.filter(({ state }) => state === 'waiting').length
  const isLineKnown = earlier.length < line.length
  const facts = [
    ...(inFlight === null ? [] : [`workers hold ${countJobs(inFlight)}`]),
    `its partition has ${isLineKnown ? '' : 'at least '}${countJobs(aheadCount)} waiting before it`,
  ]
  obstacles.push(`a free worker: ${facts.join(', and ')}`)
  const rankOf = (topic: string): number => settings.priorities?.indexOf(priorityOf(queue, topic) ?? '') ?? 0
  const urgentCount = partitions
    .filter(
      ({ topic, delayed }) =>
        delayed !== null && rankOf(topic) < rankOf(job.topic) && !isUnread(queue, topic),
    )
    .reduce((sum, one) => sum + (one.depth ?? 0) - (one.delayed ?? 0) - (one.inFlight ?? 0), 0)
  if (urgentCount > 0) obstacles.push(`${countJobs(urgentCount)} of a higher priority`)
  if (settings.orderByKey === true && job.key !== null && !isLineKnown)
    obstacles.push('any earlier job with the same key')
  if ((settings.keyConcurrency ?? 0) > 0 && job.key !== null && !isNamed)
    obstacles.push(`its turn under the limit of ${countJobs(settings.keyConcurrency!)} of a key at once`)
  if ((own?.inFlight ?? 0) >= (settings.inFlightMax ?? Infinity))
    obstacles.push(`the limit of ${countJobs(settings.inFlightMax!)} in flight in its partition`)
  if ((settings.rateLimit ?? 0) > 0)
    obstacles.push(
      `its turn under the rate limit of ${countJobs(settings.rateLimit!)} per ${humanCount(settings.rateLimitIntervalMs ?? 1000)} ms`,
    )
  return obstacles
}

function hasSameKey({ key: a }: Job, { key: b }: Job): boolean {
  return a !== null && a.length === b?.length && a.every((byte, index) => byte === b[index])
}

function countJobs(count: number): string {
  return count === 1 ? '1 job' : `${humanCount(count)} jobs`
}
