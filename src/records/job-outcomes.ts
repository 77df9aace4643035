/**
 * The records of a queue's outcome topic, which workers and brokers write, and web pages read. Their format is a contract
 * (docs/applications/queues/flows.md).
 */
import { readJson, writeJson } from '../base/json-text.ts'
import type { JobOutcome } from '../queue-model/job-outcome.ts'
import { decodeUtf8Anew } from '../bytes/utf8.ts'
import type { RecordHeader, RecordInput } from './batch-builder.ts'
import { isReplacement, JOB_REDRIVES_HEADER } from './job-names.ts'

/** The header that marks a record of progress, so that a broker can index the topic without parsing values. */
export const PROGRESS_HEADER = 'millrace-job-progress'
/** The partition of the outcome topic that holds all job outcomes. Only one is used, so that adding partitions to the topic moves no key. */
export const OUTCOME_PARTITION = 0
/**
 * The most ms by which an outcome record's timestamp may be moved into the future to match the timestamp of its job. It is
 * limited because a topic rejects timestamps that are far ahead.
 */
const CLOCK_SKEW_MS_MAX = 600_000

/** Identifies a job. The timestamp tells it from a job that had the same offset before a restore or a truncation. */
export interface JobIdentity {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly name: string | null
  /** For a replacement: the offset of the oldest job that it has replaced, or else its own, which is the default. */
  readonly firstOffset?: number | undefined
  /** The headers of the job's record. */
  readonly headers?: readonly RecordHeader[]
}

/** The JSON value of an outcome record. */
export type StoredOutcome = JobOutcome &
  Pick<JobIdentity, 'partition' | 'offset' | 'timestamp'> & {
    readonly deliveryCount: number
    readonly isReplacement?: true
    readonly firstOffset?: number
    /** For a redriven job: the offset of the job that first failed. */
    readonly redrives?: number
    /** For a job that its handler rejected: the part of `error` that its user may read. */
    readonly userError?: string
  }

const encoder = new TextEncoder()

/**
 * The key of a job's outcome records. All jobs of one name share a key, so that a reader also sees the outcome of a replacement.
 * The separators `#` and `/` cannot occur in a topic name.
 */
export function outcomeKey({ topic, partition, offset, timestamp, name }: JobIdentity): string {
  return name === null ? `${topic}#${partition}-${offset}-${timestamp}` : `${topic}/${name}`
}

/**
 * Builds an outcome record. Its timestamp is raised to the job's (within `CLOCK_SKEW_MS_MAX`), so that a reader can start at the
 * job's timestamp even if the writer's clock is behind.
 *
 * @param nowMs - Wall clock.
 */
export function outcomeRecord(
  job: JobIdentity,
  deliveryCount: number,
  report: JobOutcome & Pick<StoredOutcome, 'userError'>,
  nowMs: number,
): RecordInput & { readonly headers: readonly RecordHeader[] } {
  const { partition, offset, timestamp } = job
  const redrives = job.headers?.find(({ key }) => key === JOB_REDRIVES_HEADER)?.value
  const stored: StoredOutcome = {
    ...report,
    partition,
    offset,
    timestamp,
    deliveryCount,
    ...(isReplacement(job.headers ?? []) && { isReplacement: true, firstOffset: job.firstOffset ?? offset }),
    ...(redrives && { redrives: Number(decodeUtf8Anew(redrives, 0, redrives.length)) || 0 }),
  }
  return {
    key: encoder.encode(outcomeKey(job)),
    value: encoder.encode(writeJson(stored)),
    timestamp: Math.floor(Math.max(nowMs, Math.min(timestamp, nowMs + CLOCK_SKEW_MS_MAX))),
    headers: report.state === 'running' ? [{ key: PROGRESS_HEADER, value: null }] : [],
  }
}

/**
 * Whether the first job of a name was certainly added before the second. The offsets and the append times must agree, because
 * offsets begin again in a recreated topic, and a new leader's clock may be behind.
 */
export function isOlderJob(
  a: Pick<StoredOutcome, 'partition' | 'offset' | 'timestamp'>,
  b: StoredOutcome,
): boolean {
  return a.partition === b.partition
    ? a.offset < b.offset && a.timestamp <= b.timestamp
    : a.timestamp < b.timestamp
}

/** @returns Null if the value is null, or is not an outcome because another program wrote it. */
export function parseOutcome(value: Uint8Array | null): StoredOutcome | null {
  if (value === null) return null
  try {
    const stored = readJson(decodeUtf8Anew(value, 0, value.length)) as StoredOutcome
    const isKnown = ['running', 'completed', 'failed', 'cancelled'].includes(stored.state)
    return isKnown && Number.isInteger(stored.offset) && Number.isInteger(stored.timestamp) ? stored : null
  } catch {
    // Not JSON, or not an object.
    return null
  }
}

/** Whether the outcome belongs to the job, to a redrive of it, or to a job that has replaced it. */
export function isOutcomeOf(
  job: Pick<JobIdentity, 'partition' | 'offset' | 'timestamp'>,
  outcome: StoredOutcome,
): boolean {
  if (outcome.partition !== job.partition) return false
  if (outcome.offset === job.offset) return outcome.timestamp === job.timestamp
  const hasReplaced = outcome.isReplacement === true && (outcome.firstOffset ?? 0) <= job.offset
  return isOlderJob(job, outcome) && (hasReplaced || outcome.redrives === job.offset)
}
