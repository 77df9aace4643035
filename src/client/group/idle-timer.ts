/**
 * Takes a member out of its group when the application runs no loop over it, as `max.poll.interval.ms` does in the Java client.
 * Heartbeats alone would keep its partitions forever, for example after `run` has rejected.
 */
import type { Cancel, Clock } from '../../env/index.ts'

interface IdleHost {
  /** Commits what was processed. Never rejects. */
  prepare(): Promise<void>
  /** Returns false if it does not leave. The timeout then starts again with its next assignment. */
  leave(): boolean
  rejoin(): void
}

export class IdleTimer {
  readonly #clock: Clock
  readonly #timeoutMs: number
  readonly #host: IdleHost
  #loopCount = 0
  /** Set from the start of the timeout until the member has left or the timeout is cancelled. */
  #cancel: Cancel | null = null
  #hasLeft = false
  #isClosed = false

  constructor(clock: Clock, timeoutMs: number, host: IdleHost) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    this.#host = host
  }

  /** The member has an assignment. */
  joined(): void {
    this.#start()
  }

  /** Returns the function to call when the loop has ended. Calling it again is harmless. */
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

  /** Rejoins if the member has left. The timeout starts again with its next assignment. */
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
        // A loop may have started during the commit.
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
