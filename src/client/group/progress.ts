/**
 * How far a member is with the partitions it owns: what is in the hands of the application, what it is done with, and what of
 * that is committed.
 *
 * Invariants:
 * - `done` never passes a record that is in hand: what is committed has been handled (at least once).
 * - A partition that was sought is not moved by what was in hand before.
 * - What the application has counts until it is done with it, be the partition lost since, or another place sought: a member that
 *   does not get on must not keep what it has got anew.
 *
 * Data plane: two assignments and a clock reading for each thing handed out.
 */
import type { Cancel, Clock } from '../../env/index.ts'
import type { ClientError } from '../client-error.ts'
import type { Origin } from '../consumer/assigned-partition.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import type { TimeSlice } from '../time-slice.ts'
import type { OwnedOffset, OwnedPartition } from './offsets.ts'

/** A partition as its member has it. */
export interface TopicPartitionState extends OwnedPartition {
  /** Offset after the last record that the application is done with; null while that is not known. */
  processedOffset: number | null
  committed: number | null
  /** Stored with a commit for which the application gives no metadata; see partition-baseline.ts. */
  readonly defaultMetadata: string
  /** What the application has committed itself: `done` does not go back behind it, unless reading does. */
  manualCommitOffset: number
  /** Where its reading began last, as far as that was noted. */
  origin: Origin | null
  /** Number of what is in hand; 0 for nothing. */
  inFlightId: number
  /** What was in hand when the log began anew: being done with it says nothing of this one. */
  staleInFlightId: number
  /** Since when something is in hand, on the monotonic clock in ms. */
  inFlightSinceMs: number
  /** It is being given back, or gone: nothing more is to be handled. */
  isRevoking: boolean
  /** It was given back, or lost: nothing more is to be committed. */
  isUnassigned: boolean
  /** `onAssigned` is running: nothing is handed out until it returns. */
  isAwaitingOnAssigned: boolean
  /** The application wants nothing of it now. */
  isPaused: boolean
  /** Aborted when others may own it although it was not given back. Replaced if the member turns out to have kept it. */
  lost: AbortController
  /** It was lost because one of its records exceeded `handlerTimeoutMs`. */
  isOverdue: boolean
  /** Of its next record, if `run` is retrying that. A seek by the application clears it. */
  failure: RecordFailure | null
}

/** Whether its records may be handed out now. */
export function isDeliverable({
  isPaused,
  isAwaitingOnAssigned,
  isRevoking,
  lost,
}: TopicPartitionState): boolean {
  return !isPaused && !isAwaitingOnAssigned && !isRevoking && !lost.signal.aborted
}

/** The failed attempts of one record. */
export interface RecordFailure {
  readonly offset: number
  readonly timestamp: number
  readonly count: number
  /** The last error, as text for the dead letter. */
  readonly reason: string
  /** It gets no more attempts. */
  readonly isFinal: boolean
  /** The state of its dead letter; null before a write. */
  copy: 'pending' | 'written' | ClientError | null
  copyFailureCount: number
}

/** What `begin` gave out. */
export interface InFlightWork {
  readonly owned: TopicPartitionState
  readonly workId: number
}

/** What the application has, though it is in no partition's hand. */
interface DetachedWork {
  /** Null for a listener. */
  readonly owned: TopicPartitionState | null
  /** On the monotonic clock in ms. */
  readonly sinceMs: number
}

export class Progress {
  readonly #clock: Clock
  readonly #limitMs: number
  readonly #onTimeout: (workId: number, owned: TopicPartitionState | null) => void
  readonly #partitions = new Map<string, Map<number, TopicPartitionState>>()
  /** By number. */
  readonly #detached = new Map<number, DetachedWork>()
  /** By topic and partition, until it is assigned again: the attempts of a record that always times out must add up. */
  readonly #overdue = new Map<string, TopicPartitionState>()
  #lastWorkId = 0
  #waiters: { readonly partitions: readonly TopicPartitionState[]; readonly resolve: () => void }[] = []
  #cancelTimer: Cancel | null = null
  #isEnded = false

