/**
 * Makes a member leave its group when the application has run no read loop (`for await`, `run` or `transform`) for
 * `handlerTimeoutMs`, as `max.poll.interval.ms` does in the Java client. Otherwise heartbeats would keep the member's
 * partitions assigned forever, for example after `run` has rejected.
 */
import type { Cancel, Clock } from '../../../env/index.ts'

interface IdleHost {
  /** Commits the processed offsets before the member leaves. Never rejects. */
  prepare(): Promise<void>
  /**
   * Leaves the group. Returns false if the member must not leave now, for example while a `ready` call is waiting. The
   * idle timeout then restarts when the member receives its next assignment.
   */
  leave(): boolean
  rejoin(): void
}

export class IdleTimer {
  readonly #clock: Clock
  readonly #timeoutMs: number
  readonly #host: IdleHost
  #loopCount = 0
  /**
   * Cancels the idle timeout. Non-null while the timeout is running. After the timeout has expired, it stays non-null
   * until `prepare` has committed the processed offsets.
   */
  #cancel: Cancel | null = null
  #hasLeft = false
  #isClosed = false

  constructor(clock: Clock, timeoutMs: number, host: IdleHost) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    this.#host = host
  }

  /** Starts the idle timeout when the member has received an assignment, unless a loop is running. */
  joined(): void {
    this.#start()
  }

  /**
   * Stops the idle timeout while a loop runs. Returns the function to call when the loop has ended; calling that twice
   * is harmless.
   */
  loopStarted(): () => void {
    let isRunning = true
    this.#loopCount++
    this.#stop()
    this.reset()
    return () => {
      if (!isRunning) return
      isRunning = false
      this.#loopCount--
      this.#start()
    }
  }

  /** Rejoins the group if the member has left it for being idle. The timeout restarts with the next assignment. */
  reset(): void {
    if (!this.#hasLeft) return
    this.#hasLeft = false
    this.#host.rejoin()
  }

  close(): void {
    this.#isClosed = true
    this.#stop()
  }

  #start(): void {
    if (this.#cancel !== null || this.#loopCount > 0 || this.#hasLeft || this.#isClosed) return
    const cancel = this.#clock.after(this.#timeoutMs, () => {
      void this.#host.prepare().then(() => {
        // Stay in the group if a loop has started during the commit.
        if (this.#cancel !== cancel) return
        this.#cancel = null
        this.#hasLeft = this.#host.leave()
      })
    })
    this.#cancel = cancel
  }

  #stop(): void {
    this.#cancel?.()
    this.#cancel = null
  }
}
