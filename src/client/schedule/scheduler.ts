/**
 * Sends one job for each tick of a cron expression. Every instance reads the time of the last sent tick from the key store, sends the
 * next one with an ID, and stores its time. The topic drops the duplicates. Electing one sender would avoid the duplicate sends,
 * but no tick could then be sent until a dead sender's lease expired.
 *
 * Invariants (docs/development/jobs-design.md J3): a tick's time is stored only after its job is committed, and the stored time
 * only grows.
 */
import {
  formatScheduleTime,
  parseScheduleTime,
  SCHEDULE_REMOVED,
  scheduleKey,
  type ScheduleTime,
} from '../../queue-model/schedule-keys.ts'
import type { Admin } from '../admin/admin.ts'
import { pause, settledBy } from '../abortable-waits.ts'
import { checkOptions, oneOf, show } from '../check-options.ts'
import { ClientError, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { Keys } from '../keys/keys.ts'
import { Producer } from '../producer/producer.ts'
import { producerConfig, type ProducerRecord } from '../producer/producer-options.ts'
import { RecordEncoder } from '../producer/record-encoder.ts'
import { isBytes } from '../../bytes/is-bytes.ts'
import { utf8Size } from '../../bytes/utf8.ts'
import { SCHEDULE_OPTIONS } from './copy-job.ts'
import { CronTicks } from './cron-ticks.ts'
import type { Schedule, ScheduledRecord, ScheduleOptions } from './schedule-types.ts'

/** The size limit of a schedule's name, which leaves space for the tick's time in the job's ID. */
const NAME_BYTES_MAX = 200
/** A tick that is later than this counts as missed. A failover is much shorter. */
const LATE_MS_MAX = 60_000
/** The timeout of a send, well below the shortest deduplication window. A retry reads the stored time first. */
const SEND_TIMEOUT_MS = 15_000
const WINDOW_MS_MIN = 60_000
/** The longest single wait, because the wall clock can be changed during a wait. */
const WAIT_MS_MAX = 30_000
/** If this machine's clock is ahead of the broker's by more than this, the broker's time is used instead. */
const CLOCK_AHEAD_MS_MAX = 30_000
const RETRY_MS = 1000
/** How long `close` lets a tick finish. */
const CLOSE_MS = 5000

interface SchedulerParts {
  readonly cluster: Cluster
  readonly keys: Keys<string, string>
  readonly admin: Admin
  readonly onClosed: (scheduler: Scheduler) => void
}

interface Progress {
  /** No tick at or before this time will be sent any more. */
  readonly timeMs: number
  readonly revision: number
}

export class Scheduler implements Schedule {
  readonly name: string
  readonly #parts: SchedulerParts
  readonly #options: ScheduleOptions
  readonly #record: ProducerRecord
  readonly #key: string
  readonly #ticks: CronTicks
  readonly #producer: Producer
  readonly #attempted: string
  /** `#stop` ends the waits between ticks. `#abort` also ends a tick in progress. */
  readonly #stop = new AbortController()
  readonly #abort = new AbortController()
  /** When this instance started, on the monotonic clock. */
  readonly #startedMs: number
  /** The broker's time minus the monotonic time, once this machine's wall clock has proved to be ahead. */
  #brokerOffsetMs = Infinity
  /** The last tick that this instance has sent, even if storing its time failed. */
  #sentMs = -Infinity
  /**
   * The last tick that this instance skipped, because another instance with a wrong clock had already sent it early. The tick is
   * not stored as sent, because this machine's clock may be wrong too.
   */
  #passedMs = -Infinity
  #isRemoved = false
  #running: Promise<void> = Promise.resolve()

  /** @param record - From `copyJob`. @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
  constructor(parts: SchedulerParts, name: string, options: ScheduleOptions, record: ScheduledRecord) {
    this.#attempted = `Cannot run schedule ${show(name)}`
    if (typeof name !== 'string' || name === '' || utf8Size(name) > NAME_BYTES_MAX)
      throw this.#invalid(`expected a name of 1 to ${NAME_BYTES_MAX} bytes`)
    checkOptions('the options of a schedule', options, SCHEDULE_OPTIONS)
    oneOf('missed', options.missed ?? 'latest', ['latest', 'skip'])
    if (!['function', 'undefined'].includes(typeof options.onError))
      throw this.#invalid('onError is not a function')
    // A record that cannot be sent must fail now, and not at the first tick.
    for (const part of ['key', 'value'] as const) {
      const payload: unknown = record[part] ?? ''
      if (typeof payload !== 'string' && !isBytes(payload))
        throw this.#invalid(
          `the job's ${part} is of type ${typeof payload}, expected text, a Uint8Array or null; convert it, for example with JSON.stringify`,
        )
    }
    const job = { ...record, value: record.value ?? null }
    new RecordEncoder(producerConfig({})).encode(job, 0)
    this.name = name
    this.#parts = parts
    this.#options = options
    this.#record = { ...job, key: record.key === undefined ? name : record.key }
    this.#key = scheduleKey(record.topic, name)
    this.#ticks = new CronTicks(options.cron, options.timeZone ?? 'UTC')
    if (this.next() === null) throw this.#invalid(`${show(options.cron)} names no future time`)
    this.#startedMs = parts.cluster.ports.clock.monotonicMs()
    const timeouts = { deliveryTimeoutMs: SEND_TIMEOUT_MS, lineTimeoutMs: SEND_TIMEOUT_MS }
    this.#producer = new Producer(parts.cluster, timeouts, () => undefined)
  }

  async start(): Promise<this> {
    try {
      await this.#checkTopic()
      await this.#readProgress(true)
    } catch (error) {
      await this.close()
      throw error
    }
    this.#running = this.#run()
    return this
  }

  next(): Date | null {
    const tickMs = this.#ticks.after(this.#nowMs())
    return this.#isRemoved || tickMs === Infinity ? null : new Date(tickMs)
  }

  async close(): Promise<void> {
    const { clock } = this.#parts.cluster.ports
    this.#stop.abort()
    await settledBy(clock, clock.monotonicMs() + CLOSE_MS, this.#running)
    this.#abort.abort()
    await this.#producer.abort()
    this.#parts.onClosed(this)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #checkTopic(): Promise<void> {
    const { topic } = this.#record
    const [described] = await this.#parts.admin.describeConfigs([{ type: 'topic', name: topic }], {
      signal: this.#stop.signal,
    })
    const windowMs = Number(
      described?.configs.find(({ name }) => name === 'deduplication.window.ms')?.value ?? 0,
    )
    if (windowMs < WINDOW_MS_MIN)
      throw this.#invalid(
        `topic '${topic}' needs a deduplication.window.ms of at least ${WINDOW_MS_MIN}. Set it, or use createQueue`,
      )
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop
    let failureCount = 0
    while (!signal.aborted) {
      let waitMs: number
      try {
        waitMs = await this.#step()
        failureCount = 0
      } catch (error) {
        this.#report(toError(error))
        waitMs = RETRY_MS * ++failureCount
      }
      // The pause rejects only when the signal aborts, which ends the loop.
      await pause(
        this.#parts.cluster.ports.clock,
        Math.min(waitMs, WAIT_MS_MAX),
        this.#attempted,
        signal,
      ).catch(() => undefined)
    }
  }

  /** @returns How long to wait for the next step. */
  async #step(): Promise<number> {
    const { clock, logger } = this.#parts.cluster.ports
    const readAtMs = clock.monotonicMs()
    const progress = await this.#readProgress(false)
    if (progress === null) {
      this.#isRemoved = true
      logger.warn('Stopped a schedule, because it was removed', {
        event: 'client.schedule_removed',
        schedule: this.name,
      })
      void this.close()
      return 0
    }
    if (this.#sentMs <= progress.timeMs) {
      // Read again if too much time has passed. After a process suspension, another instance may have sent the tick longer ago
      // than the deduplication window.
      if (clock.monotonicMs() - readAtMs > SEND_TIMEOUT_MS) return 0
      const nowMs = this.#nowMs()
      const tickMs = this.#tickAfter(Math.max(progress.timeMs, this.#passedMs), nowMs)
      if (tickMs > nowMs) return tickMs - nowMs
      const id = `${this.name}@${new Date(tickMs).toISOString()}`
      const { timestamp, duplicate } = await this.#producer.send(this.#record, { id })
      const isEarly = tickMs - timestamp > CLOCK_AHEAD_MS_MAX
      // The tick seems early, but it is a duplicate, which has the timestamp of its original. That timestamp says nothing about
      // this machine's clock, so just skip the tick.
      if (isEarly && duplicate === true && this.#brokerOffsetMs === Infinity) {
        this.#passedMs = tickMs
        return 0
      }
      // The tick was sent early, so use the broker's time from now on. Do not store the future tick, which would stop the
      // instances with correct clocks.
      if (isEarly && duplicate !== true) {
        this.#passedMs = -Infinity
        this.#brokerOffsetMs = timestamp - clock.monotonicMs()
        logger.warn(
          "Sent a scheduled job early: this machine's clock is ahead of the broker's; using the broker's time",
          {
            event: 'client.schedule_clock_ahead',
            schedule: this.name,
            aheadMs: tickMs - timestamp,
          },
        )
        return 0
      }
      // Update the offset on each send, because the wrong clock may have been the broker's, and may have been corrected since.
      if (this.#brokerOffsetMs < Infinity && duplicate !== true)
        this.#brokerOffsetMs = timestamp - clock.monotonicMs()
      this.#sentMs = tickMs
    }
    await this.#store({ timeMs: this.#sentMs, isStart: false }, progress.revision)
    return 0
  }

  #tickAfter(lastMs: number, nowMs: number): number {
    const runningMs = this.#parts.cluster.ports.clock.monotonicMs() - this.#startedMs
    const missedUntilMs = Math.floor(nowMs - Math.min(runningMs, LATE_MS_MAX))
    const missedMs = this.#options.missed === 'skip' ? null : this.#ticks.findLast(lastMs, missedUntilMs)
    return missedMs ?? this.#ticks.after(Math.max(lastMs, missedUntilMs))
  }

  /**
   * Reads the schedule's progress. A new schedule starts at the current time, and so does a removed one if this instance is just
   * starting.
   *
   * @returns Null if the schedule was removed while this instance was running.
   */
  async #readProgress(isStarting: boolean): Promise<Progress | null> {
    const key = this.#key
    for (;;) {
      const entry = await this.#parts.keys.get(key, { signal: this.#abort.signal })
      if (entry?.value === SCHEDULE_REMOVED && !isStarting) return null
      if (entry !== null && entry.value !== SCHEDULE_REMOVED) {
        const stored = parseScheduleTime(entry.value)
        if (stored === null) throw this.#invalid(`key ${show(key)} does not hold a time. Delete it`)
        // Use this instance's start time if it is earlier than the stored creation time, which came from another machine's
        // unverified clock.
        const ownStartMs = this.#nowMs() - (this.#parts.cluster.ports.clock.monotonicMs() - this.#startedMs)
        return {
          timeMs: stored.isStart ? Math.min(stored.timeMs, Math.floor(ownStartMs)) : stored.timeMs,
          revision: entry.revision,
        }
      }
      await this.#store({ timeMs: this.#nowMs(), isStart: true }, entry?.revision ?? 0)
    }
  }

  /** Stores the time if the key is unchanged. If another instance wrote first, the next read returns that instance's time. */
  async #store(time: ScheduleTime, revision: number): Promise<void> {
    const key = this.#key
    await this.#parts.keys.compareAndSet([{ key, revision }], [{ key, value: formatScheduleTime(time) }], {
      signal: this.#abort.signal,
    })
  }

  #nowMs(): number {
    const { clock } = this.#parts.cluster.ports
    return Math.floor(Math.min(clock.wallTimeMs(), clock.monotonicMs() + this.#brokerOffsetMs))
  }

  #report(error: Error): void {
    if (this.#stop.signal.aborted) return
    const warn = (cause: unknown): void =>
      this.#parts.cluster.outageLog.warn('Cannot send a scheduled job; retrying', {
        event: 'client.schedule_failed',
        schedule: this.name,
        error: toError(cause),
      })
    Promise.resolve(error)
      .then(this.#options.onError ?? warn)
      .catch(warn)
  }

  #invalid(cause: string): ClientError {
    return new ClientError('CLIENT_BAD_ARGUMENT', `${this.#attempted}: ${cause}`)
  }
}