  /** @param onTimeout - What has this number has been in hand for `limitMs`: of a partition, or a listener. */
  constructor(
    clock: Clock,
    limitMs: number,
    onTimeout: (workId: number, owned: TopicPartitionState | null) => void,
  ) {
    this.#clock = clock
    this.#limitMs = limitMs
    this.#onTimeout = onTimeout
  }

  all(): TopicPartitionState[] {
    return [...this.#partitions.values()].flatMap((partitions) => [...partitions.values()])
  }

  get({ topic, partition }: TopicPartition): TopicPartitionState | null {
    return this.#partitions.get(topic)?.get(partition) ?? null
  }

  add({ topic, partition, topicId }: OwnedPartition, committed: number | null, defaultMetadata = ''): void {
    const failure = this.#overdue.get(`${topic}-${partition}`)?.failure ?? null
    this.#overdue.delete(`${topic}-${partition}`)
    const owned = {
      topic,
      partition,
      topicId,
      committed,
      processedOffset: committed,
      defaultMetadata,
      manualCommitOffset: 0,
      origin: null,
      failure,
      lost: new AbortController(),
      inFlightId: 0,
      staleInFlightId: 0,
      inFlightSinceMs: 0,
      isRevoking: false,
      isUnassigned: false,
      isAwaitingOnAssigned: false,
      isPaused: false,
      isOverdue: false,
    }
    const partitions = this.#partitions.get(topic) ?? new Map<number, TopicPartitionState>()
    this.#partitions.set(topic, partitions.set(partition, owned))
  }

  remove(gone: readonly TopicPartitionState[]): void {
    for (const owned of gone) {
      const partitions = this.#partitions.get(owned.topic)
      if (partitions?.get(owned.partition) !== owned) continue
      partitions.delete(owned.partition)
      if (partitions.size === 0) this.#partitions.delete(owned.topic)
      this.#detach(owned)
      owned.isRevoking = true
      owned.isUnassigned = true
    }
    this.#wakeWaiters()
  }

  /**
   * Something that begins at `offset` goes to the application. Null: it must not, the partition is not owned any more.
   *
   * @param slice - One that the caller has just checked, which saves a clock reading.
   */
  begin(owned: TopicPartitionState, offset: number, slice?: TimeSlice): InFlightWork | null {
    if (owned.isRevoking || this.#isEnded) return null
    owned.processedOffset ??= offset
    owned.inFlightId = ++this.#lastWorkId
    owned.inFlightSinceMs = slice === undefined ? this.#clock.monotonicMs() : slice.checkedAtMs
    this.#cancelTimer ??= this.#clock.after(this.#limitMs, this.#check)
    return { owned, workId: owned.inFlightId }
  }

  /** A listener is called; until `listened` it has the time that a record has. */
  beginListener(): number {
    const workId = ++this.#lastWorkId
    if (this.#isEnded) return workId
    this.#detached.set(workId, { owned: null, sinceMs: this.#clock.monotonicMs() })
    this.#cancelTimer ??= this.#clock.after(this.#limitMs, this.#check)
    return workId
  }

  endListener(workId: number): void {
    this.#detached.delete(workId)
  }

  /** The application is done with it: it goes on at `nextOffset`. */
  finish({ owned, workId }: InFlightWork, nextOffset: number): void {
    if (owned.inFlightId === workId && owned.staleInFlightId !== workId)
      owned.processedOffset = Math.max(nextOffset, owned.manualCommitOffset)
    this.release({ owned, workId })
  }

  /** The application has let go of it, done or not. */
  release({ owned, workId }: InFlightWork): void {
    if (this.#detached.size > 0) this.#detached.delete(workId)
    if (owned.inFlightId !== workId) return
    owned.inFlightId = 0
    if (this.#waiters.length > 0) this.#wakeWaiters()
  }

  /** The end: the application holds nothing any more, was done with none of it, and gets nothing. */
  releaseAll(): void {
    this.#isEnded = true
    this.#detached.clear()
    for (const owned of this.all()) owned.inFlightId = 0
    this.#wakeWaiters()
  }

  /** The application goes on elsewhere. @param offset - Null if it is not known yet. */
  seek(owned: TopicPartitionState, offset: number | null): void {
    owned.failure = null
    this.#detach(owned)
    owned.manualCommitOffset = 0
    owned.processedOffset = offset
    this.#wakeWaiters()
  }

  /** Resolves when nothing of these is in hand. */
  async whenNoneInFlight(partitions: readonly TopicPartitionState[]): Promise<void> {
    if (partitions.every(({ inFlightId }) => inFlightId === 0)) return
    await new Promise<void>((resolve) => this.#waiters.push({ partitions, resolve }))
  }

  /** What is done and not committed. */
  toCommit(partitions: readonly TopicPartitionState[]): OwnedOffset[] {
    return partitions.flatMap((owned) => {
      const { topic, partition, processedOffset, committed } = owned
      return processedOffset === null || processedOffset === committed
        ? []
        : [{ topic, partition, offset: processedOffset, owned }]
    })
  }

  /**
   * Where reading began, or went on: nothing below that is to be done any more. If the log did not have the place before, what was done
   * there says nothing of this one; at worst a little is done again.
   *
   * @param origin - Null while it is not known.
   */
  noteOrigin(owned: TopicPartitionState, origin: Origin | null): void {
    if (origin === null || origin === owned.origin) return
    owned.origin = origin
    if (origin.isReset) {
      owned.staleInFlightId = owned.inFlightId
      owned.manualCommitOffset = 0
      owned.processedOffset = origin.offset
    } else owned.processedOffset = Math.max(owned.processedOffset ?? origin.offset, origin.offset)
  }

  /** The application says how far it is: what is committed after that by itself does not go back behind it. */
  noteManualCommit(offsets: readonly OwnedOffset[]): void {
    for (const { owned, offset } of offsets) {
      owned.manualCommitOffset = Math.max(owned.manualCommitOffset, offset)
      owned.processedOffset = Math.max(owned.processedOffset ?? 0, offset)
    }
  }

  noteCommitted(offsets: readonly OwnedOffset[]): void {
    for (const { owned, offset } of offsets) owned.committed = offset
  }

  /** Reports an overdue record now, if its timer has not fired yet. */
  checkNow(): void {
    if (this.#cancelTimer === null) return
    this.#cancelTimer()
    this.#check()
  }

  close(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = null
    this.remove(this.all())
  }

  /** One timer for all: it looks who has been in hand for longest, and comes again when that one's time would be over. */
  readonly #check = (): void => {
    this.#cancelTimer = null
    const nowMs = this.#clock.monotonicMs()
    const inFlight = [...this.#detached]
    for (const owned of this.all())
      if (owned.inFlightId !== 0) inFlight.push([owned.inFlightId, { owned, sinceMs: owned.inFlightSinceMs }])
    let leastMs = Infinity
    for (const [workId, { owned, sinceMs }] of inFlight) {
      // The very number that the timer gets: by another formula, rounded elsewhere, there could be no time left and none over.
      const leftMs = sinceMs + this.#limitMs - nowMs
      if (leftMs <= 0) {
        if (owned !== null) {
          owned.isOverdue = true
          this.#overdue.set(`${owned.topic}-${owned.partition}`, owned)
        }
        this.#onTimeout(workId, owned)
        // The member is out of its group until that one is done. `onLost`, which has just begun, must still be timed.
        for (const [other, detached] of this.#detached)
          if (other === workId || detached.owned !== null) this.#detached.delete(other)
        return
      }
      leastMs = Math.min(leastMs, leftMs)
    }
    if (leastMs !== Infinity) this.#cancelTimer = this.#clock.after(leastMs, this.#check)
  }

  #detach(owned: TopicPartitionState): void {
    if (owned.inFlightId !== 0)
      this.#detached.set(owned.inFlightId, { owned, sinceMs: owned.inFlightSinceMs })
    owned.inFlightId = 0
  }

  #wakeWaiters(): void {
    this.#waiters = this.#waiters.filter(({ partitions, resolve }) => {
      const isIdle = partitions.every(({ inFlightId }) => inFlightId === 0)
      if (isIdle) resolve()
      return !isIdle
    })
  }
}
