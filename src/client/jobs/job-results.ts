/**
 * Waits for the results of jobs. It asks each partition's leader about all awaited jobs in one request, and reads a job's outcome once
 * the job has ended. The interval grows with the time that a job has been awaited.
 *
 * Invariant: a result is returned only after the leader has finished the job, so the job's name is free by then.
 */
import { onAbort } from '../../base/on-abort.ts'
import { sleep } from '../../base/wait.ts'
import { CHANGED_JOBS_MAX, JOB_STATES, NO_JOB } from '../../protocol/messages/queue-jobs.ts'
import { outcomeKey, type JobIdentity, type StoredOutcome } from '../../records/job-outcomes.ts'
import type { AdminRequests } from '../admin/admin-requests.ts'
import { checkOptions, show } from '../check-options.ts'
import { abortedError, ClientError, throwIfAborted, toError } from '../client-error.ts'
import { JobError } from './job-error.ts'
import { findJobs, findOutcome, isSameJob, type FoundJob, type Lookup } from './job-lookups.ts'
import type { QueueLayout } from './queue-layout.ts'

/** The poll interval for a job is `share` times the time that it has been awaited, kept between `minMs` and `maxMs`. */
const POLL = { share: 0.1, minMs: 5, maxMs: 500 }
/**
 * How long to wait for the outcome of an ended job, in ms. The leader writes a cancelled job's outcome after the cancellation, and a
 * failed job releases its name before its outcome is written.
 */
const OUTCOME_GRACE_MS = 3000
/** The tolerated clock difference between two leaders, in ms, when searching for the outcome of a job's replacement. */
const CLOCK_SKEW_MS = 5000
const NO_OUTCOME =
  'it has ended without an outcome. It may have expired or been cancelled, its worker may write no outcomes, or its outcome may be older than the retention of the outcome topic'

const encoder = new TextEncoder()

interface Waiter {
  readonly job: JobIdentity
  readonly attempted: string
  /** When the wait for the job began. This and the following times are on the monotonic clock. */
  readonly startMs: number
  nextPollMs: number
  /** When the job was first found ended or failed. */
  endedAtMs: number
  /** Jobs with the same name from this offset on are unrelated to the awaited job, and do not replace it. */
  unrelatedOffset: number
  readonly resolve: (result: unknown) => void
  readonly reject: (error: Error) => void
}

interface PartitionWaiters {
  readonly waiters: Set<Waiter>
  wake: AbortController
}

export class JobResults {
  readonly #requests: AdminRequests
  readonly #layout: QueueLayout
  readonly #closed: AbortSignal
  /** The waiters of each partition. A partition has an entry only while its poll loop runs. */
  readonly #partitions = new Map<string, PartitionWaiters>()

  constructor(requests: AdminRequests, layout: QueueLayout, closed: AbortSignal) {
    this.#requests = requests
    this.#layout = layout
    this.#closed = closed
  }

