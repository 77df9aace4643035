/** The network port over real sockets. */
import type { Clock } from '../clock.ts'
import type { Logger } from '../logger.ts'
import type { Connection, ConnectOptions, Listener, ListenOptions, Network } from '../network.ts'
import { Deadlines } from './deadlines.ts'
import { dial } from './dial.ts'

/** Dialled connections only have the deadline of their goodbye, some seconds. */
const DIALLED_SWEEP_FOR_MS = 2_000

export class NodeNetwork implements Network {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #isGuest: boolean
  readonly #dialled: Deadlines

  /** @param isGuest - As `NodeEnvOptions.isGuest`, for listeners. */
  constructor(clock: Clock, logger: Logger, isGuest = false) {
    this.#clock = clock
    this.#logger = logger
    this.#isGuest = isGuest
    this.#dialled = new Deadlines(clock, DIALLED_SWEEP_FOR_MS)
  }

  async listen(options: ListenOptions, accept: (connection: Connection) => void): Promise<Listener> {
    const { NodeListener } = await import('./node-listener.ts') // A client never loads it.
    const listener = await NodeListener.open(options, this.#clock, this.#logger, accept)
    if (this.#isGuest) listener.unref()
    return listener
  }

  async connect(url: string, options: ConnectOptions): Promise<Connection> {
    return dial(url, options, this.#clock, this.#dialled)
  }
}
