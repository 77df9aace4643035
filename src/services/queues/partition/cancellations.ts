/**
 * What a share partition remembers of the jobs that users have cancelled: the jobs whose outcomes are not written yet, and the IDs of
 * the last requests. Of the jobs that a replacement has cancelled, it remembers the oldest. All are stored in the same write as the
 * cancellation, so a new leader has them. Control plane.
 *
 *   cancellation committed ─► outcome committed ─► offset forgotten
 *
 * A request's ID stands for the runs of its jobs that it has cancelled: `ID + 2i` is kept if a run starts at its job `i`, and
 * `ID + 2i + 1` if one ends there, before the last job. So a request that has cancelled all its jobs takes one ID.
 *
 * Invariant: an outcome is written only for a committed cancellation, and only if the user who cancelled or a consumer of the
 * partition may write to the outcome topic.
 */
import { backoffMs } from '../../../base/backoff.ts'
import type { Requester } from '../../../broker/authorization/authorizer.ts'
import { OffsetRuns, type OffsetSpan } from '../../../queue-model/offset-runs.ts'
import type { Cancel } from '../../../env/index.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import { spanOf } from '../../../queue-model/record-ranges.ts'
import {
  NO_CANCELLATIONS,
  REPLACEMENTS_MAX,
  type StoredCancellations,
} from '../../../queue-model/stored-types.ts'
import type { DeadLetterPorts } from './dead-letters.ts'
import { mayWriteOutcomes, writeOutcomes, type EndedJob, type OutcomeSource } from './outcome-writer.ts'

/** The limit on the packed offsets without an outcome. It holds about 30,000 scattered jobs, and any number of consecutive ones. */
const UNREPORTED_BYTES_MAX = 32_768
/** The most outcomes that are written in one pass, and so are repeated after a failure. */
const PASS_COUNT_MAX = 5000
/** How many request IDs are kept in memory and in the stored state, and for how long. A connection has one request in flight. */
const REQUEST_IDS = { keptCount: 4096, storedCount: 128, keptMs: 120_000 }
const RETRY_BACKOFF = { initialMs: 100, maxMs: 2000 }
/** How long the removal of reported offsets waits for another write of the state, in ms. */
const FORGET_AFTER_MS = 250
const ALL: OffsetSpan = { startOffset: 0, endOffset: Infinity }

export interface CancellationsOwner extends OutcomeSource {
  readonly consumers: () => readonly Requester[]
  readonly isUnfinished: (offset: number) => boolean
  readonly commit: () => Promise<ErrorName>
  readonly onReported: (spans: readonly OffsetSpan[]) => void
}

export class Cancellations {
  readonly #ports: DeadLetterPorts
  readonly #owner: CancellationsOwner
  readonly #unreported: OffsetRuns
  /** When each request was served or loaded, on the monotonic clock. Oldest first. */
  readonly #requestTimes: Map<number, number>
  /** By the offset of a replacement: that of the oldest job that it has replaced. Oldest entry first. */
  readonly #firstOffsets = new Map<number, number>()
  /** The entries whose change is not stored yet, by offset. */
  readonly #changes = new Map<number, StoredCancellations['replacements'][number]>()
  /** Whether a user who may write the outcomes has been seen since `#unreported` was last empty. */
  #isAuthorized: boolean
  #pass: Promise<boolean> | null = null
  #failureCount = 0
  #cancelTimer: Cancel | null = null
  #hasOverflowed = false
  #isClosed = false

  constructor(ports: DeadLetterPorts, owner: CancellationsOwner, stored: StoredCancellations) {
    const nowMs = ports.clock.monotonicMs()
    this.#ports = ports
    this.#owner = owner
    this.#unreported = OffsetRuns.unpack(stored.unreported)
    // The log may have lost its end, and will then reuse those offsets.
    this.#unreported.set({ ...ALL, startOffset: owner.partition.log.logEndOffset }, false)
    for (const { offset, firstOffset } of stored.replacements)
      if (offset < owner.partition.log.logEndOffset) this.#firstOffsets.set(offset, firstOffset)
      else this.#forgetReplacement(offset)
    this.#isAuthorized = stored.isAuthorized && this.#unreported.count > 0
    this.#requestTimes = new Map(stored.requestIds.map((id) => [id, nowMs]))
  }

  /** Whether outcomes are being written. The outcomes that wait for an authorized consumer do not count. */
  get isReporting(): boolean {
    return this.#isAuthorized
  }

