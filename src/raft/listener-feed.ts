/**
 * Delivers committed batches to the listener, and completes the appends that wait for them.
 *
 * Invariants:
 * - The listener is fed only from the log, by the same loop at startup and afterwards, so live and replayed state
 *   cannot differ (M6). It gets every committed batch once, in order.
 * - An append resolves after the listener has received its batch. An uncommitted append never resolves.
 */
import { assert } from '../base/assert.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { committedBatches } from './log-reader.ts'
import type { QuorumError, QuorumListener, QuorumSnapshot } from './metadata-quorum.ts'

/** The log bytes delivered without yielding to the event loop; at least one batch. */
const DELIVERY_BYTES = 1024 * 1024

interface Waiter {
  readonly lastOffset: number
  readonly resolve: (lastOffset: number) => void
  readonly reject: (error: QuorumError) => void
}

export interface FeedHost {
  /** The listener has received `count` more records in `bytes`, so a snapshot may be due. */
  delivered(listener: QuorumListener, count: number, bytes: number, timestampMs: number): void
  /** The listener or the log has failed. */
  failed(problem: string, cause: unknown): void
}

export class ListenerFeed {
  readonly #log: PartitionLog
  readonly #host: FeedHost
  #listener: QuorumListener | null = null
  /** The snapshot at which replay begins. It is released once the listener has received it. */
  #snapshot: QuorumSnapshot | null
  /** The offset of the next batch to deliver. Invariant: at most the high watermark. */
  #nextOffset: number
  #highWatermark: number
  /** Appends that are not yet committed and delivered, in offset order. */
  readonly #waiters: Waiter[] = []
  #delivery: Promise<void> = Promise.resolve()
  #isDelivering = false
  /** Set while the log is being replaced; nothing is read from it meanwhile. */
  #isPaused = false
  #isStopped = false

  constructor(log: PartitionLog, snapshot: QuorumSnapshot | null, host: FeedHost) {
    this.#log = log
    this.#snapshot = snapshot
    this.#nextOffset = snapshot?.endOffset ?? 0
    this.#highWatermark = this.#nextOffset
    this.#host = host
  }

  get listener(): QuorumListener | null {
    return this.#listener
  }

  /** Everything below this offset is committed and, if there is a listener, delivered. */
  get deliveredOffset(): number {
    return this.#listener === null ? this.#highWatermark : this.#nextOffset
  }

  get waitingCount(): number {
    return this.#waiters.length
  }

  /** Resolves when the listener has everything that is committed now. */
  async subscribe(listener: QuorumListener, throwIfFailed: () => void): Promise<void> {
    assert(this.#listener === null, 'The quorum already has a listener')
    const caughtUpOffset = this.#highWatermark
    if (this.#snapshot !== null) listener.onSnapshot(this.#snapshot)
    this.#snapshot = null
    this.#listener = listener
    while (this.#nextOffset < caughtUpOffset) {
      await this.deliver()
      throwIfFailed()
    }
  }

  /** Resolves when the record at `lastOffset` is committed and delivered; rejects if its append fails. */
  committed(lastOffset: number): Promise<number> {
    return new Promise((resolve, reject) => this.#waiters.push({ lastOffset, resolve, reject }))
  }

  /** Resolves when every append so far has resolved or rejected. */
  async drained(): Promise<void> {
    const last = this.#waiters.at(-1)
    if (last === undefined) return
    await new Promise<unknown>((resolve) => {
      this.#waiters.push({ lastOffset: last.lastOffset, resolve, reject: resolve })
    })
  }

  commit(highWatermark: number): void {
    assert(highWatermark >= this.#highWatermark, 'The high watermark must not decrease')
    this.#highWatermark = highWatermark
    void this.deliver()
  }

  /** Rejects the appends from `fromOffset` on, because they were rolled back, or this node no longer leads and cannot confirm them. */
  rolledBack(fromOffset: number, error: QuorumError): void {
    this.#listener?.onRolledBack(fromOffset)
    this.#reject(fromOffset, error)
  }

  fail(error: QuorumError): void {
    this.#isStopped = true
    this.#listener?.onFailed(error)
    this.#reject(-1, error)
  }

  /** Ends delivery and rejects the pending appends. */
  async stop(error: QuorumError): Promise<void> {
    await this.#delivery
    this.#isStopped = true
    this.#reject(-1, error)
  }

  /** Pauses delivery while `replace` installs a snapshot, then continues from that snapshot. */
  async replaceLog(replace: () => Promise<QuorumSnapshot | null>): Promise<void> {
    this.#isPaused = true
    try {
      await this.#delivery
      const snapshot = await replace()
      if (snapshot === null || this.#isStopped) return
      assert(
        snapshot.endOffset > this.#nextOffset,
        'An installed snapshot must be ahead of the applied records',
      )
      this.#nextOffset = snapshot.endOffset
      this.#highWatermark = Math.max(this.#highWatermark, snapshot.endOffset)
      if (this.#listener === null) this.#snapshot = snapshot
      else this.#listener.onSnapshot(snapshot)
    } finally {
      this.#isPaused = false
    }
    void this.deliver()
  }

  /** Delivers up to the high watermark, one run at a time. Never rejects. */
  deliver(): Promise<void> {
    if (!this.#isDelivering && !this.#isPaused) this.#delivery = this.#deliverAll()
    return this.#delivery
  }

  async #deliverAll(): Promise<void> {
    this.#isDelivering = true
    try {
      if (this.#listener !== null) await this.#deliverBatches(this.#listener)
      this.#resolveDelivered()
    } catch (error) {
      this.#host.failed('a committed batch could not be applied', error)
    } finally {
      this.#isDelivering = false
    }
  }

  async #deliverBatches(listener: QuorumListener): Promise<void> {
    // Re-checked after each await: more may have been committed, or the quorum may have failed.
    while (this.#nextOffset < this.#highWatermark && !this.#hasStopped() && !this.#isPaused) {
      const slice = await this.#log.read(this.#nextOffset, this.#highWatermark, DELIVERY_BYTES, true)
      if (this.#hasStopped()) return
      let count = 0
      let timestampMs = 0
      for (const batch of committedBatches(slice, this.#nextOffset)) {
        listener.onCommit(batch)
        this.#nextOffset = batch.endOffset
        count += batch.endOffset - batch.baseOffset
        timestampMs = batch.timestampMs
      }
      this.#host.delivered(listener, count, slice.bytes, timestampMs)
      this.#resolveDelivered()
    }
  }

  #hasStopped(): boolean {
    return this.#isStopped
  }

  /** Resolves the appends below `deliveredOffset`. */
  #resolveDelivered(): void {
    while (this.#waiters.length > 0 && this.#waiters[0]!.lastOffset < this.deliveredOffset) {
      const { resolve, lastOffset } = this.#waiters.shift()!
      resolve(lastOffset)
    }
  }

  #reject(fromOffset: number, error: QuorumError): void {
    const firstIndex = this.#waiters.findIndex((waiter) => waiter.lastOffset >= fromOffset)
    if (firstIndex !== -1) for (const waiter of this.#waiters.splice(firstIndex)) waiter.reject(error)
  }
}
