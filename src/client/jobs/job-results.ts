/**
 * Waits for the results of jobs. It asks each partition's leader about all awaited jobs in one request, and reads a job's outcome once
 * the job has ended. The leader watches the jobs and reports their end. A job that it does not watch is polled.
 *
 * Invariant: a result is returned only after the leader has finished the job, so the job's name is free by then.
 */
import { onAbort } from '../../base/on-abort.ts'
import type { Cancel } from '../../env/index.ts'
import { CHANGED_JOBS_MAX, JOB_STATES, NO_JOB } from '../../protocol/messages/queue-jobs.ts'
import { outcomeKey, type JobIdentity, type StoredOutcome } from '../../records/job-outcomes.ts'
import type { AdminRequests } from '../admin/admin-requests.ts'
import { checkOptions, show } from '../check-options.ts'
import { abortedError, ClientError, throwIfAborted, toError } from '../client-error.ts'
import { findCall } from '../queue/handler-call.ts'
import { JobError } from './job-error.ts'
import { findJobs, findOutcome, isSameJob, type FoundJob, type Lookup } from './job-lookups.ts'
import { watchPartition, type PartitionWatch } from './job-watch.ts'
import type { QueueLayout } from './queue-layout.ts'

/** The poll interval for a job is `share` times the time that it has been awaited, kept between `minMs` and `maxMs`. */
const POLL = { share: 0.1, minMs: 5, maxMs: 500 }
/** The poll interval for a watched job, in ms. The poll renews the watch, and covers a lost notice. */
const WATCHED_POLL_MS = 4000
const MISSING_QUEUE_GRACE_MS = 8000
/** How long to wait for the outcome of an ended job, in ms. */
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
  /** Infinity during a check. */
  nextPollMs: number
  /** The earliest time for a check after a notice. It paces a waiter whose job is replaced again and again. */
  pacedUntilMs: number
  /** When the job was first found ended or failed, or its queue missing. */
  endedAtMs: number
  /** Jobs with the same name from this offset on are unrelated to the awaited job, and do not replace it. */
  unrelatedOffset: number
  /** The job whose end the leader will report, or `NO_JOB`. */
  watchedOffset: number
  /** Whether a notice has arrived since the last check began. */
  hasNotice: boolean
  readonly resolve: (result: unknown) => void
  readonly reject: (error: Error) => void
}

interface PartitionWaiters {
  readonly key: string
  readonly waiters: Set<Waiter>
  readonly watch: PartitionWatch
  /** The offsets of the notices during the request in flight. They use another connection, so they can overtake its response. */
  readonly noticed: Set<number>
  /** When the next poll begins; -Infinity while one is in progress. */
  dueMs: number
  cancelTimer: Cancel | null
}

export class JobResults {
  readonly #requests: AdminRequests
  readonly #layout: QueueLayout
  readonly #closed: AbortSignal
  /** The waiters of each partition. A partition without waiters has no entry. */
  readonly #partitions = new Map<string, PartitionWaiters>()

  constructor(requests: AdminRequests, layout: QueueLayout, closed: AbortSignal) {
    this.#requests = requests
    this.#layout = layout
    this.#closed = closed
  }

  /** Waits for the result of a job that was looked up by its name. @param job - Null if none was found. */
  async waitForFound<R>(job: JobIdentity | null, { attempted, options }: Lookup): Promise<R> {
    if (job !== null) return this.wait<R>(job, { signal: options.signal })
    if (this.#layout.hasOutcomes)
      throw new JobError(attempted, 'unknown', 'no job has that name, or its outcome has expired')
    throw new ClientError(
      'CLIENT_BAD_ARGUMENT',
      `${attempted}: it stores no outcomes. Pass outcomes: true to client.jobs`,
    )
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
    const partition = this.#partitionOf(job)
    const nowMs = this.#nowMs()
    let waiter!: Waiter
    const result = new Promise((resolve, reject) => {
      const times = { startMs: nowMs, nextPollMs: nowMs, pacedUntilMs: nowMs, endedAtMs: Infinity }
      const offsets = { unrelatedOffset: Infinity, watchedOffset: NO_JOB }
      waiter = { job, attempted, ...times, ...offsets, hasNotice: false, resolve, reject }
    })
    const parent = findCall(signal)
    const listeners = [
      onAbort(signal, () => waiter.reject(abortedError(attempted, signal!))),
      onAbort(this.#closed, () => {
        parent?.failResultWait()
        waiter.reject(new ClientError('CLIENT_CLOSED', `${attempted}: the handle is closed`))
      }),
    ]
    partition.waiters.add(waiter)
    this.#pollAt(partition, nowMs)
    parent?.beginResultWait()
    try {
      return (await result) as R
    } finally {
      parent?.endResultWait()
      for (const forget of listeners) forget()
      partition.waiters.delete(waiter)
      if (partition.waiters.size === 0) {
        partition.cancelTimer?.()
        partition.watch.close()
        this.#partitions.delete(partition.key)
      }
    }
  }

