/** Finds or cancels a job by its name, as a queue's handle does, but at every priority and without setting up the queue. */
import { DEFAULT_PRIORITY } from '../queue-model/queue-topics.ts'
import type { Client, Job, JobStatus, QueueDescription } from '../client.ts'
import { Admin } from '../client/admin/admin.ts'
import { readRecordAt } from '../client/admin/records-at.ts'
import { show } from '../client/check-options.ts'
import { ClientError } from '../client/client-error.ts'
import { cancelNamedJob, getJob, type NamedCall } from '../client/jobs/named-jobs.ts'
import { nameBytesOf } from '../client/producer/job-options.ts'
import { JOB_PREVIEW_BYTES } from '../protocol/messages/queue-jobs.ts'
import { isValidName } from '../records/job-names.ts'
import { priorityOf, type ReadOptions } from './job-text.ts'

/** A job as a list shows it, which may have ended. */
export type JobRow = Omit<Job, 'state' | 'memberId' | 'valueBytes'> &
  Pick<JobStatus, 'state'> &
  Partial<Pick<JobStatus, 'name'>>

/** @returns One job for each priority that has the name: unfinished ones first, and then the newest. */
export async function findNamedJobs(
  client: Client,
  queue: QueueDescription,
  name: string,
  options: ReadOptions,
): Promise<JobStatus[]> {
  const found = await Promise.all(callsOf(client, queue, name, 'find', options).map((call) => getJob(call)))
  const rankOf = ({ state }: JobStatus): number => Number(!['waiting', 'delayed', 'running'].includes(state))
  return found
    .filter((job) => job !== null)
    .sort((a, b) => rankOf(a) - rankOf(b) || b.timestamp - a.timestamp)
}

/** Like `findNamedJobs`, with the values, for any search text. It finds nothing if the text cannot be a name, or the cluster has no names. */
export async function listNamedJobs(
  client: Client,
  queue: QueueDescription,
  text: string,
  options: ReadOptions,
): Promise<JobRow[]> {
  const key = new TextEncoder().encode(text)
  if (!isValidName(key)) return []
  const jobs = await findNamedJobs(client, queue, text, options).catch((error: unknown) => {
    if (error instanceof ClientError && error.code.includes('UNSUPPORTED')) return []
    throw error
  })
  const rows: JobRow[] = []
  for (const job of jobs) {
    const record = await readRecordAt(Admin.requestsOf(client.admin()), job, options)
    const value = record?.value?.slice(0, JOB_PREVIEW_BYTES) ?? null
    rows.push({ ...job, dueMs: job.dueMs ?? null, key, value })
  }
  return rows
}

/** @returns How many jobs were cancelled: at most one for each priority. */
export async function cancelNamedJobs(
  client: Client,
  queue: QueueDescription,
  name: string,
  running: boolean,
): Promise<number> {
  // Wait for all priorities, so that a running job of one does not decide whether the others are cancelled.
  const cancellations = callsOf(client, queue, name, 'cancel', {}).map((call) =>
    cancelNamedJob(call, running),
  )
  await Promise.allSettled(cancellations)
  return (await Promise.all(cancellations)).filter(Boolean).length
}

function callsOf(
  client: Client,
  queue: QueueDescription,
  name: string,
  verb: string,
  options: ReadOptions,
): NamedCall[] {
  const { groupId, partitions, settings } = queue
  const shared = {
    requests: Admin.requestsOf(client.admin()),
    attempted: `Cannot ${verb} job ${show(name)} of queue '${groupId}'`,
    options,
    name,
    bytes: nameBytesOf(name),
  }
  return Array.from(new Set(partitions.map(({ topic }) => topic)), (topic) => {
    const priority = priorityOf(queue, topic) ?? DEFAULT_PRIORITY
    const layout = { groupId, topic, priorities: [priority], hasOutcomes: settings.outcomes === true }
    return { ...shared, layout, priority }
  })
}