  toStored(): StoredCancellations {
    for (const offset of this.#firstOffsets.keys())
      if (!this.#owner.isUnfinished(offset) && !this.#unreported.has(offset)) this.#forgetReplacement(offset)
    if (this.#unreported.count + this.#requestTimes.size + this.#changes.size === 0) return NO_CANCELLATIONS
    const startMs = this.#ports.clock.monotonicMs() - REQUEST_IDS.keptMs
    for (const [id, timeMs] of this.#requestTimes) {
      if (timeMs > startMs && this.#requestTimes.size <= REQUEST_IDS.keptCount) break
      this.#requestTimes.delete(id)
    }
    return {
      unreported: this.#unreported.pack(),
      isAuthorized: this.#isAuthorized,
      requestIds: [...this.#requestTimes.keys()].slice(-REQUEST_IDS.storedCount),
      replacements: [...this.#changes.values()],
    }
  }

  /** Notes that a result of `toStored` is committed. */
  confirm({ replacements }: StoredCancellations): void {
    for (const one of replacements)
      if (this.#changes.get(one.offset) === one) this.#changes.delete(one.offset)
  }

  /** Notes the oldest job that a committed job has replaced. Only the tokens of jobs from that one on may read its outcomes. */
  noteReplacement(offset: number, firstOffset: number): void {
    if (!this.#owner.config().storesOutcomes) return
    this.#firstOffsets.set(offset, firstOffset)
    this.#changes.set(offset, { offset, firstOffset })
    if (this.#firstOffsets.size <= REPLACEMENTS_MAX) return
    // The coordinator drops its oldest entries too.
    const oldest = this.#firstOffsets.keys().next().value!
    this.#firstOffsets.delete(oldest)
    this.#changes.delete(oldest)
  }

  #forgetReplacement(offset: number): void {
    this.#firstOffsets.delete(offset)
    this.#changes.set(offset, { offset, firstOffset: -1 })
  }

  /** The oldest job that this job is known to have replaced, or else its own offset. */
  firstOffsetOf(offset: number): number {
    return this.#firstOffsets.get(offset) ?? offset
  }

  /** For each of a request's jobs, whether this or an earlier attempt of the request has cancelled it. */
  findServed(requestId: number, count: number): boolean[] {
    let isInRun = false
    return Array.from({ length: count }, (_, index) => {
      const isServed = isInRun || (requestId !== 0 && this.#requestTimes.has(requestId + 2 * index))
      isInRun = isServed && !this.#requestTimes.has(requestId + 2 * index + 1)
      return isServed
    })
  }

  /** The first cancelled offset from this one on whose outcome is being written, or Infinity. */
  findUnreported(offset: number): number {
    if (!this.#isAuthorized) return Infinity
    return this.#unreported.within({ ...ALL, startOffset: offset })[0]?.startOffset ?? Infinity
  }

  isUnreported(offset: number): boolean {
    return this.#isAuthorized && this.#unreported.has(offset)
  }

  /**
   * Notes that a request has cancelled a job, or has stopped a running one. Call it in the same turn.
   *
   * @param requestId - 0 if the request has no ID.
   * @param index - The job's position among the request's `count` jobs.
   */
  noteServed(requestId: number, index: number, count: number): void {
    if (requestId !== 0) {
      const [startId, nowMs] = [requestId + 2 * index, this.#ports.clock.monotonicMs()]
      if (index === 0 || !this.#requestTimes.delete(startId - 1)) this.#requestTimes.set(startId, nowMs)
      if (index < count - 1) this.#requestTimes.set(startId + 1, nowMs)
    }
  }

  /** Call it in the same turn as the job ends. @param requesters - Those with whose rights its outcome may be written. */
  add(offset: number, requesters = this.#owner.consumers()): void {
    const { groupId, partition, config } = this.#owner
    if (!config().storesOutcomes) return
    if (this.#unreported.packedBytes < UNREPORTED_BYTES_MAX) this.#unreported.set(spanOf(offset), true)
    else if (!this.#hasOverflowed) {
      this.#hasOverflowed = true
      this.#ports.logger.warn('Cannot keep more outcomes of cancelled jobs; cancelling without outcomes', {
        event: 'share.outcomes_dropped',
        groupId,
        topic: partition.topic,
        partition: partition.index,
      })
    }
    this.#isAuthorized ||= mayWriteOutcomes(this.#ports, groupId, requesters)
  }

  /** Starts writing the missing outcomes, unless a write or a retry is pending. */
  start(): void {
    if (this.#unreported.count === 0 || this.#isClosed || this.#pass !== null || this.#failureCount > 0)
      return
    const consumers = this.#owner.consumers()
    this.#isAuthorized ||= mayWriteOutcomes(this.#ports, this.#owner.groupId, consumers)
    if (this.#isAuthorized) this.#joinPass().catch(this.#ports.onDefect)
    // The workers of this queue cannot store outcomes either.
    else if (consumers.length > 0) this.#unreported.set(ALL, false)
  }

  /** Writes the outcomes of the jobs that are cancelled by now. @returns False if an attempt has failed. */
  async report(): Promise<boolean> {
    if (!this.#isAuthorized) return true
    const spans = this.#unreported.within(ALL)
    while (spans.some((span) => this.#unreported.countWithin(span) > 0))
      if (!(await this.#joinPass())) return false
    return true
  }

  close(): void {
    this.#isClosed = true
    this.#cancelTimer?.()
  }

  #joinPass(): Promise<boolean> {
    const { clock, random, onDefect } = this.#ports
    return (this.#pass ??= this.#write().then((isWritten) => {
      this.#pass = null
      if (this.#isClosed) return false
      this.#failureCount = isWritten ? 0 : this.#failureCount + 1
      this.#cancelTimer?.()
      this.#cancelTimer = isWritten
        ? clock.after(FORGET_AFTER_MS, () => void this.#owner.commit())
        : clock.after(backoffMs(RETRY_BACKOFF, this.#failureCount, random), () => {
            this.#joinPass().catch(onDefect)
          })
      this.start()
      return isWritten
    }))
  }

  async #write(): Promise<boolean> {
    const jobs: EndedJob[] = []
    const spans: OffsetSpan[] = []
    for (const { startOffset, endOffset: end } of this.#unreported.within(ALL)) {
      const endOffset = Math.min(end, startOffset + PASS_COUNT_MAX - jobs.length)
      if (endOffset === startOffset) break
      spans.push({ startOffset, endOffset })
      for (let offset = startOffset; offset < endOffset; offset++)
        jobs.push({ offset, deliveryCount: 0, report: { state: 'cancelled' } })
    }
    // Commit first, so that a fenced leader does not report a job that its successor delivers.
    if ((await this.#owner.commit()) !== 'NONE') return false
    if ((await writeOutcomes(this.#ports, this.#owner, jobs)) !== 'NONE') return false
    for (const span of spans) this.#unreported.set(span, false)
    if (this.#unreported.count === 0) this.#isAuthorized = this.#hasOverflowed = false
    this.#owner.onReported(spans)
    return true
  }
}
