/**
 * A job (a record of a queue) can carry a not-before header, which asks the broker to delay its delivery until a given
 * time. This class rejects a job whose header is no time, and logs a warning for it and for a job that arrived early.
 */
import { NOT_BEFORE_HEADER, notBeforeOf, TIME_MS_MIN } from '../../records/not-before.ts'
import type { ClientPorts } from '../client-options.ts'
import type { RecordLease } from './record-lease.ts'

/** How early a job may arrive without a warning, in ms. It allows for a worker's clock that is behind the broker's. */
const CLOCK_MARGIN_MS = 1000
/** The minimum time between two warnings with the same cause, in ms. */
const REPEAT_MS = 60_000

const MALFORMED = `its ${NOT_BEFORE_HEADER} header is not a whole number of ms since 1970. Send it with the notBefore option`
const TOO_SMALL = `its ${NOT_BEFORE_HEADER} header is a duration or counts seconds, expected ms since 1970`
const EARLY =
  "it arrived before its due time. Turn on the queue's delays setting; if that is on, compare the clocks of worker and broker"

export class EarlyJobs {
  readonly #ports: ClientPorts
  readonly #group: string
  /** The earliest time of the next warning for each cause, on the monotonic clock. */
  readonly #quietUntilMs = new Map<string, number>()

  constructor(ports: ClientPorts, group: string) {
    this.#ports = ports
    this.#group = group
  }

  /**
   * Call it before the lease's handler can start.
   *
   * @param brokerTimeMs - The time by which the broker delays jobs; 0 if it ignores delays, or does not report its time.
   * @param mayReject - Whether the queue has delays, and keeps a rejected job as a dead letter.
   */
  check(lease: RecordLease, brokerTimeMs: number, mayReject: boolean): void {
    if (lease.record === null) return
    const { headers, topic, partition, offset } = lease.record
    const { clock, logger } = this.#ports
    const dueMs = notBeforeOf(headers)
    if (dueMs === 0) return
    const cause = dueMs === null ? MALFORMED : dueMs < TIME_MS_MIN ? TOO_SMALL : EARLY
    if (cause !== EARLY && mayReject) lease.finish('reject', `Cannot delay the job: ${cause}`)
    if (cause === EARLY && dueMs! <= clock.wallTimeMs() + CLOCK_MARGIN_MS) return
    // A broker that honours delays delivers a job early only if `runJobNow` or `rescheduleJob` has moved it.
    if (cause === EARLY && brokerTimeMs > 0 && dueMs! > brokerTimeMs) return
    if (clock.monotonicMs() < (this.#quietUntilMs.get(cause) ?? -Infinity)) return
    this.#quietUntilMs.set(cause, clock.monotonicMs() + REPEAT_MS)
    logger.warn(`Cannot delay a job: ${cause}`, {
      event: 'client.delay_ignored',
      group: this.#group,
      topic,
      partition,
      offset,
    })
  }
}