  async wait<R>(job: JobIdentity, options: { readonly signal?: AbortSignal | undefined }): Promise<R> {
    checkOptions('the options of result', options, { signal: true })
    const { signal } = options
    const what =
      job.name === null ? `at offset ${job.offset} of ${job.topic}-${job.partition}` : show(job.name)
    const attempted = `Cannot get the result of job ${what}`
    if (!this.#layout.hasOutcomes)
      throw new ClientError(
        'CLIENT_BAD_ARGUMENT',
        `${attempted}: queue '${this.#layout.groupId}' stores no outcomes. Pass outcomes: true to client.jobs`,
      )
    throwIfAborted(signal, attempted)
    if (job.offset < 0) throw new JobError(attempted, 'unknown', 'it was added, but its offset is not known')
    const key = `${job.topic} ${job.partition}`
    const known = this.#partitions.get(key)
    const partition = known ?? { waiters: new Set<Waiter>(), wake: new AbortController() }
    const nowMs = this.#requests.cluster.ports.clock.monotonicMs()
    let waiter!: Waiter
    const result = new Promise((resolve, reject) => {
      const times = { startMs: nowMs, nextPollMs: nowMs, endedAtMs: Infinity }
      waiter = { job, attempted, ...times, unrelatedOffset: Infinity, resolve, reject }
    })
    const listeners = [
      onAbort(signal, () => waiter.reject(abortedError(attempted, signal!))),
      onAbort(this.#closed, () =>
        waiter.reject(new ClientError('CLIENT_CLOSED', `${attempted}: the handle is closed`)),
      ),
    ]
    partition.waiters.add(waiter)
    this.#partitions.set(key, partition)
    if (known === undefined) void this.#poll(key, partition)
    else partition.wake.abort()
    try {
      return (await result) as R
    } finally {
      for (const forget of listeners) forget()
      partition.waiters.delete(waiter)
    }
  }

  async #poll(key: string, partition: PartitionWaiters): Promise<void> {
    const { clock } = this.#requests.cluster.ports
    while (partition.waiters.size > 0 && !this.#closed.aborted) {
      const nowMs = clock.monotonicMs()
      // Also poll jobs that are nearly due, so that they share the request.
      const due = [...partition.waiters].filter(
        (each) => each.nextPollMs <= nowMs + intervalOf(each, nowMs) / 2,
      )
      for (let index = 0; index < due.length; index += CHANGED_JOBS_MAX)
        await this.#check(due.slice(index, index + CHANGED_JOBS_MAX))
      await sleep(clock, POLL.minMs, this.#closed)
      let nextMs = clock.monotonicMs() + POLL.maxMs
      for (const { nextPollMs } of partition.waiters) nextMs = Math.min(nextMs, nextPollMs)
      partition.wake = new AbortController()
      if (partition.waiters.size > 0 && nextMs > clock.monotonicMs())
        await sleep(clock, nextMs - clock.monotonicMs(), partition.wake.signal, this.#closed)
    }
    this.#partitions.delete(key)
  }

  /** Polls the state of the waiters' jobs. Never rejects. @param waiters - Waiters for a single partition. */
  async #check(waiters: readonly Waiter[]): Promise<void> {
    const { clock } = this.#requests.cluster.ports
    const queries = waiters.map(({ job }) => ({ name: encoder.encode(job.name ?? ''), offset: job.offset }))
    const lookup = this.#lookup(`Cannot get the results of queue '${this.#layout.groupId}'`)
    const response = await findJobs(lookup, this.#layout.groupId, waiters[0]!.job, queries).catch(toError)
    for (const [index, waiter] of waiters.entries()) {
      // Do not await the outcome here, so that an unavailable outcome topic does not delay the polls for other jobs.
      waiter.nextPollMs = Infinity
      const checked =
        response instanceof Error ? Promise.reject(response) : this.#conclude(waiter, response.found[index]!)
      void checked
        .catch((error: unknown) => {
          if (!isOutage(error)) waiter.reject(toError(error))
        })
        .then(() => {
          const nowMs = clock.monotonicMs()
          waiter.nextPollMs = nowMs + intervalOf(waiter, nowMs)
        })
    }
  }

  /** Settles the waiter if its job has ended. @param found - The unfinished job with the same offset or name. */
  async #conclude(waiter: Waiter, found: FoundJob): Promise<void> {
    const { job, attempted } = waiter
    const isRelated = found.offset >= job.offset && found.firstOffset <= job.offset
    if (found.offset !== NO_JOB && !isRelated)
      waiter.unrelatedOffset = Math.min(waiter.unrelatedOffset, found.firstOffset)
    const isUnfinished = isRelated && found.state !== JOB_STATES.failed
    if (isUnfinished && found.offset === job.offset) return
    const nowMs = this.#requests.cluster.ports.clock.monotonicMs()
    waiter.endedAtMs = isUnfinished ? Infinity : Math.min(waiter.endedAtMs, nowMs)
    const isOverdue = nowMs - waiter.endedAtMs >= OUTCOME_GRACE_MS
    if (isRelated && !isUnfinished) {
      // The job has failed. Wait for the grace period first, because its dead letter is normally written within moments.
      if (isOverdue)
        waiter.reject(new JobError(attempted, 'failed', found.error || 'it waits to be dead-lettered'))
      return
    }
    // A job that was running when it was replaced has an outcome of its own.
    // The outcome of an unfinished replacement does not count yet, because that job still has the name.
    const outcome = await this.#findOutcome(waiter, isUnfinished ? found.offset : Infinity)
    if (outcome !== null) settle(waiter, outcome)
    else if (isOverdue) waiter.reject(new JobError(attempted, 'unknown', NO_OUTCOME))
  }

  /** Finds the job's own outcome. If it has none, returns the next outcome with the same name, provided that it belongs to a replacement. */
  async #findOutcome(
    { job, attempted, unrelatedOffset }: Waiter,
    unfinishedOffset: number,
  ): Promise<StoredOutcome | null> {
    const sinceMs = job.name === null ? 0 : job.timestamp - CLOCK_SKEW_MS
    const query = { key: outcomeKey(job), sinceMs, includesProgress: false }
    let next: StoredOutcome | null = null
    for (let endOffset = -1; ;) {
      const found = await findOutcome(this.#lookup(attempted), this.#layout.groupId, { ...query, endOffset })
      if (found.outcomeOffset < 0) return next?.isReplacement === true ? next : null
      endOffset = found.outcomeOffset
      const { outcome } = found
      if (outcome === null) continue
      if (isSameJob(outcome, job)) return outcome
      const endOfRelated: number = next?.offset ?? Math.min(unrelatedOffset, unfinishedOffset)
      if (outcome.partition === job.partition && job.offset < outcome.offset && outcome.offset < endOfRelated)
        next = outcome
    }
  }

  #lookup(attempted: string): Lookup {
    return { requests: this.#requests, attempted, options: { signal: this.#closed } }
  }
}

function settle({ attempted, resolve, reject }: Waiter, outcome: StoredOutcome): void {
  if (outcome.state === 'running') reject(new JobError(attempted, 'unknown', NO_OUTCOME))
  else if (outcome.state === 'cancelled') reject(new JobError(attempted, 'cancelled', 'it was cancelled'))
  else if (outcome.state === 'completed' && outcome.error === undefined) resolve(outcome.result)
  else reject(new JobError(attempted, outcome.state, outcome.error ?? ''))
}

function intervalOf({ startMs }: Waiter, nowMs: number): number {
  return Math.min(POLL.maxMs, Math.max(POLL.minMs, (nowMs - startMs) * POLL.share))
}

/** Whether an error is a temporary outage, during which the wait continues. A deleted topic does not count as one. */
function isOutage(error: unknown): boolean {
  return error instanceof ClientError && error.retriable && error.code !== 'UNKNOWN_TOPIC_OR_PARTITION'
}
