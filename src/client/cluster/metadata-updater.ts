/**
 * The one loop that decides when the client updates its metadata. Control plane.
 *
 * Each trigger gives a reason, and a deadline by which an update must begin. One update runs at a time. Triggers that arrive
 * meanwhile share the next update, so that a caller never gets a response to a request from before its call.
 *
 * | Trigger                                   | Deadline                                                     |
 * | ----------------------------------------- | ------------------------------------------------------------ |
 * | A call needs metadata, or found it wrong  | At once                                                      |
 * | A broker is silent                        | At once                                                      |
 * | A broker refuses connections              | After a short backoff, until its replacement is known        |
 * | The metadata is from a cut-off broker     | When it is a few seconds old, and the client uses it         |
 * | The metadata is old                       | After `metadataMaxAgeMs`, also while the client is idle      |
 */
import { Alarm } from '../../base/alarm.ts'
import { backoffMs } from '../../base/backoff.ts'
import { backgroundClock } from '../../base/wait.ts'
import { toError } from '../client-error.ts'
import type { ClientConfig, ClientPorts } from '../client-options.ts'
import type { BrokerLink } from './broker-link.ts'

/**
 * The age of metadata at which a client checks a broker that could be cut off without any request failing, such as a coordinator
 * that only gets heartbeats. With the 9 s in which a cluster replaces a broker, the client moves within 30 s.
 */
export const CUT_OFF_CHECK_MS = 20_000
/** The age at which metadata of a cut-off broker is updated grows in these steps, because a lost quorum looks the same. */
const CUT_OFF_STEP_MS = 1000
const CUT_OFF_STEPS_MAX = 5
/** The least time after a failed update, and between the updates of an idle client, before age alone causes another. */
const AGE_PAUSE_MS = 1000
/** A client that is unused for this long stops updating, so that brokers can close the connections of one that was never closed. */
const UNUSED_MS = 600_000
/** Updates for each lost broker: about 1.5 s with the default backoff. After them, the failing requests cause the updates. */
const POLLS_MAX = 20

/** Why the client updates its metadata. The warning about a failed update names it. */
export type UpdateReason =
  | 'first connection'
  | 'topic lookup'
  | 'partition lookup'
  | 'broker lookup'
  | 'current state needed'
  | 'no leader'
  | 'wrong leader'
  | 'wrong coordinator'
  | 'request failed'
  | 'silent broker'
  | 'unreachable broker'
  | 'cut-off broker'
  | 'other cluster'
  | 'old metadata'
  | 'idle client'

export interface UpdaterHost {
  /** Requests the metadata and applies it. Resolves with whether it came from a broker that is cut off. */
  update(reason: UpdateReason): Promise<boolean>
  suspect(link: BrokerLink): void
  isConnected(): boolean
  /** Whether a listed broker refuses connections, while another broker can report its replacement. */
  awaitsFailover(): boolean
  /** An update for which no caller waits has failed. */
  onFailed(reason: UpdateReason, error: Error): void
}

interface PendingUpdate {
  reason: UpdateReason
  /** On the monotonic clock. */
  deadlineMs: number
  /** Whether a trigger does not wait for the outcome, so that a failure must be logged. */
  isInBackground: boolean
  readonly waiters: { resolve(): void; reject(error: Error): void }[]
}

export class MetadataUpdater {
  readonly #ports: Pick<ClientPorts, 'clock' | 'random'>
  readonly #config: Pick<ClientConfig, 'backoff' | 'metadataMaxAgeMs'>
  readonly #host: UpdaterHost
  readonly #alarm: Alarm
  #pending: PendingUpdate | null = null
  #isRunning = false
  #isClosed = false
  /** On the monotonic clock. */
  #updatedAtMs = -Infinity
  #failedAtMs = -Infinity
  #usedAtMs = -Infinity
  /** Consecutive updates from cut-off brokers. */
  #cutOffCount = 0
  /** Updates at short intervals since a broker last became unreachable. */
  #pollCount = POLLS_MAX

  constructor(
    ports: Pick<ClientPorts, 'clock' | 'random'>,
    config: Pick<ClientConfig, 'backoff' | 'metadataMaxAgeMs'>,
    host: UpdaterHost,
  ) {
    this.#ports = ports
    this.#config = config
    this.#host = host
    this.#alarm = new Alarm(backgroundClock(ports.clock), () => this.#onAlarm())
  }

