/**
 * Schedules the password hashes of a broker. One runs at a time, which leaves the rest of the thread pool to the disk.
 *
 * Checks wait in lanes, and the lanes take turns: a flood in one lane delays another by one hash. A lane pauses after a wrong
 * password, which limits both the guesses and the CPU that they take.
 */
import { Deque } from '../../base/deque.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import type { Clock } from '../../env/index.ts'
import { SaslUnavailableError } from '../../security/sasl/mechanism.ts'

/** Enough for the clients behind one address to reconnect at once. */
const LANE_CHECKS_MAX = 1024
/** From this many waiting checks on, only an empty lane accepts one. */
const CHECKS_MAX = 4096
const LANES_MAX = 4096

interface Check {
  readonly verify: () => Promise<boolean>
  readonly isAbandoned: () => boolean
  readonly resolve: (isValid: boolean | Promise<boolean>) => void
}

export class PasswordQueue {
  readonly #clock: Clock
  readonly #pauseMs: number
  /** Holds at most the first check of each lane. */
  readonly #hashing = new SerialQueue(LANES_MAX)
  readonly #lanes = new Map<string, Deque<Check>>()
  #waitingCount = 0

  /** @param failuresPerSecond - Of one lane. */
  constructor(clock: Clock, failuresPerSecond: number) {
    this.#clock = clock
    this.#pauseMs = 1000 / failuresPerSecond
  }

  /**
   * @param isAbandoned - True if the client has gone, so that the check can be skipped.
   * @throws {SaslUnavailableError}
   */
  run(laneName: string, isAbandoned: () => boolean, verify: () => Promise<boolean>): Promise<boolean> {
    const known = this.#lanes.get(laneName)
    const isFull =
      known === undefined
        ? this.#lanes.size >= LANES_MAX
        : known.count >= (this.#waitingCount < CHECKS_MAX ? LANE_CHECKS_MAX : 1)
    if (isFull) throw new SaslUnavailableError('too many logins are waiting (sasl.failed.logins.per.second)')
    const lane = known ?? new Deque<Check>()
    const result = new Promise<boolean>((resolve) => lane.push({ verify, isAbandoned, resolve }))
    this.#waitingCount++
    if (known === undefined) void this.#drain(laneName, lane)
    return result
  }

  async #drain(laneName: string, lane: Deque<Check>): Promise<void> {
    this.#lanes.set(laneName, lane)
    for (let check = lane.shift(); check !== undefined; check = lane.shift()) {
      this.#waitingCount--
      if (check.isAbandoned()) {
        check.resolve(false)
        continue
      }
      const result = this.#hashing.run(check.verify)
      check.resolve(result)
      // The caller gets the error.
      if (!(await result.catch(() => false)))
        await new Promise<void>((resolve) => this.#clock.after(this.#pauseMs, resolve))
    }
    this.#lanes.delete(laneName)
  }
}
