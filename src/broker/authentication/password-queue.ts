/**
 * Schedules the password hashes of a broker. One runs at a time, which leaves the rest of the thread pool to the disk.
 *
 * Checks wait in lanes (one queue for each key, such as address and user), and the lanes take turns: a flood in one lane delays
 * another by one hash. A lane pauses after a wrong password, which limits both the guesses and the CPU that they take. A check
 * that needs no hash waits too: otherwise a quick success would identify the right guess among any number of waiting ones.
 */
import { Deque } from '../../base/deque.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { sleep } from '../../base/wait.ts'
import type { Clock } from '../../env/index.ts'
import { SaslUnavailableError } from '../../security/sasl/mechanism.ts'

/** The maximum number of checks waiting in one lane: enough for all clients behind one address to reconnect at once. */
const LANE_CHECKS_MAX = 1024
/** Once this many checks are waiting in total, a new check is accepted only if its lane is empty. */
const CHECKS_MAX = 4096
const LANES_MAX = 4096

export interface PasswordCheck {
  /**
   * Identifies the user and password being tried. Waiting checks with the same value fail together, so many clients that repeat
   * an old password cause only one pause.
   */
  readonly guess: string
  /**
   * The listener on which the login arrived. A wrong password fails other waiting checks of the same guess only on this listener,
   * because another listener may accept the password.
   */
  readonly listener: object
  /** True if the client has gone, so that the check can be skipped. */
  readonly isAbandoned: () => boolean
  /** Whether the password is known to be valid without a hash. */
  readonly isKnown: () => Promise<boolean>
  readonly verify: () => Promise<boolean>
}

interface Waiting {
  readonly check: PasswordCheck
  readonly resolve: (isValid: boolean | Promise<boolean>) => void
  hasFailed: boolean
}

export class PasswordQueue {
  readonly #clock: Clock
  readonly #pauseMs: number
  /** Runs the password hashes one at a time. It holds at most one check from each lane (per-key queue of waiting checks). */
  readonly #hashing = new SerialQueue(LANES_MAX)
  readonly #lanes = new Map<string, Deque<Waiting>>()
  #waitingCount = 0

  /** @param failuresPerSecond - The maximum rate of failed checks in one lane. */
  constructor(clock: Clock, failuresPerSecond: number) {
    this.#clock = clock
    this.#pauseMs = 1000 / failuresPerSecond
  }

  /** @throws {SaslUnavailableError} */
  run(laneName: string, check: PasswordCheck): Promise<boolean> {
    const known = this.#lanes.get(laneName)
    const isFull =
      known === undefined
        ? this.#lanes.size >= LANES_MAX
        : known.count >= (this.#waitingCount < CHECKS_MAX ? LANE_CHECKS_MAX : 1)
    if (isFull) throw new SaslUnavailableError('too many logins are waiting (sasl.failed.logins.per.second)')
    const lane = known ?? new Deque<Waiting>()
    const result = new Promise<boolean>((resolve) => lane.push({ check, resolve, hasFailed: false }))
    this.#waitingCount++
    if (known === undefined) void this.#drain(laneName, lane)
    return result
  }

  async #drain(laneName: string, lane: Deque<Waiting>): Promise<void> {
    this.#lanes.set(laneName, lane)
    for (let next = lane.shift(); next !== undefined; next = lane.shift()) {
      const { check, resolve, hasFailed } = next
      this.#waitingCount--
      if (hasFailed || check.isAbandoned()) {
        resolve(false)
        continue
      }
      const result = check.isKnown().then((isKnown) => isKnown || this.#hashing.run(check.verify))
      resolve(result)
      // Ignore a rejection here: the caller receives it through `resolve`.
      const isValid = await result.catch(() => null)
      if (isValid === true) continue
      if (isValid === false)
        for (const other of lane)
          other.hasFailed ||= other.check.guess === check.guess && other.check.listener === check.listener
      await sleep(this.#clock, this.#pauseMs)
    }
    this.#lanes.delete(laneName)
  }
}
