/** Describes a queue's topics, and maps priorities and jobs to their topics and outcome streams. */
import { DEFAULT_PRIORITY, outcomeTopic, priorityTopic } from '../../queue-model/queue-topics.ts'
import { outcomeKey, type JobIdentity } from '../../records/job-outcomes.ts'
import { oneOf } from '../check-options.ts'
import type { JobStatus, OutcomeStream } from './jobs-types.ts'

export interface QueueLayout {
  readonly groupId: string
  /** The topic of the default priority. */
  readonly topic: string
  /** The queue's priorities, most urgent first. */
  readonly priorities: readonly string[]
  readonly hasOutcomes: boolean
}

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT` if the queue lacks the priority. */
export function topicOfPriority({ groupId, topic, priorities }: QueueLayout, priority: string): string {
  return oneOf('priority', priority, priorities) === DEFAULT_PRIORITY
    ? topic
    : priorityTopic(groupId, priority)
}

export function isUnfinished({ state }: Pick<JobStatus, 'state'>): boolean {
  return state === 'waiting' || state === 'delayed' || state === 'running'
}

export function outcomeStreamOf(groupId: string, job: JobIdentity): OutcomeStream {
  const [topic, key] = [outcomeTopic(groupId), outcomeKey(job)]
  const path = `/topics/${topic}/events?key=${encodeURIComponent(key)}&from=${job.timestamp}`
  // The jobs of one name share a key, so a second entry limits a token to this job (`JOB_SCOPE_KEY`).
  const scope =
    job.name === null ? [] : [`${job.topic}@${job.partition}:${job.offset}:${job.timestamp}/${job.name}`]
  return { topics: [topic], keys: [key, ...scope], path }
}
