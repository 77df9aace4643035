/**
 * The records of a queue's outcome topic, which workers and brokers write, and web pages read. Their format is a contract
 * (docs/applications/queues/flows.md).
 */
import type { JobOutcome } from '../base/job-outcome.ts'
import { decodeUtf8Anew } from '../bytes/utf8.ts'
import type { RecordHeader, RecordInput } from './batch-builder.ts'
import { isReplacement } from './job-names.ts'

/** The header that marks a record of progress, so that a broker can index the topic without parsing values. */
export const PROGRESS_HEADER = 'millrace-job-progress'
/** All outcomes are in one partition, so that adding partitions moves no key. */
export const OUTCOME_PARTITION = 0
/** A job's timestamp is followed at most this far into the future, in ms. A topic refuses timestamps that are far ahead. */
const CLOCK_SKEW_MS_MAX = 600_000

/** Identifies a job. The timestamp tells it from a job that had the same offset before a restore or a truncation. */
export interface JobIdentity {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly name: string | null
  /** Those of the job's record. */
  readonly headers?: readonly RecordHeader[]
}

/** The value of a record, as JSON. */
export type StoredOutcome = JobOutcome &
  Pick<JobIdentity, 'partition' | 'offset' | 'timestamp'> & {
    readonly deliveryCount: number
    readonly isReplacement?: true
  }

const encoder = new TextEncoder()

/** All jobs of one name share a key, so that a reader follows a replacement. A topic's name has neither separator. */
export function outcomeKey({ topic, partition, offset, timestamp, name }: JobIdentity): string {
  return name === null ? `${topic}#${partition}-${offset}-${timestamp}` : `${topic}/${name}`
}

/**
 * The record is never older than its job, so a reader can start at the job's timestamp whatever the writer's clock shows.
 *
 * @param nowMs - Wall clock.
 */
export function outcomeRecord(
  job: JobIdentity,
  deliveryCount: number,
  report: JobOutcome,
  nowMs: number,
): RecordInput & { readonly headers: readonly RecordHeader[] } {
  const { partition, offset, timestamp } = job
  const stored: StoredOutcome = {
    ...report,
    partition,
    offset,
    timestamp,
    deliveryCount,
    ...(isReplacement(job.headers ?? []) && { isReplacement: true }),
  }
  return {
    key: encoder.encode(outcomeKey(job)),
    value: encoder.encode(JSON.stringify(stored)),
    timestamp: Math.floor(Math.max(nowMs, Math.min(timestamp, nowMs + CLOCK_SKEW_MS_MAX))),
    headers: report.state === 'running' ? [{ key: PROGRESS_HEADER, value: null }] : [],
  }
}

/** @returns Null if there is no value, or another writer has left one that is no outcome. */
export function parseOutcome(value: Uint8Array | null): StoredOutcome | null {
  if (value === null) return null
  try {
    const stored = JSON.parse(decodeUtf8Anew(value, 0, value.length)) as StoredOutcome
    const isKnown = ['running', 'completed', 'failed', 'cancelled'].includes(stored.state)
    return isKnown && Number.isInteger(stored.offset) && Number.isInteger(stored.timestamp) ? stored : null
  } catch {
    // Not JSON, or not an object.
    return null
  }
}
