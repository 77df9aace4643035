/**
 * Finds one page of unfinished jobs. The brokers have no index, so a search lists the jobs one batch (a step) at a time, and
 * filters them on the client.
 */
import type { Client, Job, JobState, QueueOffset } from '../client.ts'
import { Admin } from '../client/admin/admin.ts'
import { readRecordsAt } from '../client/admin/records-at.ts'
import { JOB_PREVIEW_BYTES } from '../protocol/messages/queue-jobs.ts'
import { containsText, placeText, type ReadOptions } from './job-text.ts'

/** The progress of a search after it has read another batch of jobs or dead letters. */
export interface Found<Row, Place> {
  readonly rows: readonly Row[]
  readonly searchedCount: number
  /** The place after which the search continues; null if nothing is left. */
  readonly next: Place | null
}

export interface JobSearch extends ReadOptions {
  readonly states?: readonly JobState[] | undefined
  /** The text to search for: a part of the name, key, ID, value or last error, or the job's full position. Empty matches all jobs. */
  readonly text: string
  readonly after?: QueueOffset | undefined
  readonly limit: number
}

/** The number of jobs that a search lists with each request, which is the most that one response of a leader holds. */
const STEP_JOBS = 1000

/** Lists jobs one batch at a time, and yields the matches so far after each batch. Ends when the page is full or no job is left. */
export async function* searchJobs(
  client: Client,
  groupId: string,
  search: JobSearch,
): AsyncGenerator<Found<Job, QueueOffset>> {
  const { states, text, limit, signal, timeoutMs } = search
  const rows: Job[] = []
  let searchedCount = 0
  for (let { after } = search; ;) {
    // Without a search text, request one job more than the page holds, to learn whether there is a next page.
    const stepCount = text === '' ? limit + 1 : STEP_JOBS
    const jobs = await client
      .admin()
      .listJobs(groupId, { states, after, limit: stepCount, signal, timeoutMs })
    const matches = text === '' ? jobs : await selectJobs(client, jobs, search)
    const room = limit - rows.length
    for (const job of matches.slice(0, room)) rows.push(job)
    searchedCount += jobs.length
    const isFull = matches.length > room
    const next = isFull ? rows.at(-1)! : jobs.length < stepCount ? null : jobs.at(-1)!
    yield { rows: [...rows], searchedCount, next }
    if (isFull || next === null) return
    after = next
  }
}

async function selectJobs(client: Client, jobs: readonly Job[], search: JobSearch): Promise<Job[]> {
  const { text } = search
  const found = new Set([text])
  const truncated: Job[] = []
  for (const job of jobs) {
    const { key, value, valueBytes, id, error } = job
    if (await containsText(client, text, [key, id, value, error], search)) found.add(placeText(job))
    else if (valueBytes > (value?.length ?? 0) || key?.length === JOB_PREVIEW_BYTES) truncated.push(job)
  }
  const options = { signal: search.signal, timeoutMs: search.timeoutMs }
  for await (const record of readRecordsAt(Admin.requestsOf(client.admin()), truncated, options))
    if (await containsText(client, text, [record.key, record.value], search)) found.add(placeText(record))
  return jobs.filter((job) => found.has(placeText(job)))
}
