/**
 * A simulated machine for the code under test, with the one process that runs on it.
 *
 * Clients created here, and code that waits on this machine's clock, end with the process. Once it is killed,
 * none of their promises settles, so code that awaits one stops there, as it would in a real process. Code
 * between two awaits cannot be stopped, and need not be, because no other code runs then.
 */
import { sleep } from '../base/wait.ts'
import { Client } from '../client/client.ts'
import type { ClientOptions } from '../client/client-options.ts'
import type { Cancel } from '../env/clock.ts'
import type { SimNode } from '../env/sim/sim-node.ts'
import { WorldError, checkNumber } from './world-error.ts'

/** The clock of one machine: virtual time as its processes see it, with the drift and the jumps that a test gave it. */
export interface MachineClock {
  /** Wall clock in ms since the Unix epoch, in place of `Date.now()`. */
  now(): number
  /** Resolves after `ms` of this clock, in place of `setTimeout`; never resolves if the process is killed first. */
  sleep(ms: number): Promise<void>
  /** Runs `task` once after `ms`, unless the process is killed first. Returns a function that cancels it. */
  after(ms: number, task: () => void): Cancel
}

export class Machine {
  readonly name: string
  readonly clock: MachineClock
  readonly #node: SimNode
  readonly #bootstrap: () => readonly string[]

  /** @internal */
  constructor(node: SimNode, bootstrap: () => readonly string[]) {
    this.name = node.name
    this.#node = node
    this.#bootstrap = bootstrap
    this.clock = {
      now: () => node.env.clock.wallTimeMs(),
      sleep: async (ms) => sleep(node.env.clock, checkNumber('a time to sleep', ms, 0)),
      after: (ms, task) => node.env.clock.after(checkNumber('a delay', ms, 0), task),
    }
  }

  /** Whether its process runs, or is paused. */
  get isUp(): boolean {
    return this.#node.isUp
  }

  get isPaused(): boolean {
    return this.#node.isPaused
  }

  /**
   * Creates a client that lasts until the process is killed or the world closes.
   *
   * @param options - Client options. `bootstrap` defaults to all brokers.
   * @throws {WorldError} `WORLD_MACHINE_DOWN`. @throws {ClientError} `CLIENT_BAD_ARGUMENT`.
   */
  client(
    options: Omit<ClientOptions, 'bootstrap'> & {
      readonly bootstrap?: ClientOptions['bootstrap'] | undefined
    } = {},
  ): Client {
    if (!this.isUp)
      throw new WorldError(
        'WORLD_MACHINE_DOWN',
        `Cannot make a client on ${this.name}: its process was killed; call world.machine('${this.name}').restart() first`,
      )
    const { bootstrap = this.#bootstrap(), clientId = this.name } = options
    return new Client(this.#node.env, { ...options, bootstrap, clientId })
  }

  /** A number in `[0, 1)` drawn from the world's seed, in place of `Math.random()`. */
  random(): number {
    return this.#node.env.random.below(2 ** 31) / 2 ** 31
  }

  /** A UUID drawn from the world's seed, in place of `crypto.randomUUID()`. */
  uuid(): string {
    return this.#node.env.random.uuid()
  }

  /** Kills the process as `kill -9` does: its clients, timers and requests stop immediately, and its connections are reset. */
  kill(): void {
    this.#node.crash()
  }

  /** Restarts the process, killing it first if it is running. Create new clients afterwards. */
  restart(): void {
    if (this.isUp) this.kill()
    this.#node.restart()
  }

  /** Suspends the process as `SIGSTOP` does. Events queue until `resume`. */
  pause(): void {
    this.#node.pause()
  }

  resume(): void {
    this.#node.resume()
  }

  /** Moves the machine's wall clock by `ms`, backwards if negative. Timers are not affected. */
  jumpClock(ms: number): void {
    this.#node.time.jumpWall(ms)
  }

  /** Makes the machine's clock run fast, or slow if `ppm` is negative, by up to 500,000 parts per million. */
  driftClock(ppm: number): void {
    this.#node.time.setDrift(checkNumber('the drift of a clock', ppm, -500_000, 500_000))
  }
}
