/**
 * Polls metadata after a broker has failed to accept a connection. The cluster replaces such a
 * broker within a fraction of a second, and an exponential backoff would double that pause.
 */
import { backoffMs } from '../../base/backoff.ts'
import type { Cancel } from '../../env/index.ts'
import type { ClientConfig, ClientPorts } from '../client-options.ts'

/** Polls per lost broker: about 1.5 s with the default backoff. After them, only failed requests refresh metadata. */
const POLLS_MAX = 20

export interface FailoverPollHost {
  /** Whether the broker is still listed and unreachable, and another one can report its replacement. */
  readonly awaitsFailover: (way: string) => boolean
  /** Never rejects. */
  readonly refresh: () => Promise<void>
}

export class FailoverPoll {
  readonly #ports: ClientPorts
  readonly #config: ClientConfig
  readonly #host: FailoverPollHost
  /** By the name of a broker's connections. */
  readonly #polls = new Map<string, { cancel: Cancel }>()

  constructor(ports: ClientPorts, config: ClientConfig, host: FailoverPollHost) {
    this.#ports = ports
    this.#config = config
    this.#host = host
  }

  start(way: string): void {
    if (this.#polls.has(way)) return
    const poll: { cancel: Cancel } = { cancel: () => undefined }
    this.#polls.set(way, poll)
    const next = (count: number): void => {
      if (this.#polls.get(way) !== poll) return
      if (count === POLLS_MAX || !this.#host.awaitsFailover(way)) {
        this.#polls.delete(way)
        return
      }
      const delayMs = backoffMs(this.#config.backoff, Math.min(count + 1, 2), this.#ports.random)
      poll.cancel = this.#ports.clock.after(delayMs, () => {
        if (this.#host.awaitsFailover(way)) void this.#host.refresh().then(() => next(count + 1))
        else this.#polls.delete(way)
      })
    }
    next(0)
  }

  close(): void {
    for (const { cancel } of this.#polls.values()) cancel()
    this.#polls.clear()
  }
}
