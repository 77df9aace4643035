/**
 * Makes the reads of one shard linearizable. A shard's state can be wrong in two ways: it can include uncommitted writes, and on
 * a replaced leader that does not know of its successor, it lacks the successor's writes. A read therefore waits until
 *
 * 1. the high watermark has passed everything that the state held, and
 * 2. the followers have confirmed, after the read began, that this broker leads. A batch that is appended later proves that
 *    by its commit; otherwise the log checks its leadership, which appends nothing.
 *
 * Invariant (docs/development/faults.md G9): a read that resolves reflects every write that any leader acknowledged before it began.
 */
import { Alarm } from '../base/alarm.ts'
import { Deque } from '../base/deque.ts'
import type { Clock } from '../env/index.ts'
import type { ErrorName } from '../protocol/errors.ts'
import type { CoordinatorLog } from './coordinator-log.ts'
import { CoordinatorFailure } from './shard-context.ts'

/** The value of `WaitingRead.check` for a read that needs no leadership check, because the commit of a later batch proves the leadership. */
const NO_CHECK = 0

interface WaitingRead {
  readonly endOffset: number
  readonly check: number
  /** The read's deadline on the monotonic clock. Deadlines ascend along the queue. */
  readonly deadlineMs: number
  readonly resolve: () => void
  readonly reject: (failure: CoordinatorFailure) => void
}

export class ReadBarrier {
  readonly #clock: Clock
  readonly #log: CoordinatorLog
  readonly #timeoutMs: number
  readonly #waiting = new Deque<WaitingRead>()
  readonly #alarm: Alarm

  constructor(clock: Clock, log: CoordinatorLog, timeoutMs: number) {
    this.#clock = clock
    this.#log = log
    this.#timeoutMs = timeoutMs
    this.#alarm = new Alarm(clock, () => this.#expire())
  }

  /**
   * @param endOffset - The state holds the records below it. Those beyond the log end offset are yet to be appended.
   * @returns Undefined if there is nothing to wait for, as with a single replica.
   */
  pass(endOffset: number): Promise<void> | undefined {
    const log = this.#log
    const check = endOffset > log.logEndOffset ? NO_CHECK : log.checkLeadership()
    if (log.highWatermark >= endOffset && log.confirmedCheck >= check) return undefined
    // Below min.insync.replicas, fail the read at once, unless the state that it read is committed and only the leadership
    // remains to be checked. Nothing commits in that state, and a replica outside the ISR may already lead.
    const needsOnlyCheck = log.highWatermark >= endOffset && log.canConfirm === true
    if (!needsOnlyCheck && log.findAppendFault() === 'NOT_ENOUGH_REPLICAS')
      throw this.#failure('COORDINATOR_NOT_AVAILABLE')
    return new Promise((resolve, reject) => {
      const deadlineMs = this.#clock.monotonicMs() + this.#timeoutMs
      this.#waiting.push({ endOffset, check, deadlineMs, resolve, reject })
      this.#alarm.set(deadlineMs)
    })
  }

  /** Resolves the reads that are confirmed. Call it only while this broker leads the log and no appended record has been lost. */
  release(): void {
    if (this.#waiting.count === 0) return
    const { highWatermark, confirmedCheck } = this.#log
    for (let read = this.#waiting.peek(); read !== undefined; read = this.#waiting.peek()) {
      if (read.endOffset > highWatermark || read.check > confirmedCheck) break
      this.#waiting.shift()
      read.resolve()
    }
  }

  close(error: ErrorName): void {
    this.#alarm.clear()
    for (let read = this.#waiting.shift(); read !== undefined; read = this.#waiting.shift())
      read.reject(this.#failure(error))
  }

  #expire(): void {
    const nowMs = this.#clock.monotonicMs()
    for (let read = this.#waiting.peek(); read !== undefined; read = this.#waiting.peek()) {
      if (read.deadlineMs > nowMs) {
        this.#alarm.set(read.deadlineMs)
        return
      }
      this.#waiting.shift()
      read.reject(this.#failure('COORDINATOR_NOT_AVAILABLE'))
    }
  }

  #failure(error: ErrorName): CoordinatorFailure {
    const { index, leaderEpoch } = this.#log
    const message = `Cannot confirm a read of coordinator shard ${index} in leader epoch ${leaderEpoch}: ${error}`
    return new CoordinatorFailure(error, message)
  }
}