  /**
   * Resolves after an update that began after this call.
   *
   * @param suspect - The broker that caused the call. Other brokers are asked first.
   * @throws {ClientError} `CLIENT_CANNOT_CONNECT`, `CLIENT_CLOSED`, or a broker's error.
   */
  update(reason: UpdateReason, suspect: BrokerLink | null = null): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#usedAtMs = this.#ports.clock.monotonicMs()
      this.#request(reason, this.#usedAtMs, suspect).waiters.push({ resolve, reject })
      void this.#run()
    })
  }

  /** As `update`, in the background. A failure is logged. */
  updateSoon(reason: UpdateReason, suspect: BrokerLink | null = null): void {
    if (this.#isClosed) return
    this.#request(reason, this.#ports.clock.monotonicMs(), suspect).isInBackground = true
    void this.#run()
  }

  /**
   * Notes that the metadata is in use, and updates it in the background if it is old. Hot path.
   *
   * @param nowMs - On the monotonic clock.
   * @param maxAgeMs - Applies if it is less than `metadataMaxAgeMs`.
   */
  keepFresh(nowMs: number, maxAgeMs = Infinity): void {
    this.#usedAtMs = nowMs
    const cutOffMs = this.#cutOffCount === 0 ? Infinity : this.#cutOffCount * CUT_OFF_STEP_MS
    if (nowMs - this.#updatedAtMs <= Math.min(maxAgeMs, cutOffMs, this.#config.metadataMaxAgeMs)) return
    if (this.#isRunning || this.#updatedAtMs === -Infinity || nowMs - this.#failedAtMs < AGE_PAUSE_MS) return
    this.updateSoon(this.#cutOffCount === 0 ? 'old metadata' : 'cut-off broker')
  }

  /**
   * A broker has become unreachable: updates at short intervals until it is replaced. A cluster replaces a broker that has exited within a fraction of a second,
   * and the growing backoff of the failing requests would double that pause.
   */
  pollForFailover(): void {
    this.#pollCount = 0
    if (!this.#isRunning) this.#schedule()
  }

  close(): void {
    this.#isClosed = true
    this.#alarm.clear()
  }

  #request(reason: UpdateReason, deadlineMs: number, suspect: BrokerLink | null = null): PendingUpdate {
    if (suspect !== null) this.#host.suspect(suspect)
    const pending = (this.#pending ??= { reason, deadlineMs, isInBackground: false, waiters: [] })
    if (deadlineMs < pending.deadlineMs) {
      pending.reason = reason
      pending.deadlineMs = deadlineMs
    }
    return pending
  }

  /** Runs the updates that are due. Never rejects. */
  async #run(): Promise<void> {
    if (this.#isRunning) return
    const { clock } = this.#ports
    this.#isRunning = true
    while (this.#pending !== null && this.#pending.deadlineMs <= clock.monotonicMs()) {
      const { reason, isInBackground, waiters } = this.#pending
      this.#pending = null
      try {
        const isCutOff = await this.#host.update(reason)
        this.#cutOffCount = isCutOff ? Math.min(this.#cutOffCount + 1, CUT_OFF_STEPS_MAX) : 0
        this.#updatedAtMs = clock.monotonicMs()
        for (const waiter of waiters) waiter.resolve()
      } catch (thrown) {
        const error = toError(thrown)
        this.#failedAtMs = clock.monotonicMs()
        for (const waiter of waiters) waiter.reject(error)
        if (isInBackground && !this.#isClosed) this.#host.onFailed(reason, error)
      }
    }
    this.#isRunning = false
    this.#schedule()
  }

  /** Sets the deadline of the next update that no call causes. */
  #schedule(): void {
    const { clock, random } = this.#ports
    this.#alarm.clear()
    if (this.#isClosed || this.#updatedAtMs === -Infinity) return
    const ageMs = Math.max(AGE_PAUSE_MS, this.#config.metadataMaxAgeMs)
    let pending = this.#request('idle client', Math.max(this.#updatedAtMs, this.#failedAtMs) + ageMs)
    if (this.#pollCount < POLLS_MAX && this.#host.awaitsFailover()) {
      const delayMs = backoffMs(this.#config.backoff, Math.min(this.#pollCount + 1, 2), random)
      pending = this.#request('unreachable broker', clock.monotonicMs() + delayMs)
    }
    this.#alarm.set(pending.deadlineMs)
  }

  #onAlarm(): void {
    const pending = this.#pending
    if (pending === null || this.#isRunning) return
    const nowMs = this.#ports.clock.monotonicMs()
    if (pending.reason === 'unreachable broker' && !this.#host.awaitsFailover()) {
      this.#pending = null
      this.#schedule()
    } else if (this.#host.isConnected() && nowMs - this.#usedAtMs < UNUSED_MS) {
      if (pending.reason === 'unreachable broker') this.#pollCount++
      pending.deadlineMs = nowMs
      void this.#run()
    } else this.#pending = null // The next use finds the metadata old.
  }
}
