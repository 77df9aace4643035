/**
 * The single loop that decides when the client updates its metadata.
 *
 * Each trigger gives a reason, and a deadline by which an update must begin. One update runs at a time. Triggers that
 * arrive during an update share the next one, so a caller never gets metadata that was requested before its call.
 *
 * | Trigger                                   | Deadline                                                     |
 * | ----------------------------------------- | ------------------------------------------------------------ |
 * | A call needs metadata                     | At once                                                      |
 * | A request failed, or has no leader        | At once, but `PACE_MS` after the previous update of this kind |
 * | A broker is unresponsive                  | The same                                                     |
 * | A broker refuses connections              | After a short backoff, until its replacement is known        |
 * | The metadata is from a cut-off broker     | At the first use after it is a few seconds old               |
 * | The metadata is old                       | After `metadataMaxAgeMs`, also while the client is idle      |
 *
 * An update that only topic lookups have requested covers only the topics that are not cached. Otherwise the first use
 * of n topics, one after another, would request n² / 2 topics.
 *
 * A cut-off broker is one that has lost its session with the controller. Metadata from such a broker is updated at once
 * in two cases, because a better source may exist:
 * - The broker was trusted until this update (see `BrokerDirectory`), and the metadata lists other brokers.
 * - `AddressProbe` has found a broker that is not cut off.
 */
import { Alarm } from '../../base/alarm.ts'
import { backoffMs } from '../../base/backoff.ts'
import { backgroundClock } from '../../base/wait.ts'
import { toError } from '../client-error.ts'
import type { ClientConfig, ClientPorts } from '../client-options.ts'
import type { BrokerLink } from './broker-link.ts'

/**
 * The maximum age of the metadata, in ms, while the client sends requests such as heartbeats. Those requests succeed
 * even at a broker that is cut off from the controller, so only a metadata update reveals the problem.
 *
 * The value makes the client leave a cut-off broker within 30 s: the cluster needs 9 s to replace the broker, and the
 * next update follows at most 20 s later.
 */
export const CUT_OFF_CHECK_MS = 20_000
/**
 * While the metadata comes from brokers that are cut off from the controller, its maximum age grows by this many ms with each
 * update. The maximum age is 1 s after the first such update, 2 s after the second, and so on up to 5 s (`CUT_OFF_STEPS_MAX` steps). The
 * client slows down because no better source may exist: when the controllers lose their quorum, every broker is cut
 * off.
 *
 * An update can still come sooner, in the two cases that the file header lists.
 */
const CUT_OFF_STEP_MS = 1000
const CUT_OFF_STEPS_MAX = 5
/**
 * The minimum pause, in ms, before the client updates metadata just because it is old. The pause applies even if
 * `metadataMaxAgeMs` is shorter, in two cases:
 * - after a failed update;
 * - between the periodic updates of an idle client.
 */
const AGE_PAUSE_MS = 1000
/**
 * A client that has been unused for this many ms stops its periodic updates. Brokers can then close the idle
 * connections of a client that the application never closed.
 */
const UNUSED_MS = 600_000
/**
 * The maximum number of updates that `pollForFailover` runs after a broker has become unreachable. With the default
 * backoff, they take about 1.5 s in all. After that, only failing requests trigger updates.
 */
const POLLS_MAX = 20
/**
 * The minimum time between the starts of updates that failures trigger, in ms. Each partition and each call has its own
 * backoff, so without this limit the rate of updates would grow with their number.
 */
const PACE_MS = 50

/** Why the client updates its metadata. The warning about a failed update includes the reason. */
export type UpdateReason =
  | 'first connection'
  | 'topic lookup'
  | 'missing topic'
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

/** The reasons that repeat for as long as a failure lasts, and to which `PACE_MS` applies. */
const PACED: ReadonlySet<UpdateReason> = new Set([
  'missing topic',
  'partition lookup',
  'no leader',
  'wrong leader',
  'wrong coordinator',
  'request failed',
  'silent broker',
])

export interface UpdaterHost {
  /**
   * Requests the metadata and applies it. Resolves with true if it came from a broker that is cut off from the
   * controller.
   *
   * @param isPartial - Whether to request only the topics that are not cached.
   */
  update(reason: UpdateReason, isPartial: boolean): Promise<boolean>
  suspect(link: BrokerLink): void
  isConnected(): boolean
  /** Whether a listed broker refuses connections, while another broker is connected and can report the new leaders. */
  awaitsFailover(): boolean
  /** Called when a background update has failed, so that the failure is logged. */
  onFailed(reason: UpdateReason, error: Error): void
}

interface PendingUpdate {
  reason: UpdateReason
  /** When the update must begin, on the monotonic clock. */
  deadlineMs: number
  /**
   * Whether `updateSoon` has requested this update. `updateSoon` returns no promise that could reject, so a failure
   * must be logged.
   */
  isInBackground: boolean
  /** Whether the update must also cover the topics that are already cached. */
  isFull: boolean
  /** Whether a repeating failure (a reason in `PACED`) requested the update. Such updates are at least `PACE_MS` apart. */
  isPaced: boolean
  readonly waiters: { resolve(): void; reject(error: Error): void }[]
}