  #partitionOf(job: JobIdentity): PartitionWaiters {
    const key = `${job.topic} ${job.partition}`
    const partition: PartitionWaiters = this.#partitions.get(key) ?? {
      key,
      waiters: new Set(),
      watch: watchPartition(this.#requests.cluster, (notices) => this.#onNotices(partition, notices)),
      noticed: new Set(),
      dueMs: Infinity,
      cancelTimer: null,
    }
    this.#partitions.set(key, partition)
    return partition
  }

  #pollAt(partition: PartitionWaiters, dueMs: number): void {
    if (dueMs >= partition.dueMs || partition.waiters.size === 0) return
    const { clock } = this.#requests.cluster.ports
    const delayMs = dueMs - clock.monotonicMs()
    partition.cancelTimer?.()
    partition.dueMs = delayMs > 0 ? dueMs : -Infinity
    if (delayMs > 0) partition.cancelTimer = clock.after(delayMs, () => void this.#poll(partition))
    else clock.endOfTurn(() => void this.#poll(partition))
  }

  async #poll(partition: PartitionWaiters): Promise<void> {
    const nowMs = this.#nowMs()
    partition.dueMs = -Infinity
    // Also poll jobs that are nearly due, so that they share the request.
    const due = [...partition.waiters].filter(
      (each) =>
        each.nextPollMs <=
        nowMs + (each.watchedOffset === NO_JOB ? intervalOf(each, nowMs) : WATCHED_POLL_MS) / 2,
    )
    for (let index = 0; index < due.length; index += CHANGED_JOBS_MAX)
      await this.#check(partition, due.slice(index, index + CHANGED_JOBS_MAX))
    let nextMs = (partition.dueMs = Infinity)
    for (const { nextPollMs } of partition.waiters) nextMs = Math.min(nextMs, nextPollMs)
    this.#pollAt(partition, nextMs)
  }

  /** Polls the state of the waiters' jobs. Never rejects. */
  async #check(partition: PartitionWaiters, waiters: readonly Waiter[]): Promise<void> {
    const { watch, noticed } = partition
    const { groupId } = this.#layout
    const queries = waiters.map(({ job }) => ({ name: encoder.encode(job.name ?? ''), offset: job.offset }))
    const lookup = this.#lookup(`Cannot get the results of queue '${groupId}'`)
    for (const waiter of waiters) Object.assign(waiter, { nextPollMs: Infinity, hasNotice: false })
    noticed.clear()
    const response = await findJobs(lookup, groupId, waiters[0]!.job, queries, watch.fields).catch(toError)
    const found = response instanceof Error ? [] : response.found
    const isWatched =
      !(response instanceof Error) &&
      found.some(({ watchedOffset }) => watchedOffset !== NO_JOB) &&
      watch.listen(response.brokerId)
    for (const [index, waiter] of waiters.entries()) {
      waiter.watchedOffset = isWatched ? found[index]!.watchedOffset : NO_JOB
      waiter.hasNotice ||= noticed.has(waiter.watchedOffset)
      // Do not await the outcome here, so that an unavailable outcome topic does not delay the polls for other jobs.
      const checked =
        response instanceof Error ? Promise.reject(response) : this.#conclude(waiter, found[index]!)
      void this.#continueAfter(partition, waiter, checked)
    }
  }

  /** Schedules the waiter's next check once this one has ended. */
  async #continueAfter(partition: PartitionWaiters, waiter: Waiter, check: Promise<void>): Promise<void> {
    try {
      await check
    } catch (error) {
      // A queue whose topic was recreated does not know that topic until a worker's next heartbeat.
      const mayReturn = error instanceof ClientError && error.code === 'GROUP_ID_NOT_FOUND'
      if (mayReturn) waiter.endedAtMs = Math.min(waiter.endedAtMs, this.#nowMs())
      if (mayReturn ? this.#nowMs() - waiter.endedAtMs > MISSING_QUEUE_GRACE_MS : !isOutage(error))
        waiter.reject(toError(error))
      Object.assign(waiter, { watchedOffset: NO_JOB, hasNotice: false })
    }
    const nowMs = this.#nowMs()
    const intervalMs = intervalOf(waiter, nowMs)
    const isReplaced = waiter.watchedOffset !== NO_JOB && waiter.watchedOffset !== waiter.job.offset
    waiter.pacedUntilMs = isReplaced ? nowMs + intervalMs : nowMs
    const isWatched = waiter.watchedOffset !== NO_JOB && waiter.endedAtMs === Infinity
    waiter.nextPollMs = waiter.hasNotice
      ? waiter.pacedUntilMs
      : nowMs + (isWatched ? WATCHED_POLL_MS : intervalMs)
    this.#pollAt(partition, waiter.nextPollMs)
  }

  /** @param notices - For each offset, whether the job's end is committed. Null if notices may have been lost. */
  #onNotices(partition: PartitionWaiters, notices: ReadonlyMap<number, boolean> | null): void {
    if (partition.dueMs === -Infinity)
      for (const offset of notices?.keys() ?? []) partition.noticed.add(offset)
    for (const waiter of partition.waiters) {
      const { job, watchedOffset, nextPollMs, pacedUntilMs } = waiter
      if (notices !== null && !notices.has(watchedOffset)) continue
      waiter.hasNotice = true
      if (nextPollMs === Infinity) continue
      if (notices?.get(job.offset) === true) {
        waiter.nextPollMs = Infinity
        void this.#continueAfter(partition, waiter, this.#settleFinished(waiter))
      } else this.#pollAt(partition, (waiter.nextPollMs = Math.min(nextPollMs, pacedUntilMs)))
    }
  }

  /** Settles a waiter whose job has finished, if the job has an outcome of its own. That saves a second request to the job's leader. */
  async #settleFinished(waiter: Waiter): Promise<void> {
    const outcome = await this.#findOutcome(waiter, waiter.job.offset)
    if (outcome === null) return
    settle(waiter, outcome)
    waiter.hasNotice = false
  }

  /** Settles the waiter if its job has ended. @param found - The unfinished job with the same offset or name. */
  async #conclude(waiter: Waiter, found: FoundJob): Promise<void> {
    const { job, attempted } = waiter
    const isRelated = found.offset >= job.offset && found.firstOffset <= job.offset
    if (found.offset !== NO_JOB && !isRelated)
      waiter.unrelatedOffset = Math.min(waiter.unrelatedOffset, found.firstOffset)
    const isUnfinished = isRelated && found.state !== JOB_STATES.failed
    const isPending = found.pendingOffset !== NO_JOB
    if ((isUnfinished && found.offset === job.offset) || found.pendingOffset === job.offset) {
      waiter.endedAtMs = Infinity
      return
    }
    const nowMs = this.#nowMs()
    waiter.endedAtMs = isUnfinished ? Infinity : Math.min(waiter.endedAtMs, nowMs)
    const isOverdue = nowMs - waiter.endedAtMs >= OUTCOME_GRACE_MS
    // A job that was running when it was replaced has an outcome of its own. The outcome of a replacement counts only if no job
    // before it can still get one.
    const endOffset = Math.min(
      isRelated ? found.offset : Infinity,
      isPending ? found.pendingOffset : Infinity,
    )
    const hasFailed = isRelated && !isUnfinished
    const outcome =
      hasFailed && found.offset === job.offset ? null : await this.#findOutcome(waiter, endOffset)
    if (outcome !== null) settle(waiter, outcome)
    else if (!isOverdue || (isPending && (!hasFailed || found.pendingOffset < found.offset))) return
    // Report a failure only after the grace period, because its dead letter is normally written within moments.
    else if (hasFailed)
      waiter.reject(new JobError(attempted, 'failed', found.error || 'it waits to be dead-lettered'))
    else waiter.reject(new JobError(attempted, 'unknown', NO_OUTCOME))
  }

  /** Finds the job's own outcome. If it has none, returns the next outcome with the same name, provided that it belongs to a replacement. */
  async #findOutcome(
    { job, attempted, unrelatedOffset }: Waiter,
    unfinishedOffset: number,
  ): Promise<StoredOutcome | null> {
    const sinceMs = job.name === null ? 0 : job.timestamp - CLOCK_SKEW_MS
    const query = { key: outcomeKey(job), sinceMs, includesProgress: false, jobOffset: job.offset }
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

  #nowMs(): number {
    return this.#requests.cluster.ports.clock.monotonicMs()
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
