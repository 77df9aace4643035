/**
 * Stores the changes of one delivery window at the group's coordinator. One write is in flight at a time and carries everything
 * that changed before it, so concurrent members share a round of replication.
 *
 * Invariants:
 * - `commit` succeeds only if a write that began after the call was committed, which also proves that this leader was the owner.
 * - A failed write is repeated with the present state of its offsets until it succeeds or the owner is fenced. The window is
 *   never rolled back.
 */
import { backoffMs } from '../../../base/backoff.ts'
import type { DelaySpan } from '../../../queue-model/stored-types.ts'
import type { DeliveryWindow } from '../delivery/delivery-window.ts'
import type { RecordRange } from '../../../queue-model/record-ranges.ts'
import type { Cancel, Clock, Random } from '../../../env/index.ts'
import type { ErrorName } from '../../../protocol/errors.ts'

const TRANSIENT_ERRORS: ReadonlySet<ErrorName> = new Set([
  'NOT_COORDINATOR',
  'COORDINATOR_LOAD_IN_PROGRESS',
  'COORDINATOR_NOT_AVAILABLE',
])

/** Whether the coordinator is moving or cannot write at the moment. */
export function isTransient(error: ErrorName): boolean {
  return TRANSIENT_ERRORS.has(error)
}

/** How long a request waits for an unavailable coordinator, in ms; well below the request timeouts of clients. */
export const COORDINATOR_WAIT_MS = 5000
const RETRY_BACKOFF = { initialMs: 20, maxMs: 500 }

export interface StateChanges {
  readonly ranges: RecordRange[]
  readonly spans: DelaySpan[]
}

export interface StateWriterPorts {
  readonly clock: Clock
  readonly random: Random
  readonly send: (changes: StateChanges, sequence: number) => Promise<ErrorName>
  /** Called when the coordinator will accept no further writes from this leader. */
  readonly onFenced: (error: ErrorName) => void
  readonly onDefect: (error: Error) => void
}

interface Waiter {
  readonly deadlineMs: number
  readonly resolve: (error: ErrorName) => void
}

export class StateWriter {
  readonly #ports: StateWriterPorts
  readonly #window: DeliveryWindow
  /** The callers of `commit` that wait for the next write, which has not begun yet. */
  #waiters: Waiter[] = []
  /** Whether a write is scheduled or in flight. */
  #isBusy = false
  #isClosed = false
  #sequence = 0
  #failureCount = 0
  #cancelRetry: Cancel | null = null

  constructor(ports: StateWriterPorts, window: DeliveryWindow) {
    this.#ports = ports
    this.#window = window
  }

  get isBusy(): boolean {
    return this.#isBusy
  }

  /** @returns NONE, or an error if the outcome is unknown. */
  commit(): Promise<ErrorName> {
    if (this.#isClosed) return Promise.resolve('NOT_LEADER_OR_FOLLOWER')
    const { clock } = this.#ports
    if (!this.#isBusy) clock.endOfTurn(() => this.#start())
    this.#isBusy = true
    const deadlineMs = clock.monotonicMs() + COORDINATOR_WAIT_MS
    return new Promise((resolve) => this.#waiters.push({ deadlineMs, resolve }))
  }

  /** Stops writing and fails the queued commits. A write in flight still reports its outcome. */
  close(): void {
    this.#isClosed = true
    this.#cancelRetry?.()
    for (const { resolve } of this.#waiters.splice(0)) resolve('NOT_LEADER_OR_FOLLOWER')
  }

  #start(): void {
    if (this.#isClosed) return
    const waiters = this.#waiters.splice(0)
    const changes = { ranges: this.#window.takeChanges(), spans: this.#window.spans.takeChanges() }
    this.#ports
      .send(changes, ++this.#sequence)
      .then((error) => (error === 'NONE' ? this.#succeeded(waiters) : this.#failed(error, changes, waiters)))
      .catch(this.#ports.onDefect)
  }

  #succeeded(waiters: readonly Waiter[]): void {
    this.#failureCount = 0
    for (const { resolve } of waiters) resolve('NONE')
    this.#isBusy = this.#waiters.length > 0
    if (this.#isBusy) this.#ports.clock.endOfTurn(() => this.#start())
  }

  #failed(error: ErrorName, { ranges, spans }: StateChanges, waiters: readonly Waiter[]): void {
    const { clock, random, onFenced } = this.#ports
    this.#waiters = [...waiters, ...this.#waiters]
    if (this.#isClosed || !isTransient(error)) {
      this.close()
      onFenced(error)
      return
    }
    this.#window.restoreChanges(ranges)
    this.#window.spans.restoreChanges(spans)
    const nowMs = clock.monotonicMs()
    for (const { deadlineMs, resolve } of this.#waiters)
      if (deadlineMs <= nowMs) resolve('COORDINATOR_NOT_AVAILABLE')
    this.#waiters = this.#waiters.filter(({ deadlineMs }) => deadlineMs > nowMs)
    this.#cancelRetry = clock.after(backoffMs(RETRY_BACKOFF, ++this.#failureCount, random), () =>
      this.#start(),
    )
  }
}