export class MetadataUpdater {
  readonly #ports: Pick<ClientPorts, 'clock' | 'random'>
  readonly #config: Pick<ClientConfig, 'backoff' | 'metadataMaxAgeMs'>
  readonly #host: UpdaterHost
  readonly #alarm: Alarm
  /**
   * The timer that starts an update which was delayed to keep failure-triggered updates `PACE_MS` apart. Unlike `#alarm`, it
   * keeps the process alive, because a call may be waiting for the update.
   */
  readonly #paceAlarm: Alarm
  /** When the last update that a failure triggered began, on the monotonic clock. */
  #pacedAtMs = -Infinity
  #pending: PendingUpdate | null = null
  #isRunning = false
  #isClosed = false
  /**
   * The times of the last successful full update, the last failed update and the last use of the metadata, on the monotonic
   * clock.
   */
  #updatedAtMs = -Infinity
  #failedAtMs = -Infinity
  #usedAtMs = -Infinity
  /** The number of consecutive updates that came from brokers that are cut off from the controller. */
  #cutOffCount = 0
  /**
   * The number of updates by `pollForFailover` since a broker last became unreachable. Polling stops at `POLLS_MAX`.
   */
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
    this.#paceAlarm = new Alarm(ports.clock, () => this.#runNow())
  }

  /**
   * Updates the metadata. Resolves after an update that began after this call.
   *
   * @param suspect - The broker whose failure caused the call. The update tries other brokers first.
   * @throws {ClientError} `CLIENT_CANNOT_CONNECT`, `CLIENT_CLOSED`, or a broker's error.
   */
  update(reason: UpdateReason, suspect: BrokerLink | null = null): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#usedAtMs = this.#ports.clock.monotonicMs()
      this.#demand(reason, suspect).waiters.push({ resolve, reject })
      void this.#run()
    })
  }

  /** Like `update`, but runs in the background. A failure is logged. */
  updateSoon(reason: UpdateReason, suspect: BrokerLink | null = null): void {
    if (this.#isClosed) return
    this.#demand(reason, suspect).isInBackground = true
    void this.#run()
  }

  /**
   * Records that the metadata is in use, and updates it in the background if it is old. Hot path.
   *
   * @param nowMs - The current time, on the monotonic clock.
   * @param maxAgeMs - The caller's own age limit. It applies if it is less than `metadataMaxAgeMs`.
   */
  keepFresh(nowMs: number, maxAgeMs = Infinity): void {
    this.#usedAtMs = nowMs
    const cutOffMs = this.#cutOffCount === 0 ? Infinity : this.#cutOffCount * CUT_OFF_STEP_MS
    if (nowMs - this.#updatedAtMs <= Math.min(maxAgeMs, cutOffMs, this.#config.metadataMaxAgeMs)) return
    if (this.#isRunning || this.#updatedAtMs === -Infinity || nowMs - this.#failedAtMs < AGE_PAUSE_MS) return
    this.updateSoon(this.#cutOffCount === 0 ? 'old metadata' : 'cut-off broker')
  }

  /**
   * Updates the metadata at short intervals after a broker has become unreachable, until that broker is replaced.
   *
   * A cluster elects new leaders within a fraction of a second after a broker exits. Without polling, the client would
   * learn of them only when it next retries a failed request. Because the retry backoff grows, the application would
   * see an outage that is twice as long.
   */
  pollForFailover(): void {
    this.#pollCount = 0
    if (!this.#isRunning) this.#schedule()
  }

  close(): void {
    this.#isClosed = true
    this.#alarm.clear()
    this.#paceAlarm.clear()
    // If callers are waiting for a pending update, run it now, so that it fails and they get `CLIENT_CLOSED`.
    if (this.#pending !== null && this.#pending.waiters.length > 0) this.#runNow()
  }

  /** Requests an update that begins as soon as its reason allows. */
  #demand(reason: UpdateReason, suspect: BrokerLink | null): PendingUpdate {
    if (suspect !== null) this.#host.suspect(suspect)
    const nowMs = this.#ports.clock.monotonicMs()
    const isPaced = PACED.has(reason) && !this.#isClosed
    const pending = this.#request(reason, isPaced ? Math.max(nowMs, this.#pacedAtMs + PACE_MS) : nowMs)
    pending.isPaced ||= isPaced
    pending.isFull ||= reason !== 'topic lookup' && reason !== 'missing topic'
    return pending
  }

  #runNow(): void {
    if (this.#pending !== null) this.#pending.deadlineMs = -Infinity
    void this.#run()
  }

  #request(reason: UpdateReason, deadlineMs: number): PendingUpdate {
    this.#pending ??= {
      reason,
      deadlineMs,
      isInBackground: false,
      isFull: false,
      isPaced: false,
      waiters: [],
    }
    const pending = this.#pending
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
      const { reason, isInBackground, isFull, isPaced, waiters } = this.#pending
      this.#pending = null
      this.#paceAlarm.clear()
      const startMs = clock.monotonicMs()
      if (isPaced) this.#pacedAtMs = startMs
      // Update all topics, not only the uncached ones, if the last full update is old. Otherwise a steady series of topic lookups
      // could postpone the full update forever.
      const isFresh = startMs - this.#updatedAtMs < Math.min(CUT_OFF_CHECK_MS, this.#config.metadataMaxAgeMs)
      const isPartial = !isFull && isFresh && this.#cutOffCount === 0
      try {
        const isCutOff = await this.#host.update(reason, isPartial)
        this.#cutOffCount = isCutOff ? Math.min(this.#cutOffCount + 1, CUT_OFF_STEPS_MAX) : 0
        if (!isPartial) this.#updatedAtMs = clock.monotonicMs()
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

  /** Sets the timer for the next update: one that was delayed by `PACE_MS`, the periodic one, or a quick one while a failover is expected. */
  #schedule(): void {
    const { clock, random } = this.#ports
    this.#alarm.clear()
    if (this.#isClosed) return
    if (this.#pending?.isPaced === true) {
      this.#paceAlarm.set(this.#pending.deadlineMs)
      return
    }
    if (this.#updatedAtMs === -Infinity) return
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
      pending.isFull = true
      this.#runNow()
      // The client is disconnected or unused, so skip the update. The next use finds the metadata old and triggers one.
    } else this.#pending = null
  }
}
