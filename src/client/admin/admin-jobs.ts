/** Lists and cancels the unfinished jobs of a queue, at the leaders of its partitions. Control plane. */
import { errorCode } from '../../protocol/errors.ts'
import { JOB_STATES, LISTED_JOBS_MAX } from '../../protocol/messages/queue-jobs.ts'
import { checkList, checkOptions, checkPartitions, INT64_MAX, oneOf } from '../check-options.ts'
import { brokerError } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import { byPlace, describeShareGroup, forEachGroup } from './admin-groups.ts'
import type { Job, JobState, ListJobsOptions, QueueOffset } from './admin-queue-types.ts'
import { ADMIN_OPTIONS, describePartitions } from './admin-queues.ts'
import type { AdminRequests } from './admin-requests.ts'
import type { AdminOptions } from './admin-types.ts'
import { callLeader } from './leader-call.ts'

const STATES = Object.keys(JOB_STATES) as JobState[]
const DEFAULT_LIMIT = 100

export async function listJobs(
  requests: AdminRequests,
  groupId: string,
  options: ListJobsOptions,
): Promise<Job[]> {
  const attempted = `Cannot list the jobs of queue '${groupId}'`
  checkOptions('the options of listJobs', options, {
    ...ADMIN_OPTIONS,
    states: true,
    limit: true,
    after: true,
  })
  const { after, signal, states: names = STATES } = options
  const limit = wholeNumber('limit', options.limit ?? DEFAULT_LIMIT, 1)
  checkList(attempted, names, 'delayed')
  const states = names.reduce((bits, name) => bits | JOB_STATES[oneOf('a state', name, STATES)], 0)
  if (after !== undefined) checkJob(attempted, after)
  const [partitions] = await forEachGroup(requests, attempted, [groupId], options, async (coordinator) => {
    // Only this call fails for a queue that does not exist.
    await describeShareGroup(requests, coordinator, options)
    return describePartitions(requests, coordinator, options)
  })
  const jobs: Job[] = []
  for (const { topic, partition, depth } of partitions!) {
    const location = { topic, partition }
    const order = after === undefined ? 1 : byPlace(location, after)
    if (order < 0 || depth === 0 || states === 0) continue
    for (let fromOffset = order === 0 ? after!.offset + 1 : 0; fromOffset >= 0 && jobs.length < limit;) {
      const request = {
        groupId,
        topicName: topic,
        partition,
        fromOffset,
        states,
        limit: Math.min(LISTED_JOBS_MAX, limit - jobs.length),
      }
      const page = await callLeader(requests, location, attempted, options, async (link, timeoutMs) => {
        const response = await link.request('ListJobs', request, { signal, timeoutMs })
        if (response.errorCode !== 0)
          throw brokerError(attempted, response.errorCode, response.errorMessage, location)
        return response
      })
      for (const { state, dueMs, memberId, ...job } of page.jobs)
        jobs.push({
          ...location,
          ...job,
          state: STATES.find((name) => JOB_STATES[name] === state)!,
          dueMs: dueMs === 0 ? null : dueMs,
          memberId: memberId === '' ? null : memberId,
        })
      fromOffset = page.nextOffset
    }
  }
  return jobs
}

export function cancelJob(
  requests: AdminRequests,
  groupId: string,
  job: QueueOffset,
  options: AdminOptions,
): Promise<boolean> {
  const attempted = `Cannot cancel a job of queue '${groupId}'`
  checkOptions('the options of cancelJob', options, ADMIN_OPTIONS)
  checkList(attempted, [groupId], 'emails')
  checkJob(attempted, job)
  const { topic, partition, offset } = job
  return callLeader(requests, job, attempted, options, async (link, timeoutMs) => {
    const request = { groupId, topicName: topic, partition, offset }
    const { errorCode: code, errorMessage } = await link.request('CancelJob', request, {
      signal: options.signal,
      timeoutMs,
    })
    if (code !== 0 && code !== errorCode('OFFSET_OUT_OF_RANGE'))
      throw brokerError(attempted, code, errorMessage, { topic, partition })
    return code === 0
  })
}

function checkJob(attempted: string, job: QueueOffset): void {
  checkPartitions(attempted, [job])
  wholeNumber('an offset', job.offset, 0, INT64_MAX)
}
